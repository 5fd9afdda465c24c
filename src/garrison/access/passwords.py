"""Passwords of the API's users: rules for new ones, and their hashes. Pure.

Hashes have the format `scrypt$14$8$1$<salt>$<digest>` (cost as a power of two, block size, parallelism; base64).
Source: docs/protocol/http-api.md 1.3.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import string

from garrison.core.errors import Refused

MIN_CHARS, MAX_CHARS = 8, 64
COST, BLOCK, PARALLEL = 14, 8, 1
DIGEST_BYTES = 32
MAX_COST = 18
"""Highest accepted cost of a stored hash."""


_CHARACTERS = (string.ascii_lowercase, string.ascii_uppercase, string.digits, ".*+?-_")


def check_new_password(password: str) -> None:
    """Check a new password. Errors 5009 (length) and 5007 (characters)."""
    if not MIN_CHARS <= len(password) <= MAX_CHARS:
        raise Refused(f"the password must have {MIN_CHARS} to {MAX_CHARS} characters", 5009)
    kinds = (str.islower, str.isupper, str.isdigit, lambda sign: not sign.isalnum())
    if not all(any(kind(sign) for sign in password) for kind in kinds):
        raise Refused("the password needs a lower-case and an upper-case letter, a digit and a symbol", 5007)


def make_password(random: bytes) -> str:
    """A valid password of 24 characters from 24 random bytes; about 120 bits."""
    every = "".join(_CHARACTERS)
    signs = [every[byte % len(every)] for byte in random[:20]]
    signs += [kind[byte % len(kind)] for kind, byte in zip(_CHARACTERS, random[20:24], strict=True)]
    return "".join(signs)


def hash_password(password: str, salt: bytes) -> str:
    """The hash of a password. It takes about 50 ms of a core and 16 MiB."""
    digest = _scrypt(password, salt, COST, BLOCK, PARALLEL)
    return f"scrypt${COST}${BLOCK}${PARALLEL}${_encode_base64(salt)}${_encode_base64(digest)}"


def matches(password: str, stored: str) -> bool:
    """True when the hash belongs to this password; False also for a damaged hash. The comparison takes constant time."""
    try:
        kind, cost, block, parallel, salt, digest = stored.split("$")
        numbers = int(cost), int(block), int(parallel)
        if kind != "scrypt" or not 1 <= numbers[0] <= MAX_COST or numbers[1] * numbers[2] > 64:
            return False
        wanted = base64.b64decode(digest, validate=True)
        computed_hash = _scrypt(password, base64.b64decode(salt, validate=True), *numbers)
    except (ValueError, TypeError):
        return False
    return hmac.compare_digest(computed_hash, wanted)


UNKNOWN_USER_HASH = "scrypt$14$8$1$bm9ib2R5LW5vYm9keQ==$" + base64.b64encode(bytes(DIGEST_BYTES)).decode()
"""The hash for unknown users. Without it, a faster answer would reveal which users exist."""


def _scrypt(password: str, salt: bytes, cost: int, block: int, parallel: int) -> bytes:
    return hashlib.scrypt(
        password.encode("utf-8", "surrogatepass"),
        salt=salt,
        n=1 << cost,
        r=block,
        p=parallel,
        maxmem=256 * block * (1 << cost) + (1 << 20),
        dklen=DIGEST_BYTES,
    )


def _encode_base64(data: bytes) -> str:
    return base64.b64encode(data).decode()
