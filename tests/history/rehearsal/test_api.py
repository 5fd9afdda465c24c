"""Wrong bodies and missing rights in the operations on jobs."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

from garrison.history.rehearsal.orders import QuietTask
from tests.history.rehearsal.past import LOCAL, order_of
from tests.support.api.node import api_node

JOB = f"/x/v1/jobs/{'0' * 16}"
REFUSALS = (
    (
        "admin",
        "POST /x/v1/rehearsals",
        {"files": {"etc/rules/../ossec.conf": ""}},
        400,
        "is not in etc/rules",
    ),
    ("admin", "POST /x/v1/rehearsals", {"files": {LOCAL: 7}}, 400, "needs the file's text"),
    ("admin", "POST /x/v1/hunts", {"indicators": ["a.example", "?"]}, 400, "indicators:2"),
    ("admin", "POST /x/v1/silence-checks", {"since": "1h", "until": "2h"}, 400, "before its end"),
    ("reader", "POST /x/v1/rehearsals", {"files": {LOCAL: ""}}, 403, "rules:update"),
    ("reader", f"PUT {JOB}/stop", None, 403, "rules:update"),
    ("limited", "POST /x/v1/hunts", {"indicators": ["a.example"]}, 403, "without a restriction"),
    ("limited", f"GET {JOB}", None, 403, "without a restriction"),
)


def test_invalid_or_unauthorized_job_requests_return_an_error_status_with_the_reason(tmp_path: Path) -> None:
    async def run() -> None:
        async with api_node(tmp_path) as node:
            node.cluster.answers["job_list"] = [order_of(QuietTask()).header]
            tokens = {"admin": await node.token_of("wazuh", node.words["wazuh"])}
            for name, agents in (("reader", "agent:id:*"), ("limited", "agent:id:001")):
                policy = {
                    "actions": ["agent:read", "rules:read", "logtest:run"],
                    "resources": [agents, "rule:file:*", "*:*:*"],
                    "effect": "allow",
                }
                tokens[name] = await node.user_with(name, policy)
            for user, line, body, status, reason in REFUSALS:
                method, path = line.split()
                headers = {"authorization": f"Bearer {tokens[user]}", "content-type": "application/json"}
                reply = await node.raw(
                    method, path, "", headers=headers, body=json.dumps(body).encode() if body else b""
                )
                assert reply.status == status and reason in reply.body.decode(), (user, line, reply.body)

    asyncio.run(run())
