"""The core gives the same verdicts as a plain evaluation in Python.

A usual run takes samples. `ORACLE_SCALE=50` in the environment asks for fifty times as many cases.
"""

from __future__ import annotations

import json
import lzma
import os
from collections.abc import Callable, Iterable, Sequence
from dataclasses import fields, replace
from functools import cache
from random import Random
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from garrison.analysis.compile import compile_program
from garrison.analysis.event import SIGMA, Arrival, Event, Verdict
from garrison.analysis.modules.stored_windows_event import is_agent_message, to_agent_message
from garrison.analysis.patterns import OSREGEX, PCRE2, compile_pattern
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer
from garrison.analysis.source import SourceFile, Thresholds
from garrison.core.osregex import BadOsRegex, SearchGivenUp
from tests.analysis.lab import AT, source
from tests.analysis.patterns.test_languages import PATTERNS, SHARED, SUBJECTS
from tests.analysis.test_fuzz import damage, logs
from tests.analysis.test_random_rules import LISTS, STATEFUL_DECODERS, make_arrivals, make_rules
from tests.oracle.analysis.patterns import search
from tests.oracle.analysis.run import Oracle
from tests.ruleset.test_samples import expanded, samples
from tests.sigma.recorded_attacks import recorded_events
from tests.support.reference import full_program, reference_path, with_stock_set
from tests.support.starter import starter_program
from tests.support.windows_vectors import read_windows_vectors

STARTER_FILE = "ruleset/rules/8100-sshd.xml"
SCALE = int(os.environ.get("ORACLE_SCALE", "1"))


def list_members(verdict: Verdict | None) -> list[dict[str, Any]]:
    """Return all members of a verdict and of its event, and then those of its further XML verdicts."""
    if verdict is None:
        return []
    members = {field.name: getattr(verdict, field.name) for field in fields(Verdict)}
    del members["event"], members["further"]
    members |= {f"event.{field.name}": getattr(verdict.event, field.name) for field in fields(Event)}
    return [members, *(list_members(other)[0] for other in verdict.further if other.layer != SIGMA)]


def count_equal_alerts(program: Program, arrivals: Sequence[Arrival], *, is_log_test: bool = False) -> int:
    """Assert that the core and the oracle agree on each event, and return the number of alerts."""
    analyzer = Analyzer(program, host_name=b"gate.example", is_log_test=is_log_test, max_search_s=60)
    oracle, count = Oracle(program, host_name=b"gate.example", is_log_test=is_log_test), 0
    for arrival in arrivals:
        layers = list_members(analyzer.analyze(arrival))
        assert layers == list_members(oracle.analyze(arrival)), arrival
        count += sum(layer["is_alert"] for layer in layers)
    return count


def make_arrival(log: bytes, location: bytes = b"[001] (web) any->/var/log/x") -> Arrival:
    message = to_agent_message(log)
    return Arrival("f" if is_agent_message(message) else "1", location, message, AT)


def read_samples() -> list[Arrival]:
    return [
        make_arrival(log, place)._replace(queue=sample["queue"])
        if "queue" in sample
        else make_arrival(log, place)
        for sample in (param.values[0] for param in samples())
        for place, log in expanded(sample)[:20]
    ]


def read_corpus() -> list[Arrival]:
    return list(map(make_arrival, logs()))


def read_real_logs() -> list[Arrival]:
    paths = sorted(reference_path("logs").glob("*.log"))
    return [Arrival("2", b"192.0.2.7", log, AT) for path in paths for log in path.read_bytes().splitlines()]


def read_windows_recording() -> list[Arrival]:
    location = b"[002] (pc) any->EventChannel"
    return [Arrival("f", location, vector["message"].encode(), AT) for vector in read_windows_vectors()]


def read_alert_recording() -> list[Arrival]:
    with lzma.open(reference_path("spec/vectors/alerts/recorded.jsonl.xz")) as file:
        messages = [row["message"] for row in map(json.loads, file) if "message" in row]
    parts = (message.encode("utf-8", "surrogateescape").split(b":", 2) for message in messages)
    return [
        Arrival(one[0].decode(), b"[003] (db) any->" + one[1], one[2], AT) for one in parts if len(one) == 3
    ]


def read_attacks() -> list[Arrival]:
    return [event.arrival for event in recorded_events(reference_path("sigma"))]


STREAMS = [
    read_samples,
    read_corpus,
    read_real_logs,
    read_windows_recording,
    read_alert_recording,
    read_attacks,
]
PROGRAMS: dict[str, Callable[[], Program]] = {
    "starter": starter_program,
    "stock": full_program,
    "both": cache(lambda: compile_program(with_stock_set())),
}


@cache
def read_stream(read: Callable[[], list[Arrival]]) -> list[Arrival]:
    return read()


