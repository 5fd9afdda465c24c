"""Commands that the agent's session state machine returns to its I/O driver, which executes them in order."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from garrison.config.model import ServerConfig


class Status(Enum):
    """Connection status in the agent's state file (docs/protocol/agent-channel.md 4.4)."""

    PENDING = "pending"
    CONNECTED = "connected"
    DISCONNECTED = "disconnected"


@dataclass(frozen=True, slots=True)
class Connect:
    """Command: open a connection to `server`, then report success or failure to the session."""

    server: ServerConfig


@dataclass(frozen=True, slots=True)
class CloseConnection:
    """Close the connection, if there is one. Unacknowledged events return to the buffer."""


@dataclass(frozen=True, slots=True)
class SendNow:
    """Encrypt and send `message` at once, ahead of the buffered events."""

    message: bytes


@dataclass(frozen=True, slots=True)
class SendPing:
    """Command: send `#ping` in clear text, and report the manager's response to the session."""


@dataclass(frozen=True, slots=True)
class AgentLogLine:
    """Command: write a line to `logs/ossec.log`.

    `level` is a `logging` level name. `program` is the Wazuh daemon name shown in the line.

    `is_loss` marks a line that reports lost data. Such a line is also sent to the manager.
    """

    level: str
    text: str
    program: str = "wazuh-agentd"
    is_loss: bool = False


@dataclass(frozen=True, slots=True)
class Enroll:
    """Command: request a key from the enrollment service at `address`, then report the outcome to the session."""

    address: str


@dataclass(frozen=True, slots=True)
class LoadKey:
    """Command: read client.keys again, and pass the key to the session."""


@dataclass(frozen=True, slots=True)
class StoreFile:
    """Write a received and checked file to etc/shared/`name`; the name has no folder."""

    name: str
    content: bytes


@dataclass(frozen=True, slots=True)
class RemoveFile:
    """Command: delete the file `name` from `etc/shared`, because its transfer from the manager failed."""

    name: str


@dataclass(frozen=True, slots=True)
class UnpackBundle:
    """Replace the files in etc/shared by this bundle, then check and apply agent.conf."""

    content: bytes


@dataclass(frozen=True, slots=True)
class AskAgentModule:
    """Command: pass a manager's request to the agent module `target`, and return the module's response to the session.

    `counter` is the request id that pairs the response with the request.
    """

    counter: str
    target: str
    payload: str


@dataclass(frozen=True, slots=True)
class RunResponse:
    """Command: run the active response that the manager sent in `payload`."""

    payload: bytes


@dataclass(frozen=True, slots=True)
class OrderScanModule:
    """Command: pass a manager's command or reply to a scan module. `text` is the message without `#!-`."""

    text: bytes


@dataclass(frozen=True, slots=True)
class EndAgent:
    """Command: exit the agent process with `exit_code`."""

    exit_code: int


Command = (
    Connect
    | CloseConnection
    | SendNow
    | SendPing
    | AgentLogLine
    | Enroll
    | LoadKey
    | StoreFile
    | RemoveFile
    | UnpackBundle
    | AskAgentModule
    | RunResponse
    | OrderScanModule
    | EndAgent
)
