"""Records in the tables of the cluster: dataclasses as JSON. Pure.

The annotations of a dataclass give the types and limits of its members. Unknown members are ignored, so that two
releases work together.
"""

from __future__ import annotations

import json
from typing import Annotated, TypeVar

from msgspec import Meta, to_builtins

from garrison.core.rpc import Document, convert, decode

T = TypeVar("T")

StoredName = Annotated[str, Meta(max_length=128)]
"""The name of a node or an account."""
Author = Annotated[str, Meta(max_length=300)]
"""An account and its node."""


def encode_record(record: object, *, key: str = "") -> bytes:
    """Return the value of an entry. It leaves out the member `key`, because the entry's key holds it."""
    values = {name: value for name, value in to_builtins(record).items() if name != key}
    return json.dumps(values, separators=(",", ":")).encode()


def decode_record(value: bytes, kind: type[T], **from_key: object) -> T:
    """Return the record, with the members `from_key`. `PeerError` names the member that does not fit."""
    return convert(decode(value, Document) | from_key, kind)
