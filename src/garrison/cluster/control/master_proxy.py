"""Passes changes of the registry from a node with a worker's identity to the master, which applies its own rules."""

from __future__ import annotations

from msgspec.structs import asdict

from garrison.cluster.rpc.members import AssignForWorker, ConfirmForWorker, EnrollForWorker
from garrison.coordination.dispatcher import NO_MASTER, Dispatcher
from garrison.core.errors import ClusterUnavailable, Refused
from garrison.core.rpc import A, Request
from garrison.registry.enrollment_store import NewAgent
from garrison.registry.model import Agent


class MasterProxy:
    """Enrolls agents and assigns default groups through the master."""

    def __init__(self, dispatcher: Dispatcher) -> None:
        self._dispatcher = dispatcher

    async def enroll(self, order: NewAgent) -> Agent:
        """Enroll the agent as `Registry.enroll` does."""
        question = EnrollForWorker(order.name, order.ip, order.source, order.groups, order.key_hash)
        return Agent(**asdict(await self._call_master(question)))

    async def confirm_delivery(self, identity: str) -> None:
        """Confirm that the agent got its key, as `Registry.confirm_delivery` does."""
        await self._call_master(ConfirmForWorker(identity))

    async def assign_default_group(self, identity: str, merged_sum: str | None) -> None:
        """Give the agent its first groups, unless it has groups by now. `merged_sum` is the MD5 sum of the files that
        it has."""
        await self._call_master(AssignForWorker(identity, merged_sum))

    async def _call_master(self, request: Request[A]) -> A:
        try:
            return await self._dispatcher.call_master(request)
        except Refused as refusal:
            if refusal.code == NO_MASTER:
                raise ClusterUnavailable("the cluster has no master now") from refusal
            raise
