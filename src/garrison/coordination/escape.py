"""Converts any text into one token of a NATS subject or key, and back. Pure.

    web-01      web-01
    a.b c       a=2Eb=20c
    001         001
    =           =3D

Letters, digits, `-` and `_` stay. Every other byte of the UTF-8 form becomes `=` and two upper-case hexadecimal
digits. So no text can become a wildcard, a separator or a second token.
"""

from __future__ import annotations

import re

from garrison.core.errors import PeerError

_PLAIN = frozenset(b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")
_TOKENS = {byte: f"={byte:02X}" for byte in range(256) if byte not in _PLAIN}
_BYTES = {b"%02X" % byte: bytes([byte]) for byte in range(256)}
_TOKEN = re.compile(r"(?:[A-Za-z0-9_-]|=[0-9A-F]{2})+")
_NEEDLESS = re.compile("|".join(f"={byte:02X}" for byte in sorted(_PLAIN)))


def escape(text: str) -> str:
    """Encode `text` as a single NATS subject token.

    Different texts give different tokens. An empty text gives an empty token, which NATS rejects.
    """
    return text.encode("utf-8", "surrogatepass").decode("latin-1").translate(_TOKENS)


def unescape(token: str) -> str:
    """Decode a NATS subject token that `escape` produced. Raises `PeerError` for an invalid token."""
    if not _TOKEN.fullmatch(token):
        raise PeerError("not an escaped token")
    if "=" not in token:
        return token
    if _NEEDLESS.search(token):
        raise PeerError("a token with needless escapes")
    plain, *escaped = token.encode("ascii").split(b"=")
    raw = plain + b"".join([_BYTES[part[:2]] + part[2:] for part in escaped])
    try:
        return raw.decode("utf-8", "surrogatepass")
    except UnicodeDecodeError as error:
        raise PeerError("an escaped token that is not UTF-8") from error
