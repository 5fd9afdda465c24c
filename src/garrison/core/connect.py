"""Opens a connection to a host name, and tries all its addresses (Happy Eyeballs, RFC 8305).

The attempts start one after the other and then run side by side, so that a silent address does not hide the others.
Every client of a name uses this module, because uvloop lacks asyncio's `happy_eyeballs_delay`, and most libraries try
one address until its timeout. The caller sets the time limit.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import zip_longest
from typing import Any, TypeVar

from garrison.core.tasks import start

NEXT_ADDRESS_AFTER_S = 0.25
"""The head start of an address before the next one is tried too. Source: RFC 8305, section 5."""

T = TypeVar("T")
Target = TypeVar("Target")

SocketAddress = tuple[socket.AddressFamily, Any]
"""A family, and an address in the form that `socket.connect` takes for it."""


async def resolve(host: str, port: int) -> list[SocketAddress]:
    """The addresses of `host` in the system's order, with IPv6 and IPv4 in turn. Raises `OSError` or `UnicodeError`."""
    try:  # an address needs no thread
        records = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
    except socket.gaierror:
        records = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return _interleave_families(records)


def resolve_blocking(host: str) -> tuple[str, ...]:
    """The addresses that `resolve` returns, in their usual spelling; none for an unknown name. It may block."""
    try:
        addresses = _interleave_families(socket.getaddrinfo(host, 0, type=socket.SOCK_STREAM))
        return tuple(socket.getnameinfo(address, socket.NI_NUMERICHOST)[0] for _, address in addresses)
    except (OSError, UnicodeError):
        return ()


def _interleave_families(records: Sequence[tuple[Any, ...]]) -> list[SocketAddress]:
    by_family: dict[socket.AddressFamily, list[SocketAddress]] = {}
    for family, address in dict.fromkeys((record[0], record[4]) for record in records):
        by_family.setdefault(family, []).append((family, address))
    return [address for turn in zip_longest(*by_family.values()) for address in turn if address]


async def connect_first(
    addresses: Sequence[SocketAddress],
    kind: socket.SocketKind = socket.SOCK_STREAM,
    *,
    prepare: Callable[[socket.socket], None] | None = None,
    verify: Callable[[socket.socket], Awaitable[None]] | None = None,
) -> socket.socket:
    """A non-blocking socket that is connected to the first address that answers; the last `OSError` when all fail.

    `prepare` gets each socket before it connects. `verify` gets it afterwards, and raises `OSError` to reject the peer.
    Over UDP only `verify` can tell whether an address answers.
    """
    return await race_attempts(
        addresses, lambda address: _connect(address, kind, prepare, verify), socket.socket.close
    )


async def _connect(
    address: SocketAddress,
    kind: socket.SocketKind = socket.SOCK_STREAM,
    prepare: Callable[[socket.socket], None] | None = None,
    verify: Callable[[socket.socket], Awaitable[None]] | None = None,
) -> socket.socket:
    # asyncio sets TCP_NODELAY only on sockets that name their protocol.
    opened = socket.socket(address[0], kind, socket.IPPROTO_TCP if kind == socket.SOCK_STREAM else 0)
    try:
        opened.setblocking(False)
        if prepare is not None:
            prepare(opened)
        await asyncio.get_running_loop().sock_connect(opened, address[1])
        if verify is not None:
            await verify(opened)
    except BaseException:
        opened.close()
        raise
    return opened


async def race_attempts(
    addresses: Sequence[Target],
    attempt: Callable[[Target], Coroutine[Any, Any, T]],
    discard: Callable[[T], object],
    *,
    head_start_s: float = NEXT_ADDRESS_AFTER_S,
    cancels_others: bool = True,
) -> T:
    """The result of the first attempt that succeeds; the last `OSError` when all fail.

    `discard` gets the results of the other attempts.
    """

    def discard_result(task: asyncio.Task[T]) -> None:
        if not task.cancelled() and task.exception() is None:
            discard(task.result())

    if len(addresses) == 1:
        return await attempt(addresses[0])
    untried = list(addresses)
    attempts: list[asyncio.Task[T]] = []
    failure = OSError("the name has no address")
    try:
        while untried or attempts:
            if untried:
                attempts.append(start(attempt(untried.pop(0)), name="connect"))
            timeout_s = head_start_s if untried else None
            await asyncio.wait(attempts, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
            for ended in [task for task in attempts if task.done()]:
                attempts.remove(ended)
                try:
                    return ended.result()
                except OSError as error:
                    failure = failure if isinstance(failure, ssl.SSLError) else error  # it says more
        raise failure
    finally:
        for task in attempts:
            if cancels_others:
                task.cancel()
            task.add_done_callback(discard_result)


async def open_socket(host: str, port: int) -> socket.socket:
    """A non-blocking TCP socket that is connected to `host`. Raises as `resolve` and `connect_first` do."""
    return await connect_first(await resolve(host, port))


async def open_stream(
    host: str, port: int, tls: ssl.SSLContext | None = None, **options: Any
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """The streams of a TCP connection to `host`. `options` are those of `asyncio.open_connection`.

    With `tls`, an address wins with the end of its handshake, so that a frozen server hides no other one.
    """
    if tls is not None:
        options.setdefault("server_hostname", host)

    async def attempt(address: SocketAddress) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        return await asyncio.open_connection(sock=await _connect(address), ssl=tls, **options)

    return await race_attempts(
        await resolve(host, port), attempt, lambda streams: streams[1].transport.abort()
    )


def open_blocking_socket(
    address: tuple[str, int], timeout: object = None, *_: object, **__: object
) -> socket.socket:
    """As `socket.create_connection` without a source address, for code that has no event loop.

    `timeout` is in seconds. Libraries pass None or a marker of their own for no limit.
    """
    timeout_s = timeout if isinstance(timeout, int | float) else None
    with ThreadPoolExecutor(1) as thread:  # the caller's thread may run a loop
        opened = thread.submit(asyncio.run, asyncio.wait_for(open_socket(*address), timeout_s)).result()
    opened.settimeout(timeout_s)
    opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return opened
