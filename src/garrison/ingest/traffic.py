"""The counts of one connection's messages, which the API shows. Values only."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from garrison.core.rpc import Count


class AgentTraffic(Struct, frozen=True):
    """The numbers of messages that one connection of an agent has sent. `since` is seconds since 1970."""

    since: Annotated[int, Meta(ge=0, lt=1 << 36)] = 0
    event: Count = 0
    keepalive: Count = 0
    request: Count = 0
    shutdown: Count = 0
    startup: Count = 0
