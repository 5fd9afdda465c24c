"""The log files of a node. All its processes append lines to the same files."""

from __future__ import annotations

import logging

from garrison.config.home import Home
from garrison.core.log import ClusterFormatter, OssecFormatter, add_file_handler, add_stderr_handler

IGNORED_LINE = "returning true from eof_received() has no effect when using ssl"
"""The event loop logs this harmless line for each TLS connection that the engine closes."""


def open_logs(home: Home, *, to_terminal: bool) -> None:
    """Opens `logs/ossec.log` and `logs/cluster.log`, and the terminal when the node runs in the foreground."""
    root = logging.getLogger("garrison")
    cluster = logging.getLogger("garrison.clusterlog")
    root.setLevel(logging.INFO)
    cluster.propagate = False
    loop = logging.getLogger("asyncio")
    loop.propagate = False
    loop.addFilter(lambda record: record.msg != IGNORED_LINE)
    for target_logger in (root, loop):
        add_file_handler(target_logger, home.ossec_log, OssecFormatter("wazuh-managerd"))
    add_file_handler(cluster, home.cluster_log, ClusterFormatter())
    if to_terminal:
        for target_logger in (root, loop):
            add_stderr_handler(target_logger, OssecFormatter("wazuh-managerd"))
        add_stderr_handler(cluster, ClusterFormatter())
