"""`garrison init`: creates the home folder of a manager node or an agent.

The answers are checked by the parser of the configuration. All errors are printed at once, and then nothing is written.
"""

from __future__ import annotations

import argparse
import json
import os
import sys
from contextlib import nullcontext
from importlib import resources
from pathlib import Path

from garrison.agent.config_reader import detect_profile
from garrison.cli.backup.former_config import FormerConfig, append_imported_sections
from garrison.cli.backup.former_manager import FormerManager, read_former_manager
from garrison.cli.backup.import_home import print_closed_ports, print_not_imported, print_rule_count
from garrison.cli.backup.restore import print_report
from garrison.cli.backup.take_over import PASSWORD, import_files_and_agents
from garrison.cli.setup.launchers import AGENT_TOOLS, NODE_TOOLS, write_launchers
from garrison.cli.terminal.time_options import duration_option
from garrison.cluster.control.client import NotRunning
from garrison.cluster.network.host_addresses import outward_address
from garrison.config import template
from garrison.config.home import AGENT_FOLDERS, NODE_FOLDERS, Home
from garrison.config.model import EVERYWHERE, ManagerConfig
from garrison.config.parse import parse_agent, parse_manager
from garrison.config.reader import load_kind
from garrison.config.sections.default_logs import JOURNALD, default_logs
from garrison.core import version
from garrison.core.errors import ConfigError, Diagnostic, Refused, StoreError
from garrison.core.files import write_atomic
from garrison.enrollment.password_store import generate_password
from garrison.filesync.merge import AGENT_CONF_TEMPLATE
from garrison.ruleset import FORMER_NAMES
from garrison.wire.response_order import encode_table

MAX_SECRET_LINE = 2048
"""Characters of a key or password in a file. A longer line is refused."""


