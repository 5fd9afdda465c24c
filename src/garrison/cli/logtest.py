"""`garrison logtest`, also `wazuh-logtest`: shows which decoder and rule match a log line, and why.

    garrison logtest --home H              asks the node that runs in H and prints the three stock phases
    garrison logtest --ruleset FOLDER      tests a folder with decoders/, rules/ and lists/, without a node
    garrison logtest --explain             adds the decoders and rules that were tried, and why they did not match
    garrison logtest --jsonl --ruleset D   reads {"id", "log", "location", "queue"}, prints {"id", "rule_id", ...}

Without --jsonl all text goes to standard error, as in the stock tool. Each prompt writes one newline to standard output.
Source: docs/protocol/alerts.md 8.5.
"""

from __future__ import annotations

import argparse
import json
import sys
from collections.abc import Iterable
from datetime import datetime
from pathlib import Path
from typing import Any

from garrison.analysis.compile import compile_program
from garrison.analysis.program import Program
from garrison.analysis.ruleset_reader import load_folder
from garrison.cli.ruleset.check_rules import load_installed_ruleset
from garrison.cli.ruleset.logtest_client import LocalLogTest, LogTestClient, NodeLogTest, NodeUnavailable
from garrison.cli.ruleset.logtest_jsonl import answer_lines
from garrison.cli.ruleset.logtest_phases import (
    expected_fields,
    format_phases,
    format_sigma_matches,
    format_warnings,
)
from garrison.cli.terminal.output import run_tool
from garrison.cluster.control.client import find_home
from garrison.core import version
from garrison.core.errors import ConfigError, RuleError

