"""The home, configuration and state of a running node, which all its parts share."""

from __future__ import annotations

import os

from garrison.cluster.joining.origin_store import load_origin
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.config.reader import Loaded
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.tasks import Stop


class NodeContext:
    """The state that all parts of a node share.

    `config` is the configuration that was loaded at startup. Only its list of cluster members (`<nodes>`) is updated
    later.
    """

    def __init__(self, home: Home, loaded: Loaded[ManagerConfig], clock: Clock, entropy: Entropy) -> None:
        self.home = home
        self.loaded = loaded
        self.config = loaded.config
        self.clock = clock
        self.entropy = entropy
        self.node_name = loaded.config.cluster.node_name
        self.host_name = os.uname().nodename
        self.instance = entropy.bytes(8).hex()
        """A random id that distinguishes this run of the node from earlier runs."""
        self.origin = load_origin(home)  # before the parts, which overwrite the certificates
        self.stop = Stop()
        self.is_ready = False
        self.rejection = ""
        """The rejection by the cluster because of which the starting node opens no port."""
        self.requires_token = False
        """True if the configuration that was loaded last demands enrollment tokens. That holds without a restart."""
        self.restart_requested = False

    def restart(self) -> None:
        """Stop the node and request that its process starts it again."""
        self.restart_requested = True
        self.stop.set()
