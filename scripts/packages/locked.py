"""Parts of requirements.lock: the libraries that a server needs, without those for development."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterable
from pathlib import Path


def library_name(requirement: str) -> str:
    """Return the normalized name at the beginning of a requirement."""
    return re.sub(r"[_.]", "-", re.split(r"[^\w.-]", requirement, maxsplit=1)[0]).lower()


def server_libraries(source: Path) -> set[str]:
    """Return the dependencies in pyproject.toml with all extras except `dev`."""
    project = tomllib.loads((source / "pyproject.toml").read_text())["project"]
    extras = [
        each for name, extra in project["optional-dependencies"].items() if name != "dev" for each in extra
    ]
    return set(map(library_name, project["dependencies"] + extras))


def locked(source: Path, names: Iterable[str]) -> dict[str, str]:
    """Return the lock's entries for `names` and all their dependencies, by name. Exits if a name is not locked."""
    texts = re.findall(r"^\w.*\n(?: .*\n)*", (source / "requirements.lock").read_text(), re.MULTILINE)
    entries = {library_name(text): text for text in texts}
    users = {name: set(text.partition("# via")[2].split()) for name, text in entries.items()}
    wanted = set(names)
    if missing := wanted - entries.keys():
        raise SystemExit(f"requirements.lock lacks {', '.join(sorted(missing))}: run make lock")
    while more := {name for name in entries.keys() - wanted if users[name] & wanted}:
        wanted |= more
    return {name: entries[name] for name in sorted(wanted)}
