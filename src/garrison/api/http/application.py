"""Processes one API request, in the order of docs/protocol/http-api.md 1.5, rule 11.

route (404, 405) -> token (401) -> block list and rate (403, 429) -> size (413)
-> parameters and body (400, 406, 415) -> rights (403) -> action
"""

from __future__ import annotations

import asyncio
import logging
import re
from bisect import bisect_left
from collections.abc import Awaitable, Callable
from typing import Any

from garrison.access.context import is_context
from garrison.access.model import User
from garrison.access.rights import Policy, Rights
from garrison.api.http import envelope
from garrison.api.http.envelope import ApiReply
from garrison.api.http.errors import ApiError, failure, malformed_request_error, to_api_error
from garrison.api.http.parameters import parse_path_parameters, parse_query_parameters
from garrison.api.http.request import (
    RequestHead,
    decode_body,
    is_loopback,
    parse_basic_credentials,
    parse_bearer_token,
    parse_query_pairs,
    remove_challenge_for_browsers,
)
from garrison.api.http.routes import JSON, Call, Route, Router, extract_path_values
from garrison.api.nodes import metrics
from garrison.api.ports import Api
from garrison.api.rpc import ShowMetrics
from garrison.api.security.accounts import Caller
from garrison.api.security.declared_rights import find_answering_node, require_declared_rights
from garrison.core.errors import GarrisonError
from garrison.core.limits.rate import WindowLimit
from garrison.filesync.precondition import parse_precondition
from garrison.web.request import PeerLeft

log = logging.getLogger(__name__)

LOG_IN, RUN_AS = "/security/user/authenticate", "/security/user/authenticate/run_as"
GLOBAL_FACTOR = 10
"""Limit of all clients together, as a multiple of one client's."""

MAX_CONTEXT_BYTES = 8192
"""The authorization context of a log-in."""

MAX_JSON_BYTES = 1 << 20

MAX_STRAY_BYTES = 65536
"""Body of operations that need none."""

MAX_ENCODED_HERE = 200
"""Larger lists are encoded in a thread."""

ReadBody = Callable[[int], Awaitable[bytes]]
"""Reads the body, at most the given number of bytes; error 413 beyond that."""


class CallCounters:
    """Counts the API's answers by status and by duration."""

    def __init__(self) -> None:
        self.answers: dict[int, int] = {}
        self.times = [0] * (len(metrics.ANSWER_BOUNDS_S) + 1)
        self.seconds = 0.0

    def note(self, status: int, took_s: float) -> None:
        """Count one answer."""
        self.answers[status] = self.answers.get(status, 0) + 1
        self.times[bisect_left(metrics.ANSWER_BOUNDS_S, took_s)] += 1
        self.seconds += took_s


