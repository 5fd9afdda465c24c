"""The effect of an order to selected agents: affected agents, skipped agents, and its API call. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import urlencode

from garrison.console.visit import FormFields
from garrison.core.batches import batched

MAX_IN_A_CALL = 1000
"""Agents in one API call."""

MAX_SELECTED = 100_000
"""Agents in one order. The API lists no more at once."""

ACTS = ("restart", "reconnect", "assign", "unassign", "delete")

_PATHS = {"restart": "/agents/restart", "reconnect": "/agents/reconnect", "delete": "/agents"}
_SHOWN_IDS = 12

Agent = Mapping[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class BulkOrder:
    """One API call. `act` is one of ACTS. Only agents in one of the `states` are deleted."""

    act: str
    ids: tuple[str, ...]
    group: str = ""
    states: tuple[str, ...] = ()

    @property
    def method(self) -> str:
        """The method of the call."""
        return "DELETE" if self.act in ("delete", "unassign") else "PUT"

    @property
    def path(self) -> str:
        """The path of the call."""
        return _PATHS.get(self.act, "/agents/group")

    def query(self) -> dict[str, str]:
        """Return the parameters of the call. Agents that have reconnected since the selection are not deleted."""
        parameters = {"agents_list": ",".join(self.ids)}
        if self.act == "delete":
            parameters |= {"status": ",".join(self.states), "older_than": "0s"}
        elif self.act not in _PATHS:
            parameters["group_id"] = self.group
        return parameters

    def parts(self) -> Iterator[BulkOrder]:
        """Yield the order in parts of at most MAX_IN_A_CALL agents."""
        for some in batched(self.ids, MAX_IN_A_CALL):
            yield replace(self, ids=tuple(some))

    @property
    def text(self) -> str:
        """The call as shown on the page, with a few of many ids."""
        shown = ",".join(self.ids[:_SHOWN_IDS]) + ("…" if len(self.ids) > _SHOWN_IDS else "")
        others = {name: value for name, value in self.query().items() if name != "agents_list"}
        return f"{self.method} {self.path}?agents_list={shown}" + (
            f"&{urlencode(others, safe=',')}" if others else ""
        )

    @property
    def fields(self) -> dict[str, str]:
        """The order as fields of a form."""
        return {
            "act": self.act,
            "ids": ",".join(self.ids),
            "group": self.group,
            "states": ",".join(self.states),
        }


def parse_bulk_form(form: FormFields) -> BulkOrder | None:
    """Return the order in a form, or None."""
    ids = tuple(part for part in form["ids"].split(",") if part)[:MAX_SELECTED]
    if form["act"] not in ACTS or not ids:
        return None
    states = tuple(part for part in form["states"].split(",") if part)
    return BulkOrder(act=form["act"], ids=ids, group=form["group"], states=states)


@dataclass(frozen=True, slots=True)
class BulkPlan:
    """An order with its affected and its skipped agents."""

    order: BulkOrder
    affected: tuple[Agent, ...]
    skipped: tuple[Agent, ...]


def plan(act: str, agents: Sequence[Agent], *, group: str = "", with_active: bool = False) -> BulkPlan:
    """Return the plan of an order. Only active agents restart. Active agents are deleted only with `with_active`."""

    def is_affected(agent: Agent) -> bool:
        match act:
            case "restart" | "reconnect":
                return bool(agent["status"] == "active")
            case "delete":
                return with_active or agent["status"] != "active"
            case "unassign":
                return group in agent.get("group", ())
        return group not in agent.get("group", ())

    affected = tuple(agent for agent in agents if is_affected(agent))
    skipped = tuple(agent for agent in agents if not is_affected(agent))
    states = tuple(sorted({agent["status"] for agent in affected})) if act == "delete" else ()
    ids = tuple(agent["id"] for agent in affected)
    return BulkPlan(BulkOrder(act=act, ids=ids, group=group, states=states), affected, skipped)
