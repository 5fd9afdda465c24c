"""The cluster link of a node that holds the cluster key: key-value buckets, file stores, publish/subscribe and RPC over
NATS JetStream.

See `garrison.coordination.link.ClusterLink` for the interface and `connection` for the connection.
"""

from __future__ import annotations

import asyncio
import json
import logging
import re
from collections import deque
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

import nats.errors
import nats.js.errors
from nats.aio.msg import Msg
from nats.js.api import StreamInfo

from garrison.coordination import calls
from garrison.coordination.bucket_store import EngineBucket
from garrison.coordination.call_server import Gateway
from garrison.coordination.connection import EngineConnection
from garrison.coordination.escape import escape, unescape
from garrison.coordination.file_store import EngineFiles
from garrison.coordination.leader_choice import LeaderChoice
from garrison.coordination.link import Answer, Bucket, FileStore, require_within_max_value_size
from garrison.coordination.nats.conf import HEALTH_SUBJECT
from garrison.coordination.session import EngineSession
from garrison.core.errors import ClusterUnavailable, CoordinationError, NodeUnavailable, PeerError
from garrison.core.log import printable
from garrison.core.tasks import Stop, wait_for_first

log = logging.getLogger(__name__)

MAX_QUEUED = 4096
"""The maximum number of unread messages per subscription. Beyond it, the oldest message is dropped."""

HEALTH_TIMEOUT_S = 2.0

_TOPIC = "topic."
"""Prefix of all published subjects, so that none collides with a subject of the engine or of a call."""

_NAME = re.compile(r"[A-Za-z0-9_-]{1,64}")


@dataclass(frozen=True, slots=True, kw_only=True)
class StreamState:
    """The replication state of one JetStream stream, which stores a bucket or a file store.

    `replicas` is the configured number of replicas. `keepers` maps each node with a replica to True if that replica is
    complete and online.
    """

    name: str
    replicas: int
    keepers: Mapping[str, bool]


