"""The list of blocks in 16 parts, and the rules by which orders and reports change a part. Pure.

An order and its report can reach the list through different nodes, and so in either order. A report never creates a
block, so an agent cannot fill the list.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from hashlib import blake2b
from typing import Annotated, NamedTuple

from msgspec import Meta, Struct
from msgspec.structs import replace

from garrison.core.log import printable
from garrison.core.rpc import Count, Name, decode, encode
from garrison.web.answers.blocks import State
from garrison.wire.blocks import ISOLATION, MAX_REASON_CHARS, BlockReport, Reason, Target, Word

PARTS = "0123456789abcdef"
"""The keys of the parts. The first digit of a block's id names its part."""

MAX_BLOCKS_PER_PART = 500
"""A full part drops failed blocks, then those of rules, then those of people, and isolations last. Within each kind,
the host with the most blocks loses its oldest ones.
"""

MAX_NAMED_HOSTS = 200
"""Maximum number of hosts for which a part counts dropped blocks. Further ones are counted under ANY_HOST."""
ANY_HOST = "*"

KEEP_FAILED_S = 86_400
"""A failed block is listed at most this long. So is the count of dropped blocks that have no end."""
KEEP_ENDED_S = 60
"""An ended block stays hidden for this long, because a report about a new order may follow."""

MAX_ENDED = 100
"""Early ends that a part remembers. A merge with an older part may list an earlier one again."""

Time = Annotated[float, Meta(ge=0, le=1 << 34)]


class Host(Struct, frozen=True, array_like=True):
    """An agent, or agent 000 with the name of its node."""

    agent_id: Annotated[str, Meta(pattern=r"\A[0-9]{3,8}\Z")]
    node: Name = ""


class Block(Struct, frozen=True, omit_defaults=True):
    """One block on one host. `ends_at` is 0 if it has no end. `ordered_at` is the time of the latest order."""

    host: Host
    target: Target
    response: Word
    started_at: Time
    ordered_at: Time
    ends_at: Time
    rule_id: Count = 0
    user: Name = ""
    incident: Count = 0
    state: State = "unconfirmed"
    reason: Reason = ""
    reported_at: Time = 0.0

    def is_over(self, now: float) -> bool:
        """Return True if the list no longer needs this block."""
        keep_s = {"failed": KEEP_FAILED_S, "ended": KEEP_ENDED_S}.get(self.state)
        return 0 < self.ends_at <= now or bool(
            keep_s and max(self.ordered_at, self.reported_at) + keep_s < now
        )


class HostReport(Struct, frozen=True):
    """A report with its host, and the time at which a node received it."""

    host: Host
    report: BlockReport
    at: Time


class Dropped(Struct, frozen=True, array_like=True):
    """A number of dropped blocks, and the time by which they have ended."""

    count: Count
    until: Time


class Part(Struct, frozen=True):
    """The blocks by id, and the dropped ones by agent id."""

    blocks: dict[str, Block] = {}
    dropped: dict[str, Dropped] = {}
    ended: dict[str, Time] = {}
    """The ends of the latest blocks that ended before their time, by id."""


class Changed(NamedTuple):
    """A changed part, the reports that found no block in it, and the blocks that it dropped."""

    part: Part
    unmatched: list[HostReport]
    dropped: list[Block]


def derive_block_id(host: Host, target: Target) -> str:
    """Return the id of a block. All orders of one action against one subject on one host share it."""
    text = "\0".join((host.agent_id, host.node, target.action, target.subject))
    return blake2b(text.encode(errors="replace"), digest_size=8).hexdigest()


