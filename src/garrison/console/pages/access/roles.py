"""Roles and their rights. The user chooses actions, and the console writes the policies.

Source: docs/protocol/http-api.md 1.4.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

import orjson

from garrison.console.choices import names
from garrison.console.page import Page, PageRoute, Redirect, page_route
from garrison.console.ports import ApiFault
from garrison.console.session import message
from garrison.console.visit import WHOLE_LIST, Visit, digest

FIRST_CUSTOM_ID = 100
"""Users, roles and policies with smaller ids are built in."""


def routes() -> list[PageRoute]:
    """Return the routes of `/roles`."""
    return [
        page_route("GET /roles", roles),
        page_route("POST /roles", create),
        page_route("GET /roles/{id}", role),
        page_route("POST /roles/{id}/grant", grant),
        page_route("POST /roles/{id}/revoke", revoke),
        page_route("POST /roles/{id}/delete", delete),
    ]


async def by_id(visit: Visit, kind: str) -> dict[int, Any]:
    """Return the `users`, `roles` or `policies` that the user may see."""
    found = await visit.get(f"/security/{kind}", limit=WHOLE_LIST)
    return {each["id"]: each for each in found["affected_items"]}


def path_id(visit: Visit) -> int:
    """Return the id in the page's path. Other texts raise `ApiFault` 404, because the API also takes `all`."""
    text = visit.parts["id"]
    if not (text.isascii() and text.isdigit() and len(text) < 10):
        raise ApiFault(404, "users and roles have numbers")
    return int(text)


async def roles(visit: Visit) -> Page:
    """Show the roles with their users."""
    found = {kind: await by_id(visit, kind) for kind in ("users", "roles")}
    return Page("access/roles.html", {**found, "first_custom": FIRST_CUSTOM_ID})


async def role(visit: Visit) -> Page:
    """Show the policies of a role in the order in which they apply."""
    found = (await by_id(visit, "roles")).get(path_id(visit))
    if found is None:
        raise ApiFault(404, "the role does not exist")
    policies = await by_id(visit, "policies")
    return Page(
        "access/role.html",
        {
            "role": found,
            "is_custom": found["id"] >= FIRST_CUSTOM_ID,
            "policies": [policies[each] for each in found["policies"] if each in policies],
            "actions": await visit.get("/security/actions"),
            "groups": await names(visit, "/groups"),
        },
    )


async def create(visit: Visit) -> Redirect:
    """Create a role without rights, and open its page."""
    answer = await visit.do("POST", "/security/roles", {"name": visit.form["name"]})
    return Redirect(f"/roles/{answer['data']['affected_items'][0]['id']}")


async def grant(visit: Visit) -> Redirect:
    """Allow or deny the chosen actions. An existing policy with the same content is used again."""
    number, form = path_id(visit), visit.form
    wanted = policies_for(
        form.all("action"), await visit.get("/security/actions"), form["group"], form["effect"]
    )
    if not wanted:
        raise ApiFault(400, "choose at least one action")
    known = {_content(each["policy"]): each for each in (await by_id(visit, "policies")).values()}
    for policy in wanted:
        found = known.get(_content(policy))
        if found is None:
            body = {"name": f"console_{digest(_content(policy))[:12]}", "policy": policy}
            found = (await visit.do("POST", "/security/policies", body))["data"]["affected_items"][0]
        path = f"/security/roles/{number}/policies"
        if number in found["roles"]:  # move it to the end, because the last policy wins
            await visit.do("DELETE", path, policy_ids=found["id"])
        await visit.do("POST", path, policy_ids=found["id"])
    visit.notify(message("The rights of the role were changed."))
    return Redirect(f"/roles/{number}")


def policies_for(
    chosen: Iterable[str], actions: Mapping[str, Any], group: str, effect: str
) -> list[dict[str, Any]]:
    """Return one policy for each set of resources. A `group` limits the actions on agents and on groups.

    `actions` is the answer to `/security/actions`. Any other action with a group raises `ApiFault` 400, because it
    would apply to the whole cluster.
    """
    by_resources: dict[tuple[str, ...], list[str]] = {}
    for action in sorted(actions.keys() & chosen):
        kinds = actions[action]["resources"]
        limited = tuple(f"{kind}:{group}" for kind in kinds if group and kind in ("agent:group", "group:id"))
        if group and not limited:
            raise ApiFault(400, f"a group cannot limit {action}: add this action without a group")
        by_resources.setdefault(limited or tuple(f"{kind}:*" for kind in kinds), []).append(action)
    return [
        {"actions": found, "resources": resources, "effect": effect}
        for resources, found in by_resources.items()
    ]


def _content(policy: Mapping[str, Any]) -> bytes:
    return orjson.dumps([sorted(policy["actions"]), sorted(policy["resources"]), policy["effect"]])


async def revoke(visit: Visit) -> Redirect:
    """Take one policy from the role."""
    number = path_id(visit)
    await visit.do(
        "DELETE", f"/security/roles/{number}/policies", policy_ids=visit.form.whole("policy", 0, 10**9)
    )
    visit.notify(message("The rights of the role were changed."))
    return Redirect(f"/roles/{number}")


async def delete(visit: Visit) -> Redirect:
    """Delete the role."""
    await visit.do("DELETE", "/security/roles", role_ids=path_id(visit))
    visit.notify(message("The role was deleted."))
    return Redirect("/roles")
