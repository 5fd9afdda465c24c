"""The real apt and dnf install from the signed repositories by docs/install.md, and refuse each change."""

from __future__ import annotations

import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.packages.installed.enterprise import prepare
from tests.packages.installed.guide import blocks
from tests.packages.installed.machines import ROOT, SCRIPTS, Machine, booted, run

KEYS = {"ours": "rsa2048", "other": "rsa2048", "curve": "ed25519"}
_, APT, DNF = (re.sub("^url=.*", "url=http://127.0.0.1:8000", block) for block in blocks("Repositories"))


def sign(folder: Path, script: str) -> str:
    """Run a script in the folder with the keyring. `$0` makes the repositories."""
    return run("env", "-C", folder, "GNUPGHOME=keyring", "sh", "-ec", script, SCRIPTS / "repositories")


@pytest.fixture(scope="module")
def sites() -> Iterator[Path]:
    """A folder that the machines see, with the same packages in `ours` and `other`, signed with two keys."""
    folder = Path(tempfile.mkdtemp(prefix="sites-", dir=ROOT / "build"))
    (folder / "keyring").mkdir(mode=0o700)
    try:
        for name, kind in KEYS.items():
            sign(folder, f"gpg --batch --passphrase '' --quick-generate-key {name}@example.org {kind} sign")
        for system in ("debian12", "debian13", "el"):
            shutil.copytree(ROOT / "dist" / system, folder / "ours" / system)
        sign(folder, "$0 ours ours@example.org; cp -r ours other; $0 other other@example.org")
        yield folder
    finally:
        sign(folder, "gpgconf --kill all")
        run("rm", "-rf", folder)  # the ending agent deletes its sockets meanwhile, and `rmtree` would fail


@contextmanager
def serving(system: str, sites: Path) -> Iterator[Machine]:
    with booted(system) as (machine,):
        if system.startswith("rpm"):
            prepare(machine, system)
        machine.sh(f"ln -s /mnt/{sites.relative_to(ROOT)}/* .; cp -r ours/ /srv/site")
        machine.sh("systemd-run python3 -m http.server -b 127.0.0.1 -d /srv/site")
        machine.wait("curl -fsS http://127.0.0.1:8000/garrison.asc")
        yield machine


def refusal(machine: Machine, commands: str, damage: str) -> str:
    """Return the output of the commands, which must fail and install nothing. Then repair the site."""
    machine.sh(f"cd /srv/site; {damage}")
    printed = machine.sh(f"! bash -e <<'COMMANDS'\n{commands}COMMANDS")
    machine.sh("test ! -e /usr/lib/garrison; cp -r ours/. /srv/site")
    machine.sh("rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb /var/cache/dnf/*")
    return printed


def overwrite(pattern: str) -> str:
    """Return a command that changes some bytes near the end of a file, and keeps its size."""
    return f"f=$(echo {pattern}); printf CHANGED | dd of=$f bs=1 seek=$(($(stat -c %s $f) - 40)) conv=notrunc"


@pytest.mark.parametrize("system", ["debian12", "debian13"])
def test_apt_refuses_each_change_and_installs_the_signed_packages(system: str, sites: Path) -> None:
    with serving(system, sites) as machine:
        for damage, reason in (
            (overwrite(f"{system}/garrison-agent_*.deb"), "Hash Sum mismatch"),
            (overwrite(f"{system}/Packages"), "Hash Sum mismatch"),
            (f"sed -i 's/^Origin: G/Origin: H/' {system}/InRelease", "is not signed"),
            (f"cp -r ~/other/{system} .", "is not signed"),
            (f"rm {system}/InRelease", "does not have a Release file"),
        ):
            assert reason in refusal(machine, APT, damage)
        assert "Next: garrison init agent" in machine.sh(APT)
        assert "nats-server" in machine.sh("garrison --version")


@pytest.mark.parametrize("system", ["rpm12", "rpm13"])
def test_dnf_refuses_each_change_and_installs_the_signed_packages(system: str, sites: Path) -> None:
    sign(
        sites,
        "rm -rf mixed; cp -r other/el mixed; gpg --yes -u ours@example.org -ab mixed/repodata/repomd.xml",
    )
    with serving(system, sites) as machine:
        for damage, reason in (
            (overwrite("el/garrison-agent-*.rpm"), "checksum doesn't match"),
            (overwrite("el/repodata/*primary.xml*"), "checksum doesn't match"),
            ("sed -i 's/<revision>/&1/' el/repodata/repomd.xml", "repomd.xml GPG signature verification"),
            ("cp -r ~/other/el .", "repomd.xml GPG signature verification"),
            ("rm el/repodata/repomd.xml.asc", "GPG signature is not available"),
            ("cp -r ~/mixed/. el", "GPG check FAILED"),  # our index of packages with another signature
        ):
            assert reason in refusal(machine, DNF, damage)
        assert "Next: garrison init agent" in machine.sh(DNF)
        assert "nats-server" in machine.sh("garrison --version")
        assert machine.sh("rpm --checksig ours/el/*.rpm").count("digests signatures OK") == 3


def test_the_site_gets_only_the_public_key(sites: Path) -> None:
    packets = sign(sites, "gpg --list-packets ours/garrison.asc")
    assert "public key packet" in packets and "secret" not in packets
    added = {path.name for path in (sites / "ours").rglob("*")} - {
        path.name for path in (ROOT / "dist").rglob("*")
    }
    assert all(re.search(r"^(garrison\.asc|Packages|InRelease|repodata)$|\.xml", name) for name in added)
    assert "must not be in" in sign(sites, "! $0 . ours@example.org")


def test_an_unfit_key_stops_the_build_and_no_key_leaves_no_repository(sites: Path) -> None:
    sign(sites, "cp -rl ours third")
    for key, reason in (("curve@", "no RSA key"), ("example.org", "several keys"), ("absent", "no private")):
        assert reason in sign(sites, f"! $0 third {key}")
    assert "No repositories" in sign(sites, "$0 third")
    assert sign(sites, "find third -name InRelease -o -name repodata -o -name '*.asc'") == ""
