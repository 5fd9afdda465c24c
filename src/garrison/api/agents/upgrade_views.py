"""The operations on remote upgrades and their tasks. Source: docs/protocol/http-api.md 2.13.

Garrison sends no packages to agents. Each upgrade request fails for each agent with code 1731, so no task ever exists.
"""

from __future__ import annotations

from dataclasses import replace

from garrison.api.agents import filters
from garrison.api.agents.items import SHAPE
from garrison.api.agents.routes import AGENTS, AGENTS_OR_ALL
from garrison.api.agents.views import Answer, select_agent_rows
from garrison.api.http import envelope, formats
from garrison.api.http.envelope import Failures, build_list_response_messages
from garrison.api.http.listing import build_list_page, build_list_shape, filter_by_query_and_search
from garrison.api.http.parameters import (
    Parameter,
    Q,
    build_list_parameters,
    flag_parameter,
    parse_list_options,
)
from garrison.api.http.routes import Call, Route, route
from garrison.api.ports import Api

NO_UPGRADES = "Garrison does not upgrade agents; use the package manager of the host"
NO_TASK = "the agent has no upgrade task"
TASK_FIELDS = "task_id agent_id node module command create_time last_update_time status error_message".split()


def upgrade_routes() -> list[Route]:
    """Return the API routes for agent upgrades and their tasks."""
    action, chosen = "agent:upgrade", [Q, *filters.FILTERS]
    from_repository = [
        Parameter(name="wpk_repo", form=formats.PATH),
        Parameter(name="upgrade_version", form=formats.ALPHANUMERIC),
        Parameter(name="package_type", choices=("rpm", "deb")),
        flag_parameter("use_http"),
        flag_parameter("force"),
    ]
    from_file = [
        Parameter(name="file_path", form=formats.PATH, required=True),
        Parameter(name="installer", form=formats.ALPHANUMERIC),
    ]
    tasks = [
        AGENTS,
        Parameter(name="tasks_list", form=formats.NUMBERS, is_list=True),
        *(Parameter(name=name, form=formats.SYMBOLS) for name in ("command", "node", "module", "status")),
        *build_list_parameters("distinct"),
    ]
    return [
        *(
            route(
                f"PUT /agents/{end}",
                action,
                NO_UPGRADES,
                _reject_agent_upgrade_request,
                query=[AGENTS_OR_ALL, *more, *chosen],
            )
            for end, more in (("upgrade", from_repository), ("upgrade_custom", from_file))
        ),
        route(
            "GET /agents/upgrade_result",
            action,
            "always empty",
            _list_upgrade_results,
            query=[AGENTS, *chosen],
        ),
        route("GET /tasks/status", "task:status", "always empty", _return_empty_task_list, query=tasks),
    ]


def _report_requested_agents_as_failed(call: Call, api: Api, error_code: int, detail: str) -> Failures:
    """Build a failed item for each requested agent, because Garrison does not support remote upgrades.

    Active agents that pass the request's filters get `error_code` and `detail`.
    """
    requested_ids, failures = () if "all" in call["agents_list"] else call["agents_list"], Failures()
    rows = select_agent_rows(call, api, "agent:upgrade", requested_ids, failures)
    filtered = filters.filter_agent_rows(rows, call.values, call.at)
    passed = {
        row.agent.id
        for row in filter_by_query_and_search(filtered, parse_list_options(call.values), SHAPE, call.at)
    }
    for row in rows:
        identity = row.agent.id
        if row.state == "active" and identity in passed and not row.is_manager:
            failures.add(identity, error_code, detail)
        elif requested_ids:
            failures.add(identity, 1703 if row.is_manager else 1707 if identity in passed else 1731)
    return failures


async def _reject_agent_upgrade_request(call: Call, api: Api) -> Answer:
    failures = await api.thread_pool(lambda: _report_requested_agents_as_failed(call, api, 1731, NO_UPGRADES))
    return envelope.build_list_response(
        [], failures, build_list_response_messages("upgrade tasks", "were created")
    )


async def _list_upgrade_results(call: Call, api: Api) -> Answer:
    failures = await api.thread_pool(lambda: _report_requested_agents_as_failed(call, api, 1813, NO_TASK))
    texts = build_list_response_messages("upgrade tasks", "were returned")
    return envelope.build_list_response([], failures if call["agents_list"] else None, texts)


async def _return_empty_task_list(call: Call, api: Api) -> Answer:
    shape = replace(build_list_shape(TASK_FIELDS), is_database=True)
    page = build_list_page([], parse_list_options(call.values), shape, call.at)
    return envelope.build_list_response(
        page.items, None, build_list_response_messages("tasks", "were returned")
    )