class Application:
    """Answers the requests to one node's API."""

    def __init__(self, router: Router, api: Api) -> None:
        self.router = router
        self.api = api
        self.counters = CallCounters()
        self.connections: Callable[[], int] = lambda: 0
        maximum = api.settings.get("access.max_request_per_minute")
        is_global = api.settings.get("access.legacy_global_counter")
        self._client_limit = WindowLimit(None if is_global else maximum or None)
        self._total_limit = WindowLimit((maximum if is_global else maximum * GLOBAL_FACTOR) or None)
        self._lenient = frozenset(api.settings.get("compat.lenient"))

    async def answer(self, head: RequestHead, read_body: ReadBody, caller: Caller | None = None) -> ApiReply:
        """The answer to a request. Every error becomes an answer too. A known `caller` needs no token."""
        began = self.api.clock.monotonic()
        is_pretty = "pretty=true" in head.query.lower()
        try:
            reply = await self._process_request(head, read_body, caller)
        except GarrisonError as error:
            reply = envelope.encode_error_response(
                remove_challenge_for_browsers(to_api_error(error), head), is_pretty=is_pretty
            )
        except (asyncio.CancelledError, PeerLeft):
            raise
        except Exception:
            log.exception("A call of the API failed: %s", head.method)
            reply = envelope.encode_error_response(failure(1000), is_pretty=is_pretty)
        self.counters.note(reply.status, self.api.clock.monotonic() - began)
        return reply

    async def _process_request(
        self, head: RequestHead, read_body: ReadBody, caller: Caller | None
    ) -> ApiReply:
        route, parts = self._find_route(head)
        if head.headers.get("expect", "100-continue").lower() != "100-continue":
            raise ApiError(417, "the Expect header supports only 100-continue")
        if route.path in (LOG_IN, RUN_AS) and head.method != "DELETE":
            return await self._log_in(route, head, read_body)
        caller = caller or await self._authenticate_caller(route, head)
        if head.is_counted:
            self._enforce_rate_limit(f"{head.address} {caller.user.name}")
        call = await self._validate_call(route, parts, head, caller, read_body)
        try:
            require_declared_rights(call, self.api, route)
            return await self._run(route, call)
        except GarrisonError as error:
            fault = to_api_error(error)
            if fault.code:
                fault.node = find_answering_node(call, self.api, route)
            raise fault from (None if fault is error else error)

    async def _authenticate_caller(self, found: Route, head: RequestHead) -> Caller:
        """The authenticated caller. Metrics and health need no token from this host, and accept HTTP Basic from
        others."""
        if found.is_open_locally and "authorization" not in head.headers and is_loopback(head.address):
            return COLLECTOR
        is_basic = head.headers.get("authorization", "").lower().startswith("basic ")
        if is_basic and (found.is_open_locally or found.takes_basic):
            name, password = parse_basic_credentials(head)
            return await self.api.accounts.authenticate_caller(name, password, head.address)
        return await self.api.accounts.caller(parse_bearer_token(head))

    def _find_route(self, head: RequestHead) -> tuple[Route, list[str]]:
        routes, parts = self.router.find(head.path)
        if not routes:
            raise ApiError(404, "there is no such path", title="Not Found")
        route = routes.get(head.method)
        if route is None:
            raise ApiError(405, "that path has no such method", headers={"Allow": ", ".join(sorted(routes))})
        if route.is_experimental and not self.api.settings.get("experimental_features"):
            raise failure(1122)
        return route, parts

    def _enforce_rate_limit(self, client: str) -> None:
        now = self.api.clock.monotonic()
        wait_s = self._client_limit.take(client, now)
        if not wait_s and (wait_s := self._total_limit.take("", now)):
            self._client_limit.give_back(client)
        if wait_s:
            raise failure(6001, Retry_After=str(int(wait_s) + 1))

    async def _validate_call(
        self, found: Route, parts: list[str], head: RequestHead, caller: Caller, read_body: ReadBody
    ) -> Call:
        content = await read_body(self._get_max_body_bytes(found))
        values = {
            **parse_path_parameters(found.path_values, extract_path_values(found, parts)),
            **parse_query_parameters(found.declared(), parse_query_pairs(head.query), self._lenient),
        }
        token = head.headers.get("authorization", "").partition(" ")[2].strip()
        body = decode_body(found, head, content)
        wanted = _parse_precondition(head) if found.is_conditional else ()
        return Call(values, body, caller, self.api.clock.now(), head.address, token, wanted)

    def _get_max_body_bytes(self, found: Route) -> int:
        if found.body is None:
            return MAX_STRAY_BYTES
        if found.body.max_bytes:
            return found.body.max_bytes
        if found.body.content_type == JSON:
            return MAX_JSON_BYTES
        return int(self.api.settings.get("max_upload_size")) or 1 << 30

    async def _run(self, found: Route, call: Call) -> ApiReply:
        if found.handler is None:
            return await self._serve_metrics(call)
        try:
            async with asyncio.timeout(
                found.timeout_s(call, self.api.settings.get("intervals.request_timeout"))
            ):
                result = await found.handler(call, self.api)
        except TimeoutError:
            raise failure(3021) from None
        if isinstance(result, ApiReply):
            return result
        if found.method != "GET" and found.path.startswith("/security/") and result.get("error") != 1:
            await self.api.cluster.note("API security changed", _describe_call(found, call), call.who)
        is_pretty = bool(call.values.get("pretty"))
        if _count_affected_items(result) > MAX_ENCODED_HERE:
            reply = await self.api.thread_pool(
                lambda: envelope.encode_response(result, status=found.status, is_pretty=is_pretty)
            )
        else:
            reply = envelope.encode_response(result, status=found.status, is_pretty=is_pretty)
        if found.is_deprecated:
            return ApiReply(reply.status, reply.body, reply.content_type, (("Deprecated", "true"),))
        return reply

    async def _serve_metrics(self, call: Call) -> ApiReply:
        """The metrics of this node and of its API."""
        call.rights.require("manager:read")
        report = await self.api.cluster.ask(self.api.cluster.name, ShowMetrics())
        counted = self.counters
        own = metrics.api_metrics(
            counted.answers,
            counted.times,
            counted.seconds,
            self.connections(),
            self.api.accounts.failed_logins,
        )
        text = metrics.encode_metrics([*metrics.node_metrics(report), *own])
        return ApiReply(200, text, metrics.CONTENT_TYPE)

    async def _log_in(self, found: Route, head: RequestHead, read_body: ReadBody) -> ApiReply:
        name, password = parse_basic_credentials(head)
        self._enforce_rate_limit(head.address)
        content = (
            await _read_context_body(read_body) if found.path == RUN_AS else await read_body(MAX_STRAY_BYTES)
        )
        values = parse_query_parameters(found.query, parse_query_pairs(head.query), self._lenient)
        given = None
        if found.path == RUN_AS:
            given = decode_body(found, head, content)
            if not is_context(given):
                raise malformed_request_error(
                    "the authorization context is not an object, too deep or too large"
                )
        token = await self.api.accounts.log_in(name, password, head.address, given)
        more = (
            (("Deprecated", "true"), ("Link", f'<{LOG_IN}>; rel="successor-version"'))
            if head.method == "GET"
            else ()
        )
        if values["raw"]:
            return ApiReply(200, token.encode(), "text/plain; charset=utf-8", more)
        return ApiReply(200, envelope.encode(envelope.data_result({"token": token})), headers=more)


