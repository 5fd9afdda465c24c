"""The starter ruleset: Garrison's own decoders, rules and lists, and the path of their folder.

`FOLDER` has the layout that every ruleset folder has: `decoders/*.xml`, `rules/*.xml`. The lists are in
`tables/`, because every ruleset gets them from here, and `lists/` is for additions to them.
"""

from __future__ import annotations

from pathlib import Path

FOLDER = Path(__file__).parent

NAMES = frozenset(path.name for path in FOLDER.glob("*/*.xml"))
"""The file names of the starter ruleset.

A file with such a name belongs to the starter ruleset, in whichever folder it lies.
"""

LISTS = {f"etc/lists/{path.name}": path.read_bytes() for path in sorted(FOLDER.glob("tables/starter-*"))}
"""The lists of the starter ruleset, by the names that rules use. A site's file of that name adds lines."""
