"""The core matches the same Sigma rules as a plain evaluation in Python."""

from __future__ import annotations

import json
import uuid
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import cache
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival, Event
from garrison.analysis.run import Analyzer
from garrison.analysis.sigma import model
from garrison.analysis.sigma.sources import SOURCES
from garrison.analysis.source import Source, SourceFile
from garrison.sigma.convert import SourceOptions, convert_sigma_files
from garrison.sigma.rule_ids import RuleIdMap
from tests.oracle.sigma.run import SigmaOracle
from tests.oracle.sigma.sources import READERS, read_records
from tests.sigma.lab import windows
from tests.sigma.recorded_attacks import matched_uuids, public_rules, recorded_events
from tests.sigma.test_sources import CASES
from tests.support.reference import reference_path
from tests.support.starter import starter_program

LOGS = [log if isinstance(log, str) else json.dumps(log) for _, _, log in CASES.values()]
INSERTIONS = [*" \"'/\\.:=?@_-0Aé[]", "/../", "//", "%20", "&amp;", "\udcff", " type=PATH "]

FIELDS = st.sampled_from(["a", "B", "c_d", "missing", ""])
TEXTS = st.text("abAB -é", max_size=3)
TEXT_LISTS = st.lists(TEXTS, max_size=2).map(tuple)
VALUES = TEXTS | st.sampled_from(
    [
        *(
            "1",
            " 2.5 ",
            "1_0",
            "1__0",
            "0x1F",
            "0x_1",
            "0x",
            "-1e3",
            "nan",
            "inf",
            "0x" + "f" * 300,
            "a\vb",
            "a\nb",
        ),
        *("10.0.0.1", "10.0.0.01", "::ffff:10.0.0.1", "fe80::1%eth0", "fe80::1%", "10.0.0.1%a"),
    ]
)
TESTS = st.one_of(
    st.builds(model.TextTest, FIELDS, TEXT_LISTS, TEXT_LISTS, TEXT_LISTS, TEXT_LISTS),
    st.builds(model.ExistsTest, FIELDS),
    st.builds(
        model.RegexTest,
        FIELDS,
        st.sampled_from([r"(?is)\Aa.*b\z", "ab|ba", r"^.$", r"a\sb", r"a\Sb", r"\141\012", "a.b", "B?"]),
    ),
    st.builds(
        model.NetworkTest, FIELDS, st.sampled_from(["10.0.0.0/8", "10.0.0.0/255.0.0.0", "fe80::/10", "::/0"])
    ),
    st.builds(
        model.NumberTest,
        FIELDS,
        st.sampled_from(["lt", "lte", "gt", "gte", "neq"]),
        st.sampled_from([1, 2.5, 10]),
    ),
    st.builds(
        model.ReferenceTest, FIELDS, FIELDS, st.sampled_from(["equals", "startswith", "endswith", "contains"])
    ),
)
FORMULAS = st.recursive(
    TESTS,
    lambda inner: (
        st.builds(model.Negation, inner)
        | st.builds(model.Conjunction, st.lists(inner, max_size=4).map(tuple))
        | st.builds(model.Disjunction, st.lists(inner, max_size=4).map(tuple))
    ),
    max_leaves=6,
)


def count_equal_matches(rules: Iterable[model.ConvertedRule], arrivals: Iterable[Arrival]) -> int:
    """Assert that the core and the oracle agree on each event, and return the number of matches."""
    file = SourceFile(path="a.sigma.jsonl", text=model.encode_rule_set(rules))
    sigma = compile_program(Source(rules=(file,))).sigma
    analyzer, oracle = (
        Analyzer(replace(starter_program(), sigma=sigma), host_name=b"gate"),
        SigmaOracle(sigma),
    )
    count = 0
    for arrival in arrivals:
        if (verdict := analyzer.analyze(arrival)) is not None:
            expected = oracle.find_matches(verdict.event)
            assert matched_uuids(verdict) == expected, arrival.message
            count += len(expected)
    return count


def make_rules(conditions: Iterable[tuple[str, model.Formula]]) -> Iterator[model.ConvertedRule]:
    for number, (source, formula) in enumerate(dict.fromkeys(conditions), start=300_000):
        logic = model.DetectionLogic(source, formula)
        yield model.ConvertedRule(id=number, uuid=str(uuid.UUID(int=number)), title="t", level=9, logic=logic)


def make_arrival(log: str) -> Arrival:
    return Arrival(
        "f" if log.startswith('{"Event"') else "1", b"/x", log.encode(errors="surrogateescape"), 1e9
    )


@cache
def get_plain_analyzer() -> Analyzer:
    return Analyzer(starter_program(), host_name=b"gate")


def describe_fields(event: Event) -> Iterator[tuple[str, model.Formula]]:
    """Yield conditions that tell each source and value of the event from any other."""
    for record in read_records(event):
        yield from ((source, model.Conjunction(())) for source in record.sources)
        for key in (b"", *record.values, *record.unlogged):
            field = key.decode(errors="replace")
            yield record.sources[-1], model.Negation(model.ExistsTest(field))
            for value in record.get_field_values(key):
                yield record.sources[-1], model.TextTest(field, equals=(value.decode(errors="replace"),))


def mutate(log: str, random: Random) -> str:
    start = random.randrange(len(log))
    insertion: str = random.choice(["", *INSERTIONS])
    return log[:start] + insertion + log[start + random.choice([0, 0, 1, 3]) :]


def test_core_knows_the_same_log_sources() -> None:
    assert {source for reader in READERS for source in reader.sources} == SOURCES


@pytest.mark.long
def test_public_rules_match_the_same_recorded_attacks() -> None:
    folder = reference_path("sigma")
    # Conversion and plain evaluation are slow. The tests in `tests/sigma` run all rules on these events.
    files = public_rules(folder)[::3]
    rules = convert_sigma_files(files, SourceOptions(), RuleIdMap().get_or_assign_id).rules.values()
    assert count_equal_matches(rules, (event.arrival for event in recorded_events(folder))) > 30


@pytest.mark.long
@settings(max_examples=20, deadline=None)
@given(
    st.lists(FORMULAS, min_size=15, max_size=15),
    st.lists(st.tuples(VALUES, VALUES, VALUES), min_size=10, max_size=10),
)
def test_generated_formulas_match_the_same_events(
    formulas: list[model.Formula], rows: list[tuple[str, str, str]]
) -> None:
    logs = [windows(A=a, b=b, CD=c) for a, b, c in rows]
    logs += [json.dumps({"auditType": 1, "a": [a, b], "b": [c, *"123456789"], "c d": c}) for a, b, c in rows]
    formulas = [*formulas, *map(model.Negation, formulas)]
    rules = make_rules((source, formula) for source in ("windows", "bitbucket/audit") for formula in formulas)
    assert count_equal_matches(rules, map(make_arrival, logs)) > 0


@pytest.mark.long
@settings(max_examples=6, deadline=None)
@given(st.randoms(use_true_random=True))
def test_mutated_logs_of_each_format_have_the_same_fields(random: Random) -> None:
    arrivals = [
        make_arrival(form) for log in LOGS for form in (log, mutate(log, random), mutate(log, random))
    ]
    verdicts = filter(None, map(get_plain_analyzer().analyze, arrivals))
    rules = make_rules(condition for verdict in verdicts for condition in describe_fields(verdict.event))
    assert count_equal_matches(rules, arrivals) > len(arrivals)
