"""The API operations on the alerts of saved searches. Source: docs/notifications.md."""

from __future__ import annotations

from functools import partial
from typing import Annotated

from msgspec import Meta, Struct
from msgspec.structs import asdict, replace

from garrison.api.http import formats
from garrison.api.http.errors import build_api_error
from garrison.api.http.routes import Call
from garrison.api.http.typed_routes import TypedRoutes
from garrison.api.ports import Api
from garrison.api.rpc import ListSearchAlerts
from garrison.api.searches.counts import RAISE, find_owner_rights, parse_saved_query
from garrison.api.searches.store import MAX_NAME_CHARS, SavedSearch, UserSearches, read_all_searches
from garrison.api.searches.views import (
    READ,
    SearchId,
    change_searches,
    is_own,
    may_delete,
    read_visible_searches,
)
from garrison.api.searches.watch import (
    MAX_ALERTS,
    MAX_USER_ALERTS,
)
from garrison.core.severity import Severity
from garrison.web.answers.notifications import (
    MAX_PERIOD_S,
    MIN_PERIOD_S,
    SEARCH_ALERTS,
    SearchAlert,
    SearchAlertList,
    SearchAlertState,
)
from garrison.web.answers.results import Message
from garrison.web.answers.searches import SEARCHES

_ALERT = f"{SEARCHES}/{{search_id}}/alert"

routes = TypedRoutes()


class NewSearchAlert(Struct, frozen=True):
    """The alert of a search. The customer of the matching hosts reads `title`."""

    title: Annotated[str, formats.make_value_format("title", r"[^\x00-\x1f\x7f]+", MAX_NAME_CHARS)]
    count: Annotated[int, Meta(ge=1, le=10**9)] = 1
    period_s: Annotated[int, Meta(ge=MIN_PERIOD_S, le=MAX_PERIOD_S)] = 900
    severity: Severity = "high"


@routes.add(f"GET {SEARCH_ALERTS}", READ, "the alerts of your searches and of the users whom you manage")
async def list_states(call: Call, api: Api) -> SearchAlertList:
    managed, damaged = await _read_managed_alerts(call, api)
    known = await api.cluster.call_node(api.cluster.name, ListSearchAlerts()) if managed else ()
    states = {state.id: state for state in known}
    return SearchAlertList(
        [
            replace(
                states.get(key, SearchAlertState(key)),
                owner=user.owner,
                query=search.query,
                alert=search.alert,
            )
            for key, (user, search) in managed.items()
        ],
        len(managed),
        damaged=damaged,
    )


@routes.add(f"PUT {_ALERT}", f"{READ} {RAISE}", "let your saved search raise an alert at a count in a period")
async def set_alert(call: Call, api: Api, search_id: SearchId, body: NewSearchAlert) -> Message:
    call.rights.require_permission_on_any_resource(RAISE)
    owner, search = await _find_own_search(call, api, search_id)
    security, now = api.accounts.store.current_security(), call.at.timestamp()
    if call.caller.is_run_as or find_owner_rights(security, owner, now) is None:
        raise build_api_error(1307, "only a local user or a named token has rights without a login")
    if search.page != "alerts" or not body.title.isprintable():
        raise build_api_error(1307, "an alert needs a search of alerts or events, and a printable title")
    parse_saved_query(search.query, call.at)
    users, _ = await api.thread_pool(partial(read_all_searches, api.home.root))
    living = [user for user in users if find_owner_rights(security, user, now)]
    if not search.alert and sum(bool(item.alert) for user in living for item in user.searches) >= MAX_ALERTS:
        raise build_api_error(1307, f"{MAX_ALERTS} searches of the cluster raise an alert already")
    await _store_alert(call, api, owner, search_id, SearchAlert(**asdict(body)))
    return Message("The search raises an alert")


@routes.add(f"DELETE {_ALERT}", READ, "end the alert of your saved search, or that of a user whom you manage")
async def remove_alert(call: Call, api: Api, search_id: SearchId) -> Message:
    managed, _ = await _read_managed_alerts(call, api)
    owner, _ = managed.get(search_id) or await _find_own_search(call, api, search_id)
    await _store_alert(call, api, owner, search_id, None)
    return Message("The search raises no alert")


async def _read_managed_alerts(
    call: Call, api: Api
) -> tuple[dict[str, tuple[UserSearches, SavedSearch]], int]:
    """Return the searches with an alert that the caller may end, by their id, and the number of damaged files.

    The search of another user may name any host.
    """
    call.rights.require_permission_on_any_resource(READ)
    users, damaged = await api.thread_pool(partial(read_all_searches, api.home.root))
    reads_all = call.rights.allows_on_all_resources(READ, "agent:id")
    return {
        user.make_search_id(search): (user, search)
        for user in sorted(users, key=lambda user: (not is_own(call, user), user.owner))
        if is_own(call, user) or (reads_all and may_delete(call, user))
        for search in user.searches
        if search.alert
    }, damaged


async def _find_own_search(call: Call, api: Api, search_id: str) -> tuple[UserSearches, SavedSearch]:
    for user, search in (await read_visible_searches(call, api))[0]:
        if is_own(call, user) and user.make_search_id(search) == search_id:
            return user, search
    raise build_api_error(1307, f"you have no saved search {search_id}", status=404)


async def _store_alert(
    call: Call, api: Api, owner: UserSearches, search_id: str, alert: SearchAlert | None
) -> None:
    def change(searches: tuple[SavedSearch, ...]) -> tuple[SavedSearch, ...]:
        changed = tuple(
            replace(search, alert=alert) if owner.make_search_id(search) == search_id else search
            for search in searches
        )
        if sum(bool(search.alert) for search in changed) > MAX_USER_ALERTS:
            raise build_api_error(1307, f"a user can have {MAX_USER_ALERTS} searches with an alert")
        return changed

    await change_searches(call, api, owner, change)
    terms = f"{alert.severity} at {alert.count} in {alert.period_s} s" if alert else "off"
    await api.cluster.record_change("search alert changed", f"{search_id}: {terms}", call.caller_name)
