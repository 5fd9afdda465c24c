"""Sigma correlations. An event `a:ana:h1@5` matches the rule a, has the user ana and the host h1, and comes at second 5."""

from __future__ import annotations

import pytest

from garrison.analysis.run import Analyzer
from tests.sigma.lab import SigmaLab, converted, correlation, rule, windows

BASES = [rule(f"{{Kind|contains: {name}}}", title=name) for name in "ab"]
COUNT = "type: event_count, rules: [a], group-by: [User], condition: {gt: 2}"
VALUES = "type: value_count, rules: [a], group-by: [User], condition: {gte: 2, field: Host}"
BOTH = "type: temporal, rules: [a, b], group-by: [User]"
ORDERED = "type: temporal_ordered, rules: [a, b], group-by: [User]"


def alerts(lab: SigmaLab, events: str) -> str:
    """Return the rules in the alert of each event; a dot for no alert."""
    found = []
    for event in events.split():
        values, _, at = event.partition("@")
        log = windows(**dict(zip(("Kind", "User", "Host"), values.split(":"), strict=False)))
        found.append("+".join(lab.titles(log, int(at or 0))) or ".")
    return " ".join(found)


@pytest.mark.parametrize(
    ("members", "events", "expected"),
    [
        (COUNT, "a:ana a:bob a:ANA a:ana a:ana b:ana", ". . . many . b"),
        (COUNT, "a:ana a:ana@30 a:ana@61 a:ana@90", ". . . many"),
        (COUNT, "a:ana@9000 a:ana a:ana@100 a:ana@200 a:ana@201 a:ana@202", ". . . . . many"),
        (COUNT, "a a a", ". . ."),
        (COUNT + ", generate: true", "a:ana a:ana a:ana", "a a many+a"),
        (COUNT.replace("[a]", "[a, b]"), "ab:ana a:ana b:ana", ". . many"),
        (VALUES, "a:ana:h1 a:ana:h1@50 a:ana@50 a:bob:h2@50 a:ana:h2@100", ". . . . many"),
        (BOTH, "b:ana b:ana a:bob a:ana b:bob@61", ". . . many ."),
        (ORDERED, "b:ana a:ana b:ana b:ana", ". . many ."),
        (ORDERED, "ab:ana b:ana@61 a:ana@62 b:ana@63", ". . . many"),
        (
            BOTH.replace("User", "who") + ", aliases: {who: {a: User, b: Host}}",
            "a:x:y b:x:y b:y:x",
            ". . many",
        ),
    ],
)
def test_each_correlation_type_alerts_on_the_expected_events(
    members: str, events: str, expected: str
) -> None:
    assert alerts(SigmaLab(correlation(members), *BASES), events) == expected


def test_correlation_rule_can_use_matches_of_another_correlation_rule_as_input() -> None:
    lab = SigmaLab(correlation(ORDERED.replace("[a,", "[many,"), "breach"), correlation(COUNT), *BASES)
    assert alerts(lab, "a:ana a:ana b:ana a:ana b:ana") == ". . . . breach"


@pytest.mark.parametrize(("members", "expected"), [(COUNT, "many"), (COUNT.replace("2", "1"), ".")])
def test_sigma_correlation_counts_survive_a_reload_unless_the_rule_changed(
    members: str, expected: str
) -> None:
    old, new = (SigmaLab(*BASES, correlation(each)) for each in (COUNT, members))
    assert alerts(old, "a:ana a:ana") == ". ."
    new.analyzer = Analyzer(new.analyzer.program, host_name=b"gate", state=old.analyzer.state)
    assert alerts(new, "a:ana") == expected


def test_idle_correlation_groups_are_evicted_and_counted_at_the_memory_limit() -> None:
    lab = SigmaLab(*BASES, correlation(COUNT))
    lab.analyzer.state.memory.set_limit(4_500)
    assert alerts(lab, "a:ana a:bob a:ana a:eve a:ana a:bob a:bob") == ". . . . many . ."
    assert sum(lab.analyzer.state.memory.count_evicted().values()) == 1


@pytest.mark.parametrize(
    ("members", "reason"),
    [
        (COUNT.replace("gt", "lt"), "`lt` is decided only after the time span"),
        (COUNT.replace("2", "10000"), "can count 1 to 10000, not 10001"),
        (COUNT.replace("[a]", "[c]"), "needs one rule 'c'; the files have 0"),
        (COUNT.replace("[a]", "[many]"), "counts a refused rule or itself"),
        (VALUES.replace("value_count", "value_sum"), "type value_sum"),
        (BOTH + ", condition: a and not b", "`and`, `or` or `not`"),
    ],
)
def test_unsupported_correlations_are_refused(members: str, reason: str) -> None:
    conversion = converted(*BASES, correlation(members))
    assert len(conversion.rules) == 2 and reason in conversion.refused[0].reason
