"""Calls an integration script once for each alert, in the home folder.

    integrations/NAME  ALERT_FILE  API_KEY  HOOK_URL  ""  OPTIONS_FILE  TIMEOUT  RETRIES

Options that are not set are empty arguments. Source: src/os_integrator/integrator.c of Wazuh 4.14.
"""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import Sequence
from itertools import takewhile
from pathlib import Path
from tempfile import TemporaryDirectory

from garrison.config.outputs.stock import ScriptConfig
from garrison.outputs.alert import OutgoingAlert
from garrison.outputs.destination import (
    BatchReceipt,
    BatchRefused,
    Destination,
    DestinationUnavailable,
    OutputContext,
)
from garrison.outputs.destinations.program_client import run_program

_TRY_AGAIN = (os.EX_TEMPFAIL, 126, 127)  # a shell ends with 126 or 127 when it cannot start a command
_Outcome = BatchRefused | DestinationUnavailable | OSError | None
_SHELL_SIGNS = re.compile(r"""['`"!$]|[^ -z]""")


def format_shell_variables(alert: OutgoingAlert, max_log_chars: int) -> bytes:
    """Return an alert as `name='value'` lines, for integrations without `<alert_format>json`.

    Scripts read them as shell code, so every value is sanitized.
    """
    log = alert.field_text("full_log")
    values = {
        "alertdate": alert.field_text("timestamp"),
        "alertlocation": alert.field_text("location"),
        "ruleid": alert.field_text("rule.id"),
        "alertlevel": str(alert.level),
        "ruledescription": alert.field_text("rule.description"),
        "alertlog": log if len(log) < max_log_chars else log[: max_log_chars - 3] + "...",
        "srcip": alert.field_text("data.srcip"),
    }
    lines = "\n".join(f"{name}='{_SHELL_SIGNS.sub(' ', value)}'" for name, value in values.items())
    return lines.replace("\\", "/").replace(";", ",").encode()


class ScriptDestination(Destination):
    """Runs an integration script for each alert.

    A script is retried only after exit status 75 (temporary failure), 126 or 127 (could not start). After other
    failures it may already have had its effect, so it runs again only with `<reruns>`.

    The `<parallel>` alerts of one batch run at once. A run that has ended is not repeated because another one failed.
    """

    has_own_timeout = True

    def __init__(self, config: ScriptConfig, context: OutputContext) -> None:
        self._config = config
        self.max_batch, self.max_reruns = config.parallel, config.reruns
        self._home = context.home.root.absolute()
        self._timeout_s = context.config.timeout_s
        self._outcomes: dict[str, _Outcome] = {}
        """The outcomes of runs by the id of their alert, until the cursor can pass that alert."""

    async def send(self, batch: Sequence[OutgoingAlert]) -> BatchReceipt:
        """Run the script for all alerts at once, and confirm those before the first one that must run again."""
        waiting = {alert.id: alert for alert in batch if alert.id not in self._outcomes}
        async with asyncio.TaskGroup() as runs:
            for alert in waiting.values():
                runs.create_task(self._record_outcome(alert), name=f"integration {self._config.name}")
        outcomes = [self._outcomes[alert.id] for alert in batch]
        done = list(takewhile(self._is_final, outcomes))
        # The delivery halves a refused batch before it counts a try, so only a lone refusal is used up.
        for place, (alert, outcome) in enumerate(zip(batch, outcomes, strict=True)):
            if place < len(done) or len(batch) == 1 or isinstance(outcome, DestinationUnavailable | OSError):
                self._outcomes.pop(alert.id, None)
        while len(self._outcomes) > 2 * self.max_batch:  # another node has delivered these alerts
            del self._outcomes[next(iter(self._outcomes))]
        if not done and outcomes[0] is not None:
            raise outcomes[0]
        return BatchReceipt(
            len(done), {index: str(error) for index, error in enumerate(done) if error is not None}
        )

    def _is_final(self, outcome: _Outcome) -> bool:
        return outcome is None or (isinstance(outcome, BatchRefused) and not self.max_reruns)

    async def _record_outcome(self, alert: OutgoingAlert) -> None:
        outcome: _Outcome = None
        try:
            async with asyncio.timeout(self._timeout_s):
                await self._run_script(alert)
        except TimeoutError:
            outcome = BatchRefused(f"no answer within {self._timeout_s:g} s")
        except (BatchRefused, DestinationUnavailable, OSError) as error:
            outcome = error
        self._outcomes[alert.id] = outcome

    async def _run_script(self, alert: OutgoingAlert) -> None:
        with TemporaryDirectory(prefix="garrison-integration-") as folder:
            arguments = self._write_inputs_and_build_arguments(alert, Path(folder))
            result = await run_program(self._home / self._config.target, arguments, self._home)
        if result.status in _TRY_AGAIN:
            raise DestinationUnavailable(result.reason)
        if result.status:
            raise BatchRefused(result.reason)

    def _write_inputs_and_build_arguments(self, alert: OutgoingAlert, folder: Path) -> list[str]:
        """Write the alert file and the options file into `folder`, and return the script's command-line arguments."""
        config = self._config
        alert_file, options_file = folder / f"{config.name}.alert", folder / f"{config.name}.options"
        alert_file.write_bytes(
            alert.line + b"\n" if config.is_json else format_shell_variables(alert, config.max_log)
        )
        if config.options:
            options_file.write_text(config.options + "\n", "utf-8")
        options = options_file if config.options else ""
        return [
            str(argument)
            for argument in (
                alert_file,
                config.api_key,
                config.hook_url,
                "",
                options,
                config.timeout_s,
                config.retries,
            )
        ]
