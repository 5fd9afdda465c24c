"""Reads `<cluster>`, and checks its options against each other. Pure.

Error messages that operators know from stock managers are unchanged. Unlike stock managers, Garrison uses every
`<node>` entry, so a cluster of three survives the loss of one node. A list of exactly two nodes is refused, because it
cannot survive any loss.
Source: docs/protocol/manager-tools.md 1.
"""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Literal, cast

from garrison.config.model import OWN_NODE, RESERVED_NODES, WILDCARD_ADDRESSES, ClusterConfig
from garrison.config.options import (
    read_options,
    read_sections,
)
from garrison.config.sections.checks import is_ip_or_host_name
from garrison.config.sections.reading import Diagnostics, Section, parse_whole_number
from garrison.config.xml import XmlElement
from garrison.core.log import printable

_KEY = re.compile(r"[A-Za-z0-9_]{32}")
_UNSAFE_IN_NODE_NAME = re.compile(r"[^A-Za-z0-9._-]|^\.|\.(?=\.)")
_MAKE_KEY = "'openssl rand -hex 16' makes one"


def read_cluster(sections: list[Section], diagnostics: Diagnostics) -> ClusterConfig:
    """Parse the last `<cluster>` block. Without such a block, clustering is disabled."""
    if not sections:
        return ClusterConfig()
    section = sections[-1]
    if len(sections) > 1:
        diagnostics.warn(
            section.element.line, "there are multiple cluster sections", "only the last one is used"
        )
    config = read_options(section, ClusterConfig())
    disabled = _read_cluster_disabled_flag(section)
    nodes = section.find_subsection("nodes")
    node_elements = (
        [node_element for node_element in nodes.find_all("node") if node_element.text]
        if nodes is not None
        else []
    )
    balance = section.find_subsection("balance")
    config = replace(
        config,
        present=True,
        disabled=disabled,
        node_name=_sanitize_node_name(section, config.node_name),
        node_type=_read_node_type(section),
        key=_read_cluster_key(section, disabled),
        port=_read_port(section, "port", config.port),
        engine_port=_read_port(section, "engine_port", config.engine_port),
        balance=read_sections([balance] if balance else [], config.balance),
        lines=tuple((element.name, element.line) for element in (section.element, *section.element.children)),
    )
    _warn_obsolete_options(section)
    section.report_unknown_options()
    if nodes is not None:
        nodes.report_unknown_options()
    if disabled:
        config = replace(config, nodes=tuple(element.text for element in node_elements))
    else:
        config = replace(config, nodes=_read_engine_member_addresses(section, node_elements, config))
        if config.port == config.engine_port:
            line = section.element.line
            diagnostics.add(line, "<port> and <engine_port> are the same", "use two different ports")
    return config


def _read_cluster_disabled_flag(section: Section) -> bool:
    element = section.find_last_option("disabled")
    if element is None:
        return False
    if element.text not in ("yes", "no"):
        message = (
            f"Allowed values for 'disabled' field are 'yes' and 'no'. Found: '{printable(element.text, 60)}'"
        )
        section.diagnostics.add(element.line, message, "")
    return element.text == "yes"


def _read_node_type(section: Section) -> Literal["master", "worker"]:
    element = section.find_last_option("node_type")
    if element is None:
        return "master"
    if element.text == "client":
        message = "Deprecated node type 'client'. Using 'worker' instead."
        section.diagnostics.warn(element.line, message, "write worker")
        return "worker"
    if element.text not in ("master", "worker"):
        message = f"Invalid node type {printable(element.text, 60)}. Correct values are master and worker"
        section.diagnostics.add(element.line, message, "")
        return "master"
    return cast(Literal["master", "worker"], element.text)


def _read_cluster_key(section: Section, is_cluster_disabled: bool) -> str:
    element = section.find_last_option("key")
    if section.has_option("identity"):
        if element is not None:
            message = "<cluster> has both a <key> and an <identity>"
            section.diagnostics.add(element.line, message, "use only one of them")
        return ""
    if is_cluster_disabled:
        return element.raw if element is not None and _KEY.fullmatch(element.raw) else ""
    if element is None:
        expected = f"add a <key> of 32 letters and digits; {_MAKE_KEY}"
        section.diagnostics.add(section.element.line, "Unspecified key", expected)
        return ""
    if not _KEY.fullmatch(element.raw):
        message = "Key must be 32 characters long and only have alphanumeric characters"
        section.diagnostics.add(
            element.line, message, f"remove blanks around it, or use a new key; {_MAKE_KEY}"
        )
        return ""
    return element.raw


