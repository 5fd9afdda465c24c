"""Writes nginx and HAProxy configurations for the agents' ports of all nodes. Pure.

Agents connect to any node, and enrollment goes to every node that offers it. A node that is down or closed for the moment
is listed too, with a comment, because the balancer notices its return. The text depends only on the set of nodes, so
that it is the same under every master. docs/balancers.md has the reasons for each setting.
"""

from __future__ import annotations

import re
import zlib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from garrison.config.sections.checks import is_ip_address, is_ip_or_host_name
from garrison.core.errors import Refused
from garrison.core.log import printable
from garrison.wire import health_check

STREAM_MODULE = "/usr/lib/nginx/modules/ngx_stream_module.so"
"""Path of nginx's stream module in Debian's package libnginx-mod-stream."""

MAX_SERVER_ID = 500_000
"""Highest HAProxy id of a regular server; backup servers get the ids above it.

The ids must stay small, because HAProxy's consistent hashing multiplies each id by 4,096 in a 32-bit integer.
"""

_NAME = re.compile(r"[A-Za-z0-9_.-]{1,128}")
_ALLOWED_PATH_PUNCTUATION = frozenset("/_.+@:=,~-")


@dataclass(frozen=True, slots=True, kw_only=True)
class BalancedNode:
    """A manager node as a backend of the load balancer."""

    name: str
    address: str
    agent_port: int = 1514
    enroll_port: int = 1515
    can_enroll: bool = True
    answers_checks: bool = False
    takes_udp: bool = False
    """True if the node accepts agents over UDP, as reported in its `NodeInfo`."""
    closed: str = ""
    """The reason why the node is disabled in the load balancer until an operator changes that.

    Empty if the node is enabled.
    """
    note: str = ""
    """The reason why the node temporarily refuses agents. The load balancer detects its recovery by itself."""
    is_down: bool = False
    """True for a node that does not run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BalancerOptions:
    """The options for a generated nginx or HAProxy configuration.

    `folder` is for the pid and log files, so that any user can run the balancer. `load_module` is False for an nginx
    with a built-in stream module. With `hash_by_client`, an agent always gets the same node; without it, nginx uses
    round robin, and HAProxy chooses the node with the fewest connections.
    """

    bind: str = "0.0.0.0"
    agent_port: int = 1514
    enroll_port: int = 1515
    send_proxy: bool = False
    hash_by_client: bool = False
    load_module: bool = True
    folder: Path = Path("/var/run")


def _validate_nodes(nodes: Sequence[BalancedNode], options: BalancerOptions) -> list[BalancedNode]:
    """Validate the nodes and options for a load balancer configuration, and return the nodes sorted by name.

    Raises `Refused` for an unusable value.
    """
    if not nodes:
        raise Refused("no node is alive: there is nothing to balance")
    for node in nodes:
        if not _NAME.fullmatch(node.name) or not _is_host_without_ipv6_zone(node.address):
            raise Refused("a node's name or address cannot be used in a balancer's configuration")
    if all(node.closed for node in nodes):
        summary = "; ".join(f"{node.name}: {printable(node.closed)}" for node in nodes)
        raise Refused(f"no node takes agents now: {summary}")
    if len({node.name for node in nodes}) < len(nodes):
        raise Refused("two nodes have the same name")
    ports = [
        options.agent_port,
        options.enroll_port,
        *(port for node in nodes for port in (node.agent_port, node.enroll_port)),
    ]
    if not all(0 < port < 65536 for port in ports):
        raise Refused("a port is not in 1 to 65535")
    if options.agent_port == options.enroll_port:
        raise Refused("agents and enrollment need two different ports")
    if not is_ip_address(options.bind) or "%" in options.bind:
        raise Refused(f"'{printable(options.bind, 60)}' is not an address to listen on")
    if not options.folder.is_absolute() or not all(
        char.isalnum() or char in _ALLOWED_PATH_PUNCTUATION for char in str(options.folder)
    ):
        raise Refused("the folder's name cannot be used in a balancer's configuration")
    return sorted(nodes, key=lambda node: node.name)


def _is_host_without_ipv6_zone(text: str) -> bool:
    """Return True if the text is an IP address or host name without an IPv6 zone, such as `%eth0`.

    Load balancers do not support zones.
    """
    return is_ip_or_host_name(text) and "%" not in text


def _format_host_port(address: str, port: int) -> str:
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def render_nginx_conf(nodes: Sequence[BalancedNode], options: BalancerOptions) -> str:
    """Return a complete `nginx.conf` for `nginx -c FILE`."""
    members = _validate_nodes(nodes, options)
    agents = "\n".join(_render_nginx_server(node, node.agent_port, node.closed) for node in members)
    load = f"load_module {STREAM_MODULE};\n" if options.load_module else ""
    return f"""\
