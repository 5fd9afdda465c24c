"""Replaces the `<nodes>` of an `ossec.conf` and changes nothing else in it. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence

from garrison.core.errors import Refused

_CLUSTER = re.compile(r"<cluster>(.*?)</cluster>", re.DOTALL)
_NODES = re.compile(r"([ \t]*)<nodes>(.*?)</nodes>", re.DOTALL)
_COMMENT = re.compile(r"<!--.*?-->", re.DOTALL)


def with_nodes(text: str, nodes: Sequence[str]) -> str:
    """The text with these `<node>` entries. Raises `Refused` unless it has exactly one list of them.

    `nodes` are valid addresses, which the caller checked.
    """
    shown = _COMMENT.sub(lambda comment: " " * len(comment[0]), text)
    clusters = list(_CLUSTER.finditer(shown))
    lists = list(_NODES.finditer(shown, clusters[-1].start(), clusters[-1].end())) if clusters else []
    if len(lists) != 1:
        raise Refused(f"the last <cluster> must have one <nodes>, but it has {len(lists)}", 1000)
    match, indent = lists[0], lists[0][1]
    entries = "".join(f"{indent}  <node>{node}</node>\n" for node in nodes)
    return f"{text[: match.start()]}{indent}<nodes>\n{entries}{indent}</nodes>{text[match.end() :]}"
