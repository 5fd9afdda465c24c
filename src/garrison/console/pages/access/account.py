"""The user's own account: roles, rights, and a new password."""

from __future__ import annotations

from garrison.console.page import Page, PageRoute, Redirect, page_route
from garrison.console.ports import ApiFault
from garrison.console.session import error_message
from garrison.console.visit import Visit


def routes() -> list[PageRoute]:
    """`/account`."""
    return [page_route("GET /account", show_account), page_route("POST /account/password", change_password)]


async def show_account(visit: Visit) -> Page:
    """Show the user with roles and rights."""
    me = await visit.get("/security/users/me")
    return Page(
        "access/account.html",
        {"me": me["affected_items"][0], "rights": await visit.try_get("/security/users/me/policies")},
    )


async def change_password(visit: Visit) -> Redirect:
    """Change the password. This ends all tokens of the user, also that of this session."""
    new, again = visit.form.raw("new"), visit.form.raw("again")
    if new != again:
        visit.notify(error_message("The new passwords are different."))
        return Redirect("/account")
    try:
        await visit.do("PUT", "/x/v1/password", {"current": visit.form.raw("current"), "password": new})
    except ApiFault as fault:
        visit.notify(error_message("Refused: %(reason)s", reason=fault.detail))
        return Redirect("/account")
    return Redirect("/login")
