"""The operations on groups and their files. Source: docs/protocol/http-api.md 2.3."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from garrison.api.agents import filters, items
from garrison.api.agents.change_views import require_group_access
from garrison.api.agents.group_items import digest, group_item
from garrison.api.agents.items import SHAPE
from garrison.api.agents.views import all_rows, visible_rows
from garrison.api.http import envelope
from garrison.api.http.envelope import ApiReply, Failures, file_reply, result_texts
from garrison.api.http.errors import failure
from garrison.api.http.listing import build_list_page, build_list_shape
from garrison.api.http.parameters import parse_list_options
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.cluster.rpc.groups import AddGroup, RemoveGroup
from garrison.config.agent_conf import ForbiddenCommands, check
from garrison.config.xml import decode_xml
from garrison.config.xml_json import agent_blocks_to_json, mask_secrets
from garrison.core.errors import ConfigError, Diagnostic, Refused

Answer = dict[str, Any]

RESERVED = frozenset({"agent-template.conf", "ar.conf", "merged.mg", "agent.conf"})
"""Files in the folder that holds the groups; no group may have such a name."""

GROUPS = result_texts("groups", "were returned")
SHAPE_OF_GROUPS = build_list_shape(
    ["name", "mergedSum", "configSum"], ident="name", order="name", numbers=["count"]
)
SHAPE_OF_FILES = build_list_shape(["filename", "hash"], ident="filename", order="filename")


def _group_facts(name: str) -> dict[str, Sequence[str]]:
    return {"group:id": (name,)}


async def list_groups(call: Call, api: Api) -> Answer:
    """List groups with their numbers of agents."""
    given, failures = call["groups_list"], Failures()
    existing = api.groups.groups()
    if given:
        names = []
        for name in call.rights.chosen("group:read", given, _group_facts, failures):
            if name in existing:
                names.append(name)
            else:
                failures.add(name, 1710)
    else:
        names = list(call.rights.visible("group:read", existing, _group_facts))
    members = await api.thread_pool(lambda: items.count_group_members(all_rows(api)[1:].tally(("group",))))
    groups = [group_item(api, name, members.get(name, 0), call["hash"]) for name in names]
    page = build_list_page(groups, parse_list_options(call.values), SHAPE_OF_GROUPS, call.at)
    return envelope.list_result(page.items, failures, GROUPS, page.total)


async def add_group(call: Call, api: Api) -> Answer:
    """Create a group with an empty agent.conf."""
    name = call.body["group_id"]
    call.rights.require("group:create")
    if name in RESERVED:
        raise failure(1713, f"'{name}' is the name of a file in the folder that holds the groups")
    await api.cluster.do(AddGroup(name), call.who)
    return envelope.message_result(f"The group {name} was made")


async def delete_groups(call: Call, api: Api) -> Answer:
    """Delete groups. Members that are left without a group move to default."""
    given, failures, done = call["groups_list"], Failures(), []
    is_all = "all" in given
    if is_all:
        names: Sequence[str] = call.rights.visible("group:delete", api.groups.groups(), _group_facts)
    else:
        names = call.rights.chosen("group:delete", given, _group_facts, failures)
    for name in names:
        try:
            if name == "default":
                raise Refused("", 1712)
            await api.cluster.do(RemoveGroup(name), call.who)
            done.append(name)
        except Refused as error:
            failures.add(name, error.code if error.code in (1710, 1712) else 1757)
    return envelope.list_result(
        sorted(done), Failures() if is_all else failures, result_texts("groups", "were deleted")
    )


async def list_group_agents(call: Call, api: Api) -> Answer:
    """List the agents in the group."""
    name = call["group_id"]
    require_group_access(call, api, name, "group:read")
    return await api.thread_pool(lambda: _page_group_agents(call, api, name))


def _page_group_agents(call: Call, api: Api, name: str) -> Answer:
    members = all_rows(api).where("group", lambda groups: name in (groups or ()))
    seen = filters.filtered_rows(visible_rows(call, members), call.values, call.at)
    page = build_list_page(seen, parse_list_options(call.values), SHAPE, call.at)
    return envelope.list_result(page.items, None, result_texts("agents", "were returned"), page.total)


async def configuration(call: Call, api: Api) -> Answer:
    """The group's agent.conf, one item for each block. Errors 1710, 1006, 1101."""
    name = call["group_id"]
    require_group_access(call, api, name, "group:read")
    blocks = _parse_blocks(_require_file(api, name, "agent.conf"), f"etc/shared/{name}/agent.conf")
    page = blocks[call["offset"] : call["offset"] + call["limit"]]
    return envelope.list_result(page, None, result_texts("blocks", "were returned"), len(blocks))


