"""Stores files under their SHA-256 digest in the NATS object store (NATS ADR-20); see `object_client`."""

from __future__ import annotations

import asyncio
import hashlib
import re
from base64 import urlsafe_b64encode

import nats.js.errors
from nats.js.api import DiscardPolicy, ObjectInfo, ObjectMetaOptions, StorageType, StreamConfig
from nats.js.object_store import ObjectStore

from garrison.coordination.connection import EngineConnection
from garrison.coordination.link import MAX_FILE_BYTES
from garrison.coordination.object_client import CHUNK_BYTES, ObjectReader, ObjectWriter
from garrison.coordination.session import EngineSession
from garrison.coordination.stream_writer import store_messages
from garrison.coordination.transfer import ENGINE, Transfer
from garrison.core.errors import ContentMissing, CoordinationError
from garrison.core.rpc import encode

_EMPTY_DIGEST = hashlib.sha256().hexdigest()
_DIGEST = re.compile(r"[0-9a-f]{64}")


def build_stream_config(name: str, replicas: int) -> StreamConfig:
    """Return the configuration of the JetStream stream that stores the file store `name`."""
    return StreamConfig(
        name=f"OBJ_{name}",
        subjects=[f"$O.{name}.C.>", f"$O.{name}.M.>"],
        max_bytes=-1,
        max_msgs=-1,
        max_consumers=-1,
        discard=DiscardPolicy.NEW,
        storage=StorageType.FILE,
        num_replicas=replicas,
        allow_rollup_hdrs=True,
        allow_direct=False,
    )


class EngineFiles:
    """A content-addressed file store in the NATS object store. Implements `garrison.coordination.link.FileStore`."""

    def __init__(self, connection: EngineConnection, name: str, replicas: int) -> None:
        self._connection = connection
        self._name = name
        self._config = build_stream_config(name, replicas)
        self._stream = str(self._config.name)
        self._lock = asyncio.Lock()
        self._ensured_in_session: EngineSession | None = None

    async def ensure_stream(self) -> EngineSession:
        """Create the file store's JetStream stream if needed (checked once per session), and return the current
        session.
        """
        session = self._connection.require_session()
        async with self._lock:
            if self._ensured_in_session is not session:
                await session.ensure_stream(self._config)
                self._ensured_in_session = session
        return session

    def _open_object_store(self, session: EngineSession) -> ObjectStore:
        return ObjectStore(name=self._name, stream=self._stream, js=session.streams)

    async def put(self, content: bytes) -> str:
        if len(content) > MAX_FILE_BYTES:
            raise CoordinationError(f"{len(content)} bytes are more than {MAX_FILE_BYTES}")
        hashed, size = hashlib.sha256(content), len(content)
        digest, session = hashed.hexdigest(), await self.ensure_stream()
        existing = await self._get_object_info(session, digest)
        if existing is not None and existing.size == size:
            return digest
        nuid = session.client.new_inbox().rpartition(".")[2]
        writer = ObjectWriter(self._connection, self._stream, self._chunk_subject(nuid), content)
        try:
            await self._connection.transfers.run(
                self._build_object_transfer(digest, writer, size, CHUNK_BYTES)
            )
            session = self._connection.require_session()
            with session.translate_errors(f"storing a file in {self._name}"):
                chunks = await writer.verify_and_count_chunks(session)
        except BaseException:
            await writer.delete_uploaded_chunks()
            raise
        description = ObjectInfo(
            name=digest,
            bucket=self._name,
            nuid=nuid,
            size=size,
            chunks=chunks,
            digest=f"SHA-256={urlsafe_b64encode(hashed.digest()).decode()}",
            options=ObjectMetaOptions(max_chunk_size=CHUNK_BYTES),
        )
        subject = f"$O.{self._name}.M.{urlsafe_b64encode(digest.encode()).decode()}"
        with session.translate_errors(f"storing a file in {self._name}"):
            await store_messages(session, [(subject, encode(description.as_dict()), {"Nats-Rollup": "sub"})])
        return digest

    async def get(self, digest: str) -> bytes:
        transfers = self._connection.transfers
        with transfers.recording_failures(digest):
            description = await self._get_object_info(await self.ensure_stream(), digest)
            if description is None:
                raise ContentMissing(f"no file with digest {digest}")
            size = description.size or 0
            chunk_bytes = description.options.max_chunk_size if description.options else 0
            if not chunk_bytes or chunk_bytes < 0 or not str(description.nuid).isalnum():
                raise CoordinationError(f"the file {digest} has a damaged description")
            if not size and digest == _EMPTY_DIGEST:
                return b""
            subject = self._chunk_subject(str(description.nuid))
            reader = ObjectReader(self._connection, self._stream, subject, size, chunk_bytes)
            transfer = self._build_object_transfer(digest, reader, size, chunk_bytes)
            transfer.sha256 = digest
            try:
                return await transfers.download(transfer)
            finally:
                await reader.close()

    def _build_object_transfer(
        self, digest: str, endpoint: ObjectReader | ObjectWriter, size: int, chunk_bytes: int
    ) -> Transfer:
        return Transfer(
            name=digest,
            peer=ENGINE,
            move=endpoint.move,
            prepare=endpoint.prepare,
            size_bytes=size,
            max_bytes=MAX_FILE_BYTES,
            unit_bytes=chunk_bytes,
        )

    def _chunk_subject(self, nuid: str) -> str:
        return f"$O.{self._name}.C.{nuid}"

    async def _get_object_info(self, session: EngineSession, digest: str) -> ObjectInfo | None:
        with session.translate_errors(f"reading from {self._name}"):
            try:
                return await self._open_object_store(session).get_info(_validate_digest(digest))
            except nats.js.errors.NotFoundError:
                return None

    async def delete(self, digest: str) -> None:
        session = await self.ensure_stream()
        with session.translate_errors(f"deleting a file from {self._name}"):
            try:
                await self._open_object_store(session).delete(_validate_digest(digest))
            except nats.js.errors.NotFoundError:
                pass


def _validate_digest(digest: str) -> str:
    if not _DIGEST.fullmatch(digest):
        raise CoordinationError("not a SHA-256 digest")
    return digest
