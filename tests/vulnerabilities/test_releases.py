"""The lines of Amazon Linux, outdated Windows builds, feeds for chosen releases, and the downloads with indexes."""

from __future__ import annotations

import asyncio
import gzip
import json
from pathlib import Path
from typing import Any

import httpx2
import pytest

from garrison.cli.main import main
from garrison.vulnerabilities.feeds.download_client import download_source
from garrison.vulnerabilities.feeds.file_store import FeedFile
from garrison.vulnerabilities.feeds.model import FeedError
from garrison.vulnerabilities.feeds.sources import zstd
from garrison.vulnerabilities.rpc import ExplainCve, ListExposedHosts, ListFindings
from tests.vulnerabilities.lab import A, B, C, FindingLab, make_feed, tracker
from tests.vulnerabilities.test_ecosystems import record
from tests.vulnerabilities.test_feeds import judged, osv, tar


def advisory(name: str, version: str, *packages: str) -> str:
    upstream, _, release = version.partition("-")
    builds = "".join(
        f'<package name="{package}" version="{upstream}" release="{release}" epoch="0" arch="{architecture}"/>'
        for package in packages
        for architecture in ("x86_64", "aarch64")
    )
    return f"""<update type="security"><id>{name}</id><title>{name}: package update for {packages[0]}</title>
        <issued date="2025-04-23 22:04:00"/><severity>Important</severity>
        <references><reference id="{A}" type="cve"/></references><pkglist><collection>{builds}</collection></pkglist></update>"""


UPDATEINFO = "".join(
    [
        "<updates>",
        advisory("ALAS2023-2025-948", "6.12.23-29.97.amzn2023", "kernel6.12", "kernel-headers", "bpftool"),
        advisory("ALAS2023-2025-1", "8.5.0-1.amzn2023.0.4", "curl", "libcurl"),
        advisory("ALAS2-2025-1", "4.14.355-2.amzn2", "kernel"),
        advisory("ALAS2KERNEL-5.10-2025-090", "5.10.236-227.amzn2", "kernel"),
        advisory("ALAS2POSTGRESQL13-2025-1", "13.20-1.amzn2.0.1", "postgresql"),
        advisory("ALAS2DOCKER-2025-1", "25.0.8-1.amzn2", "docker"),
        "</updates>",
    ]
).encode()


@pytest.mark.parametrize(
    ("release", "name", "version", "verdict"),
    [
        ("2023", "libcurl", "8.5.0-1.amzn2023.0.3", "affected"),
        ("2023", "libcurl", "8.5.0-1.amzn2023.0.4", "fixed"),
        ("2023", "kernel-headers", "6.12.20-23.97.amzn2023", "affected"),
        ("2023", "kernel-headers", "6.1.134-150.224.amzn2023", "no data"),
        ("2023", "bpftool", "6.1.134-150.224.amzn2023", "no data"),
        ("2", "kernel", "4.14.355-2.amzn2", "fixed"),
        ("2", "kernel", "5.10.235-1.amzn2", "affected"),
        ("2", "kernel", "5.4.1-1.amzn2", "no data"),
        ("2", "postgresql", "9.2.24-8.amzn2", "no data"),
        ("2", "postgresql", "13.1-1.amzn2", "affected"),
        ("2", "docker", "20.10.1-1.amzn2", "affected"),
    ],
)
def test_an_amazon_advisory_counts_only_for_its_own_line(
    tmp_path: Path, release: str, name: str, version: str, verdict: str
) -> None:
    feed = make_feed(tmp_path, {"amazon/updateinfo.xml": UPDATEINFO})
    assert judged(feed, name, version, f"amzn {release}", vendor="Amazon Linux").startswith(verdict)


def test_only_the_running_amazon_kernel_has_findings(tmp_path: Path) -> None:
    old, other = "6.12.20-23.97.amzn2023", "6.1.134-150.224.amzn2023"
    rows = [
        {
            "name": name,
            "version": version,
            "format": "rpm",
            "architecture": "x86_64",
            "vendor": "Amazon Linux",
        }
        for name, version in (("kernel6.12", old), ("kernel-headers", old), ("kernel", other))
    ]
    with FindingLab(tmp_path) as lab:
        lab.use(make_feed(tmp_path, {"amazon/updateinfo.xml": UPDATEINFO}))
        for agent, running in enumerate((old, other), 1):
            lab.host(agent, *rows, os_platform="amzn", os_version="2023", release=f"{running}.x86_64")
        (finding,) = lab.ask(ListFindings).items
        assert (finding.agent, finding.package, finding.severity) == ("001", "kernel6.12", "High")
        assert [host.not_judged for host in lab.ask(ListExposedHosts).items] == [[], []]


