"""Replaces the `<nodes>` of an `ossec.conf` and changes nothing else in it. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence

from garrison.core.errors import Refused

_CLUSTER = re.compile(r"<cluster>(.*?)</cluster>", re.DOTALL)
_NODES = re.compile(r"([ \t]*)<nodes>(.*?)</nodes>", re.DOTALL)
_COMMENT = re.compile(r"<!--.*?-->", re.DOTALL)


def replace_cluster_nodes(conf_text: str, nodes: Sequence[str]) -> str:
    """Return the `ossec.conf` text with its `<node>` entries replaced by `nodes`.

    Raises `Refused` unless the last `<cluster>` has exactly one `<nodes>`.

    The caller must have validated the addresses in `nodes`.
    """
    uncommented = _COMMENT.sub(lambda comment: " " * len(comment[0]), conf_text)
    clusters = list(_CLUSTER.finditer(uncommented))
    lists = list(_NODES.finditer(uncommented, clusters[-1].start(), clusters[-1].end())) if clusters else []
    if len(lists) != 1:
        raise Refused(f"the last <cluster> must have one <nodes>, but it has {len(lists)}", 1000)
    match, indent = lists[0], lists[0][1]
    entries = "".join(f"{indent}  <node>{node}</node>\n" for node in nodes)
    return f"{conf_text[: match.start()]}{indent}<nodes>\n{entries}{indent}</nodes>{conf_text[match.end() :]}"
