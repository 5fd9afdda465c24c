"""The user's own account: roles, rights, and a new password."""

from __future__ import annotations

from garrison.console.page import Page, PageRoute, Redirect, page_route
from garrison.console.ports import ApiFault
from garrison.console.session import error_message
from garrison.console.visit import Visit


def routes() -> list[PageRoute]:
    """Return the routes of `/account`."""
    return [page_route("GET /account", show_account), page_route("POST /account/password", change_password)]


async def show_account(visit: Visit) -> Page:
    """Show the logged-in user's account page, with the user's roles and permissions."""
    me = await visit.get("/security/users/me")
    return Page(
        "access/account.html",
        {"me": me["affected_items"][0], "rights": await visit.try_get("/security/users/me/policies")},
    )


async def change_password(visit: Visit) -> Redirect:
    """Change the logged-in user's password. This revokes all of the user's tokens, including this session's."""
    new, again = visit.form.get_raw("new"), visit.form.get_raw("again")
    if new != again:
        visit.notify(error_message("The new passwords are different."))
        return Redirect("/account")
    try:
        await visit.call_api(
            "PUT", "/x/v1/password", {"current": visit.form.get_raw("current"), "password": new}
        )
    except ApiFault as error:
        visit.notify(error_message("Refused: %(reason)s", reason=error.detail))
        return Redirect("/account")
    return Redirect("/login")
