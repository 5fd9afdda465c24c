"""A small ruleset to try rules on: programs `tst` and `oth`, whose JSON fields become static and dynamic fields.

    lab = Lab('<rule id="101" level="7"> <if_sid>100</if_sid> <match>u=</match> <description>x</description> </rule>')
    lab.ids("u=bob", "other")          ->  [101, 100]

Rule 1 is the root (level 0, silent), 100 takes all of program `tst` (level 5, groups `g,`), 200 all of `oth`.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from typing import Any

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival, Event, Verdict
from garrison.analysis.run import Analyzer
from garrison.analysis.source import Source, SourceFile, Thresholds
from garrison.analysis.state import DEFAULT_BYTES
from garrison.core.errors import Diagnostic, RuleError

SHIPPED = Thresholds()

AT = 1_795_600_000.0
"""2026-11-25 09:46:40 UTC, a Wednesday."""

DECODERS = """
<decoder name="tst"> <program_name>^tst</program_name> </decoder>
<decoder name="tst-j"> <parent>tst</parent> <plugin_decoder>JSON_Decoder</plugin_decoder> </decoder>
<decoder name="oth"> <program_name>^oth</program_name> </decoder>
<decoder name="oth-j"> <parent>oth</parent> <plugin_decoder>JSON_Decoder</plugin_decoder> </decoder>
<decoder name="seen"> <program_name>^seen</program_name> </decoder>
<decoder name="seen-f">
  <parent>seen</parent> <prematch>^user</prematch> <regex>^user (\\S+) from (\\S+)</regex>
  <order>dstuser, srcip</order> <fts>name, dstuser</fts>
</decoder>
"""

BASE = """
<group name="g,">
  <rule id="1" level="0" noalert="1"> <description>root</description> </rule>
  <rule id="100" level="5"> <program_name>^tst</program_name> <description>tst</description> </rule>
  <rule id="200" level="5"> <program_name>^oth</program_name> <description>oth</description> </rule>
</group>
"""


def source(
    rules: str,
    *,
    base: str = BASE,
    decoders: str = DECODERS,
    lists: Mapping[str, bytes] | None = None,
    thresholds: Thresholds = SHIPPED,
    root: str = "g,",
) -> Source:
    """Return a ruleset: the base, then `rules`. Rules without a group get one."""
    text = rules if "<group name" in rules or not rules else f'<group name="{root}">{rules}</group>'
    files = [SourceFile(path="base.xml", text=base.encode())]
    if text:
        files.append(SourceFile(path="my.xml", text=text.encode("latin-1")))
    return Source(
        decoders=(SourceFile(path="decoders.xml", text=decoders.encode()),),
        rules=tuple(files),
        lists=lists or {},
        thresholds=thresholds,
    )


class Lab:
    """An analyzer with `rules`; a log test unless `is_log_test` is False. Only `wait` moves its clock."""

    def __init__(
        self, rules: str, *, is_log_test: bool = True, memory_bytes: int = DEFAULT_BYTES, **texts: Any
    ) -> None:
        self.program = compile_program(source(rules, **texts))
        self.analyzer = Analyzer(
            self.program, host_name=b"manager", is_log_test=is_log_test, memory_bytes=memory_bytes
        )
        self.at = AT

    def wait(self, seconds: float) -> None:
        """Move the clock forward."""
        self.at += seconds

    def analyze(self, text: str, *, program: str = "tst", location: str = "x", agent: str = "") -> Verdict:
        """Return the verdict on one log; `agent` is an id such as `001`."""
        log = f"Dec 10 10:00:00 host {program}: {text}"
        place = f"[{agent}] (agent{agent}) any->{location}" if agent else location
        verdict = self.analyzer.analyze(
            Arrival(queue="1", location=place.encode(), message=log.encode("latin-1"), at=self.at)
        )
        assert verdict is not None
        return verdict

    def reload(self, rules: str, **texts: Any) -> Lab:
        """Return a lab with another ruleset, which goes on with this memory and this clock."""
        new = Lab(rules, **texts)
        new.analyzer, new.at = Analyzer(new.program, host_name=b"manager", state=self.analyzer.state), self.at
        return new

    def id(self, text: str, **event: str) -> int | None:
        """Return the id of the matching rule."""
        verdict = self.analyze(text, **event)
        return verdict.rule.id if verdict.rule else None

    def ids(self, *texts: str, **event: str) -> list[int | None]:
        """Return the ids of the matching rules, in order."""
        return [self.id(text, **event) for text in texts]


def faults(rules: str, **texts: Any) -> list[Diagnostic]:
    """Return the faults of `rules`, including warnings."""
    try:
        return list(compile_program(source(rules, **texts)).warnings)
    except RuleError as error:
        return list(error.faults)


def told(rules: str, **texts: Any) -> list[str]:
    """Return the faults as lines."""
    return [str(fault) for fault in faults(rules, **texts)]


def rule(number: int, inside: str, attributes: str = 'level="5"') -> str:
    """Return one rule with a description."""
    return f'<rule id="{number}" {attributes}>{inside}<description>r{number}</description></rule>'


def child(number: int, inside: str, attributes: str = 'level="5"', parent: str = "100") -> str:
    """Return one rule below `parent`."""
    return rule(number, f"<if_sid>{parent}</if_sid>{inside}", attributes)


def count_evicted(analyzer: Analyzer) -> int:
    """Return the entries that the memory has dropped before their expiry."""
    return sum(analyzer.state.memory.count_evicted().values())


def decode_with_plugin(plugin: str, log: bytes, options: str = "") -> Event:
    """Return the event of a log that this plugin has read."""
    decoded = _build_plugin_analyzer(plugin, options).decode(
        Arrival("1", b"x", b"Dec 10 10:00:00 host tst: " + log, AT)
    )
    assert decoded is not None
    return decoded.event


@cache
def _build_plugin_analyzer(plugin: str, options: str) -> Analyzer:
    inside = f"<program_name>^tst</program_name><plugin_decoder>{plugin}</plugin_decoder>{options}"
    return Lab("", decoders=f'<decoder name="tst">{inside}</decoder>').analyzer


def decode_header(message: bytes, *, is_strict: bool = False) -> Event:
    """Return the event of a log that no decoder takes. A strict ruleset reads only the headers of Wazuh 4.x."""
    decoded = _build_header_analyzer(is_strict).decode(Arrival("1", b"x", message, AT))
    assert decoded is not None
    return decoded.event


@cache
def _build_header_analyzer(is_strict: bool) -> Analyzer:
    decoders = '<decoder name="none"><program_name>^none$</program_name></decoder>'
    return Lab("", decoders=decoders, thresholds=Thresholds(is_strict=is_strict)).analyzer
