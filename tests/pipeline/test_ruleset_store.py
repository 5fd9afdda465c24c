"""A node with a broken rule file goes on with another ruleset, and reports the fault."""

from __future__ import annotations

import logging
from pathlib import Path

import pytest

from garrison.analysis.ruleset_reader import load_ruleset
from garrison.config.home import Home
from garrison.config.model import AlertsConfig, FolderConfig, ManagerConfig, RulesetConfig
from garrison.core.errors import RuleError
from garrison.pipeline.ruleset_store import RulesetStore, matches_last_good_copy

CONFIG = ManagerConfig(
    ruleset=RulesetConfig(
        rule_dirs=(FolderConfig(path="ruleset/rules"), FolderConfig(path="etc/rules")),
        decoder_dirs=(FolderConfig(path="etc/decoders"),),
        lists=("etc/lists/l",),
    )
)
ROOT = '<group name="g,"><rule id="1" level="0" noalert="1"><description>r\xe9</description></rule></group>'
MINE = """<group name="g,">
<rule id="100001" level="5"><list field="hostname" lookup="not_match_key">etc/lists/l</list><description>x</description></rule>
</group>"""
BROKEN = MINE.replace("</group>", "<rule></group>")


@pytest.fixture
def home(tmp_path: Path) -> Path:
    for name, text in (
        ("ruleset/rules/0.xml", ROOT),
        ("etc/rules/local_rules.xml", MINE),
        ("etc/lists/l", "a:\xff\n"),
    ):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(text.encode("latin-1"))
    return tmp_path


def store_of(home: Path) -> RulesetStore:
    return RulesetStore(home, home / "queue/ruleset/last-good.json")


def ids(program: object) -> list[int]:
    return [rule.info.id for rule in program.rules]  # type: ignore[attr-defined]


def mend(home: Path, text: str) -> None:
    (home / "etc/rules/local_rules.xml").write_text(text)


def test_a_valid_ruleset_loads_without_errors(home: Path) -> None:
    store = store_of(home)
    assert (ids(store.load_with_fallback(CONFIG)), store.error_summary) == ([1, 100001], "")


def test_successfully_loaded_ruleset_is_recorded_as_the_last_good_copy(home: Path) -> None:
    def is_known() -> bool:
        return matches_last_good_copy(Home(home), load_ruleset(CONFIG.ruleset, CONFIG.alerts, home))

    assert not is_known()
    store_of(home).load_with_fallback(CONFIG)
    assert is_known()
    mend(home, BROKEN)
    assert not is_known()


def test_reloading_an_invalid_rule_file_raises_rule_error_and_is_reported_until_it_is_fixed(
    home: Path, caplog: pytest.LogCaptureFixture
) -> None:
    store = store_of(home)
    store.load_with_fallback(CONFIG)
    mend(home, BROKEN)
    with pytest.raises(RuleError):
        store.load(CONFIG)
    assert store.error_summary.startswith(
        "the ruleset is broken (1 error in etc/rules/local_rules.xml; first: etc/rules/local_"
    )
    assert any(
        record.levelno == logging.ERROR and "local_rules.xml:3" in record.message for record in caplog.records
    )
    mend(home, MINE)
    store.load(CONFIG)
    assert store.error_summary == ""


def test_startup_falls_back_to_the_last_good_ruleset_when_a_rule_file_is_invalid(home: Path) -> None:
    store_of(home).load_with_fallback(CONFIG)
    mend(home, BROKEN)
    store = store_of(home)
    program = store.load_with_fallback(CONFIG)
    assert ids(program) == [1, 100001]
    assert (
        "local_rules.xml" in store.error_summary
        and "the last good copy of the ruleset is used" in store.error_summary
    )
    raised = ManagerConfig(
        ruleset=CONFIG.ruleset, alerts=AlertsConfig(log_alert_level=9, email_alert_level=9)
    )
    again = store_of(home).load_with_fallback(raised)
    assert (again.log_alert_level, again.rules[1].info.is_logged) == (9, False)
    mend(home, MINE.replace("100001", "100002"))
    store.load(CONFIG)
    assert (store.error_summary, ids(store_of(home).load_with_fallback(CONFIG))) == ("", [1, 100002])


def test_first_startup_skips_an_invalid_rule_file_and_loads_the_other_files(home: Path) -> None:
    mend(home, BROKEN)
    store = store_of(home)
    assert ids(store.load_with_fallback(CONFIG)) == [1]
    assert (
        "rules and decoders of etc/rules/local_rules.xml are left out until the error is fixed"
        in store.error_summary
    )


@pytest.mark.parametrize(
    "content", [b"", b"{", b"[]", b'{"form":2}', b'{"form":1,"decoders":[1],"rules":[],"lists":{}}']
)
def test_a_corrupt_copy_of_the_last_good_ruleset_is_not_used_as_the_startup_fallback(
    home: Path, content: bytes
) -> None:
    mend(home, BROKEN)
    (home / "queue/ruleset").mkdir(parents=True)
    (home / "queue/ruleset/last-good.json").write_bytes(content)
    store = store_of(home)
    assert ids(store.load_with_fallback(CONFIG)) == [1] and "left out" in store.error_summary


def test_a_last_good_ruleset_that_no_longer_compiles_is_not_used_as_the_startup_fallback(home: Path) -> None:
    mend(home, BROKEN)
    (home / "queue/ruleset").mkdir(parents=True)
    bad = b'{"form":1,"decoders":[],"rules":[["a.xml","<nonsense>"]],"lists":{}}'
    (home / "queue/ruleset/last-good.json").write_bytes(bad)
    assert ids(store_of(home).load_with_fallback(CONFIG)) == [1]


def test_ruleset_loads_even_if_saving_the_last_good_copy_fails(home: Path) -> None:
    (home / "queue").write_text("no folder")
    store = store_of(home)
    assert (ids(store.load_with_fallback(CONFIG)), store.error_summary) == ([1, 100001], "")
