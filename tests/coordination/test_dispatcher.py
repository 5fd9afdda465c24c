"""Requests to the master across a change of master."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from garrison.cluster.rpc.groups import AddGroup
from garrison.core.errors import GarrisonError, NodeUnavailable, Refused
from tests.support.questions import dependencies

EXISTS = "The group already exists: web"


def refusal_after(outcomes: dict[str, GarrisonError]) -> Refused:
    """The nodes of `outcomes` are the master one after the other, and each raises its error."""

    async def call(node: str, command: str, data: bytes, timeout_s: float) -> bytes:
        raise outcomes[node]

    link = SimpleNamespace(node_name="w1", transfers=None, call=call)
    dispatcher = dependencies(link, SimpleNamespace(get_holder=iter(outcomes).__next__)).dispatcher
    with pytest.raises(Refused) as raised:
        asyncio.run(dispatcher.call_master(AddGroup("web")))
    return raised.value


def test_error_of_a_retried_rpc_warns_that_an_earlier_unanswered_attempt_may_have_succeeded() -> None:
    refusal = refusal_after({"m1": NodeUnavailable("no answer"), "m2": Refused(EXISTS, 1711)})
    assert refusal.code == 1711
    assert refusal.message == f"{EXISTS} (m1 did not answer an earlier try, and may have carried it out)"


def test_an_error_from_the_first_rpc_attempt_is_raised_with_its_message_unchanged() -> None:
    assert refusal_after({"m1": Refused(EXISTS, 1711)}).message == EXISTS
