"""The configuration file of one engine member. Pure.

The engine is a `nats-server` with JetStream. Trusted nodes (with the cluster's key or a master's identity) share the
account NODES and have all rights. Restricted nodes have the account ISSUED, without tables and files. Only two kinds
of requests connect the accounts:

    gate.<node>.<gateway>.<command>    from a restricted node to the gateway of a trusted node, under its own name only
    node.<node>.<command>              from a trusted node to a restricted one; there `issued.<node>.<command>`

Responses return through the engine's own mapping. So no request can make a trusted node or the engine write to another
subject. The third account, SYSTEM, is for `peers_client`, which lists the engine's members and removes one. Trusted
nodes may only ask it for a member's health.

A single member keeps its data alone. Three or more members replicate it, and work while a majority is up. A change
from one member to three changes the layout of the data; see `engine.process` for the old data.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from garrison.coordination.escape import escape
from garrison.coordination.identity.certificates import MEMBERSHIP_NAME, SERVER_NAME, IdentityFiles
from garrison.coordination.identity.restricted_nodes import RestrictedNode, engine_user_name
from garrison.core.errors import ConfigError, Diagnostic

MAX_MEMBERS = 7
MAX_REPLICAS = 5
"""JetStream keeps at most five copies of a stream."""

MAX_PAYLOAD_BYTES = 2 << 20
"""`link.MAX_VALUE_BYTES` with room for headers and envelopes."""

MAX_CONNECTIONS = 16384
"""The client connection limit of one NATS server, far more than a cluster needs."""

RESTRICTED_SUBSCRIPTIONS = ("status.seen", "alerts.wanted")
"""Subjects that restricted nodes may subscribe to."""

REMOVE_MEMBER_SUBJECT = "$JS.API.SERVER.REMOVE"
HEALTH_SUBJECT = "$SYS.REQ.SERVER.PING.HEALTHZ"
LIST_MEMBERS_SUBJECT = "$SYS.REQ.SERVER.PING.JSZ"
"""The NATS system subject that lists the JetStream members."""

TLS_HANDSHAKE_TIMEOUT_S = 5
"""Time for a peer's TLS handshake."""

CATCH_UP_BYTES = 256 << 10
"""The maximum bytes in flight to a member whose replica is catching up.

All buckets wait behind this data: one second at 2 Mbit/s.
"""

LOG_SIZE_BYTES = 8 << 20
LOG_FILES = 4
FILE_STORE_BYTES = 8 << 30
"""The disk space limit for one member's buckets and file stores."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EngineSettings:
    """The settings of one cluster engine member (a `nats-server`).

    `folder` is HOME/queue/engine, and `log_path` is HOME/logs/engine.log.
    """

    cluster_name: str
    node_name: str
    bind_address: str
    """0.0.0.0 stands for all addresses, those of IPv6 too."""
    own: str
    """This member's own address in `members`."""
    port: int
    engine_port: int
    members: tuple[str, ...]
    """The addresses at which all members, including this one, reach each other (`<nodes>`)."""
    folder: Path
    log_path: Path

    @property
    def conf_path(self) -> Path:
        return self.folder / "engine.conf"

    @property
    def data_folder(self) -> Path:
        return self.folder / "data"

    @property
    def pid_path(self) -> Path:
        return self.folder / "engine.pid"

    @property
    def restricted_nodes_path(self) -> Path:
        return self.folder / "issued.json"

    @property
    def tls_folder(self) -> Path:
        return self.folder / "tls"

    @property
    def is_clustered(self) -> bool:
        return len(self.members) > 1


def validate_member_list(members: tuple[str, ...]) -> None:
    """Raise `ConfigError` if the list of cluster engine members is invalid.

    It must have no duplicates and from 1 to MAX_MEMBERS entries. Exactly two members are rejected, because they cannot
    tolerate a failure.
    """
    count = len(members)
    if len(set(members)) != count:
        raise ConfigError([_make_member_list_diagnostic("a node is listed twice", "each member once")])
    if count == 2:
        raise ConfigError(
            [_make_member_list_diagnostic("two nodes", "two cannot form a majority: list one or three")]
        )
    if not 1 <= count <= MAX_MEMBERS:
        raise ConfigError(
            [
                _make_member_list_diagnostic(
                    f"{count} nodes", "list one, three or five members; others need no entry"
                )
            ]
        )


def _make_member_list_diagnostic(problem: str, expected: str) -> Diagnostic:
    return Diagnostic(path="<cluster><nodes>", line=0, found=problem, expected=expected)


def choose_replica_count(members: tuple[str, ...]) -> int:
    """Return the JetStream replica count for these members.

    The count is always odd, because an even count tolerates no more failures than the odd count below it.
    """
    return min(len(members) - (len(members) + 1) % 2, MAX_REPLICAS) if len(members) >= 3 else 1


def format_host_port(host: str, port: int) -> str:
    """Return `host:port`, with an IPv6 address in brackets."""
    try:
        return f"[{host}]:{port}" if ipaddress.ip_address(host).version == 6 else f"{host}:{port}"
    except ValueError:
        return f"{host}:{port}"


def render_engine_conf(
    settings: EngineSettings, identity_files: IdentityFiles, restricted_nodes: Sequence[RestrictedNode] = ()
) -> str:
    """Return the text of the `nats-server` configuration file. Raises `ConfigError` for an invalid member list.

    `restricted_nodes` are the valid identities of restricted nodes. The engine refuses all others.
    """
    validate_member_list(settings.members)
    parts = [
        _render_general_server_options(settings),
        _render_client_listener_section(settings, identity_files),
        _render_accounts(restricted_nodes),
        _render_jetstream(settings),
    ]
    if settings.is_clustered:
        parts.append(_render_cluster_routes_section(settings, identity_files))
    return "\n".join(parts)


