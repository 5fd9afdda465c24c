"""The checks of an ID token, each with its own refusal. Pure. Source: OpenID Connect Core 1.0, 3.1.3.7."""

from __future__ import annotations

from typing import Any

from authlib.oidc.core import CodeIDToken
from joserfc import jwt
from joserfc.errors import ClaimError, ExpiredTokenError, JoseError, UnsupportedAlgorithmError
from joserfc.jwk import KeySet
from joserfc.jws import JWSRegistry

from garrison.access.oidc import REFUSED_CODE, Claims, OidcSettings
from garrison.access.token import MALFORMED_TOKEN_ERRORS, MAX_CLOCK_DIFFERENCE_S
from garrison.core.errors import Refused

ALGORITHMS = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512")
"""Only signatures with a public key count. The provider's own list could name `none` or a shared secret."""

MAX_HEADER_BYTES = 16 << 10
"""A header may hold the provider's certificates. The library allows only 512 bytes."""

_PUBLIC_KEY_MEMBERS = ("kty", "kid", "use", "key_ops", "alg", "n", "e", "crv", "x", "y")
_FROM_THE_FUTURE = "the ID token is not valid yet: check the clocks of the node and the provider"
_OTHER_AUDIENCE = "the audience of the ID token is wrong: it is meant for another client"
_REASONS_BY_CLAIM = {
    "iss": "the issuer of the ID token is wrong",
    "aud": _OTHER_AUDIENCE,
    "azp": _OTHER_AUDIENCE,
    "nonce": "the nonce of the ID token is wrong: it belongs to another login",
}
_MALFORMED = (JoseError, *MALFORMED_TOKEN_ERRORS)


def verify_signature(text: str, keys: Any) -> jwt.Token:
    """Return the content of a token that one of the provider's `keys` has signed. Raises API error 6090 otherwise."""
    try:
        registry = JWSRegistry(algorithms=list(ALGORITHMS), strict_check_header=False)
        registry.max_header_length = MAX_HEADER_BYTES
        return jwt.decode(
            text, lambda token: _import_keys(keys, token.headers().get("kid")), registry=registry
        )
    except UnsupportedAlgorithmError as error:
        raise Refused("the token has no signature with a public key: choose RS256", REFUSED_CODE) from error
    except _MALFORMED as error:
        raise Refused("the signature of the token matches no key of the provider", REFUSED_CODE) from error


def _import_keys(keys: Any, key_id: object) -> KeySet:
    """Return the public keys that may have this id.

    An unusable key of another id must not stop the login. Private parts are dropped, because their check takes seconds.
    """
    candidates: list[Any] = [
        {name: key[name] for name in _PUBLIC_KEY_MEMBERS if name in key}
        for key in keys["keys"]
        if key_id is None or key.get("kid") in (None, key_id)
    ]
    return KeySet.import_key_set({"keys": candidates})


def verify_id_token(text: str, keys: Any, settings: OidcSettings, nonce: str, timestamp: float) -> Claims:
    """Return the claims of an ID token for this client and this login. Raises API error 6090 otherwise."""
    token = verify_signature(text, keys)
    claims = CodeIDToken(
        token.claims,
        token.header,
        {"iss": {"essential": True, "value": settings.issuer}, "sub": {"essential": True}},
        {"nonce": nonce, "client_id": settings.client_id},
    )
    try:
        claims.validate(int(timestamp), MAX_CLOCK_DIFFERENCE_S)
    except ExpiredTokenError as error:
        raise Refused(
            "the ID token has expired: check the clocks of the node and the provider", REFUSED_CODE
        ) from error
    except ClaimError as error:
        raise Refused(_explain_claim(error.claim, token.claims), REFUSED_CODE) from error
    except _MALFORMED as error:
        raise Refused("the ID token is malformed", REFUSED_CODE) from error
    return token.claims


def _explain_claim(name: str, claims: Claims) -> str:
    if name in ("iat", "nbf") and isinstance(claims.get(name), int | float):
        return _FROM_THE_FUTURE
    return _REASONS_BY_CLAIM.get(name, f"the claim {name} of the ID token is missing or invalid")
