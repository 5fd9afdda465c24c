"""Caches parsed ruleset files by content, so that recompiling the ruleset parses only the changed files. Pure.

Parsing takes three fifths of the compile time of the stock ruleset. Cached values never change: each compilation gets
copies of the decoders that it links, and of the diagnostics that it extends.
"""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import replace
from typing import Any

from garrison.analysis.decoders.file import DecoderText, parse_decoder_file
from garrison.analysis.fault_report import DiagnosticReport
from garrison.analysis.rules.file import read_rule_file
from garrison.analysis.rules.text import RuleText
from garrison.analysis.sigma.compile import compile_sigma
from garrison.analysis.sigma.program import SigmaProgram
from garrison.analysis.source import SourceFile, Thresholds

MAX_BYTES = 16 << 20
"""Maximum total size of the ruleset files in the cache. The stock ruleset has 2.5 MB."""


class ParsedFiles:
    """An LRU cache of parsed ruleset files. Threads may share it; at worst two threads parse the same file."""

    def __init__(self, max_bytes: int = MAX_BYTES) -> None:
        self._max_bytes = max_bytes
        self._bytes = 0
        self._entries: OrderedDict[tuple[str, SourceFile], tuple[Any, DiagnosticReport]] = OrderedDict()
        self._sigma: tuple[object, SigmaProgram] = (None, SigmaProgram())

    def parse_decoders(self, file: SourceFile) -> tuple[list[DecoderText], DiagnosticReport]:
        """Return the decoders and diagnostics of a decoder file, parsing it only if it is not cached."""
        cached = self._get_cached_parse_result("decoders", file)
        if cached is None:
            report = DiagnosticReport(file.path)
            cached = self._cache_parse_result("decoders", file, parse_decoder_file(file.text, report), report)
        texts: list[DecoderText] = cached[0]
        copies = [
            replace(text, node=replace(text.node, children=[]) if text.node is not None else None)
            for text in texts
        ]
        return copies, _copy_diagnostic_report(cached[1])

    def parse_rules(self, file: SourceFile) -> tuple[list[RuleText], DiagnosticReport]:
        """Return the rules and diagnostics of a rule file, parsing it only if it is not cached."""
        cached = self._get_cached_parse_result("rules", file)
        if cached is None:
            report = DiagnosticReport(file.path)
            cached = self._cache_parse_result("rules", file, read_rule_file(file.text, report), report)
        return cached[0], _copy_diagnostic_report(cached[1])

    def get_sigma_program(self, files: tuple[SourceFile, ...], thresholds: Thresholds) -> SigmaProgram:
        """Return the compiled Sigma rules of `files`.

        The last result is cached, so that changes to other ruleset files do not recompile them.
        """
        key, program = self._sigma
        if key != (files, thresholds):
            program = compile_sigma(files, thresholds)
            self._sigma = (files, thresholds), program
        return program

    def _get_cached_parse_result(
        self, file_type: str, file: SourceFile
    ) -> tuple[Any, DiagnosticReport] | None:
        cached = self._entries.pop((file_type, file), None)
        if cached is not None:
            self._entries[file_type, file] = cached
        return cached

    def _cache_parse_result(
        self, file_type: str, file: SourceFile, parsed_definitions: Any, report: DiagnosticReport
    ) -> tuple[Any, DiagnosticReport]:
        entry = parsed_definitions, report
        if len(file.text) <= self._max_bytes:
            self._bytes += 0 if (file_type, file) in self._entries else len(file.text)
            self._entries[file_type, file] = entry
            while self._bytes > self._max_bytes and self._entries:
                (_, oldest), _ = self._entries.popitem(last=False)
                self._bytes -= len(oldest.text)
        return entry


PARSED_FILES_CACHE = ParsedFiles()
"""The process-wide cache of parsed ruleset files, shared by validation and analysis."""


def _copy_diagnostic_report(report: DiagnosticReport) -> DiagnosticReport:
    return replace(report, faults=list(report.faults), broken=set(report.broken))
