"""Node, agent and OpenSearch are killed in turn, at 500 lines a second. Run with `-s` to see the counts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.losses.site import LINE, Line, Site
from tests.outputs.java.servers import java, opensearch
from tests.outputs.lab import indexer_section
from tests.support.ports import free_port


def indexed(peer: httpx.Client) -> Counter[Line]:
    found: Counter[Line] = Counter()
    peer.post("/_refresh")
    page = peer.get("/wazuh-alerts-*/_search?scroll=1m&size=10000&_source=full_log")
    while page.json()["hits"]["hits"]:
        found.update((agent.decode(), int(number)) for agent, number in LINE.findall(page.content))
        page = peer.post("/_search/scroll", json={"scroll": "1m", "scroll_id": page.json()["_scroll_id"]})
    return found


def test_the_index_has_exactly_the_alerts_of_the_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    java("opensearch")
    monkeypatch.setattr("tests.losses.site.LoopDisk", lambda *paths: None)
    site, port = Site(tmp_path, {}), free_port()
    site.build()
    with (site.node.home / "etc/ossec.conf").open("a") as conf:
        conf.write(f"<ossec_config>{indexer_section(f'http://127.0.0.1:{port}')}</ossec_config>")

    def until_output(condition: Callable[[dict[str, Any]], bool]) -> None:
        site.until_well()
        site.until_caught_up()
        site.until(lambda: condition(site.status()["outputs"][0]), 600, "the state of the output")

    with closing(site):
        with opensearch(tmp_path, port):
            site.start()
            until_output(lambda output: output["delivered"])
            for machine in (site.node, site.agents["a1"], site.node):
                machine.kill()
                machine.start()
                until_output(lambda output: output["delivered"])
        until_output(lambda output: output["state"] == "failing")
        site.stop_lines()
        sent = {(agent, number) for agent, count in site.written.items() for number in range(count)}
        with opensearch(tmp_path, port) as peer:
            until_output(lambda output: output["lag_s"] == 0)
            in_index, in_files = indexed(peer), site.readers["alerts"].seen
    counts = Counter(in_files[line] for line in sent)
    print(f"\n{len(sent)} lines; before the alert files, {counts[0]} were lost and {counts[2]} doubled")
    assert counts[1] > len(sent) / 2 and [line for line in sent if in_index[line] != in_files[line]] == []