TOOL = "wazuh-logtest"
NO_NODE = "** Wazuh-logtest error when connecting with wazuh-analysisd"
LICENSE = "Licensed under the Apache License, Version 2.0."


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison logtest`."""
    parser.add_argument("--home", help="home folder of the node (default: GARRISON_HOME)")
    parser.add_argument(
        "--ruleset",
        metavar="FOLDER",
        help="test the ruleset in FOLDER (decoders/, rules/, lists/) without a node",
    )
    parser.add_argument(
        "--jsonl", action="store_true", help="read one JSON object per line, and answer each with one line"
    )
    parser.add_argument(
        "--explain",
        action="store_true",
        help="show which decoders and rules were tried, and why they did not match",
    )
    parser.add_argument(
        "-V", "--version", action="store_true", dest="shows_version", help="print version and license"
    )
    parser.add_argument("-d", "--debug", action="store_true", help="show requests and replies")
    parser.add_argument(
        "-U",
        "--ut",
        metavar="RULE:LEVEL:DECODER",
        help="return 0 if the last log matches this rule, level and decoder",
    )
    parser.add_argument(
        "-l",
        "--location",
        default="stdin",
        help="location of the logs, as rules see it (default: %(default)s)",
    )
    parser.add_argument("-q", "--quiet", action="store_true", help="print nothing")
    parser.add_argument("-v", "--verbose", action="store_true", help="show which rules were tried")


def run(arguments: argparse.Namespace) -> int:
    """Return 0 at the end of the input (with -U see `_compute_exit_status`); 1 after printing every error of a faulty
    ruleset."""
    if arguments.shows_version:
        print(f"Wazuh v{version.PROTOCOL} - Garrison v{version.GARRISON}\n\n{LICENSE}")
        return 0
    expected = arguments.ut.split(":") if arguments.ut is not None else None
    if expected is not None and len(expected) != 3:
        print(f"Unit test configuration wrong syntax: {arguments.ut}", file=sys.stderr)
        return 1
    try:
        if arguments.jsonl:
            return answer_lines(_compile_ruleset(arguments), sys.stdin.buffer, explains=arguments.explain)
        client = _create_client(arguments)
    except (RuleError, ConfigError) as error:
        for fault in error.faults:
            print(fault, file=sys.stderr)
        return 1
    return LogTestPrompt(client, arguments, expected).run(sys.stdin.buffer)


def _compile_ruleset(arguments: argparse.Namespace) -> Program:
    if arguments.ruleset:
        return compile_program(load_folder(Path(arguments.ruleset)))
    return compile_program(load_installed_ruleset(find_home(arguments.home)))


def _create_client(arguments: argparse.Namespace) -> LogTestClient:
    """Return a client of the running node; without one, a client that loads the same ruleset in this process."""
    if not arguments.ruleset:
        client = NodeLogTest(find_home(arguments.home))
        if client.is_running():
            return client
        if not arguments.quiet:
            print("(no node runs here: this tool loads the ruleset itself)", file=sys.stderr)
    return LocalLogTest(_compile_ruleset(arguments))


class LogTestPrompt:
    """Reads logs and prints the phases of each, within one session."""

    def __init__(
        self, client: LogTestClient, arguments: argparse.Namespace, expected: list[str] | None
    ) -> None:
        self._client = client
        self._arguments = arguments
        self._wanted = expected
        self._token: str | None = None
        self._last = ["", "", ""]

    def run(self, lines: Iterable[bytes]) -> int:
        """Test each log; remove the session and return the exit status."""
        self._print(f"Starting {TOOL} v{version.PROTOCOL}\nType one log per line\n")
        try:
            self._prompt()
            for line in lines:
                log = line.rstrip(b"\r\n")
                if log:
                    self._test_log(log)
                    self._prompt()
        except KeyboardInterrupt:
            pass
        except NodeUnavailable:
            self._print(NO_NODE)
        self._end()
        return self._compute_exit_status()

    def _print(self, text: str) -> None:
        if not self._arguments.quiet:
            print(text, file=sys.stderr)

    def _prompt(self) -> None:
        if not self._arguments.quiet:
            print(flush=True)

    def _print_debug(self, what: str, value: Any) -> None:
        if self._arguments.debug:
            for line in json.dumps(value, indent=4, ensure_ascii=False).splitlines():
                self._print(f"{datetime.now():%Y-%m-%d %H:%M:%S} {TOOL}[DEBUG] {what}: {line}")

    def _test_log(self, log: bytes) -> None:
        options = {}
        if self._arguments.verbose:
            options["rules_debug"] = True
        if self._arguments.explain:
            options["explain"] = True
        parameters: dict[str, Any] = {
            "location": self._arguments.location,
            "log_format": "syslog",
            "event": log.decode("utf-8", "surrogateescape"),
        }
        if self._token is not None:
            parameters["token"] = self._token
        if options:
            parameters["options"] = options
        self._print_debug("Request", parameters)
        reply = self._client.ask("log_processing", parameters)
        self._print_debug("Reply", reply)
        self._print_reply(reply)

    def _print_reply(self, reply: dict[str, Any]) -> None:
        data = reply.get("data", {})
        code = reply.get("error") or min(data.get("codemsg", 0), 0)
        if code:
            texts = [reply["message"]] if "message" in reply else data.get("messages", [])
            self._print(f"** Wazuh-logtest error {code}: " + "\n\t".join(texts))
            return
        if self._token is not None and data["token"] != self._token:
            self._print(f'New session was created with token "{data["token"]}"')
        self._token = data["token"]
        if warnings := format_warnings(data.get("messages", [])):
            self._print(warnings)
        self._print(format_phases(data["output"], alert=data["alert"], debug=data.get("rules_debug")))
        if "sigma" in data:
            self._print(format_sigma_matches(data["sigma"]))
        if "explain" in data:
            self._print(
                "\n**Explanation:\n" + "\n".join(f"\t{line}" if line else "" for line in data["explain"])
            )
        elif not data["output"].get("decoder") and sys.stderr.isatty():  # scripts get the stock text
            self._print("(--explain shows how the header was read, and which text the decoders saw)")
        self._last = expected_fields(data["output"])
        if self._wanted is not None:
            is_right = self._last == self._wanted
            self._print(
                "\nUnit test OK"
                if is_right
                else f"\nUnit test FAIL. Expected {self._wanted} , Result {self._last}"
            )

    def _end(self) -> None:
        if self._token is not None:
            try:
                self._client.ask("remove_session", {"token": self._token})
            except NodeUnavailable:
                self._print(NO_NODE)

    def _compute_exit_status(self) -> int:
        """Return 0 without -U. With -U: the number of empty fields after a match, else 1."""
        if self._wanted is None:
            return 0
        return self._wanted.count("") if self._last == self._wanted else 1


def main() -> int:
    """Run the command as `wazuh-logtest`."""
    parser = argparse.ArgumentParser(prog=TOOL)
    add_arguments(parser)
    return run(parser.parse_args())


if __name__ == "__main__":
    sys.exit(run_tool(main))
