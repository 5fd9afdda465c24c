"""Notices upgrade tasks and packages that the cluster engine has lost."""

from __future__ import annotations

from garrison.coordination.kept_values import KeptValues


class LostTasks(KeptValues):
    """A copy of the last id and the list of packages. It restores nothing, because no node has the rest."""

    def data_loss_alarm(self) -> str:
        return bool(self.count_lost()) * (
            "the cluster engine lost upgrade tasks or packages, and no node has a copy: run garrison cluster recover"
        )

    async def settle_loss(self, *, is_accepted: bool) -> None:
        await super().settle_loss(is_accepted=True)

    def _is_copied(self, key: str) -> bool:
        return not key.startswith("task/")
