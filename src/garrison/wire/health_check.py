"""The health checks of a load balancer, as the enrollment port answers them. Pure.

    05 00 00 00 "#ping"      05 00 00 00 "#pong"     the node runs
    "weight agents\\n"        "100%\\n" or "0%\\n"       whether it shall get new agents
    "weight enrollment\\n"    the same                whether it shall get enrollments
    "weight backup\\n"        the same                whether it takes known agents, also while it is cut off

The weights are responses to HAProxy's `agent-check`. The agents' port cannot answer for a node that keeps its agents but
takes no new ones, because such a node closes that port. Source: docs/balancers.md.
"""

from __future__ import annotations

from garrison.wire.agent_frame import encode_frame
from garrison.wire.agent_message import PING, PONG

FRAMED_PING, FRAMED_PONG = encode_frame(PING), encode_frame(PONG)
AGENTS_WEIGHT = b"weight agents\n"
ENROLLMENT_WEIGHT = b"weight enrollment\n"
BACKUP_WEIGHT = b"weight backup\n"

REQUESTS = (FRAMED_PING, AGENTS_WEIGHT, ENROLLMENT_WEIGHT, BACKUP_WEIGHT)


def is_incomplete_request(data: bytes) -> bool:
    """Return True if `data` is only the beginning of a health check request, so that more bytes must follow."""
    return any(request.startswith(data) and request != data for request in REQUESTS)


def encode_haproxy_weight(*, accepts_traffic: bool) -> bytes:
    """Encode the response to HAProxy's agent check: the weight `100%` if the node accepts traffic, otherwise `0%`."""
    return b"100%\n" if accepts_traffic else b"0%\n"
