"""Decodes untrusted JSON and MessagePack, with one error for all bad input: `ValueError`.

The libraries raise `RecursionError` for deep nesting, even in a member that the target type skips.
"""

from __future__ import annotations

import json
import threading
from collections.abc import Callable
from functools import lru_cache
from typing import Any, TypeVar, cast

import msgspec

Decoder = TypeVar("Decoder", bound=Callable[..., Any])

_PREPARING = threading.RLock()


@lru_cache(maxsize=4096)
def _prepare_type(target_type: Any) -> object:
    """Let msgspec 0.22 analyze a type, which is not safe in threads. The result keeps that analysis alive."""
    with _PREPARING:
        return msgspec.msgpack.Decoder(target_type)


def guard_depth(decode: Decoder) -> Decoder:
    """Return `decode`, but raising `msgspec.ValidationError`, a `ValueError`, for input that is nested too deeply."""

    def guarded(*arguments: Any, **options: Any) -> Any:
        if (target_type := arguments[1] if len(arguments) > 1 else options.get("type")) is not None:
            _prepare_type(target_type)
        try:
            return decode(*arguments, **options)
        except RecursionError:
            raise msgspec.ValidationError("it is nested too deeply") from None

    return cast(Decoder, guarded)


decode_json = guard_depth(msgspec.json.decode)
decode_msgpack = guard_depth(msgspec.msgpack.decode)
convert = guard_depth(msgspec.convert)
load_json = guard_depth(json.loads)
"""The standard decoder, which also reads lone surrogates, NaN and infinity."""
