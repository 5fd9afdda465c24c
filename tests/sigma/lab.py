"""Sigma rules from YAML texts beside the starter ruleset, and events for them."""

from __future__ import annotations

import json
import uuid
from dataclasses import replace
from xml.sax.saxutils import escape

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival, Verdict
from garrison.analysis.run import Analyzer
from garrison.analysis.sigma.model import encode_rule_set
from garrison.analysis.source import Source, SourceFile
from garrison.sigma.convert import Conversion, SourceOptions, convert_sigma_files
from garrison.sigma.rule_ids import RuleIdMap
from tests.support.starter import starter_program

SYSMON = "Microsoft-Windows-Sysmon/Operational"
NO_OPTIONS = SourceOptions()


def uuid_of(title: str) -> str:
    return str(uuid.uuid5(uuid.NAMESPACE_OID, title))


def document(title: str, body: str, level: str = "high") -> str:
    return f"title: {title}\nname: {title}\nid: {uuid_of(title)}\nlevel: {level}\n{body}\n"


def rule(selection: str, source: str = "product: windows", title: str = "found", level: str = "high") -> str:
    return document(
        title, f"logsource: {{{source}}}\ndetection:\n  sel: {selection}\n  condition: sel", level
    )


def correlation(members: str, title: str = "many") -> str:
    return document(title, f"correlation: {{timespan: 1m, {members}}}", "critical")


def windows(event_id: int = 1, channel: str = SYSMON, **data: str) -> str:
    """Return the message of an agent's event channel."""
    members = "".join(f"<Data Name='{name}'>{escape(value)}</Data>" for name, value in data.items())
    system = f"<EventID>{event_id}</EventID><Channel>{channel}</Channel><Computer>ws1</Computer>"
    return json.dumps({"Event": f"<Event><System>{system}</System><EventData>{members}</EventData></Event>"})


def converted(*texts: str, options: SourceOptions = NO_OPTIONS) -> Conversion:
    files = [SourceFile(path=f"{number}.yml", text=text.encode()) for number, text in enumerate(texts)]
    return convert_sigma_files(files, options, RuleIdMap().get_or_assign_id)


def set_file(conversion: Conversion, name: str = "a") -> SourceFile:
    return SourceFile(path=f"{name}.sigma.jsonl", text=encode_rule_set(conversion.rules.values()))


class SigmaLab:
    """An analyzer with rules that must all convert."""

    def __init__(self, *texts: str, options: SourceOptions = NO_OPTIONS) -> None:
        conversion = converted(*texts, options=options)
        assert conversion.refused == []
        sigma = compile_program(Source(rules=(set_file(conversion),))).sigma
        self.analyzer = Analyzer(replace(starter_program(), sigma=sigma), host_name=b"gate")

    def verdict(self, log: str, at: float = 0) -> Verdict:
        queue = "f" if log.startswith('{"Event"') else "1"
        verdict = self.analyzer.analyze(Arrival(queue, b"/x", log.encode(errors="surrogateescape"), 1e9 + at))
        assert verdict is not None
        return verdict

    def titles(self, log: str, at: float = 0) -> list[str]:
        """Return the rules in the Sigma alert of a log."""
        sigma = self.verdict(log, at).find_further("sigma")
        return [match.title for match in sigma.rule.matches] if sigma and sigma.rule else []
