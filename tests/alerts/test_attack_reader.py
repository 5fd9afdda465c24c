"""The package's ATT&CK table."""

from __future__ import annotations

import logging

import pytest

from garrison.alerts.attack import TABLE, cached_mitre_object, load_attack_table
from garrison.analysis.event import MitreMark


def test_the_bundled_mitre_table_has_15_tactics_over_800_techniques_and_fits_64_kib() -> None:
    table = load_attack_table()
    assert len(table.tactics) == 15
    assert len(table.techniques) > 800
    assert all(found.tactics for found in table.techniques.values())
    assert TABLE.stat().st_size < 64 * 1024


def test_known_mitre_ids_resolve_to_their_technique_and_tactic_names() -> None:
    assert cached_mitre_object(MitreMark(ids=(b"T1110.001", b"T1021.004"))) == {
        "id": ["T1110.001", "T1021.004"],
        "tactic": ["Credential Access", "Lateral Movement"],
        "technique": ["Password Guessing", "SSH"],
    }


def test_an_unknown_mitre_technique_id_is_logged_only_once(caplog: pytest.LogCaptureFixture) -> None:
    cached_mitre_object.cache_clear()
    with caplog.at_level(logging.WARNING):
        for _ in range(3):
            assert cached_mitre_object(MitreMark(ids=(b"T9\n\xff",))) == {
                "id": ["T9\n\udcff"],
                "tactic": [],
                "technique": [],
            }
    assert [record.getMessage() for record in caplog.records] == [
        "ATT&CK: a rule has the unknown id 'T9\\n\\udcff'"
    ]
