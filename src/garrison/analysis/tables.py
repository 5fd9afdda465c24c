"""Writes a compiled `Program` as plain tables, and loads them into the core. Pure.

    Program ─▶ dictionaries and lists, with numbers in place of references ─▶ MessagePack ─▶ native.Ruleset

Each row has a struct of the same name in `native/src/rules`, `decoders/tree.rs` or `sigma`.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from hashlib import blake2b
from typing import Any

import msgspec

from garrison.analysis.event import STATIC_FIELDS
from garrison.analysis.native import Ruleset
from garrison.analysis.patterns import Pattern
from garrison.analysis.program import (
    DecoderForest,
    DecoderNode,
    Program,
    Rule,
    RuleNode,
    Search,
    ThrottleOption,
    find_shared_rules,
    list_rule_nodes,
)
from garrison.analysis.rules.conditions import Field, builtin_field, dynamic_field, name_field
from garrison.analysis.sigma.program import build_sigma_table
from garrison.analysis.starter import is_starter_ruleset_file

_SITE_DECODERS = "etc/decoders/"

Row = dict[str, Any]


def load_into_core(program: Program) -> Ruleset:
    """Return the program as the core runs it. The first call builds that, and keeps it in the program."""
    if program.loaded is None:
        tables = msgspec.msgpack.encode(_TableWriter(program).build_tables(), enc_hook=_encode_pattern)
        infos = [*(rule.info for rule in program.rules), *program.sigma.rules.values()]
        program.loaded = Ruleset(tables, infos)
    return program.loaded


def has_same_decoding(one: Program, other: Program) -> bool:
    """Return True if the first layers of both programs decode each event alike, and number their decoders alike."""
    tables = (_TableWriter(program).build_decoding_tables() for program in (one, other))
    return len({msgspec.msgpack.encode(table, enc_hook=_encode_pattern) for table in tables}) == 1


def list_decoders(program: Program) -> list[DecoderNode]:
    """Return each decoder once, at the position that is its number in the core."""
    roots = program.list_root_decoders()
    return list(dict.fromkeys(node for root in roots for node in (root, *root.children)))


def _encode_pattern(pattern: Pattern) -> tuple[str, bytes]:
    return pattern.language, pattern.source


class _TableWriter:
    def __init__(self, program: Program) -> None:
        self._program = program
        self._decoders = {node: number for number, node in enumerate(list_decoders(program))}
        roots = program.list_root_rules() + (program.starter.roots if program.starter else [])
        self._nodes = {node: number for number, node in enumerate(list_rule_nodes(dict.fromkeys(roots)))}
        self._lists = {cdb_list: number for number, cdb_list in enumerate(program.lists.values())}
        names = dict.fromkeys(rule.decoded_as for rule in program.rules if rule.decoded_as is not None)
        self._decoder_names: Mapping[bytes | None, int] = {name: number for number, name in enumerate(names)}
        self._shared_nodes = {
            rule_id: self._nodes[node] for rule_id, node in find_shared_rules(program).items()
        }
        self._audit_ids = program.find_audit_rules()
        self._lifetimes_s: dict[bytes, int] = {}
        for throttle in filter(None, (rule.throttle for rule in program.rules)):
            for name in (throttle.series, throttle.joins):
                self._lifetimes_s[name] = max(self._lifetimes_s.get(name, 0), throttle.timeframe_s)

    def build_tables(self) -> Row:
        program, starter = self._program, self._program.starter
        return {
            **self.build_decoding_tables(),
            "decoder_numbers": self._decoder_names,
            "rules": [self._build_rule(rule) for rule in program.rules],
            "nodes": [
                (node.rule.number, self._number_nodes(node.children), node.has_many_parents)
                for node in self._nodes
            ],
            "lists": [cdb_list.build_table() for cdb_list in self._lists],
            "roots": self._number_nodes(program.roots),
            "starter": starter
            and {
                "forest": self._build_forest(starter.decoders),
                "decoder_names": starter.decoder_names,
                "roots": self._number_nodes(starter.roots),
                "open_roots": self._number_nodes(starter.open_roots),
                "is_base": starter.is_base,
            },
            "intel_roots": self._number_nodes(
                list(
                    dict.fromkeys(
                        top
                        for root in program.list_root_rules()
                        for top in root.children
                        if top.rule.is_intel
                    )
                )
            ),
            "intel_fields": program.intel_fields,
            "sigma": build_sigma_table(program.sigma),
            "log_alert_level": program.log_alert_level,
        }

    def build_decoding_tables(self) -> Row:
        return {
            "decoders": [self._build_decoder(node) for node in self._decoders],
            "forest": self._build_forest(self._program.decoders),
            "joins_windows_names": self._program.joins_windows_names,
            "reads_more_headers": self._program.reads_more_headers,
        }

    def _number_nodes(self, nodes: list[RuleNode]) -> list[int]:
        return [self._nodes[node] for node in nodes]

    def _build_forest(self, forest: DecoderForest) -> Row:
        return {
            "named": [self._decoders[node] for node in forest.named],
            "unnamed": [self._decoders[node] for node in forest.unnamed],
        }

    def _build_decoder(self, node: DecoderNode) -> Row:
        return {
            "number": self._decoders[node],
            "info": node.info,
            "category": node.category,
            "program_name": node.program_name,
            "prematch": node.prematch,
            "prematch_is_after_parent": node.prematch_is_after_parent,
            "regex": node.regex,
            "regex_offset": node.regex_offset,
            "order": [(word.static, word.name) for word in node.order],
            "plugin": node.plugin,
            "plugin_offset": node.plugin_offset,
            "json_options": {"discards_null": node.discards_null, "joins_arrays": node.joins_arrays},
            "first_seen": node.first_seen,
            "goes_on": node.goes_on,
            "children": [self._decoders[child] for child in node.children],
            "is_starter": node.is_starter,
            "is_site_decoder": node.path.startswith(_SITE_DECODERS),
        }

    def _build_rule(self, rule: Rule) -> Row:
        return {
            "number": rule.number,
            "info": rule.info.build_table(),
            "checksum": zlib.crc32(rule.definition),
            "category": rule.category,
            "decoded_as": self._decoder_names.get(rule.decoded_as),
            "checks": [condition.check for condition in rule.conditions],
            "aliases": rule.aliases,
            "keeps_difference": rule.keeps_difference,
            "asks_first_seen": rule.asks_first_seen,
            "first_seen_fields": rule.first_seen_fields,
            "lookups": [(one.field, self._lists[one.cdb_list], one.kind, one.check) for one in rule.lookups],
            "search": rule.search and self._build_search(rule, rule.search),
            "is_silent": rule.is_silent,
            "ignore_s": rule.ignore_s,
            "throttle": rule.throttle and self._build_throttle(rule.throttle),
            "description_parts": _split_description(rule),
            "feeds": rule.feeds,
            "is_starter": rule.is_starter,
            "is_intel": rule.is_intel,
            "silences_starter": rule.silences_starter,
            "former_level": rule.former_level,
            "min_gain": rule.min_gain,
            "keeps_responses": rule.keeps_responses,
            "shared_node": self._shared_nodes.get(rule.info.id),
            "is_for_audit": rule.info.id in self._audit_ids,
        }

    def _build_throttle(self, throttle: ThrottleOption) -> Row:
        return {
            "series": throttle.series,
            "timeframe_s": throttle.timeframe_s,
            "lifetime_s": self._lifetimes_s[throttle.series],
            "values": throttle.values,
            "optional_values": throttle.optional_values,
            "opens": throttle.opens,
            "joins": throttle.joins or None,
        }

    def _build_search(self, rule: Rule, search: Search) -> Row:
        correlation = search.correlation
        subject, detail = b"rule %d" % rule.info.id, b"" if search.pattern is None else search.pattern.source
        if search.window is not None:
            label, detail = self._program.windows[search.window]
            subject = subject if search.counts_alone else label
        # The checkpoints of all releases have this digest in their keys, so a count survives an upgrade.
        detail += (b" alone" if search.counts_alone else b"") + repr(correlation).encode()
        detail += b" journey" if search.min_speed_kmh else b""
        counts_hosts = correlation.distinct == b"host"
        return {
            "window": search.window,
            "needed": search.needed,
            "timeframe_s": search.timeframe_s,
            "pattern": search.pattern,
            "counts_alone": search.counts_alone,
            "crosses_agents": correlation.crosses_agents,
            "same": [*map(builtin_field, correlation.same), *map(dynamic_field, correlation.same_fields)],
            "different": [
                *map(builtin_field, correlation.different),
                *map(dynamic_field, correlation.different_fields),
            ],
            "has_different_field": any(
                dynamic_field(name).kind != "agent" for name in correlation.different_fields
            ),
            "distinct": name_field(correlation.distinct)
            if correlation.distinct and not counts_hosts
            else None,
            "counts_hosts": counts_hosts,
            "min_speed_kmh": search.min_speed_kmh,
            "success_group": search.success_group,
            "is_private": search.window in self._program.private_windows,
            "subject": subject,
            "local_qualifier": blake2b(detail, digest_size=8).digest(),
            "shared_qualifier": blake2b(detail + b"shared", digest_size=8).digest(),
        }


def _split_description(rule: Rule) -> list[tuple[bytes, Field | None]]:
    """Return each text of a description with the `$(field)` behind it. Source: docs/protocol/rules.md 2.4.

    Windows values are escaped as in 4.x, but plain in the descriptions of starter rules.
    """
    parts: list[tuple[bytes, Field | None]] = []
    rest = rule.info.description
    while True:
        text, opened, after = rest.partition(b"$(")
        name, closed, tail = after.partition(b")")
        if not opened or not closed:
            return [*parts, (rest, None)] if parts else []
        is_builtin = name.decode("latin-1") in (
            *STATIC_FIELDS,
            "program_name",
            "hostname",
            "srcgeoip",
            "dstgeoip",
        )
        is_plain = name.startswith(b"win.") and is_starter_ruleset_file(rule.info.path)
        parts.append(
            (text, name_field(name, is_plain=True) if is_builtin or is_plain else dynamic_field(name))
        )
        rest = tail
