"""The command that installs an update. Pure.

Operators paste it into a root shell, and agents choose the names in it. So only plain package names get there.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

_PLAIN_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._+-]{0,100}(?<!-)")
"""A dash at the start is an option, and a dash at the end makes APT remove the package."""

_APT = "apt-get update && sudo apt-get install --only-upgrade"
_COMMANDS = (
    (("debian", "ubuntu"), _APT),
    (("redhat", "almalinux", "rocky"), "dnf upgrade"),
    (("sles", "suse", "opensuse"), "zypper update"),
    (("alpine",), "apk -U upgrade"),
)


def build_update_command(release: str, packages: Sequence[str]) -> str:
    """Return the command for hosts of this release; an empty text if the console knows none."""
    command = next((text for names, text in _COMMANDS if release.lower().startswith(names)), "")
    plain = [name for name in packages if _PLAIN_NAME.fullmatch(name)]
    if command == _APT and any(name.startswith("linux-image-") for name in plain):
        return "sudo apt-get update && sudo apt-get upgrade --with-new-pkgs"  # a new kernel has a new name
    return f"sudo {command} {' '.join(plain)}" if command and plain else ""
