"""Groups, and the editor, which never overwrites another person's change."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from html import unescape
from pathlib import Path

from garrison.console.application import Response
from garrison.console.visit import content_sha256_hex
from garrison.core.errors import Refused
from garrison.filesync.precondition import PRECONDITION_FAILED, is_precondition_met
from tests.api.lab import furnish
from tests.support.api.played import PlayedApi
from tests.support.api.played import played as api_of
from tests.support.console.pages import Lab, console
from tests.support.played import played

CONF = b"<agent_config>\n  <a/>\n  <b/>\n  <c/>\n  <d/>\n</agent_config>\n"
FAULT = {"line": 2, "column": 3, "severity": "error", "what": "unknown <a>", "expected": "localfile"}


@asynccontextmanager
async def groups(folder: Path) -> AsyncIterator[tuple[Lab, PlayedApi]]:
    async with console(folder) as lab:
        furnish(lab.node)
        lab.node.groups.folders["blue"] = {"agent.conf": CONF, "logo.png": b"\x89PNG\xff"}
        api = api_of(lab)
        api.answers["POST /x/v1/validate"] = {"faults": [FAULT]}
        yield lab, api


def field(page: str, name: str) -> str:
    found = re.search(rf'name="{name}" value="([^"]*)"', page)
    assert found is not None
    return unescape(found.group(1))


def text_of(page: str) -> str:
    found = re.search(r"data-text>\n(.*?)</textarea>", page, re.DOTALL)
    assert found is not None
    return unescape(found.group(1))


async def send(lab: Lab, path: str, page: str, text: str, **more: str) -> Response:
    form = {name: field(page, name) for name in ("proof", "started", "base")}
    form["base"] = form["base"].replace("\n", "\r\n")
    return await lab.ask("POST", path, {**form, "text": text.replace("\n", "\r\n"), **more})


def page_of(response: Response) -> str:
    assert isinstance(response.body.content, bytes)
    return response.body.content.decode()


@played
async def test_groups_can_be_listed_created_and_deleted(tmp_path: Path) -> None:
    async with groups(tmp_path) as (lab, _):
        lab.node.cluster.answers |= {"add_group": {}, "remove_group": {}}
        page = await lab.get("/groups?sort=-count")
        assert (
            page.index("/groups/default") < page.index("/groups/blue") and "5 agents leave the group" in page
        )
        assert "/groups/default/delete" not in page
        assert await lab.post("/groups", name="web") == "/groups/web"
        assert await lab.post("/groups/blue/delete") == "/groups"
        assert [(name, given["group"]) for name, given, _ in lab.node.cluster.done] == [
            ("add_group", "web"),
            ("remove_group", "blue"),
        ]


@played
async def test_the_group_page_shows_agent_conf_with_its_errors_the_agent_count_and_group_files(
    tmp_path: Path,
) -> None:
    async with groups(tmp_path) as (lab, api):
        page = await lab.get("/groups/blue")
        assert text_of(page) == CONF.decode() and "unknown &lt;a&gt;" in page and 'data-go="2"' in page
        assert "5 agents get this file" in page and "/groups/blue/files/logo.png" in page
        assert next(each for each in api.calls if each.path == "/x/v1/validate").content == CONF
        await lab.get("/groups/nothing", 404)


@played
async def test_validating_agent_conf_shows_a_diff_without_saving_and_with_few_api_calls(
    tmp_path: Path,
) -> None:
    async with groups(tmp_path) as (lab, api):
        page = await lab.get("/groups/blue")
        api.calls.clear()
        changed = CONF.decode().replace("<b/>", "<B/>")
        answer = page_of(await send(lab, "/groups/blue/check", page, changed, only="answers", agent="007"))
        assert "<ins>+   &lt;B/&gt;</ins>" in answer and "<del>-   &lt;b/&gt;</del>" in answer
        assert "default + blue + red" in answer and answer.count("&lt;B/&gt;") == 3
        assert not lab.node.cluster.files
        assert {call.path for call in api.calls} == {
            "/x/v1/validate",
            "/agents",
            "/groups/default/files/agent.conf",
            "/groups/red/files/agent.conf",
        }


@played
async def test_saving_agent_conf_writes_utf8_with_lf_line_endings(tmp_path: Path) -> None:
    async with groups(tmp_path) as (lab, _):
        page = await lab.get("/groups/blue")
        text = "<agent_config>\n  <!-- 中 -->\n</agent_config>\n"
        response = await send(lab, "/groups/blue", page, text)
        assert response.status == 303, page_of(response)
        assert lab.node.cluster.files == {"etc/shared/blue/agent.conf": text.encode()}


@played
async def test_rejected_save_shows_the_error_and_preserves_the_editor_text(tmp_path: Path) -> None:
    async with groups(tmp_path) as (lab, _):
        page = await lab.get("/groups/blue")
        response = await send(lab, "/groups/blue", page, "<agent_config><oops>")
        assert response.status == 409 and "Not saved:" in page_of(response)
        assert text_of(page_of(response)) == "<agent_config><oops>" and not lab.node.cluster.files


@played
async def test_a_concurrent_edit_is_merged_and_never_overwritten(tmp_path: Path) -> None:
    async with groups(tmp_path) as (lab, _):
        page = await lab.get("/groups/blue")
        folder = lab.node.groups.folders["blue"]
        folder["agent.conf"] = CONF.replace(b"<d/>", b"<theirs/>")
        response = await send(lab, "/groups/blue", page, CONF.decode().replace("<a/>", "<mine/>"))
        answer = page_of(response)
        assert response.status == 409 and "without conflicts" in answer and not lab.node.cluster.files
        assert text_of(answer) == "<agent_config>\n  <mine/>\n  <b/>\n  <c/>\n  <theirs/>\n</agent_config>\n"

        folder["agent.conf"] = CONF.replace(b"<a/>", b"<third/>")
        answer = page_of(await send(lab, "/groups/blue", answer, text_of(answer)))
        assert (
            "<<<<<<<\n  <mine/>\n=======\n  <third/>\n>>>>>>>" in text_of(answer) and 'data-go="2"' in answer
        )

        response = await send(lab, "/groups/blue", answer, "<agent_config>\n</agent_config>\n")
        assert response.status == 303, page_of(response)
        assert list(lab.node.cluster.files) == ["etc/shared/blue/agent.conf"]


@played
async def test_a_concurrent_edit_between_the_conflict_check_and_the_save_is_not_overwritten(
    tmp_path: Path,
) -> None:
    async with groups(tmp_path) as (lab, _):
        start = b"<agent_config>\n<!-- a -->\n<!-- b -->\n<!-- c -->\n</agent_config>\n"
        folder, real, seen = lab.node.groups.folders["blue"], lab.node.cluster.change_shared_file, []
        folder["agent.conf"] = start
        page = await lab.get("/groups/blue")

        async def late(path: str, content: bytes | None, who: str, wanted: Sequence[str] = ()) -> None:
            """Somebody else's text comes between the console's look and this."""
            folder["agent.conf"] = start.replace(b"<!-- c", b"<!-- theirs")
            seen.append(tuple(wanted))
            if not is_precondition_met(wanted, content_sha256_hex(folder["agent.conf"])):
                raise Refused("changed", PRECONDITION_FAILED)
            await real(path, content, who, wanted)

        lab.node.cluster.change_shared_file = late  # type: ignore[method-assign]
        response = await send(lab, "/groups/blue", page, start.decode().replace("<!-- a", "<!-- mine"))
        assert (
            response.status == 409 and seen == [(content_sha256_hex(start),)] and not lab.node.cluster.files
        )
        both = text_of(page_of(response))
        assert "<!-- mine -->" in both and "<!-- theirs -->" in both
        assert (await send(lab, "/groups/blue", page_of(response), both)).status == 303
        assert lab.node.cluster.files == {"etc/shared/blue/agent.conf": both.encode()}


@played
async def test_text_files_are_shown_and_binary_files_are_downloaded(tmp_path: Path) -> None:
    async with groups(tmp_path) as (lab, _):
        assert "&lt;agent_config&gt;" in await lab.get("/groups/blue/files/agent.conf")
        response = await lab.ask("GET", "/groups/blue/files/logo.png")
        assert (
            response.body.content == b"\x89PNG\xff"
            and "attachment" in dict(response.headers)["Content-Disposition"]
        )


@played
async def test_non_utf8_agent_conf_is_not_opened_in_the_editor(tmp_path: Path) -> None:
    async with groups(tmp_path) as (lab, _):
        lab.node.groups.folders["blue"]["agent.conf"] = b"<agent_config>\xd6\xd0</agent_config>"
        page = await lab.get("/groups/blue")
        assert "is not UTF-8" in page and "<textarea" not in page


@played
async def test_the_synced_agent_count_of_a_group_is_served_as_a_self_refreshing_html_fragment(
    tmp_path: Path,
) -> None:
    async with groups(tmp_path) as (lab, api):
        page = await lab.get("/groups/red?only=step")
        assert "<html" not in page and len(api.calls) == 1
        counts = re.findall(r"<b>(\d+)</b>", page)
        assert counts == ["3", "1", "0"] and 'data-refresh="3"' in page


@played
async def test_background_htmx_request_does_not_consume_the_flash_message(tmp_path: Path) -> None:
    async with groups(tmp_path) as (lab, _):
        await send(lab, "/groups/blue", await lab.get("/groups/blue"), "<agent_config></agent_config>")
        await lab.ask("GET", "/groups", headers={"hx-request": "true"})
        assert 'role="status">Saved' in await lab.get("/groups/blue")
        assert 'role="status">Saved' not in await lab.get("/groups/blue")
