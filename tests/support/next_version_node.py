"""`garrison` with a higher `NODE_PROTOCOL`, for tests of mixed clusters.

Like a real later version, it adds unknown fields to node entries and reports.
"""

from __future__ import annotations

import json
import os
import sys

from garrison.analysis import native  # noqa: F401  (it compares the versions at its import)
from garrison.cli.main import main
from garrison.coordination import presence
from garrison.core import version

HIGHER = "GARRISON_TEST_VERSIONS_HIGHER"

_encode_node_info = presence.encode_node_info


def encode_node_info(node_info: presence.NodeInfo) -> bytes:
    """Encode the node's entry with an unknown field."""
    values = json.loads(_encode_node_info(node_info))
    return json.dumps({**values, "of_the_future": [1, {"deep": None}]}).encode()


if __name__ == "__main__":
    version.NODE_PROTOCOL += int(os.environ.get(HIGHER, "1"))
    version.GARRISON = "99.0.0"
    presence.encode_node_info = encode_node_info
    sys.exit(main())
