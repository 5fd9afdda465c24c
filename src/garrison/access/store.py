"""Stores the API's users, roles, policies and rules, and the key of its tokens, for the whole cluster.

    bucket `security`   `document`: the value of `model.Security`;  `keys`: the private key of the tokens (PEM)
                        `replaces`: digests of former keys;  `table`: the id of a restored table, see below
                        `newer`: the value of `newer_copy.NewerCopy`

The master creates missing entries, from its local copy if it has one. The key is created once. A node whose copy has
another key therefore knows that the engine lost its data. It keeps its copy until `garrison cluster recover` restores it,
or adds the digest of its key to `replaces`.

A node with the same key may have a newer copy than the one that filled the engine. `table` tells it so (see
`coordination.table_id`), and it keeps its copy in the same way. A table that was never restored has its key's digest as
its id.

Every change is a compare-and-set of the whole document. A random mark in the document lets its author recognize the
change when the engine's answer was lost. Each node keeps a copy on its disk (mode 0600) and uses it while the engine is
away.
"""

from __future__ import annotations

import asyncio
import hashlib
import json
import logging
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, TypeVar

from garrison.access import passwords, rights_table
from garrison.access.importing import import_users
from garrison.access.local_copy_store import SecurityCopy
from garrison.access.model import (
    MAX_BYTES,
    Security,
    TooManyItems,
    User,
    decode_security,
    encode_security,
    first_security,
)
from garrison.access.newer_copy import NewerCopy, decode_newer_copy, encode_newer_copy, newer_copy_of
from garrison.access.token import KeyPair, new_key_pair
from garrison.cluster.recovery.stores import NEWER_USERS_KEY
from garrison.cluster.rpc.recovery import ImportedUsers
from garrison.config.home import Home
from garrison.coordination.link import Bucket, BucketEntry, BucketWrite, CaughtUp, ClusterLink
from garrison.coordination.table_id import (
    TableCopy,
    TableId,
    encode_table_id,
    renew_table_id,
    stored_table_id,
    table_id_from_copy,
)
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import (
    ClusterDataLost,
    ClusterUnavailable,
    Conflict,
    CoordinationError,
    KeyTaken,
    PeerError,
    Refused,
    StoreError,
    WrongRevision,
)
from garrison.core.limits.rate import RateLimit
from garrison.core.tasks import Stop, TaskSet, follow, keep_running, pause

log = logging.getLogger(__name__)

BUCKET, DOCUMENT, KEYS, REPLACES, TABLE = "security", "document", "keys", "replaces", "table"
MAX_REPLACED = 100
"""Digests of former keys."""

CHANGE_WITHIN_S = 12.0
"""Time to wait for the engine."""

RETRY_S = 0.2

LOOKUPS_PER_S = 20
"""Lookups in the engine for tokens that this node does not know, which any caller can cause."""


_LOST = "the cluster engine lost the API's users, and this node keeps them: run garrison cluster recover"
_OUTDATED = (
    "another node has newer users of the API than the cluster engine: "
    "run garrison cluster recover, with --accept-loss if that node is gone"
)

R = TypeVar("R")


