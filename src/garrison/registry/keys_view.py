"""The files of a node's copy of the registry: `client.keys` for tools, and the whole table for the node itself. Pure.

The node renews the copy from the engine, and serves it while the engine is away.

Source: docs/protocol/agent-channel.md 1, 2.7.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from time import localtime, strftime

from garrison.coordination.table_id import TableId, decode_table_id, encode_table_id
from garrison.core.errors import PeerError
from garrison.registry.model import Agent, decode_agent, encode_agent
from garrison.wire.client_keys import encode_key_file


def sort_by_id(agents: Iterable[Agent]) -> list[Agent]:
    """Agents sorted by id."""
    return sorted(agents, key=lambda agent: (int(agent.id), agent.id))


def client_keys_text(agents: Iterable[Agent]) -> str:
    """`client.keys`: live agents by id, then removed ones."""
    ordered = sort_by_id(agents)
    live = [agent.entry for agent in ordered if not agent.removed]
    return encode_key_file(live, [agent.entry for agent in ordered if agent.removed])


def format_timestamps_file(agents: Iterable[Agent]) -> str:
    """`queue/agents-timestamp`: the registration of each live agent, in local time."""
    return "".join(
        [
            f"{agent.id} {agent.name} {agent.ip} {strftime('%Y-%m-%d %H:%M:%S', localtime(agent.added_at))}\n"
            for agent in sort_by_id(agents)
            if not agent.removed
        ]
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class RegistryView:
    """The agents with their revisions, complete up to the engine's revision `position`; 0 when that is unknown.

    `table` is the id of the engine's table that they come from; its `id` is empty when that is unknown.
    """

    agents: Sequence[Agent]
    position: int = 0
    table: TableId = field(default_factory=TableId)


_POSITION, _REVISION, _TABLE = b'{"position":', b'{"revision":', b'{"table":"'


def encode_view(view: RegistryView) -> bytes:
    """The text: a line with the table's id, one with the position, then each record with its revision.

    The id of a restored table has a longer line before it, with the tables that it replaces. 0.3.0 uses the last line.
    """
    lines = [
        b"%b%d,%b\n" % (_REVISION, agent.revision, encode_agent(agent)[1:])
        for agent in sort_by_id(view.agents)
    ]
    table = b'%b%b"}\n' % (_TABLE, view.table.id.encode()) if view.table.id else b""
    if view.table.replaces:
        table = b"%b\n%b" % (encode_table_id(view.table), table)
    return b"%b%b%d}\n%b" % (table, _POSITION, view.position, b"".join(lines))


def decode_view(text: bytes) -> tuple[RegistryView, int]:
    """The copy, and the number of damaged lines. `position` is 0 when there are any."""
    agents, position, table, damaged = [], 0, TableId(), 0
    for line in text.splitlines():
        try:
            if line.startswith(_REVISION):
                revision, _, record = line.removeprefix(_REVISION).partition(b",")
                agents.append(decode_agent(b"{" + record, int(revision)))
            elif line.startswith(_POSITION):
                position = int(line.removeprefix(_POSITION).rstrip(b"}"))
            elif line.startswith(_TABLE):
                if (named := decode_table_id(line)).id != table.id:
                    table = named
            else:
                agents.append(decode_agent(line))
        except (PeerError, ValueError):
            damaged += 1
    return RegistryView(agents=agents, position=0 if damaged else position, table=table), damaged
