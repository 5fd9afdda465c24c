"""The link of a node that holds the cluster's key: tables, files, subjects and calls of the cluster engine.

See `garrison.coordination.link.ClusterLink` for the interface and `connection` for the connection.
"""

from __future__ import annotations

import asyncio
import logging
import re
from collections import deque
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

import nats.errors
from nats.aio.msg import Msg
from nats.js.api import StreamInfo

from garrison.coordination import calls
from garrison.coordination.bucket_store import EngineBucket
from garrison.coordination.call_server import Gateway
from garrison.coordination.connection import EngineConnection
from garrison.coordination.escape import escape, unescape
from garrison.coordination.file_store import EngineFiles
from garrison.coordination.leader_choice import LeaderChoice
from garrison.coordination.link import Answer, Bucket, FileStore, check_size
from garrison.coordination.session import EngineSession
from garrison.core.errors import ClusterUnavailable, CoordinationError, NodeUnavailable, PeerError
from garrison.core.log import printable
from garrison.core.tasks import Stop, first_of

log = logging.getLogger(__name__)

MAX_QUEUED = 4096
"""Messages of a subscription that wait for their reader; the oldest is dropped."""

_TOPIC = "topic."
"""Prefix of all published subjects, so that none collides with a subject of the engine or of a call."""

_NAME = re.compile(r"[A-Za-z0-9_-]{1,64}")


@dataclass(frozen=True, slots=True, kw_only=True)
class StreamState:
    """A table or file store of the engine.

    `replicas` is the wanted number of members that keep it. `keepers` has each node whose member keeps it; True when that
    copy is complete and online.
    """

    name: str
    replicas: int
    keepers: Mapping[str, bool]


