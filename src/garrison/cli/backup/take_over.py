"""Imports agents, groups and files from another manager or a backup.

Existing data is never changed: differences are reported instead. The import can therefore be repeated, also after an
interruption. A node that never ran imports the agents at its first start, before it opens the agents' ports.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from garrison.cluster.control.client import NotRunning, call_control_socket
from garrison.cluster.rpc.groups import ListGroups
from garrison.cluster.rpc.nodes import ShowRole
from garrison.cluster.rpc.recovery import ImportAgents
from garrison.config.home import Home
from garrison.config.reader import load_manager
from garrison.core.errors import Diagnostic, Refused, StoreError
from garrison.core.files import write_atomic
from garrison.enrollment.password_store import is_made_password
from garrison.filesync.group_store import AR_CONF
from garrison.filesync.manifest import is_feed_part, shared_file_kind
from garrison.filesync.merge import AGENT_CONF_TEMPLATE, is_group_name
from garrison.registry.importing import plan_import
from garrison.registry.takeover_store import Takeover, drop_takeover, stage_takeover
from garrison.vulnerabilities.folder_store import FEED

IMPORT_TIMEOUT_S = 900.0
GROUPS_TIMEOUT_S = 60.0
"""Time for the node to see new group folders."""
PASSWORD = "etc/authd.pass"


@dataclass
class TakeoverReport:
    """The counts of an import; `left` lists the data that was not imported, with the reason.

    `groups` counts agents that were registered already and received their groups. `is_later` means that the agents are
    registered at the node's first start.
    """

    agents: int = 0
    present: int = 0
    groups: int = 0
    files: int = 0
    is_later: bool = False
    left: list[str] = field(default_factory=list)
    agent_faults: int = 0
    """Agents among `left`."""
    notes: list[str] = field(default_factory=list)
    """Further lines for the operator, which name no failure."""


def import_files_and_agents(
    root: Path, takeover: Takeover, files: Mapping[str, bytes], *, is_tried: bool = False
) -> TakeoverReport:
    """Import the files, then the agents with their groups. Only on the master's host. `is_tried` changes nothing."""
    done = TakeoverReport()
    require_master(root)
    import_files(root, takeover, files, done, is_tried=is_tried)
    import_agents(root, takeover, done, is_tried=is_tried)
    return done


def require_master(root: Path) -> None:
    """Raise `Refused` unless the node of `root` is the master, or a candidate that never ran."""
    if is_running(root):
        role = call_control_socket(root, ShowRole())
        if role.type != "master":
            raise Refused(f"Run this on the master's host: {role.master_address}", 3013)


def import_files(
    root: Path, takeover: Takeover, files: Mapping[str, bytes], done: TakeoverReport, *, is_tried: bool
) -> None:
    """Write the missing shared files, and the folders of the agents' groups."""
    write_missing_files(root, files, done, is_tried=is_tried)
    if not is_tried:
        _create_group_folders(root, takeover)


def is_running(root: Path) -> bool:
    """Return True if the node of `root` answers, False if it never ran.

    Raises `NotRunning` for a stopped node with a registry, because only a running node knows the master.
    """
    try:
        call_control_socket(root, ShowRole())
    except NotRunning:
        home = Home(root)
        if not home.conf.is_file() or home.registry_view.exists():
            raise
        cluster = load_manager(home).config.cluster
        if cluster.node_type != "master" and not cluster.disabled:
            raise Refused(
                "This node is a worker: run this in the home folder of a node of type master", 3013
            ) from None
        return False
    return True


def write_missing_files(
    root: Path, files: Mapping[str, bytes], done: TakeoverReport, *, is_tried: bool
) -> None:
    """Write the missing shared files; existing files with other content are kept and reported.

    A present vulnerability feed stays and is no conflict, because a node may fetch one as soon as it starts. The
    master writes `ar.conf` from its configuration.
    """
    has_feed = (root / FEED).exists()
    for path, content in sorted(files.items()):
        assert shared_file_kind(path) is not None
        if path == AR_CONF or (has_feed and (path == FEED or is_feed_part(path))):
            continue
        target = root / path
        if target.is_symlink() or (target.exists() and not target.is_file()):
            done.left.append(f"{path}: another kind of file has this name here")
        elif target.exists() and target.read_bytes() == content:
            continue
        elif not target.exists() or _is_made_by_init(root, path):
            done.files += 1
            if path == PASSWORD and target.exists():
                word = "would replace" if is_tried else "replaces"
                done.notes.append(
                    f"The imported enrollment password {word} the random one of this new cluster"
                )
            if not is_tried:
                target.parent.mkdir(parents=True, exist_ok=True)
                write_atomic(target, content, 0o640 if path == PASSWORD else 0o660)
        else:
            done.left.append(f"{path}: a different file exists here; remove it to import this one")


def _is_made_by_init(root: Path, path: str) -> bool:
    """Return True for the untouched group configuration, and for the random password of a cluster without agents."""
    content, keys = (root / path).read_bytes(), Home(root).client_keys
    if path == PASSWORD:
        return is_made_password(content) and not (keys.exists() and keys.stat().st_size)
    return path == "etc/shared/default/agent.conf" and content == AGENT_CONF_TEMPLATE


def _collect_group_names(takeover: Takeover) -> set[str]:
    return {group for groups in takeover.groups.values() for group in groups if is_group_name(group)}


def _create_group_folders(root: Path, takeover: Takeover) -> None:
    """Create the groups' folders, also for groups without files; the master fills them."""
    for group in _collect_group_names(takeover):
        (root / "etc/shared" / group).mkdir(mode=0o770, parents=True, exist_ok=True)


def _wait_for_groups(root: Path, takeover: Takeover) -> None:
    """Wait until the node has seen the new group folders."""
    wanted = _collect_group_names(takeover)
    deadline = time.monotonic() + GROUPS_TIMEOUT_S
    while wanted - {row.name for row in call_control_socket(root, ListGroups())}:
        if time.monotonic() > deadline:
            raise StoreError(
                str(root / "etc/shared"), "the node does not see the groups' folders; see its log"
            )
        time.sleep(0.2)


def import_agents(root: Path, takeover: Takeover, done: TakeoverReport, *, is_tried: bool = False) -> None:
    """Register the agents now, or at the first start of a node that never ran."""
    home = Home(root)
    if not is_running(root):
        plan = plan_import(takeover.keys, {}, time.time(), groups=takeover.groups)
        done.agents, done.is_later = len(plan.live), True
        done.left += _format_key_diagnostics(plan.faults, len(plan.faults))
        done.agent_faults = len(plan.faults)
        if not is_tried:
            stage_takeover(home, takeover)
        return
    if not is_tried:
        _wait_for_groups(root, takeover)
    stage_takeover(home, takeover)
    try:
        report = call_control_socket(root, ImportAgents(is_tried), timeout_s=IMPORT_TIMEOUT_S)
    except (NotRunning, Refused):
        drop_takeover(home)
        raise
    done.agents, done.present, done.groups = report.added, report.present, report.regrouped
    done.agent_faults = report.fault_count
    done.left += _format_key_diagnostics(report.faults, report.fault_count)


def _format_key_diagnostics(faults: Iterable[Diagnostic], count: int) -> list[str]:
    lines = [
        f"client.keys{':' * bool(diagnostic.line)}{diagnostic.line or ''}: {diagnostic.found}; {diagnostic.expected}"
        for diagnostic in faults
    ]
    return [*lines, f"client.keys: {count - len(lines)} further faults"] if count > len(lines) else lines
