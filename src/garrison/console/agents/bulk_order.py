"""Plans a bulk action on selected agents: the affected agents, the skipped agents, and the API call. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import urlencode

from garrison.console.visit import FormFields
from garrison.core.batches import batched

MAX_AGENTS_PER_CALL = 1000
"""The maximum number of agents in one API call."""

MAX_SELECTED = 100_000
"""The maximum number of agents in one bulk action, which is the most that the API lists at once."""

BULK_ACTIONS = ("restart", "reconnect", "assign", "unassign", "delete")

_PATHS = {"restart": "/agents/restart", "reconnect": "/agents/reconnect", "delete": "/agents"}
_SHOWN_IDS = 12

Agent = Mapping[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class BulkOrder:
    """A bulk action on agents, such as a restart, as one API call.

    `act` is one of BULK_ACTIONS. A deletion affects only agents whose status is in `states`.
    """

    act: str
    ids: tuple[str, ...]
    group: str = ""
    states: tuple[str, ...] = ()

    @property
    def method(self) -> str:
        """The HTTP method of the API call that performs this bulk action."""
        return "DELETE" if self.act in ("delete", "unassign") else "PUT"

    @property
    def path(self) -> str:
        """The URL path of the API call that performs this bulk action."""
        return _PATHS.get(self.act, "/agents/group")

    def build_query_parameters(self) -> dict[str, str]:
        """Return the query parameters of the API call that performs this bulk action on agents.

        A deletion also passes the agents' expected statuses, so that the API skips agents that have reconnected since
        they were selected.
        """
        parameters = {"agents_list": ",".join(self.ids)}
        if self.act == "delete":
            parameters |= {"status": ",".join(self.states), "older_than": "0s"}
        elif self.act not in _PATHS:
            parameters["group_id"] = self.group
        return parameters

    def split_into_batches(self) -> Iterator[BulkOrder]:
        """Yield copies of this bulk action with at most MAX_AGENTS_PER_CALL agents each."""
        for batch_ids in batched(self.ids, MAX_AGENTS_PER_CALL):
            yield replace(self, ids=tuple(batch_ids))

    @property
    def text(self) -> str:
        """The API call as one line for display, with a long list of agent IDs shortened."""
        shown = ",".join(self.ids[:_SHOWN_IDS]) + ("…" if len(self.ids) > _SHOWN_IDS else "")
        others = {
            name: value for name, value in self.build_query_parameters().items() if name != "agents_list"
        }
        return f"{self.method} {self.path}?agents_list={shown}" + (
            f"&{urlencode(others, safe=',')}" if others else ""
        )

    @property
    def fields(self) -> dict[str, str]:
        """This bulk action as HTML form fields, which `parse_bulk_action_form` reads back."""
        return {
            "act": self.act,
            "ids": ",".join(self.ids),
            "group": self.group,
            "states": ",".join(self.states),
        }


def parse_bulk_action_form(form: FormFields) -> BulkOrder | None:
    """Parse a bulk action from a submitted form. Return None if the action is unknown or no agent is selected."""
    ids = tuple(part for part in form["ids"].split(",") if part)[:MAX_SELECTED]
    if form["act"] not in BULK_ACTIONS or not ids:
        return None
    states = tuple(part for part in form["states"].split(",") if part)
    return BulkOrder(act=form["act"], ids=ids, group=form["group"], states=states)


@dataclass(frozen=True, slots=True)
class BulkPlan:
    """A bulk action, with the selected agents that it affects and those that it skips."""

    order: BulkOrder
    affected: tuple[Agent, ...]
    skipped: tuple[Agent, ...]


def plan_bulk_action(
    action: str, agents: Sequence[Agent], *, group: str = "", with_active: bool = False
) -> BulkPlan:
    """Split the selected agents into those that the action affects and those that it skips.

    Restart and reconnect affect only active agents. Delete skips active agents unless `with_active` is True.
    """

    def is_agent_affected_by_action(agent: Agent) -> bool:
        match action:
            case "restart" | "reconnect":
                return bool(agent["status"] == "active")
            case "delete":
                return with_active or agent["status"] != "active"
            case "unassign":
                return group in agent.get("group", ())
        return group not in agent.get("group", ())

    affected = tuple(agent for agent in agents if is_agent_affected_by_action(agent))
    skipped = tuple(agent for agent in agents if not is_agent_affected_by_action(agent))
    states = tuple(sorted({agent["status"] for agent in affected})) if action == "delete" else ()
    ids = tuple(agent["id"] for agent in affected)
    return BulkPlan(BulkOrder(act=action, ids=ids, group=group, states=states), affected, skipped)
