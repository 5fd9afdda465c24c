"""A failed login, a success and a connection of each product, from the agents' port to search, incident and output."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from tests.indicators.test_cluster import send_events
from tests.node.cluster.test_drain import enroll
from tests.outputs.peers import HttpReceiver
from tests.ruleset.running import judge_all
from tests.ruleset.test_samples import expanded, samples
from tests.support.api.client import ApiClient, first_password
from tests.support.cluster import cluster
from tests.support.reference import reference_path
from tests.vulnerabilities.test_cluster import printed

OUTPUT = "<ossec_config><output><type>webhook</type><hook_url>{}</hook_url><schema>ecs</schema></output></ossec_config>"


class Row(NamedTuple):
    """`kind` is the outcome of a login, or `network`. The listed address is the source, or a connection's destination."""

    dataset: str
    kind: str
    message: str


def build_table() -> dict[str, Row]:
    """Return the first sample of each product and kind, by an address of its own."""
    rows: dict[str, Row] = {}
    for sample in (param.values[0] for param in samples()):
        (place, log), queue = expanded(sample)[-1], sample.get("queue", "1")
        (verdict,) = judge_all([(place, log)], queue=queue)
        ecs = {name: value.decode() for name, value in verdict.ecs.items()}
        is_login = ecs.get("event.category") == "authentication" and verdict.is_alert
        kind = ecs.get("event.outcome" if is_login else "event.category")
        old = ecs.get("source.ip" if is_login else "destination.ip", "")
        if queue not in "1f" or kind not in ("failure", "success", "network") or "." not in old:
            continue
        if all(row[:2] != (ecs["event.dataset"], kind) for row in rows.values()):
            address = f"45.0.{len(rows)}.7"
            text = re.sub(rf"(?<![\d.]){re.escape(old)}(?!\d)", address, log.decode())
            rows[address] = Row(
                ecs["event.dataset"], kind, f"{queue}:{place.decode().rpartition('>')[2]}:{text}"
            )
    return rows


@pytest.mark.long
@pytest.mark.parametrize("has_stock", [False, True])
def test_each_reader_gets_the_same_fields_of_each_product(has_stock: bool, tmp_path: Path) -> None:
    stock, table = has_stock and reference_path("ruleset"), build_table()
    assert len(table) > 60
    (tmp_path / "feed").write_text("\n".join(table))
    with HttpReceiver() as peer, cluster(tmp_path, has_api=True, start=False) as nodes:
        with (nodes["m1"].home / "etc/ossec.conf").open("a") as file:
            file.write(OUTPUT.format(peer.url))
        if stock:
            printed(nodes, "m1", f"ruleset add stock --from {stock} --yes")
        nodes.start()
        api = ApiClient(nodes["m1"].address, int(nodes.api_port), "wazuh", first_password(nodes["m1"].home))
        printed(nodes, "m1", f"indicators add listed --own --from {tmp_path}/feed")
        nodes.wait(lambda: "listed" in str(api.post("/x/v1/logtest", json={"event": '{"srcip":"45.0.0.7"}'})))
        # The same user's logins would be throttled on one host.
        for agent, row in zip(enroll(nodes, len(table)), table.values(), strict=True):
            send_events(nodes, "m1", agent, row.message)

        def search(by: str) -> set[tuple[str, ...]]:
            groups = api.get("/x/v1/events/count", by=by, limit=500)["data"]["groups"]
            return {tuple(group["values"]) for group in groups}

        found = search("source.ip,event.dataset,event.outcome") | search(
            "destination.ip,event.dataset,event.category"
        )
        assert {(address, *row[:2]) for address, row in table.items()} - found == set()

        def is_sent(address: str, row: Row, sent: list[Any]) -> bool:
            end = "destination" if row.kind == "network" else "source"
            own = (item for item in sent if item.get(end, {}).get("ip") == address)
            return any(
                item["event"]["dataset"] == row.dataset and address in str(item.get("threat")) for item in own
            )

        def list_missing() -> list[tuple[str, ...]]:
            sent = [json.loads(body) for *_, body in peer.requests]
            queue = str(nodes.ask("m1", "incidents", {"limit": 500})["items"])
            return [
                row[:2]
                for address, row in table.items()
                if not is_sent(address, row, sent) or (row.kind != "failure" and address not in queue)
            ]

        try:
            nodes.wait(lambda: not list_missing())
        finally:
            assert list_missing() == []
