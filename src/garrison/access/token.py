"""API access tokens (JWS with ES512) and the key pair that signs them. Pure.

`stamp` is the digest of the data behind the token (`model.Security.token_validity_digest`). A token with an old stamp
is invalid.
Source: docs/protocol/http-api.md 1.3.
"""

from __future__ import annotations

import hmac
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from garrison.core.errors import PeerError

ISSUER, AUDIENCE, ALGORITHM = "wazuh", "Wazuh API REST", "ES512"
MAX_TOKEN_CHARS = 8192

MALFORMED_TOKEN_ERRORS = (ValueError, TypeError, LookupError, AttributeError, AssertionError, RecursionError)
"""Beside its own errors, joserfc raises all of these for JSON of an unexpected shape."""

MAX_CLOCK_DIFFERENCE_S = 60
"""Allowed difference between the clocks of two nodes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TokenClaims:
    """The claims of an API access token (JWT)."""

    user: str
    is_run_as: bool
    roles: tuple[int, ...]
    mode: str
    stamp: str
    since: int
    """Time of the log-in with the password, in seconds since 1970. Renewed tokens keep it."""
    context_digest: str = ""


class KeyPair:
    """Signs and verifies API tokens. `pem` is a private key on the curve P-521."""

    def __init__(self, pem: bytes) -> None:
        try:
            key = serialization.load_pem_private_key(pem, password=None)
        except (ValueError, TypeError) as error:
            raise PeerError("the key of the tokens is damaged") from error
        if not isinstance(key, ec.EllipticCurvePrivateKey) or key.curve.name != "secp521r1":
            raise PeerError("the key of the tokens is not on P-521")
        self._key = key
        self._public = key.public_key()
        self._seed = key.private_numbers().private_value.to_bytes(66)

    def derive_secret(self, purpose: str) -> bytes:
        """Return 32 secret bytes for this purpose, which are equal on all nodes that have this key."""
        return hmac.digest(self._seed, purpose.encode(), "sha256")

    def private_pem(self) -> bytes:
        """The private key as PEM."""
        return self._key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )

    def public_pem(self) -> bytes:
        """The public key as PEM, for other programs that check tokens."""
        return self._public.public_bytes(
            serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
        )

    def sign_token(self, claims: TokenClaims, issued_at: datetime, lifetime_s: int) -> str:
        """Return a signed JWT that is valid from `issued_at` for `lifetime_s` seconds."""
        from joserfc import jwk, jwt  # at the first login, because an idle node does not need it

        values: dict[str, Any] = {
            "iss": ISSUER,
            "aud": AUDIENCE,
            "nbf": int(issued_at.timestamp()),
            "exp": int(issued_at.timestamp()) + lifetime_s,
            "sub": claims.user,
            "run_as": claims.is_run_as,
            "rbac_roles": list(claims.roles),
            "rbac_mode": claims.mode,
            "stamp": claims.stamp,
            "since": claims.since,
        }
        if claims.is_run_as:
            values["hash_auth_context"] = claims.context_digest
        return jwt.encode({"alg": ALGORITHM}, values, jwk.ECKey.import_key(self._key), [ALGORITHM])

    def verify_token(self, token: str, current_time: datetime) -> TokenClaims:
        """Verify the token and return its claims.

        Raises `PeerError` with the reason if it is invalid, expired or not yet valid.
        """
        from joserfc import errors, jwk, jwt

        if len(token) > MAX_TOKEN_CHARS:
            raise PeerError("the token is too long")
        try:
            values = jwt.decode(token, jwk.ECKey.import_key(self._public), [ALGORITHM]).claims
            if (values["iss"], values["aud"]) != (ISSUER, AUDIENCE):
                raise ValueError("another issuer or audience")
        except (errors.JoseError, *MALFORMED_TOKEN_ERRORS) as error:
            raise PeerError("the token is malformed or not signed by this cluster") from error
        _require_within_validity_period(values, current_time)
        try:
            return TokenClaims(
                user=_require_claim(values, "sub", str),
                is_run_as=_require_claim(values, "run_as", bool),
                roles=tuple(int(role_id) for role_id in _require_claim(values, "rbac_roles", list)),
                mode=_require_claim(values, "rbac_mode", str),
                stamp=_require_claim(values, "stamp", str),
                since=_require_claim(values, "since", int),
                context_digest=str(values.get("hash_auth_context", "")),
            )
        except (ValueError, TypeError, KeyError) as error:
            raise PeerError("the token lacks a member") from error


def new_key_pair() -> KeyPair:
    """Generate a new ECDSA P-521 key pair for signing API tokens."""
    key = ec.generate_private_key(ec.SECP521R1())
    pem = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return KeyPair(pem)


def _require_within_validity_period(claims: dict[str, Any], current_time: datetime) -> None:
    begin, end = claims.get("nbf"), claims.get("exp")
    if not isinstance(begin, int | float) or not isinstance(end, int | float):
        raise PeerError("the token has no time")
    if current_time.timestamp() >= end:
        raise PeerError("the token has expired")
    if begin > (current_time + timedelta(seconds=MAX_CLOCK_DIFFERENCE_S)).timestamp():
        raise PeerError("the token is from the future: the clocks of the nodes differ")


def _require_claim(claims: dict[str, Any], name: str, expected_type: type) -> Any:
    value = claims[name]
    if type(value) is not expected_type:
        raise TypeError(name)
    return value