API_YAML = """\
# The HTTP API of this node. Without this file the node has no API. All keys: docs/api.md
host: {hosts}
port: {port}
console:
  enabled: {has_console}
  port: {console_port}
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison init`."""
    kinds = parser.add_subparsers(dest="kind", required=True, metavar="{manager,agent,refresh}")
    node = kinds.add_parser(
        "manager",
        help="create the home folder of a manager node",
        description="Create the home folder of a manager node: configuration, ruleset and tools.",
    )
    node.add_argument("--home", required=True, help="the folder to create")
    node.add_argument(
        "--node-name", default="node01", help="unique name: letters, digits, _ and - (default: %(default)s)"
    )
    node.add_argument(
        "--node-type",
        default="master",
        help="master (can become the master) or worker (default: %(default)s)",
    )
    node.add_argument(
        "--bind", default="0.0.0.0", metavar="ADDRESS", help="address to listen on (default: all)"
    )
    parser.add_argument(
        "--advertise",
        metavar="ADDRESS",
        help="address at which other hosts reach this node, such as behind NAT",
    )
    proof = node.add_mutually_exclusive_group(required=True)
    proof.add_argument(
        "--key",
        help="cluster key, the same on all nodes: 32 letters and digits, such as from: openssl rand -hex 16",
    )
    _add_secret_file(proof, "key")
    proof.add_argument(
        "--identity", metavar="FILE", help="identity from `garrison cluster issue`, instead of the key"
    )
    node.add_argument("--cluster-name", default="wazuh", help="the same on all nodes (default: %(default)s)")
    node.add_argument(
        "--nodes",
        default="",
        help="addresses of the engine members, separated by commas (default for a master: its own address)",
    )
    node.add_argument("--port", default="1516", help="port between nodes (default: %(default)s)")
    node.add_argument(
        "--engine-port", default="1517", help="port between engine members (default: %(default)s)"
    )
    node.add_argument("--agent-port", help="port for agents (default: that of --from-home, or 1514)")
    node.add_argument("--enroll-port", help="port for enrollment (default: that of --from-home, or 1515)")
    node.add_argument(
        "--api-port", default="55000", help="port of the HTTP API, or off (default: %(default)s)"
    )
    node.add_argument(
        "--console-port", default="8443", help="port of the web console, or off (default: %(default)s)"
    )
    node.add_argument(
        "--from-home",
        metavar="DIR",
        help="import agents, groups, rules and files of the manager in DIR, such as /var/ossec; DIR is not changed",
    )
    secret = node.add_mutually_exclusive_group()
    secret.add_argument("--password", help="password for the enrollment of agents (default: a new one)")
    _add_secret_file(secret, "password")
    secret.add_argument(
        "--no-password", action="store_true", help="let anybody who reaches the enrollment port enroll agents"
    )
    node.add_argument("--hidden", action="store_true", help="omit the cluster's and node's names from alerts")
    node.add_argument(
        "--logall", action="store_true", help="write every event to logs/archives/archives.json"
    )
    node.add_argument("--force", action="store_true", help="overwrite an existing configuration")
    agent = kinds.add_parser(
        "agent",
        help="create the home folder of an agent",
        description="Create the home folder of an agent: configuration and tools.",
    )
    agent.add_argument("--home", required=True, help="the folder to create")
    agent.add_argument(
        "--manager",
        action="append",
        required=True,
        metavar="ADDRESS[:PORT]",
        help="a manager to connect to; repeatable",
    )
    agent.add_argument("--name", help="the agent's name (default: the host name)")
    followed = agent.add_mutually_exclusive_group()
    followed.add_argument(
        "--log",
        action="append",
        default=[],
        metavar="FILE",
        help="log file to read, or 'journald'; repeatable (default: the usual logs of this host)",
    )
    followed.add_argument(
        "--no-log", action="store_true", help="read only the logs in the configuration of its groups"
    )
    agent.add_argument(
        "--scan",
        action=argparse.BooleanOptionalAction,
        help="report inventory, file changes and configuration checks (default: yes, unless --log or --no-log is given)",
    )
    agent.add_argument(
        "--group", help="its groups at enrollment, with commas between them (default: default)"
    )
    agent.add_argument(
        "--enroll-manager",
        metavar="ADDRESS",
        help="manager that enrolls the agent (default: those of --manager)",
    )
    agent.add_argument("--enroll-port", default="1515", help="its enrollment port (default: %(default)s)")
    secret = agent.add_mutually_exclusive_group()
    secret.add_argument("--password", help="enrollment password, stored in etc/authd.pass")
    _add_secret_file(secret, "password")
    agent.add_argument(
        "--manager-ca",
        metavar="FILE",
        help="CA certificates (PEM, in the home folder) that must have signed the manager's certificate",
    )
    agent.add_argument("--local-ip", metavar="ADDRESS", help="source address of its connections")
    agent.add_argument(
        "--max-retries", default="5", help="attempts at one manager before the next (default: %(default)s)"
    )
    agent.add_argument(
        "--retry-interval",
        type=duration_option,
        default="10",
        metavar="DURATION",
        help="time between attempts (default: %(default)s)",
    )
    agent.add_argument(
        "--notify-time",
        type=duration_option,
        default="20",
        metavar="DURATION",
        help="time between keepalives (default: %(default)s)",
    )
    agent.add_argument("--force", action="store_true", help="overwrite an existing configuration")
    refresh = kinds.add_parser(
        "refresh",
        help="renew the tools and the starter ruleset of a home folder after an upgrade",
        description="Renew the tools and the starter ruleset of a home folder. Configuration and data stay unchanged.",
    )
    refresh.add_argument("--home", required=True, help="the home folder of a node or an agent")


def _add_secret_file(group: argparse._MutuallyExclusiveGroup, secret: str) -> None:
    group.add_argument(
        f"--{secret}-file",
        dest=secret,
        type=_read_secret,
        metavar="FILE",
        help=f"read the {secret} from the first line of FILE, so that the list of processes does not show it; "
        "- is the next line of standard input",
    )


def _read_secret(name: str) -> str:
    try:
        with nullcontext(sys.stdin) if name == "-" else Path(name).open(encoding="utf-8") as file:
            line = file.readline(MAX_SECRET_LINE).rstrip("\r\n")
    except OSError as error:
        raise argparse.ArgumentTypeError(f"{name}: {error.strerror}") from error
    except UnicodeDecodeError as error:
        raise argparse.ArgumentTypeError(f"{name}: not a text in UTF-8") from error
    if len(line) >= MAX_SECRET_LINE:
        raise argparse.ArgumentTypeError(f"{name}: its first line has {MAX_SECRET_LINE} characters or more")
    if not line:
        raise argparse.ArgumentTypeError(f"{'standard input' if name == '-' else name}: the line is empty")
    return line


