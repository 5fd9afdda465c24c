"""Handles the messages that a connected manager sends to the agent: pushed files, active responses and requests. Pure.

Source: docs/protocol/agent-channel.md 6.2, 7.1, 7.2.
"""

from __future__ import annotations

from garrison.agent.bundle import IncomingFileTransfer
from garrison.agent.commands import (
    AgentLogLine,
    AskAgentModule,
    Command,
    OrderScanModule,
    RunResponse,
    SendNow,
)
from garrison.agent.requests import PendingResponses, RetryRule, is_known_target
from garrison.wire import control


class ManagerMessageHandler:
    """Turns a manager's messages into commands for the agent's I/O driver, and tracks the open file transfer and
    pending requests.
    """

    def __init__(self) -> None:
        self.transfer = IncomingFileTransfer()
        self.reset_for_new_connection(RetryRule(), is_udp=False)

    def reset_for_new_connection(self, retry_rule: RetryRule, *, is_udp: bool) -> None:
        """Suspend the file transfer and drop the pending requests of the previous connection."""
        self._is_udp = is_udp
        self.transfer.suspend()
        self._responses = PendingResponses(retry_rule)

    @property
    def is_receiving_file(self) -> bool:
        return self.transfer.is_open

    def next_deadline(self) -> float | None:
        """Return the monotonic time at which the next unacknowledged UDP response must be resent, or None."""
        return self._responses.next_deadline()

    def receive_pushed_file_chunk(self, message: bytes) -> list[Command]:
        """Handle a message without the control prefix, which is a chunk of a pushed file."""
        return self.transfer.append_chunk(message)

    def handle_control_message(self, message: control.FromManager) -> list[Command]:
        """Return the driver commands for one control message from the manager.

        Messages about the connection itself produce no commands.
        """
        self.transfer.reset_unexpected_chunk_warning()
        match message:
            case control.FileBegin(md5=md5, name=name):
                return self.transfer.begin_file(md5, name)
            case control.FileEnd():
                return self.transfer.finish_file()
            case control.Execd(payload=payload):
                return [RunResponse(payload)]
            case control.AgentRequest(counter=counter, target=target, payload=payload):
                return self._route_request_to_agent_module(counter, target, payload)
            case control.RequestAck(counter=counter):
                self._responses.record_response_acknowledged(counter)
                return []
            case control.UnknownControl():
                self.transfer.abort()
                return [AgentLogLine("WARNING", "Unknown message received from server.")]
            case control.Syscheck(text=text) | control.DbSync(text=text) | control.ScaDump(text=text):
                return [OrderScanModule(text)]
            case _:
                return []

    def _route_request_to_agent_module(
        self, request_id: str, target_module: str, payload: bytes | None
    ) -> list[Command]:
        if not payload:
            return [AgentLogLine("ERROR", "Request format is incorrect [payload].")]
        acks: list[Command] = []
        if self._is_udp and is_known_target(target_module):
            acks.append(SendNow(control.encode_agent_response(request_id, b"ack")))
        if self._responses.has_request(request_id):
            return acks
        if not self._responses.add_request(request_id):
            return [*acks, SendNow(control.encode_agent_response(request_id, b"err Too many requests"))]
        return [*acks, AskAgentModule(request_id, target_module, payload.decode("utf-8", "replace"))]

    def send_response_if_pending(self, request_id: str, response_body: bytes, now: float) -> list[Command]:
        """Return the command that sends the response to a manager's request, or no command if the request is no longer
        pending.
        """
        if not self._responses.record_response(request_id, response_body, now, self._is_udp):
            return []
        return [SendNow(control.encode_agent_response(request_id, response_body))]

    def resend_overdue_responses(self, now: float) -> list[Command]:
        """Return commands that resend the UDP responses which the manager has not acknowledged in time.

        A response that has used all its attempts produces an error log line instead.
        """
        repeated, given_up = self._responses.collect_due_resends(now)
        text = "Couldn't send response to manager: number of attempts exceeded."
        resends: list[Command] = [
            SendNow(control.encode_agent_response(counter, body)) for counter, body in repeated
        ]
        return resends + [AgentLogLine("ERROR", text)] * given_up
