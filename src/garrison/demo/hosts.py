"""Demo steps about hosts: a package is installed, and the cluster alerts, shows the inventory difference and finds
vulnerabilities.

Each agent describes a small Debian 12 in a folder, so the demonstration changes no package of this computer.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from xml.sax.saxutils import escape

from garrison.demo.advisories import write_advisories
from garrison.demo.cluster_view import DemoClusterView, format_alert_line
from garrison.demo.stage import DemoStage

HOST, CVE = "agent-100", "CVE-2023-4863"
NEW_PACKAGE = "libwebp7 1.2.4-0.2 libwebp"
_COMMON = ("libc6 2.36-9+deb12u14 glibc", "curl 7.88.1-10+deb12u15 curl", "git 1:2.39.5-0+deb12u2 git")
_PACKAGES = (
    (*_COMMON, "libfreetype6 2.12.1+dfsg-5+deb12u3 freetype"),
    (*_COMMON, "apache2 2.4.59-1~deb12u1 apache2"),
    (*_COMMON, "openssh-server 1:9.2p1-2+deb12u2 openssh"),
)
"""Name, version and source package of the packages on each demo host. Some versions lack security updates."""

_FILES = {
    "etc/os-release": 'NAME="Debian GNU/Linux"\nID=debian\nVERSION_ID=12\nVERSION_CODENAME=bookworm\n',
    "etc/passwd": "root:x:0:0:root:/root:/bin/bash\nwww-data:x:33:33::/var/www:/usr/sbin/nologin\n",
    "etc/group": "root:x:0:\nwww-data:x:33:\n",
    "etc/ssh/sshd_config": "PasswordAuthentication yes\n",
}
_POLICY = """\
policy: {{id: demo, file: demo.yml, name: Demo policy, description: One check of the demonstration's hosts.}}
checks:
  - id: 1
    title: SSH refuses passwords
    rationale: Passwords can be guessed.
    remediation: Set PasswordAuthentication no.
    condition: all
    rules:
      - |-
        f:{root}/etc/ssh/sshd_config -> PasswordAuthentication no
"""
_SECTIONS = """
<ossec_config>
  <wodle name="syscollector">
    <root>{root}</root>
    <hardware>{live}</hardware><network>{live}</network><ports>{live}</ports><processes>{live}</processes>
    <synchronization><max_eps>100</max_eps></synchronization>
  </wodle>
  <syscheck><directories realtime="yes" report_changes="yes">{root}/etc</directories></syscheck>
  <sca><policies><policy enabled="{live}">ruleset/sca/garrison_debian_ubuntu.yml</policy></policies></sca>
</ossec_config>
"""


def _append_to_file(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a") as file:
        file.write(text)


def _add_package_to_dpkg_status(root: Path, package: str) -> None:
    record = "Package: {}\nStatus: install ok installed\nArchitecture: amd64\nVersion: {}\nSource: {}\n\n"
    _append_to_file(root / "var/lib/dpkg/status", record.format(*package.split()))


@dataclass(frozen=True, slots=True)
class DemoHosts:
    """Runs the demo steps about host inventory, file changes and vulnerabilities.

    `feeds` is a folder of advisories; None selects the built-in sample feed. With `is_live`, agents also report this
    computer's processes and settings.
    """

    stage: DemoStage
    garrison: Sequence[str]
    feeds: Path | None
    is_live: bool

    def create_host_files(self, host_number: int, home: Path) -> None:
        """Create the files of a simulated host, and configure the agent in `home` to scan them."""
        root = self.stage.folder / f"host-{host_number}"
        for name, text in {**_FILES, "etc/hostname": f"agent-10{host_number}\n"}.items():
            _append_to_file(root / name, text)
        for package in _PACKAGES[host_number]:
            _add_package_to_dpkg_status(root, package)
        _append_to_file(home / "ruleset/sca/demo.yml", _POLICY.format(root=root))
        _append_to_file(
            home / "etc/ossec.conf",
            _SECTIONS.format(root=escape(str(root)), live="yes" if self.is_live else "no"),
        )

    def show_host_change(self) -> None:
        """Change a file and install a package on a demo host, then show the alerts and the host's diff."""
        stage, root = self.stage, self.stage.folder / "host-0"
        stage.begin_step("A package appears on a host")
        stage.print_text(
            "Each agent watches a small Debian 12 in a folder. A check of its settings has failed:"
        )
        self._wait_for_alert_and_print_it("sca", "SSH refuses passwords: failed")
        self._run_garrison_until_output_contains(HOST, "hosts", "--package", "git < 1:2.39.5-0+deb12u3")
        log = stage.folder / "agent-0/logs/ossec.log"
        stage.wait_until("the first scan of files", lambda: "monitoring scan ended" in log.read_text())
        before = datetime.now(UTC).isoformat()
        stage.print_text(f"Now the host of {HOST} gets a new line in sshd_config, and the package libwebp7:")
        _append_to_file(root / "etc/ssh/sshd_config", "PermitRootLogin yes\n")
        _add_package_to_dpkg_status(root, NEW_PACKAGE)
        self._wait_for_alert_and_print_it("syscheck", "sshd_config")
        self._wait_for_alert_and_print_it("syscollector", "libwebp7")
        self._run_garrison_until_output_contains("libwebp7", "hosts", "diff", HOST, "--from", before)

    def show_vulnerabilities(self) -> None:
        """Import a vulnerability feed, list the worst findings, and explain one finding."""
        stage, file = self.stage, self.stage.folder / "advisories.feed"
        stage.begin_step("The cluster finds vulnerable packages, and says why")
        folder, sources = self.feeds, ["debian", "kev", "epss"]
        if folder is None:
            folder, sources = stage.folder / "advisories", ["debian", "kev"]
            write_advisories(folder, datetime.now(UTC).date())
            stage.print_text("The cluster imports a signed sample feed with five advisories.")
        stage.run(
            *self.garrison, "feeds", "build", "--from", folder, *(f"--source={name}" for name in sources),
            "--key", stage.folder / "feeds.key", "--out", file,
        )  # fmt: skip
        home = "--home", stage.folder / "master"
        stage.run(*self.garrison, "feeds", "import", file, *home)
        stage.run_until_output_contains(CVE, *self.garrison, "vulnerabilities", "list", "--limit", "5", *home)
        stage.run_and_show(
            *self.garrison, "vulnerabilities", "explain", HOST, CVE, *home, until="older than the fix"
        )

    def _run_garrison_until_output_contains(self, expected: str, *arguments: str) -> None:
        self.stage.run_until_output_contains(
            expected, *self.garrison, *arguments, "--home", self.stage.folder / "master"
        )

    def _wait_for_alert_and_print_it(self, location: str, text: str) -> None:
        def find_alert_lines() -> list[str]:
            return [
                format_alert_line(alert)
                for alert in DemoClusterView(self.stage).read_alerts("worker-1")
                if (alert["location"], alert["agent"]["name"]) == (location, HOST)
                and text in alert["rule"]["description"]
            ]

        self.stage.wait_until(f"an alert about {text}", lambda: bool(find_alert_lines()))
        self.stage.print_text(find_alert_lines()[0])
