"""A node sets its copies aside only with a proof of another cluster, and the order of `<nodes>` selects the founder."""

from __future__ import annotations

from dataclasses import replace

import pytest

from garrison.cluster.joining.plan import (
    EngineFacts,
    Founder,
    Origin,
    Place,
    Undecided,
    Verdict,
    decide_join_action,
    has_foreign_engine_data,
    may_have_changed_cluster,
)
from garrison.coordination.identity.node_info import NodeInfo

OURS, THEIRS = frozenset({"a" * 32}), frozenset({"b" * 32})


def place(members: str, own: str | None = None, key: str = "old") -> Place:
    """Each letter of `members` is an address."""
    return Place(node_name="n", members=tuple(members), own=own, authorities=frozenset({key}))


def engine(members: str, since: float = 200.0, lineage: frozenset[str] = THEIRS) -> EngineFacts:
    nodes = [NodeInfo(name=name, address=name, is_member=True, joined_at=since) for name in members]
    return EngineFacts(lineage=lineage, live=nodes, known=nodes)


ALONE = Origin(place=place("b", "b"), seen_at=100.0)
WORKER = Origin(place=place("x"), has_other_nodes=True, seen_at=100.0)
FOUNDED_BY_A = Founder(address="a", lineage=THEIRS, is_done=True)


@pytest.mark.parametrize(
    ("origin", "present", "facts", "verdict"),
    [
        pytest.param(ALONE, place("y"), engine("y"), Verdict.SET_ASIDE, id="ran alone, same key"),
        pytest.param(ALONE, place("y"), engine("y", lineage=OURS), Verdict.SET_ASIDE, id="a clone"),
        pytest.param(ALONE, place("bcd", "b"), engine("cde"), Verdict.SET_ASIDE, id="replaces a member"),
        pytest.param(ALONE, place("bcd", "b"), engine("cd"), Verdict.FOUND, id="new members started first"),
        pytest.param(ALONE, place("abc", "b"), engine("a"), Verdict.FOUND, id="the first member declined"),
        pytest.param(WORKER, place("y", key="new"), engine("y"), Verdict.SET_ASIDE, id="other key"),
        pytest.param(
            WORKER,
            place("y"),
            replace(engine("y", since=50.0), has_agents=True),
            Verdict.SET_ASIDE,
            id="ran side by side",
        ),
        pytest.param(WORKER, place("y"), engine("y"), Verdict.KEEP, id="empty master at another address"),
        pytest.param(
            WORKER, place("y", key="new"), engine("y", lineage=OURS), Verdict.KEEP, id="new address and key"
        ),
        pytest.param(
            WORKER,
            place("xyz", key="new"),
            replace(engine("yz"), is_formed=True),
            Verdict.KEEP,
            id="its master is not back",
        ),
        pytest.param(
            WORKER,
            place("axz"),
            replace(engine("axz"), founder=FOUNDED_BY_A),
            Verdict.SET_ASIDE,
            id="its master gave way to a founder",
        ),
    ],
)
def test_join_action_is_keep_archive_or_bootstrap_depending_on_the_old_and_new_cluster(
    origin: Origin, present: Place, facts: EngineFacts, verdict: Verdict
) -> None:
    assert may_have_changed_cluster(origin.place, present)
    assert decide_join_action(origin, OURS, present, facts, is_candidate=True) is verdict


def test_key_change_or_switch_to_standalone_nats_is_not_treated_as_a_cluster_change() -> None:
    assert not may_have_changed_cluster(place("x"), place("x", key="new"))
    assert not may_have_changed_cluster(place("xyz", "x"), place("x", "x", key="new"))


def test_second_listed_node_archives_its_data_after_the_first_node_bootstraps_the_cluster() -> None:
    def verdict(founder: Founder | None) -> Verdict | Undecided:
        return decide_join_action(
            ALONE, OURS, place("abc", "b"), EngineFacts(founder=founder), is_candidate=True
        )

    assert "it waits for a, which comes before it" in str(verdict(None))
    assert "it waits for the data of a" in str(verdict(replace(FOUNDED_BY_A, is_done=False)))
    assert verdict(FOUNDED_BY_A) is Verdict.SET_ASIDE
    assert verdict(Founder(address="b", lineage=OURS)) is Verdict.FOUND, "a founder goes on after a restart"


def test_worker_never_bootstraps_a_cluster_and_keeps_its_data_until_a_master_exists() -> None:
    present = place("bcd", "b")
    assert "waits for the first master" in str(
        decide_join_action(ALONE, OURS, present, EngineFacts(), is_candidate=False)
    )
    assert decide_join_action(ALONE, OURS, present, engine("c"), is_candidate=False) is Verdict.SET_ASIDE


def test_nats_data_belongs_to_another_cluster_only_if_both_key_and_peers_changed() -> None:
    assert has_foreign_engine_data(place("abc", "c"), place("cde", "c", key="new"))
    assert not has_foreign_engine_data(place("abc", "c"), place("def", "f"))
    assert not has_foreign_engine_data(place("abc", "c"), place("abc", "c", key="new"))


def test_node_that_crashed_after_completing_cluster_bootstrap_keeps_its_data() -> None:
    facts = replace(engine("abc"), founder=Founder(address="b", lineage=OURS, is_done=True))
    assert decide_join_action(ALONE, OURS, place("abc", "b"), facts, is_candidate=True) is Verdict.KEEP


def test_node_replacing_a_removed_member_does_not_bootstrap_the_cluster_again() -> None:
    facts = replace(engine("cd"), is_formed=True)
    assert decide_join_action(ALONE, OURS, place("bcd", "b"), facts, is_candidate=True) is Verdict.SET_ASIDE


@pytest.mark.parametrize(("has_agents", "verdict"), [(False, Verdict.FOUND), (True, Verdict.SET_ASIDE)])
def test_last_of_five_nodes_to_join_bootstraps_the_cluster_unless_it_already_has_agents(
    has_agents: bool, verdict: Verdict
) -> None:
    facts = replace(engine("cdef"), has_agents=has_agents)
    assert decide_join_action(ALONE, OURS, place("bcdef", "b"), facts, is_candidate=True) is verdict


def test_worker_keeps_its_data_on_joining_an_empty_master_started_before_the_old_one_stopped() -> None:
    assert (
        decide_join_action(WORKER, OURS, place("y"), engine("y", since=50.0), is_candidate=False)
        is Verdict.KEEP
    )


@pytest.mark.parametrize("own", ["w", None])
def test_worker_waits_to_join_until_its_old_master_has_bootstrapped_or_joined_the_new_cluster(
    own: str | None,
) -> None:
    def verdict(facts: EngineFacts) -> Verdict | Undecided:
        return decide_join_action(WORKER, OURS, place("wxz", own), facts, is_candidate=False)

    assert "it waits for the data of x" in str(verdict(engine("wz")))
    assert verdict(EngineFacts(founder=Founder(address="x", lineage=OURS, is_done=True))) is Verdict.KEEP
    assert verdict(engine("wxz")) is Verdict.KEEP, "its master returned with an empty disk"


def test_second_listed_node_bootstraps_the_cluster_if_the_first_declined_to_bootstrap_it() -> None:
    facts = EngineFacts(declined=frozenset("a"))
    assert decide_join_action(ALONE, OURS, place("abc", "b"), facts, is_candidate=True) is Verdict.FOUND
