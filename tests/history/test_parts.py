"""A period finds the alerts that bear its time, also if they were written later."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.history.reader import HistoryReader
from tests.history.search.written import NOON, alert, lines_of
from tests.history.written import seal_all, write_alerts


@pytest.mark.parametrize("age_s", [60, 3600, 10 * 86_400])
def test_a_backdated_alert_is_found_once_before_and_after_the_sealing(tmp_path: Path, age_s: int) -> None:
    at = NOON - age_s
    with write_alerts(tmp_path, NOON).open("ab") as file:
        file.write(
            lines_of([alert(at)])[:-2] + b',"look_back":{"value":"a"}}\n' + lines_of([alert(NOON + 1)])
        )
    for _ in range(2):
        with HistoryReader(tmp_path, "alerts", at - 1, at + 1) as reader:
            assert list(reader.query("SELECT at_ms FROM records")) == [(at * 1000,)]
        seal_all(tmp_path)
