"""The operations on groups and their files. Source: docs/protocol/http-api.md 2.3."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from garrison.api.agents import filters, items
from garrison.api.agents.change_views import require_group_access
from garrison.api.agents.group_items import build_group_json, hex_digest, make_sum_mask
from garrison.api.agents.items import SHAPE
from garrison.api.agents.views import all_agent_rows, filter_agents_by_permission
from garrison.api.http import envelope
from garrison.api.http.envelope import ApiReply, Failures, build_file_response, build_list_response_messages
from garrison.api.http.errors import build_api_error
from garrison.api.http.listing import build_list_page, build_list_shape
from garrison.api.http.parameters import parse_list_options
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.cluster.rpc.groups import AddGroup, RemoveGroup
from garrison.config.agent_conf import ForbiddenCommands, validate_agent_conf
from garrison.config.xml import decode_xml
from garrison.config.xml_json import agent_blocks_to_json
from garrison.core.errors import ConfigError, Diagnostic, Refused
from garrison.filesync.masked import mask_group_file
from garrison.registry.group_settings import GROUP_IN_USE

Answer = dict[str, Any]

RESERVED = frozenset({"agent-template.conf", "ar.conf", "merged.mg", "agent.conf"})
"""Names that no agent group may have, because files with these names exist in the folder that contains the group
folders.
"""

GROUPS = build_list_response_messages("groups", "were returned")
SHAPE_OF_GROUPS = build_list_shape(
    ["name", "mergedSum", "configSum"], id_field="name", default_sort="name", numeric_fields=["count"]
)
SHAPE_OF_FILES = build_list_shape(["filename", "hash"], id_field="filename", default_sort="filename")


def _group_rbac_attributes(name: str) -> dict[str, Sequence[str]]:
    return {"group:id": (name,)}


async def list_groups(call: Call, api: Api) -> Answer:
    """List groups with their numbers of agents."""
    requested_groups, failures = call["groups_list"], Failures()
    existing = api.groups.list_groups()
    if requested_groups:
        names = []
        for name in call.rights.filter_allowed_ids(
            "group:read", requested_groups, _group_rbac_attributes, failures
        ):
            if name in existing:
                names.append(name)
            else:
                failures.add(name, 1710)
    else:
        names = list(call.rights.filter_allowed_resources("group:read", existing, _group_rbac_attributes))
    members = await api.thread_pool(
        lambda: items.count_group_members(all_agent_rows(api)[1:].count_by_values(("group",)))
    )
    mask = make_sum_mask(call, api)
    groups = [build_group_json(api, name, members.get(name, 0), call["hash"], mask) for name in names]
    page = build_list_page(groups, parse_list_options(call.values), SHAPE_OF_GROUPS, call.at)
    return envelope.build_list_response(page.items, failures, GROUPS, page.total)


async def add_group(call: Call, api: Api) -> Answer:
    """Create a group with an empty agent.conf."""
    name = call.body["group_id"]
    call.rights.require_permission("group:create")
    if name in RESERVED:
        raise build_api_error(1713, f"'{name}' is the name of a file in the folder that holds the groups")
    await api.cluster.run_command(AddGroup(name), call.caller_name)
    return envelope.build_message_response(f"The group {name} was made")


async def delete_groups(call: Call, api: Api) -> Answer:
    """Delete agent groups. Agents that are left without a group move to the group `default`."""
    requested_groups, failures, done = call["groups_list"], Failures(), []
    is_all = "all" in requested_groups
    if is_all:
        names: Sequence[str] = call.rights.filter_allowed_resources(
            "group:delete", api.groups.list_groups(), _group_rbac_attributes
        )
    else:
        names = call.rights.filter_allowed_ids(
            "group:delete", requested_groups, _group_rbac_attributes, failures
        )
    for name in names:
        try:
            if name == "default":
                raise Refused("", 1712)
            await api.cluster.run_command(RemoveGroup(name), call.caller_name)
            done.append(name)
        except Refused as error:
            failures.add(name, error.code if error.code in (1710, 1712, GROUP_IN_USE) else 1757)
    return envelope.build_list_response(
        sorted(done),
        Failures() if is_all else failures,
        build_list_response_messages("groups", "were deleted"),
    )


async def list_group_agents(call: Call, api: Api) -> Answer:
    """List the agents in the group."""
    name = call["group_id"]
    require_group_access(call, api, name, "group:read")
    return await api.thread_pool(lambda: _build_group_members_page(call, api, name))


def _build_group_members_page(call: Call, api: Api, group_name: str) -> Answer:
    members = all_agent_rows(api, call).filter_by_predicate(
        "group", lambda groups: group_name in (groups or ())
    )
    seen = filters.filter_agent_rows(filter_agents_by_permission(call, members), call.values, call.at)
    page = build_list_page(seen, parse_list_options(call.values), SHAPE, call.at)
    return envelope.build_list_response(
        page.items, None, build_list_response_messages("agents", "were returned"), page.total
    )


async def get_group_configuration(call: Call, api: Api) -> Answer:
    """Return the group's agent.conf as one item per `<agent_config>` block.

    Raises API error 1710 for an unknown group, 1006 for a missing file, and 1101 for invalid XML.
    """
    name = call["group_id"]
    require_group_access(call, api, name, "group:read")
    blocks = _parse_agent_config_blocks(
        await _read_group_file(call, api, name, "agent.conf"), f"etc/shared/{name}/agent.conf"
    )
    page = blocks[call["offset"] : call["offset"] + call["limit"]]
    return envelope.build_list_response(
        page, None, build_list_response_messages("blocks", "were returned"), len(blocks)
    )


def _parse_agent_config_blocks(content: bytes, path: str) -> list[Answer]:
    try:
        return agent_blocks_to_json(decode_xml(content.decode("utf-8", "replace"), path))
    except ConfigError as error:
        raise build_api_error(1101, str(error)) from error


async def _read_group_file(call: Call, api: Api, group: str, file_name: str) -> bytes:
    """Return the file as the caller may see it. Every view of a file starts from this content."""
    content = api.groups.read_group_files(group).get(file_name)
    if content is None:
        raise build_api_error(1006, f"the group {group} has no file '{file_name}'")
    return await mask_file_secrets(call, api, group, file_name, content)


async def set_group_configuration(call: Call, api: Api) -> Answer:
    """Validate the uploaded agent.conf, and store it unchanged as the group's configuration."""
    name, content = call["group_id"], call.body
    require_group_access(call, api, name, "group:update_config")
    path = f"etc/shared/{name}/agent.conf"
    await api.thread_pool(lambda: require_valid_agent_conf(content, path, api))
    await api.cluster.change_shared_file(path, content, call.caller_name, call.precondition)
    return envelope.build_message_response(f"The configuration of the group {name} was changed")