def run(arguments: argparse.Namespace) -> int:
    """Create the folder; return 0 on success, or print every error, write nothing and return 1."""
    home = Home(Path(arguments.home).resolve())
    if arguments.kind == "refresh":
        return _refresh_home(home)
    former = None
    if arguments.kind == "manager" and arguments.from_home:
        try:
            former = read_former_manager(Path(arguments.from_home))
        except (StoreError, OSError) as failure:
            print(f"ERROR: {failure}", file=sys.stderr)
            return 1
        password = former.files.get(PASSWORD, b"").decode("utf-8", "replace").partition("\n")[0]
        arguments.password = arguments.password or password or None
    text = (
        _render_manager_config(arguments, former.config if former else FormerConfig())
        if arguments.kind == "manager"
        else _render_agent_config(arguments)
    )
    if former is not None:
        text = append_imported_sections(text, former.config, has_stock_rules=former.has_stock_rules)
    parse = parse_manager if arguments.kind == "manager" else parse_agent
    faults = _validate_arguments(home, arguments)
    try:
        config = parse(text, "the configuration that would be written").config
    except ConfigError as error:
        faults += error.faults
    if faults:
        for diagnostic in faults:
            print(diagnostic, file=sys.stderr)
        return 1
    about_password = (
        _set_up_enrollment_password(home, arguments, config) if isinstance(config, ManagerConfig) else []
    )
    try:
        _write_home(home, text, arguments)
    except (StoreError, OSError) as failure:
        print(f"ERROR: {failure}", file=sys.stderr)
        return 1
    for line in [*_format_summary(home, arguments), *about_password]:
        print(line)
    return 0 if former is None else _import_former_manager(home, former, Path(arguments.from_home))


def _refresh_home(home: Home) -> int:
    """Write the files that belong to this version; return the exit status."""
    try:
        if load_kind(home.root) == "agent":
            _create_folders_and_launchers(home, AGENT_FOLDERS, AGENT_TOOLS)
        else:
            _create_folders_and_launchers(home, NODE_FOLDERS, NODE_TOOLS)
            _copy_ruleset(home)
    except (ConfigError, StoreError, OSError) as failure:
        print(f"ERROR: {failure}", file=sys.stderr)
        return 1
    print(f"Refreshed {home.root} for Garrison {version.GARRISON}.")
    return 0


def _import_former_manager(home: Home, former: FormerManager, source: Path) -> int:
    """Import files and agents of the former manager; the agents are registered at the node's first start."""
    try:
        done = import_files_and_agents(home.root, former.takeover, former.files)
    except (StoreError, NotRunning, Refused, ConfigError, OSError) as failure:
        print(f"ERROR: {failure}", file=sys.stderr)
        return 1
    done.left += former.left
    status = print_report(done, is_tried=False)
    print_not_imported(source, former, is_without_ruleset=False)
    print_closed_ports(home, former.config)
    print_rule_count(home)
    return status


def _validate_arguments(home: Home, arguments: argparse.Namespace) -> list[Diagnostic]:
    """Return the errors of arguments that are not part of the configuration."""
    faults = []
    if os.path.lexists(home.conf) and not arguments.force:
        message, expected = "exists already", "--force to overwrite it"
        faults.append(Diagnostic(path=str(home.conf), line=0, found=message, expected=expected))
    if arguments.kind == "manager" and arguments.identity and not Path(arguments.identity).is_file():
        expected = "a file that garrison cluster issue made"
        faults.append(Diagnostic(path=arguments.identity, line=0, found="no such file", expected=expected))
    if arguments.kind == "manager":
        for option, given in (("--api-port", arguments.api_port), ("--console-port", arguments.console_port)):
            if not _is_port_or_off(given):
                expected = "a port from 1 to 65535, or off"
                faults.append(Diagnostic(path=option, line=0, found=repr(given), expected=expected))
    password = arguments.password
    if password is not None and not _is_valid_password(password):
        expected = "one line of 2 to 2000 characters"
        faults.append(Diagnostic(path="--password", line=0, found="not a password", expected=expected))
    return faults


def _is_port_or_off(text: str) -> bool:
    return text == "off" or (text.isascii() and text.isdigit() and 1 <= int(text) <= 65535)


def _is_valid_password(text: str) -> bool:
    return bool(text.strip()) and text.isprintable() and 2 <= len(text) <= 2000


