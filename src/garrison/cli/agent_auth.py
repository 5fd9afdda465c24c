"""`agent-auth`: requests a key from a manager's enrollment service and stores it.

    agent-auth -m HOST [-P PASSWORD] [-A NAME] [-G GROUPS] …

Log lines go to standard error and to the home's logs/ossec.log, in the stock format.
Source: docs/protocol/agent-channel.md 2.10 (flags, lines, exit codes).
"""

from __future__ import annotations

import asyncio
import getopt
import inspect
import os
import socket
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from garrison.agent.enroll import (
    DEFAULT_CIPHERS,
    DEFAULT_PORT,
    EnrollmentRequest,
    OperatorLine,
    build_ip_field,
    choose_agent_name,
    parse_password,
)
from garrison.agent.enroll_client import request_key
from garrison.agent.store import AgentStore, read_text
from garrison.cli.terminal.output import run_cli_with_error_handling
from garrison.cluster.control.client import find_home_directory
from garrison.core.errors import PeerError, StoreError
from garrison.core.log import printable
from garrison.core.version import PROTOCOL

TOOL = "agent-auth"
VERSION = f"v{PROTOCOL}"
PASSWORD_FILE = "etc/authd.pass"
SHORT_OPTIONS = "Vhdtag:D:m:p:n:A:c:v:x:k:P:G:I:i"

HELP = f"""
Wazuh {VERSION} - Garrison
agent-auth: -[Vhdtai] [-g group] [-m IP address] [-p port] [-n ifindex] [-A name] [-c ciphers] [-v path]
            [-x path] [-k path] [-P pass] [-G group] [-I IP address]
    -V          Version and license message.
    -h          This help message.
    -d          Debug mode: tells where each line comes from.
    -t          Test configuration.
    -g <group>  Group to run as. Default: wazuh.
    -D <dir>    Home folder (deprecated; as --home).
    -m <addr>   Manager IP address.
    -p <port>   Manager port. Default: {DEFAULT_PORT}.
    -n <index>  Network interface index of an IPv6 link-local address.
    -A <name>   Agent name. Default: the host name.
    -c <list>   TLS cipher list. Default: {DEFAULT_CIPHERS}
    -v <path>   Full path to a CA certificate that the server's certificate is checked with.
    -x <path>   Full path to the agent's certificate.
    -k <path>   Full path to the agent's key.
    -P <pass>   Authorization password.
    -a          Negotiate the most common secure protocol, older ones included.
    -G <group>  Groups, separated by commas.
    -I <addr>   Address to register.
    -i          Let the manager register the address it sees.
"""


@dataclass(slots=True)
class AuthOptions:
    """The values of the command line's flags."""

    home: str = ""
    version: bool = False
    help: bool = False
    debug: bool = False
    test: bool = False
    auto: bool = False
    source_ip: bool = False
    manager: str = ""
    port: int = DEFAULT_PORT
    interface_index: int | None = None
    name: str = ""
    ciphers: str = DEFAULT_CIPHERS
    ca: str | None = None
    certificate: str | None = None
    key: str | None = None
    password: str | None = None
    groups: str = ""
    ip: str = ""


_FLAGS = {"-V": "version", "-h": "help", "-d": "debug", "-t": "test", "-a": "auto", "-i": "source_ip"}
_VALUE_OPTIONS = {
    "-D": "home", "--home": "home", "-m": "manager", "-A": "name", "-c": "ciphers", "-v": "ca",
    "-x": "certificate", "-k": "key", "-P": "password", "-G": "groups", "-I": "ip",
}  # fmt: skip


def parse_options(arguments: Sequence[str]) -> AuthOptions:
    """Parse the command line of `agent-auth`. Raise `ValueError` with a message for the operator if it is invalid."""
    try:
        parsed, rest = getopt.getopt(list(arguments), SHORT_OPTIONS, ["home="])
    except getopt.GetoptError as error:
        raise ValueError(error.msg) from error
    if rest:
        raise ValueError(f"unexpected argument '{rest[0]}'")
    options = AuthOptions()
    for flag, value in parsed:
        if flag in _FLAGS:
            setattr(options, _FLAGS[flag], True)
        elif flag in _VALUE_OPTIONS:
            setattr(options, _VALUE_OPTIONS[flag], value)
        elif flag == "-p":
            options.port = _parse_number(value, 1, 65535, "Invalid port: {}")
        elif flag == "-n":
            options.interface_index = _parse_number(
                value, 1, 2**31 - 1, "Invalid network interface index: {}"
            )
    return options


