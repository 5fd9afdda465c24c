"""The starter ruleset: Garrison's own decoders and rules, and the path of their folder.

`FOLDER` has the layout that every ruleset folder has: `decoders/*.xml`, `rules/*.xml`.
"""

from __future__ import annotations

from pathlib import Path

FOLDER = Path(__file__).parent

NAMES = frozenset(path.name for path in FOLDER.glob("*/*.xml"))
"""The file names of the starter ruleset.

A file with such a name belongs to the starter ruleset, in whichever folder it lies.
"""