def _get_member_addresses(arguments: argparse.Namespace) -> tuple[str, ...]:
    """Return the addresses of the engine members for the configuration."""
    nodes = tuple(node.strip() for node in arguments.nodes.split(",") if node.strip())
    if nodes or arguments.node_type != "master":
        return nodes
    return (arguments.advertise or (outward_address() if arguments.bind in EVERYWHERE else arguments.bind),)


def _render_manager_config(arguments: argparse.Namespace, former: FormerConfig) -> str:
    return template.render_manager_conf(
        template.ManagerAnswers(
            node_name=arguments.node_name,
            node_type=arguments.node_type,
            key=arguments.key,
            bind=arguments.bind,
            advertised=arguments.advertise,
            cluster_name=arguments.cluster_name,
            nodes=_get_member_addresses(arguments),
            port=arguments.port,
            engine_port=arguments.engine_port,
            agent_port=arguments.agent_port or former.agent_option("port", "1514"),
            agent_protocol=former.agent_option("protocol", "tcp"),
            enroll_port=arguments.enroll_port or former.enroll_port(),
            use_password=not arguments.no_password,
            hidden=arguments.hidden,
            logall=arguments.logall,
        )
    )


def _render_agent_config(arguments: argparse.Namespace) -> str:
    return template.render_agent_conf(
        template.AgentAnswers(
            servers=tuple(_parse_server_address(word) for word in arguments.manager),
            name=arguments.name,
            logs=_choose_agent_logs(arguments),
            groups=arguments.group,
            enroll_manager=arguments.enroll_manager,
            enroll_port=arguments.enroll_port,
            manager_ca=arguments.manager_ca,
            local_ip=arguments.local_ip,
            max_retries=arguments.max_retries,
            retry_interval_s=str(arguments.retry_interval),
            notify_time_s=str(arguments.notify_time),
            profile=detect_profile(),
            scans=not (arguments.log or arguments.no_log) if arguments.scan is None else arguments.scan,
        )
    )


def _choose_agent_logs(arguments: argparse.Namespace) -> tuple[str, ...]:
    """Return the logs that the agent reads: the given ones, or the usual ones of this host."""
    if arguments.no_log:
        return ()
    named = tuple(log if log == JOURNALD else str(Path(log).absolute()) for log in arguments.log)
    return named or default_logs(os.path.exists)


def _parse_server_address(word: str) -> template.ServerAnswer:
    """Read `ADDRESS`, `ADDRESS:PORT`, or `[ADDRESS]:PORT` for IPv6. The parser of the configuration checks the values."""
    if word.startswith("[") and "]" in word:
        address, _, rest = word[1:].partition("]")
        return template.ServerAnswer(address=address, port=rest.removeprefix(":") if rest else 1514)
    address, colon, port = word.rpartition(":")
    if colon and ":" not in address:
        return template.ServerAnswer(address=address, port=port)
    return template.ServerAnswer(address=word)


def _write_home(home: Home, text: str, arguments: argparse.Namespace) -> None:
    is_node = arguments.kind == "manager"
    _create_folders_and_launchers(
        home, NODE_FOLDERS if is_node else AGENT_FOLDERS, NODE_TOOLS if is_node else AGENT_TOOLS
    )
    if is_node:
        _write_if_missing(home.shared / "default/agent.conf", AGENT_CONF_TEMPLATE.decode(), 0o660)
        _write_if_missing(home.ar_conf, encode_table(), 0o660)
        _copy_ruleset(home)
        if arguments.api_port != "off":
            _write_api_config(home, arguments)
        if arguments.identity:
            write_atomic(home.root / template.IDENTITY, Path(arguments.identity).read_bytes(), 0o600)
    if arguments.password is not None:
        write_atomic(home.authd_pass, f"{arguments.password}\n".encode(), 0o640)
    write_atomic(home.conf, text.encode(), 0o640)


def _set_up_enrollment_password(
    home: Home, arguments: argparse.Namespace, config: ManagerConfig
) -> list[str]:
    """Return lines about the enrollment password. Creates one for a cluster with a single master, if none was given.

    Other nodes get the password from the master, so a password made here would be wrong there.
    """
    if not config.auth.use_password:
        return [f"Anybody who reaches port {config.auth.port} can enroll an agent."]
    if arguments.password is not None:
        return []
    if home.authd_pass.exists():
        return [f"Agents need the password in {home.authd_pass} to enroll."]
    if arguments.node_type == "master" and arguments.nodes in ("", arguments.bind):
        arguments.password = generate_password()
        kept = f"shown once, stored in {home.authd_pass}"
        return [f"Agents need this password to enroll: {arguments.password}   ({kept})"]
    return [
        f"Agents need the cluster's password to enroll: the master creates it and sends it to {home.authd_pass}"
    ]


