"""Makes the destination of an output.

Each import stands in its branch, so that a node loads only the libraries it uses.
"""

from __future__ import annotations

import logging

from garrison.config.outputs import kinds, stock
from garrison.outputs.destination import Destination, OutputContext

_LIBRARIES = ("aiokafka", "httpcore")
"""These libraries log texts of the peer, which may repeat a secret. Their errors reach our log through the output."""


def make_destination(context: OutputContext) -> Destination:
    """Return the destination for `context.config`. Blocking; runs in a thread."""
    for name in _LIBRARIES:
        logging.getLogger(name).setLevel(logging.CRITICAL + 1)
    match config := context.config.destination:
        case stock.ScriptConfig():
            from garrison.outputs.destinations.script.client import ScriptDestination

            return ScriptDestination(config, context)
        case stock.SyslogOutputConfig():
            from garrison.outputs.destinations.syslog.client import SyslogConnection, SyslogDatagrams

            return (SyslogDatagrams if config.protocol == "udp" else SyslogConnection)(config, context)
        case kinds.WebhookConfig():
            from garrison.outputs.destinations.webhook.client import WebhookDestination

            return WebhookDestination(config, context)
    raise AssertionError(f"the catalog has no destination for {type(config).__name__}")
