"""A host that enrolls one agent after the other over port 1515, as agents do: at the next server where one fails.

python -m tests.chaos.enroller PORT ADDRESS,ADDRESS PREFIX     a JSON line on its output for each attempt
"""

from __future__ import annotations

import asyncio
import json
import sys
import time

from garrison.agent.enroll import EnrollmentRequest
from garrison.agent.enroll_client import request_key

PAUSE_S = 0.25
WITHIN_S = 4.0


async def enroll_on(port: int, servers: list[str], prefix: str) -> None:
    """Enroll agents until the process ends."""
    number = turn = 0
    while True:
        server = servers[turn % len(servers)]
        order = EnrollmentRequest(
            address=server, port=port, name=f"{prefix}{number}", version="v4.14.7", timeout_s=WITHIN_S
        )
        began = time.time()
        words: list[str] = []
        try:
            async with asyncio.timeout(WITHIN_S):
                entry = await request_key(order, lambda told, words=words: words.append(told.text))  # type: ignore[misc]
        except TimeoutError:
            entry = None
        told = {"name": order.name, "server": server, "began": began, "ended": time.time()}
        if entry is None:
            turn += 1
            told["why"] = words[-1][:200] if words else "no answer"
        else:
            number += 1
            turn += 1
            told |= {"id": entry.id, "key": entry.key}
        print(json.dumps(told), flush=True)
        await asyncio.sleep(PAUSE_S)


if __name__ == "__main__":
    asyncio.run(enroll_on(int(sys.argv[1]), sys.argv[2].split(","), sys.argv[3]))
