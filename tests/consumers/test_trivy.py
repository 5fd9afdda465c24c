"""A real Trivy reads the CycloneDX export. `make test-peers` runs this."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest
from msgspec.structs import replace

from garrison.core.rpc import encode
from garrison.vulnerabilities import exports
from garrison.vulnerabilities.rpc import ListExposedHosts, ListFindings
from tests.vulnerabilities.lab import FindingLab, day, deb, make_feed

INSTALLED = Path(__file__).resolve().parents[2] / "build/peers/trivy"


@pytest.fixture(scope="module")
def trivy() -> str:
    if not os.environ.get("GARRISON_JAVA_PEERS"):
        pytest.skip("needs a real Trivy: run make test-peers")
    if program := shutil.which("trivy", path=f"{INSTALLED}/bin:{os.environ['PATH']}"):
        return program
    if not shutil.which("micromamba"):
        pytest.skip("needs trivy, or micromamba to install it")
    subprocess.run(
        ["micromamba", "create", "-yq", "-p", INSTALLED, "-c", "conda-forge", "trivy=0.70.0"], check=True
    )
    return f"{INSTALLED}/bin/trivy"


@pytest.mark.parametrize(
    ("release", "form", "family"),
    [
        ("debian:12", "deb", "debian"),
        ("ubuntu:22.04", "deb", "ubuntu"),
        ("alpine:3.22", "apk", "alpine"),
        ("almalinux:9", "rpm", "alma"),
        ("redhat:9", "rpm", "redhat"),
        ("sles:15.5", "rpm", "sles"),
        ("opensuse-leap:15.6", "rpm", "opensuse-leap"),
        ("rocky:9", "rpm", "rocky"),
    ],
)
def test_trivy_reads_the_os_and_packages_from_the_cyclonedx_export(
    trivy: str, tmp_path: Path, release: str, form: str, family: str
) -> None:
    with FindingLab(tmp_path) as lab:
        lab.use(make_feed(tmp_path))
        lab.host(1, deb("libcurl4", "1-2+b1", "curl (1-2)"))
        (finding,), (host,) = lab.ask(ListFindings).items, lab.ask(ListExposedHosts).items
    findings, host = [replace(finding, release=release, format=form)], replace(host, release=release)
    (tmp_path / "host.cdx.json").write_bytes(encode(exports.to_cyclonedx(findings, "web-1", host, day(0))))
    # A scan for vulnerabilities would download Trivy's database.
    words = "sbom --scanners license --list-all-pkgs --format json --skip-version-check --disable-telemetry host.cdx.json"
    done = subprocess.run(
        [trivy, "--cache-dir", "cache", *words.split()],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    report = json.loads(done.stdout)
    assert report["Metadata"]["OS"] == {"Family": family, "Name": release.partition(":")[2]}
    (package,) = [each for result in report["Results"] for each in result.get("Packages", ())]
    assert (package["Name"], package["SrcName"]) == ("libcurl4", "curl")
    assert form != "deb" or package["SrcVersion"] == "1-2"