def _render_general_server_options(settings: EngineSettings) -> str:
    return f"""\
# The cluster engine of node {escape(settings.node_name)}. Every start overwrites this file: changes here are lost.
# There is no monitoring port on purpose; `garrison` shows the engine's state.

server_name: {_quote_value(escape(settings.node_name))}
pid_file: {_quote_value(settings.pid_path)}
log_file: {_quote_value(settings.log_path)}
logfile_size_limit: {LOG_SIZE_BYTES}
logfile_max_num: {LOG_FILES}

max_payload: {MAX_PAYLOAD_BYTES}
max_connections: {MAX_CONNECTIONS}
ping_interval: "4s"             # a peer that misses two pings is disconnected
ping_max: 2
write_deadline: "10s"
"""


def _render_client_listener_section(settings: EngineSettings, files: IdentityFiles) -> str:
    return f"""\
# Nodes connect here (<port>). Both sides first show a certificate of this cluster.
listen: {_quote_value(format_host_port(settings.bind_address, settings.port))}
tls {{
{_render_tls_options(files, files.clients)}
  verify_and_map: true
  handshake_first: true
}}
"""


def _render_accounts(restricted_nodes: Sequence[RestrictedNode]) -> str:
    users = "\n".join(
        _render_restricted_node_user(identity)
        for identity in sorted(restricted_nodes, key=lambda identity: identity.id)
    )
    return f"""\
# Accounts and rights. The name in the certificate selects the user.
system_account: SYSTEM
accounts {{
  SYSTEM {{
    users: [
      {{
        user: {_quote_value(MEMBERSHIP_NAME)}
        permissions: {{
          publish: {{ allow: [{_quote_value(REMOVE_MEMBER_SUBJECT)}, {_quote_value(LIST_MEMBERS_SUBJECT)}] }}
          subscribe: {{ allow: ["_INBOX.>"] }}
        }}
      }}
    ]
    exports: [ {{ service: {_quote_value(HEALTH_SUBJECT)}, accounts: [NODES] }} ]
  }}
  NODES {{
    jetstream: enabled
    users: [ {{ user: {_quote_value(SERVER_NAME)} }} ]
    exports: [
      {{ service: "gate.*.*.*" }}
      {{ stream: "topic.>" }}
    ]
    imports: [
      {{ service: {{ account: ISSUED, subject: "node.*.*" }}, to: "issued.$1.$2" }}
      {{ service: {{ account: SYSTEM, subject: {_quote_value(HEALTH_SUBJECT)} }} }}
    ]
  }}
  ISSUED {{
    users: [
{users}
    ]
    exports: [
      {{ service: "node.*.*" }}
    ]
    imports: [
      {{ service: {{ account: NODES, subject: "gate.*.*.*" }} }}
      {{ stream: {{ account: NODES, subject: "topic.>" }} }}
    ]
  }}
}}
"""


def _render_restricted_node_user(restricted_node: RestrictedNode) -> str:
    node = escape(restricted_node.node)
    inbox = _quote_value(f"{inbox_subject(restricted_node.node)}.>")
    subscriptions = ", ".join(_quote_value(f"topic.{subject}") for subject in RESTRICTED_SUBSCRIPTIONS)
    return f"""\
      {{
        user: {_quote_value(engine_user_name(restricted_node.id))}
        permissions: {{
          publish: {{ allow: [{_quote_value(f"gate.{node}.*.*")}] }}
          subscribe: {{ allow: [{_quote_value(f"node.{node}.*")}, {inbox}, {subscriptions}] }}
          allow_responses: {{ max: 1, expires: "90s" }}
        }}
      }}"""


def inbox_subject(node: str) -> str:
    """Return the NATS reply subject of a restricted node. No other node may subscribe to it."""
    return f"_INBOX_{escape(node)}"


def _render_jetstream(settings: EngineSettings) -> str:
    return f"""\
# Every acknowledged write is on disk.
jetstream {{
  store_dir: {_quote_value(settings.data_folder)}
  sync_interval: always
  max_memory_store: {64 << 20}
  max_file_store: {FILE_STORE_BYTES}
  max_outstanding_catchup: {CATCH_UP_BYTES}
}}
"""


def _render_cluster_routes_section(settings: EngineSettings, files: IdentityFiles) -> str:
    others = [member for member in settings.members if member != settings.own]
    routes = "\n".join(
        f"    {_quote_value('tls://' + format_host_port(host, settings.engine_port))}" for host in others
    )
    return f"""\
# Members connect to each other here (<engine_port>); both sides are verified.
cluster {{
  name: {_quote_value(escape(settings.cluster_name))}
  listen: {_quote_value(format_host_port(settings.bind_address, settings.engine_port))}
  advertise: {_quote_value(format_host_port(settings.own, settings.engine_port))}
  no_advertise: true
  routes: [
{routes}
  ]
  tls {{
{_indent(_render_tls_options(files, files.authority))}
    verify: true
  }}
}}
"""


def _render_tls_options(files: IdentityFiles, ca_file: Path) -> str:
    return f"""\
  cert_file: {_quote_value(files.certificate)}
  key_file: {_quote_value(files.key)}
  ca_file: {_quote_value(ca_file)}
  timeout: {TLS_HANDSHAKE_TIMEOUT_S}
  min_version: "1.3\""""


def _indent(text: str) -> str:
    return "\n".join("  " + line for line in text.splitlines())


def _quote_value(value: str | Path) -> str:
    """Return `value` as a quoted string in the `nats-server` configuration syntax."""
    text = str(value)
    if any(not char.isprintable() for char in text):
        raise ConfigError(
            [Diagnostic(path=ascii(text), line=0, found="a control character", expected="a plain name")]
        )
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'