def change_part(
    part: Part,
    orders: Iterable[Block],
    reports: Iterable[HostReport],
    now: float,
    lost: Dropped | None = None,
) -> Changed:
    """Return the part after these orders and reports. `lost` counts orders that a node had no room for."""
    blocks = {block_id: block for block_id, block in part.blocks.items() if not block.is_over(now)}
    for order in orders:
        block_id = derive_block_id(order.host, order.target)
        blocks[block_id] = _apply_order(blocks.get(block_id), order)
    unmatched, ended = [], dict(part.ended)
    for said in reports:
        if block := blocks.get(block_id := derive_block_id(said.host, said.report.target)):
            blocks[block_id] = _apply_report(block, said)
            ended.pop(block_id, None)
            if said.report.state == "ended":
                ended[block_id] = max(block.ordered_at, said.at)
        elif said.report.state != "ended":
            unmatched.append(said)
    excess = [blocks.pop(block_id) for block_id in _choose_excess(blocks)]
    excess = [block for block in excess if block.state != "ended"]
    dropped = {host: entry for host, entry in part.dropped.items() if entry.until > now}
    losses = [(block.host.agent_id, Dropped(1, block.ends_at or now + KEEP_FAILED_S)) for block in excess]
    for host, loss in [*losses, *([(ANY_HOST, lost)] if lost else [])]:
        name = host if host in dropped or len(dropped) < MAX_NAMED_HOSTS else ANY_HOST
        before = dropped.get(name, Dropped(0, 0))
        dropped[name] = Dropped(before.count + loss.count, max(before.until, loss.until))
    return Changed(Part(blocks, dropped, dict([*ended.items()][-MAX_ENDED:])), unmatched, excess)


def merge_encoded_parts(older: bytes, newer: bytes) -> bytes:
    """Return a part with the blocks of both, except those that one of them has ended. Raises `PeerError`."""
    one, other = decode(older, Part), decode(newer, Part)
    blocks = _drop_ended(other, one)
    for block_id, block in _drop_ended(one, other).items():
        later = blocks.setdefault(block_id, block)
        if later.state == "failed" or (later.state == "unconfirmed" and later is not block):
            blocks[block_id] = _apply_order(block, later)
    return encode(
        change_part(Part(blocks, one.dropped | other.dropped, one.ended | other.ended), (), (), 0).part
    )


def _drop_ended(part: Part, other: Part) -> dict[str, Block]:
    return {key: block for key, block in part.blocks.items() if block.ordered_at > other.ended.get(key, -1)}


def _apply_order(block: Block | None, order: Block) -> Block:
    if block is None:
        return order
    is_active = block.state not in ("failed", "ended")
    if order.state == "failed":  # it did not reach the host, so a former block holds
        return block if is_active else order
    if is_active and order.target.action != ISOLATION:  # the longest timeout counts
        ends_at = block.ends_at and order.ends_at and max(block.ends_at, order.ends_at)
        # A rule that repeats the order of a person does not hide that person.
        origin = block if block.user and not order.user else order
        order = replace(origin, started_at=block.started_at, ordered_at=order.ordered_at, ends_at=ends_at)
    if block.reported_at > order.ordered_at:  # the report was faster
        ends_at = block.ends_at if block.state == "done" else order.ends_at
        return replace(
            order, state=block.state, reason=block.reason, reported_at=block.reported_at, ends_at=ends_at
        )
    return replace(order, state="unconfirmed", reason="")


def _apply_report(block: Block, said: HostReport) -> Block:
    report = said.report
    if report.state == "started" and block.state in ("done", "failed"):
        return block  # Garrison's agent writes the log too
    reason = printable(report.reason, None).encode("ascii", "replace")[:MAX_REASON_CHARS].decode()
    ends_at = block.ends_at if report.state != "done" else report.lasts_s and said.at + report.lasts_s
    return replace(block, state=report.state, reason=reason, reported_at=said.at, ends_at=ends_at)


def _choose_excess(blocks: dict[str, Block]) -> list[str]:
    if len(blocks) <= MAX_BLOCKS_PER_PART:
        return []
    newer_on_host: Counter[Host] = Counter()
    ranks = []
    for block_id, block in sorted(blocks.items(), key=lambda item: -item[1].ordered_at):
        newer_on_host[block.host] += 1
        is_void, is_block = block.state in ("failed", "ended"), block.target.action != ISOLATION
        ranks.append(
            (is_void, is_block, not block.user, newer_on_host[block.host], -block.ordered_at, block_id)
        )
    return [rank[-1] for rank in sorted(ranks)[MAX_BLOCKS_PER_PART:]]
