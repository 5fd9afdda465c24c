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
from garrison.analysis.intel_reader import read_intel
from garrison.analysis.native import Intel
from garrison.analysis.program import Program
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.cli.rules.check_rules import load_installed_ruleset, require_home_folder
from garrison.cli.rules.logtest_client import (
    LocalLogTestClient,
    LogTestClient,
    NodeLogTestClient,
    NodeUnavailable,
)
from garrison.cli.rules.logtest_jsonl import process_jsonl_requests
from garrison.cli.rules.logtest_phases import (
    format_enrichment,
    format_layer_verdict,
    format_phases,
    format_sigma_matches,
    format_warnings,
    get_rule_id_level_and_decoder,
)
from garrison.cli.terminal.output import run_cli_with_error_handling
from garrison.cluster.control.client import find_home_directory
from garrison.core import version
from garrison.core.errors import ConfigError, RuleError

TOOL = "wazuh-logtest"
CONNECTION_ERROR_TEXT = "** Wazuh-logtest error when connecting with wazuh-analysisd"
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
    """Test the logs from standard input and return the exit status: 0 at the end of the input, 1 if the ruleset has
    errors.

    With -U, the status is also 1 if the last log does not match the expected rule, level and decoder.
    """
    if arguments.shows_version:
        print(f"Wazuh v{version.PROTOCOL} - Garrison v{version.GARRISON}\n\n{LICENSE}")
        return 0
    expected = arguments.ut.split(":") if arguments.ut is not None else None
    if expected is not None and len(expected) != 3:
        print(f"Unit test configuration wrong syntax: {arguments.ut}", file=sys.stderr)
        return 1
    try:
        if arguments.home:
            require_home_folder(Path(arguments.home))
        if arguments.jsonl:
            return process_jsonl_requests(
                _compile_ruleset(arguments),
                sys.stdin.buffer,
                with_explanation=arguments.explain,
                intel=_read_intel(arguments),
            )
        client = _create_logtest_client(arguments)
    except (RuleError, ConfigError) as error:
        for diagnostic in error.faults:
            print(diagnostic, file=sys.stderr)
        return 1
    return LogTestPrompt(client, arguments, expected).run(sys.stdin.buffer)


def _compile_ruleset(arguments: argparse.Namespace) -> Program:
    if arguments.ruleset:
        return compile_program(load_ruleset_from_folder(Path(arguments.ruleset)))
    return compile_program(load_installed_ruleset(find_home_directory(arguments.home)))


def _read_intel(arguments: argparse.Namespace) -> Intel:
    """Return the feeds and places of the home. A ruleset in a folder gets them only with `--home`."""
    return read_intel(
        None if arguments.ruleset and not arguments.home else find_home_directory(arguments.home)
    )


def _create_logtest_client(arguments: argparse.Namespace) -> LogTestClient:
    """Return a logtest client for the running node.

    With `--ruleset`, or if no node runs, the client loads the ruleset in this process.
    """
    if not arguments.ruleset:
        client = NodeLogTestClient(find_home_directory(arguments.home))
        if client.is_running():
            return client
        if not arguments.quiet:
            print("(no node runs here: this tool loads the ruleset itself)", file=sys.stderr)
    return LocalLogTestClient(_compile_ruleset(arguments), _read_intel(arguments))


