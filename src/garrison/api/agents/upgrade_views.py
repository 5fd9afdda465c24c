"""The operations on remote upgrades and their tasks. Source: docs/protocol/http-api.md 2.13."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated

from garrison.api.agents import filters
from garrison.api.agents.items import SHAPE
from garrison.api.agents.routes import AGENTS, AGENTS_OR_ALL
from garrison.api.agents.views import Answer, select_agent_rows
from garrison.api.http import envelope, formats
from garrison.api.http.envelope import Failures, build_list_response_messages, remove_nulls
from garrison.api.http.errors import malformed_request_error
from garrison.api.http.listing import (
    ListOptions,
    ListPage,
    build_list_page,
    build_list_shape,
    filter_by_query_and_search,
)
from garrison.api.http.parameters import (
    Parameter,
    Q,
    build_list_parameters,
    flag_parameter,
    parse_list_options,
)
from garrison.api.http.routes import Call, Route, route
from garrison.api.http.typed_routes import TypedRoutes
from garrison.api.ports import Api
from garrison.core.batches import batched
from garrison.core.decoding import convert
from garrison.core.times import format_iso_time
from garrison.upgrades.orders import REFUSALS
from garrison.upgrades.plan import TIMEOUT
from garrison.upgrades.rpc import (
    MAX_LISTED_TASKS,
    MAX_ORDERED_AGENTS,
    CancelUpgrades,
    ImportPackage,
    ListTasks,
    OrderOutcome,
    Task,
    UpgradeAgents,
)
from garrison.web.answers.results import Listed
from garrison.web.answers.upgrades import UPGRADES, CancelledUpgrade, UpgradePage, UpgradeProgress

ACTION = "agent:upgrade"
MODULE = "upgrade_module"
TASK_FIELDS = "task_id agent_id node module command create_time last_update_time status error_message".split()
PROGRESS_FIELDS = "agent_name order batch step percent note old_version new_version target file".split()
TASK_FILTERS = ("command", "node", "module", "status")
WPK_PATH = formats.make_value_format("wpk_path", r"(?!.*\.\.)[A-Za-z0-9_\-.\\/: ]*[A-Za-z0-9_\-]\.wpk", 1024)

RESULT_STATUSES = {
    "Pending": "In queue",
    "In progress": "Updating",
    "Done": "Updated",
    "Failed": "Error",
    "Timeout": f"{TIMEOUT}, check the result manually on the agent for more information",
    "Cancelled": "Task cancelled before the installer started",
    "Legacy": "Legacy upgrade: check the result manually since the agent cannot report the result of the task",
}
RETURNED = build_list_response_messages("tasks", "were returned")
CANCELLED = build_list_response_messages("tasks", "were cancelled")

routes = TypedRoutes()


def upgrade_routes() -> list[Route]:
    """Return the routes of 4.x for agent upgrades and their tasks."""
    chosen = [Q, *filters.FILTERS]
    of_order = [
        AGENTS_OR_ALL,
        Parameter(name="upgrade_version", form=formats.ALPHANUMERIC),
        Parameter(name="batch_size", about="agents that are upgraded together; 0: all"),
        Parameter(name="max_failures", about="failures that cancel the rest; 0: no limit"),
        *chosen,
    ]
    from_repository = [
        Parameter(name="wpk_repo", form=formats.PATH),
        Parameter(name="package_type", choices=("rpm", "deb")),
        flag_parameter("use_http"),
        flag_parameter("force"),
    ]
    from_file = [
        Parameter(name="file_path", form=WPK_PATH, required=True),
        Parameter(name="installer", form=formats.ALPHANUMERIC),
    ]
    tasks = [
        AGENTS,
        Parameter(name="tasks_list", form=formats.NUMBERS, is_list=True),
        *(Parameter(name=name, form=formats.SYMBOLS) for name in TASK_FILTERS),
        *build_list_parameters("distinct"),
    ]
    return [
        route("PUT /agents/upgrade", ACTION, "upgrade agents", _upgrade, query=[*of_order, *from_repository]),
        route(
            "PUT /agents/upgrade_custom",
            ACTION,
            "upgrade with a file",
            _upgrade,
            query=[*of_order, *from_file],
        ),
        route(
            "GET /agents/upgrade_result",
            ACTION,
            "the newest task of agents",
            _list_results,
            query=[AGENTS, *chosen],
        ),
        route("GET /tasks/status", "task:status", "the tasks of upgrades", _list_tasks, query=tasks),
    ]


def _get_requested_ids(call: Call) -> Sequence[str]:
    return () if "all" in call["agents_list"] else call["agents_list"]


def _select_active_agents(call: Call, api: Api, failures: Failures) -> list[str]:
    """Return the permitted, active agents that pass the filters. The other named agents are added to `failures`."""
    requested_ids = _get_requested_ids(call)
    rows = select_agent_rows(call, api, ACTION, requested_ids, failures)
    filtered = filters.filter_agent_rows(rows, call.values, call.at)
    passed = {
        row.agent.id
        for row in filter_by_query_and_search(filtered, parse_list_options(call.values), SHAPE, call.at)
    }
    selected = []
    for row in rows:
        if row.state == "active" and row.agent.id in passed and not row.is_manager:
            selected.append(row.agent.id)
        elif requested_ids:
            failures.add(
                row.agent.id, row.unreachable_code if row.is_manager or row.state != "active" else 1731
            )
    return selected


async def _upgrade(call: Call, api: Api) -> Answer:
    failures, values, outcome = Failures(), call.values, OrderOutcome()
    ids = await api.thread_pool(lambda: _select_active_agents(call, api, failures))
    if len(ids) > MAX_ORDERED_AGENTS:
        raise malformed_request_error(f"one order takes at most {MAX_ORDERED_AGENTS} agents: add a filter")
    if ids:
        path = values.get("file_path")
        order = UpgradeAgents(
            ids=ids,
            version=values.get("upgrade_version") or "",
            repository=values.get("wpk_repo") or "",
            use_http=bool(values.get("use_http")),
            force=bool(values.get("force")),
            package_type=values.get("package_type") or "",
            file=(await api.cluster.run_command(ImportPackage(path), call.caller_name)).file if path else "",
            installer=values.get("installer") or "",
            batch_size=call["batch_size"],
            max_failures=call["max_failures"],
        )
        outcome = await api.cluster.run_command(order, call.caller_name)
    for agent, code in outcome.refused.items():
        if _get_requested_ids(call) or code == 1816:
            failures.add(agent, code if code in REFUSALS else 1731, REFUSALS.get(code, ""))
    items = [{"agent": agent, "task_id": task_id} for agent, task_id in outcome.tasks.items()]
    return envelope.build_list_response(
        items, failures, build_list_response_messages("upgrade tasks", "were created")
    )


@routes.add(f"PUT {UPGRADES}/cancel", ACTION, "cancel upgrades", message=CANCELLED)
async def _cancel(
    call: Call, api: Api, agents_list: Annotated[tuple[str, ...], AGENTS_OR_ALL]
) -> Listed[CancelledUpgrade]:
    failures, cancelled = Failures(), dict[str, int]()
    requested_ids = () if "all" in agents_list else agents_list
    rows = await api.thread_pool(lambda: select_agent_rows(call, api, ACTION, requested_ids, failures))
    for ids in batched([row.agent.id for row in rows], MAX_ORDERED_AGENTS):
        cancelled |= (await api.cluster.run_command(CancelUpgrades(ids), call.caller_name)).tasks
    for row in rows if requested_ids else ():
        if row.agent.id not in cancelled:
            failures.add(row.agent.id, 1813, "the agent has no task that can be cancelled")
    items = [CancelledUpgrade(agent, task_id) for agent, task_id in cancelled.items()]
    return Listed(items, len(items), failures.describe())


async def _fetch_tasks(call: Call, api: Api) -> list[Task]:
    """Return the tasks of the named agents, or of all, sorted by id."""
    ids = [agent for agent in _get_requested_ids(call) if len(agent) <= 8] or ["000"] * bool(
        _get_requested_ids(call)
    )
    tasks: list[Task] = []
    while True:
        page = await api.cluster.run_command(ListTasks(tasks[-1].id if tasks else 0, ids), call.caller_name)
        tasks += page
        if len(page) < MAX_LISTED_TASKS:
            return tasks


def _build_common_members(task: Task) -> Answer:
    return {
        "task_id": task.id,
        "node": task.node,
        "module": MODULE,
        "command": "upgrade_custom" if task.is_custom else "upgrade",
        "create_time": format_iso_time(task.created_at * 1000),
    }


def _build_task_item(task: Task) -> Answer:
    own = {
        "agent_id": task.agent,
        "status": task.status,
        "last_update_time": format_iso_time(task.updated_at * 1000),
        "error_message": task.error or None,
    }
    return remove_nulls(_build_common_members(task) | own)


async def _list_results(call: Call, api: Api) -> Answer:
    failures, items = Failures(), []
    ids = await api.thread_pool(lambda: _select_active_agents(call, api, failures))
    newest = {task.agent: task for task in await _fetch_tasks(call, api)} if ids else {}
    for agent in ids:
        if task := newest.get(agent):
            own = {
                "message": "Success",
                "agent": agent,
                "status": RESULT_STATUSES[task.status],
                "error_msg": task.error or None,
                "update_time": format_iso_time(task.updated_at * 1000),
            }
            items.append(remove_nulls(own | _build_common_members(task)))
        elif call["agents_list"]:
            failures.add(agent, 1813, "No task in DB")
    return envelope.build_list_response(
        items, failures, build_list_response_messages("upgrade tasks", "were returned")
    )


def _build_task_page(
    call: Call, items: Sequence[Answer], fields: Sequence[str], options: ListOptions
) -> ListPage:
    numbers = {"task_id", "agent_id", "order", "batch", "percent"}.intersection(fields)
    shape = replace(build_list_shape(fields, id_field="task_id", numeric_fields=numbers), is_database=True)
    return build_list_page(items, options, shape, call.at)


async def _list_tasks(call: Call, api: Api) -> Answer:
    tasks, task_ids = await _fetch_tasks(call, api), set(map(int, call["tasks_list"] or ()))

    def build_page() -> Answer:
        items = [_build_task_item(task) for task in tasks if not task_ids or task.id in task_ids]
        for name in TASK_FILTERS:
            items = [item for item in items if not call[name] or call[name].lower() == item[name].lower()]
        page = _build_task_page(call, items, TASK_FIELDS, parse_list_options(call.values))
        return envelope.build_list_response(page.items, None, RETURNED, page.total)

    return await api.thread_pool(build_page)


@routes.add(f"GET {UPGRADES}", ACTION, "the progress of upgrades", message=RETURNED)
async def _list_progress(
    call: Call,
    api: Api,
    agents_list: Annotated[tuple[str, ...], AGENTS],
    options: Annotated[ListOptions, build_list_parameters("distinct")],
) -> UpgradePage:
    """List the newest task of each permitted agent, also of one that is restarting, and count them by status."""
    rows = await api.thread_pool(lambda: select_agent_rows(call, api, ACTION, agents_list, Failures()))
    tasks = await _fetch_tasks(call, api) if rows else []

    def build_page() -> UpgradePage:
        names = {row.agent.id: row.agent.name for row in rows}
        newest = {task.agent: task for task in tasks if task.agent in names}
        items = [
            _build_task_item(task)
            | {
                "agent_name": names[task.agent],
                "order": task.order,
                "batch": task.batch + 1,
                "step": task.step,
            }
            | {"percent": task.percent, "note": task.note, "file": task.file, "target": task.target}
            | {"old_version": task.old_version, "new_version": task.new_version}
            for task in sorted(newest.values(), key=lambda task: task.id)
        ]
        page = _build_task_page(call, items, [*TASK_FIELDS, *PROGRESS_FIELDS], options)
        statuses = Counter[str](task.status for task in newest.values())
        return UpgradePage(convert(page.items, list[UpgradeProgress]), page.total, statuses=dict(statuses))

    return await api.thread_pool(build_page)
