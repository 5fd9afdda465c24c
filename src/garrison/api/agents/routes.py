"""The operations under /agents, /groups and /overview. Source: docs/protocol/http-api.md 2.2, 2.3, 2.8, 3."""

from __future__ import annotations

from dataclasses import replace

from garrison.api.agents import change_views as changes
from garrison.api.agents import command_views as orders
from garrison.api.agents import filters, group_views, items, views
from garrison.api.agents.group_items import HASHES
from garrison.api.http import formats
from garrison.api.http.parameters import BodyMember, Parameter, Q, flag_parameter, list_parameters
from garrison.api.http.routes import RESULT, TEXT, XML, Body, Route, route
from garrison.api.nodes.statistics import AGENT_DAEMONS

AGENT = Parameter(name="agent_id", form=formats.AGENT_ID, required=True)
GROUP = Parameter(name="group_id", form=formats.GROUP, required=True)
NODE = Parameter(name="node_id", form=formats.NAMES, required=True)
AGENTS = Parameter(
    name="agents_list", form=formats.AGENT_ID, is_list=True, default=(), about="only these agents"
)
AGENTS_OR_ALL = Parameter(name="agents_list", form=formats.AGENT_ID_OR_ALL, is_list=True, required=True)
STATES_OR_ALL = Parameter(name="status", choices=("all", *items.STATES), is_list=True, required=True)
ALONE = flag_parameter("force_single_group", about="remove it from all other groups")
HASH = Parameter(name="hash", choices=tuple(HASHES), default="md5")
RAW = flag_parameter("raw", about="the file's bytes")
COMPONENT = Parameter(name="component", choices=tuple(orders.COMPONENTS), required=True)
CONFIGURATION = Parameter(name="configuration", choices=orders.CONFIGURATIONS, required=True)
BOTH = "agent:modify_group group:modify_assignments"
RESPONSE = (
    BodyMember(name="command", form=formats.RESPONSE, required=True, maximum=255),
    BodyMember(name="arguments", kind="strings", form=formats.ANY, maximum=1000, max_items=100),
    BodyMember(name="alert", kind="object"),
)
NAME = BodyMember(name="name", form=formats.NAMES, documented=formats.NEW_AGENT, required=True, maximum=512)
IP = BodyMember(name="ip", maximum=80)
ENABLED = BodyMember(name="enabled", kind="boolean")
FORCE = BodyMember(
    name="force",
    kind="object",
    members=(
        ENABLED,
        BodyMember(
            name="disconnected_time",
            kind="object",
            members=(ENABLED, BodyMember(name="value", form=formats.TIMEFRAME, maximum=12)),
        ),
        BodyMember(name="after_registration_time", form=formats.TIMEFRAME, maximum=12),
    ),
)


def agent_routes() -> list[Route]:
    """All operations under /agents and /overview."""
    return [*_read_routes(), *_change_routes(), *_membership_routes(), *_command_routes()]


def _read_routes() -> list[Route]:
    read, one = "agent:read", [AGENT]
    lists = list_parameters()
    filtered = [AGENTS, filters.STATUS, filters.OLDER_THAN, *filters.FILTERS, filters.CONFIG_STATUS]
    fields = Parameter(name="fields", form=formats.FIELD, is_list=True, default=())
    return [
        route("GET /agents", read, "list agents", views.list_agents, query=[*filtered, *lists]),
        route(
            "GET /agents/no_group",
            read,
            "agents without a group",
            views.list_agents_without_group,
            query=list_parameters("distinct"),
        ),
        route(
            "GET /agents/outdated",
            read,
            "agents of another version",
            views.list_outdated_agents,
            query=list_parameters("distinct"),
        ),
        route(
            "GET /agents/stats/distinct",
            read,
            "count agents by fields",
            views.distinct,
            query=[fields, *list_parameters("select distinct")],
        ),
        route("GET /agents/summary", read, "counts", views.get_summary, query=[AGENTS]),
        route("GET /agents/summary/status", read, "counts by state", views.summary_status),
        route(
            "GET /agents/summary/os",
            read,
            "platforms",
            views.summary_os,
            query=list_parameters("select distinct"),
        ),
        route(
            "GET /agents/{agent_id}/key",
            "agent:read agent:read_key",
            "the key line",
            views.key,
            path=one,
        ),
        route(
            "GET /agents/{agent_id}/group/is_sync",
            read,
            "whether the agent has its groups' configuration",
            views.is_synced,
            path=one,
            is_deprecated=True,
        ),
        route("GET /overview/agents", "agent:read group:read", "summary of all agents", views.get_overview),
    ]


def _change_routes() -> list[Route]:
    create, older = "agent:create", replace(filters.OLDER_THAN, default="7d")
    particulars = (
        NAME,
        IP,
        BodyMember(name="id", form=formats.NEW_ID),
        BodyMember(name="key", form=formats.GIVEN_KEY),
        FORCE,
    )
    quick = Parameter(name="agent_name", form=formats.NAMES, documented=formats.NEW_AGENT, required=True)
    gone = [
        AGENTS_OR_ALL,
        STATES_OR_ALL,
        older,
        flag_parameter("purge", about="delete the key line at once"),
        Q,
        *filters.FILTERS,
    ]
    inserted = Body(members=particulars, is_open=True)
    return [
        route(
            "POST /agents", create, "add an agent", changes.add_agent, body=Body(members=(NAME, IP, FORCE))
        ),
        route(
            "POST /agents/insert",
            create,
            "add an agent with particulars",
            changes.insert_agent,
            body=inserted,
        ),
        route(
            "POST /agents/insert/quick",
            create,
            "add an agent by name",
            changes.add_agent_quick,
            query=[quick],
        ),
        route("DELETE /agents", "agent:delete", "delete agents", changes.delete_agents, query=gone),
    ]