class SecurityStore:
    """The cluster's security data as this node reads and changes it. `is_master` is called each time."""

    def __init__(
        self,
        link: ClusterLink,
        root: Path,
        first_settings: Mapping[str, Any],
        clock: Clock,
        entropy: Entropy,
        is_master: Callable[[], bool],
        show_passwords: Callable[[dict[str, str]], None] = lambda new_passwords: None,
    ) -> None:
        """`first_settings` are those of `security.yaml`. `show_passwords` gets the passwords of a new cluster once, by
        user."""
        self._link = link
        self._files = SecurityCopy(Home(root).api_yaml.parent / "security")
        self._saved = Home(root).restored_users
        self._first_settings = first_settings
        self._clock = clock
        self._entropy = entropy
        self._is_master = is_master
        self._show_passwords = show_passwords
        self._current: tuple[Security, int] | None = None
        self._keys: KeyPair | None = None
        self.copy = TableCopy()
        """The origin of this node's data."""
        self._table = TableId()
        """The id of the engine's table when this node last found that it may follow it."""
        self._open: Bucket | None = None
        self._lookups = RateLimit(burst=LOOKUPS_PER_S, per_s=LOOKUPS_PER_S)
        self._copy_is_stale = asyncio.Event()
        self._is_lost = False
        self._are_first_passwords_stale = False
        self.is_loss_expected: Callable[[], bool] = lambda: False
        """True while this node fills a new engine, so that the log has no alarm."""
        self._newer: NewerCopy | None = None
        self.ready = asyncio.Event()
        """Set when this node has users and keys, from the engine or from its local copy."""

    # -- reading ------------------------------------------------------------------------------------------------

    def security(self) -> Security:
        """The present security data; error 4021 before this node has it."""
        if self._current is None:
            raise Refused("this node has not read the security configuration from the cluster yet", 4021)
        return self._current[0]

    def admitted_user(self, name: str) -> User | None:
        """The user of this name; None also when another node's newer copy has deleted or changed the user."""
        security = self.security()
        user = security.user_named(name)
        return user if user is None or self._newer is None or self._newer.confirms(security, user) else None

    def keys(self) -> KeyPair:
        """The key pair of the tokens; error 6003 before this node has it."""
        if self._keys is None:
            raise Refused("this node has not read the key of the tokens from the cluster yet", 6003)
        return self._keys

    async def refresh(self) -> bool:
        """Read the engine again. False when it is away or was read too often."""
        if not self._lookups.allows("engine", self._clock.monotonic()):
            return False
        try:
            bucket = await self._open_bucket()
            if not await self._has_our_data(bucket):
                return False
            for name in (KEYS, DOCUMENT):
                if (entry := await bucket.get(name)) is not None:
                    self._apply_entry(entry)
        except CoordinationError:
            return False
        return True

    # -- changing -----------------------------------------------------------------------------------------------

    async def change(self, make: Callable[[Security], tuple[Security, R]]) -> R:
        """Apply `make` to the present data and return its result after the new data is stored.

        `make` runs again when another change came first. The call waits briefly while the engine elects a leader, and
        then raises `ClusterUnavailable`.
        """
        until = self._clock.monotonic() + CHANGE_WITHIN_S
        mark = self._entropy.bytes(8).hex()
        outcome: R | None = None
        is_tried = False
        while True:
            try:
                bucket = await self._open_bucket()
                if not await self._has_our_data(bucket):
                    raise ClusterDataLost(self.alarm())
                if self._newer is not None:  # the recovery would undo the change
                    raise ClusterDataLost(_OUTDATED)
                entry = await bucket.get(DOCUMENT)
                if entry is None:
                    raise ClusterUnavailable("the security configuration has not been made yet")
                before = decode_security(entry.value)
                if is_tried and before.change == mark:
                    self._apply_entry(entry)
                    return outcome  # type: ignore[return-value]
                after, outcome = make(before)
                if after == before:
                    return outcome
                text = self._encode_within_limit(replace(after, change=mark))
                is_tried = True
                revision = await bucket.update(DOCUMENT, text, entry.revision)
                self._apply_entry(BucketEntry(key=DOCUMENT, value=text, revision=revision))
                return outcome
            except WrongRevision:
                continue
            except ClusterDataLost:
                raise
            except ClusterUnavailable:
                if self._clock.monotonic() >= until:
                    raise
                await self._clock.sleep(RETRY_S)

    def _encode_within_limit(self, security: Security) -> bytes:
        text = encode_security(security)
        if len(text) > MAX_BYTES:
            raise TooManyItems("there are too many users, roles and policies: delete some first", 1000)
        return text

    # -- backups ------------------------------------------------------------------------------------------------

    def export(self) -> bytes:
        """This node's document; empty before it has one."""
        return encode_security(self._current[0]) if self._current is not None else b""

    async def import_saved(self, *, is_tried: bool, is_replacing: bool) -> ImportedUsers:
        """Import the users that `garrison restore` left for this node; see `importing`. `StoreError` for a bad file."""
        try:
            saved = decode_security(await asyncio.to_thread(self._saved.read_bytes))
        except (OSError, PeerError) as error:
            raise StoreError(str(self._saved), str(error)) from error
        if is_tried and self._current is not None:
            return import_users(self.security(), saved, is_replacing=is_replacing)[1]
        outcome = await self.change(lambda present: import_users(present, saved, is_replacing=is_replacing))
        if outcome.users:
            log.info("Restored %d users of the API. They have the passwords of the backup.", outcome.users)
            if not outcome.kept:
                await asyncio.to_thread(self._files.drop_first_passwords)
        return outcome

    async def _import_pending_restore(self, stop: Stop) -> None:
        """Import the users of a restore that ran before the node's first start."""
        while not stop.is_set() and await asyncio.to_thread(self._saved.exists):
            await self.ready.wait()
            try:
                outcome = await self.import_saved(is_tried=False, is_replacing=False)
            except CoordinationError as error:
                log.warning("The users of the backup are not restored yet: %s", error)
                await pause(self._clock, CHANGE_WITHIN_S, stop)
                continue
            if outcome.differences:
                log.error(
                    "This cluster has users of its own, so those of the backup are left out: see garrison restore"
                )
            await asyncio.to_thread(self._saved.unlink, missing_ok=True)

    # -- following the engine -----------------------------------------------------------------------------------

    async def run(self, stop: Stop) -> None:
        """Follow the engine until `stop`. While this node is the master, it creates missing data."""
        if (saved := await asyncio.to_thread(self._files.load)) is not None:
            security, self._keys, copy = saved
            self.copy = (
                copy if copy.table.id else replace(copy, table=_first_table_id(self._keys.private_pem()))
            )
            self._current = (security, 0)
            self.ready.set()
        task_set = TaskSet("security")
        task_set.start(keep_running(self._clock, self._save_copies, stop, name="security view"), name="view")
        task_set.start(
            keep_running(self._clock, self._create_missing_as_master, stop, name="first security"),
            name="first",
        )
        task_set.start(
            keep_running(self._clock, self._import_pending_restore, stop, name="saved users"), name="saved"
        )
        try:
            await follow(self._clock, self._watch_table, stop, name="security data")
        finally:
            await task_set.end()
            if self._copy_is_stale.is_set():
                await self._save_copy()

    async def _watch_table(self, stop: Stop) -> None:
        async for change in (await self._open_bucket()).watch(stop, begins=self._watch_from_start):
            if isinstance(change, BucketEntry):
                if change.key in (KEYS, TABLE, NEWER_USERS_KEY) and not await self._has_our_data(
                    await self._open_bucket()
                ):
                    break
                self._apply_entry(change)
            elif not isinstance(change, CaughtUp):
                log.error("The engine's security data was deleted; this node keeps its copy")

    async def _watch_from_start(self) -> bool:
        """Forget the stored revision, because a new connection may lead to another engine with other revisions."""
        if not await self._has_our_data(await self._open_bucket()):
            return False
        if self._current is not None:
            self._current = (self._current[0], 0)
        return True

    async def _has_our_data(self, bucket: Bucket) -> bool:
        """False when the engine lost its data, and another node created new users or filled it from an older copy."""
        if (entry := await bucket.get(KEYS)) is None:
            return True
        table = await _read_table_id(bucket, entry)
        is_newer = False
        if self._keys is None:
            is_ours = True
        elif (own := _key_digest(self._keys.private_pem())) != _key_digest(entry.value):
            is_ours = own in _decode_digests(await bucket.get(REPLACES))
        else:
            is_ours = (
                self._current is None
                or table.is_continuation_of(self.copy)
                or await self._matches_stored_document(bucket)
            )
            is_newer = not is_ours
        if not is_ours and not self._is_lost and not self.is_loss_expected():
            log.critical("%s", _LOST)
        self._is_lost = not is_ours
        if is_ours:
            self._table = table
        await self._compare_copies(bucket, table, is_newer=is_newer)
        return is_ours

    async def _compare_copies(self, bucket: Bucket, table: TableId, *, is_newer: bool) -> None:
        """Read the note about a newer copy than the engine's. Write it when this node has the newest one."""
        entry = await bucket.get(NEWER_USERS_KEY)
        note = decode_newer_copy(entry.value) if entry is not None else None
        if note is not None and note.table != table.id:
            note = None
        if is_newer and (note is None or self.copy.is_newer_than(note.copy)):
            note = newer_copy_of(self.security(), self.copy, table.id)
            write = BucketWrite(
                key=NEWER_USERS_KEY, value=encode_newer_copy(note), revision=entry.revision if entry else 0
            )
            with suppress(Conflict, Refused):  # the next round compares again; a restricted node only reads
                await bucket.write([write])
        if note is not None and self._newer is None and not is_newer:
            log.critical("%s. Until then, users that differ there cannot log in.", _OUTDATED)
        self._newer = note

    async def _matches_stored_document(self, bucket: Bucket) -> bool:
        entry = await bucket.get(DOCUMENT)
        return entry is not None and decode_security(entry.value) == self.security()

    def alarm(self) -> str:
        """The reason why this node ignores the engine's data, and the remedy; empty when it does not."""
        return _LOST if self._is_lost else ""

    async def is_in_engine(self) -> bool:
        """True when the engine has users, and they continue this node's copy. False before that copy is loaded."""
        bucket = await self._open_bucket()
        return (
            self.ready.is_set()
            and await bucket.get(DOCUMENT) is not None
            and await self._has_our_data(bucket)
        )

    async def restore(self) -> None:
        """Write this node's users, roles and key to the engine, so that all other nodes take them."""
        bucket, entry = await self._open_bucket(), await (await self._open_bucket()).get(KEYS)
        if self._current is None or self._keys is None:
            raise ClusterUnavailable("this node has no users to restore")
        table = TableId()
        if entry is not None:
            await self._replace(bucket, _key_digest(entry.value))
            table = await _read_table_id(bucket, entry)
        writes = []
        for key, value in self._encode_entries(renew_table_id(table, [self.copy], self._entropy)).items():
            present = await bucket.get(key)
            writes.append(BucketWrite(key=key, value=value, revision=present.revision if present else 0))
        await bucket.write(writes)

    def _encode_entries(self, table: TableId) -> dict[str, bytes]:
        """This node's data as entries. They are written together, so that `table` always describes the document."""
        document = encode_security(self.security())
        return {TABLE: encode_table_id(table), KEYS: self.keys().private_pem(), DOCUMENT: document}

    async def give_up(self) -> None:
        """Accept the engine's users in place of this node's own."""
        bucket = await self._open_bucket()
        if self._keys is None or (entry := await bucket.get(KEYS)) is None:
            return
        if (own := _key_digest(self._keys.private_pem())) != _key_digest(entry.value):
            await self._replace(bucket, own)
        elif not (table := await _read_table_id(bucket, entry)).is_continuation_of(self.copy):
            await bucket.put(TABLE, encode_table_id(renew_table_id(table, [self.copy], self._entropy)))

    async def _replace(self, bucket: Bucket, digest: str) -> None:
        known = _decode_digests(await bucket.get(REPLACES))
        if digest not in known:
            await bucket.put(REPLACES, json.dumps([*known, digest][-MAX_REPLACED:]).encode())

    async def _open_bucket(self) -> Bucket:
        if self._open is None:
            self._open = await self._link.bucket(BUCKET)
        return self._open

    def _apply_entry(self, entry: BucketEntry) -> None:
        try:
            if entry.key == KEYS:
                former, self._keys = self._keys, KeyPair(entry.value)
                if former is not None and former.private_pem() != self._keys.private_pem():
                    self.copy = TableCopy(self._table)  # the document of this key follows
                    self._are_first_passwords_stale = True
            elif entry.key == DOCUMENT:
                if self._current is not None and self._current[1] >= entry.revision:
                    return
                self._current = (decode_security(entry.value), entry.revision)
                self.copy = TableCopy(self._table, entry.revision)
        except PeerError as error:
            log.error(
                "The engine's entry %s of the API's security is invalid and ignored: %s",
                entry.key,
                error.reason,
            )
            return
        self._copy_is_stale.set()
        if self._current is not None and self._keys is not None:
            self.ready.set()

    async def _create_missing_as_master(self, stop: Stop) -> None:
        while not stop.is_set():
            if self._is_master():
                try:
                    await self._create_key_and_document()
                    return
                except CoordinationError as error:
                    log.debug("the first security data was not created yet: %s", error)
            await pause(self._clock, 0.5, stop)

    async def _create_key_and_document(self) -> None:
        """Create the key and the document unless another node did."""
        bucket = await self._open_bucket()
        if await bucket.get(KEYS) is None:
            if self.ready.is_set():
                entries = self._encode_entries(table_id_from_copy(self.copy, self._entropy))
                with suppress(Conflict):
                    await bucket.write(
                        [BucketWrite(key=key, value=value, revision=0) for key, value in entries.items()]
                    )
            else:
                await self._create_if_absent(
                    bucket, KEYS, (await asyncio.to_thread(new_key_pair)).private_pem()
                )
        if not await self._has_our_data(bucket):
            return
        if await bucket.get(DOCUMENT) is None:
            if self._current is not None:
                await self._create_if_absent(bucket, DOCUMENT, encode_security(self._current[0]))
            else:
                await self._create_first_users(bucket)
        for name in (KEYS, DOCUMENT):
            if (entry := await bucket.get(name)) is not None:
                self._apply_entry(entry)

    async def _create_if_absent(self, bucket: Bucket, key: str, value: bytes) -> bool:
        try:
            await bucket.create(key, value)
        except KeyTaken:
            return False
        return True

    async def _create_first_users(self, bucket: Bucket) -> None:
        """Create the first users. Their passwords are on this disk first, so that no crash locks everybody out."""
        new_passwords = {
            name: passwords.make_password(self._entropy.bytes(24)) for name in rights_table.USERS
        }
        hashes = {
            name: await asyncio.to_thread(passwords.hash_password, password, self._entropy.bytes(16))
            for name, password in new_passwords.items()
        }
        path = await asyncio.to_thread(self._files.save_first_passwords, new_passwords)
        first = first_security(hashes)
        given = self._first_settings
        if given:
            first = replace(first, token_s=given["auth_token_exp_timeout"], mode=given["rbac_mode"].lower())
        if not await self._create_if_absent(bucket, DOCUMENT, encode_security(first)):
            await asyncio.to_thread(path.unlink, missing_ok=True)
            return
        log.info("The API's first users have random passwords: they are in %s on this node", path)
        self._show_passwords(new_passwords)

    # -- the local copy -----------------------------------------------------------------------------------------

    async def _save_copies(self, stop: Stop) -> None:
        while not stop.is_set():
            await self._copy_is_stale.wait()
            if not await self._save_copy():
                await pause(self._clock, 1.0, stop)

    async def _save_copy(self) -> bool:
        """False after a failure, which is logged."""
        self._copy_is_stale.clear()
        try:
            await asyncio.to_thread(
                self._files.save, self._current[0] if self._current else None, self.copy, self._keys
            )
            if self._are_first_passwords_stale:  # the users of another node have replaced those of this one
                self._are_first_passwords_stale = False
                with suppress(OSError):  # the file only misleads, and the copy is saved
                    await asyncio.to_thread(self._files.drop_first_passwords)
        except asyncio.CancelledError:
            self._copy_is_stale.set()  # the thread may not have written yet, so `run` saves again at its end
            raise
        except StoreError as error:
            self._copy_is_stale.set()
            log.error("The local copy of the API's security is not up to date: %s", error)
            return False
        return True


def _first_table_id(pem: bytes) -> TableId:
    return TableId(id=_key_digest(pem)[:32])


async def _read_table_id(bucket: Bucket, keys: BucketEntry) -> TableId:
    table = await stored_table_id(bucket, TABLE)
    return table if table.id else _first_table_id(keys.value)


def _key_digest(pem: bytes) -> str:
    return hashlib.sha256(pem.strip()).hexdigest()


def _decode_digests(entry: BucketEntry | None) -> list[str]:
    """The digests under `replaces`; an empty list when the entry is damaged."""
    try:
        values: Any = json.loads(entry.value) if entry is not None else []
    except (ValueError, RecursionError):
        return []
    return [digest for digest in values if isinstance(digest, str)] if isinstance(values, list) else []
