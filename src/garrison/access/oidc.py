"""The settings of the OpenID Connect provider, and the name and the roles that a user's claims give. Pure.

Source: docs/decisions/065-logins-through-a-provider.md.
"""

from __future__ import annotations

import hashlib
import ipaddress
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any
from urllib.parse import urlsplit

from garrison.core.errors import Refused

REFUSED_CODE, UNREACHABLE_CODE, NOT_CONFIGURED_CODE, INVALID_SETTINGS_CODE = 6090, 6091, 6092, 6093

CALLBACK_PATH = "/login/oidc/callback"
"""The page of the console to which the provider returns the browser."""

MAX_GROUPS, MAX_USERS = 200, 2000
"""Mapped groups, and names of users who have logged in. A further one is refused."""

MAX_NAME_CHARS = 100

Claims = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class NameOwner:
    """The account of the provider that a user name belongs to. `subject` is a hash of its claim `sub`."""

    subject: str
    first_login_at: int


@dataclass(frozen=True, slots=True, kw_only=True)
class OidcSettings:
    """The provider of the cluster, the roles of its groups, and the names of its users.

    `revision` is random, and new after each change that may give a user other rights. Sessions depend on it.
    """

    issuer: str
    client_id: str
    console_urls: tuple[str, ...]
    client_secret: str = field(default="", repr=False)
    label: str = ""
    scopes: str = "openid profile email"
    name_claim: str = "preferred_username"
    groups_claim: str = "groups"
    ca_certificates: str = ""
    roles_by_group: dict[str, tuple[int, ...]] = field(default_factory=dict)
    owners_by_name: dict[str, NameOwner] = field(default_factory=dict)
    revision: str = ""

    @property
    def server(self) -> tuple[str, str]:
        """The settings that identify the provider. White space is dropped, because a form changes line ends."""
        return self.issuer, "".join(self.ca_certificates.split())

    def list_redirect_uris(self) -> list[str]:
        """Return the addresses that the provider must accept for this client."""
        return [url + CALLBACK_PATH for url in self.console_urls]

    def select_console(self, host: str) -> int:
        """Return the position of the console's address with this `Host` header, or 0 if there is none."""
        hosts = [urlsplit(url).netloc.lower().removesuffix(":443") for url in self.console_urls]
        host = host.lower().removesuffix(":443")
        return hosts.index(host) if host in hosts else 0

    def list_roles(self, groups: Iterable[str]) -> tuple[int, ...]:
        """Return the roles of these groups in the order of the mapping, because later roles override earlier ones."""
        own = set(groups)
        roles = [role for group, ids in self.roles_by_group.items() if group in own for role in ids]
        return tuple(reversed(dict.fromkeys(reversed(roles))))

    def find_name(self, subject: str) -> str:
        """Return the name that this account got at its first login, or an empty string."""
        return next((name for name, owner in self.owners_by_name.items() if owner.subject == subject), "")

    def grants_like(self, other: OidcSettings) -> bool:
        """Return True if both settings give each account the same name and roles."""
        return self._list_granting_parts() == other._list_granting_parts()

    def _list_granting_parts(self) -> list[object]:
        mapping = list(self.roles_by_group.items())
        return [self.server, self.client_id, self.scopes, self.name_claim, self.groups_claim, mapping]


def is_protected_url(url: str, *, allows_loopback: bool = True) -> bool:
    """Return True for an HTTPS address without credentials. Plain HTTP counts only on the loopback interface."""
    try:
        parts = urlsplit(url)
        if not parts.hostname or "@" in parts.netloc or parts.port == 0:
            return False
        if not url.isascii() or not url.isprintable() or " " in url:
            return False
        if parts.scheme != "http" or not allows_loopback:
            return parts.scheme == "https"
        return parts.hostname == "localhost" or ipaddress.ip_address(parts.hostname).is_loopback
    except ValueError:
        return False


def require_valid_settings(settings: OidcSettings) -> None:
    """Raise API error 6093 with the first fault of the settings."""
    if not is_protected_url(settings.issuer) or set(settings.issuer) & set("?#"):
        raise Refused("the issuer must be an https address without a query", INVALID_SETTINGS_CODE)
    if not all(
        is_protected_url(url) and url.count("/") == 2 and not set(url) & set("?#")
        for url in settings.console_urls
    ):
        raise Refused(
            "an address of the console must be https://HOST or https://HOST:PORT", INVALID_SETTINGS_CODE
        )
    if "openid" not in settings.scopes.split():
        raise Refused("the scopes must include openid", INVALID_SETTINGS_CODE)
    if len(settings.roles_by_group) > MAX_GROUPS:
        raise Refused(f"at most {MAX_GROUPS} groups can be mapped", INVALID_SETTINGS_CODE)


