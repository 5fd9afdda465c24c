"""Seeded runs in which messages are lost, doubled and reordered: `python -m tests.hosts.lossy RUNS`.

Files change in the middle of checks, and both sides restart. Afterwards one undisturbed check must make them equal.
"""

from __future__ import annotations

import sys
import tempfile
from pathlib import Path
from random import Random

from garrison.hosts.store.store import HostWriter
from garrison.hosts.tables import FILES
from tests.hosts.lab import HostLab
from tests.hosts.played_host import PlayedHost

PATHS = [f"/etc/{name}{number}" for name in ("", "Z", "é", "\uffee", "😀", "'\"\\") for number in range(8)]


def play(lab: HostLab, seed: int) -> None:
    """Play the agent with the number `seed`."""
    random = Random(seed)
    host = PlayedHost(seed, random.randrange(30))
    travelling = [host.check()]
    for _ in range(150):
        dice, path = random.random(), random.choice(PATHS)
        if dice < 0.005:
            lab.writer, travelling = HostWriter(lab.db), []
        elif dice < 0.01:
            host, travelling = PlayedHost(seed, random.randrange(3) * 10), []
        elif dice < 0.15:
            is_removed = path in host.table.rows and dice < 0.1
            travelling.append(host.remove(path) if is_removed else host.write(path, random.randrange(3)))
        elif dice < 0.2 or not travelling:
            travelling.append(host.check())
        else:
            message = travelling.pop(random.randrange(len(travelling)) if dice < 0.4 else 0)
            for _ in range(random.choice((0, 1, 1, 1, 2))):
                travelling += deliver(lab, host, message)
    synchronize(lab, host)
    assert host.is_stored(lab.path) and deliver(lab, host, host.check()) == [], f"seed {seed}"
    with lab.read() as hosts:
        replayed = {change.key: change.after for change in hosts.list_changes(FILES, [seed], 0)}
        assert {key for key, row in replayed.items() if row} == set(host.table.rows), f"seed {seed}"
        assert hosts.get_table_metadata(FILES, seed).rows == len(host.table.rows), f"seed {seed}"


def deliver(lab: HostLab, host: PlayedHost, message: bytes) -> list[bytes]:
    """Return the reaction of the other side."""
    if message.startswith(b"#!-"):
        return host.answer(message)
    return [answer for _, answer in lab.send(host.number, message).answers]


def synchronize(lab: HostLab, host: PlayedHost) -> None:
    """Play one check to its end."""
    travelling = [host.check()]
    for _ in range(40):
        travelling = [reaction for each in travelling for reaction in deliver(lab, host, each)]
    assert not travelling


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, HostLab(Path(folder)) as shared:
        for number in range(int(sys.argv[1])):
            play(shared, number)
    print(f"host states: {sys.argv[1]} runs with lost and doubled messages ended equal")