def _parse_number(option_value: str, minimum: int, maximum: int, error_template: str) -> int:
    if option_value.isascii() and option_value.isdigit() and minimum <= int(option_value[:12]) <= maximum:
        return int(option_value)
    raise ValueError(error_template.format(option_value))


class ToolOutput:
    """Writes log lines to standard error and to the home's log."""

    def __init__(self, home: Path, *, shows_source_location: bool) -> None:
        self._log = home / "logs/ossec.log"
        self._shows_source_location = shows_source_location

    def __call__(self, line: OperatorLine) -> None:
        source_location = ""
        if self._shows_source_location and (frame := inspect.currentframe()) and frame.f_back:
            code = frame.f_back.f_code
            source_location = (
                f"[{os.getpid()}] {Path(code.co_filename).name}:{frame.f_back.f_lineno} at {code.co_name}()"
            )
        text = f"{datetime.now():%Y/%m/%d %H:%M:%S} {TOOL}{source_location}: {line.level}: {printable(line.text, None)}\n"
        sys.stderr.write(text)
        if self._log.parent.is_dir():
            try:
                with self._log.open("a", encoding="utf-8") as file:
                    file.write(text)
            except OSError:
                pass  # the terminal shows the line already

    def info(self, text: str) -> None:
        self(OperatorLine("INFO", text))

    def error(self, text: str) -> None:
        self(OperatorLine("ERROR", text))


def main(arguments: Sequence[str] | None = None) -> int:
    """Run `agent-auth`. Return exit status 0 if a key was stored or after `-V` or `-t`, otherwise 1."""
    try:
        options = parse_options(sys.argv[1:] if arguments is None else arguments)
    except ValueError as error:
        print(f"{TOOL}: {error}", file=sys.stderr)
        print(HELP, file=sys.stderr)
        return 1
    if options.version:
        print(f"\nWazuh {VERSION} - Garrison\n")
        return 0
    if options.help:
        print(HELP)
        return 1
    home = find_home_directory(options.home or None)
    output = ToolOutput(home, shows_source_location=options.debug)
    try:
        return _enroll(options, home, output)
    except (PeerError, StoreError) as error:
        output.error(str(error))
        return 1


def _enroll(options: AuthOptions, home: Path, output: ToolOutput) -> int:
    if options.ip and options.source_ip:
        output.error("Options '-I' and '-i' are uncompatible.")
        return 1
    if options.test:
        return 0
    output.info(f"Started (pid: {os.getpid()}).")
    if not options.manager:
        output.error("Manager IP not set.")
        return 1
    store = AgentStore(home)
    output.info(f"Requesting a key from server: {options.manager}")
    request = _build_enrollment_request(options, store, output)
    entry = asyncio.run(request_key(request, output))
    if entry is None:
        return 1
    store.client_keys.parent.mkdir(parents=True, exist_ok=True)
    store.write_key(entry)
    return 0


def _build_enrollment_request(
    options: AuthOptions, store: AgentStore, output: ToolOutput
) -> EnrollmentRequest:
    password = options.password
    if password is None:
        text = read_text(store.home / PASSWORD_FILE)
        password = parse_password(text) if text else None
        if password:
            output.info(f"Using password specified on file: {PASSWORD_FILE}")
        else:
            output.info("No authentication password provided")
    key = store.read_key()
    return EnrollmentRequest(
        address=options.manager,
        port=options.port,
        name=choose_agent_name(options.name or None, socket.gethostname(), allows_localhost=True),
        version=VERSION,
        groups=tuple(options.groups.split(",")) if options.groups else (),
        ip=build_ip_field(options.ip or None, use_source_ip=options.source_ip),
        key_hash=key.key_hash() if key else None,
        password=password,
        ciphers=options.ciphers,
        ca_path=options.ca,
        certificate_path=options.certificate,
        key_path=options.key,
        auto_method=options.auto,
        interface_index=options.interface_index,
    )


if __name__ == "__main__":
    sys.exit(run_cli_with_error_handling(main))
