"""Runs a command with fixed addresses in its own network namespace, so that two test runs do not collide."""

from __future__ import annotations

import subprocess

_WORDS = ("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")


def own_network() -> list[str]:
    """Return the command prefix that creates the namespace; empty where namespaces are not allowed."""
    try:
        done = subprocess.run([*_WORDS, "true"], capture_output=True, timeout=60, check=False)
    except OSError:
        return []
    return [] if done.returncode else [*_WORDS]
