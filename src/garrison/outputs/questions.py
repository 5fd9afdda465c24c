"""The questions about outputs. Their status is part of each node's report. Pure."""

from __future__ import annotations

from typing import Annotated

from garrison.ground.questions import Acknowledged, Question, Via, row, text_limit

TEST_TIMEOUT_S = 8.0
"""Half fails the test of a slow destination; twice is longer than a caller of the API waits."""


@row("test_output", Via.SOCKET)
class SendTestAlert(Question[Acknowledged], frozen=True):
    """Send a test alert through one output of `node`, or of the asked node. A refusal has the reason of the failure."""

    output: Annotated[str, text_limit(128)]
    node: Annotated[str, text_limit(128)] = ""


@row("test_own_output", Via.CALL, 2 * TEST_TIMEOUT_S)
class SendOwnTestAlert(Question[Acknowledged], frozen=True):
    """`SendTestAlert` on its way to the node that has the output."""

    output: Annotated[str, text_limit(128)]
