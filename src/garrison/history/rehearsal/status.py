"""The status of a job in the whole cluster, from the progress and the reports of its nodes. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from msgspec.structs import replace

from garrison.core.errors import PeerError
from garrison.core.log import printable
from garrison.core.rpc import decode
from garrison.history.rehearsal.changes import NodeChanges, RehearsalResult, merge_changes
from garrison.history.rehearsal.hunt import HuntResult, merge_sightings
from garrison.history.rehearsal.orders import JobHeader
from garrison.history.rehearsal.rpc import MAX_NOTE_CHARACTERS, MAX_NOTES, JobProgress, JobResult, JobStatus
from garrison.history.rehearsal.silence import NodeActivity, find_silence

_REPORTS: dict[str, type[object]] = {"rehearsal": NodeChanges, "hunt": HuntResult, "quiet": NodeActivity}


def truncate_notes(lines: Iterable[str]) -> tuple[str, ...]:
    """Return printable lines within the limits of `JobProgress.notes`."""
    notes = [printable(line, None)[:MAX_NOTE_CHARACTERS] for line in lines]
    if len(notes) > MAX_NOTES:
        notes[MAX_NOTES - 1 :] = [f"{len(notes) - MAX_NOTES + 1} further notes"]
    return tuple(notes)


def make_failed_progress(reason: str) -> JobProgress:
    """Return the progress of a node that gives no report. Each line of the reason is a note."""
    return JobProgress(state="failed", notes=truncate_notes(reason.splitlines()))


def running_status(header: JobHeader, nodes: Mapping[str, JobProgress]) -> JobStatus:
    """Return the status without a result."""
    events, total = (
        sum(node_progress.events for node_progress in nodes.values()),
        sum(node_progress.total for node_progress in nodes.values()),
    )
    return JobStatus(job=header, state="running", events=events, total=total, nodes=dict(nodes))


def final_status(
    header: JobHeader,
    nodes: Mapping[str, JobProgress],
    reports: Mapping[str, bytes],
    agents: Mapping[str, str],
) -> JobStatus:
    """Return the status with the sum of the encoded `reports`. A node with an invalid report counts as failed.

    `agents` maps the ids of all agents to their names.
    """
    nodes, decoded_reports = dict(nodes), []
    for node, report in reports.items():
        try:
            decoded_reports.append(decode(report, _REPORTS[header.kind]))
        except PeerError as error:
            nodes[node] = make_failed_progress(f"its report is invalid: {error.reason}")
    status = running_status(header, nodes)
    if status.events and decoded_reports:
        status = replace(status, result=_merge_reports(header, decoded_reports, agents))
    if isinstance(status.result, RehearsalResult) and header.max_alerts_per_day is not None:
        loud = status.result.over_limit(header.max_alerts_per_day)
        status = replace(status, over_limit=tuple(change.rule.id for change in loud))
    if any(node_progress.state == "stopped" for node_progress in nodes.values()):
        return replace(status, state="stopped")
    is_whole = len(decoded_reports) == len(nodes) and not any(
        node_progress.has_gaps for node_progress in nodes.values()
    )
    return replace(status, state="done" if is_whole else "partial" if decoded_reports else "failed")


def _merge_reports(header: JobHeader, reports: list[Any], agents: Mapping[str, str]) -> JobResult:
    if header.kind == "rehearsal":
        return merge_changes(reports, header.period)
    return merge_sightings(reports) if header.kind == "hunt" else find_silence(reports, header.period, agents)
