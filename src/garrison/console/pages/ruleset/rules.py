"""Lists of rules, decoders and CDB lists, and the page of one rule."""

from __future__ import annotations

import json
from typing import Any

from garrison.console.alerts.bars import build_histogram_bars
from garrison.console.alerts.rows import list_node_errors
from garrison.console.page import Outcome, Page, PageRoute, Redirect, page_route
from garrison.console.ports import ApiFault
from garrison.console.session import message
from garrison.console.texts.rule_items import (
    Item,
    children_of,
    compliance_of,
    conditions_of,
    find_effective_rule,
    is_custom_rule,
    parents_of,
)
from garrison.console.texts.rule_texts import RuleSource, find_rule_source
from garrison.console.visit import FormFields, Visit, quote_path_segment

ROWS = 100
LEVELS = (1, 3, 5, 7, 10, 12)
MAX_LEVEL = 16
MAX_ABOVE = 12
"""Parent levels that are shown."""
MAX_RULES = 20_000
MAX_CHILDREN = 200
"""Rules that are searched for children, and children that are shown."""
FIRED, BARS = "24h", 96


def routes() -> list[PageRoute]:
    """Return the routes of `/rules`."""
    return [
        page_route("GET /rules", list_rules),
        page_route("GET /rules/decoders", list_decoders),
        page_route("GET /rules/lists", list_cdb_lists),
        page_route("GET /rules/{id}", show_rule),
        page_route("POST /rules/reload", reload_rules),
    ]


async def list_rules(visit: Visit) -> Page:
    """Show matching rules."""
    query = visit.query
    minimum = query.whole("level", 0, MAX_LEVEL)
    response = await visit.try_get(
        "/x/v1/rules",
        search=query["search"],
        level=f"{minimum}-{MAX_LEVEL}" if minimum else None,
        group=query["group"],
        filename=query["file"],
        relative_dirname="etc/rules" if query["own"] else None,
        **_part_of_list(visit),
    )
    return Page(
        "rules/list.html",
        {**_build_list_values(visit, response.value), "found": response, "levels": LEVELS, "least": minimum},
    )


async def list_decoders(visit: Visit) -> Page:
    """Show matching decoders."""
    response = await visit.try_get(
        "/decoders",
        search=visit.query["search"],
        filename=visit.query["file"],
        relative_dirname="etc/decoders" if visit.query["own"] else None,
        **_part_of_list(visit),
    )
    shown = _build_list_values(visit, response.value)
    return Page("rules/decoders.html", {**shown, "found": response, "conditions_of": conditions_of})


async def list_cdb_lists(visit: Visit) -> Page:
    """Show the CDB lists without their content, which may be long."""
    response = await visit.try_get("/lists/files", search=visit.query["search"], **_part_of_list(visit))
    return Page("rules/lists.html", {**_build_list_values(visit, response.value), "found": response})


def _part_of_list(visit: Visit) -> dict[str, Any]:
    return {"sort": visit.query["sort"], "offset": visit.query.whole("offset", 0, 10**8), "limit": ROWS}


def _build_list_values(visit: Visit, data: Any) -> dict[str, Any]:
    return {
        "query": visit.query,
        "items": data["affected_items"] if data else [],
        "total": data["total_affected_items"] if data else 0,
        "offset": visit.query.whole("offset", 0, 10**8),
        "limit": ROWS,
        "is_own": is_custom_rule,
    }


async def show_rule(visit: Visit) -> Page:
    """Show one rule with its parents, children, conditions and alerts."""
    identity = visit.parts["id"]
    if not (identity.isascii() and identity.isdigit() and len(identity) < 10):
        raise ApiFault(404, "a rule has a number")
    versions = await _fetch_rules(visit, identity)
    if not versions:
        return _render_sigma_page(await fetch_sigma_rule(visit, int(identity)))
    item = find_effective_rule(versions)
    near = await visit.get(
        "/rules", q=f"details~{item['id']}", select="id,level,description,details", limit=MAX_RULES
    )
    children = children_of(near["affected_items"], item["id"])
    fired = await visit.try_get("/x/v1/alerts/histogram", rule=identity, since=FIRED, buckets=BARS)
    return Page(
        "rules/rule.html",
        {
            "rule": item,
            "others": [version for version in versions if version is not item],
            "is_own": is_custom_rule,
            "above": await _fetch_ancestors(visit, item),
            "children": children[:MAX_CHILDREN],
            "left_out": max(0, len(children) - MAX_CHILDREN),
            "conditions": conditions_of(item),
            "compliance": compliance_of(item),
            "source": await _fetch_rule_source(visit, item),
            "fired": fired,
            "fired_faults": list_node_errors(fired.value or {}),
            "fired_bars": build_histogram_bars(fired.value) if fired.value else None,
            "fired_query": FormFields(f"rule={item['id']}"),
        },
    )


async def fetch_sigma_rule(visit: Visit, number: int) -> Item:
    """Return a Sigma rule, or raise 404. The node uses the first of several copies, by the name of their sets."""
    response = await visit.get("/x/v1/sigma/rules", rule_ids=number, sort="filename")
    copies: list[Item] = response["affected_items"]
    if not copies:
        raise ApiFault(404, f"there is no rule {number}")
    return min(copies, key=lambda each: each["status"] != "enabled")


def _render_sigma_page(item: Item) -> Page:
    logic = json.dumps(item["logic"], indent=2, ensure_ascii=False)
    return Page("rules/sigma.html", {"rule": item, "logic": logic, "is_own": is_custom_rule})


async def _fetch_rules(visit: Visit, ids: str) -> list[Item]:
    response = await visit.get("/rules", rule_ids=ids, sort="relative_dirname,filename", limit=500)
    return list(response["affected_items"])


async def _fetch_ancestors(visit: Visit, item: Item) -> list[list[Item]]:
    """Return all levels of parents, the highest first. Several parents of one rule are in one level."""
    steps: list[list[Item]] = []
    seen, wanted = {item["id"]}, parents_of(item)
    while wanted and len(steps) < MAX_ABOVE:
        parent_rules = await _fetch_rules(visit, ",".join(map(str, wanted[:50])))
        by_id: dict[int, list[Item]] = {}
        for parent_rule in parent_rules:
            by_id.setdefault(parent_rule["id"], []).append(parent_rule)
        step = [find_effective_rule(rule_versions) for rule_versions in by_id.values()]
        if not step:
            break
        steps.insert(0, step)
        seen |= {ancestor["id"] for ancestor in step}
        wanted = [parent for ancestor in step for parent in parents_of(ancestor) if parent not in seen]
        wanted = list(dict.fromkeys(wanted))
    return steps


async def _fetch_rule_source(visit: Visit, item: Item) -> RuleSource | None:
    text = await visit.raw(
        f"/rules/files/{quote_path_segment(item['filename'])}",
        raw=True,
        relative_dirname=item["relative_dirname"],
    )
    return find_rule_source(text.decode("utf-8", "replace"), item["id"])


async def reload_rules(visit: Visit) -> Outcome:
    """Reload the rules on all nodes."""
    done = await visit.do("PUT", "/cluster/analysisd/reload")
    for node_result in done["data"]["affected_items"]:
        if node_result["msg"] == "ok":
            visit.notify(message("%(node)s has loaded the rules.", node=node_result["name"]))
        else:
            visit.notify(
                message(
                    "%(node)s has loaded the rules and reports: %(words)s",
                    node=node_result["name"],
                    words=node_result["msg"],
                )
            )
    return Redirect("/rules")
