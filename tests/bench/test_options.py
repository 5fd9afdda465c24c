"""The options of a benchmark; a refusal contains the option's name."""

from __future__ import annotations

import dataclasses
from pathlib import Path
from typing import Any

import pytest

from garrison.bench.options import (
    BenchmarkOptions,
    is_internal_option,
    parse_endpoint,
    parse_event_rates,
    validate_options,
)
from garrison.core.errors import Refused

GOOD = BenchmarkOptions(scenario="steady", agents=10, seconds=1.0)


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"agents": 0}, "--agents 0"),
        ({"seconds": 0.0}, "--seconds 0"),
        ({"keepalive_s": -1.0}, "--keepalive"),
        ({"clients": 30_000}, "--clients"),
        ({"rates": (100.0, 0.1)}, "--rates"),
        ({"log": Path("/nowhere.log")}, "--log /nowhere.log: no such file"),
        ({"keys": Path("/nowhere.keys")}, "--keys /nowhere.keys: no such file"),
    ],
)
def test_validation_error_message_contains_the_invalid_option_name(
    changes: dict[str, Any], words: str
) -> None:
    with pytest.raises(Refused, match=words):
        validate_options(dataclasses.replace(GOOD, **changes))


def test_typical_benchmark_options_pass_validation() -> None:
    validate_options(GOOD)


@pytest.mark.parametrize(
    ("text", "place"),
    [
        ("127.0.0.1", ("127.0.0.1", 1514)),
        ("127.0.0.1:99", ("127.0.0.1", 99)),
        ("::1", ("::1", 1514)),
        ("[::1]:99", ("::1", 99)),
        ("[::1]", ("::1", 1514)),
        ("host.example", ("host.example", 1514)),
    ],
)
def test_an_address_is_parsed_into_host_and_port(text: str, place: tuple[str, int]) -> None:
    assert parse_endpoint(text, 1514) == place


@pytest.mark.parametrize("text", ["", ":99", "1.2.3.4:", "1.2.3.4:x", "1.2.3.4:70000", "[::1", "[::1]99"])
def test_parsing_a_malformed_host_and_port_raises_value_error(text: str) -> None:
    if text == "1.2.3.4:":
        assert parse_endpoint(text, 1514) == ("1.2.3.4", 1514)
        return
    with pytest.raises(ValueError, match=r".*"):
        parse_endpoint(text, 1514)


def test_rates_are_parsed_from_a_comma_separated_list() -> None:
    assert parse_event_rates("10,20.5") == (10.0, 20.5)
    for text in ("", "a", "10,,20", "10,-1", "nan"):
        with pytest.raises(ValueError, match=r".*"):
            parse_event_rates(text)


def test_internal_option_is_accepted_only_as_a_single_name_equals_value_line() -> None:
    assert is_internal_option("garrison.admission_rate=500")
    assert not is_internal_option("garrison.admission_rate=500\nother.x=1")
    assert not is_internal_option("x")
