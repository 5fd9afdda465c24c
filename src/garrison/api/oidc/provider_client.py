"""The requests of a node to the OpenID Connect provider, within limits of time and size.

Each login reads the provider's description and keys anew. So a rotated key works at once, and a withdrawn one never does.
"""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import lru_cache
from typing import Any

import httpx2
import msgspec
import orjson
from authlib.integrations.httpx_client import AsyncOAuth2Client, OAuthError

from garrison.access.oidc import (
    REFUSED_CODE,
    UNREACHABLE_CODE,
    Claims,
    OidcSettings,
    ProviderAccount,
    is_protected_url,
)
from garrison.api.oidc.id_token import verify_id_token, verify_signature
from garrison.api.oidc.ticket import LoginTicket
from garrison.core.decoding import decode_json
from garrison.core.errors import Refused
from garrison.core.log import printable
from garrison.outputs.connection_client import describe_failure

TIMEOUT_S = 8.0
"""The time for all requests of one step of a login."""

MAX_RESPONSE_BYTES = 256 << 10

MAX_REFRESH_TOKEN_CHARS = 8192
"""A longer token is dropped, and its session ends like one without a token."""


class Discovery(msgspec.Struct, frozen=True):
    """The provider's description of itself. Source: OpenID Connect Discovery 1.0, 3."""

    issuer: str
    authorization_endpoint: str
    token_endpoint: str
    jwks_uri: str
    userinfo_endpoint: str | None = None
    token_endpoint_auth_methods_supported: tuple[str, ...] | None = None


class _BoundedClient(AsyncOAuth2Client):
    """Authlib's client, which reads at most MAX_RESPONSE_BYTES of a response and unpacks nothing."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        self.session = None  # Authlib's destructor deletes it, also after a failed construction
        try:
            super().__init__(*arguments, **options)
        except (ValueError, ImportError, httpx2.InvalidURL):  # the error may quote the proxy's password
            raise _build_unusable_error("a proxy variable is invalid, or names no HTTP proxy") from None

    async def send(self, request: httpx2.Request, **options: Any) -> httpx2.Response:
        response, body = await super().send(request, **{**options, "stream": True}), bytearray()
        try:
            async for chunk in response.aiter_raw():
                body += chunk
                if len(body) > MAX_RESPONSE_BYTES:
                    raise _build_unusable_error(f"its answer has more than {MAX_RESPONSE_BYTES >> 10} KiB")
        finally:
            await response.aclose()
        headers = {"content-type": "application/jwt"} if _is_jwt(response) else {}
        return httpx2.Response(response.status_code, headers=headers, content=bytes(body), request=request)


async def fetch_authorization_url(settings: OidcSettings, ticket: LoginTicket) -> str:
    """Return the provider's login page for this ticket. Raises API error 6090 or 6091."""
    async with _connect(settings, ticket.redirect_uri) as (client, discovery):
        # A test asks for the password again, so that an administrator can try another account.
        options: dict[str, Any] = {"prompt": "login"} if ticket.is_test else {}
        return client.create_authorization_url(
            discovery.authorization_endpoint, ticket.state, ticket.verifier, nonce=ticket.nonce, **options
        )[0]


async def fetch_account(
    settings: OidcSettings, ticket: LoginTicket, code: str, timestamp: float
) -> ProviderAccount:
    """Redeem the code, and return the verified claims of its account. Raises API error 6090 or 6091."""
    async with _connect(settings, ticket.redirect_uri) as (client, discovery):
        tokens = await _redeem_code(client, discovery, ticket, code)
        keys = orjson.loads((await _get(client, discovery.jwks_uri)).content)
        claims = verify_id_token(tokens["id_token"], keys, settings, ticket.nonce, timestamp)
        if not discovery.userinfo_endpoint:
            return ProviderAccount(claims, {}, _get_refresh_token(tokens))
        userinfo = await _fetch_userinfo(client, discovery.userinfo_endpoint, tokens["access_token"], keys)
        if userinfo.get("sub") != claims["sub"]:
            raise Refused("userinfo describes another account than the ID token", REFUSED_CODE)
        return ProviderAccount(claims, userinfo, _get_refresh_token(tokens))


async def redeem_refresh_token(settings: OidcSettings, refresh_token: str) -> str | None:
    """Return the token for the next check, or None if the provider has ended the login or has disabled its user.

    Raises API error 6090 or 6091 if the provider gives no verdict. Source: RFC 6749, 5.2 and 6.
    """
    async with _connect(settings, None) as (client, discovery):
        client.scope = None  # the scopes of the login stay; a provider refuses those that it has not granted
        try:
            tokens = await client.refresh_token(discovery.token_endpoint, refresh_token=refresh_token)
        except OAuthError as error:
            if error.error in ("invalid_grant", "access_denied"):
                return None
            raise Refused(describe_provider_error(error.error, ""), REFUSED_CODE) from error
        if not isinstance(tokens.get("access_token"), str):
            raise _build_unusable_error("it sent no access token")
        return _get_refresh_token(tokens) or refresh_token


