"""Lists of rules, decoders and CDB lists, and the page of one rule."""

from __future__ import annotations

import json
from typing import Any

from garrison.console.alerts.bars import bars_of
from garrison.console.alerts.rows import faults_of
from garrison.console.page import Outcome, Page, PageRoute, Redirect, page_route
from garrison.console.ports import ApiFault
from garrison.console.session import message
from garrison.console.texts.rule_items import (
    Item,
    children_of,
    compliance_of,
    conditions_of,
    in_force,
    is_own,
    parents_of,
)
from garrison.console.texts.rule_texts import RuleSource, written
from garrison.console.visit import FormFields, Visit, path_part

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
        page_route("GET /rules", rules),
        page_route("GET /rules/decoders", decoders),
        page_route("GET /rules/lists", lists),
        page_route("GET /rules/{id}", rule),
        page_route("POST /rules/reload", reload),
    ]


async def rules(visit: Visit) -> Page:
    """Show matching rules."""
    query = visit.query
    minimum = query.whole("level", 0, MAX_LEVEL)
    found = await visit.try_get(
        "/x/v1/rules",
        search=query["search"],
        level=f"{minimum}-{MAX_LEVEL}" if minimum else None,
        group=query["group"],
        filename=query["file"],
        relative_dirname="etc/rules" if query["own"] else None,
        **_part_of_list(visit),
    )
    return Page(
        "rules/list.html", {**_shown(visit, found.value), "found": found, "levels": LEVELS, "least": minimum}
    )


async def decoders(visit: Visit) -> Page:
    """Show matching decoders."""
    found = await visit.try_get(
        "/decoders",
        search=visit.query["search"],
        filename=visit.query["file"],
        relative_dirname="etc/decoders" if visit.query["own"] else None,
        **_part_of_list(visit),
    )
    shown = _shown(visit, found.value)
    return Page("rules/decoders.html", {**shown, "found": found, "conditions_of": conditions_of})


async def lists(visit: Visit) -> Page:
    """Show the CDB lists without their content, which may be long."""
    found = await visit.try_get("/lists/files", search=visit.query["search"], **_part_of_list(visit))
    return Page("rules/lists.html", {**_shown(visit, found.value), "found": found})


def _part_of_list(visit: Visit) -> dict[str, Any]:
    return {"sort": visit.query["sort"], "offset": visit.query.whole("offset", 0, 10**8), "limit": ROWS}


def _shown(visit: Visit, data: Any) -> dict[str, Any]:
    return {
        "query": visit.query,
        "items": data["affected_items"] if data else [],
        "total": data["total_affected_items"] if data else 0,
        "offset": visit.query.whole("offset", 0, 10**8),
        "limit": ROWS,
        "is_own": is_own,
    }


async def rule(visit: Visit) -> Page:
    """Show one rule with its parents, children, conditions and alerts."""
    identity = visit.parts["id"]
    if not (identity.isascii() and identity.isdigit() and len(identity) < 10):
        raise ApiFault(404, "a rule has a number")
    versions = await _rules(visit, identity)
    if not versions:
        return _sigma_page(await sigma_rule(visit, int(identity)))
    item = in_force(versions)
    near = await visit.get(
        "/rules", q=f"details~{item['id']}", select="id,level,description,details", limit=MAX_RULES
    )
    children = children_of(near["affected_items"], item["id"])
    fired = await visit.try_get("/x/v1/alerts/histogram", rule=identity, since=FIRED, buckets=BARS)
    return Page(
        "rules/rule.html",
        {
            "rule": item,
            "others": [each for each in versions if each is not item],
            "is_own": is_own,
            "above": await _above(visit, item),
            "children": children[:MAX_CHILDREN],
            "left_out": max(0, len(children) - MAX_CHILDREN),
            "conditions": conditions_of(item),
            "compliance": compliance_of(item),
            "source": await _source(visit, item),
            "fired": fired,
            "fired_faults": faults_of(fired.value or {}),
            "fired_bars": bars_of(fired.value) if fired.value else None,
            "fired_query": FormFields(f"rule={item['id']}"),
        },
    )


async def sigma_rule(visit: Visit, number: int) -> Item:
    """Return a Sigma rule, or raise 404. The node uses the first of several copies, by the name of their sets."""
    found = await visit.get("/x/v1/sigma/rules", rule_ids=number, sort="filename")
    copies: list[Item] = found["affected_items"]
    if not copies:
        raise ApiFault(404, f"there is no rule {number}")
    return min(copies, key=lambda each: each["status"] != "enabled")


def _sigma_page(item: Item) -> Page:
    logic = json.dumps(item["logic"], indent=2, ensure_ascii=False)
    return Page("rules/sigma.html", {"rule": item, "logic": logic, "is_own": is_own})


async def _rules(visit: Visit, ids: str) -> list[Item]:
    found = await visit.get("/rules", rule_ids=ids, sort="relative_dirname,filename", limit=500)
    return list(found["affected_items"])


async def _above(visit: Visit, item: Item) -> list[list[Item]]:
    """Return all levels of parents, the highest first. Several parents of one rule are in one level."""
    steps: list[list[Item]] = []
    seen, wanted = {item["id"]}, parents_of(item)
    while wanted and len(steps) < MAX_ABOVE:
        found = await _rules(visit, ",".join(map(str, wanted[:50])))
        by_id: dict[int, list[Item]] = {}
        for each in found:
            by_id.setdefault(each["id"], []).append(each)
        step = [in_force(each) for each in by_id.values()]
        if not step:
            break
        steps.insert(0, step)
        seen |= {each["id"] for each in step}
        wanted = [parent for each in step for parent in parents_of(each) if parent not in seen]
        wanted = list(dict.fromkeys(wanted))
    return steps


async def _source(visit: Visit, item: Item) -> RuleSource | None:
    text = await visit.raw(
        f"/rules/files/{path_part(item['filename'])}", raw=True, relative_dirname=item["relative_dirname"]
    )
    return written(text.decode("utf-8", "replace"), item["id"])


async def reload(visit: Visit) -> Outcome:
    """Reload the rules on all nodes."""
    done = await visit.do("PUT", "/cluster/analysisd/reload")
    for each in done["data"]["affected_items"]:
        if each["msg"] == "ok":
            visit.notify(message("%(node)s has loaded the rules.", node=each["name"]))
        else:
            visit.notify(
                message(
                    "%(node)s has loaded the rules and reports: %(words)s",
                    node=each["name"],
                    words=each["msg"],
                )
            )
    return Redirect("/rules")