def take_runs(arrivals: list[Arrival], dice: Random) -> list[Arrival]:
    """Return a sample of neighbouring events, so that composite rules fire too."""
    starts = range(0, len(arrivals), 10)
    chosen = sorted(dice.sample(starts, min(len(starts), 10 * SCALE)))
    return [arrival for start in chosen for arrival in arrivals[start : start + 10]]


def spread_in_time(arrivals: Iterable[Arrival]) -> list[Arrival]:
    return [arrival._replace(at=AT + number / 2) for number, arrival in enumerate(arrivals)]


@pytest.mark.long
@pytest.mark.parametrize("read", STREAMS)
@pytest.mark.parametrize("ruleset", PROGRAMS)
def test_recorded_events_and_damaged_copies_get_the_same_verdicts(
    ruleset: str, read: Callable[[], list[Arrival]]
) -> None:
    dice = Random(ruleset)
    whole = take_runs(read_stream(read), dice)
    damaged = [one._replace(message=damage(one.message, dice.choice(whole).message, dice)) for one in whole]
    assert count_equal_alerts(PROGRAMS[ruleset](), spread_in_time(whole + damaged)) > 0


def send_as_backlog(arrivals: list[Arrival]) -> list[Arrival]:
    """Return the events with their times of reading, but received at one moment.

    A late event or a log test may meet an expired entry until the core has swept it. In a backlog, none expires.
    """
    end = arrivals[-1].at
    return [one._replace(at=end, age_s=end - one.at + one.age_s) for one in arrivals]


@pytest.mark.long
@pytest.mark.parametrize("has_starter_layer", [False, True])
def test_generated_rules_give_the_same_verdicts_on_generated_events(has_starter_layer: bool) -> None:
    alerts = 0
    for seed in range(30 * SCALE):
        dice = Random(seed)
        thresholds = Thresholds(is_strict=seed % 7 == 6)
        files = source(make_rules(dice), decoders=STATEFUL_DECODERS, lists=LISTS, thresholds=thresholds)
        if has_starter_layer:
            base = '<rule id="300" level="4"><program_name>^tst</program_name><description>s</description></rule>'
            text = f'<group name="s,">{base}{make_rules(dice, 300)}</group>'
            files = replace(files, rules=(SourceFile(path=STARTER_FILE, text=text.encode()), *files.rules))
        program = compile_program(files)
        assert (program.starter is not None) == (has_starter_layer and not thresholds.is_strict)
        is_log_test, has_late = seed % 5 == 4, seed % 2 == 1
        arrivals = make_arrivals(dice, 150, has_late=has_late)
        if is_log_test or has_late:
            arrivals = send_as_backlog(arrivals)
        alerts += count_equal_alerts(program, arrivals, is_log_test=is_log_test)
    assert alerts > 1_000


PADDINGS = st.sampled_from([b"", b"", b"a", b"1", b"~", b" ", b"a1 ", b"\n"])


def assert_equal_searches(text: bytes, language: str, subjects: list[bytes], padding: bytes) -> None:
    """Compare the last index and the captures. Padding makes the subjects long, so that other engines search first."""
    pattern, long = (
        compile_pattern(text, language),
        (padding * 1_100)[: 330 if language == OSREGEX else 1_100],
    )
    for subject in {form for one in subjects for form in (one, one + long + one)}:
        for wants_captures in (False, True):
            try:
                expected = search(pattern, subject, wants_captures=wants_captures)
            except SearchGivenUp:
                continue
            found = pattern.search(subject, wants_captures=wants_captures)
            assert (found and found[0]) == (expected and expected.last), subject
            if wants_captures:
                assert (found and tuple(found[1])) == (expected and expected.captures), subject
            else:
                assert pattern.test(subject) == (expected is not None), subject


@pytest.mark.long
@settings(max_examples=150 * SCALE, deadline=None)
@given(PATTERNS, st.lists(SUBJECTS, min_size=2, max_size=2), PADDINGS)
def test_osregex_finds_the_same_end_and_captures(text: bytes, subjects: list[bytes], padding: bytes) -> None:
    try:
        compile_pattern(text, OSREGEX)
    except BadOsRegex:
        return
    assert_equal_searches(text, OSREGEX, subjects, padding)


@settings(max_examples=150 * SCALE, deadline=None)
@given(
    SHARED,
    st.sampled_from([b"", b"^", b"(?i)", b"(?s)", b"(?m)^", b"(?<=a)"]),
    st.sampled_from([b"", b"$", rb"\z", rb"\Z", rb"\B"]),
    st.lists(SUBJECTS, min_size=2, max_size=2),
    PADDINGS,
)
def test_pcre2_finds_the_same_end_and_captures(
    body: bytes, head: bytes, tail: bytes, subjects: list[bytes], padding: bytes
) -> None:
    assert_equal_searches(head + body + tail, PCRE2, subjects, padding)
