"""The cost of `<indexer>` for one alert, and its recovery after an outage.

    python -m benchmarks.outputs [--backlog 3600000]

The receiver is a process that checks the order of the documents, confirms them and stores nothing. The yardstick is
`json.loads` of one alert, in the same run. A backlog needs 0.8 kB of disk for each alert.
"""

from __future__ import annotations

import argparse
import json
import multiprocessing
import re
import resource
import tempfile
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import orjson

from garrison.core.garbage import reduce_gc_frequency
from garrison.outputs.delivery import POLL_S
from tests.outputs.lab import NOW, OutputLab, alert, indexer_section, write_alerts
from tests.outputs.peers import http_answer

STEP = int(10_000 * POLL_S)
"""The alerts that an output finds after one pause, at 10,000 a second."""
ROUNDS = 40


class NullIndexer(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    is_away = multiprocessing.Event()
    received = 0

    def do_GET(self) -> None:
        self.wfile.writelines(http_answer(200, b'{"wazuh":{"index_patterns":["wazuh-alerts-4.x-*"]}}'))

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.is_away.is_set():
            self.wfile.writelines(http_answer(503))
            return
        numbers = list(map(int, re.findall(rb'"id":"1793879484\.(\d+)', body)))
        assert numbers == list(range(self.received, self.received + len(numbers))), (
            "lost, doubled or out of order"
        )
        NullIndexer.received += len(numbers)
        items = b",".join([b'{"create":{"status":201}}'] * len(numbers))
        self.wfile.writelines(http_answer(200, b'{"items":[%b]}' % items))


def sample_line() -> bytes:
    """Return a typical alert with `%d` for its number."""
    fields = alert(
        0,
        id="1793879484.%d",
        cluster={"name": "wazuh", "node": "n1"},
        full_log="Nov  5 11:51:24 web sshd[24200]: Failed password for invalid user admin from 203.0.113.9 port 4022 ssh2",
        predecoder={"program_name": "sshd", "timestamp": "Nov  5 11:51:24", "hostname": "web"},
        decoder={"parent": "sshd", "name": "sshd"},
    )
    fields["rule"]["mitre"] = {
        "id": ["T1110.001"],
        "tactic": ["Credential Access"],
        "technique": ["Password Guessing"],
    }
    return orjson.dumps(fields) + b"\n"


LINE = sample_line()


def write(lab: OutputLab, first: int) -> None:
    write_alerts(lab.home, NOW.date(), *(LINE % number for number in range(first, first + STEP)))


def peak_mib() -> int:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10


def steady(lab: OutputLab) -> None:
    costs = []
    for first in range(0, ROUNDS * STEP, STEP):
        write(lab, first)
        began = time.process_time()
        assert lab.deliver().delivered == first + STEP
        delivered = time.process_time()
        for _ in range(STEP):
            json.loads(LINE)
        costs.append((delivered - began, time.process_time() - delivered))
    own_us, yardstick_us = (sum(each[1:]) / (ROUNDS - 1) / STEP * 1e6 for each in zip(*costs, strict=True))
    print(
        f"one alert of {len(LINE)} bytes: {own_us:.1f} us of CPU, {own_us / yardstick_us:.2f} times the yardstick"
    )


def outage(lab: OutputLab, backlog: int) -> None:
    before_mib, firsts = peak_mib(), range(ROUNDS * STEP, ROUNDS * STEP + backlog, STEP)
    NullIndexer.is_away.set()
    for first in firsts:
        write(lab, first)
        if first % 20_000 == 0:
            assert lab.deliver().state == "failing"
    NullIndexer.is_away.clear()
    away_mib, began, began_cpu = peak_mib(), time.monotonic(), time.process_time()
    assert lab.deliver().delivered == firsts[-1] + STEP
    print(
        f"{len(firsts) * STEP} waiting alerts: in order after {time.monotonic() - began:.0f} s, {time.process_time() - began_cpu:.0f} s of CPU"
    )
    print(
        f"peak memory: {before_mib} MiB before the outage, {away_mib} at its end, {peak_mib()} after the recovery"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--backlog", type=int, default=100_000, help="alerts during the outage")
    backlog = max(STEP, parser.parse_args().backlog)
    server = HTTPServer(("127.0.0.1", 0), NullIndexer)
    multiprocessing.get_context("fork").Process(target=server.serve_forever, daemon=True).start()
    reduce_gc_frequency()
    section = indexer_section(f"http://127.0.0.1:{server.server_port}")
    with tempfile.TemporaryDirectory() as folder, OutputLab(Path(folder), section) as lab:
        steady(lab)
        outage(lab, backlog)


if __name__ == "__main__":
    main()
