"""The answer to a call between nodes. Pure.

    0
    | kind | rest ...

`kind` is `+` (the answer follows), `-` (refused: JSON with `code` and `text`) or `!` (failed: text). A request does
not name its sender, because every node that reaches the engine holds the cluster's key.
"""

from __future__ import annotations

from msgspec import Struct

from garrison.coordination.escape import escape
from garrison.core.errors import CoordinationError, PeerError, Refused
from garrison.core.log import printable
from garrison.core.rpc import decode, encode

_MAX_TEXT = 2000
"""Characters of a refusal."""


class CallRefusal(Struct, frozen=True, forbid_unknown_fields=True):
    """A `Refused` on its way to the caller."""

    code: int
    text: str


def call_subject(node: str, command: str) -> str:
    """The subject for calls of `command` at `node`."""
    if not node or not command:
        raise CoordinationError("a call needs a node and a command")
    return f"node.{escape(node)}.{escape(command)}"


def restricted_call_subject(node: str, command: str) -> str:
    """The same subject for a restricted node."""
    return f"issued.{escape(node)}.{escape(command)}"


def encode_answer(data: bytes) -> bytes:
    """The envelope of an answer."""
    return b"+" + data


def encode_refusal(refusal: Refused) -> bytes:
    """The envelope of a refusal."""
    return b"-" + encode(CallRefusal(refusal.code, refusal.message[:_MAX_TEXT]))


def encode_failure(text: str) -> bytes:
    """The envelope of a failure. `text` must not describe the inside of this node."""
    return b"!" + text.encode()


def decode_reply(envelope: bytes) -> bytes:
    """The answer. Raises the `Refused` or the `CoordinationError` of the envelope, or `PeerError`."""
    kind, rest = envelope[:1], envelope[1:]
    if kind == b"+":
        return rest
    if kind == b"!":
        raise CoordinationError(f"the other node failed: {printable(rest)}")
    if kind != b"-":
        raise PeerError("an answer of unknown kind")
    refusal = decode(rest, CallRefusal)
    lines = refusal.text[:_MAX_TEXT].split("\n")  # a refusal may list faults, one a line
    raise Refused("\n".join(printable(line, _MAX_TEXT) for line in lines), refusal.code)
