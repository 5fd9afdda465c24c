"""Selects the active responses that an alert triggers, and encodes their commands for agents. Pure.

    Verdict ──▶ responses of its rule ──▶ white list ──▶ ResponseOrder(target="001", payload=b'{"version":1,...}')

A response belongs to rules by level, groups or id, but never to rules of level 0 or with the option `no_ar`.

The response program receives the address and the user of the event as arguments. An attacker can choose both by what he
writes into a log, so both are checked. With an invalid address, no command is sent. An impossible user name is omitted,
so that it cannot protect the address beside it; if there is no address either, no command is sent.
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
from garrison.analysis.patterns import OSMATCH, OSREGEX, Pattern, compile_pattern
from garrison.config.model import RespondingConfig, ResponseConfig
from garrison.core.user_names import SAFE_USER_NAME
from garrison.wire.audit_event import AUDIT_QUEUE
from garrison.wire.blocks import OrderedBlock, make_target
from garrison.wire.response_order import (
    MAX_ORDER_BYTES,
    ResponseSubject,
    encode_json_command,
    encode_legacy_command,
)

SEARCH_GROUP = b"garrison_search,"
"""The rule group of the alerts of saved searches."""

ALL = "all"
MANAGER = LOCAL_AGENT.decode()

MAX_CACHED_RULES = 20_000
"""Maximum number of rules whose active responses are cached. A full cache is emptied."""

_ADDRESS = re.compile(rb"[0-9A-Fa-f:.]{2,45}")
_WINDOWS_ADDRESS = b"win.eventdata.ipaddress"
"""Stock programs read the address from this field when an alert has no `srcip`."""
_AGENT_ID = re.compile(rb"[0-9]{3,8}")
_MAPPED = b"::ffff:"
_LONG_TEXTS = ("previous_output", "previous_log", "full_log")

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


@dataclass(frozen=True, slots=True, kw_only=True)
class ResponseOrder:
    """One active-response command for one target. `target` is an agent id, `000` for this node, or `all`.

    `payload` is the JSON form for Wazuh agents 4.2 and later. `old` is the legacy form for earlier agents.
    """

    target: str
    name: str
    payload: bytes
    old: bytes
    block: OrderedBlock | None = None
    customer: str = ""
    """The customer whose agents `all` stands for; "" for the site itself."""


class ResponseRefused(Exception):
    """The active-response command must not be sent; the message gives the reason."""


class ActiveResponseSelector:
    """Selects the configured active responses for each alert and builds their commands.

    `node` is this node's cluster name, which the commands carry.
    """

    def __init__(self, config: RespondingConfig, node: str) -> None:
        self._node = node
        self._bindings = [(response, _compile_rules_group_matcher(response)) for response in config.responses]
        self._white_list = WhiteList(config.white_list)
        self._responses_by_rule: dict[RuleInfo, tuple[ResponseConfig, ...]] = {}

    def find_triggered_responses(self, verdict: Verdict) -> tuple[ResponseConfig, ...]:
        """Return the active responses that the verdict's rule triggers; usually there are none.

        A count of logs whose own times do not fit into the rule's time frame triggers none. An audit event
        triggers only the responses that name its rule's id, because its address may be that of a balancer.
        So does the alert of a saved search, because its owner chooses the level.
        So does a verdict that the starter layer adds, unless a response asks for added alerts.
        """
        rule_info = verdict.rule
        if rule_info is None or not verdict.is_recorded or not self._bindings or verdict.log_span_s:
            return ()
        responses = self._list_responses(rule_info)
        if verdict.event.queue == AUDIT_QUEUE or SEARCH_GROUP in rule_info.groups:
            return tuple(response for response in responses if rule_info.id in response.rules_id)
        if verdict.responds_by_id_only:
            return tuple(
                response
                for response in responses
                if rule_info.id in response.rules_id or (response.takes_added_alerts and verdict.is_alert)
            )
        return responses

    def can_respond(self, rule_info: RuleInfo) -> bool:
        """Return True if some verdict of this rule may trigger an active response."""
        return bool(self._list_responses(rule_info))

    def _list_responses(self, rule_info: RuleInfo) -> tuple[ResponseConfig, ...]:
        responses = self._responses_by_rule.get(rule_info)
        if responses is None:
            if len(self._responses_by_rule) >= MAX_CACHED_RULES:  # rules of earlier rulesets
                self._responses_by_rule.clear()
            responses = self._responses_by_rule[rule_info] = tuple(
                response
                for response, group_test in self._bindings
                if rule_triggers_response(rule_info, response, group_test)
            )
        return responses

    def build_commands(
        self, verdict: Verdict, responses: Sequence[ResponseConfig], alert_line: bytes
    ) -> list[ResponseOrder]:
        """Build one command for each triggered active response and each of its targets.

        Returns no commands if the event's source address is white-listed.

        Raises `ResponseRefused` if the address or user name is unsafe, or if the alert is too large for an agent.
        """
        event = verdict.event
        address = event.static.get("srcip") or event.by_name.get(_WINDOWS_ADDRESS) or b""
        if address and address in self._white_list:
            return []
        if address and not _is_valid_ip_address(address):
            raise ResponseRefused("its address is not valid")
        text, subject = alert_line.rstrip(b"\n"), _extract_active_response_arguments(verdict, alert_line)
        if not SAFE_USER_NAME.fullmatch(subject.user):
            if not address:
                raise ResponseRefused("its user name is not valid")
            text, subject = _remove_dstuser(text), replace(subject, user=b"")
        text = _strip_raw_logs_if_alert_too_long(text)
        has_foreign_logs = any(sender != event.agent_id for sender in verdict.counted_senders)
        commands = []
        for response in responses:
            alert = _remove_evidence(text) if has_foreign_logs and not response.on_manager else text
            payload = encode_json_command(self._node, response.name, response.extra_args, alert)
            if len(payload) > MAX_ORDER_BYTES:
                raise ResponseRefused("its alert is too long for an agent")
            old = encode_legacy_command(response.name, response.extra_args, subject)
            blocked = make_target(
                response.executable, address.decode(), subject.user.decode(errors="replace")
            )
            block = (
                OrderedBlock(blocked, response.name, response.timeout_s, subject.rule_id) if blocked else None
            )
            commands += [
                ResponseOrder(target=target, name=response.name, payload=payload, old=old, block=block)
                for target in _find_targets(response, event)
            ]
        return commands


def _is_valid_ip_address(text: bytes) -> bool:
    try:
        return _ADDRESS.fullmatch(text) is not None and bool(ipaddress.ip_address(text.decode("ascii")))
    except ValueError:
        return False


def _remove_dstuser(alert: bytes) -> bytes:
    value = _decode_alert(alert)
    value["data"].pop("dstuser", None)
    return _encode_alert(value)


def _remove_evidence(alert: bytes) -> bytes:
    """Return an alert across agents without the logs and the ids of the other hosts, which an agent must not read."""
    value = _decode_alert(alert)
    value.pop("previous_output", None)
    value.get("correlation", {}).pop("agents", None)
    return _encode_alert(value)


def _decode_alert(alert: bytes) -> Any:
    try:
        return json.loads(alert.decode("utf-8", "replace"))
    except RecursionError as error:
        raise ResponseRefused("its alert has too many levels for an agent") from error


def _encode_alert(alert: Any) -> bytes:
    return json.dumps(alert, ensure_ascii=False, separators=(",", ":")).encode("utf-8", "replace")


def _compile_rules_group_matcher(response: ResponseConfig) -> Callable[[bytes], bool] | None:
    return compile_pattern(response.rules_group.encode(), OSREGEX).test if response.rules_group else None


def rule_triggers_response(
    rule_info: RuleInfo, response: ResponseConfig, rules_group_matcher: Callable[[bytes], bool] | None
) -> bool:
    """Return True if the rule triggers the active response, by id, level or group.

    `rules_group_matcher` is the response's compiled `rules_group` pattern, if any.
    """
    if rule_info.level == 0 or not rule_info.allows_response:
        return False
    if rule_info.id in response.rules_id or any(match.id in response.rules_id for match in rule_info.matches):
        return True
    if response.level and rules_group_matcher is not None:
        return rule_info.level >= response.level and rules_group_matcher(rule_info.groups)
    if response.level:
        return rule_info.level >= response.level
    return rules_group_matcher is not None and rules_group_matcher(rule_info.groups)


def _find_targets(response: ResponseConfig, event: Event) -> list[str]:
    """Return where an active response must run: agent ids without duplicates, `000` for the manager, or `all`."""
    if response.on_manager:
        return [MANAGER]
    if response.on_all:
        return [ALL]
    targets = [response.agent_id] if response.agent_id is not None else []
    if response.on_sender and _AGENT_ID.fullmatch(event.agent_id):
        targets.append(event.agent_id.decode())
    return list(dict.fromkeys(targets))


def _strip_raw_logs_if_alert_too_long(alert: bytes) -> bytes:
    """Remove the raw log fields from an alert that is too long for an active-response command.

    Shorter alerts are returned unchanged.
    """
    if len(alert) <= MAX_ORDER_BYTES // 2:
        return alert
    value = _decode_alert(alert)
    for name in _LONG_TEXTS:
        value.pop(name, None)
    return _encode_alert(value)


def _extract_active_response_arguments(verdict: Verdict, alert: bytes) -> ResponseSubject:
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
    """The source addresses that never trigger an active response: IPv4 and IPv6 addresses and networks, and OS_Match
    patterns for other texts.
    """

    def __init__(self, entries: Sequence[str]) -> None:
        self._networks: list[Network] = []
        self._patterns: list[Pattern] = []
        for text in entries:
            try:
                self._networks.append(ipaddress.ip_network(text.removeprefix("!"), strict=False))
            except ValueError:
                self._patterns.append(compile_pattern(text.encode(), OSMATCH))

    def __contains__(self, address: bytes) -> bool:
        """Return True if the list has this address in any spelling, because a response blocks all of them."""
        plain = address[len(_MAPPED) :] if address.lower().startswith(_MAPPED) else address
        forms = _parse_address_forms(address)
        texts = {plain, *(str(form).encode() for form in forms[:1])}
        return any(pattern.test(text) for pattern in self._patterns for text in texts) or any(
            form in network for network in self._networks for form in forms
        )


def _parse_address_forms(text: bytes) -> list[ipaddress.IPv4Address | ipaddress.IPv6Address]:
    """Return the address in `text`, or nothing. An IPv4 address that is mapped into IPv6 has both forms, IPv4 first."""
    try:
        address = ipaddress.ip_address(text.decode("ascii"))
    except ValueError:
        return []
    mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    return [address] if mapped is None else [mapped, address]
