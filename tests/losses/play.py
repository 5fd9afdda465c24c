"""Causes one fault after the other. A line belongs to the last fault that began before it was written."""

from __future__ import annotations

import os
import signal
import tempfile
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.losses.site import OUTPUTS, Site

HANG_S = 45.0
FULL_S = 15.0
FAIL_S = 3.0
MIDNIGHT_AFTER_S = 20
KILLS = 5
SETTLED_AFTER_S = 15.0
"""Missing lines count as lost when no line has arrived for this time."""

FORMS = {
    "no threads": {"garrison.analyzers": 0},
    "threads": {"garrison.analyzers": 2},
    "without receipts": {"garrison.analyzers": 0, "garrison.receipts": 0},
    "agents over UDP": {"garrison.analyzers": 0},
}
Diagnostic = Callable[[Site], None]


def restart(site: Site) -> None:
    site.stop_node()
    site.start_node()


def reload(site: Site) -> None:
    for _ in range(3):
        (site.node.home / "etc/rules/losses.xml").touch()
        site.until(lambda: site.ask("reload") is not None, 60, "a reload")


def midnight(site: Site) -> None:
    """The node is restarted in a time zone whose midnight is near."""
    site.stop_node()
    west_s = (int(time.time()) + MIDNIGHT_AFTER_S) % 86_400
    sign, off_s = ("", west_s) if west_s < 43_200 else ("-", 86_400 - west_s)
    site.start_node(f"NEAR{sign}{off_s // 3600}:{off_s // 60 % 60:02}:{off_s % 60:02}")
    archives = site.node.home / "logs/archives"
    site.until(lambda: len(list(archives.glob("2*/*/*.json.gz"))) > 0, 120, "yesterday's file is compressed")


def full_disk(site: Site) -> None:
    assert site.disk is not None
    with site.disk.full():
        time.sleep(FULL_S)


def hanging_disk(site: Site) -> None:
    assert site.disk is not None
    with site.disk.hanging():
        time.sleep(HANG_S)


def restart_on_hanging_disk(site: Site) -> None:
    """The node cannot end before the disk answers, because a process cannot exit during a hanging write."""
    assert site.disk is not None
    with site.disk.hanging():
        time.sleep(FAIL_S)
        site.node.signal(signal.SIGTERM)
        time.sleep(FULL_S)
    site.stop_node()
    site.start_node()


def failing_disk(site: Site) -> None:
    """Make the disk fail until the node is stopped, then mount it again."""
    assert site.disk is not None
    site.disk.fail()
    time.sleep(FAIL_S)
    site.stop_node()
    site.disk.mend()
    site.start_node()


def repeated(kill: Diagnostic) -> Diagnostic:
    """Kill several times, because one kill may fall between two bursts. Each kill waits for the earlier lines."""

    def kill_some_times(site: Site) -> None:
        for number in range(KILLS):
            time.sleep(1.0 + 0.03 * number)
            kill(site)
            time.sleep(1.0)
            site.until_well()
            site.until_caught_up()

    return kill_some_times


def kill_engine(site: Site) -> None:
    os.kill(site.node.engine_pid(), signal.SIGKILL)


def kill_agent(site: Site) -> None:
    site.agents["a1"].kill()
    site.agents["a1"].start()


FAULTS: dict[str, Diagnostic] = {
    "no fault": lambda site: time.sleep(5),
    "restart": restart,
    "reload, three times": reload,
    "midnight": midnight,
    f"full disk, {FULL_S:.0f} s": full_disk,
    f"hanging disk, {HANG_S:.0f} s": hanging_disk,
    "restart while the disk hangs": restart_on_hanging_disk,
    "I/O errors until a restart": failing_disk,
    "kill -9 of the engine": repeated(kill_engine),
    "kill -9 of an agent": repeated(kill_agent),
    "kill -9 of the node": repeated(Site.kill_node),
}
NEEDS_DISK = {full_disk, hanging_disk, restart_on_hanging_disk, failing_disk}
MAY_LOSE = {"kill -9 of the node"}
"""Without receipts, this fault loses the lines that wait in the kernel."""
WITH_RECEIPTS = {"no threads", "threads"}


@dataclass(frozen=True)
class Row:
    """The lines of one fault. A line that one of the outputs lacks is lost."""

    fault: str
    sent: int
    archived: int
    alerted: int
    lost: int
    doubled: int
    told: int
    """The number of events that the node reports as lost."""


def play(
    form: str, names: Sequence[str], *, say: Callable[[str], None] = print, folder: Path | None = None
) -> list[Row]:
    """Return one row for each named fault that this machine can cause."""
    with tempfile.TemporaryDirectory(prefix="garrison-losses-", dir=folder) as place:
        site = Site(Path(place), FORMS[form], "udp" if "UDP" in form else "tcp")
        try:
            site.build()
            site.start()
            rows = []
            for name in names:
                fault = FAULTS[name]
                if fault in NEEDS_DISK and site.disk is None:
                    say(f"{name}: skipped: a disk of its own cannot be mounted ({site.why_no_disk})")
                else:
                    rows.append(_befall(site, name, fault))
                    say(f"{form}, {name}: {rows[-1].lost} of {rows[-1].sent} lost")
            return rows
        finally:
            site.close()


def _befall(site: Site, name: str, fault: Diagnostic) -> Row:
    told = site.told()
    began = dict(site.written)
    fault(site)
    site.until_well()
    time.sleep(1.0)
    ended = dict(site.written)
    lines = [(agent, number) for agent, end in ended.items() for number in range(began[agent], end)]
    missing, since = len(lines) + 1, time.monotonic()
    while missing and time.monotonic() - since < SETTLED_AFTER_S:
        time.sleep(0.5)
        for reader in site.readers.values():
            reader.look()
        left = sum(any(not reader.seen[line] for reader in site.readers.values()) for line in lines)
        if left < missing:
            missing, since = left, time.monotonic()
    counts = [[site.readers[output].seen[line] for line in lines] for output in OUTPUTS]
    archived, alerted = (sum(count > 0 for count in each) for each in counts)
    doubled = sum(max(each) > 1 for each in zip(*counts, strict=True))
    after = site.told()
    return Row(name, len(lines), archived, alerted, missing, doubled, after - told)


HEAD = ("fault", "sent", "archived", "alerted", "lost", "doubled", "told as lost")


def as_text(form: str, rows: Sequence[object], head: Sequence[str] = HEAD) -> str:
    """A Markdown table."""
    cells = [[f"{head[0]} ({form})", *head[1:]]]
    cells += [[str(value) for value in vars(row).values()] for row in rows]
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    cells.insert(1, ["-" * width for width in widths])
    return "\n".join(
        "| " + " | ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)) + " |"
        for line in cells
    )


def unexpected(form: str, rows: Sequence[Row]) -> list[str]:
    """Return the faults that lost lines although they must not."""
    return [row.fault for row in rows if row.lost and (form in WITH_RECEIPTS or row.fault not in MAY_LOSE)]
