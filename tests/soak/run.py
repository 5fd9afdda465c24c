"""One soak run on the stage of tests/chaos, from empty homes to the printed tables."""

from __future__ import annotations

import itertools
import os
import signal
import subprocess
import time
from collections.abc import Collection, Iterable, Sequence
from datetime import UTC, datetime
from typing import Any

from garrison.bench.usage_reader import read_process_tree_usage
from garrison.demo.advisories import write_advisories
from garrison.demo.hosts import CVE, DemoHosts
from garrison.demo.stage import DemoStage
from tests.chaos.faults import FAULTS, FaultRecord, delay, distant_worker, loss, read_only_disk
from tests.chaos.play import cause_fault
from tests.chaos.recovery import WELL_WITHIN_S
from tests.chaos.report import as_text
from tests.chaos.stage import GARRISON, NODES, ClusterUnhealthy, Stage
from tests.equivalence.scenario import DECODERS
from tests.losses.site import Line, Reader
from tests.network.hosts import must
from tests.sigma import lab as sigma
from tests.soak import attacks, flood, growth, memory, profiles, webhook
from tests.soak.attacks import Tally
from tests.soak.load import SCANNED_HOSTS, SoakLoad

AGENTS, CUSTOMER = 6, "north"
FROZEN_BEHIND_NGINX = "a frozen worker behind nginx"
FAULT_ORDER = sorted(
    (name for name, fault in FAULTS.items() if fault is not read_only_disk and "HAProxy" not in name),
    key=lambda name: FAULTS[name] in (delay, loss, distant_worker),
)
"""The kills come first, and the slow links last."""
KILLS = [name for name in FAULTS if "kill" in name or "switched off" in name]
"""These faults strike only once, so that all processes live long enough for a verdict on their memory."""
ARRIVED_WITHIN_S = 120.0
SPREAD_ATTEMPTS, RECONNECT_S = 3, 10.0
PROFILE_EVERY = 2
"""Periods from one heap profile to the next."""
FAULT_MARGIN_S = 15.0
"""A read of the API or the console may fail from this time before a fault until this time after its recovery."""

FILES, HISTORY, WEBHOOK, EVENTS = "alert files", "history", "webhook", "history of events"
SECTIONS = """<ossec_config><history><seal_after>1m</seal_after></history>
<output><type>webhook</type><output_name>alerts</output_name><hook_url>{url}/alerts</hook_url>
  <batch_size>500</batch_size></output>
<output><type>webhook</type><output_name>incidents</output_name><hook_url>{url}/incidents</hook_url>
  <batch_size>500</batch_size><records>incidents</records></output></ossec_config>
"""


