"""The real advisories of the reference data, with their truth set and two real hosts. One test builds the feed once."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from garrison.cli.main import main
from garrison.vulnerabilities.feeds.file_store import FeedFile
from garrison.vulnerabilities.rpc import ListExposedHosts, ListFindings
from garrison.vulnerabilities.verdicts.rows import PackageQuery, make_package_matcher
from tests.support.json_lines import read_rows
from tests.support.reference import reference_path
from tests.vulnerabilities.lab import FindingLab

BEYOND_THE_TRUTH_SET = [
    # Rocky's records name source packages, and stock agents report only the binary package.
    ("rocky", "8.10", "7.61.1-34.el8_10.2", "CVE-2025-9086", "libcurl", "affected"),
    # The extended support of 9.0 has a fix below that of the main channel.
    ("rhel", "9.0", "7.76.1-14.el9_0.9", "CVE-2023-38545", "curl", "fixed"),
    ("rhel", "9.1", "7.76.1-19.el9_1.2", "CVE-2023-38545", "curl", "affected"),
    # Only Red Hat's layout of 2026 has this CVE, and it names the source package.
    ("rhel", "9.3", "6.0.125-1.el9_3", "CVE-2024-0056", "dotnet-sdk-6.0", "dotnet6.0", "affected"),
    ("rhel", "9.3", "6.0.126-1.el9_3", "CVE-2024-0056", "dotnet-sdk-6.0", "dotnet6.0", "fixed"),
    # The main channel calls this package not affected, but 9.0 has a fix.
    ("rhel", "9.0", "5.14.0-70.30.1.el9_0", "CVE-2023-6240", "kernel-headers", "affected"),
    # The fixed module of 8.6 holds this build of 8.5.
    ("rhel", "8.6", "1:0.35.1-4.module+el8.5.0+12204+54860423", "CVE-2024-6923", "python39-wheel", "fixed"),
    # The packages of the module python36 are named python3.
    ("rhel", "8", "1.4.0-2.module+el8.9.0+1+a", "CVE-2026-2297", "python3-distro", "affected"),
    # Only the links of the advisory name this CVE.
    ("almalinux", "8", "1.3.1-37.el8_10", "CVE-2025-8941", "pam", "affected"),
    # Both have a fix in 9.2. For curl, 9.3 has its own. For php, an advisory for 9.5 repeats the CVE.
    ("almalinux", "9", "7.76.1-26.el9", "CVE-2023-38545", "curl", "affected"),
    ("almalinux", "9", "8.1.27-1.module_el9.3.0+53+44872dd1", "CVE-2022-31629", "php", "fixed"),
    ("sles", "11.2", "9.9.3P2-0.5.1", "CVE-2012-1667", "bind-utils", "affected"),
    ("sles", "11.2", "9.9.4P2-0.6.1", "CVE-2012-1667", "bind-utils", "fixed"),
    ("sles", "15-SP5", "4.17.9-1.1", "CVE-2023-5568", "samba", "not affected"),
    # 916 is a hot patch with the fix, and the fixed cumulative update is 1006.
    ("windows", "Windows Server 2022", "10.0.20348.916", "CVE-2022-34720", "Windows", "fixed"),
    ("windows", "Windows Server 2022", "10.0.20348.946", "CVE-2022-34720", "Windows", "affected"),
    ("windows", "Windows Server 2022", "10.0.20348", "CVE-2022-34720", "Windows", "no data"),
    ("almalinux", "8", "3:10.4.1-1.module_el8.6.0+1+a", "CVE-2021-46661", "mariadb-server", "no data"),
]


@pytest.mark.long
def test_feed_built_from_real_advisories_gives_the_expected_reference_verdicts(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    sources, feed, rows = reference_path("feeds"), tmp_path / "feed", tmp_path / "rows"
    assert (
        main(["feeds", "build", "--from", str(sources), "--out", str(feed), "--key", str(tmp_path / "key")])
        == 0
    )
    truth = read_rows(sources / "truth.jsonl")
    hidden = {"expected", "reason", "evidence", "trap", "module"}  # agents do not report the module
    rows.write_text("\n".join(json.dumps({name: row[name] for name in row.keys() - hidden}) for row in truth))
    capsys.readouterr()
    assert main(["vulnerabilities", "judge", "--jsonl", "--feeds", str(feed), str(rows)]) == 0
    verdicts = list(map(json.loads, capsys.readouterr().out.splitlines()))
    assert [each["id"] for each in verdicts] == list(range(1, len(truth) + 1))
    assert [
        (row, got) for row, got in zip(truth, verdicts, strict=True) if row["expected"] != got["verdict"]
    ] == []

    file = FeedFile(feed)
    for *row, expected in BEYOND_THE_TRUTH_SET:
        assert make_package_matcher(file, PackageQuery(*row)).evaluate_cve(row[3]).verdict == expected, row

    with FindingLab(tmp_path) as lab:
        lab.use(feed)
        for number in (12, 13):
            packages = read_rows(sources / f"hosts/debian-{number}.jsonl")
            lab.host(number, *packages, os_version=str(number), release="6.12.122+deb13-cloud-amd64")
            found = [
                (each.package, each.cve, each.fixed_version)
                for each in lab.ask(ListFindings, agents=[number]).items
            ]
            known = read_rows(sources / f"hosts/debian-{number}.expected.jsonl")
            assert sorted(found) == sorted(
                (each["binary_package"], each["cve"], each["fixed_version"] or "") for each in known
            )
        behind, updated = lab.ask(ListExposedHosts).items
        assert (updated.fixable, updated.not_judged) == (0, [])
        assert [line.split()[0] for line in behind.not_judged] == ["nodejs"]
        lab.host(
            1,
            os_name="Microsoft Windows Server 2019 Standard",
            os_platform="windows",
            os_version="10.0.17763.6293",
        )
        assert {each.fixed_version for each in lab.ask(ListFindings, agents=[1]).items} == {"10.0.17763.6414"}