def require_valid_agent_conf(content: bytes, path: str, api: Api) -> None:
    """Validate an agent.conf.

    Raises API error 1912 (empty), 1911 (not UTF-8), 1113 (not XML), 1114 (options unknown to agents) or 1124 (forbidden
    commands).
    """
    code, diagnostics = diagnose_agent_conf(content, path, api)
    errors = [diagnostic for diagnostic in diagnostics if not diagnostic.is_warning]
    if errors:
        raise build_api_error(code, "\n".join(str(diagnostic) for diagnostic in errors[:20]))


def diagnose_agent_conf(content: bytes, path: str, api: Api) -> tuple[int, Sequence[Diagnostic]]:
    """Validate an agent.conf without raising.

    Return the API error code to use if there are errors, and the list of all errors and warnings.
    """
    expected = "<agent_config> with options for agents"
    if not content.strip():
        return 1912, [Diagnostic(path=path, line=0, found="the file is empty", expected=expected)]
    try:
        text = content.decode()
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        return 1911, [
            Diagnostic(path=path, line=line, found="a byte that is not UTF-8", expected="text in UTF-8")
        ]
    try:
        root = decode_xml(text, path)
    except ConfigError as error:
        return 1113, error.faults
    if not root.find_children("agent_config"):
        return 1113, [
            Diagnostic(path=path, line=0, found="there is no <agent_config> in the file", expected=expected)
        ]
    try:
        return 1114, validate_agent_conf(
            text, path, api.settings.get("upload_configuration")["remote_commands"]
        )
    except ForbiddenCommands as error:
        return 1124, error.faults
    except ConfigError as error:
        return 1114, error.faults


