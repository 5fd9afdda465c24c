"""Finds the program of a command, and the interpreter of a script.

If that interpreter is missing, the kernel only says "No such file" about the script.
"""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from garrison.core.log import printable

HEAD_BYTES = 256
"""The kernel reads this much of a script to find its interpreter."""


def find_program(name: str, home: Path) -> Path | None:
    """Return the executable file for the first word of a command. A relative path begins in the home folder."""
    path = shutil.which(home.absolute() / name if "/" in name else name)
    return Path(path).absolute() if path else None


def read_interpreter_words(script: Path) -> list[str]:
    """Return the interpreter in a script's first line with its arguments; nothing for any other or unreadable file."""
    try:
        with script.open("rb") as file:
            line = os.fsdecode(file.readline(HEAD_BYTES).removesuffix(b"\n"))
    except OSError:
        return []
    if not line.startswith("#!") or "\0" in line:
        return []
    return [word for word in line[2:].replace("\t", " ").split(" ") if word]


def find_interpreter_problem(script: Path, folder: Path) -> str:
    """Return a message if the first line of a script names a missing interpreter; otherwise an empty string.

    `folder` is the folder in which the script runs.
    """
    if not (words := read_interpreter_words(script)):
        return ""
    name = str(folder.absolute() / words[0])
    if name.endswith("/env") and len(words) == 2 and "/" not in words[1] and not words[1].startswith("-"):
        name = words[1]
    return "" if shutil.which(name) else f"the interpreter {printable(name)} of {script} is missing"
