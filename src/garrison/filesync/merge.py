"""Builds the bundle that an agent receives from the folders of its groups. Pure; `wire.merged` encodes it.

Source: docs/protocol/agent-channel.md 6.1 to 6.4.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from dataclasses import dataclass

from garrison.wire import merged

AGENT_CONF_TEMPLATE = b"<agent_config>\n\n  <!-- Shared agent configuration here -->\n\n</agent_config>\n"
DEFAULT_GROUP = "default"

_GROUP_NAME = re.compile(r"[A-Za-z0-9_.-]{1,128}")

Folder = Mapping[str, bytes]
"""The files of one group: maps each path, relative to the group's folder, to its content."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FileBundle:
    """The `merged.mg` bundle for the agents of one group or list of groups. Agents report its hex `md5` back."""

    data: bytes
    md5: str

    async def read(self) -> bytes:
        """Return the bundle's bytes. This is a coroutine because other kinds of bundles must fetch their data first."""
        return self.data


def is_group_name(name: str) -> bool:
    """Return True for a valid group name: 1 to 128 letters, digits, `_`, `.` or `-`, not beginning with a dot."""
    return bool(_GROUP_NAME.fullmatch(name)) and not name.startswith(".")


def make_bundle(
    groups: tuple[str, ...], folders: Mapping[str, Folder], ar_conf: bytes | None
) -> FileBundle | None:
    """Build the `merged.mg` bundle of one group, or of several groups in order.

    Return None if none of the groups has a folder.
    """
    existing_groups = [group for group in groups if group in folders]
    if not existing_groups:
        return None
    if len(groups) == 1:
        tag, files = groups[0], dict(folders[groups[0]])
    else:
        tag = merged.group_hash(",".join(groups))
        files = dict(merged.merge_group_files([(group, folders[group]) for group in existing_groups]))
    ordered = [] if ar_conf is None else [("ar.conf", ar_conf)]
    ordered += sorted(files.items(), key=lambda pair: pair[0].encode())
    data = merged.encode_bundle(tag, ordered)
    return FileBundle(data=data, md5=hashlib.md5(data, usedforsecurity=False).hexdigest())
