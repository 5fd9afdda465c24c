"""Tries each Sigma rule on each record of an event. Correlations and exceptions are left out."""

from __future__ import annotations

from garrison.analysis.event import Event
from garrison.analysis.sigma.program import SigmaProgram
from tests.oracle.sigma.conditions import compile_formula
from tests.oracle.sigma.sources import read_records


class SigmaOracle:
    """Evaluates the conditions of one program."""

    def __init__(self, program: SigmaProgram) -> None:
        self._tests = {
            source: {uuid: compile_formula(formula) for uuid, formula in formulas.items()}
            for source, formulas in program.sources.items()
        }

    def find_matches(self, event: Event) -> set[str]:
        """Return the UUIDs of the rules that match the event."""
        return {
            uuid
            for record in read_records(event)
            for source in record.sources
            for uuid, test in self._tests.get(source, {}).items()
            if test(record)
        }
