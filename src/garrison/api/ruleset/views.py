"""The operations on rules, decoders, lists and their files. Source: docs/protocol/http-api.md 2.6."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from garrison.access.rights import Facts
from garrison.api.http import envelope
from garrison.api.http.envelope import Failures, result_texts
from garrison.api.http.listing import ListShape, build_list_page, build_list_shape
from garrison.api.http.parameters import parse_list_options
from garrison.api.http.routes import Call, Handler
from garrison.api.ports import Api
from garrison.api.ruleset import items
from garrison.api.ruleset.items import Item
from garrison.api.ruleset.store import Kind

Answer = dict[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class FileFamily:
    """Rules, decoders or lists, with their error codes.

    `missing` is for a missing file; `shipped`, `foreign` and `absent` are for folders that are read-only, not
    configured or missing.
    """

    kind: Kind
    resource: str
    missing: int
    shipped: int
    foreign: int
    absent: int

    def facts(self, name: str) -> Facts:
        """The properties of a file that rights refer to."""
        return {self.resource: (name,)}


RULES = FileFamily(kind="rules", resource="rule:file", missing=1415, shipped=1210, foreign=1209, absent=1211)
DECODERS = FileFamily(
    kind="decoders", resource="decoder:file", missing=1503, shipped=1506, foreign=1505, absent=1507
)
LISTS = FileFamily(kind="lists", resource="list:file", missing=1802, shipped=1801, foreign=1801, absent=1801)

SHAPE_OF_RULES = build_list_shape(
    [
        "description",
        "filename",
        "relative_dirname",
        "status",
        "groups",
        *items.COMPLIANCE,
        "mitre",
    ],
    ident="id",
    order="id",
    numbers=["id", "level"],
    objects=["details"],
)
SHAPE_OF_SIGMA_RULES = build_list_shape(
    ["description", "uuid", "author", "mitre", "filename", "relative_dirname", "status"],
    ident="id",
    order="id",
    numbers=["id", "level"],
    objects=["logic"],
)
SHAPE_OF_DECODERS = build_list_shape(
    ["name", "filename", "relative_dirname", "status"],
    ident="name",
    order="filename",
    numbers=["position"],
    objects=["details"],
)
LIST_ORDER = "relative_dirname,filename"
SHAPE_OF_LISTS = build_list_shape(
    ["relative_dirname", "filename", "items"], ident="filename", order=LIST_ORDER
)
SHAPE_OF_FILES = build_list_shape(
    ["filename", "relative_dirname", "status"], ident="filename", order="filename"
)
SHAPE_OF_NAMES = build_list_shape(["name"])


async def _load_visible_items(call: Call, api: Api, family: FileFamily) -> Sequence[Item]:
    """The items in the files that the caller may read; error 4000 when the caller may read none."""
    action = f"{family.kind}:read"
    call.rights.require_on_any_resource(action)
    all_items = await api.ruleset.items(family.kind)
    return call.rights.visible(action, all_items, lambda item: family.facts(item["filename"]))


async def _load_filtered_items(call: Call, api: Api, family: FileFamily) -> list[Item]:
    """The items that also match the filters of rules and decoders."""
    return [item for item in await _load_visible_items(call, api, family) if _matches_filters(call, item)]


def _filter_readable_items(
    call: Call, found: Sequence[Item], family: FileFamily, failures: Failures
) -> Sequence[Item]:
    """The items in the files that the caller may read. Named files that are denied are failures.

    Error 4000 when every named file is denied.
    """
    action, names = f"{family.kind}:read", call["filename"]
    if names:
        call.rights.chosen(action, names, family.facts, failures)
    return call.rights.visible(action, found, lambda item: family.facts(item["filename"]))


def _matches_filters(call: Call, item: Item) -> bool:
    names, folder, status = (
        call.values.get("filename"),
        call.values.get("relative_dirname"),
        call.values.get("status"),
    )
    return (
        (not names or item["filename"] in names)
        and (folder is None or item["relative_dirname"] == folder)
        and (status in (None, "all") or item["status"] == status)
    )


async def list_rules(call: Call, api: Api) -> Answer:
    """List rules with filters."""
    return _list_filtered_rules(call, await _load_visible_items(call, api, RULES))


async def list_xml_and_sigma_rules(call: Call, api: Api) -> Answer:
    """List the rules of XML files and of Sigma sets together, with the same filters."""
    seen = await _load_visible_items(call, api, RULES)
    converted = map(items.as_ordinary_rule, await api.ruleset.sigma_rules())
    more = call.rights.visible("rules:read", list(converted), lambda item: RULES.facts(item["filename"]))
    return await api.thread_pool(lambda: _list_filtered_rules(call, [*seen, *more]))


def _list_filtered_rules(call: Call, seen: Sequence[Item]) -> Answer:
    failures = Failures(are_numbers=True)
    matches = [item for item in seen if _matches_filters(call, item)]
    if wanted := [int(rule_id) for rule_id in call["rule_ids"]]:
        for missing in set(wanted) - {item["id"] for item in seen}:
            failures.add(str(missing), 1208)
        matches = [item for item in matches if item["id"] in wanted]
    if (level := call["level"]) is not None:
        matches = [item for item in matches if items.is_level_in_range(item["level"], level)]
    for name in ("group", "mitre", "nist-800-53", *items.COMPLIANCE):
        if (value := call.values.get(name)) is not None:
            member = {"group": "groups", "nist-800-53": "nist_800_53"}.get(name, name)
            matches = [item for item in matches if value in item[member]]
    return _build_list_response(call, matches, SHAPE_OF_RULES, "rules", failures)


async def list_sigma_rules(call: Call, api: Api) -> Answer:
    """List the Sigma rules in the sets that the caller may read."""
    call.rights.require_on_any_resource("rules:read")
    wanted = set(map(int, call["rule_ids"]))
    matches = [item for item in await api.ruleset.sigma_rules() if not wanted or item["id"] in wanted]
    seen = call.rights.visible("rules:read", matches, lambda item: RULES.facts(item["filename"]))
    return await api.thread_pool(lambda: _build_list_response(call, seen, SHAPE_OF_SIGMA_RULES, "rules"))


def _build_list_response(
    call: Call, found: Sequence[Item], shape: ListShape[Any], what: str, failures: Failures | None = None
) -> Answer:
    page = build_list_page(found, parse_list_options(call.values), shape, call.at)
    return envelope.list_result(page.items, failures, result_texts(what, "were returned"), page.total)


async def list_rule_groups(call: Call, api: Api) -> Answer:
    """The groups of all rules."""
    groups = {group for item in await _load_filtered_items(call, api, RULES) for group in item["groups"]}
    return _build_names_response(call, groups, "groups")


async def requirement(call: Call, api: Api) -> Answer:
    """The values of one compliance requirement in all rules."""
    member = call["requirement"].replace("-", "_")
    requirement_values = {
        value for item in await _load_filtered_items(call, api, RULES) for value in item[member]
    }
    return _build_names_response(call, requirement_values, "values")


def _build_names_response(call: Call, found: set[str], what: str) -> Answer:
    """A list of plain texts. Unlike fields of objects, they sort with capital letters first, as in 4.x."""
    options = parse_list_options(call.values)
    names = sorted(found, reverse=options.sort.startswith("-"))
    if not options.sort.strip("+- "):
        options = replace(options, sort="")
    page = build_list_page([{"name": name} for name in names], options, SHAPE_OF_NAMES, call.at)
    return envelope.list_result(
        [row["name"] for row in page.items], None, result_texts(what, "were returned"), page.total
    )


async def list_decoders(call: Call, api: Api) -> Answer:
    """List decoders with filters."""
    seen, failures = await _load_visible_items(call, api, DECODERS), Failures()
    matches = [item for item in seen if _matches_filters(call, item)]
    if wanted := call["decoder_names"]:
        for missing in set(wanted) - {item["name"] for item in seen}:
            failures.add(missing, 1504)
        matches = [item for item in matches if item["name"] in wanted]
    return _build_list_response(call, matches, SHAPE_OF_DECODERS, "decoders", failures)


async def list_parent_decoders(call: Call, api: Api) -> Answer:
    """Decoders without a parent."""
    parent_decoders = [
        item for item in await _load_filtered_items(call, api, DECODERS) if "parent" not in item["details"]
    ]
    return _build_list_response(call, parent_decoders, SHAPE_OF_DECODERS, "decoders")


async def list_cdb_lists(call: Call, api: Api) -> Answer:
    """Lists with their pairs."""
    failures = Failures()
    cdb_lists = await _items_of_lists(call, api, failures)
    return _build_list_response(call, cdb_lists, SHAPE_OF_LISTS, "lists", failures)


async def _items_of_lists(call: Call, api: Api, failures: Failures) -> list[Item]:
    seen = _filter_readable_items(call, await api.ruleset.items("lists"), LISTS, failures)
    names, folder = call.values.get("filename"), call.values.get("relative_dirname")
    return [
        item
        for item in seen
        if (not names or item["filename"] in names) and folder in (None, item["relative_dirname"])
    ]


async def list_cdb_list_files(call: Call, api: Api) -> Answer:
    """The names and folders of lists."""
    failures = Failures()
    files = [
        {name: cdb_list[name] for name in ("relative_dirname", "filename")}
        for cdb_list in await _items_of_lists(call, api, failures)
    ]
    return _build_list_response(call, files, replace(SHAPE_OF_FILES, order=LIST_ORDER), "files", failures)


def make_file_list_handler(family: FileFamily) -> Handler:
    """An operation that lists the files of a family."""

    async def files(call: Call, api: Api) -> Answer:
        file_items = [file.item() for file in await api.ruleset.files(family.kind)]
        failures = Failures()
        seen = [
            item
            for item in _filter_readable_items(call, file_items, family, failures)
            if _matches_filters(call, item)
        ]
        return _build_list_response(call, seen, SHAPE_OF_FILES, "files", failures)

    return files
