"""Finds the Sigma log sources of a node's events, and the Sigma rules whose source sends nothing. Pure.

The history does not store an event's Sigma source. So the check decodes samples of each kind of event again, and asks
the readers that the live rules use. Events are of one kind if they agree in all that a reader chooses a source by.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence

from garrison.analysis.event import Arrival
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer
from garrison.analysis.sigma.program import SigmaProgram
from garrison.history.rehearsal.period import JobValue

MAX_SAMPLE_EVENTS = 50_000
"""Maximum number of events that one node decodes. With more, a source without a sample counts as not checked."""
SAMPLES_PER_KIND = 5

SAMPLES_SQL = f"""
SELECT "event.queue", first("event.origin"), first("event.original"), first(at_ms) / 1000
FROM records
GROUP BY "event.queue", "process.name", "decoder.name", "rule.id", "event.sequence" % {SAMPLES_PER_KIND},
    CASE WHEN "process.name" IS NULL AND fields IS NULL THEN "log.file.path" END,
    hash(try(json_keys(fields))),
    try(fields ->> ['$."win.system.channel"', '$."win.system.eventID"', '$."win.eventdata.eventType"']),
    regexp_extract_all("event.original", 'type=EXECVE|nametype=CREATE|<EventID>[0-9]+|query\\[| query: ')[:3]
LIMIT {MAX_SAMPLE_EVENTS + 1}
"""
"""SQL for a few events of each kind."""


class SigmaRuleNeeds(JobValue, frozen=True, kw_only=True, array_like=True):
    """The log sources of a Sigma rule that can alert. A correlation may have several, and may need all of them."""

    id: int
    sources: tuple[str, ...]
    needs_all: bool


class IdleSigmaRules(JobValue, frozen=True, kw_only=True):
    """The Sigma rules that cannot fire, because no event of the period came from the log source `source`."""

    source: str
    rules: tuple[int, ...]


class SourceSampler:
    """Decodes sample events. `seen` holds their Sigma log sources, and `is_truncated` is True after too many samples."""

    def __init__(self, program: Program, host_name: bytes) -> None:
        self._program = program.sigma
        self._analyzer = Analyzer(program, host_name=host_name)
        self._samples = 0
        self.seen: set[str] = set()

    @property
    def is_truncated(self) -> bool:
        """True if a limit ended the sampling before each needed source was seen."""
        return self._samples > MAX_SAMPLE_EVENTS

    @property
    def is_done(self) -> bool:
        """True if no further sample can change the result."""
        return self.is_truncated or self.seen.issuperset(self._program.sources)

    def add_sample(self, arrival: Arrival) -> None:
        """Add the log sources of one event."""
        self._samples += 1
        if (decoded := self._analyzer.decode(arrival)) is None:
            return
        core, event = self._analyzer.core, decoded.event
        if event.decoder is None and (verdict := core.analyze(decoded)[0]) is not None:
            event = verdict.event  # the starter's decoders may know the log
        self.seen.update(core.list_sigma_sources(event))


def list_sigma_rule_needs(program: SigmaProgram) -> tuple[SigmaRuleNeeds, ...]:
    """Return the log sources of each Sigma rule that can alert."""
    sources = {uuid: {source} for source, listed in program.sources.items() for uuid in listed}
    for uuid, logic in program.correlations.items():
        sources[uuid] = {source for counted in logic.rules for source in sources[counted.uuid]}
    temporal = {uuid for uuid, logic in program.correlations.items() if logic.kind.startswith("temporal")}
    return tuple(
        SigmaRuleNeeds(id=info.id, sources=tuple(sorted(sources[uuid])), needs_all=uuid in temporal)
        for uuid, info in program.rules.items()
        if info.is_logged and uuid not in program.silent
    )


def divide_sigma_rules(
    needs: Sequence[SigmaRuleNeeds], seen_sources: Collection[str], matched_rule_ids: Collection[int]
) -> tuple[list[int], tuple[IdleSigmaRules, ...]]:
    """Return the Sigma rules that get data, and the others by their missing source, the largest group first.

    A rule that matched proves its source, also if no sample came from there.
    """
    proven = {rule.sources[0] for rule in needs if rule.id in matched_rule_ids and len(rule.sources) == 1}
    fed, idle = [], defaultdict(list)
    for rule in needs:
        missing = [source for source in rule.sources if source not in seen_sources and source not in proven]
        if rule.id in matched_rule_ids or len(missing) < (1 if rule.needs_all else len(rule.sources)):
            fed.append(rule.id)
        elif missing:
            idle[missing[0]].append(rule.id)
    groups = (IdleSigmaRules(source=source, rules=tuple(sorted(rules))) for source, rules in idle.items())
    return fed, tuple(sorted(groups, key=lambda group: (-len(group.rules), group.source)))
