"""The hub's view of one acceptor process, and the events that it sent."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial

from garrison.core.log import ProgramAdapter
from garrison.core.tasks import TaskSet
from garrison.ingest.ports import AgentServerDependencies
from garrison.processes.control_link import ProcessUnavailable
from garrison.processes.event_link import EventReceiver
from garrison.processes.messages import AcceptorFigures, EventsWritten, Request, Value
from garrison.processes.supervisor import Child

ANSWER_WITHIN_S = 1.5
"""Time for an acceptor's answer."""

REST_WITHIN_S = 5.0
"""Time to take the last events of acceptors at the end."""

NO_FIGURES = AcceptorFigures(0, 0, 0, 0, 0, 0)

log = ProgramAdapter(__name__, "wazuh-remoted")


class AcceptorStream:
    """The events of one process. `received` counts those that were passed on."""

    def __init__(
        self,
        take: Callable[[bytes], int],
        has_room: Callable[[], bool],
        deps: AgentServerDependencies,
        acceptor: AcceptorHandle,
    ) -> None:
        self.received = 0

        def confirm(count: int) -> None:
            if acceptor.stream is self:  # a later process counts from 0
                acceptor.child.send(EventsWritten(count))

        def take_batch(batch: bytes) -> bool:
            self.received += take(batch)
            deps.after_written(partial(confirm, self.received))
            return has_room()

        self.inlet = EventReceiver(take_batch, deps.events.wait_for_room)


class AcceptorHandle:
    """One acceptor. `stream` belongs to its current process."""

    def __init__(self, number: int) -> None:
        self.number = number
        self.name = f"acceptor {number + 1}"
        self.figures = NO_FIGURES
        self.is_open = False
        self.deserted: set[str] = set()
        """Agents that moved to another acceptor because this one did not answer."""
        self.stream: AcceptorStream | None = None
        self.taken_before = 0
        """Number of events that its former processes received."""
        self.child: Child

    @property
    def received(self) -> int:
        """Number of events that came from the current process."""
        return self.stream.received if self.stream is not None else 0

    async def ask(self, request: Request, default: Value) -> Value:
        """The acceptor's answer; `default` when it is away or too slow."""
        if self.child.link is None:
            return default
        try:
            async with asyncio.timeout(ANSWER_WITHIN_S):
                return await self.child.link.ask(request)
        except (ProcessUnavailable, TimeoutError) as error:
            log.debug("The %s did not answer: %s", self.name, error)
            return default


class AcceptorEvents:
    """The event streams of all acceptors, and the events that were lost with their processes.

    `take` gets a batch and returns its number of events. `taken` returns the number of events that the acceptor with this
    number ever received, also after it was killed. For `recover` see `NodeWals`.
    """

    def __init__(
        self,
        deps: AgentServerDependencies,
        take: Callable[[bytes], int],
        has_room: Callable[[], bool],
        taken: Callable[[int], int],
        recover: Callable[[str], int],
    ) -> None:
        self._deps = deps
        self._recover = recover
        self._take = take
        self._has_room = has_room
        self._taken = taken
        self._task_set = TaskSet("acceptor events")
        self._ending: set[AcceptorStream] = set()
        self.lost = 0
        """Least number of events that acceptors had received and did not pass on before they ended."""
        self.replayed = 0
        """Number of further such events, which their journals had."""

    def open(self, acceptor: AcceptorHandle) -> EventReceiver:
        """The stream of a new process."""
        acceptor.taken_before = self._taken(acceptor.number)
        acceptor.stream = AcceptorStream(self._take, self._has_room, self._deps, acceptor)
        return acceptor.stream.inlet

    def ended(self, acceptor: AcceptorHandle) -> None:
        """Takes the remaining events of a process that ended, and counts the lost ones."""
        stream, acceptor.stream = acceptor.stream, None
        if stream is None:
            return
        offered = max(self._taken(acceptor.number) - acceptor.taken_before, acceptor.figures.offered)
        recovered = self._recover(f"acceptor{acceptor.number}")

        async def finish() -> None:
            await stream.inlet.closed.wait()
            self._ending.discard(stream)
            missing = max(0, offered - stream.received)
            self.replayed += min(missing, recovered)
            if missing > recovered:
                self.lost += missing - recovered
                log.error("At least %d events of %s are lost.", missing - recovered, acceptor.name)

        self._ending.add(stream)
        self._task_set.start(finish(), name=acceptor.name)

    async def end(self, acceptors: list[AcceptorHandle]) -> None:
        """Takes the last events of all acceptors while there is room for them."""
        streams = [*self._ending, *(acceptor.stream for acceptor in acceptors if acceptor.stream is not None)]
        try:
            async with asyncio.timeout(REST_WITHIN_S):
                for stream in streams:
                    await stream.inlet.closed.wait()
        except TimeoutError:
            log.error("The last events of acceptors are lost, because the queue was full at shutdown.")
        for stream in streams:
            await stream.inlet.end()
        await self._task_set.end()

    def is_complete(self, acceptors: list[AcceptorHandle]) -> bool:
        """True when every event that an acceptor received has arrived here."""
        return not self._ending and all(
            acceptor.received >= acceptor.figures.offered for acceptor in acceptors
        )
