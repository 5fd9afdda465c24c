"""Runs all outputs of a node, each in a task of its own, so that a slow destination delays no other."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import date
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from garrison.cluster.status.report import OutputStatus
from garrison.config.home import Home
from garrison.config.outputs.model import OutputConfig
from garrison.config.outputs.stock import IndexerConfig
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import Refused, StoreError
from garrison.core.log import printable
from garrison.core.tasks import Stop, keep_running, start
from garrison.outputs.alert import make_test_alert
from garrison.outputs.catalog import make_destination
from garrison.outputs.connection_client import DestinationConnection
from garrison.outputs.cursor import OutputCursor
from garrison.outputs.delivery import OutputDelivery
from garrison.outputs.destination import BatchRefused, DestinationUnavailable, OutputContext
from garrison.outputs.rpc import TEST_TIMEOUT_S
from garrison.outputs.states.ports import StateSources
from garrison.outputs.store import OutputStore

if TYPE_CHECKING:
    from garrison.outputs.states.sync import StateIndexSync

END_TIMEOUT_S = 3.0
"""Time for a batch that is under way when its output ends."""


@dataclass(frozen=True, slots=True)
class _RunningOutput:
    delivery: OutputDelivery
    stop: Stop
    tasks: list[asyncio.Task[None]]
    states: StateIndexSync | None

    def status(self) -> OutputStatus:
        status = self.delivery.status()
        return replace(status, problem=status.problem or self.states.problem) if self.states else status


class OutputSet:
    """The outputs of one node. Without outputs it has no timer and opens no file."""

    def __init__(
        self,
        home: Home,
        node_name: str,
        host_name: str,
        clock: Clock,
        entropy: Entropy,
        states: StateSources | None = None,
    ) -> None:
        self._states = states
        self._context = partial(
            OutputContext, home=home, node_name=node_name, host_name=host_name, clock=clock
        )
        self._clock = clock
        self._entropy = entropy
        self._running: dict[OutputConfig, _RunningOutput] = {}
        self._configs: Sequence[OutputConfig] = ()
        """The outputs of the configuration, also while they start or end."""
        self._changing = asyncio.Lock()

    async def use(self, configs: Sequence[OutputConfig]) -> bool:
        """Run exactly these outputs; True if that is a change. A changed output continues at the cursor of its name."""
        self._configs = configs
        return await self._reconcile_outputs(configs)

    async def _reconcile_outputs(self, configs: Sequence[OutputConfig]) -> bool:
        async with self._changing:
            ended = [
                self._running.pop(output_config)
                for output_config in list(self._running)
                if output_config not in configs
            ]
            await _stop_outputs(ended)
            added = [output_config for output_config in configs if output_config not in self._running]
            for config in added:
                delivery = OutputDelivery(self._context(config=config), make_destination, self._entropy)
                with suppress(StoreError):  # its first step tries again, and reports the error
                    await delivery.open()
                stop, name = Stop(), f"output {config.name}"
                states = self._make_state_sync(delivery.context)
                runs = [delivery.run, states.run] if states else [delivery.run]
                tasks = [start(keep_running(self._clock, run, stop, name=name), name=name) for run in runs]
                self._running[config] = _RunningOutput(delivery, stop, tasks, states)
            return bool(ended or added)

    def _make_state_sync(self, context: OutputContext) -> StateIndexSync | None:
        indexer = context.config.destination
        if self._states is None or not (isinstance(indexer, IndexerConfig) and indexer.sends_states):
            return None
        from garrison.outputs.states.sync import StateIndexSync

        return StateIndexSync(context, self._states)

    async def run(self, stop: Stop) -> None:
        """End all outputs after `stop`."""
        try:
            await stop.wait()
        finally:
            await self._reconcile_outputs(())

    def statuses(self) -> tuple[OutputStatus, ...]:
        """Return the status of each output, by name."""
        found = (output.status() for output in self._running.values())
        return tuple(sorted(found, key=lambda status: status.name))

    def problems(self) -> list[str]:
        """Return one text for each output that needs an operator."""
        return [
            f"its output '{status.name}' has a problem: {status.problem}"
            for status in self.statuses()
            if status.problem
        ]

    def undelivered(self) -> dict[Path, str]:
        """Return the plain path of each alert file with alerts that an output has not delivered, and the output's name.

        It reads the saved cursors, so it blocks. An output with an unreadable cursor needs all files.
        """
        names: dict[Path, str] = {}
        for config in self._configs:
            store = OutputStore(self._context(config=config))
            marks = store.files.marks(store.saved_cursor() or OutputCursor(date.min))
            names |= {
                store.files.path_of(mark): config.name for mark in marks if store.files.bytes_after(mark)
            }
        return names

    def named(self, name: str) -> OutputDelivery:
        """Return the output with this name. Raises `Refused`."""
        deliveries = {config.name: output.delivery for config, output in self._running.items()}
        if name not in deliveries:
            known = ", ".join(sorted(deliveries)) or "none"
            raise Refused(f"this node has no output '{printable(name, 80)}'; it has {known}", 1000)
        return deliveries[name]

    async def test(self, name: str) -> None:
        """Send a test alert past the filter and the waiting alerts.

        Raises `Refused` unless the destination accepts it.
        """
        context = self.named(name).context
        alert = make_test_alert(name, context.node_name, context.host_name, self._clock.now().astimezone())
        connection = DestinationConnection(context, make_destination)
        try:
            async with asyncio.timeout(TEST_TIMEOUT_S):
                failure = (await connection.send([alert])).refused.get(0)
        except (DestinationUnavailable, BatchRefused) as error:
            failure = str(error)
        except TimeoutError:
            failure = f"no answer within {TEST_TIMEOUT_S:g} s"
        finally:
            await connection.close()
        if failure is not None:
            raise Refused(f"output '{name}' did not deliver the test alert: {failure}", 1000)


async def _stop_outputs(outputs: Sequence[_RunningOutput]) -> None:
    for output in outputs:
        output.stop.set()
    if tasks := [task for output in outputs for task in output.tasks]:
        _, late = await asyncio.wait(tasks, timeout=END_TIMEOUT_S)
        for task in late:
            task.cancel()
        await asyncio.wait(tasks)
