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
from garrison.core.process import ParentChannel, begin_child, die_with_parent, lower_priority_after
from garrison.history.search.messages import (
    ExportRecords,
    SearchFailure,
    SearchReply,
    decode_request,
    encode_reply,
)
from garrison.history.search.scan import export, search

PRIORITY_CPU_S = 1.0
"""Each search runs at normal priority for its first second of CPU time, because a user waits for the page. Then it
gives way to the node's own work."""
MAX_SPACE_BYTES = 3 << 30
"""Address space of the process. `memory_limit` bounds its real use, which is far less."""
IDLE_TIMEOUT_S = 300.0
"""The process exits after this time without a request."""


def _generate_replies(data: bytes, logs: Path) -> Iterator[SearchReply]:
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


def serve(node: ParentChannel, logs: Path) -> None:
    """Read one request, send the process id, then send the replies."""
    request = node.receive()
    node.send(b"%d" % os.getpid())
    lower_priority_after(PRIORITY_CPU_S)
    for reply in _generate_replies(request, logs):
        node.send(encode_reply(reply))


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
        serve(ParentChannel(link), logs)
    except EOFError:
        pass  # the client no longer waits
    except Exception:  # noqa: BLE001  the root of a process
        traceback.print_exc()
    finally:
        os._exit(0)


def main() -> None:
    """Fork a child for each request, until the node ends or no request comes for `IDLE_TIMEOUT_S`."""
    begin_child()
    resource.setrlimit(resource.RLIMIT_AS, (MAX_SPACE_BYTES, MAX_SPACE_BYTES))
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
            _run_child(die_with_node, link, logs)
        link.close()
    node.close()


if __name__ == "__main__":
    main()
