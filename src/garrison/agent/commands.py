"""Commands of the session to its driver, which performs them in their order."""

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
    """Open a connection to `server`; report `connected` or `connect_failed`."""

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
    """Send `#ping` in clear text; report the answer with `ponged`."""


@dataclass(frozen=True, slots=True)
class AgentLogLine:
    """A line for logs/ossec.log. `level` is a level name of `logging`; `program` is the stock daemon with this duty.

    `is_loss` marks a line about data that the manager does not get. The manager gets the line instead.
    """

    level: str
    text: str
    program: str = "wazuh-agentd"
    is_loss: bool = False


@dataclass(frozen=True, slots=True)
class Enroll:
    """Request a key from the enrollment service at `address`; report `enrolled`."""

    address: str


@dataclass(frozen=True, slots=True)
class LoadKey:
    """Read client.keys again; report `key_loaded`."""


@dataclass(frozen=True, slots=True)
class StoreFile:
    """Write a received and checked file to etc/shared/`name`; the name has no folder."""

    name: str
    content: bytes


@dataclass(frozen=True, slots=True)
class RemoveFile:
    """Remove etc/shared/`name`, because its transfer failed."""

    name: str


@dataclass(frozen=True, slots=True)
class UnpackBundle:
    """Replace the files in etc/shared by this bundle, then check and apply agent.conf."""

    content: bytes


@dataclass(frozen=True, slots=True)
class AskAgentModule:
    """Answer a request of the manager; report `answered` with the same counter."""

    counter: str
    target: str
    payload: str


@dataclass(frozen=True, slots=True)
class RunResponse:
    """Run an active response."""

    payload: bytes


@dataclass(frozen=True, slots=True)
class OrderScanModule:
    """Pass an order or a reply of the manager to a scanning module; `text` is the message without `#!-`."""

    text: bytes


@dataclass(frozen=True, slots=True)
class EndAgent:
    """End the process with `exit_code`."""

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
