"""`<cluster>`: every option with its default and check. Pure.

Texts that operators know from stock managers stay as they are. Unlike there, every `<node>` is used, because the cluster
survives the loss of one of three nodes. Two nodes are refused, because they survive none.
Source: docs/protocol/manager-tools.md 1.
"""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Literal, cast

from garrison.config.model import BalanceConfig, ClusterConfig
from garrison.config.sections.checks import is_host
from garrison.config.sections.reading import Diagnostics, Section, whole
from garrison.config.xml import XmlElement
from garrison.core.log import printable

MAX_BALANCE_INTERVAL_S = 86400
"""A longer interval would leave the load uneven for more than a day."""

OWN_NODE = "localhost"
"""Stands in `<nodes>` for this node when `<bind_addr>` does not name its address, because only the host knows it."""

RESERVED_NODES = (OWN_NODE, "NODE_IP", "0.0.0.0", "127.0.1.1")
EVERYWHERE = ("0.0.0.0", "::")

_KEY = re.compile(r"[A-Za-z0-9_]{32}")
_UNSAFE_IN_NODE_NAME = re.compile(r"[^A-Za-z0-9._-]|^\.|\.(?=\.)")
_CLUSTER_NAME = re.compile(r"[!\"#$%&'\-.0-9:<=>?A-Z\[\\\]^_a-z{|}~]{1,128}")


_MAKE_KEY = "'openssl rand -hex 16' makes one"


def read_cluster(sections: list[Section], faults: Diagnostics) -> ClusterConfig:
    """The last of the `<cluster>` blocks; without any the cluster is off."""
    if not sections:
        return ClusterConfig()
    section = sections[-1]
    if len(sections) > 1:
        faults.warn(section.element.line, "there are multiple cluster sections", "only the last one is used")
    default = ClusterConfig()
    disabled = _disabled(section)
    nodes = section.only("nodes")
    node_elements = [each for each in nodes.each("node") if each.text] if nodes is not None else []
    config = ClusterConfig(
        present=True,
        disabled=disabled,
        name=section.text("name", default.name, _check_cluster_name),
        node_name=_node_name(section, default.node_name),
        node_type=_node_type(section),
        key=_key(section, disabled),
        identity=section.text("identity", default.identity, _check_identity),
        port=_port(section, "port", default.port),
        engine_port=_port(section, "engine_port", default.engine_port),
        bind_addr=section.text("bind_addr", default.bind_addr, _check_address),
        advertised_addr=section.text("advertised_addr", default.advertised_addr, _check_advertised),
        hidden=section.flag("hidden", default.hidden),
        engine_path=section.text("engine_path", default.engine_path, _check_engine_path),
        balance=_balance(section.only("balance")),
        lines=tuple((element.name, element.line) for element in (section.element, *section.element.children)),
    )
    _warn_old_options(section)
    section.finish()
    if nodes is not None:
        nodes.finish()
    if disabled:
        config = replace(config, nodes=tuple(element.text for element in node_elements))
    else:
        config = replace(config, nodes=_nodes(section, node_elements, config))
        if config.port == config.engine_port:
            line = section.element.line
            faults.add(line, "<port> and <engine_port> are the same", "use two different ports")
    return config


def _balance(section: Section | None) -> BalanceConfig:
    default = BalanceConfig()
    if section is None:
        return default
    config = BalanceConfig(
        enabled=section.flag("enabled", default.enabled),
        interval_s=_balance_interval(section, default.interval_s),
        tolerance_percent=section.number("tolerance", default.tolerance_percent, 1, 100),
        batch_size=section.number("batch_size", default.batch_size, 1, 500),
    )
    section.finish()
    return config


def _balance_interval(section: Section, default: int) -> int:
    interval_s = section.interval("interval", default, min_s=10)
    if interval_s <= MAX_BALANCE_INTERVAL_S:
        return interval_s
    element = section.last("interval")
    assert element is not None
    section.wrong(element, "a time from 10s to 1d")
    return default


def _disabled(section: Section) -> bool:
    element = section.last("disabled")
    if element is None:
        return False
    if element.text not in ("yes", "no"):
        found = (
            f"Allowed values for 'disabled' field are 'yes' and 'no'. Found: '{printable(element.text, 60)}'"
        )
        section.faults.add(element.line, found, "")
    return element.text == "yes"


def _node_type(section: Section) -> Literal["master", "worker"]:
    element = section.last("node_type")
    if element is None:
        return "master"
    if element.text == "client":
        found = "Deprecated node type 'client'. Using 'worker' instead."
        section.faults.warn(element.line, found, "write worker")
        return "worker"
    if element.text not in ("master", "worker"):
        found = f"Invalid node type {printable(element.text, 60)}. Correct values are master and worker"
        section.faults.add(element.line, found, "")
        return "master"
    return cast(Literal["master", "worker"], element.text)


