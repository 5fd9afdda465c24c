"""Finds the log sources that each host does not send, and counts the rules that wait for them. Pure.

A rule reads a source if a way from a root to the rule names the source's channel or decoder, and allows one of its
event ids. Only patterns that list whole values, such as `^1$|^4688$`, narrow a way. Source: docs/host-sources.md.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence

from garrison.analysis.program import Program, Rule, map_rule_parents
from garrison.history.rehearsal.period import Amount, JobValue
from garrison.history.rehearsal.sigma_sources import list_sigma_rule_needs
from garrison.ruleset.host_sources import AUDITD, EXECVE, SOURCES, Platform, find_platform, find_sources
from garrison.web.answers.reports import LackingHosts, MissingSource, SourceCheck

HOST_EVENTS_SQL = f"""
SELECT DISTINCT agent, coalesce(windows[1], stream, ''),
    CASE WHEN is_command THEN '{EXECVE}' WHEN windows[2] = '4688' AND windows[3] IS NULL THEN ''
        ELSE coalesce(windows[2], '') END
FROM (
    SELECT "agent.id" AS agent, coalesce("decoder.parent", "decoder.name", "process.name") AS stream,
        CASE WHEN "event.queue" = 'f' THEN try(fields ->>
            ['$."win.system.channel"', '$."win.system.eventID"', '$."win.eventdata.commandLine"']) END AS windows,
        stream = '{AUDITD}' AND contains("event.original", '{EXECVE}') AS is_command
    FROM records WHERE "agent.id" <> '000'
)
"""
"""SQL for the streams and event ids of each agent. The event 4688 counts only with a command line."""

CONTROLLER = "domain controller"
"""Stands among the sources of a host that issues Kerberos tickets."""
_TICKET_EVENTS = (("Security", "4768"), ("Security", "4769"))
_WHOLE_VALUE = re.compile(r"\^([\w /-]+)\$")
_BY_NAME = {source.name: source for source in SOURCES}

_Reach = dict[str, frozenset[str] | None]
"""The sources whose events can reach a rule, each with the ids that can; None stands for all."""
_OTHER_LOGS = ""
"""A key of `_Reach` as long as a way has named no channel and no decoder."""


class SourceReaders(JobValue, frozen=True, kw_only=True, array_like=True):
    """The number of alerting `rules` that read exactly these `sources`. Each of them is enough for such a rule."""

    sources: frozenset[str]
    rules: Amount


def collect_host_sources(rows: Iterable[Sequence[str]]) -> dict[str, set[str]]:
    """Return the names of the sources that each agent has sent, from the rows of HOST_EVENTS_SQL."""
    sent: dict[str, set[str]] = defaultdict(set)
    for agent, stream, event_id in rows:
        sent[agent].update(find_sources(stream, event_id))
        if (stream, event_id) in _TICKET_EVENTS:
            sent[agent].add(CONTROLLER)
    return dict(sent)


def count_source_readers(program: Program) -> tuple[SourceReaders, ...]:
    """Return the number of XML and Sigma rules that can alert, for each combination of sources."""
    everything: _Reach = {_OTHER_LOGS: None, **{source.name: source.ids for source in SOURCES}}
    reaches: dict[Rule, _Reach] = {}
    for rule, parents in map_rule_parents(program.list_root_rules()).items():
        reaches[rule] = _narrow_reach(
            _join_reaches([reaches[parent] for parent in parents] or [everything]), rule
        )
    readers = Counter(
        frozenset(reach.keys() - {"audit-commands"} if "audit-log" in reach else reach)
        for rule, reach in reaches.items()
        if rule.info.is_logged and rule.info.level > 0 and not rule.is_silent and _OTHER_LOGS not in reach
    )
    readers.update(
        frozenset(source.name for source in SOURCES if not set(source.sigma).isdisjoint(rule.sources))
        for rule in list_sigma_rule_needs(program.sigma)
        if not rule.needs_all or len(rule.sources) == 1
    )
    return tuple(SourceReaders(sources=names, rules=count) for names, count in readers.items() if names)


def _join_reaches(reaches: Sequence[_Reach]) -> _Reach:
    """Return the union of the ways to a rule. Ways that name a log count before those that name none."""
    joined: _Reach = {}
    for reach in [reach for reach in reaches if reach and _OTHER_LOGS not in reach] or reaches:
        for name, ids in reach.items():
            known = joined.get(name, ids)
            joined[name] = ids if known is ids else None if known is None or ids is None else known | ids
    return joined


def _narrow_reach(reach: _Reach, rule: Rule) -> _Reach:
    if rule.decoded_as and rule.decoded_as != b"windows_eventchannel":
        reach = _keep_streams(reach, {rule.decoded_as.decode(errors="replace")})
    for condition in rule.conditions:
        if condition.negated or not isinstance(subject := condition.subject, bytes):
            continue
        if subject == b"command" or subject.startswith(b"audit.execve."):
            reach = {name: ids for name, ids in reach.items() if name != "audit-log"}
        elif subject == b"win.system.channel" and (channels := _list_whole_values(condition.text)):
            reach = _keep_streams(reach, channels)
        elif subject == b"win.system.eventid" and (wanted := _list_whole_values(condition.text)):
            narrowed = {name: wanted if ids is None else ids & wanted for name, ids in reach.items()}
            reach = {name: ids for name, ids in narrowed.items() if ids}
    return reach


def _keep_streams(reach: _Reach, streams: Collection[str]) -> _Reach:
    return {
        name: ids
        for name, ids in reach.items()
        if name != _OTHER_LOGS and any(stream in streams for stream in _BY_NAME[name].streams)
    }


def _list_whole_values(pattern: bytes) -> frozenset[str]:
    """Return the values of a pattern of the form `^A$|^B$`; nothing for any other pattern."""
    matches = [_WHOLE_VALUE.fullmatch(part) for part in pattern.decode(errors="replace").split("|")]
    return frozenset(match[1] for match in matches if match) if all(matches) else frozenset()


def find_missing_sources(
    sent_by_node: Sequence[Mapping[str, Collection[str]]],
    readers: Sequence[SourceReaders],
    agent_names: Mapping[str, str],
    systems: Mapping[str, str],
) -> SourceCheck:
    """Return the hosts that lack a source which a rule reads, the most rules first. `systems` has each `uname`."""
    platforms = {agent: platform for agent, uname in systems.items() if (platform := find_platform(uname))}
    without_system = sum(not uname for uname in systems.values())
    groups: dict[tuple[Platform, bool, frozenset[str]], dict[str, str]] = defaultdict(dict)
    for agent, platform in sorted(platforms.items()):
        reports = [sent[agent] for sent in sent_by_node if agent in sent]
        groups[platform, bool(reports), frozenset().union(*reports)][agent] = agent_names.get(agent, "")
    lacking = []
    for (platform, has_events, sent), hosts in groups.items():
        asleep = [group for group in readers if group.sources.isdisjoint(sent)]
        missing = [
            MissingSource(name=source.name, rules=rules, wakes=_count_rules(asleep, {source.name}))
            for source in SOURCES
            if source.platform == platform
            and source.name not in sent
            and (CONTROLLER in sent or not source.is_for_controllers)
            and (rules := _count_rules(readers, {source.name}))
        ]
        if missing:
            lacking.append(
                LackingHosts(
                    platform=platform,
                    has_events=has_events,
                    sources=tuple(sorted(missing, key=lambda source: (-source.wakes, -source.rules))),
                    wakes=_count_rules(asleep, {source.name for source in missing}),
                    hosts=hosts,
                )
            )
    lacking.sort(key=lambda group: (not group.has_events, -group.wakes))
    return SourceCheck(
        checked=len(platforms),
        without_system=without_system,
        on_other_systems=len(systems) - len(platforms) - without_system,
        lacking=tuple(lacking),
    )


def _count_rules(readers: Iterable[SourceReaders], names: Collection[str]) -> int:
    return sum(group.rules for group in readers if not group.sources.isdisjoint(names))
