"""The operations on the log test. Source: docs/protocol/http-api.md 2.7."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from garrison.api.http import envelope
from garrison.api.http.errors import failure
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.api.rpc import RunLogTest
from garrison.api.ruleset.items import Item
from garrison.api.ruleset.views import Answer


async def handle_logtest(call: Call, api: Api) -> Answer:
    """The log test's result for a log; error 7000 with its message."""
    names = ("event", "log_format", "location", "token")
    return await run_logtest(call, api, {name: call.body[name] for name in names if name in call.body})


async def handle_explained_logtest(call: Call, api: Api) -> Answer:
    """The log test's result; `explain` adds the decoders and rules that were tried and the reasons why they did not
    match."""
    body = call.body
    token = {"token": body["token"]} if body.get("token") else {}
    data = (await run_logtest(call, api, {**logtest_parameters(body, body["log"]), **token}))["data"]
    return envelope.data_result({"token": data["token"], **extract_explained_result(data)})


def logtest_parameters(body: Item, log: str) -> Item:
    """The parameters of the log test. `body` may give the log's location and format, and whether to explain."""
    return {
        "event": log,
        "log_format": body.get("log_format", "syslog"),
        "location": body.get("location") or "api",
        "options": {"trace": body.get("explain", True)},
    }


def extract_explained_result(data: Mapping[str, Any]) -> Item:
    """The parts of the log test's answer that our own operations return."""
    return {
        "output": data["output"],
        "alert": data["alert"],
        "messages": data.get("messages", []),
        "explain": data.get("trace"),
        **({"sigma": data["sigma"]} if "sigma" in data else {}),
    }


async def run_logtest(call: Call, api: Api, parameters: Item) -> Answer:
    """The log test's answer for one log."""
    call.rights.require("logtest:run")
    reply = await _send_logtest_request(api, RunLogTest("log_processing", parameters))
    return {"error": 0, "data": extract_logtest_data(reply)}


def extract_logtest_data(reply: Mapping[str, Any]) -> Item:
    """The `data` of the log test's reply; error 7000 with its message when it processed nothing."""
    data: Item = reply.get("data", {})
    if reply.get("error") or data.get("codemsg", -1) < 0:
        raise failure(
            7000, reply.get("message") or "; ".join(map(str, data.get("messages", []))) or "it failed"
        )
    return data


async def end_logtest_session(call: Call, api: Api) -> Answer:
    """End a session of the log test. `codemsg` -1 means that it had ended before."""
    call.rights.require("logtest:run")
    reply = await _send_logtest_request(api, RunLogTest("remove_session", {"token": call["token"]}))
    if reply.get("error"):
        raise failure(7000, str(reply.get("message", "")))
    data = reply.get("data", {})
    return {"error": 0, "data": {"codemsg": data.get("codemsg", -1), "messages": data.get("messages", [])}}


async def _send_logtest_request(api: Api, request: RunLogTest) -> Item:
    """Send a request to the master, because its sessions are then found from every node. Without a master, ask this
    node."""
    master = next((node.name for node in api.cluster.nodes() if node.type == "master"), api.cluster.name)
    return await api.cluster.ask(master, request)
