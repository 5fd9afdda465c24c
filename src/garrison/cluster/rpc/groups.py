"""Questions about groups: their agents and files, and the groups of one agent. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated

from msgspec import Struct

from garrison.cluster.rpc.agents import AgentId
from garrison.core.rpc import Acknowledged, Question, SignedQuestion, Via, row, text_limit

GroupName = Annotated[str, text_limit(255)]


class ListedGroup(Struct, frozen=True):
    """A group with its number of agents."""

    name: str
    count: int


@row("groups", Via.SOCKET)
class ListGroups(Question[Sequence[ListedGroup]], frozen=True):
    """Return all groups."""


class GroupMember(Struct, frozen=True):
    """An agent with its groups."""

    id: str
    name: str
    groups: Sequence[str]


@row("group_members", Via.SOCKET)
class ListMemberships(Question[Sequence[GroupMember]], frozen=True):
    """Return the groups of every agent."""


@row("group_agents", Via.SOCKET)
class ListGroupAgents(Question[Sequence[GroupMember]], frozen=True):
    """Return the agents of one group."""

    group: GroupName


@row("agent_groups", Via.SOCKET)
class ShowMembership(Question[GroupMember], frozen=True):
    """Return the groups of one agent."""

    id: AgentId


class SentFile(Struct, frozen=True):
    """A file that agents receive."""

    name: str
    md5: str


@row("group_files", Via.SOCKET)
class ListGroupFiles(Question[Sequence[SentFile]], frozen=True):
    """Return the shared files of one group."""

    group: GroupName


class LeftOutFile(Struct, frozen=True):
    """A file that agents do not receive, with the reason."""

    name: str
    why: str


@row("group_left_out", Via.SOCKET)
class ListLeftOutFiles(Question[Sequence[LeftOutFile]], frozen=True):
    """Return the other files in the folder of one group."""

    group: GroupName


class GroupSync(Struct, frozen=True):
    """`synced` is True when the agent has the current files of its groups."""

    synced: bool


@row("group_synced", Via.SOCKET)
class ShowGroupSync(Question[GroupSync], frozen=True):
    """Return the state of one agent's shared files."""

    id: AgentId


@row("add_group", Via.MASTER, call_name="add_group_here")
class AddGroup(SignedQuestion[Acknowledged], frozen=True):
    """Create a group."""

    group: GroupName


@row("remove_group", Via.MASTER, call_name="remove_group_here")
class RemoveGroup(Question[Acknowledged], frozen=True):
    """Remove a group, and take its agents out of it."""

    group: GroupName


class AssignedGroups(Struct, frozen=True):
    """An agent's groups after a change."""

    groups: Sequence[str]


@row("assign_group", Via.SOCKET)
class AssignGroup(Question[AssignedGroups], frozen=True):
    """Add an agent to a group; with `replace` the agent leaves all other groups."""

    id: AgentId
    group: GroupName
    replace: bool = False


class UnassignedGroups(Struct, frozen=True):
    """The groups that an agent left."""

    removed: Sequence[str]


@row("unassign_group", Via.SOCKET)
class UnassignGroup(Question[UnassignedGroups], frozen=True):
    """Take an agent out of a group, or out of all groups."""

    id: AgentId
    group: GroupName | None = None
