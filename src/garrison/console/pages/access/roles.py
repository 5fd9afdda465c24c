"""Roles and their rights. The user chooses actions, and the console writes the policies.

Source: docs/protocol/http-api.md 1.4.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

import orjson

from garrison.console.choices import fetch_names
from garrison.console.page import Page, PageRoute, Redirect, page_route
from garrison.console.ports import ApiFault
from garrison.console.session import message
from garrison.console.visit import WHOLE_LIST, Visit, content_digest

FIRST_CUSTOM_ID = 100
"""Users, roles and policies with smaller ids are built in."""


def routes() -> list[PageRoute]:
    """Return the routes of `/roles`."""
    return [
        page_route("GET /roles", list_roles),
        page_route("POST /roles", create_role),
        page_route("GET /roles/{id}", show_role),
        page_route("POST /roles/{id}/grant", grant_actions),
        page_route("POST /roles/{id}/revoke", revoke_policy),
        page_route("POST /roles/{id}/delete", delete_role),
    ]


async def fetch_by_id(visit: Visit, kind: str) -> dict[int, Any]:
    """Return the `users`, `roles` or `policies` that the user may see."""
    response = await visit.get(f"/security/{kind}", limit=WHOLE_LIST)
    return {entry["id"]: entry for entry in response["affected_items"]}


def parse_path_id(visit: Visit) -> int:
    """Return the id in the page's path. Other texts raise `ApiFault` 404, because the API also takes `all`."""
    text = visit.parts["id"]
    if not (text.isascii() and text.isdigit() and len(text) < 10):
        raise ApiFault(404, "users and roles have numbers")
    return int(text)


async def list_roles(visit: Visit) -> Page:
    """Show the roles with their users."""
    entries_by_kind = {kind: await fetch_by_id(visit, kind) for kind in ("users", "roles")}
    return Page("access/roles.html", {**entries_by_kind, "first_custom": FIRST_CUSTOM_ID})


async def show_role(visit: Visit) -> Page:
    """Show the policies of a role in the order in which they apply."""
    role_entry = (await fetch_by_id(visit, "roles")).get(parse_path_id(visit))
    if role_entry is None:
        raise ApiFault(404, "the role does not exist")
    policies = await fetch_by_id(visit, "policies")
    return Page(
        "access/role.html",
        {
            "role": role_entry,
            "is_custom": role_entry["id"] >= FIRST_CUSTOM_ID,
            "policies": [
                policies[policy_id] for policy_id in role_entry["policies"] if policy_id in policies
            ],
            "actions": await visit.get("/security/actions"),
            "groups": await fetch_names(visit, "/groups"),
        },
    )


async def create_role(visit: Visit) -> Redirect:
    """Create a role without rights, and open its page."""
    answer = await visit.do("POST", "/security/roles", {"name": visit.form["name"]})
    return Redirect(f"/roles/{answer['data']['affected_items'][0]['id']}")


async def grant_actions(visit: Visit) -> Redirect:
    """Allow or deny the chosen actions. An existing policy with the same content is used again."""
    number, form = parse_path_id(visit), visit.form
    wanted = build_policies(
        form.all("action"), await visit.get("/security/actions"), form["group"], form["effect"]
    )
    if not wanted:
        raise ApiFault(400, "choose at least one action")
    known = {
        _policy_content_key(existing_policy["policy"]): existing_policy
        for existing_policy in (await fetch_by_id(visit, "policies")).values()
    }
    for policy in wanted:
        stored_policy = known.get(_policy_content_key(policy))
        if stored_policy is None:
            body = {"name": f"console_{content_digest(_policy_content_key(policy))[:12]}", "policy": policy}
            stored_policy = (await visit.do("POST", "/security/policies", body))["data"]["affected_items"][0]
        path = f"/security/roles/{number}/policies"
        if number in stored_policy["roles"]:  # move it to the end, because the last policy wins
            await visit.do("DELETE", path, policy_ids=stored_policy["id"])
        await visit.do("POST", path, policy_ids=stored_policy["id"])
    visit.notify(message("The rights of the role were changed."))
    return Redirect(f"/roles/{number}")


def build_policies(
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
        {"actions": resource_actions, "resources": resources, "effect": effect}
        for resources, resource_actions in by_resources.items()
    ]


def _policy_content_key(policy: Mapping[str, Any]) -> bytes:
    return orjson.dumps([sorted(policy["actions"]), sorted(policy["resources"]), policy["effect"]])


async def revoke_policy(visit: Visit) -> Redirect:
    """Take one policy from the role."""
    number = parse_path_id(visit)
    await visit.do(
        "DELETE", f"/security/roles/{number}/policies", policy_ids=visit.form.whole("policy", 0, 10**9)
    )
    visit.notify(message("The rights of the role were changed."))
    return Redirect(f"/roles/{number}")


async def delete_role(visit: Visit) -> Redirect:
    """Delete the role."""
    await visit.do("DELETE", "/security/roles", role_ids=parse_path_id(visit))
    visit.notify(message("The role was deleted."))
    return Redirect("/roles")
