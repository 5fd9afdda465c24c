"""The rule option `<alias>`: gives a product's own field the common name too. Pure.

    <alias name="srcip">src_ip, id.orig_h</alias>

The first listed field with a value fills the named field, unless that has a value already. This happens when the
rule's stateless conditions hold, so the rules below it see the common name.
Source: docs/decisions/031-rules-for-current-software.md.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence

from garrison.analysis.decoders.fields import add_dynamic
from garrison.analysis.event import STATIC_FIELDS, Event
from garrison.analysis.rules.conditions import Value, is_address, named

_NO_VALUE = frozenset({b"", b"-", b"null", b"N/A"})
_ADDRESS = re.compile(rb'\[?"?(?:(?:::ffff:)?(\d+\.[\d.]++)|([0-9A-Fa-f:]++))(?:$|[\]":%])')


def compile_alias(name: bytes, sources: Sequence[Value]) -> Callable[[Event], None]:
    """Return the function that fills the field `name`. `srcip` and `dstip` take valid addresses only."""
    word, present = name.decode("latin-1"), named(name)
    is_static, takes_address = word in STATIC_FIELDS, word in ("srcip", "dstip")

    def fill(event: Event) -> None:
        if present(event):
            return
        for source in sources:
            value = source(event)
            if value is not None and takes_address:
                value = bare_address(value)
            if value is None or value in _NO_VALUE:
                continue
            if is_static:
                event.static[word] = value
            else:
                add_dynamic(event, name, value)
            return

    return fill


def bare_address(text: bytes) -> bytes | None:
    """Return the address of `192.0.2.1:443`, `[::1]:443`, `::ffff:192.0.2.1` or `["192.0.2.1", ...]`; else None."""
    found = _ADDRESS.match(text)
    address = b"" if found is None else found[1] or found[2]
    return address if is_address(address) else None
