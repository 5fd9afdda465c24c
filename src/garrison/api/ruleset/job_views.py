"""The API endpoints for jobs over past events: rehearsals (rule backtests), indicator hunts and checks for silent
sources.

See docs/rehearsal.md.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Annotated, Any

from msgspec import Meta, Struct

from garrison.access.rights import PERMISSION_DENIED_CODE
from garrison.api.alerts.filter import parse_time_value
from garrison.api.http import formats
from garrison.api.http.errors import build_api_error
from garrison.api.http.parameters import decode_file_content
from garrison.api.http.routes import Call
from garrison.api.http.typed_routes import TypedRoutes
from garrison.api.ports import Api
from garrison.core.errors import Refused, RuleError
from garrison.core.rpc import A, Request
from garrison.history.rehearsal.indicators import parse_indicators
from garrison.history.rehearsal.orders import (
    MAX_INDICATORS,
    HuntTask,
    JobHeader,
    JobRequest,
    JobTask,
    QuietTask,
    RehearsalTask,
)
from garrison.history.rehearsal.period import ReplayPeriod
from garrison.history.rehearsal.rpc import (
    UNKNOWN_JOB,
    JobList,
    JobStatus,
    ListJobs,
    SendRequestChunk,
    ShowJob,
    StartJob,
    split_job_input_into_chunks,
)

READ = "agent:read rules:read"

Time = Annotated[str, formats.TIME]
_Group = Annotated[str, formats.GROUP]
_JobId = Annotated[str, formats.make_value_format("job", r"[0-9a-f]{16}", 16)]
_Indicator = Annotated[str, formats.make_text_format(2048)]

routes = TypedRoutes()


class NewRehearsal(Struct, frozen=True):
    """The changed files of a rehearsal, and the events that it replays."""

    files: Annotated[
        dict[str, Any], Meta(description="the text of each file by its path; null removes the file")
    ]
    max_alerts_per_day: Annotated[int, Meta(le=1 << 48)] | None = None
    since: Time = "7d"
    until: Time = ""
    group: _Group = ""


class NewHunt(Struct, frozen=True):
    """The indicators of a hunt, and the events that it searches."""

    indicators: Annotated[tuple[_Indicator, ...], Meta(max_length=MAX_INDICATORS)]
    since: Time = "90d"
    until: Time = ""
    group: _Group = ""


class NewSilenceCheck(Struct, frozen=True):
    """The period of a check for silent sources."""

    since: Time = "30d"
    until: Time = ""


@routes.add("POST /x/v1/rehearsals", f"{READ} logtest:run", "run changed rules on past events")
async def start_rehearsal(call: Call, api: Api, body: NewRehearsal) -> JobHeader:
    def make_task() -> RehearsalTask:
        call.rights.require_permission("logtest:run")
        if not all(text is None or isinstance(text, str) for text in body.files.values()):
            raise ValueError("files: each path needs the file's text, or null to remove the file")
        task = RehearsalTask(
            files={
                path: None if text is None else decode_file_content(text) for path, text in body.files.items()
            }
        )
        for path in task.files:
            call.rights.require_permission_on_any_resource(f"{path.split('/')[1]}:update")
        return task

    return await start_history_job(
        call, api, make_task, body.since, body.until, body.group, body.max_alerts_per_day
    )


@routes.add("POST /x/v1/hunts", READ, "search past events for indicators")
async def start_hunt(call: Call, api: Api, body: NewHunt) -> JobHeader:
    def make_task() -> HuntTask:
        return HuntTask(indicators=parse_indicators("\n".join(body.indicators), "indicators"))

    return await start_history_job(call, api, make_task, body.since, body.until, body.group)


@routes.add("POST /x/v1/silence-checks", READ, "find silent sources, decoders and rules")
async def start_silence_check(call: Call, api: Api, body: NewSilenceCheck) -> JobHeader:
    return await start_history_job(call, api, QuietTask, body.since, body.until)


@routes.add("GET /x/v1/jobs", READ, "rehearsals, hunts and checks for silence")
async def list_jobs(call: Call, api: Api) -> JobList:
    return JobList(jobs=await _send_job_request(call, api, ListJobs()))


@routes.add("GET /x/v1/jobs/{job}", READ, "progress and result of a job")
async def show_job(call: Call, api: Api, job: _JobId) -> JobStatus:
    return await _send_job_request(call, api, ShowJob(job))


@routes.add("PUT /x/v1/jobs/{job}/stop", READ, "stop a job")
async def stop_job(call: Call, api: Api, job: _JobId) -> JobStatus:
    """Stop a job. Stopping another user's job requires the `rules:update` permission."""
    headers = await _send_job_request(call, api, ListJobs())
    if any(header.id == job and header.started_by != call.caller_name for header in headers):
        call.rights.require_permission_on_any_resource("rules:update")
    return await _send_job_request(call, api, ShowJob(job, stop=True))


async def start_history_job(
    call: Call,
    api: Api,
    make_task: Callable[[], JobTask],
    since: str,
    until: str = "",
    group: str = "",
    max_alerts_per_day: int | None = None,
) -> JobHeader:
    """Start a job over the events of a period, and return the job. `make_task` runs in a thread."""
    require_full_read_access(call)
    try:
        end = min(call.at.timestamp(), parse_time_value(until, "until", call.at))
        request = JobRequest(
            task=await api.thread_pool(make_task),
            period=ReplayPeriod(since=parse_time_value(since, "since", call.at), until=end),
            group=group,
            max_alerts_per_day=max_alerts_per_day,
        )
        chunks = await api.thread_pool(lambda: split_job_input_into_chunks(request))
    except (ValueError, RuleError, Refused) as error:
        if isinstance(error, Refused) and error.code == PERMISSION_DENIED_CODE:
            raise
        raise build_api_error(1307, str(error).partition("\n")[0]) from error
    for chunk in chunks:
        await _send_job_request(call, api, SendRequestChunk(chunk))
    return await _send_job_request(call, api, StartJob(chunks[0].upload))


def may_read_jobs(call: Call) -> bool:
    """Return True if the caller may read all agents and rules. A job's report may show any of them."""
    needs = (("agent:read", "agent:id"), ("rules:read", "rule:file"))
    return all(call.rights.allows_on_all_resources(action, kind) for action, kind in needs)


def require_full_read_access(call: Call) -> None:
    if not may_read_jobs(call):
        raise build_api_error(
            4000, "jobs over the history need agent:read and rules:read without a restriction"
        )


async def _send_job_request(call: Call, api: Api, request: Request[A]) -> A:
    require_full_read_access(call)
    try:
        return await api.cluster.run_command(request, call.caller_name)
    except Refused as error:
        raise build_api_error(
            1307, error.message, status=404 if error.code == UNKNOWN_JOB else 400
        ) from error