def _read_port(section: Section, name: str, default: int) -> int:
    element = section.find_last_option(name)
    if element is None:
        return default
    if not (element.text.isascii() and element.text.isdigit()):
        expected = "expected a whole number from 1025 to 65534"
        section.diagnostics.add(element.line, "Cluster port must be an integer.", expected)
        return default
    port = parse_whole_number(element.text)
    if port is None or not 1024 < port < 65535:
        section.diagnostics.add(element.line, "Port must be higher than 1024 and lower than 65535.", "")
        return default
    return port


def _read_engine_member_addresses(
    section: Section, elements: list[XmlElement], config: ClusterConfig
) -> tuple[str, ...]:
    """Return the addresses of the cluster engine members in `<nodes>`.

    On a master, a placeholder such as `localhost` means this node.
    """
    diagnostics, is_master = section.diagnostics, config.node_type == "master"
    local_address = config.advertised_addr or (
        OWN_NODE if config.bind_addr in WILDCARD_ADDRESSES else config.bind_addr
    )
    reserved = [element for element in elements if element.text in RESERVED_NODES]
    _report_invalid_or_duplicate_nodes(
        diagnostics, [element for element in elements if element not in reserved]
    )
    if not is_master and len(reserved) == len(elements):
        named = ", ".join(element.text for element in reserved) or "none"
        line = reserved[0].line if reserved else section.element.line
        expected = "list the addresses of the nodes of type master"
        diagnostics.add(line, f"Invalid elements in node fields: {named}.", expected)
        return ()
    if not elements:
        message = "<nodes> lists no <node>, so this node is the only member"
        diagnostics.warn(
            section.element.line, message, "add the addresses at which the nodes reach each other"
        )
    for element in reserved:
        message = f"'{element.text}' in <nodes> {'means this node' if is_master else 'is ignored'}"
        diagnostics.warn(element.line, message, "write the address at which the other nodes reach it")
    texts = [local_address if element in reserved else element.text for element in elements] or [
        local_address
    ]
    if not is_master:
        texts = [element.text for element in elements if element not in reserved]
    nodes = tuple(dict.fromkeys(texts))
    last_line = elements[-1].line if elements else section.element.line
    if len(nodes) == 2:
        diagnostics.add(
            last_line,
            "<nodes> lists two nodes, so the cluster stops when one of them fails",
            "list one, three or five nodes",
        )
    elif len(nodes) % 2 == 0:
        message = f"{len(nodes)} nodes tolerate no more failures than {len(nodes) - 1}"
        diagnostics.warn(last_line, message, "list an odd number of nodes")
    return nodes


def _report_invalid_or_duplicate_nodes(diagnostics: Diagnostics, elements: list[XmlElement]) -> None:
    seen: set[str] = set()
    for element in elements:
        if not is_ip_or_host_name(element.text):
            shown = printable(element.text, 60)
            message = f"invalid value for element 'node': '{shown}'"
            diagnostics.add(element.line, message, "expected an address or a host name")
        elif element.text in seen:
            diagnostics.add(element.line, f"node '{element.text}' is listed twice", "list each node once")
        seen.add(element.text)


def _warn_obsolete_options(section: Section) -> None:
    if (element := section.find_last_option("interval")) is not None:
        section.diagnostics.warn(element.line, "<interval> is no longer available", "remove it")
    if section.has_option("haproxy_helper"):
        line = section.element.find_children("haproxy_helper")[0].line
        expected = "'garrison balancer-config haproxy' prints a configuration for HAProxy"
        section.diagnostics.warn(line, "<haproxy_helper> has no effect", expected)


def _sanitize_node_name(section: Section, configured_name: str) -> str:
    """Replace unsafe punctuation in the node name with `_`.

    Stock Wazuh allows such punctuation, but Garrison uses the node name in file paths and URLs.
    """
    name = _UNSAFE_IN_NODE_NAME.sub("_", configured_name)
    if name != configured_name and (element := section.find_last_option("node_name")) is not None:
        section.warn_value_not_applied(element, f"the node's name is {name}")
    return name
