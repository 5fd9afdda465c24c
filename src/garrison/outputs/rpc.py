"""The RPC requests about outputs: sending a test alert and resending dead letters.

The status of outputs is part of each node's report. Pure.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Struct

from garrison.core.rpc import Acknowledged, Request, Via, max_length_constraint, rpc

TEST_TIMEOUT_S = 8.0
"""Time for the test of a destination. It is shorter than the timeout of an API request."""


@rpc("test_output", Via.SOCKET)
class SendTestAlert(Request[Acknowledged], frozen=True):
    """Request to send a test alert through the named output.

    `node` selects the node; if it is empty, the node that receives the request is used.

    An error response gives the reason for a failure.
    """

    output: Annotated[str, max_length_constraint(128)]
    node: Annotated[str, max_length_constraint(128)] = ""


@rpc("test_own_output", Via.CALL, 2 * TEST_TIMEOUT_S)
class SendOwnTestAlert(Request[Acknowledged], frozen=True):
    """Request that forwards `SendTestAlert` to the node that has the output."""

    output: Annotated[str, max_length_constraint(128)]


class QueuedLetters(Struct, frozen=True):
    """The number of dead letters that were queued for another delivery attempt."""

    letters: int


@rpc("resend_dead_letters", Via.SOCKET)
class ResendDeadLetters(Request[QueuedLetters], frozen=True):
    """Request to resend the dead letters of the named output.

    `node` selects the node; if it is empty, the node that receives the request is used.
    """

    output: Annotated[str, max_length_constraint(128)]
    node: Annotated[str, max_length_constraint(128)] = ""


@rpc("resend_own_dead_letters", Via.CALL, 2 * TEST_TIMEOUT_S)
class ResendOwnDeadLetters(Request[QueuedLetters], frozen=True):
    """Request that forwards `ResendDeadLetters` to the node that has the output."""

    output: Annotated[str, max_length_constraint(128)]
