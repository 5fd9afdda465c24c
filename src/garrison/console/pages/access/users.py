"""The users of the API and of the console. Source: docs/protocol/http-api.md 2.9."""

from __future__ import annotations

from garrison.console.page import Page, PageRoute, Redirect, page_route
from garrison.console.pages.access.roles import FIRST_CUSTOM_ID, fetch_by_id, parse_path_id
from garrison.console.ports import ApiFault
from garrison.console.session import message
from garrison.console.visit import Visit


def routes() -> list[PageRoute]:
    """Return the routes of `/users`."""
    return [
        page_route("GET /users", list_users),
        page_route("POST /users", create_user),
        page_route("POST /users/{id}/roles", set_roles),
        page_route("POST /users/{id}/password", set_password),
        page_route("POST /users/{id}/delete", delete_user),
    ]


async def list_users(visit: Visit) -> Page:
    """Show the users with their roles."""
    entries_by_kind = {kind: await fetch_by_id(visit, kind) for kind in ("users", "roles")}
    return Page("access/users.html", {**entries_by_kind, "first_custom": FIRST_CUSTOM_ID})


async def create_user(visit: Visit) -> Redirect:
    """Create a user with a role. The user stays if the API refuses the role."""
    body = {"username": visit.form["name"], "password": _confirmed_password(visit)}
    user = (await visit.do("POST", "/security/users", body))["data"]["affected_items"][0]
    visit.notify(message("The user %(name)s was created.", name=user["username"]))
    if visit.form["role"]:
        await visit.do("POST", f"/security/users/{user['id']}/roles", role_ids=visit.form["role"])
    return Redirect("/users")


async def set_roles(visit: Visit) -> Redirect:
    """Apply the boxes that were changed in the form. Changes of another administrator in the meantime stay."""
    wanted, shown = set(visit.form.all("role")), set(visit.form.all("shown"))
    for method, roles in (("POST", wanted - shown), ("DELETE", shown - wanted)):
        for role in sorted(roles):
            await visit.do(method, f"/security/users/{parse_path_id(visit)}/roles", role_ids=role)
    visit.notify(message("The roles were saved."))
    return Redirect("/users")


async def set_password(visit: Visit) -> Redirect:
    """Give the user a new password."""
    await visit.do("PUT", f"/security/users/{parse_path_id(visit)}", {"password": _confirmed_password(visit)})
    visit.notify(message("The password was changed. The user must log in again."))
    return Redirect("/users")


async def delete_user(visit: Visit) -> Redirect:
    """Delete the user."""
    await visit.do("DELETE", "/security/users", user_ids=parse_path_id(visit))
    visit.notify(message("The user was deleted."))
    return Redirect("/users")


def _confirmed_password(visit: Visit) -> str:
    if visit.form.raw("new") != visit.form.raw("again"):
        raise ApiFault(400, "the two passwords are different")
    return visit.form.raw("new")
