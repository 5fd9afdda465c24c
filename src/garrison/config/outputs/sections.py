"""Collects the outputs of all sections, and gives each one a name of its own. Pure."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import count

from garrison.config.model import InternalOptions
from garrison.config.outputs.kinds import read_output
from garrison.config.outputs.mail import read_mail
from garrison.config.outputs.model import MAX_OUTPUTS, OutputConfig
from garrison.config.outputs.stock import read_indexer, read_integration, read_syslog_output
from garrison.config.sections.reading import Section

_READERS: dict[str, Callable[[Section], OutputConfig | None]] = {
    "integration": read_integration,
    "syslog_output": read_syslog_output,
    "indexer": read_indexer,
    "output": read_output,
}


def read_outputs(take: Callable[[str], list[Section]], internal: InternalOptions) -> tuple[OutputConfig, ...]:
    """Return all outputs. `take` returns the sections of one name."""
    outputs = [
        (output_section, config)
        for name, read in _READERS.items()
        for output_section in take(name)
        if (config := read(output_section))
    ]
    outputs += read_mail(take, internal)
    for section, _ in outputs[MAX_OUTPUTS : MAX_OUTPUTS + 1]:
        section.faults.add(
            section.element.line, "the node has too many outputs", f"use at most {MAX_OUTPUTS}"
        )
    if outputs:
        _check_json_alerts(take("global"))
    return _assign_unique_names(outputs[:MAX_OUTPUTS])


def _check_json_alerts(globals_: Sequence[Section]) -> None:
    settings = [
        (global_section, element)
        for global_section in globals_
        if (element := global_section.last("jsonout_output")) is not None
    ]
    for section, element in settings[-1:]:
        if element.text == "no":
            section.faults.warn(
                element.line, "<jsonout_output> counts as yes", "the outputs read alerts.json"
            )


def _assign_unique_names(found: Sequence[tuple[Section, OutputConfig]]) -> tuple[OutputConfig, ...]:
    """Return the outputs with numbers behind repeated default names. A repeated `<output_name>` is an error."""
    outputs: dict[str, OutputConfig] = {}
    for section, config in sorted(found, key=lambda candidate: not candidate[0].element.named("output_name")):
        name = config.name
        if name in outputs:
            for element in section.element.named("output_name"):
                section.wrong(element, "a name that no other output has")
            name = next(
                candidate for number in count(2) if (candidate := f"{config.name}-{number}") not in outputs
            )
        outputs[name] = replace(config, name=name)
    return tuple(outputs.values())
