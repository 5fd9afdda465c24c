"""The status of an agent, and the rule that decides between two reports about it. Pure.

Each report belongs to a session: one connection of the agent to a node. Each session has an epoch, one higher than
that of the session before. The report with the higher epoch counts. So a late report of the agent's former node never
overrides a new one, whatever the clocks of the nodes show.

Two nodes that start a session without knowing of each other use the same epoch. The report that the engine has first
stays, until the agent sends something in the other session.

Times in a status are for people. Durations of silence come from monotonic clocks.

Source: docs/protocol/agent-channel.md 4.3, 4.6.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable
from dataclasses import fields
from typing import Annotated, Any, Literal, cast, get_args

import msgspec
from msgspec import Meta, Struct
from msgspec.structs import replace

from garrison.core.errors import PeerError
from garrison.wire.keepalive import Keepalive

State = Literal["never_connected", "pending", "active", "disconnected"]

SEEN_EVERY_S = 1.0
"""Time between two batches that tell other nodes of keepalives."""

SHUTDOWN_RECEIVED = 3
NO_KEEPALIVE = 4
RESET_BY_MANAGER = 5

_MAX_TEXT = 70_000
"""Characters of one text of a status. A full keepalive fits."""
_MAX_EPOCH = 1 << 53
"""Larger whole numbers are not exact in every JSON reader."""
_MAX_AGE_S = 1e9
"""About 30 years. The exact value does not matter: it refuses ages that would overflow a date."""


class AgentStatus(Struct, frozen=True, kw_only=True, gc=False):
    """One agent's state. Times are seconds since 1970, 0 for never. `node` and `session` are empty before the first
    session.

    It is no dataclass, because copying 25 fields costs a tenth this way.
    """

    id: str
    state: State = "never_connected"
    node: str = ""
    session: str = ""
    epoch: int = 0
    since: float = 0.0
    last_keepalive: float = 0.0
    disconnected_at: float = 0.0
    lost_at: float = 0.0
    """The time when the connection ended without a shutdown message; 0 while it exists. `state` stays as in 4.x."""
    status_code: int = 0
    version: str | None = None
    address: str | None = None
    uname: str | None = None
    config_sum: str | None = None
    merged_sum: str | None = None
    group_synced: bool = False
    labels: str | None = None
    os_name: str | None = None
    os_version: str | None = None
    os_major: str | None = None
    os_minor: str | None = None
    os_codename: str | None = None
    os_platform: str | None = None
    os_build: str | None = None
    os_uname: str | None = None
    os_arch: str | None = None

    @property
    def is_live(self) -> bool:
        """True while a node holds a session of the agent."""
        return self.state in ("pending", "active")

    @property
    def is_sent_away(self) -> bool:
        """True for an agent whose session `node` has ended on purpose, and that has reached no node since."""
        return self.state == "disconnected" and self.status_code == RESET_BY_MANAGER


_KEEPALIVE_FIELDS = tuple(
    field.name
    for field in fields(Keepalive)
    if field.name in AgentStatus.__struct_fields__ and field.name != "address"
)


def status_after_startup(
    before: AgentStatus | None, identity: str, node: str, session: str, version: str | None, at: float
) -> AgentStatus:
    """The status after a startup: pending, in a new session."""
    base = before or AgentStatus(id=identity)
    return replace(
        base,
        state="pending",
        node=node,
        session=session,
        epoch=base.epoch + 1,
        since=at,
        last_keepalive=at,
        disconnected_at=0.0,
        lost_at=0.0,
        status_code=0,
        version=f"Wazuh {version}" if version else base.version,
    )


def status_after_refusal(before: AgentStatus | None, identity: str, code: int, at: float) -> AgentStatus:
    """The status after a startup that was refused: 1 for a version that is too high, 2 for none."""
    base = before or AgentStatus(id=identity)
    return base if base.is_live else replace(base, state="disconnected", disconnected_at=at, status_code=code)


def status_after_keepalive(
    before: AgentStatus, keepalive: Keepalive, *, synced: bool, at: float
) -> AgentStatus:
    """The status after a keepalive: active, with the agent's own data."""
    reported: dict[str, Any] = {name: getattr(keepalive, name) for name in _KEEPALIVE_FIELDS}
    return replace(
        before,
        state="active",
        last_keepalive=at,
        disconnected_at=0.0,
        lost_at=0.0,
        status_code=0,
        group_synced=synced,
        address=keepalive.agent_ip or before.address,
        **reported,
    )