async def list_group_files(call: Call, api: Api) -> Answer:
    """List the shared files of a group with their hashes. An unknown group is a failed item with code 1710."""
    name, texts = call["group_id"], build_list_response_messages("files", "were returned")
    call.rights.require_permission("group:read", _group_rbac_attributes(name))
    if not api.groups.group_exists(name):
        failures = Failures()
        failures.add(name, 1710)
        return envelope.build_list_response([], failures, texts)
    mask = make_sum_mask(call, api)
    rows = [
        {"filename": filename, "hash": hex_digest(content, call["hash"], mask)}
        for filename, content in api.groups.read_group_files(name).items()
    ]
    page = build_list_page(rows, parse_list_options(call.values), SHAPE_OF_FILES, call.at)
    return envelope.build_list_response(page.items, None, texts, page.total)


async def get_group_file(call: Call, api: Api) -> Answer | ApiReply:
    """Return one shared file of a group, raw or parsed.

    Raises API error 1710 for an unknown group, 1006 for a missing file, and 1104 for a file type that cannot be parsed.
    """
    group, name = call["group_id"], call["file_name"]
    require_group_access(call, api, group, "group:read")
    content = await _read_group_file(call, api, group, name)
    if call["raw"]:
        return build_file_response(content, "text/plain; charset=utf-8")
    kind = (call["type"] or (_guess_file_type(name),))[0]
    text = content.decode("utf-8", "replace")
    match kind:
        case "conf":
            return envelope.build_data_response(
                _parse_agent_config_blocks(content, f"etc/shared/{group}/{name}")
            )
        case "rootkit_files":
            return envelope.build_data_response(
                [
                    _parse_rootkit_list_line(line, ("filename", "name", "link"))
                    for line in _list_non_comment_lines(text)
                ]
            )
        case "rootkit_trojans":
            return envelope.build_data_response(
                [
                    _parse_rootkit_list_line(line, ("filename", "name", "description"))
                    for line in _list_non_comment_lines(text)
                ]
            )
    raise build_api_error(1104, f"'{name}' is not parsed; ask with raw=true")


async def mask_file_secrets(call: Call, api: Api, group: str, file_name: str, content: bytes) -> bytes:
    """Return a group's file, with its secrets masked unless the caller may change the group's configuration.

    Raises API error 1101 for a configuration that cannot be masked.
    """
    if call.rights.allows("group:update_config", _group_rbac_attributes(group)):
        return content
    try:
        return await api.thread_pool(lambda: mask_group_file(file_name, content))
    except ConfigError as error:
        raise build_api_error(1101, f"{error}; only users who may change this file can read it") from error


def _guess_file_type(name: str) -> str:
    for kind in ("rootkit_files", "rootkit_trojans"):
        if name.startswith(kind):
            return kind
    return "conf" if name.endswith(".conf") else ""


def _list_non_comment_lines(text: str) -> list[str]:
    return [line.strip() for line in text.splitlines() if line.strip() and not line.strip().startswith("#")]


def _parse_rootkit_list_line(line: str, field_names: tuple[str, ...]) -> Answer:
    parts = [part.strip(" :") for part in line.split("!")]
    return dict(zip(field_names, parts, strict=False))
