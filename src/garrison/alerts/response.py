"""Selects the active responses to a verdict and encodes their orders. Pure.

    Verdict ──▶ responses of its rule ──▶ white list ──▶ ResponseOrder(target="001", payload=b'{"version":1,...}')

A response belongs to rules by level, groups or id, but never to rules of level 0 or with the option `no_ar`.

The response program receives the address and the user of the event as arguments. An attacker can choose both by what he
writes into a log, so both are checked. An invalid address refuses the order. An impossible user name is omitted, so that
it cannot protect the address beside it; without an address it refuses the order.
Source: docs/protocol/alerts.md 5, 6.1, 6.2; docs/protocol/rules.md 8.
"""

from __future__ import annotations

import ipaddress
import json
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from garrison.analysis.event import LOCAL_AGENT, Event, RuleInfo, Verdict
from garrison.analysis.patterns.languages import MatchPattern, RegexPattern
from garrison.config.model import RespondingConfig, ResponseConfig
from garrison.wire.response_order import MAX_ORDER_BYTES, ResponseSubject, encode_old_order, encode_order

ALL = "all"
MANAGER = LOCAL_AGENT.decode()

MAX_CACHED = 20_000
"""Rules in the cache, which is emptied when it is full."""

_USER = re.compile(rb"(?:[A-Za-z0-9._@?][A-Za-z0-9._@?-]{0,127})?")
"""The longest valid names are mail addresses. A leading dash would be an option of the program."""
_ADDRESS = re.compile(rb"[0-9A-Fa-f:.]{2,45}")
_WINDOWS_ADDRESS = b"win.eventdata.ipaddress"
"""Stock programs read the address from this field when an alert has no `srcip`."""
_AGENT_ID = re.compile(rb"[0-9]{3,8}")
_MAPPED = b"::ffff:"
_LONG_TEXTS = ("previous_output", "previous_log", "full_log")

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


@dataclass(frozen=True, slots=True, kw_only=True)
class ResponseOrder:
    """One response for one target: an agent's id, `000` for this node, or `all`.

    Agents since 4.2 read `payload`, earlier ones `old`.
    """

    target: str
    name: str
    payload: bytes
    old: bytes


class ResponseRefused(Exception):
    """The order must not be sent; the message is the reason."""


class Responses:
    """The active responses of a node. `node` is its name in the cluster, for the orders."""

    def __init__(self, config: RespondingConfig, node: str) -> None:
        self._node = node
        self._bindings = [(response, _compile_group_test(response)) for response in config.responses]
        self._white_list = WhiteList(config.white_list)
        self._of_rule: dict[RuleInfo, tuple[ResponseConfig, ...]] = {}

    def of(self, verdict: Verdict) -> tuple[ResponseConfig, ...]:
        """Return the responses of the verdict's rule; usually none."""
        rule_info = verdict.rule
        if rule_info is None or not verdict.is_recorded or not self._bindings:
            return ()
        responses = self._of_rule.get(rule_info)
        if responses is None:
            if len(self._of_rule) >= MAX_CACHED:  # rules of earlier rulesets
                self._of_rule.clear()
            responses = self._of_rule[rule_info] = tuple(
                response
                for response, group_test in self._bindings
                if is_triggered_by(rule_info, response, group_test)
            )
        return responses

    def orders(
        self, verdict: Verdict, ordered: Sequence[ResponseConfig], alert: bytes
    ) -> list[ResponseOrder]:
        """Return the orders for `ordered`; `alert` is the line of the alert. Raises `ResponseRefused`."""
        event = verdict.event
        address = event.static.get("srcip") or event.by_name.get(_WINDOWS_ADDRESS) or b""
        if address and address in self._white_list:
            return []
        if address and not _is_address(address):
            raise ResponseRefused("its address is not valid")
        text, subject = alert.rstrip(b"\n"), _build_subject(verdict, alert)
        if not _USER.fullmatch(subject.user):
            if not address:
                raise ResponseRefused("its user name is not valid")
            text, subject = _without_user(text), replace(subject, user=b"")
        text = _shorten_alert(text)
        commands = []
        for response in ordered:
            payload = encode_order(self._node, response.name, response.extra_args, text)
            if len(payload) > MAX_ORDER_BYTES:
                raise ResponseRefused("its alert is too long for an agent")
            old = encode_old_order(response.name, response.extra_args, subject)
            commands += [
                ResponseOrder(target=target, name=response.name, payload=payload, old=old)
                for target in _find_targets(response, event)
            ]
        return commands


