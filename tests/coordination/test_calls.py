"""Answers between nodes: a refusal may have lines, and nothing else that a terminal would obey."""

from __future__ import annotations

import pytest

from garrison.coordination.calls import decode_reply, encode_refusal
from garrison.core.errors import Refused


def test_rpc_error_message_preserves_newlines_and_escapes_other_control_characters() -> None:
    refusal = Refused("Nothing was changed:\nn1: a fault\nn2: \x1b[2J\r", 1000)
    with pytest.raises(Refused) as told:
        decode_reply(encode_refusal(refusal))
    assert told.value.message == "Nothing was changed:\nn1: a fault\nn2: \\x1b[2J\\x0d"
