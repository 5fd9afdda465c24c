"""Maps each typed request of a CLI command to the REST API endpoint that serves it.

A remote command uses only public API endpoints, so it has exactly the permissions of its token. Requests without an
endpoint, such as those for keys and engine members, must be run on a node's host.
"""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

from garrison.cli.target.client import CommandTarget
from garrison.cluster.audit.changes import MAX_JOURNAL_ENTRIES
from garrison.cluster.rpc.configuration import ListConfigVersions, ShowDrift
from garrison.cluster.rpc.failover import (
    DrainNode,
    FailoverReport,
    ListTerms,
    PromoteNode,
    Rebalance,
    ShowDrain,
    ShowRebalance,
    StepDown,
    UndrainNode,
)
from garrison.cluster.rpc.status import ListChanges, ShowClusterStatus
from garrison.core.errors import Refused
from garrison.core.rpc import Document, Request, to_json_values
from garrison.history.rehearsal.orders import HuntTask, JobHeader, JobRequest, RehearsalTask
from garrison.history.rehearsal.rpc import JobList, ListJobs, ShowJob
from garrison.outputs.rpc import ResendDeadLetters, SendTestAlert
from garrison.web.answers.results import Listed


def send_request_through_api(api: CommandTarget, request: Request[Any]) -> Any:
    """Execute a typed request through the matching REST API endpoint, and return the response as JSON values.

    Raises `Refused` if no endpoint matches.
    """
    match request:
        case ShowClusterStatus():
            return api.call_api("GET", "/x/v1/topology")
        case ShowDrift():
            return api.call_api("GET", "/x/v1/drift", {"all": True})
        case ListChanges():
            return api.call_api(
                "GET", "/x/v1/journal", {"limit": MAX_JOURNAL_ENTRIES}, response_type=Listed
            ).affected_items
        case ListConfigVersions():
            return api.call_api("GET", "/x/v1/config/versions", response_type=Listed).affected_items
        case ListTerms() | ShowDrain() | ShowRebalance():
            return to_json_values(
                _select_requested_failover_report_part(
                    api.call_api("GET", "/x/v1/failover", response_type=FailoverReport), request
                )
            )
        case DrainNode(node, force):
            return api.call_api("PUT", f"/x/v1/nodes/{node}/drain", {"force": force})
        case UndrainNode(node):
            return api.call_api("PUT", f"/x/v1/nodes/{node}/undrain")
        case PromoteNode(node):
            return api.call_api("PUT", f"/x/v1/nodes/{node}/promote")
        case StepDown():
            return api.call_api("PUT", "/x/v1/step-down")
        case Rebalance(dry_run, tolerance):
            return api.call_api("PUT", "/x/v1/rebalance", {"dry_run": dry_run, "tolerance": tolerance})
        case SendTestAlert(output, node) | ResendDeadLetters(output, node):
            if not node:
                raise Refused("name the node that sends with --node")
            action = "test-output" if isinstance(request, SendTestAlert) else "resend-dead-letters"
            return api.call_api("PUT", f"/x/v1/nodes/{node}/{action}", {"output": output})
        case ListJobs():
            return to_json_values(api.call_api("GET", "/x/v1/jobs", response_type=JobList).jobs)
        case ShowJob(job, stop):
            return (
                api.call_api("PUT", f"/x/v1/jobs/{job}/stop")
                if stop
                else api.call_api("GET", f"/x/v1/jobs/{job}")
            )
    raise Refused("the API does not offer this command: run it on a node, with --home")


def _select_requested_failover_report_part(report: FailoverReport, request: Request[Any]) -> object:
    part: object = report.terms
    if isinstance(request, ShowRebalance):
        part = report.balance and report.balance.progress
    elif isinstance(request, ShowDrain):
        part = next((drain.progress for drain in report.drains or () if drain.node == request.node), None)
    if part is None:
        raise Refused("; ".join(report.unknown.values()) or "the node reports no progress")
    return part


def start_history_job_through_api(api: CommandTarget, request: JobRequest) -> JobHeader:
    """Start a history job (a rule backtest, an indicator hunt or a check for silent log sources) through the REST API.

    Return the job's metadata, such as its id and nodes.
    """
    since, until = (
        datetime.fromtimestamp(max(0, timestamp), UTC).isoformat()
        for timestamp in (request.period.since, request.period.until)
    )
    body: Document = {
        "since": since,
        "until": until,
        "group": request.group or None,
        "max_alerts_per_day": request.max_alerts_per_day,
    }
    match request.task:
        case HuntTask(indicators=indicators):
            path, body["indicators"] = "/x/v1/hunts", indicators
        case RehearsalTask(files=files):
            path = "/x/v1/rehearsals"
            body["files"] = {
                name: None if text is None else text.decode(errors="surrogateescape")
                for name, text in files.items()
            }
        case _:
            path = "/x/v1/silence-checks"
    body_fields = {name: value for name, value in body.items() if value is not None}
    job: JobHeader = api.call_api("POST", path, body=body_fields, response_type=JobHeader)
    return job
