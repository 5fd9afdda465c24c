"""The commands that change the feed and the decisions. Both are shared files, which the master publishes."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

import msgspec
from msgspec.structs import replace

from garrison.coordination.dispatcher import handler
from garrison.core.errors import Refused, StoreError
from garrison.core.rpc import Acknowledged, encode
from garrison.filesync.manifest import MAX_FILE_BYTES
from garrison.vulnerabilities.decisions import (
    MAX_DECISIONS,
    DecisionFile,
    FindingDecision,
    find_superseded,
    stamp_decision,
)
from garrison.vulnerabilities.dependencies import VulnerabilityDependencies
from garrison.vulnerabilities.feed_policy import validate_replacement_feed
from garrison.vulnerabilities.findings.messages import FeedCheckRequest
from garrison.vulnerabilities.folder_store import DECISIONS, FEED, part_path
from garrison.vulnerabilities.process_client import FindingClient
from garrison.vulnerabilities.rpc import (
    PART_BYTES,
    ChangeDecisions,
    DecisionChange,
    FeedImport,
    ImportFeed,
    ListDecisions,
    PublishDecisions,
    PublishedFeed,
    PublishFeed,
    SendFeedChunk,
)


class VulnerabilityCommands:
    """The handlers on the asked node and on the master."""

    def __init__(self, deps: VulnerabilityDependencies, client: FindingClient) -> None:
        self._deps = deps
        self._client = client
        self._folder = deps.folder
        self._publishing = asyncio.Lock()

    @handler
    async def _append_upload_chunk(self, request: SendFeedChunk) -> Acknowledged:
        self._deps.require_trusted()
        await asyncio.to_thread(self._folder.append, request.upload, request.content, request.offset)
        return Acknowledged()

    @handler
    async def _import_feed(self, request: ImportFeed) -> FeedImport:
        deps, upload, parts = self._deps, self._folder.upload(request.upload), []
        deps.require_trusted()
        try:
            signer = request.signer or deps.config.signer
            present = self._current_feed(signer)
            trusted = signer or (present.signer if present else "")
            check = FeedCheckRequest(request.upload, deps.clock.now(), trusted)
            feed = await self._client.ask(check, PublishedFeed)
            order = PublishFeed(feed, signer, request.allows_older, asked_by=request.asked_by)
            validate_replacement_feed(present, order)  # so that a refused feed never reaches the engine
            with upload.open("rb") as file:
                while part := await asyncio.to_thread(file.read, PART_BYTES):
                    parts.append(await deps.shared.changes.put_content(part))
        finally:
            upload.unlink(missing_ok=True)
        done = await deps.dispatcher.call_master(replace(order, feed=replace(feed, parts=tuple(parts))))
        await deps.shared.wait_for_file(FEED, lambda _: self._folder.published() == done.feed)
        return done

    def _current_feed(self, signer: str) -> PublishedFeed | None:
        """Return the present feed. A damaged one counts as none if the caller names the key to trust."""
        try:
            return self._folder.published()
        except StoreError as error:
            if not signer:
                raise Refused(
                    f"{error}. The trusted key is lost with it: name it with --signer.", 1307
                ) from error
            return None

    @handler
    async def _publish_feed(self, request: PublishFeed) -> FeedImport:
        """The parts come first and the old ones go last, so that each step leaves a whole feed."""
        async with self._publishing:
            await self._wait_for_shared_files()
            present, changes = self._current_feed(request.signer), self._deps.shared.changes
            validate_replacement_feed(present, request)
            feed = present if present and present.digest == request.feed.digest else request.feed
            for digest in feed.parts:
                await changes.change_file(part_path(digest), digest, who=request.asked_by)
            await self._write(FEED, feed, request.asked_by)
            for path in self._folder.parts() - set(map(part_path, feed.parts)):
                await changes.change_file(path, None)
        return FeedImport(feed, is_new=feed is not present)

    @handler
    async def _list_decisions(self, request: ListDecisions) -> Sequence[FindingDecision]:
        return self._folder.decisions()

    @handler
    async def _decide(self, request: ChangeDecisions) -> DecisionChange:
        self._deps.require_trusted()
        done = await self._deps.dispatcher.call_master(PublishDecisions(request))
        await self._deps.shared.wait_for_file(DECISIONS, lambda here: here == done.digest)
        return done

    @handler
    async def _publish_decisions(self, request: PublishDecisions) -> DecisionChange:
        change = request.change
        async with self._publishing:
            await self._wait_for_shared_files()
            known = {decision.id: decision for decision in self._folder.decisions()}
            added = [
                stamp_decision(decision, change.asked_by, self._deps.clock.now()) for decision in change.add
            ]
            removed = [known.pop(change.remove)] if change.remove in known else []
            removed += [known.pop(old.id) for old in find_superseded(known.values(), added)]
            known |= {decision.id: decision for decision in added}
            file = DecisionFile(decisions=tuple(known.values()))
            if len(known) > MAX_DECISIONS or len(encode(file)) > MAX_FILE_BYTES // 2:
                raise Refused(
                    f"There is no room for {len(known)} decisions. Remove expired ones first.", 1307
                )
            return DecisionChange(added, removed, await self._write(DECISIONS, file, change.asked_by))

    async def _wait_for_shared_files(self) -> None:
        """A new master may not have written its predecessor's last change to its disk yet."""
        self._deps.dispatcher.require_master()
        await self._deps.shared.round()

    async def _write(self, path: str, value: object, who: str) -> str:
        digest = await self._deps.shared.changes.put_content(msgspec.json.format(encode(value)) + b"\n")
        await self._deps.shared.changes.change_file(path, digest, who=who)
        return digest
