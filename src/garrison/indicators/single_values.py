"""The single values of analysts. They are the records of one feed, and of one more for each customer. All calls block."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from msgspec.structs import replace

from garrison.analysis.indicator_text import normalize
from garrison.core.decoding import decode_json
from garrison.core.log import printable
from garrison.core.rpc import encode
from garrison.indicators.chain_store import StoredTable
from garrison.indicators.entries import Entry
from garrison.indicators.exclusions import Exclusions
from garrison.indicators.model import MAX_SINGLE_VALUES, FeedError, FeedHead
from garrison.indicators.revision import RevisionBuilder, find_wide_networks
from garrison.web.answers.indicators import SingleValue

_EXCLUSIONS = Exclusions((), is_own=True)


def require_indicator(text: str) -> tuple[str, bytes]:
    """Return the kind and the normalized value of a text. Raises `FeedError` if it has none."""
    if (normalized := normalize(text)) is None:
        raise FeedError(f"'{printable(text, 80)}' is no address, network, domain, URL or hash")
    return normalized


def validate_single_value(item: SingleValue) -> SingleValue:
    """Return the item with its kind and normalized value. Raises `FeedError` if it must not be listed."""
    kind, value = require_indicator(item.value)
    reason = _EXCLUSIONS.find_reason(kind, value) or find_wide_networks([b"%b\t%b" % (kind.encode(), value)])
    if reason:
        raise FeedError(f"{value.decode()} cannot be listed: {reason}")
    return replace(item, kind=kind, value=value.decode())


def read_single_values(head: FeedHead, folder: Path, at: float) -> dict[str, SingleValue]:
    """Return the single values that have not expired, by value. Raises `StoreError`."""
    rows = StoredTable(head.records, folder, folder).rows.values()
    items = (decode_json(rest, type=SingleValue) for rest in rows)
    return {item.value: item for item in items if not 0 < item.expires <= at}


def stage_single_values(
    head: FeedHead, items: Iterable[SingleValue], folder: Path, staging: Path, at: int
) -> FeedHead:
    """Return the head of a feed with these values. Its new segments are in `staging`."""
    items = list(items)
    if len(items) > MAX_SINGLE_VALUES:
        raise FeedError(f"There are {MAX_SINGLE_VALUES:,} single values. Import a file for long lists.")
    records = StoredTable(head.records, folder, staging)
    rows = {f"record\t{item.value}".encode(): encode(item) for item in items}
    head = replace(head, records=records.write_chain(rows, records.list_changed_keys(rows)))
    entries = (
        Entry(
            item.value,
            item.kind,
            item.listed,
            item.expires,
            f"incident:{item.incident}" * bool(item.incident and not item.hides_incident),
        )
        for item in items
    )
    builder = RevisionBuilder(head, StoredTable(head.values, folder, staging), _EXCLUSIONS, at)
    return builder.build(entries, "list").head
