"""The process that searches the history: `python -m garrison.history.search.search_process LOGS`, started by the node.

    node ──socket──▶ this process ──fork──▶ a child: reads one request, writes its replies, exits

Standard input is a socket that passes one connection for each request. The child inherits all imports, which take most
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
from garrison.core.process import die_with_parent
from garrison.history.search.messages import (
    ExportRecords,
    SearchFailure,
    SearchReply,
    decode_request,
    encode_reply,
    framed,
)
from garrison.history.search.scan import export, search

NICE, PRIORITY_CPU_S = 10, 1.0
"""Each search runs at normal priority for its first second of CPU time, because a user waits for the page. Then it
gives way to the node's own work."""
MAX_SPACE_BYTES = 3 << 30
"""Address space of the process. `memory_limit` bounds its real use, which is far less."""
INPUT = 0
"""The file descriptor of the socket to the node."""
IDLE_TIMEOUT_S = 300.0
"""The process exits after this time without a request."""


def _replies(data: bytes, logs: Path) -> Iterator[SearchReply]:
    try:
        request = decode_request(data)
        if isinstance(request, ExportRecords):
            yield from export(logs, request)
        else:
            yield search(logs, request)
    except PeerError as error:
        yield SearchFailure(reason=error.reason)
    except (duckdb.OutOfMemoryException, MemoryError):
        yield SearchFailure(reason="the search needs more memory than it may have: ask for less at a time")
    except OSError as error:
        yield SearchFailure(reason=f"the history cannot be read: {error.strerror}")


def serve(link: socket.socket, logs: Path) -> None:
    """Send the process id, then reply to one request."""
    link.sendall(b"%d\n" % os.getpid())
    data = bytearray()
    while piece := link.recv(1 << 16):
        data += piece
    signal.signal(signal.SIGPROF, lambda *_: os.nice(NICE))
    signal.setitimer(signal.ITIMER_PROF, PRIORITY_CPU_S)
    for reply in _replies(bytes(data), logs):
        link.sendall(framed(encode_reply(reply)))


def _reap_children(*_: object) -> None:
    """Collect ended children, so that their CPU time counts for this process."""
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def _run_child(die_with_node: Callable[[], None] | None, link: socket.socket, logs: Path) -> NoReturn:
    """Reply to one request in a forked child, and exit."""
    try:
        if die_with_node is not None:
            die_with_node()
        serve(link, logs)
    except ConnectionError:
        pass  # the client no longer waits
    except Exception:  # noqa: BLE001  the root of a process
        traceback.print_exc()
    finally:
        os._exit(0)


def main() -> None:
    """Fork a child for each request, until the node ends or no request comes for `IDLE_TIMEOUT_S`."""
    resource.setrlimit(resource.RLIMIT_AS, (MAX_SPACE_BYTES, MAX_SPACE_BYTES))
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    signal.signal(signal.SIGCHLD, _reap_children)
    node, logs, die_with_node = (
        socket.socket(fileno=INPUT),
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
            _run_child(die_with_node, link, logs)
        link.close()
    node.detach()


if __name__ == "__main__":
    main()
