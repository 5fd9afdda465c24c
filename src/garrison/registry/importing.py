"""Plans which agents of an existing `client.keys` join the registry, and with which groups. Pure.

Agents keep their id, name, address and key, so that they connect without a new enrollment. Each invalid line becomes
a fault with its number; it does not stop the others.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from garrison.core.errors import Diagnostic, PeerError
from garrison.core.log import printable
from garrison.registry.model import Agent
from garrison.wire.address import is_single, parse_registered
from garrison.wire.client_keys import KeyEntry, decode_key_line, key_lines
from garrison.wire.names import is_valid_name

MIN_KEY_CHARS = 64
"""A key has two halves of 32 hex digits. A shorter key was cut, and no agent can connect with it."""

MAX_ID_DIGITS = 8
"""The agents' protocol carries no longer id."""
DEFAULT_GROUPS = ("default",)

_KEY = re.compile(r"[!-~]+")
_MARKS = "!#"

Groups = Mapping[str, Sequence[str]]
"""The groups of agents, by id."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ImportPlan:
    """The agents to add, the number of registered ones, and the faults of all other lines.

    `add` ends with removed agents, whose ids stay taken. `regroup` holds (id, groups) of registered agents.
    """

    add: tuple[Agent, ...]
    present: int
    faults: tuple[Diagnostic, ...]
    regroup: tuple[tuple[str, tuple[str, ...]], ...] = ()

    @property
    def live(self) -> tuple[Agent, ...]:
        """The agents that may connect once they are added."""
        return tuple(agent for agent in self.add if not agent.removed)


def plan_import(
    text: str, known: Mapping[str, Agent], now: float, path: str = "client.keys", groups: Groups | None = None
) -> ImportPlan:
    """The plan for the key file `text`. `known` has the registered agents by id. A second import adds nothing.

    An agent gets the `groups` of its id only when its id, name and key match and it has no groups of its own. `now`
    is seconds since 1970.
    """
    plan = _Planner(known, now, path, dict(groups or {}))
    for number, line in key_lines(text):
        plan.take(number, line)
    return plan.finish()


class _Planner:
    """One pass over a key file."""

    def __init__(
        self, known: Mapping[str, Agent], now: float, path: str, groups: dict[str, Sequence[str]]
    ) -> None:
        self._known = known
        self._names = {agent.name: agent.id for agent in known.values() if not agent.removed}
        self._addresses = {
            agent.ip: agent.id for agent in known.values() if not agent.removed and is_single(agent.ip)
        }
        self._now = now
        self._path = path
        self._groups = groups
        self._lines: dict[str, int] = {}
        self._add: list[Agent] = []
        self._removed: dict[str, Agent] = {}
        self._regroup: list[tuple[str, tuple[str, ...]]] = []
        self._present = 0
        self._faults: list[Diagnostic] = []

    def take(self, number: int, line: str) -> None:
        """Plans one line."""
        entry = decode_key_line(line)
        if entry is None:
            self._add_diagnostic(number, "not a key line", "ID NAME IP KEY, one space between")
            return
        entry = _normalize_entry(entry)
        if entry.name[0] in _MARKS:
            self._reserve_removed_id(entry)
            return
        groups = tuple(self._groups.pop(entry.id, ()))
        holder = self._known.get(entry.id)
        if holder is not None and holder.entry == entry:
            self._present += entry.id not in self._lines
            self._lines.setdefault(entry.id, number)
            if groups and holder.groups in ((), DEFAULT_GROUPS) and groups != holder.groups:
                self._regroup.append((entry.id, groups))
            elif groups and groups != holder.groups:
                self._add_diagnostic(number, f"agent {entry.id} has other groups here", "they stay")
            return
        wrong = self._validate_entry(entry, holder)
        if wrong is not None:
            self._add_diagnostic(number, *wrong)
            return
        self._lines[entry.id] = number
        agent = Agent(
            id=entry.id,
            name=entry.name,
            ip=entry.ip,
            key=entry.key,
            groups=groups or DEFAULT_GROUPS,
            added_at=self._now,
        )
        self._names[agent.name] = agent.id
        if is_single(agent.ip):
            self._addresses[agent.ip] = agent.id
        self._add.append(agent)

    def _reserve_removed_id(self, entry: KeyEntry) -> None:
        """Keeps the id of a removed agent taken, so that no other agent ever gets it."""
        if len(entry.id) <= MAX_ID_DIGITS and entry.id not in self._known and _KEY.fullmatch(entry.key):
            name = entry.name[1:]
            self._removed[entry.id] = Agent(
                id=entry.id, name=name, ip=entry.ip, key=entry.key, added_at=self._now, removed=True
            )

    def _validate_entry(self, entry: KeyEntry, holder: Agent | None) -> tuple[str, str] | None:
        """The found and the expected value when the entry cannot be added; else None."""
        if entry.id in self._lines:
            return f"id {entry.id} stands in line {self._lines[entry.id]} already", "one line an agent"
        if holder is not None and holder.removed:
            return (
                f"id {entry.id} belonged to the removed agent '{holder.name}'",
                "an id that was never used",
            )
        if holder is not None:
            return f"id {entry.id} belongs to agent '{holder.name}'", "another id, or remove that agent first"
        if len(entry.id) > MAX_ID_DIGITS or not int(entry.id):
            return "not an agent's id", f"a number from 1, at most {MAX_ID_DIGITS} digits"
        if not is_valid_name(entry.name):
            return "not an agent's name", "2 to 128 letters, digits, '.', '_', '-', not beginning with a dot"
        if len(entry.key) < MIN_KEY_CHARS or not _KEY.fullmatch(entry.key):
            return "not a key", f"at least {MIN_KEY_CHARS} characters without blanks"
        if entry.name in self._names:
            expected = "another name, or remove that agent first"
            return f"name '{entry.name}' belongs to agent {self._names[entry.name]}", expected
        try:
            parse_registered(entry.ip)
        except PeerError:
            return "not an address", "any, an address, or a network"
        if entry.ip in self._addresses:
            expected = "another address, or remove that agent first"
            return f"address {entry.ip} belongs to agent {self._addresses[entry.ip]}", expected
        return None

    def _add_diagnostic(self, number: int, found: str, expected: str) -> None:
        self._faults.append(
            Diagnostic(path=self._path, line=number, found=printable(found, 300), expected=expected)
        )

    def finish(self) -> ImportPlan:
        """The plan. Groups without a matching agent become faults."""
        for identity in sorted(self._groups):
            problem = f"agent {printable(identity, 20)} has groups and no line that was taken"
            self._add_diagnostic(0, problem, "the groups are left out")
        taken = {agent.id for agent in self._add}
        removed = [agent for identity, agent in self._removed.items() if identity not in taken]
        return ImportPlan(
            add=(*self._add, *removed),
            present=self._present,
            faults=tuple(self._faults),
            regroup=tuple(self._regroup),
        )


def _normalize_entry(entry: KeyEntry) -> KeyEntry:
    """The entry in the registry's form: an id of at least three digits, and one form for each address."""
    try:
        ip = parse_registered(entry.ip)
    except PeerError:
        ip = entry.ip
    return replace(entry, id=entry.id.zfill(3), ip=ip)


def highest_agent_id(agents: Iterable[Agent]) -> int:
    """The highest id among `agents`, removed ones included; 0 when there is none."""
    return max((int(agent.id) for agent in agents), default=0)