class SoakRun:
    """`failures` is empty after `judge` if all checks have passed."""

    def __init__(self, stage: Stage, load: SoakLoad, duration_s: float = 0.0, period_s: float = 0.0) -> None:
        self._stage, self._duration_s, self._period_s = stage, duration_s, period_s
        self._load = load
        self._faults: list[FaultRecord] = []
        self._rounds: list[growth.Round] = []
        self._began = 0.0
        self.failures: list[str] = []

    def set_up(self, internal_options: Sequence[str]) -> None:
        """Start the cluster with all its services, and put its agents behind nginx."""
        self._stage.build()
        self._load.start_webhook()
        self._configure(internal_options)
        self._stage.start()
        self._add_services()
        assert not self.failures, self.failures
        self._stage.put_behind_balancer("nginx")

    def _configure(self, internal_options: Sequence[str]) -> None:
        stage = self._stage
        sigma_set = sigma.set_file(sigma.converted(*attacks.SIGMA)).text
        for node in stage.nodes.values():
            (node.home / "etc/decoders/zz.xml").write_bytes(DECODERS)
            (node.home / "etc/rules/zz.xml").write_bytes(attacks.RULES)
            (node.home / "etc/rules/a.sigma.jsonl").write_bytes(sigma_set)
            with (node.home / "etc/ossec.conf").open("a") as file:
                file.write(SECTIONS.format(url=f"http://{stage.tools_address}:{webhook.PORT}"))
            with (node.home / "etc/local_internal_options.conf").open("a") as file:
                file.writelines(f"{option}\n" for option in internal_options)
        profiles.add_probes(stage.nodes.values())
        profiles.add_engine_profilers(stage)
        hosts = DemoHosts(DemoStage(stage.folder), GARRISON, None, is_live=False)
        for number, agent in enumerate(list(stage.agents.values())[:SCANNED_HOSTS]):
            hosts.create_host_files(number, agent.home)

    def _add_services(self) -> None:
        """Add advisories, indicators, a customer, a notification, and a token for MCP."""
        stage = self._stage
        sources, feed, key = (str(stage.folder / name) for name in ("advisories", "feed", "feed.key"))
        write_advisories(stage.folder / "advisories", datetime.now(UTC).date())
        build = ("feeds", "build", "--source=debian", "--source=kev", "--from", sources, "--out", feed)
        must(*GARRISON, *build, "--key", key)
        self._run_command("feeds", "import", feed)
        listed = stage.folder / "listed.txt"
        listed.write_text("\n".join(map(flood.LISTED_ADDRESS.format, range(250))))
        self._run_command("indicators", "add", "listed", "--from", str(listed))
        self._run_command("customers", "add", CUSTOMER, "--user", f"{CUSTOMER}-ann")
        self._run_command("agents", "assign", CUSTOMER, *stage.agents)  # all, because attacks span the agents
        hook = f"http://{stage.tools_address}:{webhook.PORT}/notifications"
        self._run_command("notifications", "set", "on-call", "webhook", "--severity", "low", given=hook)
        token = self._run_command("tokens", "create", "assistant", "--role", "readonly")
        (stage.folder / "mcp.token").write_bytes(b"".join(token))

    def play(self, faults: Sequence[str]) -> None:
        """Run the load, with a fault in each period. A cluster that does not recover ends the run early."""
        self._load.start()
        self._began = time.time()
        repeated = itertools.cycle([name for name in faults if name not in KILLS] or faults)
        names = itertools.islice(itertools.chain(faults, repeated), int(self._duration_s // self._period_s))
        try:
            for period, name in enumerate(names):
                self._sleep_until((period + 0.25) * self._period_s)
                if period % PROFILE_EVERY == 0 and period * self._period_s >= memory.WARM_UP_S:
                    self._read_holders()
                self._faults.append(cause_fault(self._stage, name, self._say))
                self._spread_agents()
            self._sleep_until(self._duration_s)
        except ClusterUnhealthy as error:
            self.failures.append(str(error))
        self._duration_s = time.time() - self._began
        self._load.stop_lines()

    def judge(self) -> str:
        """Return the tables, and fill `failures`."""
        self._say("waiting for the last alerts")
        tallies = self._collect()
        trends = {name: memory.compute_trend(own, self._period_s) for name, own in self._load.memory.items()}
        tables = [
            self._judge_faults(),
            self._judge_attacks(tallies),
            self._judge_lines(tallies),
            self._judge_services(),
            self._judge_memory(trends),
            growth.compare_lasting_holders(self._rounds),
        ]
        self.failures += self._load.failures
        return "\n\n".join(["", *tables, format_verdict(self.failures, trends.values())])

    def close(self) -> None:
        self._load.stop()
        self._stage.close()

    def _spread_agents(self) -> None:
        """Give each node its share of the agents again, because nginx never moves a connection.

        Some tables of a node fill by events. A node without agents would pass as flat, and would fill them only after
        its warm-up, when a later fault sends it agents.
        """
        for attempt in range(SPREAD_ATTEMPTS + 1):
            counts = [len(self._stage.served_by(name)) for name in NODES]
            if min(counts) >= AGENTS // len(NODES) or attempt == SPREAD_ATTEMPTS:
                break
            self._break_connections()
            time.sleep(RECONNECT_S)
            self._stage.until_well(WELL_WITHIN_S, "all well after the agents have connected again")
        if not min(counts):
            self.failures.append(f"a node has no agents, so its memory proves nothing: {counts}")
        self._say(f"    agents of the nodes: {counts}, after {attempt} new connections of each")

    def _break_connections(self) -> None:
        """Make all agents connect again. nginx replaces its workers, and lets the nodes take turns."""
        balancer = self._stage.balancer
        assert balancer is not None and balancer.process is not None
        nginx = balancer.process.pid
        for worker in read_process_tree_usage([nginx]).keys() - {nginx}:
            os.kill(worker, signal.SIGKILL)

    def _read_holders(self) -> None:
        """Note what holds the memory of each node and engine. A node's copy counts, so the node collects no garbage."""
        result = growth.Round(at=time.time() - self._began)
        for node in self._stage.nodes.values():
            for (name, pid), sizes in profiles.read_profiles(self._stage, node, with_holders=True).items():
                result.holders[f"{node.name} {name}", pid] = sizes
        self._rounds.append(result)

    def _say(self, text: str) -> None:
        print(f"{self._format_time(time.time())} {text}", flush=True)

    def _format_time(self, moment: float) -> str:
        return "{:02d}:{:02d}".format(*divmod(int(moment - self._began), 60))

    def _sleep_until(self, elapsed_s: float) -> None:
        time.sleep(max(0.0, self._began + elapsed_s - time.time()))

    def _run_command(self, *words: str, given: str = "") -> list[bytes]:
        """Return the lines that a command prints on the first node. Its failure fails the run."""
        command = (*GARRISON, *words, "--home", str(self._stage.nodes[NODES[0]].home))
        on_node = self._stage.hosts.words(NODES[0], *command)
        done = subprocess.run(on_node, input=given.encode(), capture_output=True, timeout=900)
        if done.returncode:
            self.failures.append(f"garrison {' '.join(words)}: {done.stderr.decode()[-500:]}")
        return done.stdout.splitlines()

    def _list_lines(self, every: int) -> set[Line]:
        written = self._load.written.items()
        return {(agent, number) for agent, times in written for number in range(0, len(times), every)}

    def _read_webhook(self, records: str) -> list[bytes]:
        path = self._stage.folder / f"webhook-{records}.json"
        return path.read_bytes().split(b"\n")[:-1] if path.exists() else []

    def _collect(self) -> dict[str, Tally]:
        """Return the tally of each place, once the webhook has everything or the wait is over."""
        deadline = time.monotonic() + ARRIVED_WITHIN_S
        time.sleep(max(kind.steps for kind in attacks.KINDS) * attacks.STEP_EVERY_S)
        while True:
            tallies = {place: Tally() for place in (FILES, HISTORY, WEBHOOK, EVENTS)}
            tallies[WEBHOOK].add(self._read_webhook("alerts"))
            has_lines = self._list_lines(attacks.ALERT_EVERY) <= tallies[WEBHOOK].lines.keys()
            has_attacks = len(tallies[WEBHOOK].attacks) == len(self._load.planted)
            if (has_lines and has_attacks) or time.monotonic() > deadline:
                break
            time.sleep(5.0)
        for content in Reader(self._stage.folder, "alerts").read_new():
            tallies[FILES].add(content.splitlines())
        tallies[HISTORY].add(self._run_command("search", "--export", "jsonl"))
        tallies[EVENTS].add(self._run_command("search", "--events", "--export", "jsonl"))
        return tallies

    def _judge_faults(self) -> str:
        rows = []
        for fault in self._faults:
            self.failures += [f"{fault.name}: {note}" for note in fault.notes if "FAULT" in note]
            if fault.skipped:
                self.failures.append(f"{fault.name} was skipped: {fault.skipped}")
            else:
                rows.append([fault.name, self._format_time(fault.began), f"{fault.well - fault.ended:.1f}"])
        return as_text(rows, ["fault", "began", "well after s"])

    def _judge_attacks(self, tallies: dict[str, Tally]) -> str:
        """An attack is found if its alert is in all three places."""
        rows, planted = [], self._load.planted
        places = {place: tallies[place].attacks for place in (FILES, HISTORY, WEBHOOK)}
        for kind in attacks.KINDS:
            numbers = [number for number in range(len(planted)) if attacks.get_kind(number) is kind]
            missed = [number for number in numbers if not all(counts[number] for counts in places.values())]
            doubled = sum(places[FILES][number] > 1 for number in numbers)
            rows.append(
                [kind.name, *map(str, (len(numbers), len(numbers) - len(missed), len(missed), doubled))]
            )
            self.failures += [
                f"{kind.name}: key{number} of {self._format_time(planted[number])} is not in: "
                + ", ".join(place for place, counts in places.items() if not counts[number])
                for number in missed[:5]
            ]
        return as_text(rows, ["attack", "planted", "found", "missed", "doubled"])

    def _judge_lines(self, tallies: dict[str, Tally]) -> str:
        """Doubled lines fail nothing, because the promise is "at least once"."""
        rows = []
        for place, tally in tallies.items():
            expected = self._list_lines(1 if place == EVENTS else attacks.ALERT_EVERY)
            lost = sorted(expected - tally.lines.keys())
            doubled = sum(count > 1 for count in tally.lines.values())
            rows.append([place, *map(str, (len(expected), len(lost), doubled))])
            if lost:
                times = [self._load.written[agent][number] for agent, number in lost]
                span = " to ".join(self._format_time(moment) for moment in (min(times), max(times)))
                self.failures.append(f"{place}: {len(lost)} lines from {span} are lost, such as {lost[:3]}")
        return as_text(rows, ["numbered lines in", "expected", "lost", "doubled"])

    def _judge_services(self) -> str:
        """Each service must have worked, so that a flat line of memory is not that of an idle part."""
        reads = list(self._load.calls)
        counts = {
            "reads of the API, the console and MCP": sum(read["ok"] for read in reads),
            "notifications": len(self._read_webhook("notifications")),
            "records of incidents at the webhook": len(self._read_webhook("incidents")),
            "alerts about the vulnerable package": _count_containing(self._read_webhook("alerts"), CVE),
        }
        self.failures += [f"there are no {name}" for name, count in counts.items() if not count]
        if not reads or time.time() - reads[-1]["ended"] > ARRIVED_WITHIN_S:
            self.failures.append("the reads of the API and the console have stopped")
        failed = [read for read in reads if not read["ok"]]
        unexcused = [read for read in failed if not self._is_in_fault(read)]
        self.failures += [
            f"{self._format_time(read['began'])} one of {len(unexcused)} failed reads without a fault: "
            f"{read['kind']}: {read['why']}"
            for read in unexcused[:10]
        ]
        counts["failed reads during a fault"] = len(failed) - len(unexcused)
        return as_text([[name, str(count)] for name, count in counts.items()], ["other work", "count"])

    def _is_in_fault(self, read: dict[str, Any]) -> bool:
        return any(
            fault.began - FAULT_MARGIN_S < read["began"] < fault.well + FAULT_MARGIN_S
            for fault in self._faults
        )

    def _judge_memory(self, trends: dict[str, memory.Trend]) -> str:
        rows = []
        for name, samples in sorted(self._load.memory.items()):
            trend = trends[name]
            rate = "-" if trend.mb_per_hour is None else f"{trend.mb_per_hour:+.1f}"
            levels = memory.list_levels(samples, self._duration_s)
            rows.append([name, str(trend.lives), *levels, rate, trend.verdict])
            if trend.is_growing:
                self.failures.append(f"the memory of {name} grows by {rate} MB an hour")
        minutes = [
            f"{self._duration_s / 60 * (part + 1) / memory.COLUMNS:.3g}" for part in range(memory.COLUMNS)
        ]
        table = as_text(rows, ["MB until minute", "lives", *minutes, "MB an hour", "verdict"])
        return f"{table}\nA verdict needs {memory.WARM_UP_S:g} s of warm-up, and then {memory.MIN_RISES + 1} periods."


def format_verdict(failures: Sequence[str], trends: Iterable[memory.Trend]) -> str:
    """Return the last lines of a report. They say so if no process got a verdict on its memory."""
    if failures:
        return "\n".join(f"WRONG: {text}" for text in failures)
    if all(trend.mb_per_hour is None for trend in trends):
        return "nothing was missed or lost, but the run was too short to judge the memory"
    return "all is well"


def _count_containing(records: Collection[bytes], text: str) -> int:
    return sum(text.encode() in record for record in records)