def _key(section: Section, disabled: bool) -> str:
    element = section.last("key")
    if section.has("identity"):
        if element is not None:
            found = "<cluster> has both a <key> and an <identity>"
            section.faults.add(element.line, found, "use only one of them")
        return ""
    if disabled:
        return element.raw if element is not None and _KEY.fullmatch(element.raw) else ""
    if element is None:
        expected = f"add a <key> of 32 letters and digits; {_MAKE_KEY}"
        section.faults.add(section.element.line, "Unspecified key", expected)
        return ""
    if not _KEY.fullmatch(element.raw):
        found = "Key must be 32 characters long and only have alphanumeric characters"
        section.faults.add(element.line, found, f"remove blanks around it, or use a new key; {_MAKE_KEY}")
        return ""
    return element.raw


def _port(section: Section, name: str, default: int) -> int:
    element = section.last(name)
    if element is None:
        return default
    if not (element.text.isascii() and element.text.isdigit()):
        expected = "expected a whole number from 1025 to 65534"
        section.faults.add(element.line, "Cluster port must be an integer.", expected)
        return default
    port = whole(element.text)
    if port is None or not 1024 < port < 65535:
        section.faults.add(element.line, "Port must be higher than 1024 and lower than 65535.", "")
        return default
    return port


def _nodes(section: Section, elements: list[XmlElement], config: ClusterConfig) -> tuple[str, ...]:
    """The engine members. On a master, a reserved word such as `localhost` stands for this node."""
    faults, is_master = section.faults, config.node_type == "master"
    own = config.advertised_addr or (OWN_NODE if config.bind_addr in EVERYWHERE else config.bind_addr)
    reserved = [element for element in elements if element.text in RESERVED_NODES]
    _check_nodes(faults, [element for element in elements if element not in reserved])
    if not is_master and len(reserved) == len(elements):
        named = ", ".join(element.text for element in reserved) or "none"
        line = reserved[0].line if reserved else section.element.line
        expected = "list the addresses of the nodes of type master"
        faults.add(line, f"Invalid elements in node fields: {named}.", expected)
        return ()
    if not elements:
        found = "<nodes> lists no <node>, so this node is the only member"
        faults.warn(section.element.line, found, "add the addresses at which the nodes reach each other")
    for element in reserved:
        found = f"'{element.text}' in <nodes> {'means this node' if is_master else 'is ignored'}"
        faults.warn(element.line, found, "write the address at which the other nodes reach it")
    texts = [own if element in reserved else element.text for element in elements] or [own]
    if not is_master:
        texts = [element.text for element in elements if element not in reserved]
    nodes = tuple(dict.fromkeys(texts))
    last = elements[-1].line if elements else section.element.line
    if len(nodes) == 2:
        faults.add(
            last,
            "<nodes> lists two nodes, so the cluster stops when one of them fails",
            "list one, three or five nodes",
        )
    elif len(nodes) % 2 == 0:
        found = f"{len(nodes)} nodes tolerate no more failures than {len(nodes) - 1}"
        faults.warn(last, found, "list an odd number of nodes")
    return nodes


def _check_nodes(faults: Diagnostics, elements: list[XmlElement]) -> None:
    seen: set[str] = set()
    for element in elements:
        if not is_host(element.text):
            shown = printable(element.text, 60)
            found = f"invalid value for element 'node': '{shown}'"
            faults.add(element.line, found, "expected an address or a host name")
        elif element.text in seen:
            faults.add(element.line, f"node '{element.text}' is listed twice", "list each node once")
        seen.add(element.text)


def _warn_old_options(section: Section) -> None:
    section.warn_unused("socket_timeout", "connection_timeout")
    if (element := section.last("interval")) is not None:
        section.faults.warn(element.line, "<interval> is no longer available", "remove it")
    if section.has("haproxy_helper"):
        line = section.element.named("haproxy_helper")[0].line
        expected = "'garrison balancer-config haproxy' prints a configuration for HAProxy"
        section.faults.warn(line, "<haproxy_helper> has no effect", expected)


def _check_cluster_name(text: str) -> str | None:
    return None if _CLUSTER_NAME.fullmatch(text) else "1 to 128 printable characters without blanks"


def _node_name(section: Section, default: str) -> str:
    """Stock managers allow more punctuation. It becomes `_`, because the name is a part of paths and URLs."""
    written = section.text("node_name", default, _check_node_name)
    name = _UNSAFE_IN_NODE_NAME.sub("_", written)
    if name != written and (element := section.last("node_name")) is not None:
        section.not_honored(element, f"the node's name is {name}")
    return name


def _check_node_name(text: str) -> str | None:
    return None if _CLUSTER_NAME.fullmatch(text) else "1 to 128 letters, digits, '.', '_' or '-'"


def _check_engine_path(text: str) -> str | None:
    return None if text.startswith("/") else "the absolute path of a nats-server binary"


def _check_identity(text: str) -> str | None:
    parts = text.split("/")
    is_inside = not text.startswith("/") and ".." not in parts and text.isprintable() and len(text) <= 256
    return None if is_inside else "a file inside of the home folder, such as etc/node.identity"


def _check_address(text: str) -> str | None:
    return None if is_host(text) else "an address of this host, or 0.0.0.0 for all of them"


def _check_advertised(text: str) -> str | None:
    is_valid = is_host(text) and text not in (*RESERVED_NODES, *EVERYWHERE)
    return None if is_valid else "the address or the name at which other hosts reach this node"
