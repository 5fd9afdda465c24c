"""Encodes dataclasses as JSON records for the cluster's replicated tables, and decodes them. Pure.

The annotations of a dataclass give the types and limits of its fields. Unknown fields are ignored, so that two
releases work together.
"""

from __future__ import annotations

import json
from typing import Annotated, TypeVar

from msgspec import Meta, to_builtins

from garrison.core.rpc import Document, decode, validate_and_convert

T = TypeVar("T")

StoredName = Annotated[str, Meta(max_length=128)]
"""The name of a node or an account."""
Author = Annotated[str, Meta(max_length=300)]
"""The author of a change: a user account and its node."""


def encode_record(record: object, *, key_field: str = "") -> bytes:
    """Encode a dataclass as the JSON value of a table entry.

    The field named by `key_field` is omitted, because the entry's key holds it.
    """
    values = {name: value for name, value in to_builtins(record).items() if name != key_field}
    return json.dumps(values, separators=(",", ":")).encode()


def decode_record(value: bytes, record_type: type[T], **key_fields: object) -> T:
    """Decode a JSON value into the dataclass `record_type`, adding the fields in `key_fields`.

    Raises `PeerError` that names the invalid field.
    """
    return validate_and_convert(decode(value, Document) | key_fields, record_type)