def _is_address(text: bytes) -> bool:
    try:
        return _ADDRESS.fullmatch(text) is not None and bool(ipaddress.ip_address(text.decode("ascii")))
    except ValueError:
        return False


def _without_user(alert: bytes) -> bytes:
    value = _decode_alert(alert)
    value["data"].pop("dstuser", None)
    return _encode_alert(value)


def _decode_alert(alert: bytes) -> Any:
    try:
        return json.loads(alert.decode("utf-8", "replace"))
    except RecursionError as error:
        raise ResponseRefused("its alert has too many levels for an agent") from error


def _encode_alert(alert: Any) -> bytes:
    return json.dumps(alert, ensure_ascii=False, separators=(",", ":")).encode("utf-8", "replace")


def _compile_group_test(response: ResponseConfig) -> Callable[[bytes], bool] | None:
    return RegexPattern(response.rules_group.encode()).test if response.rules_group else None


def is_triggered_by(
    rule_info: RuleInfo, response: ResponseConfig, group_test: Callable[[bytes], bool] | None
) -> bool:
    """Return True when the response belongs to the rule; `group_test` is the response's test of groups, if any."""
    if rule_info.level == 0 or not rule_info.allows_response:
        return False
    if rule_info.id in response.rules_id or any(match.id in response.rules_id for match in rule_info.matches):
        return True
    if response.level and group_test is not None:
        return rule_info.level >= response.level and group_test(rule_info.groups)
    if response.level:
        return rule_info.level >= response.level
    return group_test is not None and group_test(rule_info.groups)


def _find_targets(response: ResponseConfig, event: Event) -> list[str]:
    """Return the targets of the order, without duplicates."""
    if response.on_manager:
        return [MANAGER]
    if response.on_all:
        return [ALL]
    targets = [response.agent_id] if response.agent_id is not None else []
    if response.on_sender and _AGENT_ID.fullmatch(event.agent_id):
        targets.append(event.agent_id.decode())
    return list(dict.fromkeys(targets))


def _shorten_alert(alert: bytes) -> bytes:
    """Return the alert; if it is too long for an order, without its logs, because responses need only its fields."""
    if len(alert) <= MAX_ORDER_BYTES // 2:
        return alert
    value = _decode_alert(alert)
    for name in _LONG_TEXTS:
        value.pop(name, None)
    return _encode_alert(value)


def _build_subject(verdict: Verdict, alert: bytes) -> ResponseSubject:
    event, rule_info = verdict.event, verdict.rule
    number = re.search(rb'"id":"([0-9]+\.[0-9]+)"', alert)
    return ResponseSubject(
        user=event.static.get("dstuser") or b"",
        address=event.static.get("srcip") or b"",
        alert_id=number[1] if number else b"",
        rule_id=rule_info.id if rule_info is not None else 0,
        location=event.location,
        file=event.by_name.get(b"file", b""),
    )


class WhiteList:
    """Addresses without responses: IPv4 and IPv6 addresses and networks, and patterns (OS_Match) for other texts."""

    def __init__(self, texts: Sequence[str]) -> None:
        self._networks: list[Network] = []
        self._patterns: list[MatchPattern] = []
        for text in texts:
            try:
                self._networks.append(ipaddress.ip_network(text.removeprefix("!"), strict=False))
            except ValueError:
                self._patterns.append(MatchPattern(text.encode()))

    def __contains__(self, address: bytes) -> bool:
        plain = address[len(_MAPPED) :] if address.lower().startswith(_MAPPED) else address
        if any(pattern.test(plain) for pattern in self._patterns):
            return True
        try:
            number = ipaddress.ip_address(plain.decode("ascii"))
        except ValueError:
            return False
        return any(number in network for network in self._networks)