def _membership_routes() -> list[Route]:
    some_groups = Parameter(name="groups_list", form=formats.GROUP, is_list=True, default=())
    one = "/agents/{agent_id}/group"
    return [
        route(
            f"PUT {one}/{{group_id}}",
            BOTH,
            "add an agent to a group",
            changes.assign_one,
            path=[AGENT, GROUP],
            query=[ALONE],
        ),
        route(
            "PUT /agents/group",
            BOTH,
            "add agents to a group",
            changes.assign_many,
            query=[GROUP, AGENTS, ALONE],
        ),
        route(
            f"DELETE {one}/{{group_id}}",
            BOTH,
            "remove an agent from a group",
            changes.unassign_one,
            path=[AGENT, GROUP],
        ),
        route(
            f"DELETE {one}",
            BOTH,
            "remove an agent from groups",
            changes.unassign_all_of,
            path=[AGENT],
            query=[some_groups],
        ),
        route(
            "DELETE /agents/group",
            BOTH,
            "remove agents from a group",
            changes.unassign_many,
            query=[AGENTS_OR_ALL, GROUP],
        ),
    ]


def _command_routes() -> list[Route]:
    daemons = Parameter(name="daemons_list", choices=AGENT_DAEMONS, is_list=True, default=AGENT_DAEMONS)
    stats = Parameter(name="component", choices=("agent", "logcollector"), required=True)
    return [
        route("PUT /agents/restart", "agent:restart", "restart agents", orders.restart_many, query=[AGENTS]),
        route(
            "PUT /agents/reconnect",
            "agent:reconnect",
            "reconnect agents",
            orders.reconnect_many,
            query=[AGENTS],
        ),
        route(
            "PUT /agents/{agent_id}/restart", "agent:restart", "restart one", orders.restart_one, path=[AGENT]
        ),
        route(
            "PUT /agents/group/{group_id}/restart",
            "agent:restart",
            "restart a group",
            orders.restart_group,
            path=[GROUP],
        ),
        route(
            "PUT /agents/node/{node_id}/restart",
            "cluster:read agent:restart",
            "restart a node's agents",
            orders.restart_node,
            path=[NODE],
        ),
        route(
            "PUT /active-response",
            "active-response:command",
            "run a command on agents",
            orders.run_active_response,
            query=[replace(AGENTS_OR_ALL, required=False, default=(), documented=formats.AGENT_ID)],
            body=Body(members=RESPONSE),
        ),
        route(
            "GET /agents/uninstall",
            "agent:uninstall",
            "permission to uninstall agents",
            orders.check_uninstall_permission,
        ),
        route(
            "GET /agents/{agent_id}/config/{component}/{configuration}",
            "agent:read",
            "running configuration of an agent",
            orders.live_config,
            path=[AGENT, COMPONENT, CONFIGURATION],
        ),
        route(
            "GET /agents/{agent_id}/stats/{component}",
            "agent:read",
            "statistics of an agent",
            orders.component_stats,
            path=[AGENT, stats],
        ),
        route(
            "GET /agents/{agent_id}/daemons/stats",
            "agent:read",
            "messages of an agent's present connection",
            orders.daemon_stats,
            path=[AGENT],
            query=[daemons],
        ),
    ]


def group_routes() -> list[Route]:
    """All operations under /groups."""
    read, one = "group:read", [GROUP]
    some = Parameter(name="groups_list", form=formats.GROUP, is_list=True, default=())
    gone = Parameter(name="groups_list", form=formats.GROUP_OR_ALL, is_list=True, required=True)
    new = Body(members=(BodyMember(name="group_id", form=formats.NEW_GROUP, required=True, maximum=128),))
    name = Parameter(name="file_name", form=formats.FILE_NAME, required=True)
    kinds = Parameter(
        name="type", choices=("conf", "rootkit_files", "rootkit_trojans", "rcl"), is_list=True, default=()
    )
    place = [parameter for parameter in list_parameters() if parameter.name in ("offset", "limit")]
    conf = "/groups/{group_id}/configuration"
    return [
        route(
            "GET /groups",
            read,
            "list groups",
            group_views.list_groups,
            query=[some, HASH, *list_parameters()],
        ),
        route("POST /groups", "group:create", "add a group", group_views.add_group, body=new),
        route("DELETE /groups", "group:delete", "delete groups", group_views.delete_groups, query=[gone]),
        route(
            "GET /groups/{group_id}/agents",
            "agent:read group:read",
            "its agents",
            group_views.list_group_agents,
            path=one,
            query=[filters.STATUS, *list_parameters()],
        ),
        route(f"GET {conf}", read, "its agent.conf", group_views.configuration, path=one, query=place),
        route(
            f"PUT {conf}",
            "group:update_config",
            "another agent.conf",
            group_views.set_configuration,
            path=one,
            body=Body(content_type=XML),
            is_conditional=True,
        ),
        route(
            "GET /groups/{group_id}/files",
            read,
            "its files",
            group_views.list_files,
            path=one,
            query=[HASH, *list_parameters()],
        ),
        route(
            "GET /groups/{group_id}/files/{file_name}",
            read,
            "one of its files",
            group_views.get_file,
            path=[GROUP, name],
            query=[kinds, RAW],
            content_types=(RESULT, TEXT),
        ),
    ]