def status_after_disconnect(before: AgentStatus, code: int, at: float) -> AgentStatus:
    """The status after the agent disconnected or was silent for too long. `code` is the reason."""
    return replace(before, state="disconnected", disconnected_at=at, status_code=code)


def status_after_connection_loss(before: AgentStatus, at: float) -> AgentStatus:
    """The status after the connection ended without a shutdown message. The agent may come back soon."""
    return replace(before, lost_at=at)


def is_same_session(one: AgentStatus, other: AgentStatus) -> bool:
    """True when both belong to the same connection of the agent."""
    return (one.node, one.session) == (other.node, other.session)


def outranks(new: AgentStatus, old: AgentStatus | None) -> bool:
    """True when `new` belongs to a later session than `old`. Times decide for records without an epoch."""
    if old is None or is_same_session(new, old):
        return old is None
    if new.epoch and old.epoch:
        return new.epoch > old.epoch
    return (new.since, new.session) > (old.since, old.session)


def is_only_time(old: AgentStatus | None, new: AgentStatus) -> bool:
    """True when only the time of the last keepalive differs. Such changes travel in batches."""
    return old is not None and replace(old, last_keepalive=new.last_keepalive) == new


def count_by_state(statuses: Iterable[AgentStatus], known: int) -> dict[str, int]:
    """The number of agents in each state. `known` is the number of all agents; those without a status never
    connected."""
    counts = dict.fromkeys(get_args(State), 0) | Counter(status.state for status in statuses)
    counts["never_connected"] = max(0, known - sum(counts.values()) + counts["never_connected"])
    return counts


def encode_status(status: AgentStatus, silent_s: float = 0.0) -> bytes:
    """The status as text, without members that are None. `silent_s` are the seconds since the agent's last message."""
    values = {
        name: value for name in AgentStatus.__struct_fields__ if (value := getattr(status, name)) is not None
    }
    return json.dumps({**values, "silent_s": round(silent_s, 3)}, separators=(",", ":")).encode()


_TYPES: dict[str, type | tuple[type, ...]] = {
    "epoch": int,
    "since": (int, float),
    "last_keepalive": (int, float),
    "disconnected_at": (int, float),
    "lost_at": (int, float),
    "status_code": int,
    "group_synced": bool,
}


def decode_status(text: bytes) -> AgentStatus:
    """The status; `PeerError` for a member of another type. Unknown members are ignored."""
    return decode_report(text)[0]


def decode_report(text: bytes) -> tuple[AgentStatus, float]:
    """The status, and the agent's seconds of silence when it was written; 0 when the record has none."""
    try:
        values = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise PeerError("status is not JSON") from error
    if not isinstance(values, dict):
        raise PeerError("status is not an object")
    known = {name: value for name, value in values.items() if name in AgentStatus.__struct_fields__}
    for name, value in known.items():
        if not isinstance(value, _TYPES.get(name, str)) or (
            isinstance(value, str) and len(value) > _MAX_TEXT
        ):
            raise PeerError(f"status with a member '{name}' of another type")
    if not known.get("id") or known.get("state") not in get_args(State):
        raise PeerError("status without an id or state")
    if not 0 <= known.get("epoch", 0) < _MAX_EPOCH:
        raise PeerError("status with an epoch out of range")
    return AgentStatus(**cast(Any, known)), _parse_duration(values.get("silent_s", 0.0))


def _parse_duration(value: object) -> float:
    """A duration in seconds; 0 for an invalid value."""
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value < _MAX_AGE_S:
        return 0.0
    return float(value)


class HeardAgents(Struct, frozen=True, kw_only=True):
    """Agents whose last keepalive on `node` changed nothing.

    Each group has the time in seconds since 1970 for people, the seconds since then, and the ids with spaces between
    them.
    """

    node: Annotated[str, Meta(min_length=1)]
    groups: list[tuple[float, Annotated[float, Meta(ge=0, lt=_MAX_AGE_S)], str]]


_decode_heard = msgspec.json.Decoder(HeardAgents).decode


def encode_heard(heard: HeardAgents) -> bytes:
    """The batch as JSON."""
    return msgspec.json.encode(heard)


def decode_heard(text: bytes) -> HeardAgents:
    """The batch; `PeerError` for anything else. Unknown members are ignored."""
    try:
        return _decode_heard(text)
    except (msgspec.MsgspecError, RecursionError, ValueError) as error:
        raise PeerError("batch of keepalives is damaged") from error