def test_a_truncated_updateinfo_ends_the_build(tmp_path: Path) -> None:
    with pytest.raises(FeedError, match=r"a\.xml is not complete XML"):
        make_feed(tmp_path, {"amazon/a.xml": UPDATEINFO[:-3]})


def microsoft(cve: str, less_than: str) -> dict[str, Any]:
    affected = {
        "product": "Windows 10 Version 22H2",
        "versions": [{"status": "affected", "lessThan": less_than}],
    }
    return {
        "cveMetadata": {"cveId": cve, "state": "PUBLISHED", "assignerShortName": "microsoft"},
        "containers": {"cna": {"affected": [affected]}},
    }


@pytest.mark.parametrize(
    ("version", "findings", "warning"),
    [
        ("10.0.17134.1", 0, "older than the feed's data"),
        ("10.0.19045.1999", 1, "older than the feed's data"),
        ("10.0.19045.2000", 0, ""),
        ("10.0.26100.1", 0, "no records of windows:desktop-26100"),
    ],
)
def test_a_windows_build_below_the_feeds_data_gets_a_warning(
    tmp_path: Path, version: str, findings: int, warning: str
) -> None:
    files = {
        "microsoft/a.json": microsoft(A, "10.0.19045.2000"),
        "microsoft/b.json": microsoft(B, "publication"),
    }
    with FindingLab(tmp_path) as lab:
        lab.use(make_feed(tmp_path, files))
        lab.host(1, os_name="Microsoft Windows 10 Pro", os_platform="windows", os_version=version)
        (host,) = lab.ask(ListExposedHosts).items
        assert (host.findings, [warning in line for line in host.not_judged]) == (
            findings,
            [True] * bool(warning),
        )
        assert ("older than" in lab.ask(ExplainCve, agents=[1], cve=B).reason) == ("older than" in warning)


def test_windows_programs_are_counted_and_never_compared_with_windows_builds(tmp_path: Path) -> None:
    program = {"name": "SDK", "version": "10.0.19041.1", "format": "win", "architecture": "x86_64"}
    with FindingLab(tmp_path) as lab:
        lab.use(make_feed(tmp_path, {"microsoft/a.json": microsoft(A, "10.0.19045.2000")}))
        lab.host(1, program, os_name="Windows 10", os_platform="windows", os_version="10.0.19045.2000")
        (host,) = lab.ask(ListExposedHosts).items
        assert (host.findings, host.not_judged) == (0, ["Packages of the format win are not judged (1)."])