class EngineLink(EngineConnection):
    """Implements `ClusterLink` over a direct NATS JetStream connection: buckets, file stores, publish/subscribe and
    RPC.
    """

    @cached_property
    def _buckets(self) -> dict[str, EngineBucket]:
        return {}

    @cached_property
    def _stores(self) -> dict[str, EngineFiles]:
        return {}

    @cached_property
    def _leader_choice(self) -> LeaderChoice:
        return LeaderChoice(escape(self.node_name))

    @property
    def refused_calls(self) -> int:
        """The number of RPC calls that this node refused because of an unknown command or a concurrency limit."""
        return self._calls.refused_count

    # -- tables and files ----------------------------------------------------------------------------

    async def open_bucket(self, name: str, *, ttl_s: float | None = None) -> Bucket:
        if (bucket := self._buckets.get(name)) is None:
            bucket = EngineBucket(self, _validate_bucket_or_store_name(name), ttl_s, self.replicas)
            await bucket.ensure_stream()
            bucket = self._buckets.setdefault(name, bucket)
        return bucket

    async def has_bucket(self, name: str) -> bool:
        """Return True if the bucket exists. Unlike `open_bucket`, this creates nothing."""
        session = self.require_session()
        with session.translate_errors(f"looking for {name}"):
            try:
                await session.streams.stream_info(f"KV_{_validate_bucket_or_store_name(name)}")
            except nats.js.errors.NotFoundError:
                return False
        return True

    async def open_file_store(self, name: str) -> FileStore:
        if (files := self._stores.get(name)) is None:
            files = EngineFiles(self, _validate_bucket_or_store_name(name), self.replicas)
            await files.ensure_stream()
            files = self._stores.setdefault(name, files)
        return files

    async def get_replica_lags(self, bucket: str) -> dict[str, int]:
        """Return how many entries each replica of the bucket lags behind the JetStream leader, by node name.

        An offline replica has the value -1.

        The result is empty if the cluster has only one member.
        """
        session = self.require_session()
        with session.translate_errors(f"reading the replicas of {bucket}"):
            info = await session.streams.stream_info(f"KV_{_validate_bucket_or_store_name(bucket)}")
        if info.cluster is None:
            return {}
        lags = {_decode_node_name(info.cluster.leader or ""): 0} if info.cluster.leader else {}
        for peer in info.cluster.replicas or []:
            if peer.name:
                lags[_decode_node_name(peer.name)] = -1 if peer.offline else int(peer.lag or 0)
        return lags

    async def has_own_member_stopped_storing(self) -> bool:
        """Return True if this node's member reports that it stores nothing more, until its restart."""
        session = self.require_session()
        request = {"server_name": escape(self.node_name), "exact_match": True, "details": True}
        with session.translate_errors("reading the health of the engine"):
            response = await session.client.request(
                HEALTH_SUBJECT, json.dumps(request).encode(), HEALTH_TIMEOUT_S
            )
        return b"write error" in response.data or b"JetStream not enabled" in response.data

    async def list_streams(self) -> tuple[StreamState, ...]:
        """Return the replication state of all JetStream streams in the cluster engine."""
        session = self.require_session()
        with session.translate_errors("listing the engine's streams"):
            infos = await session.streams.streams_info()
        return tuple(_to_stream_state(info) for info in infos)

    async def set_replica_count(self, stream: str, replicas: int) -> None:
        """Set the number of replicas of a JetStream stream. JetStream chooses the members that hold them."""
        session = self.require_session()
        with session.translate_errors(f"changing the replicas of {stream}"):
            info = await session.streams.stream_info(stream)
            await session.streams.update_stream(info.config.evolve(num_replicas=replicas))

    async def transfer_leadership(self, bucket: str) -> None:
        if len(self._members) < 3:
            return
        session, stream = self.require_session(), f"KV_{_validate_bucket_or_store_name(bucket)}"
        with session.translate_errors(f"moving the leader of {bucket}"):
            began = self._clock.monotonic()
            cluster = (await session.streams.stream_info(stream)).cluster
            if cluster is None or not cluster.leader:
                return
            self._leader_choice.record_round_trip(cluster.leader, self._clock.monotonic() - began)
            followers = [peer.name for peer in cluster.replicas or () if peer.name and peer.current]
            successor = self._leader_choice.choose_successor(cluster.leader, followers)
            if successor is None:
                return
            await session.move_stream_leader(stream, to=successor)
        log.debug("Another member leads %s from now on", bucket)

    # -- subjects ------------------------------------------------------------------------------------

    async def publish(self, subject: str, data: bytes) -> None:
        require_within_max_value_size(data)
        session = self.require_session()
        with session.translate_errors(f"publishing on {subject}"):
            await session.client.publish(_TOPIC + subject, data)

    async def subscribe(self, subject: str, stop: Stop) -> AsyncIterator[tuple[str, bytes]]:
        queue: deque[tuple[str, bytes]] = deque(maxlen=MAX_QUEUED)
        arrived = asyncio.Event()

        async def enqueue_message(message: Msg) -> None:
            self.dropped_messages += len(queue) == MAX_QUEUED
            queue.append((message.subject.removeprefix(_TOPIC), message.data))
            arrived.set()

        while await self.wait_until_connected(stop):
            try:
                session = self.require_session()
                with session.translate_errors(f"subscribing to {subject}"):
                    subscription = await session.client.subscribe(_TOPIC + subject, cb=enqueue_message)
                try:
                    while not (stop.is_set() or (session.lost.is_set() and not queue)):
                        if queue:
                            yield queue.popleft()
                            continue
                        arrived.clear()
                        await wait_for_first(arrived.wait(), session.lost.wait(), stop.wait())
                finally:
                    if not session.lost.is_set():
                        await _unsubscribe(subscription)
            except ClusterUnavailable as error:
                log.debug("Subscription to %s: %s", subject, error)
            await self.pause_before_retry(stop)

    # -- calls ---------------------------------------------------------------------------------------

    async def call(self, node: str, command: str, data: bytes, timeout_s: float) -> bytes:
        require_within_max_value_size(data)
        session = self.require_session()
        with session.translate_errors(f"calling {command}"):
            try:
                try:
                    subject = calls.call_subject(node, command)
                    message = await self._send_nats_request(session, subject, data, timeout_s)
                except nats.errors.NoRespondersError:
                    subject = calls.restricted_call_subject(node, command)
                    message = await self._send_nats_request(session, subject, data, timeout_s)
            except nats.errors.NoRespondersError as error:
                raise NodeUnavailable(f"node {printable(node)} is not there") from error
            except nats.errors.TimeoutError as error:
                if session.lost.is_set():
                    raise
                raise NodeUnavailable(
                    f"node {printable(node)} did not answer within {timeout_s} s"
                ) from error
        try:
            return calls.decode_reply(message.data)
        except PeerError as error:
            raise CoordinationError(
                f"node {printable(node)} sent an invalid answer: {error.reason}"
            ) from error

    async def _send_nats_request(
        self, session: EngineSession, subject: str, data: bytes, timeout_s: float
    ) -> Msg:
        return await session.wait_unless_disconnected(
            session.client.request(subject, data, timeout=timeout_s), timeout_s + 1
        )

    def register_handler(self, command: str, handler: Answer) -> None:
        self._calls.handlers[command] = handler

    def set_gateway_handler(self, gateway: Gateway) -> None:
        """Set the handler for requests from restricted nodes.

        The handler is used from the next NATS connection on, so call this method before `run`.
        """
        self._calls.gateway = gateway


def _to_stream_state(info: StreamInfo) -> StreamState:
    keepers: dict[str, bool] = {}
    if info.cluster is not None:
        if info.cluster.leader:
            keepers[_decode_node_name(info.cluster.leader)] = True
        for peer in info.cluster.replicas or []:
            keepers[_decode_node_name(peer.name or "")] = bool(peer.current) and not peer.offline
    return StreamState(name=info.config.name or "", replicas=info.config.num_replicas or 1, keepers=keepers)


def _decode_node_name(nats_server_name: str) -> str:
    try:
        return unescape(nats_server_name)
    except PeerError:
        return nats_server_name


async def _unsubscribe(subscription: Any) -> None:
    try:
        await subscription.unsubscribe()
    except (nats.errors.Error, OSError):
        pass  # the subscription ended with the session


def _validate_bucket_or_store_name(name: str) -> str:
    if not _NAME.fullmatch(name):
        raise CoordinationError("a bucket's name has 1 to 64 letters, digits, _ or -")
    return name