def _write_api_config(home: Home, arguments: argparse.Namespace) -> None:
    """Write the API's configuration unless it exists."""
    _make_folder(home.root / "api/configuration")
    hosts = list(EVERYWHERE) if arguments.bind in EVERYWHERE else [arguments.bind]
    has_console = arguments.console_port != "off"
    text = API_YAML.format(
        hosts=json.dumps(hosts),
        port=arguments.api_port,
        has_console="yes" if has_console else "no",
        console_port=arguments.console_port if has_console else 8443,
    )
    _write_if_missing(home.root / "api/configuration/api.yaml", text, 0o640)


def _format_summary(home: Home, arguments: argparse.Namespace) -> list[str]:
    """Return a summary and the next commands."""
    start = f"Start it with: {home.bin}/garrison-control start"
    if arguments.kind == "agent":
        address = arguments.enroll_manager or _parse_server_address(arguments.manager[0]).address
        authority = f" -v {home.root / arguments.manager_ca}" if arguments.manager_ca else ""
        return [
            f"Created {home.root}: an agent of {', '.join(arguments.manager)}.",
            f"Configuration: {home.conf}",
            f"Logs: {', '.join(_choose_agent_logs(arguments)) or 'those in the configuration of its groups'}",
            f"Get its key with: {home.bin}/agent-auth -m {address}{authority}   (or let the agent enroll by itself)",
            start,
        ]
    role = "candidate for master" if arguments.node_type == "master" else "worker"
    return [
        f"Created {home.root}: node '{arguments.node_name}' ({role}) of cluster '{arguments.cluster_name}'.",
        f"Configuration: {home.conf}",
        f"Tools: {home.bin}/ ({', '.join(NODE_TOOLS)})",
        start,
        f"Then show the cluster with: {home.bin}/cluster_control -l",
        *_format_api_summary(home, arguments),
        "Other nodes need the same --key, --cluster-name, --nodes and --port, and their own --node-name.",
    ]


FIRST_PASSWORDS = "api/configuration/security/first-passwords.txt"


def _format_api_summary(home: Home, arguments: argparse.Namespace) -> list[str]:
    if arguments.api_port == "off":
        return []
    host = arguments.advertise or ("localhost" if arguments.bind in EVERYWHERE else arguments.bind)
    host = f"[{host}]" if ":" in host else host
    users = "with the users of the cluster"
    if arguments.node_type == "master":
        users = f"the master writes the first users' passwords to {home.root}/{FIRST_PASSWORDS}"
    console = [f"Console: https://{host}:{arguments.console_port}"] if arguments.console_port != "off" else []
    return [
        *console,
        f"API: https://{host}:{arguments.api_port}; {users}",
    ]


def _create_folders_and_launchers(home: Home, folders: list[str], tools: dict[str, str]) -> None:
    _make_folder(home.root)
    for folder in folders:
        _make_folder(home.root / folder)
    write_launchers(home.bin, tools)


def _make_folder(folder: Path) -> None:
    """Create the folder and its parents; existing folders keep their mode."""
    if not folder.is_dir():
        _make_folder(folder.parent)
        folder.mkdir()
        folder.chmod(0o750)


def _write_if_missing(path: Path, text: str, mode: int) -> None:
    """Write a file unless it exists, because operators change it later. --force does not overwrite it."""
    if not path.exists():
        write_atomic(path, text.encode(), mode)


def _copy_ruleset(home: Home) -> None:
    """Copy the starter ruleset. Replaces its earlier files, deletes those with former names and keeps all others."""
    for name in FORMER_NAMES:
        (home.ruleset / name).unlink(missing_ok=True)
    with resources.as_file(resources.files("garrison") / "ruleset") as source:
        for kind in ("decoders", "rules"):
            for path in sorted((source / kind).glob("*.xml")):
                write_atomic(home.ruleset / kind / path.name, path.read_bytes(), 0o640, durable=False)
