"""The status of every agent, in memory, and this node's reports about its own agents.

Each status belongs to a session: one connection of an agent to one node. A report about a later session replaces one
about an earlier session (see `model`). `sync` exchanges the reports with the other nodes. `marks_store`
has the master's corrections.

Each node counts by its own monotonic clock how long an agent has been silent, and tells the others this duration. A new
master therefore knows it too, and a wall clock that jumps disconnects no agent.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from msgspec.structs import replace

from garrison.core.clock import Clock
from garrison.core.tasks import Wakeup
from garrison.registry.statuses import model as statuses
from garrison.registry.statuses.last_heard import AgentSilence, Moment
from garrison.registry.statuses.model import SEEN_EVERY_S, AgentStatus
from garrison.wire.keepalive import Keepalive

Listener = Callable[[AgentStatus | None, AgentStatus], None]


class StatusTable:
    """Every agent's status as this node knows it."""

    def __init__(self, node_name: str, clock: Clock, is_restricted: Callable[[str], bool]) -> None:
        """`is_restricted` is true for nodes with an issued identity, whose reports end no session of this node."""
        self._is_restricted = is_restricted
        self._clock = clock
        self._statuses: dict[str, AgentStatus] = {}
        self._listeners: list[Listener] = []
        self._active: dict[str, str] = {}
        """The sessions of the agents that are active here. `record_seen` reads only this table."""
        self._newest: dict[str, str] = {}
        """The newest session of each agent on this node since its start."""
        self._former: dict[str, str] = {}
        """The last session of each agent that a later one replaced. It never becomes valid again."""
        self.node_name = node_name
        self.silence = AgentSilence()
        self.revisions: dict[str, int] = {}
        """The engine's revision of each status."""
        self.unwritten: dict[str, AgentStatus] = {}
        """The newest reports of this node that the engine does not have yet."""
        self.has_unwritten = Wakeup()
        self.unpublished: set[str] = set()
        """Agents whose last keepalive the other nodes do not know yet."""
        self.lost: dict[str, tuple[str, Moment]] = {}
        """Agents whose connection here has just ended: their session, and when it ended."""
        self.outdated: set[str] = set()
        """Lost agents whose last keepalive in the engine is earlier than the one this node knows."""

    # -- reading ------------------------------------------------------------------------------------------------

    def get(self, identity: str) -> AgentStatus | None:
        """The agent's status; None when it never connected."""
        status = self._statuses.get(identity)
        return None if status is None else self.with_last_keepalive(status)

    @property
    def by_id(self) -> Mapping[str, AgentStatus]:
        """All statuses by id; a live view. `last_keepalive` is that of the last keepalive that changed something."""
        return self._statuses

    def all(self) -> list[AgentStatus]:
        """All statuses, unsorted; times as in `by_id`."""
        return list(self._statuses.values())

    def count_active_on(self, node: str) -> int:
        """The number of agents that are active on that node."""
        return sum(status.state == "active" and status.node == node for status in self._statuses.values())

    def silence_of(self, identity: str) -> float:
        """Seconds since the last message of a live agent."""
        return self.silence.of(identity, self._clock.monotonic())

    def overdue(self, threshold_s: float) -> list[tuple[AgentStatus, float]]:
        """The agents that were silent for longer than the threshold, each with its seconds of silence.

        They are live, or were sent away: these count as disconnected already, but have not raised an alert.
        """
        at = self._now().at
        silent = (
            (status, self.silence_of(status.id) if status.is_live else at - status.disconnected_at)
            for status in self._statuses.values()
            if status.is_live or status.is_sent_away
        )
        return [(status, silent_s) for status, silent_s in silent if silent_s > threshold_s]

    def with_last_keepalive(self, status: AgentStatus) -> AgentStatus:
        """The status with the time of the agent's last keepalive, even if that changed nothing else."""
        last = self.silence.last(status.id)
        if last is None or last.at == status.last_keepalive:
            return status
        return replace(status, last_keepalive=last.at)

    def on_change(self, listener: Listener) -> None:
        """Calls `listener` with the status before and after each change of more than the time."""
        self._listeners.append(listener)

    # -- this node's reports ------------------------------------------------------------------------------------

    def record_startup(self, identity: str, session: str, version: str | None) -> None:
        """An agent of this node sent its startup message."""
        self._begin(identity, session)
        before = self._statuses.get(identity)
        self._report(
            statuses.status_after_startup(before, identity, self.node_name, session, version, self._now().at)
        )

    def _begin(self, identity: str, session: str) -> None:
        former = self._newest.get(identity)
        if former is not None and former != session:
            self._former[identity] = former
        self._newest[identity] = session

    def record_refusal(self, identity: str, code: int) -> None:
        """This node refused an agent because of its version."""
        before = self._statuses.get(identity)
        if before is None or not before.is_live:
            self._report(statuses.status_after_refusal(before, identity, code, self._now().at))

    def record_keepalive(self, identity: str, session: str, keepalive: Keepalive, *, synced: bool) -> None:
        """An agent of this node sent a keepalive."""
        at = self._now().at
        before = self.get(identity)
        if before is None or (before.node, before.session) != (self.node_name, session):
            if self._former.get(identity) == session:
                return  # read late: the agent already has another connection
            self._begin(identity, session)
            before = statuses.status_after_startup(before, identity, self.node_name, session, None, at)
        self._report(statuses.status_after_keepalive(before, keepalive, synced=synced, at=at))

    def record_seen(self, seen: Iterable[tuple[str, str]]) -> list[str]:
        """Notes agents, each with its session, that repeated their last keepalive.

        Returns the agents whose status differs here. The caller reports their whole keepalives.
        """
        moment, active, heard = self._now(), self._active, self.silence.begin
        others: list[str] = []
        for identity, session in seen:
            if active.get(identity) == session:
                heard(identity, moment)
                self.unpublished.add(identity)
            else:
                others.append(identity)
        return others

    def record_shutdown(self, identity: str, session: str) -> None:
        """An agent of this node sent its shutdown message."""
        before = self.get(identity)
        if before is not None and before.session == session:
            self._report(statuses.status_after_disconnect(before, statuses.SHUTDOWN_RECEIVED, self._now().at))

    def record_sent_away(self, identity: str, session: str) -> None:
        """An agent left this node because it was asked to. It is disconnected until another node reports it."""
        before = self.get(identity)
        if before is not None and before.is_live and before.session == session:
            self._report(statuses.status_after_disconnect(before, statuses.RESET_BY_MANAGER, self._now().at))

    def record_lost(self, identity: str, session: str) -> None:
        """The connection of an agent ended. The other nodes hear of it unless the agent soon comes back."""
        self.lost[identity] = session, self._now()

    def has_served(self, identity: str) -> bool:
        """True when the agent has had a session on this node since its start."""
        return identity in self._newest

    def reclaim(self, own: AgentStatus) -> None:
        """Reports this node's session again, because a late report of another node replaced it while it was alive."""
        other = self.get(own.id)
        if other is None or other.node == self.node_name or self._newest.get(own.id) != own.session:
            return
        if self._former.get(own.id) == own.session:
            del self._former[own.id]
        self._report(replace(own, epoch=other.epoch + 1, last_keepalive=self._now().at))

    def is_of_former_process(self, status: AgentStatus) -> bool:
        """True for a session of this node from before its restart."""
        is_own = status.is_live and status.node == self.node_name
        return is_own and self._newest.get(status.id) != status.session

    def forget(self, identity: str) -> None:
        """Deletes the status of an agent that was removed from the registry."""
        tables = (
            self._statuses,
            self._active,
            self._newest,
            self._former,
            self.unwritten,
            self.revisions,
            self.lost,
        )
        for table in tables:
            table.pop(identity, None)
        self.unpublished.discard(identity)
        self.outdated.discard(identity)
        self.silence.forget(identity)

    def _now(self) -> Moment:
        return Moment(self._clock.monotonic(), self._clock.now().timestamp())

    def _report(self, status: AgentStatus) -> None:
        before = self.get(status.id)
        if status.is_live:
            self.silence.begin(status.id, Moment(self._clock.monotonic(), status.last_keepalive))
        else:
            self.silence.forget(status.id)
        if before == status:
            return
        if statuses.is_only_time(before, status) and status.id not in self.unwritten:
            self.unpublished.add(status.id)
            return
        self.change(before, status)

    def change(self, before: AgentStatus | None, status: AgentStatus) -> None:
        """Sets the status and queues it for the engine."""
        self.unwritten[status.id] = status
        self.has_unwritten.set()
        self._set_and_notify(before, status)

    def _set_and_notify(self, before: AgentStatus | None, status: AgentStatus) -> None:
        self._statuses[status.id] = status
        if status.state == "active" and status.node == self.node_name:
            self._active[status.id] = status.session
        else:
            self._active.pop(status.id, None)
        for listener in self._listeners:
            listener(before, status)

    # -- reports of the engine ----------------------------------------------------------------------------------

    def accept(self, status: AgentStatus, silent_s: float) -> None:
        """Takes the engine's status of an agent that has been silent for `silent_s`."""
        before = self.get(status.id)
        is_same = before is not None and statuses.is_same_session(before, status)
        told_at = status.last_keepalive
        if before is not None and is_same and status.is_live:
            self.outdated.discard(status.id)
            if status.lost_at and before.last_keepalive > told_at + SEEN_EVERY_S:
                self.outdated.add(status.id)
            status = replace(status, last_keepalive=max(before.last_keepalive, told_at))
        elif (
            before is not None
            and before.node == self.node_name != status.node
            and status.epoch > before.epoch
            and not self._is_restricted(status.node)
        ):
            # The agent has moved on. Messages of its old connection that are read later must not bring it back.
            self._former[status.id] = before.session
        moment = Moment(self._clock.monotonic() - silent_s, status.last_keepalive)
        if not status.is_live:
            self.silence.forget(status.id)
        elif before is not None and is_same and before.is_live:
            if not status.lost_at:
                self.silence.heard(status.id, moment)
            elif told_at > before.last_keepalive:
                self.silence.begin(status.id, moment)
        else:
            self.silence.begin(status.id, moment)
        if before != status:
            self._set_and_notify(before, status)