def test_a_feed_for_chosen_releases_holds_only_the_records_that_their_hosts_need(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    debian = tracker(curl={A: "1-2"})
    debian["curl"][A]["releases"] |= {name: {"status": "open"} for name in ("bullseye", "trixie", "forky")}
    files = {
        "debian/a.json": debian,
        "amazon/a.xml": UPDATEINFO,
        "ubuntu/a.json": osv(f"UBUNTU-{A}", "Ubuntu:22.04:LTS", "1-2"),
        "pypi/a.json": record("PYSEC-1", A, "[0"),
    }
    out = make_feed(tmp_path, files)
    line = f"feeds build --from {tmp_path} --out {out} --key {tmp_path}/key --release debian:12 --release amzn:2 --release arch"
    assert main(line.split()) == 0
    assert FeedFile(out).list_releases() == ["amazon:2", "debian:12", "debian:13", "pypi"]
    assert [source.name for source in FeedFile(out).summary.sources] == ["amazon", "debian", "pypi"]
    assert "no records of arch:" in capsys.readouterr().err


def download(source: str, folder: Path, files: dict[str, bytes]) -> None:
    """Download a source from a server that has these paths, all dated 10 December 2026."""

    def respond(request: httpx2.Request) -> httpx2.Response:
        content = files.get(request.url.path.removeprefix("/data/csaf/v2"))
        headers = {"Last-Modified": "Thu, 10 Dec 2026 00:00:00 GMT"}
        return httpx2.Response(
            404 if content is None else 200, headers=headers, stream=httpx2.ByteStream(content or b"")
        )

    client = httpx2.AsyncClient(transport=httpx2.MockTransport(respond))
    asyncio.run(download_source(client, source, folder, pytest.fail))


def test_amazon_advisories_are_downloaded_through_the_mirror_lists(tmp_path: Path) -> None:
    index = '<repomd xmlns="http://linux.duke.edu/metadata/repo"><data type="%s"><location href="repodata/u.xml.gz"/></data></repomd>'
    files = {
        "/2/extras-catalog-x86_64.json": b'{"topics": [{"n": "kernel-5.10"}, {"n": "nano"}, {"n": "../up"}]}',
        "/al2023/core/mirrors/latest/x86_64/mirror.list": b"https://mirror.example/full/\n",
        "/2/core/latest/x86_64/mirror.list": b"https://mirror.example/full",
        "/2/extras/kernel-5.10/latest/x86_64/mirror.list": b"https://mirror.example/full",
        "/2/extras/nano/latest/x86_64/mirror.list": b"https://mirror.example/empty",
        "/full/repodata/repomd.xml": (index % "updateinfo").encode(),
        "/empty/repodata/repomd.xml": (index % "primary").encode(),
        "/full/repodata/u.xml.gz": gzip.compress(UPDATEINFO),
    }
    download("amazon", tmp_path, files)
    assert sorted(path.name for path in tmp_path.glob("*/*")) == [
        "2-kernel-5.10.xml.gz",
        "2.xml.gz",
        "2023.xml.gz",
    ]
    assert FeedFile(make_feed(tmp_path, {})).list_releases() == ["amazon:2", "amazon:2023"]
    with pytest.raises(FeedError, match="has no advisories"):
        download("amazon", tmp_path, files | {"/full/repodata/repomd.xml": (index % "primary").encode()})


def redhat(cve: str, status: str) -> bytes:
    products = {
        "rhel-9.6": {"cpe": "cpe:/a:redhat:enterprise_linux:9"},
        "curl": {"purl": "pkg:rpm/redhat/curl?arch=src"},
    }
    link = {
        "full_product_name": {"product_id": "p"},
        "product_reference": "curl",
        "relates_to_product_reference": "rhel-9.6",
    }
    branches = [
        {"product": {"product_id": name, "product_identification_helper": helper}}
        for name, helper in products.items()
    ]
    document = {
        "document": {"tracking": {"id": cve, "current_release_date": "2026-12-01"}},
        "product_tree": {"branches": branches, "relationships": [link]},
        "vulnerabilities": [{"cve": cve, "product_status": {status: ["p"]}}],
    }
    return json.dumps(document).encode()


def test_red_hats_changes_and_deletions_replace_the_documents_of_its_archive(tmp_path: Path) -> None:
    name = f"2026/{A.lower()}.json"
    files = {
        "/vex-feed/archive_latest.txt": b"vex-archive.tar.zst\n",
        "/vex-feed/vex-archive.tar.zst": zstd.compress(tar(name, redhat(A, "known_affected"))),
        f"/vex-feed/{name}": redhat(A, "known_not_affected"),
    }
    (tmp_path / "redhat").mkdir()
    (tmp_path / "redhat/other.json").write_bytes(redhat(C, "known_affected"))
    new, old = (f'"{name}","2026-12-{day}T00:00:00+00:00"\n'.encode() for day in ("11", "01"))
    for changed, deleted, verdict in [
        (new, old, "not affected"),
        (old, new, "no data: No record"),
        (old, b"", "affected"),
    ]:
        download(
            "redhat", tmp_path, files | {"/vex-feed/changes.csv": changed, "/vex-feed/deletions.csv": deleted}
        )
        feed = make_feed(tmp_path, {}, warnings=[])
        assert judged(feed, "curl", "1-1.el9", "rhel 9.6").startswith(verdict)


def test_a_host_counts_the_rpms_that_nothing_links_to_a_source_rpm(tmp_path: Path) -> None:
    rpm = {"version": "1-1.el9", "format": "rpm", "architecture": "x86_64", "vendor": "Red Hat, Inc."}
    with FindingLab(tmp_path) as lab:
        lab.use(make_feed(tmp_path, {"redhat/a.json": redhat(A, "known_affected")}))
        for agent, source in enumerate((" ", "curl"), 1):
            rows = [
                rpm | {"name": "libcurl", "source": source},
                rpm | {"name": "curl"},
                rpm | {"name": "setup"},
            ]
            lab.host(agent, *rows, os_platform="rhel", os_version="9.6")
        assert {host.agent: (host.findings, host.not_judged) for host in lab.ask(ListExposedHosts).items} == {
            "001": (1, ["Packages without a known source rpm may lack findings (2)."]),
            "002": (2, []),
        }