# nginx in front of a Garrison cluster: {len(members)} nodes. Made by: garrison balancer-config nginx
{load}worker_processes auto;
pid {options.folder}/nginx.pid;
error_log {options.folder}/nginx-error.log warn;

events {{
    # two for each agent; the limit on open files (ulimit -n) must allow them
    worker_connections 16384;
}}

stream {{
    # Agents: long connections.
    # A node that refuses once is left out for 5 seconds; the connection goes to another one.
    # nginx has no health check. It ends the connections of a node that is switched off only when the kernel gives up:
    # after 15 minutes, or after 13 seconds with this command on its host: sysctl net.ipv4.tcp_retries2=5
    upstream garrison_agents {{
        # all workers share the turn and the failures
        zone garrison_agents 256k;
{_render_nginx_balancing_method(options)}
{agents}
    }}

    server {{
        {_render_nginx_listen(options, options.agent_port)};
        proxy_pass garrison_agents;
        proxy_connect_timeout 2s;
        # longer than any pause between two signs of life of an agent
        proxy_timeout 1h;
        proxy_socket_keepalive on;
        proxy_next_upstream on;
{_render_nginx_proxy_protocol(options)}    }}
{_render_nginx_udp(members, options)}{_render_nginx_enrollment(members, options)}}}
"""


def _render_nginx_balancing_method(options: BalancerOptions) -> str:
    if options.hash_by_client:
        return (
            "        # Each address always gets the same node. nginx has no health check, so a frozen node keeps its\n"
            "        # addresses, and garrison cluster rebalance can move no agent.\n"
            "        hash $remote_addr consistent;"
        )
    return "        # The nodes take turns. Do not add least_conn: a broken node has the fewest connections."


def _render_nginx_listen(balancer_options: BalancerOptions, port: int, listen_flags: str = "") -> str:
    return (
        "listen "
        f"{_format_host_port(balancer_options.bind, port)}{listen_flags}"
        f"{' ipv6only=off' if balancer_options.bind == '::' else ''}"
    )


def _render_nginx_proxy_protocol(options: BalancerOptions) -> str:
    return "        proxy_protocol on;\n" if options.send_proxy else ""


def _render_nginx_udp(nodes: list[BalancedNode], options: BalancerOptions) -> str:
    listening = [node for node in nodes if node.takes_udp]
    if not listening:
        return ""
    servers = "\n".join(
        _render_nginx_server(node, node.agent_port, node.closed, fail_timeout_s=60) for node in listening
    )
    return f"""
    # Agents over UDP: one session for each source port. An agent takes a new port when it connects again.
    # nginx counts a closed port only when its session ends; the node is then left out for 60 seconds.
    upstream garrison_agents_udp {{
        zone garrison_agents_udp 256k;
{_render_nginx_balancing_method(options)}
{servers}
    }}

    server {{
        # reuseport keeps all datagrams of an agent in one worker, and so at one node
        {_render_nginx_listen(options, options.agent_port, " udp reuseport")};
        proxy_pass garrison_agents_udp;
        # must be longer than the agents' <notify_time>, which is 20 seconds by default
        proxy_timeout 30s;
{_render_nginx_proxy_protocol(options)}    }}
"""


def _render_nginx_enrollment(nodes: list[BalancedNode], options: BalancerOptions) -> str:
    enrolling = [node for node in nodes if node.can_enroll]
    if not enrolling:
        return "\n    # Enrollment: no node offers it.\n"
    servers = "\n".join(_render_nginx_server(node, node.enroll_port) for node in enrolling)
    return f"""
    # Enrollment: short TLS connections, passed through as they are.
    upstream garrison_enrollment {{
        zone garrison_enrollment 256k;
{servers}
    }}

    server {{
        {_render_nginx_listen(options, options.enroll_port)};
        proxy_pass garrison_enrollment;
        proxy_connect_timeout 2s;
        proxy_timeout 30s;
        proxy_next_upstream on;
{_render_nginx_proxy_protocol(options)}    }}
"""


def _render_nginx_server(
    node: BalancedNode, port: int, closed_reason: str = "", fail_timeout_s: int = 5
) -> str:
    reason = closed_reason or node.note
    mark, summary = " down" if closed_reason else "", f", {printable(reason)}" if reason else ""
    server = (
        f"server {_format_host_port(node.address, port)} max_fails=1 fail_timeout={fail_timeout_s}s{mark};"
    )
    return f"        {_get_server_line_comment_prefix(node)}{server}  # {node.name}{summary}"


def _get_server_line_comment_prefix(node: BalancedNode) -> str:
    """Return `# ` if a node's `server` line must be commented out, otherwise an empty string.

    This applies to a node that is down and is addressed by host name.

    The name may not resolve while the node is down, and a load balancer fails to start with an unresolvable name.
    """
    return "# " if node.is_down and not is_ip_address(node.address) else ""


def render_haproxy_conf(nodes: Sequence[BalancedNode], options: BalancerOptions) -> str:
    """Return a complete `haproxy.cfg` for `haproxy -f FILE`."""
    members = _validate_nodes(nodes, options)
    ids = _assign_haproxy_server_ids(members)
    agents = "\n".join(_render_haproxy_agent_server(node, ids[node.name], options) for node in members)
    backups = "".join(
        _render_haproxy_backup_server(node, ids[node.name] + MAX_SERVER_ID, options)
        for node in members
        if node.answers_checks
    )
    if backups:
        backups = f"    # While all nodes are cut off, they still serve the agents that they know.\n{backups}"
    method = "source\n    hash-type consistent" if options.hash_by_client else "leastconn"
    chosen = "each always to the same node" if options.hash_by_client else "to the node with the fewest"
    udp = "# HAProxy passes no UDP: agents that use it need nginx, or a list of servers.\n"
    return f"""\
