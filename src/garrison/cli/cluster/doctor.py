"""`garrison cluster doctor`: checks host names, ports, cluster keys, versions and clocks between all nodes.

It prints a remedy for each problem.
"""

from __future__ import annotations

import argparse
import logging
import os
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from garrison.cli.cluster.status_text import format_problems
from garrison.cli.terminal.output import format_table
from garrison.cluster.control.client import find_home_directory, print_json
from garrison.cluster.network.doctor_client import collect_network_diagnostics, probe_balancer
from garrison.cluster.network.findings import (
    BalancerProbe,
    Examination,
    find_balancer_problems,
    find_network_problems,
)
from garrison.cluster.network.placement import resolve_placement
from garrison.cluster.rpc.status import ShownProblem
from garrison.cluster.status.health import compute_exit_status
from garrison.config.home import Home
from garrison.config.reader import load_manager_config
from garrison.config.sections.checks import is_ip_or_host_name
from garrison.coordination.nats.log import DISK_REMEDY
from garrison.coordination.nats.probe_client import Reach
from garrison.coordination.nats.server import PROBE_BYTES
from garrison.core.clock import SystemClock
from garrison.core.entropy import SystemEntropy
from garrison.core.errors import GarrisonError
from garrison.node.certificate_watch import list_certificate_problems

EXIT_BROKEN = 2

EPILOG = """\
It runs on a node's host and reads etc/ossec.conf; the node and the cluster need not run.
exit status: 0 nothing found; 1 an operator should act; 2 a node cannot take part in the cluster
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster doctor`."""
    parser.epilog = EPILOG
    parser.add_argument("--home", help="the node's home folder (default: GARRISON_HOME)")
    parser.add_argument(
        "--through",
        type=_parse_balancer_address,
        metavar="ADDRESS[:PORT]",
        help="also show which nodes a balancer reaches (default port: this node's port for agents)",
    )
    parser.add_argument("--json", action="store_true", help="print all data as JSON")


def _parse_balancer_address(text: str) -> tuple[str, int | None]:
    if is_ip_or_host_name(bare := text.strip("[]")):
        return bare, None
    host, _, port = text.rpartition(":")
    if not is_ip_or_host_name(host.strip("[]")) or not (
        port.isascii() and port.isdigit() and 0 < int(port) < 65536
    ):
        raise argparse.ArgumentTypeError(f"{text!r} is not an address or a name, with or without :PORT")
    return host.strip("[]"), int(port)


def run(options: argparse.Namespace) -> int:
    """Probe the network paths between the nodes, and print them with the problems found.

    Return exit status 2 for a critical problem, 1 for a warning, and otherwise 0.
    """
    # nats-py causes a warning when a TLS connection ends.
    logging.getLogger("asyncio").setLevel(logging.ERROR)
    home, entropy = Home(find_home_directory(options.home)), SystemEntropy()
    try:
        config = load_manager_config(home).config
        if not config.cluster.present or config.cluster.disabled:
            print(f"This node runs alone: {home.conf} has no <cluster>, or it is disabled.", file=sys.stderr)
            return EXIT_BROKEN
        placement = resolve_placement(config, home, entropy)
        examination = collect_network_diagnostics(config, placement, SystemClock(), entropy)
        running = [one for one in examination.surveys if one.node == examination.own.node]
        warnings = [  # the files count also while this node is stopped
            *list_certificate_problems(home, config, SystemClock().now()),
            *(text for one in running for text in one.warnings),
        ]
        faults = [*examination.own.faults, *(text for one in running for text in one.faults)]
        if examination.is_stopped and _is_full_or_read_only(home.engine):
            faults.append(f"the disk of its engine is full or read-only: {DISK_REMEDY}")
        own = replace(
            examination.own, warnings=list(dict.fromkeys(warnings)), faults=list(dict.fromkeys(faults))
        )
        examination = replace(examination, own=own)
    except GarrisonError as error:
        print(error, file=sys.stderr)
        return EXIT_BROKEN
    problems, probes = find_network_problems(examination), list[BalancerProbe]()
    if options.through is not None:
        (host, port), live = options.through, examination.live_nodes()
        probes = probe_balancer(host, port or config.agent_port, config.auth.port, placement.key, len(live))
        problems += find_balancer_problems(host, probes, live)
    problems.sort(key=lambda problem: -problem.severity)
    shown = [ShownProblem.from_problem(problem) for problem in problems]
    if options.json:
        print_json({"findings": shown, "examination": examination, "balancer": probes})
    else:
        verdict = "\n".join(["Findings:", *format_problems(shown)]) if shown else "Nothing is wrong."
        parts = [
            _format_nodes_table(examination),
            _format_network_paths_table(examination),
            _format_balancer_table(probes),
            verdict,
        ]
        print("\n\n".join(filter(None, parts)))
    return compute_exit_status(problems)


def _is_full_or_read_only(folder: Path) -> bool:
    try:
        disk = os.statvfs(folder)
    except OSError:  # an engine that never ran has no folder
        return False
    return bool(disk.f_flag & os.ST_RDONLY) or disk.f_bavail * disk.f_frsize < PROBE_BYTES


def _format_nodes_table(examination: Examination) -> str:
    rows = [
        [
            survey.node,
            survey.address,
            "no" if survey.own is None else "yes",
            survey.version,
            f"{offset_s * 1000:+.0f} ms"
            if (offset_s := examination.offsets_s.get(survey.node)) is not None
            else "-",
        ]
        for survey in examination.list_host_surveys()
    ]
    return format_table(["node", "address", "member", "version", "clock"], rows)


def _format_network_paths_table(examination: Examination) -> str:
    rows = [
        [
            survey.node,
            path.target if path.target == path.probe.address else f"{path.target} ({path.probe.address})",
            str(path.probe.port),
            path.use.value,
            f"{path.probe.round_trip_s * 1000:.1f} ms" if path.probe.round_trip_s else "-",
            f"{path.probe.node} answers"
            if path.probe.node and path.probe.reach is Reach.ANSWERS
            else path.probe.reach.value,
        ]
        for survey in examination.list_host_surveys()
        for path in sorted(survey.paths, key=lambda path: (path.target, path.probe.address, path.probe.port))
    ]
    return format_table(["from", "to", "port", "for", "round-trip", "result"], rows) if rows else ""


def _format_balancer_table(probes: Sequence[BalancerProbe]) -> str:
    rows = [
        [probe.agent_port.address, outcome, str(count)]
        for probe in probes
        for outcome, count in (
            *sorted(probe.reached.items()),
            ("(no name)", probe.unnamed),
            ("(no answer)", probe.silent),
            ("(closed)", probe.closed),
        )
        if count
    ]
    return format_table(["through", "reached", "connections"], rows) if rows else ""
