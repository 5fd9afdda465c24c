"""Orders of a connected manager: pushed files, active responses, requests. Pure.

Source: docs/protocol/agent-channel.md 6.2, 7.1, 7.2.
"""

from __future__ import annotations

from garrison.agent.bundle import Transfer
from garrison.agent.commands import (
    AgentLogLine,
    AskAgentModule,
    Command,
    OrderScanModule,
    RunResponse,
    SendNow,
)
from garrison.agent.requests import PendingAnswers, RetryRule, is_known_target
from garrison.wire import control


class ManagerOrders:
    """Turns orders into commands for the driver. `begin` ends the transfer and the requests of an old connection."""

    def __init__(self) -> None:
        self.transfer = Transfer()
        self.begin(RetryRule(), is_udp=False)

    def begin(self, rule: RetryRule, *, is_udp: bool) -> None:
        """A new connection is open."""
        self._is_udp = is_udp
        self.transfer.suspend()
        self._answers = PendingAnswers(rule)

    @property
    def is_receiving_file(self) -> bool:
        return self.transfer.is_open

    def next_deadline(self) -> float | None:
        """The next time at which `expire` has an answer to repeat."""
        return self._answers.next_deadline()

    def receive_chunk(self, message: bytes) -> list[Command]:
        """A message that is no control message: a piece of a pushed file."""
        return self.transfer.chunk(message)

    def receive(self, order: control.FromManager) -> list[Command]:
        """Commands for one control message; none for those that concern the connection itself."""
        self.transfer.reset_stray_warning()
        match order:
            case control.FileBegin(md5=md5, name=name):
                return self.transfer.begin(md5, name)
            case control.FileEnd():
                return self.transfer.end()
            case control.Execd(payload=payload):
                return [RunResponse(payload)]
            case control.AgentRequest(counter=counter, target=target, payload=payload):
                return self._handle_request(counter, target, payload)
            case control.RequestAck(counter=counter):
                self._answers.acknowledge(counter)
                return []
            case control.UnknownControl():
                self.transfer.abort()
                return [AgentLogLine("WARNING", "Unknown message received from server.")]
            case control.Syscheck(text=text) | control.DbSync(text=text) | control.ScaDump(text=text):
                return [OrderScanModule(text)]
            case _:
                return []

    def _handle_request(self, counter: str, target: str, payload: bytes | None) -> list[Command]:
        if not payload:
            return [AgentLogLine("ERROR", "Request format is incorrect [payload].")]
        acks: list[Command] = []
        if self._is_udp and is_known_target(target):
            acks.append(SendNow(control.encode_answer(counter, b"ack")))
        if self._answers.knows(counter):
            return acks
        if not self._answers.open(counter):
            return [*acks, SendNow(control.encode_answer(counter, b"err Too many requests"))]
        return [*acks, AskAgentModule(counter, target, payload.decode("utf-8", "replace"))]

    def answered(self, counter: str, body: bytes, now: float) -> list[Command]:
        """The answer to a request is ready."""
        if not self._answers.finish(counter, body, now, self._is_udp):
            return []
        return [SendNow(control.encode_answer(counter, body))]

    def expire(self, now: float) -> list[Command]:
        """Repeat the answers over UDP that the manager did not acknowledge."""
        repeated, given_up = self._answers.expire(now)
        text = "Couldn't send response to manager: number of attempts exceeded."
        resends: list[Command] = [SendNow(control.encode_answer(counter, body)) for counter, body in repeated]
        return resends + [AgentLogLine("ERROR", text)] * given_up