def _parse_blocks(content: bytes, path: str) -> list[Answer]:
    try:
        return agent_blocks_to_json(decode_xml(content.decode("utf-8", "replace"), path))
    except ConfigError as error:
        raise failure(1101, str(error)) from error


def _require_file(api: Api, group: str, name: str) -> bytes:
    content = api.groups.contents_of(group).get(name)
    if content is None:
        raise failure(1006, f"the group {group} has no file '{name}'")
    return content


async def set_configuration(call: Call, api: Api) -> Answer:
    """Replace the group's agent.conf byte for byte after a check."""
    name, content = call["group_id"], call.body
    require_group_access(call, api, name, "group:update_config")
    path = f"etc/shared/{name}/agent.conf"
    await api.thread_pool(lambda: check_agent_conf(content, path, api))
    await api.cluster.change_file(path, content, call.who, call.precondition)
    return envelope.message_result(f"The configuration of the group {name} was changed")


def check_agent_conf(content: bytes, path: str, api: Api) -> None:
    """Errors 1912 (empty), 1911 (not UTF-8), 1113 (not XML), 1114 (options unknown to agents), 1124 (commands)."""
    code, faults = agent_conf_faults(content, path, api)
    errors = [fault for fault in faults if not fault.is_warning]
    if errors:
        raise failure(code, "\n".join(str(fault) for fault in errors[:20]))


def agent_conf_faults(content: bytes, path: str, api: Api) -> tuple[int, Sequence[Diagnostic]]:
    """All faults and warnings of the file, and the error code that belongs to them."""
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
    if not root.named("agent_config"):
        return 1113, [
            Diagnostic(path=path, line=0, found="there is no <agent_config> in the file", expected=expected)
        ]
    try:
        return 1114, check(text, path, api.settings.get("upload_configuration")["remote_commands"])
    except ForbiddenCommands as error:
        return 1124, error.faults
    except ConfigError as error:
        return 1114, error.faults


async def list_files(call: Call, api: Api) -> Answer:
    """The files that the group's agents receive. Failure 1710."""
    name, texts = call["group_id"], result_texts("files", "were returned")
    call.rights.require("group:read", _group_facts(name))
    if not api.groups.group_exists(name):
        failures = Failures()
        failures.add(name, 1710)
        return envelope.list_result([], failures, texts)
    rows = [
        {"filename": filename, "hash": digest(content, call["hash"])}
        for filename, content in api.groups.contents_of(name).items()
    ]
    page = build_list_page(rows, parse_list_options(call.values), SHAPE_OF_FILES, call.at)
    return envelope.list_result(page.items, None, texts, page.total)


async def get_file(call: Call, api: Api) -> Answer | ApiReply:
    """One file of the group, raw or parsed. Errors 1710, 1006, 1104."""
    group, name = call["group_id"], call["file_name"]
    require_group_access(call, api, group, "group:read")
    content = _require_file(api, group, name)
    if call["raw"]:
        return file_reply(
            await mask_file_secrets(call, api, group, name, content), "text/plain; charset=utf-8"
        )
    kind = (call["type"] or (_kind_of(name),))[0]
    text = content.decode("utf-8", "replace")
    match kind:
        case "conf":
            return envelope.data_result(_parse_blocks(content, f"etc/shared/{group}/{name}"))
        case "rootkit_files":
            return envelope.data_result(
                [_parse_line_fields(line, ("filename", "name", "link")) for line in _content_lines(text)]
            )
        case "rootkit_trojans":
            return envelope.data_result(
                [
                    _parse_line_fields(line, ("filename", "name", "description"))
                    for line in _content_lines(text)
                ]
            )
    raise failure(1104, f"'{name}' is not parsed; ask with raw=true")


async def mask_file_secrets(call: Call, api: Api, group: str, name: str, content: bytes) -> bytes:
    """A group's file. Its configuration has masked secrets unless the caller may change it."""
    if name not in ("agent.conf", "merged.mg") or call.rights.allows(
        "group:update_config", _group_facts(group)
    ):
        return content
    text = await api.thread_pool(lambda: mask_secrets(content.decode("utf-8", "surrogateescape")))
    return text.encode("utf-8", "surrogateescape")


def _kind_of(name: str) -> str:
    for kind in ("rootkit_files", "rootkit_trojans"):
        if name.startswith(kind):
            return kind
    return "conf" if name.endswith(".conf") else ""


def _content_lines(text: str) -> list[str]:
    return [line.strip() for line in text.splitlines() if line.strip() and not line.strip().startswith("#")]


def _parse_line_fields(line: str, names: tuple[str, ...]) -> Answer:
    parts = [part.strip(" :") for part in line.split("!")]
    return dict(zip(names, parts, strict=False))
