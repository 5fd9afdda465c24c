"""Prints each connection and all bytes that arrive at the TCP ports in its arguments, and answers nothing."""

from __future__ import annotations

import asyncio
import os
import sys


async def _print_all(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    print(f"connection to port {writer.get_extra_info('sockname')[1]}", flush=True)
    while received := await reader.read(1 << 16):
        os.write(sys.stdout.fileno(), received)


async def _serve(ports: list[str]) -> None:
    for port in ports:
        await asyncio.start_server(_print_all, "0.0.0.0", int(port))
    print("listening", flush=True)
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(_serve(sys.argv[1:]))