# HAProxy in front of a Garrison cluster: {len(members)} nodes. Made by: garrison balancer-config haproxy
{udp if any(node.takes_udp for node in members) else ""}global
    # as many connections as the limit on open files (ulimit -n) allows, at two for each agent
    pidfile {options.folder}/haproxy.pid
    log stdout format raw local0 notice

defaults
    mode tcp
    log global
    timeout connect 2s
    timeout check 2s
    retries 3
    option redispatch 1
    default-server inter 2s fastinter 1s fall 3 rise 1 weight 100 agent-inter 1s

# Agents: long connections, {chosen}.
# The checks ask the enrollment port, because a drained or full node closes the agents' port and keeps its agents.
# A node that misses three pings loses its connections. A node that answers the weight 0% only gets no new ones.
listen garrison_agents
    {_render_haproxy_bind(options, options.agent_port)}
    balance {method}
    option allbackups
    option clitcpka
    option srvtcpka
    timeout client 1h
    timeout server 1h
    option tcp-check
    tcp-check send-binary {health_check.FRAMED_PING.hex()}  # the framed ping
    tcp-check expect binary {health_check.FRAMED_PONG.hex()}
{agents}
{backups}{_render_haproxy_enrollment(members, options)}"""


def _assign_haproxy_server_ids(nodes: list[BalancedNode]) -> dict[str, int]:
    """Assign each node a stable HAProxy server id derived from its name, because HAProxy's consistent hashing uses
    these ids.
    """
    ids: dict[str, int] = {}
    for node in nodes:
        server_id = zlib.crc32(node.name.encode()) % MAX_SERVER_ID + 1
        while server_id in ids.values():
            server_id = server_id % MAX_SERVER_ID + 1
        ids[node.name] = server_id
    return ids


def _render_haproxy_bind(options: BalancerOptions, port: int) -> str:
    return f"bind {_format_host_port(options.bind, port)}{' v4v6' if options.bind == '::' else ''}"


def _render_haproxy_agent_server(
    node: BalancedNode, server_id: int, balancer_options: BalancerOptions
) -> str:
    """Return the HAProxy `server` line for a node's agent port.

    If the node supports health checks on its enrollment port, the line also makes HAProxy close the node's connections
    when the checks fail.
    """
    options = f"id {server_id} check"
    if node.answers_checks:
        weight = _render_haproxy_weight_check(node, health_check.AGENTS_WEIGHT)
        options += f" port {node.enroll_port} on-marked-down shutdown-sessions {weight}"
    return _render_haproxy_server(
        node, node.name, node.agent_port, options, balancer_options
    ) + _render_haproxy_server_line_suffix(node, node.closed)


def _render_haproxy_backup_server(
    node: BalancedNode, server_id: int, balancer_options: BalancerOptions
) -> str:
    """Return a node's HAProxy `backup` server line.

    HAProxy uses the backup servers while all nodes are cut off from the cluster.

    Connections to a backup server stay open after that outage, so the line also makes HAProxy close them if the node
    fails.
    """
    weight = _render_haproxy_weight_check(node, health_check.BACKUP_WEIGHT)
    options = f"id {server_id} backup track {node.name} on-marked-down shutdown-sessions {weight}"
    return (
        _render_haproxy_server(node, f"{node.name}:backup", node.agent_port, options, balancer_options) + "\n"
    )


def _render_haproxy_weight_check(node: BalancedNode, weight_request: bytes) -> str:
    return f'agent-check agent-port {node.enroll_port} agent-send "{weight_request.decode().strip()}\\n"'


def _render_haproxy_enrollment(nodes: list[BalancedNode], options: BalancerOptions) -> str:
    enrolling = [node for node in nodes if node.can_enroll]
    if not enrolling:
        return "\n# Enrollment: no node offers it.\n"
    servers = "\n".join(_render_haproxy_enroll_server(node, options) for node in enrolling)
    return f"""
