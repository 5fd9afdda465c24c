"""Cache of parsed ruleset files, by their content: a new compilation parses only changed files. Pure.

Parsing takes three fifths of the compile time of the stock ruleset. Cached values never change: each compilation gets
copies of the decoders that it links, and of the faults that it extends.
"""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import replace
from typing import Any

from garrison.analysis.decoders.file import DecoderText, read_decoder_file
from garrison.analysis.fault_report import DiagnosticReport
from garrison.analysis.rules.file import read_rule_file
from garrison.analysis.rules.text import RuleText
from garrison.analysis.sigma.compile import compile_sigma
from garrison.analysis.sigma.program import SigmaProgram
from garrison.analysis.source import SourceFile, Thresholds

MAX_BYTES = 16 << 20
"""Cached text. The stock ruleset has 2.5 MB."""


class ParsedFiles:
    """A cache that drops the least recently used files. Threads may share it; at worst two of them parse the same
    file.
    """

    def __init__(self, max_bytes: int = MAX_BYTES) -> None:
        self._max_bytes = max_bytes
        self._bytes = 0
        self._kept: OrderedDict[tuple[str, SourceFile], tuple[Any, DiagnosticReport]] = OrderedDict()
        self._sigma: tuple[object, SigmaProgram] = (None, SigmaProgram())

    def decoders(self, file: SourceFile) -> tuple[list[DecoderText], DiagnosticReport]:
        """Return the decoders and the faults of a file."""
        cached = self._get("decoders", file)
        if cached is None:
            report = DiagnosticReport(file.path)
            cached = self._put("decoders", file, read_decoder_file(file.text, report), report)
        texts: list[DecoderText] = cached[0]
        copies = [
            replace(text, node=replace(text.node, children=[]) if text.node is not None else None)
            for text in texts
        ]
        return copies, _copy_report(cached[1])

    def rules(self, file: SourceFile) -> tuple[list[RuleText], DiagnosticReport]:
        """Return the rules and the faults of a file."""
        cached = self._get("rules", file)
        if cached is None:
            report = DiagnosticReport(file.path)
            cached = self._put("rules", file, read_rule_file(file.text, report), report)
        return cached[0], _copy_report(cached[1])

    def sigma(self, files: tuple[SourceFile, ...], thresholds: Thresholds, *, filters: bool) -> SigmaProgram:
        """Return the program of the Sigma sets. The last one is kept, so that a change of other files reuses it."""
        key, program = self._sigma
        if key not in ((files, thresholds, True), (files, thresholds, filters)):
            program = compile_sigma(files, thresholds, filters=filters)
            self._sigma = (files, thresholds, filters), program
        return program

    def _get(self, kind: str, file: SourceFile) -> tuple[Any, DiagnosticReport] | None:
        cached = self._kept.pop((kind, file), None)
        if cached is not None:
            self._kept[kind, file] = cached
        return cached

    def _put(
        self, kind: str, file: SourceFile, texts: Any, report: DiagnosticReport
    ) -> tuple[Any, DiagnosticReport]:
        made = texts, report
        if len(file.text) <= self._max_bytes:
            self._bytes += 0 if (kind, file) in self._kept else len(file.text)
            self._kept[kind, file] = made
            while self._bytes > self._max_bytes and self._kept:
                (_, oldest), _ = self._kept.popitem(last=False)
                self._bytes -= len(oldest.text)
        return made


PARSED = ParsedFiles()
"""The cache of this process: validation and analysis share it."""


def _copy_report(report: DiagnosticReport) -> DiagnosticReport:
    return replace(report, faults=list(report.faults), broken=set(report.broken))