def find_claim(claims: Claims, path: str) -> Any:
    """Return the claim at a path such as `realm_access.roles`, or None. A name may itself contain dots."""
    if path in claims:
        return claims[path]
    for name, inner in claims.items():
        if isinstance(inner, dict) and path.startswith(f"{name}."):
            if (value := find_claim(inner, path.removeprefix(f"{name}."))) is not None:
                return value
    return None


@dataclass(frozen=True, slots=True)
class ProviderAccount:
    """The verified claims about one account. The ID token wins where both sources have a claim."""

    id_token: Claims
    userinfo: Claims
    refresh_token: str = field(default="", repr=False)

    @property
    def subject(self) -> str:
        """The hash of the provider's permanent id of the account."""
        return hashlib.sha256(self.id_token["sub"].encode("utf-8", "surrogatepass")).hexdigest()[:32]

    def get_claim(self, path: str) -> Any:
        """Return the claim at this path, or None."""
        value = find_claim(self.id_token, path)
        return find_claim(self.userinfo, path) if value is None else value

    def list_groups(self, settings: OidcSettings) -> list[str]:
        """Return the texts in the groups claim, which is a list or a single text."""
        value = self.get_claim(settings.groups_claim)
        return [group for group in (value if isinstance(value, list) else [value]) if isinstance(group, str)]

    def read_name(self, settings: OidcSettings) -> str:
        """Return the text of the name claim. Raises API error 6090 if it cannot be a user's name."""
        name = self.get_claim(settings.name_claim)
        if not isinstance(name, str) or not name:
            raise Refused(f"the provider sent no name in the claim {settings.name_claim}", REFUSED_CODE)
        if len(name) > MAX_NAME_CHARS or not name.isprintable() or name != name.strip():
            raise Refused("the user's name is too long, or has invisible characters", REFUSED_CODE)
        if settings.name_claim == "email" and self.get_claim("email_verified") in (False, "false"):
            raise Refused("the provider has not verified the user's email address", REFUSED_CODE)
        return name


def register_name(settings: OidcSettings, name: str, subject: str, timestamp: int) -> OidcSettings:
    """Return the settings in which this account has a name. Raises API error 6090 if another one has `name`.

    Incidents and saved searches know a user by name, and a provider may give one name to two accounts. An account keeps
    its first name. Otherwise a user could fill the table by renames, and hide sessions from a revocation by name.
    """
    if settings.find_name(subject):
        return settings
    for known in settings.owners_by_name:
        if known.casefold() == name.casefold():
            raise Refused(
                f"the name {known} belongs to another account of the provider: an administrator can release it",
                REFUSED_CODE,
            )
    if len(settings.owners_by_name) >= MAX_USERS:
        raise Refused(
            "too many users have logged in: an administrator can release unused names", REFUSED_CODE
        )
    return replace(settings, owners_by_name={**settings.owners_by_name, name: NameOwner(subject, timestamp)})


def list_hints(settings: OidcSettings, account: ProviderAccount) -> list[str]:
    """Return the likely reasons why groups of the account give no role."""
    groups = account.list_groups(settings)
    if not groups:
        return _list_hints_without_groups(settings, account)
    hints = []
    for mapped in (group for group in settings.roles_by_group if group not in groups):
        if similar := next((group for group in groups if _is_spelling_of(group, mapped)), None):
            hints.append(f"the provider sends {similar}, but the mapping has {mapped}")
        elif child := next((group for group in groups if f"/{mapped.strip('/')}/" in group), None):
            hints.append(f"the provider sends the subgroup {child} without its parent: map the subgroup")
    return hints


def _is_spelling_of(one: str, other: str) -> bool:
    """Return True if two groups differ only in letter case, or one is a path that ends with the other."""
    shorter, longer = sorted((f"/{group.casefold().strip('/')}" for group in (one, other)), key=len)
    return longer.endswith(shorter)


def _list_hints_without_groups(settings: OidcSettings, account: ProviderAccount) -> list[str]:
    if find_claim(account.id_token, f"_claim_names.{settings.groups_claim}") is not None:
        return [
            "the user has too many groups for a token: let the provider send only the groups of this client"
        ]
    return [
        f"no group arrived in the claim {settings.groups_claim}: let the provider send it, and check the scopes",
        *(
            f"the claim {path} arrived, and could be the groups claim"
            for path in (
                "groups",
                "roles",
                "realm_access.roles",
                f"resource_access.{settings.client_id}.roles",
            )
            if path != settings.groups_claim and account.get_claim(path)
        ),
    ]
