"""The process that searches the history: `python -m garrison.history.search.search_process LOGS SOCKET`.

    node ──socket──▶ this process ──fork──▶ a child: reads one request, writes its replies, exits

The socket passes one connection for each request. The child inherits all imports, which take most
of the time of a short search. `scan` does the work.
"""

from __future__ import annotations

import gc
import os
import resource
import select
import signal
import socket
import sys
import traceback
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

import duckdb

from garrison.core.errors import PeerError
from garrison.core.process import ParentChannel, begin_child, die_with_parent, lower_priority_after_cpu_time
from garrison.history.search.messages import (
    ExportRecords,
    SearchFailure,
    SearchReply,
    decode_request,
    encode_reply,
)
from garrison.history.search.scan import export_records, search_history

PRIORITY_CPU_S = 1.0
"""CPU time for which a search runs at normal priority, because a user is waiting for the result.

After that, the search process lowers its priority.
"""
MAX_ADDRESS_SPACE_BYTES = 3 << 30
"""Limit on the virtual address space of a search process. DuckDB's `memory_limit` keeps the real memory use far lower."""
IDLE_TIMEOUT_S = 300.0
"""The process exits after this time without a request."""


def _run_search_and_yield_replies(encoded_request: bytes, logs: Path) -> Iterator[SearchReply]:
    try:
        request = decode_request(encoded_request)
        if isinstance(request, ExportRecords):
            yield from export_records(logs, request)
        else:
            yield search_history(logs, request)
    except PeerError as error:
        yield SearchFailure(reason=error.reason)
    except (duckdb.OutOfMemoryException, MemoryError):
        yield SearchFailure(reason="the search needs more memory than it may have: ask for less at a time")
    except OSError as error:
        yield SearchFailure(reason=f"the history cannot be read: {error.strerror}")


def serve_search_request(parent: ParentChannel, logs: Path) -> None:
    """Read one search request from the node, send back this process's id, then send the replies."""
    request = parent.receive()
    parent.send(b"%d" % os.getpid())
    lower_priority_after_cpu_time(PRIORITY_CPU_S)
    for reply in _run_search_and_yield_replies(request, logs):
        parent.send(encode_reply(reply))


def _reap_children(*_: object) -> None:
    """Reap all child processes that have exited, so that their CPU time is accounted to this process."""
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def _serve_request_in_child_and_exit(
    bind_to_parent: Callable[[], None] | None, connection: socket.socket, logs: Path
) -> NoReturn:
    """Reply to one request in a forked child, and exit."""
    try:
        if bind_to_parent is not None:
            bind_to_parent()
        serve_search_request(ParentChannel(connection), logs)
    except EOFError:
        pass  # the client no longer waits
    except Exception:  # noqa: BLE001  the root of a process
        traceback.print_exc()
    finally:
        os._exit(0)


def main() -> None:
    """Run the fork server, which forks one child process for each search request.

    Exit when the node's process ends or no request arrives for `IDLE_TIMEOUT_S`.
    """
    begin_child()
    resource.setrlimit(resource.RLIMIT_AS, (MAX_ADDRESS_SPACE_BYTES, MAX_ADDRESS_SPACE_BYTES))
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    signal.signal(signal.SIGCHLD, _reap_children)
    node, logs, die_with_node = (
        socket.socket(fileno=int(sys.argv[2])),
        Path(sys.argv[1]),
        die_with_parent(signal.SIGKILL),
    )
    gc.freeze()
    while select.select([node], [], [], IDLE_TIMEOUT_S)[0]:
        message, descriptors, _, _ = socket.recv_fds(node, 16, 1)
        if not message:
            break
        link = socket.socket(fileno=descriptors[0])
        if os.fork() == 0:
            _serve_request_in_child_and_exit(die_with_node, link, logs)
        link.close()
    node.close()


if __name__ == "__main__":
    main()
