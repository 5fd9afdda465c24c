"""The results of the operations on sessions, second factors and the identity provider. Pure."""

from __future__ import annotations

from typing import Any

from msgspec import UNSET, Struct, UnsetType


class Confidential(Struct, frozen=True):
    """The base of a body or a result that holds a secret. Its `repr` shows no member."""

    def __repr__(self) -> str:
        return f"{type(self).__name__}(***)"


class IssuedToken(Confidential, frozen=True):
    """A bearer token of the API."""

    token: str


class SessionGrant(Confidential, frozen=True):
    """A new session. `token` is the value of the console's cookie, and a bearer token of the API."""

    token: str
    id: str
    user: str


class ListedSession(Struct, frozen=True):
    """A session without its secret. Times are seconds since 1970."""

    id: str
    user: str
    method: str
    address: str
    browser: str
    user_agent: str
    started_at: int
    last_used_at: int
    is_current: bool


class CurrentSession(ListedSession, frozen=True):
    """The caller's session. `is_verified` is false while the node cannot learn whether it was revoked.

    `rights` has the effects by action and resource, and `rbac_mode`.
    """

    is_verified: bool
    rights: dict[str, dict[str, str] | str]


class NamedRole(Struct, frozen=True):
    """The id and the name of a role."""

    id: int
    name: str


class FactorState(Struct, frozen=True):
    """Whether a user has a second factor, and whether a role demands one."""

    id: int
    username: str
    is_set_up: bool
    is_demanded: bool
    recovery_codes_left: int


class FactorProposal(Confidential, frozen=True):
    """A new secret for an authenticator app. `uri` is the text of its QR code."""

    secret: str
    uri: str


class RecoveryCodes(Confidential, frozen=True):
    """New recovery codes. No other answer contains them."""

    recovery_codes: list[str]


class ProviderGroup(Struct, frozen=True):
    """A group of the identity provider, and the roles that it gives."""

    group: str
    roles: list[NamedRole]


class ProviderUser(Struct, frozen=True):
    """A name that belongs to an account of the identity provider."""

    name: str
    first_login_at: int


class ProviderSettings(Struct, frozen=True):
    """The settings of the identity provider without the client secret, or the defaults if there is none."""

    is_configured: bool
    issuer: str
    client_id: str
    has_client_secret: bool
    console_urls: list[str]
    redirect_uris: list[str]
    label: str
    scopes: str
    name_claim: str
    groups_claim: str
    ca_certificates: str
    groups: list[ProviderGroup]
    users: list[ProviderUser]


class ProviderOffer(Struct, frozen=True):
    """Whether the login page offers an identity provider, and its label."""

    is_configured: bool
    label: str


class ProviderLoginStart(Confidential, frozen=True):
    """The provider's login page, and the ticket that the browser must show afterwards."""

    url: str
    ticket: str
    lifetime_s: int


class ProviderTestReport(Struct, frozen=True):
    """The claims of an account, and the name, the roles or the refusal that its login would get."""

    name: str
    refusal: str
    roles: list[NamedRole]
    groups: list[ProviderGroup]
    hints: list[str]
    id_token: dict[str, Any]
    userinfo: dict[str, Any]


class ProviderLoginEnd(Confidential, frozen=True):
    """A login has the `token`, `id` and `user` of its new session. A test has only `test`."""

    token: str | UnsetType = UNSET
    id: str | UnsetType = UNSET
    user: str | UnsetType = UNSET
    test: ProviderTestReport | UnsetType = UNSET
