"""The output `kafka` against a real broker."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

from tests.outputs.java.servers import PASSWORD, kafka
from tests.outputs.lab import Alert, OutputLab, alert
from tests.outputs.peers import certificate, trusting
from tests.support.ports import free_ports
from tests.support.wait import until


async def stored(port: int) -> list[Alert]:
    """Return the alerts of the topic, without repeats of an id."""
    from aiokafka import AIOKafkaConsumer, TopicPartition

    async with AIOKafkaConsumer(
        "alerts", bootstrap_servers=f"127.0.0.1:{port}", auto_offset_reset="earliest"
    ) as consumer:
        (count,) = (await consumer.end_offsets([TopicPartition("alerts", 0)])).values()
        records = [await consumer.getone() for _ in range(count)]
    assert {each.key for each in records} == {b"001"}
    return list({dict(each.headers)["id"]: json.loads(each.value) for each in records}.values())


def test_alerts_arrive_in_order_across_a_kill_of_the_broker(tmp_path: Path) -> None:
    (plain, secure), own = free_ports(2), certificate(tmp_path)
    login = f"<username>node</username><password>{PASSWORD}</password>{trusting(own)}"
    section = (
        f"<output><type>kafka</type><server>127.0.0.1:{secure}</server><topic>alerts</topic>{login}</output>"
    )
    alerts, large = (
        list(map(alert, range(600))),
        [alert(0, full_log="x" * size) for size in (60_000, 1_100_000)],
    )
    with OutputLab(tmp_path, section) as lab:
        with kafka(tmp_path, plain, secure, own):
            lab.deliver(*alerts[:100], *large, *alerts[100:300])
            assert any(lab.deliver().delivered == 300 for _ in range(20)), lab.deliver()
            with OutputLab(tmp_path / "other", section.replace(PASSWORD, "wrong")) as other:
                assert "login" in other.deliver(alert(1)).problem
        assert lab.deliver(*alerts[300:]).state == "failing"
        lab.run(until(lambda: len(asyncio.all_tasks()) == 1, what="the end of the producer's tasks"))
        with kafka(tmp_path, plain, secure, own):
            assert any(lab.deliver().delivered == 600 for _ in range(20)), lab.deliver()
            assert lab.run(stored(plain)) == alerts
        assert sorted(len(each["alert"]["full_log"]) for each in lab.dead_letters()) == [60_000, 1_100_000]
