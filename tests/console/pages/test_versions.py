"""The page of a file's versions: differences, and a safe restoration."""

from __future__ import annotations

from pathlib import Path

from garrison.console.visit import content_sha256_hex
from garrison.core.errors import Refused
from garrison.filesync.precondition import PRECONDITION_FAILED
from tests.support.console.pages import console
from tests.support.played import played

CONF = "etc/shared/web/agent.conf"
PAGE = "/files/versions?file=etc%2Fshared%2Fweb%2Fagent.conf"
NOW = b"<agent_config>\n<!-- new & better -->\n</agent_config>\n"
BEFORE = b"<agent_config>\n</agent_config>\n"
ODD = b"\xff"


@played
async def test_previous_file_version_can_be_diffed_and_restored(tmp_path: Path) -> None:
    async with console(tmp_path) as lab:
        lab.node.cluster.held = {CONF: [NOW, BEFORE, ODD]}
        page = await lab.get(PAGE)
        assert page.count("api:ann") == 3 and "Choose a version." in page and 'href="/groups/web"' in page
        page = await lab.get(f"{PAGE}&version={content_sha256_hex(BEFORE)}")
        assert "<ins>+ &lt;!-- new &amp; better --&gt;</ins>" in page and content_sha256_hex(NOW) in page
        assert "The file is not text" in await lab.get(f"{PAGE}&version={content_sha256_hex(ODD)}")

        form = {"file": CONF, "version": content_sha256_hex(BEFORE), "now": content_sha256_hex(NOW)}
        assert await lab.post("/files/versions", **form) == PAGE
        assert lab.node.cluster.files == {CONF: BEFORE}
        assert lab.node.cluster.wanted == {CONF: (content_sha256_hex(NOW),)}
        assert "was restored on all nodes." in await lab.get(PAGE)


@played
async def test_a_deleted_file_is_restored_only_if_it_is_still_absent(tmp_path: Path) -> None:
    async with console(tmp_path) as lab:
        lab.node.cluster.held = {CONF: [BEFORE]}
        await lab.post("/files/versions", file=CONF, version=content_sha256_hex(BEFORE), now="")
        assert lab.node.cluster.wanted == {CONF: ("absent",)}


@played
async def test_a_restore_never_overwrites_a_concurrent_edit(tmp_path: Path) -> None:
    async with console(tmp_path) as lab:
        lab.node.cluster.held = {CONF: [NOW, BEFORE]}

        async def changed(*given: object) -> None:
            raise Refused("it has changed", PRECONDITION_FAILED)

        lab.node.cluster.change_shared_file = changed  # type: ignore[method-assign]
        await lab.post(
            "/files/versions", file=CONF, version=content_sha256_hex(BEFORE), now=content_sha256_hex(b"older")
        )
        assert "Nothing was restored. Check the file again." in await lab.get(PAGE)
        await lab.post("/files/versions", file=CONF, version=content_sha256_hex(b"none"), now="")
        assert "Not restored: no such version" in await lab.get(PAGE)


@played
async def test_versions_page_returns_400_for_an_unversioned_file(tmp_path: Path) -> None:
    async with console(tmp_path) as lab:
        await lab.get("/files/versions?file=etc/authd.pass", 400)
        await lab.get("/files/versions", 400)
        assert 'href="/rules/files/rules/a.xml?folder=etc%2Frules"' in await lab.get(
            "/files/versions?file=etc/rules/a.xml"
        )
