"""Tells hunts and tools which records of the history belong to a customer. Source: docs/customers.md."""

from __future__ import annotations

import asyncio
from typing import Annotated

from garrison.coordination.dispatcher import handler
from garrison.core.agent_scope import AgentPeriod
from garrison.core.rpc import Request, Via, max_length_constraint, rpc
from garrison.registry.agent_table import AgentTable
from garrison.registry.memberships import list_customer_periods, require_customer


@rpc("customer_periods", Via.SOCKET)
class ListCustomerPeriods(Request[list[AgentPeriod]], frozen=True):
    """Lists the times in which each agent or source has belonged to a customer."""

    customer: Annotated[str, max_length_constraint(255)]


class CustomerPeriods:
    """Answers from this node's registry."""

    def __init__(self, registry: AgentTable) -> None:
        self._registry = registry

    @handler
    async def list_periods(self, request: ListCustomerPeriods) -> list[AgentPeriod]:
        """Return the periods of a customer's hosts. Raises `Refused` for an unknown customer."""
        name, registry = request.customer, self._registry
        require_customer(name, registry.group_settings)
        return await asyncio.to_thread(
            list_customer_periods, name, registry.snapshot(), dict(registry.pasts), registry.group_settings
        )