class EngineLink(EngineConnection):
    """The connection with its operations."""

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
        """Calls that this node refused: unknown commands, and too many at a time."""
        return self._calls.refused

    # -- tables and files ----------------------------------------------------------------------------

    async def bucket(self, name: str, *, ttl_s: float | None = None) -> Bucket:
        if (bucket := self._buckets.get(name)) is None:
            bucket = EngineBucket(self, _validate_name(name), ttl_s, self.replicas)
            await bucket.ready()
            bucket = self._buckets.setdefault(name, bucket)
        return bucket

    async def files(self, name: str) -> FileStore:
        if (files := self._stores.get(name)) is None:
            files = EngineFiles(self, _validate_name(name), self.replicas)
            await files.ready()
            files = self._stores.setdefault(name, files)
        return files

    async def replicas_of(self, bucket: str) -> dict[str, int]:
        """The number of entries that each member lacks of the bucket, by node; -1 for a member that is away.

        Empty in a cluster with one member.
        """
        session = self.session()
        with session.operation(f"reading the replicas of {bucket}"):
            info = await session.streams.stream_info(f"KV_{_validate_name(bucket)}")
        if info.cluster is None:
            return {}
        lags = {_decode_node_name(info.cluster.leader or ""): 0} if info.cluster.leader else {}
        for peer in info.cluster.replicas or []:
            if peer.name:
                lags[_decode_node_name(peer.name)] = -1 if peer.offline else int(peer.lag or 0)
        return lags

    async def streams(self) -> tuple[StreamState, ...]:
        """All tables and file stores of the engine."""
        session = self.session()
        with session.operation("listing the engine's streams"):
            infos = await session.streams.streams_info()
        return tuple(_to_stream_state(info) for info in infos)

    async def replicate(self, stream: str, replicas: int) -> None:
        """Sets the number of members that keep the stream; the engine chooses the members."""
        session = self.session()
        with session.operation(f"changing the replicas of {stream}"):
            info = await session.streams.stream_info(stream)
            await session.streams.update_stream(info.config.evolve(num_replicas=replicas))

    async def transfer_leadership(self, bucket: str) -> None:
        if len(self._members) < 3:
            return
        session, stream = self.session(), f"KV_{_validate_name(bucket)}"
        with session.operation(f"moving the leader of {bucket}"):
            began = self._clock.monotonic()
            cluster = (await session.streams.stream_info(stream)).cluster
            if cluster is None or not cluster.leader:
                return
            self._leader_choice.record(cluster.leader, self._clock.monotonic() - began)
            followers = [peer.name for peer in cluster.replicas or () if peer.name and peer.current]
            successor = self._leader_choice.choose_successor(cluster.leader, followers)
            if successor is None:
                return
            await session.move_leader(stream, to=successor)
        log.debug("Another member leads %s from now on", bucket)

    # -- subjects ------------------------------------------------------------------------------------

    async def publish(self, subject: str, data: bytes) -> None:
        check_size(data)
        session = self.session()
        with session.operation(f"publishing on {subject}"):
            await session.client.publish(_TOPIC + subject, data)

    async def subscribe(self, subject: str, stop: Stop) -> AsyncIterator[tuple[str, bytes]]:
        queue: deque[tuple[str, bytes]] = deque(maxlen=MAX_QUEUED)
        arrived = asyncio.Event()

        async def take(message: Msg) -> None:
            self.dropped_messages += len(queue) == MAX_QUEUED
            queue.append((message.subject.removeprefix(_TOPIC), message.data))
            arrived.set()

        while await self.wait_session(stop):
            try:
                session = self.session()
                with session.operation(f"subscribing to {subject}"):
                    subscription = await session.client.subscribe(_TOPIC + subject, cb=take)
                try:
                    while not (stop.is_set() or (session.lost.is_set() and not queue)):
                        if queue:
                            yield queue.popleft()
                            continue
                        arrived.clear()
                        await first_of(arrived.wait(), session.lost.wait(), stop.wait())
                finally:
                    if not session.lost.is_set():
                        await _unsubscribe(subscription)
            except ClusterUnavailable as error:
                log.debug("Subscription to %s: %s", subject, error)
            await self.pause_before_retry(stop)

    # -- calls ---------------------------------------------------------------------------------------

    async def call(self, node: str, command: str, data: bytes, timeout_s: float) -> bytes:
        check_size(data)
        session = self.session()
        with session.operation(f"calling {command}"):
            try:
                try:
                    subject = calls.call_subject(node, command)
                    message = await self._request(session, subject, data, timeout_s)
                except nats.errors.NoRespondersError:
                    subject = calls.restricted_call_subject(node, command)
                    message = await self._request(session, subject, data, timeout_s)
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

    async def _request(self, session: EngineSession, subject: str, data: bytes, timeout_s: float) -> Msg:
        return await session.wait_for(session.client.request(subject, data, timeout=timeout_s), timeout_s + 1)

    def serve(self, command: str, answer: Answer) -> None:
        self._calls.answers[command] = answer

    def open_gateway(self, gateway: Gateway) -> None:
        """Answers requests of restricted nodes from the next session on. Called before `run`."""
        self._calls.gateway = gateway


def _to_stream_state(info: StreamInfo) -> StreamState:
    keepers: dict[str, bool] = {}
    if info.cluster is not None:
        if info.cluster.leader:
            keepers[_decode_node_name(info.cluster.leader)] = True
        for peer in info.cluster.replicas or []:
            keepers[_decode_node_name(peer.name or "")] = bool(peer.current) and not peer.offline
    return StreamState(name=info.config.name or "", replicas=info.config.num_replicas or 1, keepers=keepers)


def _decode_node_name(server: str) -> str:
    try:
        return unescape(server)
    except PeerError:
        return server


async def _unsubscribe(subscription: Any) -> None:
    try:
        await subscription.unsubscribe()
    except (nats.errors.Error, OSError):
        pass  # the subscription ended with the session


def _validate_name(name: str) -> str:
    if not _NAME.fullmatch(name):
        raise CoordinationError("a bucket's name has 1 to 64 letters, digits, _ or -")
    return name
