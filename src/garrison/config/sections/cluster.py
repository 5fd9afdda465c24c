"""Reads `<cluster>`, and checks its options against each other. Pure.

Texts that operators know from stock managers stay as they are. Unlike there, every `<node>` is used, because the cluster
survives the loss of one of three nodes. Two nodes are refused, because they survive none.
Source: docs/protocol/manager-tools.md 1.
"""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Literal, cast

from garrison.config.model import EVERYWHERE, OWN_NODE, RESERVED_NODES, ClusterConfig
from garrison.config.options import (
    read_options,
    read_sections,
)
from garrison.config.sections.checks import is_host
from garrison.config.sections.reading import Diagnostics, Section, parse_whole_number
from garrison.config.xml import XmlElement
from garrison.core.log import printable

_KEY = re.compile(r"[A-Za-z0-9_]{32}")
_UNSAFE_IN_NODE_NAME = re.compile(r"[^A-Za-z0-9._-]|^\.|\.(?=\.)")
_MAKE_KEY = "'openssl rand -hex 16' makes one"


def read_cluster(sections: list[Section], faults: Diagnostics) -> ClusterConfig:
    """The last of the `<cluster>` blocks; without any the cluster is off."""
    if not sections:
        return ClusterConfig()
    section = sections[-1]
    if len(sections) > 1:
        faults.warn(section.element.line, "there are multiple cluster sections", "only the last one is used")
    config = read_options(section, ClusterConfig())
    disabled = _read_disabled(section)
    nodes = section.only("nodes")
    node_elements = (
        [node_element for node_element in nodes.each("node") if node_element.text]
        if nodes is not None
        else []
    )
    balance = section.only("balance")
    config = replace(
        config,
        present=True,
        disabled=disabled,
        node_name=_safe_node_name(section, config.node_name),
        node_type=_read_node_type(section),
        key=_read_key(section, disabled),
        port=_read_port(section, "port", config.port),
        engine_port=_read_port(section, "engine_port", config.engine_port),
        balance=read_sections([balance] if balance else [], config.balance),
        lines=tuple((element.name, element.line) for element in (section.element, *section.element.children)),
    )
    _warn_old_options(section)
    section.finish()
    if nodes is not None:
        nodes.finish()
    if disabled:
        config = replace(config, nodes=tuple(element.text for element in node_elements))
    else:
        config = replace(config, nodes=_read_nodes(section, node_elements, config))
        if config.port == config.engine_port:
            line = section.element.line
            faults.add(line, "<port> and <engine_port> are the same", "use two different ports")
    return config


def _read_disabled(section: Section) -> bool:
    element = section.last("disabled")
    if element is None:
        return False
    if element.text not in ("yes", "no"):
        message = (
            f"Allowed values for 'disabled' field are 'yes' and 'no'. Found: '{printable(element.text, 60)}'"
        )
        section.faults.add(element.line, message, "")
    return element.text == "yes"


def _read_node_type(section: Section) -> Literal["master", "worker"]:
    element = section.last("node_type")
    if element is None:
        return "master"
    if element.text == "client":
        message = "Deprecated node type 'client'. Using 'worker' instead."
        section.faults.warn(element.line, message, "write worker")
        return "worker"
    if element.text not in ("master", "worker"):
        message = f"Invalid node type {printable(element.text, 60)}. Correct values are master and worker"
        section.faults.add(element.line, message, "")
        return "master"
    return cast(Literal["master", "worker"], element.text)


def _read_key(section: Section, disabled: bool) -> str:
    element = section.last("key")
    if section.has("identity"):
        if element is not None:
            message = "<cluster> has both a <key> and an <identity>"
            section.faults.add(element.line, message, "use only one of them")
        return ""
    if disabled:
        return element.raw if element is not None and _KEY.fullmatch(element.raw) else ""
    if element is None:
        expected = f"add a <key> of 32 letters and digits; {_MAKE_KEY}"
        section.faults.add(section.element.line, "Unspecified key", expected)
        return ""
    if not _KEY.fullmatch(element.raw):
        message = "Key must be 32 characters long and only have alphanumeric characters"
        section.faults.add(element.line, message, f"remove blanks around it, or use a new key; {_MAKE_KEY}")
        return ""
    return element.raw


def _read_port(section: Section, name: str, default: int) -> int:
    element = section.last(name)
    if element is None:
        return default
    if not (element.text.isascii() and element.text.isdigit()):
        expected = "expected a whole number from 1025 to 65534"
        section.faults.add(element.line, "Cluster port must be an integer.", expected)
        return default
    port = parse_whole_number(element.text)
    if port is None or not 1024 < port < 65535:
        section.faults.add(element.line, "Port must be higher than 1024 and lower than 65535.", "")
        return default
    return port


def _read_nodes(section: Section, elements: list[XmlElement], config: ClusterConfig) -> tuple[str, ...]:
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
        message = "<nodes> lists no <node>, so this node is the only member"
        faults.warn(section.element.line, message, "add the addresses at which the nodes reach each other")
    for element in reserved:
        message = f"'{element.text}' in <nodes> {'means this node' if is_master else 'is ignored'}"
        faults.warn(element.line, message, "write the address at which the other nodes reach it")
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
        message = f"{len(nodes)} nodes tolerate no more failures than {len(nodes) - 1}"
        faults.warn(last, message, "list an odd number of nodes")
    return nodes


def _check_nodes(faults: Diagnostics, elements: list[XmlElement]) -> None:
    seen: set[str] = set()
    for element in elements:
        if not is_host(element.text):
            shown = printable(element.text, 60)
            message = f"invalid value for element 'node': '{shown}'"
            faults.add(element.line, message, "expected an address or a host name")
        elif element.text in seen:
            faults.add(element.line, f"node '{element.text}' is listed twice", "list each node once")
        seen.add(element.text)


def _warn_old_options(section: Section) -> None:
    if (element := section.last("interval")) is not None:
        section.faults.warn(element.line, "<interval> is no longer available", "remove it")
    if section.has("haproxy_helper"):
        line = section.element.named("haproxy_helper")[0].line
        expected = "'garrison balancer-config haproxy' prints a configuration for HAProxy"
        section.faults.warn(line, "<haproxy_helper> has no effect", expected)


def _safe_node_name(section: Section, written: str) -> str:
    """Stock managers allow more punctuation. It becomes `_`, because the name is a part of paths and URLs."""
    name = _UNSAFE_IN_NODE_NAME.sub("_", written)
    if name != written and (element := section.last("node_name")) is not None:
        section.not_honored(element, f"the node's name is {name}")
    return name