def _get_refresh_token(tokens: Claims) -> str:
    token = tokens.get("refresh_token")
    return (
        token if isinstance(token, str) and token.isascii() and len(token) <= MAX_REFRESH_TOKEN_CHARS else ""
    )


def describe_provider_error(code: object, description: object) -> str:
    """Return the refusal for an OAuth error of the provider."""
    return f"the provider refuses the login: {printable(f'{code} {description or str()}'.strip(), 200)}"


@asynccontextmanager
async def _connect(
    settings: OidcSettings, redirect_uri: str | None
) -> AsyncIterator[tuple[_BoundedClient, Discovery]]:
    try:
        async with (
            asyncio.timeout(TIMEOUT_S),
            _BoundedClient(
                settings.client_id,
                settings.client_secret or None,
                scope=settings.scopes,
                redirect_uri=redirect_uri,
                code_challenge_method="S256",  # Authlib leaves PKCE off without it
                verify=await asyncio.to_thread(_build_tls_context, settings.ca_certificates),
                timeout=None,
                trust_env=not _is_plain(settings.issuer),  # a proxy would read the secret in plain HTTP
                headers={"Accept-Encoding": "identity"},
            ) as client,
        ):
            discovery = await _discover(client, settings.issuer)
            methods = discovery.token_endpoint_auth_methods_supported
            if client.client_secret and methods is not None and "client_secret_basic" not in methods:
                client.token_endpoint_auth_method = "client_secret_post"
            yield client, discovery
    except TimeoutError as error:
        raise _build_unusable_error(f"it gives no answer within {TIMEOUT_S:g} seconds") from error
    except httpx2.HTTPStatusError as error:
        raise _build_unusable_error(
            f"status {error.response.status_code} at {error.request.url.path}"
        ) from error
    except (httpx2.HTTPError, httpx2.InvalidURL, OSError, ExceptionGroup) as error:
        raise _build_unusable_error(describe_failure(error)) from error
    except (ValueError, TypeError, OverflowError, RecursionError) as error:
        raise _build_unusable_error("its answer is not that of an OpenID Connect provider") from error


@lru_cache(maxsize=1)
def _build_tls_context(ca_certificates: str) -> ssl.SSLContext:
    """Return a context that trusts only these authorities, or those of the system if there are none."""
    return ssl.create_default_context(cadata=ca_certificates or None)


async def _discover(client: _BoundedClient, issuer: str) -> Discovery:
    response = await _get(client, f"{issuer.rstrip('/')}/.well-known/openid-configuration")
    discovery = decode_json(response.content, type=Discovery)
    if discovery.issuer != issuer:
        raise Refused(
            f"the issuer is wrong: the provider calls itself {printable(discovery.issuer)}", REFUSED_CODE
        )
    endpoints = [discovery.authorization_endpoint, discovery.token_endpoint, discovery.jwks_uri]
    for url in (*endpoints, discovery.userinfo_endpoint or issuer):
        if not is_protected_url(url, allows_loopback=_is_plain(issuer)):
            raise Refused(f"the provider names an address without https: {printable(url)}", REFUSED_CODE)
    return discovery


async def _redeem_code(
    client: _BoundedClient, discovery: Discovery, ticket: LoginTicket, code: str
) -> Claims:
    try:
        tokens = await client.fetch_token(
            discovery.token_endpoint,
            grant_type="authorization_code",
            code=code,
            code_verifier=ticket.verifier,
        )
    except OAuthError as error:
        if error.error == "invalid_grant":
            raise Refused("the provider refuses the code: it is used or too old", REFUSED_CODE) from error
        if error.error in ("invalid_client", "unauthorized_client"):
            raise Refused("the provider refuses the client: check its id and secret", REFUSED_CODE) from error
        # The description is left out, because it may quote the request with its secret.
        raise Refused(describe_provider_error(error.error, ""), REFUSED_CODE) from error
    if not all(isinstance(tokens.get(name), str) for name in ("id_token", "access_token")):
        raise Refused("the provider sent no ID token", REFUSED_CODE)
    return tokens


async def _fetch_userinfo(client: _BoundedClient, url: str, access_token: str, keys: Any) -> Claims:
    response = await _get(client, url, Authorization=f"Bearer {access_token}")
    if _is_jwt(response):
        return verify_signature(response.text, keys).claims
    return decode_json(response.content, type=dict[str, Any])


async def _get(client: _BoundedClient, url: str, **headers: str) -> httpx2.Response:
    return (await client.request("GET", url, withhold_token=True, headers=headers)).raise_for_status()


def _is_plain(issuer: str) -> bool:
    return issuer.lower().startswith("http:")


def _is_jwt(response: httpx2.Response) -> bool:
    return bool(response.headers.get("content-type", "").startswith("application/jwt"))


def _build_unusable_error(reason: str) -> Refused:
    return Refused(f"this node cannot use the provider: {printable(reason)}", UNREACHABLE_CODE)
