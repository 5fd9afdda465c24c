"""A replicated log in the cluster engine: numbered entries, of which the oldest are dropped.

    stream  LOG_<name>     subject  log.<name>     description  a random id, new after the engine lost its data

The first entry creates the stream. Readers keep their own position, and read from the stream's leader.
"""

from __future__ import annotations

from datetime import datetime
from typing import NamedTuple

import nats.js.errors
from nats.js.api import StorageType, StreamConfig

from garrison.coordination.connection import EngineConnection
from garrison.coordination.link import require_within_max_value_size
from garrison.coordination.session import MESSAGE_ABSENT
from garrison.coordination.stream_writer import store_messages
from garrison.coordination.transfer import ENGINE
from garrison.coordination.transfer_window import MIN_CHUNK_BYTES
from garrison.core.entropy import Entropy
from garrison.core.errors import ClusterUnavailable

MAX_LOG_BYTES, MAX_AGE_S = 512 << 20, 3 * 86400.0
"""Size and age beyond which the engine drops the oldest entries."""


class LogSpan(NamedTuple):
    """The ID of a replicated log, and the sequence numbers of its first and last entry.

    The default value means that the log does not exist.
    """

    id: str = ""
    first: int = 1
    last: int = 0


class EngineLog:
    """A replicated append-only log in a JetStream stream.

    All methods raise `CoordinationError` while the cluster engine is unavailable.
    """

    def __init__(self, connection: EngineConnection, name: str, entropy: Entropy) -> None:
        self._connection = connection
        self._stream, self._subject = f"LOG_{name}", f"log.{name}"
        self._entropy = entropy
        self._is_stream_confirmed = False
        self._expected_entry_bytes = MIN_CHUNK_BYTES
        """The expected size of the next entry, from the recent ones."""

    async def get_sequence_range(self) -> LogSpan:
        """Return the log's ID and the sequence numbers of its first and last retained entry."""
        session = self._connection.require_session()
        with session.translate_errors(f"reading {self._stream}"):
            try:
                info = await session.streams.stream_info(self._stream)
            except nats.js.errors.NotFoundError:
                return LogSpan()
        if info.cluster is not None and info.cluster.replicas and not info.cluster.leader:
            raise ClusterUnavailable(f"{self._stream} has no leader")
        return LogSpan(info.config.description or "?", max(1, info.state.first_seq), info.state.last_seq)

    async def read(self, sequence: int) -> tuple[datetime, bytes] | None:
        """Return the timestamp and the content of the log entry with this sequence number.

        Return None if the log has no such entry.
        """
        async with self._connection.transfers.reserve_window(ENGINE, self._expected_entry_bytes) as timeout_s:
            session = self._connection.require_session()
            with session.translate_errors(f"reading {self._stream}"):
                try:
                    message = await session.client.jetstream(timeout=timeout_s).get_msg(
                        self._stream, sequence
                    )
                except nats.js.errors.NotFoundError as error:
                    if error.err_code != MESSAGE_ABSENT:
                        raise
                    return None
        assert message.time is not None
        self._expected_entry_bytes = max(
            len(message.data or b""), self._expected_entry_bytes * 7 // 8, MIN_CHUNK_BYTES
        )
        return message.time, message.data or b""

    async def append(self, entry: bytes) -> int:
        """Append an entry and return its sequence number once a majority of replicas has stored it.

        After an error, the entry may still be in the log.
        """
        require_within_max_value_size(entry)
        session = self._connection.require_session()
        is_stream_confirmed, self._is_stream_confirmed = self._is_stream_confirmed, False
        with session.translate_errors(f"writing to {self._stream}"):
            if not is_stream_confirmed and not (await self.get_sequence_range()).id:
                # fails if another node was faster
                await session.streams.add_stream(self._build_stream_config())
            sequence = await store_messages(session, [(self._subject, entry, {})])
        self._is_stream_confirmed = True
        return sequence

    def _build_stream_config(self) -> StreamConfig:
        return StreamConfig(
            name=self._stream,
            description=self._entropy.bytes(8).hex(),
            subjects=[self._subject],
            max_age=MAX_AGE_S,
            max_bytes=MAX_LOG_BYTES,
            storage=StorageType.FILE,
            num_replicas=self._connection.replicas,
        )
