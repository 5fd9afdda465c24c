"""CPU time and memory of the findings process, with real advisories and the packages of a real Debian 12 host.

    python -m benchmarks.vulnerabilities SOURCES [--hosts 10000]

SOURCES is the folder `feeds` of the reference data. Each host has 600 packages, chosen at random from about 5,000
distinct ones, and one of six running kernels. The yardstick is a plain read of all hosts' package ids.
"""

from __future__ import annotations

import argparse
import json
import multiprocessing
import random
import re
import shutil
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from garrison.core.garbage import reduce_gc_frequency
from garrison.hosts.tables import OSINFO, PACKAGES
from garrison.vulnerabilities import rpc
from garrison.vulnerabilities.feeds.build_store import build_feed
from garrison.vulnerabilities.feeds.file_store import FeedFile
from garrison.vulnerabilities.findings.judged import PackageEvaluator
from garrison.vulnerabilities.findings.messages import AlertCursor, AlertPosition, EventRequest
from garrison.vulnerabilities.verdicts.subject import HostPlatform
from garrison.wire.event_line import decode_event
from tests.hosts.lab import row_event
from tests.support.json_lines import read_rows
from tests.vulnerabilities.lab import DEBIAN, KEY, FindingLab, day, deb, tracker

VARIANTS = 6


def prepare(sources: Path, root: Path, hosts: int) -> None:
    """Write two feeds and the store. The second feed has one more CVE, in a package of most hosts."""
    build_feed(sources, root / "old", KEY, day(0), lambda _: None, ["debian", "kev", "epss"])
    shutil.copytree(sources, root / "sources")
    (root / "sources/debian/new.json").write_text(json.dumps(tracker(tar={"CVE-2026-999999": ""})))
    build_feed(root / "sources", root / "new", KEY, day(1), lambda _: None)
    real, chance = read_rows(sources / "hosts/debian-12.jsonl"), random.Random(1)
    with FindingLab(root) as lab:
        for number in range(VARIANTS):
            mark = f".{number}" if number else ""
            lab.host(
                0,
                *(
                    row | {"version": row["version"] + mark, "source": row["source"].replace(")", mark + ")")}
                    for row in real
                ),
            )
        keys = [key for (key,) in lab.db.execute("SELECT key FROM packages_now ORDER BY since")]
        lab.db.execute("DROP INDEX packages_now_content")  # findings never read it, and it slows the filling
        messages = []
        for agent in range(1, hosts + 1):
            kernel = f"6.1.0-{agent % VARIANTS}-amd64"
            image = deb(f"linux-image-{kernel}", f"6.1.{187 + agent % VARIANTS}-1", "linux")
            events = row_event(OSINFO, **DEBIAN | {"release": kernel}), row_event(PACKAGES, **image)
            messages += [(agent, queue, text) for queue, _, text in map(decode_event, events)]
        lab.apply(messages=messages)
        lab.db.execute(
            "SAVEPOINT copies"
        )  # the other rows are copied, because their messages would take minutes
        for agent in range(1, hosts + 1):
            places = zip(chance.sample(range(len(real)), 599), chance.randbytes(599), strict=True)
            lab.db.execute(
                "INSERT INTO packages_now (agent, key, content, since, changes, is_initial)"
                " SELECT ?, key, content, since, 1, 1 FROM packages_now"
                " WHERE agent = 0 AND key IN (SELECT value FROM json_each(?))",
                (agent, json.dumps([keys[at + len(real) * (byte % VARIANTS)] for at, byte in places])),
            )
        lab.db.execute("RELEASE copies")
        lab.apply()


def timed(name: str, work: Callable[[], Any]) -> Any:
    began = time.process_time()
    result = work()
    print(f"{(time.process_time() - began) * 1000:10.1f} ms  {name}", flush=True)
    return result


def count_events(lab: FindingLab) -> int:
    count = 0
    while True:
        found = lab.engine.handle_request(EventRequest(lab.context, lab.cursor))
        count, lab.cursor = count + len(found.events), found.cursor
        if not found.cursor.target:
            return count


def measure_fleet(lab: FindingLab, hosts: int) -> None:
    lab.use(lab.root / "old")
    with lab.read() as reader:
        timed(
            "yardstick",
            lambda: sum(len(reader.list_host_content_ids(PACKAGES, agent)) for agent in range(hosts)),
        )
        lab.cursor = AlertCursor(AlertPosition(reader.moment, lab.context.feed))
    lab.use(lab.root / "new", day(1))
    print(timed("new feed: all findings", partial(lab.ask, rpc.ShowExposure)))
    print(timed("new feed: alerts, on the master", partial(count_events, lab)), "events")
    lab.put(1, PACKAGES, day(2), **deb("sudo", "1.9.13p3-1"))
    print(timed("new package: alerts", partial(count_events, lab)), "events")
    print(timed("all findings of one host", partial(lab.ask, rpc.ListFindings, agents=[1])).total)
    for kind in rpc.FindingQuery.__subclasses__():
        if kind is not rpc.ExplainCve:
            timed(kind.__name__, partial(lab.ask, kind, limit=50))
    print("peak memory:", *re.findall(r"VmHWM:\s*(.*)", Path("/proc/self/status").read_text()))


def measure_host(sources: Path, feed: FeedFile) -> None:
    rows = read_rows(sources / "hosts/debian-13.jsonl")[:178]
    platform = HostPlatform("debian:13", "6.12.122+deb13-cloud-amd64")
    first, second = PackageEvaluator(feed), PackageEvaluator(feed)
    for name, judge in (("feed on disk", first), ("new to the fleet", second), ("known", second)):
        timed(
            f"178 packages, {name}",
            lambda judge=judge: [judge.evaluate_package(platform, row) for row in rows],
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("sources", type=Path)
    parser.add_argument("--hosts", type=int, default=10_000)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        with multiprocessing.Pool(1) as pool:  # its memory must not count
            pool.apply(prepare, (options.sources, Path(folder), options.hosts))
        reduce_gc_frequency()
        with FindingLab(Path(folder)) as lab:
            measure_fleet(lab, options.hosts)
        measure_host(options.sources, FeedFile(Path(folder, "new")))


if __name__ == "__main__":
    main()
