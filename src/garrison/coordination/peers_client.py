"""Lists the members that the engine counts, and removes one for good.

A lost member counts for the majority until it is removed. Both requests need the engine's system account, which
accepts only a certificate with `MEMBERSHIP_NAME`. A node with the cluster's key issues itself one and deletes it
afterwards.
"""

from __future__ import annotations

import asyncio
import json
import tempfile
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from garrison.coordination.escape import unescape
from garrison.coordination.identity.certificates import (
    MEMBERSHIP_NAME,
    Authority,
    IdentityFiles,
    issue_leaf,
    write_identity,
)
from garrison.coordination.nats.conf import MEMBER_LEAVES, MEMBERS_ASKED
from garrison.coordination.session import EngineSession, Unreachable, client_context, open_session
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import ClusterUnavailable, CoordinationError, PeerError

ANSWER_WITHIN_S = 5.0

SILENT_AFTER_NS = 10 * 10**9
"""Silence after which a member counts as offline, because the engine may have missed its shutdown."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CountedPeer:
    """A member that the engine counts. `node` is empty when its name is unknown, because it was not seen since a
    restart."""

    id: str
    node: str
    is_online: bool


def decode_peers(text: bytes) -> tuple[CountedPeer, ...]:
    """The members from the answer of their leader; `PeerError` for anything else."""
    try:
        group = json.loads(text)["data"]["meta_cluster"]
        own = CountedPeer(id=str(group["peer"]), node=_decode_node_name(group["leader"]), is_online=True)
        others = group.get("replicas") or []
        return (own, *(_decode_peer(peer_fields) for peer_fields in others))
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        raise PeerError("the engine does not list its members") from error


def _decode_peer(values: Mapping[str, Any]) -> CountedPeer:
    is_silent = int(values.get("active", 0)) > SILENT_AFTER_NS
    return CountedPeer(
        id=str(values["peer"]),
        node=_decode_node_name(values.get("name")),
        is_online=not (values.get("offline", False) or is_silent),
    )


def _decode_node_name(server: object) -> str:
    """The node of a server's name; empty for any other name."""
    try:
        return unescape(server) if isinstance(server, str) else ""
    except PeerError:
        return ""


class EnginePeers:
    """Requests to one member. `member` is `host:port`, `authority` signs the certificate, `files` name the trusted
    ones."""

    def __init__(self, node_name: str, clock: Clock, entropy: Entropy, folder: Path) -> None:
        """`folder` holds the certificate while it is used."""
        self._node_name = node_name
        self._clock = clock
        self._entropy = entropy
        self._folder = folder

    async def all(self, member: str, authority: Authority, files: IdentityFiles) -> tuple[CountedPeer, ...]:
        """All members that count."""
        async with self._open_session(member, authority, files) as session:
            answer = await self._send_request(session, MEMBERS_ASKED, {"leader_only": True})
        try:
            return decode_peers(answer)
        except PeerError as error:
            raise CoordinationError(f"asking for the members: {error.reason}") from error

    async def remove_peer(
        self, peer: CountedPeer, member: str, authority: Authority, files: IdentityFiles
    ) -> None:
        """Removes a member that does not run any more. The other members keep its data."""
        async with self._open_session(member, authority, files) as session:
            answer = await self._send_request(session, MEMBER_LEAVES, {"peer": "", "peer_id": peer.id})
        try:
            done = json.loads(answer).get("success") is True
        except (ValueError, AttributeError):
            done = False
        if not done:
            raise CoordinationError(f"the engine did not remove the member {peer.node or peer.id}")

    async def _send_request(self, session: EngineSession, subject: str, request: Mapping[str, Any]) -> bytes:
        with session.operation(f"asking {subject}"):
            message = await session.client.request(
                subject, json.dumps(request).encode(), timeout=ANSWER_WITHIN_S
            )
        return bytes(message.data)

    @asynccontextmanager
    async def _open_session(
        self, member: str, authority: Authority, files: IdentityFiles
    ) -> AsyncIterator[EngineSession]:
        context = await asyncio.to_thread(self._build_tls_context, authority, files)
        try:
            session = await open_session(member, self._node_name, context, self._clock)
        except Unreachable as error:
            raise ClusterUnavailable(f"asking for the members: {member}: {error}") from error
        try:
            yield session
        finally:
            await session.close()

    def _build_tls_context(self, authority: Authority, files: IdentityFiles) -> Any:
        leaf = issue_leaf(authority, self._node_name, "membership", (), self._entropy, user=MEMBERSHIP_NAME)
        with tempfile.TemporaryDirectory(dir=self._folder, prefix="membership.") as folder:
            trusted = files.authority.read_bytes()
            return client_context(write_identity(Path(folder), trusted, b"", leaf))
