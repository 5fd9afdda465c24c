"""The result of a benchmark: figures, steps, processes and problems; as JSON and back. Pure.

{"garrison_bench": 1, "scenario": "steady", "figures": {"connects": {"value": 240.1, "unit": "1/s", ...}}, ...}
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from typing import Any, Literal

from garrison.bench.histogram import Histogram
from garrison.core.errors import Refused

FORM = 1
Better = Literal["more", "less", ""]


@dataclass(frozen=True, slots=True)
class ResultFigure:
    """One value. `better` is the direction of an improvement; empty for a neutral figure. None is unknown."""

    value: float | None
    unit: str = ""
    better: Better = ""


Step = Mapping[str, float | str]
"""A row of figures by name. The first one is the subject of the row."""


@dataclass(slots=True, kw_only=True)
class Result:
    """The result of one run.

    `wish` holds its options, `steps` rows of the same figures. A run with `problems` has failed.
    """

    scenario: str
    wish: dict[str, Any] = field(default_factory=dict)
    machine: dict[str, Any] = field(default_factory=dict)
    at: str = ""
    figures: dict[str, ResultFigure] = field(default_factory=dict)
    steps: list[Step] = field(default_factory=list)
    processes: list[dict[str, Any]] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)

    def note(self, name: str, value: float | None, unit: str = "", better: Better = "") -> None:
        """Add a figure; the table shows figures in the order of these calls."""
        self.figures[name] = ResultFigure(value, unit, better)

    def record_durations(self, name: str, times: Histogram) -> None:
        """Add median, 99th percentile and maximum of durations, if there are any."""
        if len(times):
            self.note(f"{name}, median", times.percentile(0.5), "s", "less")
            self.note(f"{name}, 99 %", times.percentile(0.99), "s", "less")
            self.note(f"{name}, most", times.maximum, "s", "less")

    def to_json(self) -> str:
        """Return the text of a result file."""
        return json.dumps({"garrison_bench": FORM, **asdict(self)}, indent=1, default=str) + "\n"


def read_result(text: str, path: str) -> Result:
    """Return the result in a text of `to_json`; raises `Refused` with `path` for any other."""
    try:
        fields = json.loads(text)
        if not isinstance(fields, dict) or fields.pop("garrison_bench") != FORM:
            raise ValueError("another format")
        figures: Mapping[str, Mapping[str, Any]] = fields.pop("figures")
        result = Result(**fields)
        result.figures = {name: ResultFigure(**figure) for name, figure in figures.items()}
        if not all(isinstance(figure.value, int | float | None) for figure in result.figures.values()):
            raise ValueError("a figure is not a number")
    except (ValueError, TypeError, KeyError, AttributeError, RecursionError) as error:
        raise Refused(f"{path} is not a result file of garrison bench --json: {error}") from error
    return result
