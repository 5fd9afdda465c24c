"""The child process that fetches one update of a feed and stages its segments.

A large feed thus never holds the node's interpreter, and its memory is free again afterwards.
"""

from __future__ import annotations

import asyncio
import gc
import resource
import zipfile
import zlib
from pathlib import Path

from msgspec.structs import replace

from garrison.analysis.feed_reader import Chain
from garrison.core.decoding import decode_json
from garrison.core.errors import StoreError
from garrison.core.log import printable
from garrison.core.process import begin_child
from garrison.core.rpc import decode, encode
from garrison.indicators.chain_store import StoredTable
from garrison.indicators.entries import Record
from garrison.indicators.exclusions import Exclusions
from garrison.indicators.model import FeedError
from garrison.indicators.revision import Revision, RevisionBuilder
from garrison.indicators.rpc import UpdateOrder
from garrison.indicators.source_client import Fetched, SourceReader
from garrison.web.download_client import make_client

MAX_MEMORY_BYTES = 2 << 30
_RECORD = b"record\t"


def _open_table(order: UpdateOrder, chain: Chain) -> StoredTable:
    """Return a stored table. A forced update starts from an empty one if a segment is damaged, and so repairs it."""
    folder, staging = Path(order.folder), Path(order.staging)
    try:
        return StoredTable(chain, folder, staging)
    except StoreError as error:
        if not order.is_forced:
            raise FeedError(f"its stored values are damaged ({error}); --force reads it anew") from error
        return StoredTable(Chain(), folder, staging)


async def build_revision(order: UpdateOrder) -> Revision:
    """Return the next revision of a feed. Raises `FeedError`, `StoreError`, and the errors of damaged archives."""
    head, stored_records = order.head, _open_table(order, order.head.records)
    position = "" if order.is_forced else head.position
    records = {
        key.removeprefix(_RECORD).decode(): decode_json(rest, type=Record)
        for key, rest in stored_records.rows.items()
        if not order.is_forced
    }
    client = await make_client(order.proxy or None, order.proxy_credentials, head.settings.ca_certificates)
    async with client:
        source = SourceReader(head.settings, order.secret, client)
        fetched: Fetched | None
        if order.file:
            fetched = await source.read_file(source.unpack(Path(order.file).read_bytes()))
        elif (fetched := await source.fetch(position, records)) is None:
            return Revision(head)
    rows = {_RECORD + key.encode(): encode(record) for key, record in fetched.records.items()}
    chain = stored_records.write_chain(rows, stored_records.list_changed_keys(rows)) if rows else Chain()
    builder = RevisionBuilder(
        replace(head, records=chain, position=fetched.position),
        _open_table(order, head.values),
        Exclusions(order.own_networks, is_own=head.settings.is_own),
        order.at,
        order.secret.hide,
    )
    return builder.build(fetched.entries, fetched.format)


def run_order(order: UpdateOrder) -> Revision | str:
    """Return the next revision, or the reason why the feed cannot be read."""
    try:
        return asyncio.run(build_revision(order))
    except FeedError as error:
        reason = error.message
    except StoreError as error:
        reason = error.reason
    except MemoryError:
        reason = f"it needs more than {MAX_MEMORY_BYTES >> 20} MiB of memory"
    except RecursionError:
        reason = "its JSON is nested too deeply"
    except (OSError, EOFError, zlib.error, zipfile.BadZipFile, RuntimeError) as error:
        reason = f"it is cut or cannot be read ({error})"
    return printable(order.secret.hide(reason), 300)


if __name__ == "__main__":
    gc.disable()  # the process ends after one order, and the collector would scan millions of rows
    resource.setrlimit(resource.RLIMIT_DATA, (MAX_MEMORY_BYTES, MAX_MEMORY_BYTES))
    parent = begin_child()
    parent.send(encode(run_order(decode(next(iter(parent)), UpdateOrder))))
