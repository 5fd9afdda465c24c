"""The most severe alerts come first, also after many others."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from garrison.cluster.status.history import joined
from garrison.console.alerts.attacks import MAX_ROWS, most_severe
from garrison.console.alerts.charts import stacked
from garrison.ground.questions import plain
from tests.console.foreign_data import fill
from tests.console.pages.test_overview import chart, history
from tests.support.api.played import answer_of, listed
from tests.support.console.pages import console
from tests.support.played import played


def alert(level: int, rule: str, agent: str = "001") -> dict[str, Any]:
    return {
        "timestamp": "2026-11-25T01:00:00Z",
        "rule": {"level": level, "id": rule, "description": f"rule {rule}"},
        "agent": {"id": agent, "name": f"host-{agent}"},
    }


def test_one_row_for_each_rule_and_the_highest_level_first() -> None:
    flood = [alert(7, "5710", f"{number % 3:03}") for number in range(50)]
    found = most_severe([*flood, alert(12, "5720"), alert(10, "5712")])
    assert [(each.row.rule, each.count, each.agents) for each in found] == [
        ("5720", 1, 1),
        ("5712", 1, 1),
        ("5710", 50, 3),
    ]
    assert len(most_severe(alert(8, str(number)) for number in range(50))) == MAX_ROWS
    assert most_severe([{}])[0].row.level == ""


@played
async def test_an_attack_stands_above_a_cluster_that_works(tmp_path: Path) -> None:
    async with console(tmp_path) as lab:
        api = fill(lab, "word")
        levels = {"12": [alert(12, "5720")], "7": [alert(12, "5720"), alert(8, "5902")]}
        api.answers["GET /x/v1/alerts"] = lambda call: _answer(levels, call.query)
        page = await lab.get("/")
        places = [page.index(text) for text in ("rule 5720", "rule 5902", "cluster problems")]
        assert places == sorted(places) and page.count("rule 5720") == 1
        assert "The alerts of these nodes are missing" in page
        levels["7"].append(alert(8, "5902"))
        assert "newest of 2" in await lab.get("/"), "the text names the address of one alert only"
        api.answers["GET /x/v1/alerts"] = listed()
        assert "No alert of level 12 or higher." in await lab.get("/")
        part = await lab.get("/?only=cluster")
        assert 'id="attacks"' not in part and 'id="overview"' in part


def _answer(levels: dict[str, list[dict[str, Any]]], query: str) -> Any:
    found = next(rows for level, rows in levels.items() if f"level={level}" in query)
    return answer_of({"data": listed(*found, nodes={"m3": {"fault": "the node is down"}}), "error": 0})


# -- what is not known is a gap ---------------------------------------------------------------------------------------


def test_a_part_that_is_not_known_makes_the_whole_a_gap() -> None:
    found = stacked({"high": [1.0, None, 1.0], "low": [2.0, 2.0, 2.0]})
    assert all(layer.line.count("M") == 2 for layer in found.layers), "the line is parted in two"


@played
async def test_events_of_a_node_that_restarted_are_a_gap_and_no_zero(tmp_path: Path) -> None:
    async with console(tmp_path) as lab:
        api = fill(lab, "word")
        known = history([None, 1.0])
        series = known["nodes"]["node01"]
        known["nodes"]["node02"] = {name: [60.0, 60.0] for name in series}
        api.answers["GET /x/v1/history"] = known
        assert "2.0" in chart(await lab.get("/"), "Events per second, last hour")
        numbers = chart(await lab.get("/"), "Events per second, last hour").split("all nodes")[-1].split()
        assert numbers[1] == "2.0" and numbers[3] == "–"


def test_a_node_that_is_down_has_its_place_in_the_history() -> None:
    found = plain(joined(100, 2, {"m1": None, "m3": None}, {"m3": 6060.0}))
    assert found["nodes"]["m3"]["events"] == [None, None] and found["left"] == {"m3": 6060.0}
