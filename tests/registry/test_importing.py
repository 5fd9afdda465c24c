"""Which lines of a foreign key file join the registry, and which are named."""

from __future__ import annotations

import pytest

from garrison.registry.importing import ImportPlan, plan_import
from garrison.registry.model import Agent

KEY = "0123456789abcdef" * 4


def plan(text: str, *known: Agent, groups: dict[str, list[str]] | None = None) -> ImportPlan:
    return plan_import(text, {agent.id: agent for agent in known}, 0.0, "old.keys", groups)


@pytest.mark.parametrize(
    ("line", "found"),
    [
        ("nonsense", "not a key line"),
        (f"002 db any {KEY[:40]}", "not a key"),
        (f"002 db any {KEY[:-1]}\0", "not a key"),
        (f"002 db any {KEY} more", "not a key"),
        (f"002 d\0b any {KEY}", "not an agent's name"),
        (f"002 db nowhere {KEY}", "not an address"),
        (f"002 web any {KEY}", "name 'web' belongs to agent 001"),
        (f"001 db any {KEY}", "id 001 stands in line 1 already"),
        (f"002 db 10.0.0.1 {KEY}", "address 10.0.0.1 belongs to agent 005"),
        (f"000 db any {KEY}", "not an agent's id"),
        (f"123456789 db any {KEY}", "not an agent's id"),
        ("002 " + "x" * 70_000, "not a key line"),
    ],
)
def test_invalid_key_file_line_is_reported_and_the_valid_lines_are_imported(line: str, found: str) -> None:
    text = f"001 web any {KEY}\n005 mail 10.0.0.1 {KEY}\n{line}\n009 last any {KEY}\n"
    made = plan(text)
    assert [agent.name for agent in made.add] == ["web", "mail", "last"]
    assert [(fault.line, fault.found) for fault in made.faults] == [(3, found)]


def test_importing_the_same_key_file_twice_adds_no_agents() -> None:
    text = f"1 web any {KEY}\r\n002 net 10.0.0.0/255.255.255.0 {KEY}\n003 !gone any {KEY}\n"
    first = plan(text)
    assert [agent.name for agent in first.live_agents] == ["web", "net"]
    assert [(agent.id, agent.removed) for agent in first.add] == [
        ("001", False),
        ("002", False),
        ("003", True),
    ]
    again = plan(text, *first.add)
    assert (again.add, again.present, again.faults) == ((), 2, ())


def test_imported_groups_are_assigned_only_if_agent_id_name_and_key_match() -> None:
    """An id that was given again names another host now."""
    known = Agent(id="001", name="web", ip="any", key=KEY, groups=("default",))
    other = Agent(id="002", name="newcomer", ip="any", key=KEY, groups=("default",))
    own = Agent(id="003", name="mail", ip="any", key=KEY, groups=("mail",))
    text = f"001 web any {KEY}\n002 db any {KEY}\n003 mail any {KEY}\n004 fresh any {KEY}\n"
    made = plan(text, known, other, own, groups={str(f"{number:03d}"): ["secret"] for number in range(1, 6)})
    assert made.regroup == (("001", ("secret",)),)
    assert [(agent.id, agent.groups) for agent in made.add] == [("004", ("secret",))]
    assert [fault.found for fault in made.faults] == [
        "id 002 belongs to agent 'newcomer'",
        "agent 003 has other groups here",
        "agent 005 has groups and no line that was taken",
    ]


def test_the_id_of_a_removed_agent_is_never_reused() -> None:
    gone = Agent(id="002", name="db", ip="any", key=KEY, removed=True)
    made = plan(f"002 db any {KEY}\n", gone)
    assert made.add == () and made.faults[0].found == "id 002 belonged to the removed agent 'db'"
