"""The two steps of a login through the provider, and of its test. Source: docs/logins.md."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from garrison.access import oidc
from garrison.access.model import Security
from garrison.access.oidc import OidcSettings, ProviderAccount
from garrison.access.session import PROVIDER_USER_PREFIX, Identity
from garrison.api.http import envelope
from garrison.api.http.routes import Call
from garrison.api.oidc.settings_views import describe_roles, require_settings
from garrison.api.oidc.ticket import LIFETIME_S, RANDOM_BYTES, issue_ticket, verify_ticket
from garrison.api.ports import Api
from garrison.core.errors import Refused
from garrison.wire.audit_event import LOGIN

Answer = dict[str, Any]

_CHANGED = "the settings of the provider have changed during the login"


async def describe_login(call: Call, api: Api) -> Answer:
    """Return whether the login page offers a provider, and its label."""
    settings = api.accounts.store.current_security().oidc
    return envelope.build_data_response(
        {"is_configured": bool(settings), "label": settings.label if settings else ""}
    )


async def start_login(call: Call, api: Api) -> Answer:
    """Return the provider's login page, and the ticket that the browser must show afterwards."""
    return await _start(call, api, is_test=False)


async def start_test(call: Call, api: Api) -> Answer:
    """Start a login that ends with a report of the claims instead of a session."""
    return await _start(call, api, is_test=True)


async def _start(call: Call, api: Api, *, is_test: bool) -> Answer:
    settings = require_settings(api.accounts.store.current_security())
    from garrison.api.oidc import provider_client  # only now, because its libraries are large

    random, host = api.accounts.generate_token_secret()[:RANDOM_BYTES], call.body.get("host", "")
    ticket = issue_ticket(settings, _derive_key(api), random, host, call.at.timestamp(), is_test=is_test)
    try:
        with api.accounts.limit_provider_logins():
            url = await provider_client.fetch_authorization_url(settings, ticket)
    except Refused as error:
        api.accounts.count_refusal(call.address, error.message)
        raise
    return envelope.build_data_response({"url": url, "ticket": ticket.text, "lifetime_s": LIFETIME_S})


async def finish_login(call: Call, api: Api) -> Answer:
    """Check the provider's answer, and return a new session, or the report of a test as `test`."""
    settings, name = require_settings(api.accounts.store.current_security()), ""
    from garrison.api.oidc import provider_client

    body, timestamp = {"ticket": "", "state": "", "code": "", **call.body}, call.at.timestamp()
    try:
        ticket = verify_ticket(settings, _derive_key(api), body["ticket"], body["state"], timestamp)
        if body.get("error") or not body["code"]:
            reason = provider_client.describe_provider_error(
                body.get("error") or "no code", body.get("error_description")
            )
            raise Refused(reason, oidc.REFUSED_CODE)
        with api.accounts.limit_provider_logins():
            account = await provider_client.fetch_account(settings, ticket, body["code"], timestamp)
        if ticket.is_test:
            security = api.accounts.store.current_security()
            report = await api.thread_pool(lambda: _build_report(security, settings, account))
            return envelope.build_data_response({"test": report})
        name = _choose_name(settings, account)
        identity = await _admit_account(api, settings, account, name, int(timestamp))
    except Refused as error:
        api.accounts.count_refusal(call.address, error.message)
        if error.code == oidc.REFUSED_CODE:  # a provider that is down is no sign of an attack
            api.audit.record(LOGIN, user=name, outcome="failure", method="oidc", reason=error.message)
        raise
    grant = await api.accounts.start_session(identity, call.address, call.user_agent)
    return envelope.build_data_response(grant.to_json())


async def _admit_account(
    api: Api, settings: OidcSettings, account: ProviderAccount, name: str, timestamp: int
) -> Identity:
    """Return the identity of the account. Only its first login writes, so later ones need no majority."""

    def register_name(security: Security) -> tuple[Security, None]:
        current = require_settings(security)
        if current.revision != settings.revision:
            raise Refused(_CHANGED, oidc.REFUSED_CODE)
        _require_roles(security, current, account, name)
        return replace(security, oidc=oidc.register_name(current, name, account.subject, timestamp)), None

    def is_registered() -> bool:
        return register_name(store.current_security())[0] == store.current_security()

    store = api.accounts.store
    if not is_registered():
        await store.update_security_data(register_name)
        # A session depends on the settings only if this node's copy has the name.
        if not (is_registered() or (await store.reload_from_cluster() and is_registered())):
            raise Refused(_CHANGED, oidc.REFUSED_CODE)
    security = store.current_security()
    name = _choose_name(require_settings(security), account)  # a parallel login may have come first
    return Identity(name, _require_roles(security, settings, account, name), "oidc", account.refresh_token)


def _choose_name(settings: OidcSettings, account: ProviderAccount) -> str:
    return settings.find_name(account.subject) or PROVIDER_USER_PREFIX + account.read_name(settings)


def _list_roles(security: Security, settings: OidcSettings, groups: list[str]) -> tuple[int, ...]:
    return tuple(role for role in settings.list_roles(groups) if role in security.roles)


def _require_roles(
    security: Security, settings: OidcSettings, account: ProviderAccount, name: str
) -> tuple[int, ...]:
    if not (roles := _list_roles(security, settings, account.list_groups(settings))):
        raise Refused(
            f"no group of {name} has a role here: ask an administrator for access", oidc.REFUSED_CODE
        )
    return roles


def _build_report(security: Security, settings: OidcSettings, account: ProviderAccount) -> Answer:
    """Return the claims of a test, and the name, the roles or the refusal that a login would get."""
    name, refusal, groups = "", "", account.list_groups(settings)
    try:
        name = _choose_name(settings, account)
        _require_roles(security, settings, account, name)
        oidc.register_name(settings, name, account.subject, 0)
    except Refused as error:
        refusal = error.message
    return {
        "name": name,
        "refusal": refusal,
        "roles": describe_roles(security, settings.list_roles(groups)),
        "groups": [
            {"group": group, "roles": describe_roles(security, settings.roles_by_group.get(group, ()))}
            for group in groups
        ],
        "hints": oidc.list_hints(settings, account),
        "id_token": account.id_token,
        "userinfo": account.userinfo,
    }


def _derive_key(api: Api) -> bytes:
    return api.accounts.store.token_key_pair().derive_secret("oidc login")
