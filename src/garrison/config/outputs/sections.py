"""Collects the alert outputs of all sections, and gives each output a unique name. Pure."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import count

from garrison.config.model import InternalOptions
from garrison.config.outputs.kinds import read_output
from garrison.config.outputs.mail import read_mail_outputs
from garrison.config.outputs.model import MAX_OUTPUTS, OutputConfig
from garrison.config.outputs.stock import read_indexer, read_integration, read_syslog_output
from garrison.config.sections.reading import Section

_READERS: dict[str, Callable[[Section], OutputConfig | None]] = {
    "integration": read_integration,
    "syslog_output": read_syslog_output,
    "indexer": read_indexer,
    "output": read_output,
}


def read_outputs(
    get_sections: Callable[[str], list[Section]], internal: InternalOptions
) -> tuple[OutputConfig, ...]:
    """Parse all alert outputs of the configuration. `get_sections` returns the sections with a given name."""
    outputs = [
        (output_section, config)
        for name, read in _READERS.items()
        for output_section in get_sections(name)
        if (config := read(output_section))
    ]
    outputs += read_mail_outputs(get_sections, internal)
    for section, _ in outputs[MAX_OUTPUTS : MAX_OUTPUTS + 1]:
        section.diagnostics.add(
            section.element.line, "the node has too many outputs", f"use at most {MAX_OUTPUTS}"
        )
    if outputs:
        _warn_if_jsonout_disabled(get_sections("global"))
    return _assign_unique_names(outputs[:MAX_OUTPUTS])


def _warn_if_jsonout_disabled(global_sections: Sequence[Section]) -> None:
    settings = [
        (global_section, element)
        for global_section in global_sections
        if (element := global_section.find_last_option("jsonout_output")) is not None
    ]
    for section, element in settings[-1:]:
        if element.text == "no":
            section.diagnostics.warn(
                element.line, "<jsonout_output> counts as yes", "the outputs read alerts.json"
            )


def _assign_unique_names(section_outputs: Sequence[tuple[Section, OutputConfig]]) -> tuple[OutputConfig, ...]:
    """Return the outputs with a numeric suffix added to duplicate default names.

    A duplicate `<output_name>` is an error.
    """
    outputs: dict[str, OutputConfig] = {}
    for section, config in sorted(
        section_outputs, key=lambda candidate: not candidate[0].element.find_children("output_name")
    ):
        name = config.name
        if name in outputs:
            for element in section.element.find_children("output_name"):
                section.report_invalid_value(element, "a name that no other output has")
            name = next(
                candidate for number in count(2) if (candidate := f"{config.name}-{number}") not in outputs
            )
        outputs[name] = replace(config, name=name)
    return tuple(outputs.values())
