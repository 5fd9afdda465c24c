"""The log files of a node."""

from __future__ import annotations

import logging
from contextlib import suppress

from garrison.config.home import Home
from garrison.config.reader import load_manager_config
from garrison.core.errors import ConfigError
from garrison.core.log import (
    ClusterFormatter,
    JsonFormatter,
    OssecFormatter,
    add_file_handler,
    add_stderr_handler,
)


def open_logs(home: Home, *, to_terminal: bool) -> None:
    """Direct Python logging to `logs/ossec.log`, `logs/cluster.log` and, if configured, `logs/ossec.json`.

    With `to_terminal`, also log to stderr.
    """
    root = logging.getLogger("garrison")
    cluster = logging.getLogger("garrison.clusterlog")
    root.setLevel(logging.INFO)
    cluster.propagate = False
    loop = logging.getLogger("asyncio")
    loop.propagate = False
    for target_logger in (root, loop):
        add_file_handler(target_logger, home.ossec_log, OssecFormatter("wazuh-managerd"))
    with suppress(ConfigError):  # the node reports it
        for target_logger in (root, loop) if load_manager_config(home).config.logging.has_json else ():
            add_file_handler(target_logger, home.ossec_json, JsonFormatter("wazuh-managerd"))
    add_file_handler(cluster, home.cluster_log, ClusterFormatter())
    if to_terminal:
        for target_logger in (root, loop):
            add_stderr_handler(target_logger, OssecFormatter("wazuh-managerd"))
        add_stderr_handler(cluster, ClusterFormatter())
