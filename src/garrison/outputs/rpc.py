"""The questions about outputs. Their status is part of each node's report. Pure."""

from __future__ import annotations

from typing import Annotated

from msgspec import Struct

from garrison.core.rpc import Acknowledged, Request, Via, rpc, text_limit

TEST_TIMEOUT_S = 8.0
"""Time for the test of a destination. It is shorter than the timeout of an API request."""


@rpc("test_output", Via.SOCKET)
class SendTestAlert(Request[Acknowledged], frozen=True):
    """Send a test alert through one output of `node`, or of the asked node. A refusal has the reason of the failure."""

    output: Annotated[str, text_limit(128)]
    node: Annotated[str, text_limit(128)] = ""


@rpc("test_own_output", Via.CALL, 2 * TEST_TIMEOUT_S)
class SendOwnTestAlert(Request[Acknowledged], frozen=True):
    """`SendTestAlert` on its way to the node that has the output."""

    output: Annotated[str, text_limit(128)]


class QueuedLetters(Struct, frozen=True):
    """The number of dead letters that get another try."""

    letters: int


@rpc("resend_dead_letters", Via.SOCKET)
class ResendDeadLetters(Request[QueuedLetters], frozen=True):
    """Send the dead letters of one output of `node`, or of the asked node, again."""

    output: Annotated[str, text_limit(128)]
    node: Annotated[str, text_limit(128)] = ""


@rpc("resend_own_dead_letters", Via.CALL, 2 * TEST_TIMEOUT_S)
class ResendOwnDeadLetters(Request[QueuedLetters], frozen=True):
    """`ResendDeadLetters` on its way to the node that has the output."""

    output: Annotated[str, text_limit(128)]