def _parse_precondition(head: RequestHead) -> tuple[str, ...]:
    try:
        return parse_precondition(head.headers)
    except ValueError as error:
        raise malformed_request_error(str(error)) from error


def _describe_call(found: Route, call: Call) -> str:
    """The operation with its parameters for the journal. Other members of a body are left out, because they may be
    passwords."""
    path = re.sub(r"\{(\w+)\}", lambda part: str(call.values[part.group(1)]), found.path)
    names = [
        parameter.name
        for parameter in found.query
        if call.values.get(parameter.name) not in (None, (), parameter.default)
    ]
    given = [f"{name}={_format_value(call.values[name])}" for name in names]
    body = call.body if isinstance(call.body, dict) else {}
    return " ".join(
        [
            found.method,
            path,
            *given,
            *(f"{name}={body[name]}" for name in ("username", "name") if name in body),
        ]
    )


def _format_value(value: Any) -> str:
    return ",".join(map(str, value)) if isinstance(value, tuple) else str(value)


def _count_affected_items(result: dict[str, Any]) -> int:
    data = result.get("data")
    affected_items = data.get("affected_items") if isinstance(data, dict) else None
    return len(affected_items) if isinstance(affected_items, list) else 0


COLLECTOR = Caller(
    User(id=0, name="collector", password=""),
    (),
    Rights(
        [Policy(id=0, name="figures", actions=("manager:read",), resources=("*:*:*",), effect="allow")],
        "white",
    ),
)
"""The caller that reads metrics and health on the node's own host without a token."""


async def _read_context_body(read_body: ReadBody) -> bytes:
    try:
        return await read_body(MAX_CONTEXT_BYTES)
    except ApiError as error:
        if error.status == 413:
            raise ApiError(
                413, "the authorization context is too large", 413, "Authorization context too large"
            ) from error
        raise
