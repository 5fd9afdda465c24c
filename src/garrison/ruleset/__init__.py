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

FORMER_NAMES = (
    *(
        f"decoders/{name}.xml"
        for name in ("0010-pam", "0020-sshd", "0030-privilege", "0040-accounts", "0050-packages")
    ),
    *(
        f"decoders/{name}.xml"
        for name in ("0060-kernel", "0070-system", "0080-web", "0090-cluster", "0100-json")
    ),
    *(
        f"rules/{name}.xml"
        for name in ("0001-roots", "0100-sshd", "0110-pam", "0120-privilege", "0130-accounts")
    ),
    *(
        f"rules/{name}.xml"
        for name in ("0140-packages", "0150-kernel", "0160-system", "0170-web", "0180-cluster")
    ),
    "decoders/8130-names.xml",
    *(f"rules/{name}.xml" for name in ("8130-accounts", "8182-node-log", "8220-names")),
)
"""Former names of the ruleset's files. An upgrade removes them, because they would define everything twice."""
