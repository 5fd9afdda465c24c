"""The control socket accepts known commands and bounded questions, and returns errors with their numbers."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.cluster.control.server import ControlServer
from garrison.cluster.rpc.agents import AddAgent
from garrison.cluster.rpc.nodes import ShowRole
from garrison.core.errors import ClusterUnavailable, CoordinationError, Refused, StoreError
from garrison.core.rpc import Request, to_json_values


def ask(line: bytes, error: Exception | None = None) -> Any:
    """The reply of a node that returns each question as its answer, or raises `error`."""

    async def echo(question: Request[Any], who: str) -> Any:
        if error is not None:
            raise error
        return question

    server = ControlServer(Path(), {"echo": AddAgent, "fail": ShowRole}, echo)
    return json.loads(asyncio.run(server.handle_request_line(line, "ann")))


def echoed(**arguments: Any) -> Any:
    return ask(json.dumps({"command": "echo", "arguments": arguments}).encode())


def test_missing_request_fields_get_defaults_and_unknown_fields_are_ignored() -> None:
    assert echoed(name="web", later=1) == {"data": to_json_values(AddAgent("web"))}
    assert ask(b'{"command":"fail"}') == {"data": {}}


@pytest.mark.parametrize(
    ("error", "code"),
    [
        (Refused("no", 1701), 1701),
        (ClusterUnavailable("x"), 3023),
        (CoordinationError("x"), 3018),
        (StoreError("/x", "full"), 1000),
    ],
)
def test_error_response_contains_the_code_of_the_raised_error(error: Exception, code: int) -> None:
    assert ask(b'{"command":"fail"}', error)["error"]["code"] == code


@given(st.binary(max_size=200))
def test_arbitrary_request_bytes_get_a_data_response_or_error_1000(question: bytes) -> None:
    found = ask(question)
    assert "data" in found or found["error"]["code"] == 1000


@pytest.mark.parametrize("name", ["__class__", "answer", "", "../x", "echo\x00"])
def test_undeclared_command_returns_an_unknown_command_error(name: str) -> None:
    found = ask(json.dumps({"command": name}).encode())
    assert found["error"]["message"].startswith("unknown command")


VALUES = st.recursive(
    st.one_of(st.none(), st.booleans(), st.integers(), st.text(max_size=20)),
    lambda inner: st.one_of(
        st.lists(inner, max_size=3), st.dictionaries(st.text(max_size=5), inner, max_size=3)
    ),
    max_leaves=5,
)


@given(VALUES)
def test_argument_of_the_wrong_type_is_rejected_with_its_name_in_the_error(value: Any) -> None:
    found = echoed(name=value)
    if isinstance(value, str) and "\0" not in value:
        assert found["data"]["name"] == value
    else:
        assert "'name'" in found["error"]["message"]


@pytest.mark.parametrize("name", ["\ud800", "é\n"])
def test_an_arbitrary_string_argument_is_echoed_unchanged_over_the_control_socket(name: str) -> None:
    assert echoed(name=name)["data"]["name"] == name
