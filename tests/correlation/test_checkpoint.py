"""Chains of checkpoints: they restore the memory, stay short, and cannot reach another agent's."""

from __future__ import annotations

import msgspec
import pytest

from garrison.analysis.compile import compile_program
from garrison.analysis.source import apply_ruleset_file_changes
from garrison.core.decoding import decode_msgpack
from garrison.correlation.messages import Save
from tests.correlation.lab import Session
from tests.equivalence.scenario import load_ruleset
from tests.support.clock import FakeClock
from tests.support.played import played

BRUTE_FORCE = 100110


@played
async def test_a_session_restored_after_every_event_raises_the_same_alerts_as_an_undisturbed_one() -> None:
    clock = FakeClock()
    undisturbed, chain, raised = Session("u", clock).load("001"), [], []
    for number, action in enumerate(["listed", *["refused"] * 14, "accepted", "listed"]):
        node = Session(f"n{number}", clock).load("001", chain)
        for session in (undisturbed, node):
            session.send("001", action, user=f"user{number}")
        chain += node.save("001")
        raised += node.list_rules()
        await clock.advance(1)
    assert raised == undisturbed.list_rules() == [BRUTE_FORCE, BRUTE_FORCE, 100111, 100117]


@played
async def test_an_entry_without_expiry_is_restored_whenever_its_event_arrived() -> None:
    """Floats near NEVER lie 128 apart, so the correction for an event that has waited could round beyond it."""
    clock = FakeClock()
    for _ in range(128):
        former = Session("a", clock).load("001")
        former.send("001", "listed", user="first", at=clock.now().timestamp() - 1.5)
        heir = Session("b", clock).load("001", former.save())
        heir.send("001", "listed", user="second")
        assert heir.list_rules() == [100117] and heir.poll().figures.damaged_checkpoints == 0
        await clock.advance(1)


@played
async def test_rewrites_keep_a_chain_short_and_complete() -> None:
    clock = FakeClock()
    node, chain, longest = Session("a", clock).load("001"), [], 0
    node.send("001", "listed", user="first")
    for _ in range(6 * 100 + 5):
        node.send("001", "refused")
        for checkpoint in node.session.execute(Save()).checkpoints:
            assert checkpoint.begins_rewrite == checkpoint.ends_rewrite
            chain = [checkpoint.data] if checkpoint.ends_rewrite else [*chain, checkpoint.data]
        longest = max(longest, len(chain))
        await clock.advance(1)
    heir = Session("b", clock).load("001", chain)
    heir.send("001", "refused")
    heir.send("001", "listed", user="second")
    assert heir.list_rules() == [BRUTE_FORCE, 100117] and longest < 50


@played
async def test_a_chain_whose_entries_all_live_is_not_rewritten_until_they_expire() -> None:
    clock = FakeClock()
    node = Session("a", clock).load("001")

    def count_rewrites(numbers: range) -> int:
        rewrites = 0
        for number in numbers:
            node.send("001", "refused", f"10.0.{number >> 8}.{number & 255}")
            rewrites += sum(saved.begins_rewrite for saved in node.session.execute(Save()).checkpoints)
        return rewrites

    assert count_rewrites(range(500)) == 0
    await clock.advance(86_400)
    assert count_rewrites(range(500, 650)) == 1


@played
async def test_a_large_memory_is_split_into_checkpoints_that_fit_a_call() -> None:
    clock = FakeClock()
    node = Session("a", clock).load("001")
    for number in range(2_000):
        node.send("001", "refused", f"10.0.{number >> 8}.{number & 255}")
    chain = node.save("001")
    assert len(chain) > 1 and node.analyzer.state.memory.measure()[0] == 0
    assert Session("b", clock).load("001", chain).analyzer.state.memory.measure()[0] == 2_000


@played
async def test_damaged_checkpoints_and_those_of_another_agent_are_skipped_and_counted() -> None:
    clock = FakeClock()
    former = Session("a", clock).load("002")
    former.send("002", "refused")
    former.send("002", "listed")
    (foreign,) = former.save()
    node = Session("b", clock).load("001", [b"\xc1", foreign[:-3], foreign])
    assert node.analyzer.state.memory.measure()[0] == 0 and node.poll().figures.damaged_checkpoints == 4
    node.send("001", "refused")
    assert node.list_rules(0) == [100101]


@pytest.mark.parametrize("forged_values", [[], [b"a", b"b", b"c"]])
@pytest.mark.parametrize("is_merged", [False, True])
def test_a_forged_window_with_other_values_does_not_stop_its_rule(
    forged_values: list[bytes], is_merged: bool
) -> None:
    rule = b"""<group name="badge,"><rule id="100120" level="10" frequency="3" timeframe="120">
    <if_matched_sid>100102</if_matched_sid><different_srcip/><description>Many doors.</description></rule></group>"""
    source = apply_ruleset_file_changes(load_ruleset(has_stock_rules=False), {"etc/rules/zzz.xml": rule})
    clock, program = FakeClock(), compile_program(source)
    former, node = Session("a", clock, program).load("001"), Session("b", clock, program).load("001")
    former.send("001", "accepted")
    tokens, (window,) = decode_msgpack(former.save()[0])
    window[-1][1][0][5] = forged_values
    for number in range(6):
        if number == is_merged:
            node.load("001", [msgspec.msgpack.encode([tokens, [window]])])
        node.send("001", "accepted", f"10.0.0.{number}")
    assert node.list_rules() == [100120] * 2