# Enrollment: short TLS connections, passed through as they are.
listen garrison_enrollment
    {_render_haproxy_bind(options, options.enroll_port)}
    balance roundrobin
    timeout client 30s
    timeout server 30s
{servers}
"""


def _render_haproxy_enroll_server(node: BalancedNode, balancer_options: BalancerOptions) -> str:
    options = "check"
    if node.answers_checks:
        options = (
            f"track garrison_agents/{node.name} "
            f"{_render_haproxy_weight_check(node, health_check.ENROLLMENT_WEIGHT)}"
        )
    return _render_haproxy_server(
        node, node.name, node.enroll_port, options, balancer_options
    ) + _render_haproxy_server_line_suffix(node)


def _render_haproxy_server(
    node: BalancedNode, name: str, port: int, options: str, balancer_options: BalancerOptions
) -> str:
    proxy = " send-proxy-v2" if balancer_options.send_proxy else ""
    return (
        f"    {_get_server_line_comment_prefix(node)}server {name} "
        f"{_format_host_port(node.address, port)} {options}{proxy}"
    )


def _render_haproxy_server_line_suffix(node: BalancedNode, closed_reason: str = "") -> str:
    """Return the suffix of an HAProxy `server` line.

    With a `closed_reason`, this is `disabled` and a comment that gives the reason. Otherwise it is the node's note as a
    comment, if there is a note.

    `set server garrison_agents/NAME state ready` enables the node again without a reload.
    """
    if closed_reason:
        return f" disabled  # {printable(closed_reason)}"
    return f"  # {printable(node.note)}" if node.note else ""
