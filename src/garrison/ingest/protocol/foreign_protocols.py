"""Recognizes other protocols on the agents' port by their first bytes. Pure."""

from __future__ import annotations

import re

from garrison.wire.proxy_header import starts_with_proxy_signature

_SYSLOG = re.compile(rb"(?:\d{1,7} )?<\d{1,3}>")
_HTTP = re.compile(rb"(?:GET|POST|HEAD|PUT|OPTIONS|CONNECT) ")
_TLS = re.compile(rb"\x16\x03[\x00-\x04]")


def describe_foreign_protocol(data: bytes) -> str:
    """Return a hint for the operator if the data is syslog, PROXY protocol, TLS or HTTP sent to the agent port;
    otherwise return "".
    """
    if _SYSLOG.match(data):
        return (
            "It is a syslog message: this port is for agents. Send it to the port of a <remote> with "
            "<connection>syslog</connection>, 514 by default."
        )
    if starts_with_proxy_signature(data):
        return (
            "It is a PROXY protocol header of a balancer: set <proxy_protocol>yes</proxy_protocol> in <remote> and "
            "put the balancer's address into <proxy_trusted>, or switch the header off in the balancer."
        )
    if _TLS.match(data):
        return "It is TLS: this port is for agents that have a key. Enrollment is on port 1515 by default."
    if _HTTP.match(data):
        return (
            "It is HTTP: this port is for agents. The API is on port 55000 by default, the console on 8443."
        )
    return ""