class LogTestPrompt:
    """The interactive logtest session: reads log lines and prints the pre-decoding, decoding and rule phases of each."""

    def __init__(
        self, client: LogTestClient, arguments: argparse.Namespace, expected_result: list[str] | None
    ) -> None:
        self._client = client
        self._arguments = arguments
        self._expected = expected_result
        self._token: str | None = None
        self._last_result = ["", "", ""]

    def run(self, lines: Iterable[bytes]) -> int:
        """Test each log line, then close the logtest session and return the exit status."""
        self._print_unless_quiet(f"Starting {TOOL} v{version.PROTOCOL}\nType one log per line\n")
        try:
            self._print_prompt()
            for line in lines:
                log = line.rstrip(b"\r\n")
                if log:
                    self._test_log_line_and_print_result(log)
                    self._print_prompt()
        except KeyboardInterrupt:
            pass
        except NodeUnavailable:
            self._print_unless_quiet(CONNECTION_ERROR_TEXT)
        self._remove_session()
        return self._compute_exit_status()

    def _print_unless_quiet(self, text: str) -> None:
        if not self._arguments.quiet:
            print(text, file=sys.stderr)

    def _print_prompt(self) -> None:
        if not self._arguments.quiet:
            print(flush=True)

    def _print_json_if_debug(self, label: str, value: Any) -> None:
        if self._arguments.debug:
            for line in json.dumps(value, indent=4, ensure_ascii=False).splitlines():
                self._print_unless_quiet(f"{datetime.now():%Y-%m-%d %H:%M:%S} {TOOL}[DEBUG] {label}: {line}")

    def _test_log_line_and_print_result(self, log: bytes) -> None:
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
        self._print_json_if_debug("Request", parameters)
        reply = self._client.send_request("log_processing", parameters)
        self._print_json_if_debug("Reply", reply)
        self._print_reply(reply)

    def _print_reply(self, reply: dict[str, Any]) -> None:
        data = reply.get("data", {})
        code = reply.get("error") or min(data.get("codemsg", 0), 0)
        if code:
            texts = [reply["message"]] if "message" in reply else data.get("messages", [])
            self._print_unless_quiet(f"** Wazuh-logtest error {code}: " + "\n\t".join(texts))
            return
        if self._token is not None and data["token"] != self._token:
            self._print_unless_quiet(f'New session was created with token "{data["token"]}"')
        self._token = data["token"]
        if warnings := format_warnings(data.get("messages", [])):
            self._print_unless_quiet(warnings)
        self._print_unless_quiet(
            format_phases(data["output"], is_alert=data["alert"], rule_debug_lines=data.get("rules_debug"))
        )
        if "starter" in data:
            self._print_unless_quiet(format_layer_verdict("starter", data["starter"]))
        if "sigma" in data:
            self._print_unless_quiet(format_sigma_matches(data["sigma"]))
        if enrichment := format_enrichment(data["output"]):
            self._print_unless_quiet(enrichment)
        if "intel" in data:
            self._print_unless_quiet(format_layer_verdict("intel", data["intel"]))
        if "explain" in data:
            self._print_unless_quiet(
                "\n**Explanation:\n" + "\n".join(f"\t{line}" if line else "" for line in data["explain"])
            )
        elif not data["output"].get("decoder") and sys.stderr.isatty():  # scripts get the stock text
            self._print_unless_quiet(
                "(--explain shows how the header was read, and which text the decoders saw)"
            )
        self._last_result = get_rule_id_level_and_decoder(data["output"])
        if self._expected is not None:
            is_right = self._last_result == self._expected
            self._print_unless_quiet(
                "\nUnit test OK"
                if is_right
                else f"\nUnit test FAIL. Expected {self._expected} , Result {self._last_result}"
            )

    def _remove_session(self) -> None:
        if self._token is not None:
            try:
                self._client.send_request("remove_session", {"token": self._token})
            except NodeUnavailable:
                self._print_unless_quiet(CONNECTION_ERROR_TEXT)

    def _compute_exit_status(self) -> int:
        """Return the exit status of `wazuh-logtest`, which is always 0 without the -U option.

        With -U, it is 1 if the last log did not match the expected RULE:LEVEL:DECODER. If the log matched, the status
        is the number of empty fields in RULE:LEVEL:DECODER, which is normally 0.
        """
        if self._expected is None:
            return 0
        return self._expected.count("") if self._last_result == self._expected else 1


def main() -> int:
    """Run the command as `wazuh-logtest`."""
    parser = argparse.ArgumentParser(prog=TOOL)
    add_arguments(parser)
    return run(parser.parse_args())


if __name__ == "__main__":
    sys.exit(run_cli_with_error_handling(main))
