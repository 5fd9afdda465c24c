"""The choice of a node by options, environment and contexts."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.cli.main import main, make_parser
from garrison.cli.target.options import normalize_cluster_url, resolve_connection_context
from garrison.cluster.control.client import find_home_directory
from garrison.cluster.control.context_store import contexts_path

Capture = pytest.CaptureFixture[str]


@pytest.fixture(autouse=True)
def _contexts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("GARRISON_CONTEXTS", str(tmp_path / "config/contexts.json"))
    monkeypatch.delenv("GARRISON_HOME", raising=False)
    (tmp_path / "lab/etc").mkdir(parents=True)
    (tmp_path / "lab/etc/ossec.conf").touch()
    assert main(f"context add lab --home {tmp_path}/lab".split()) == 0
    assert main("context add prod --cluster m1".split()) == 0


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("cluster terms", "/lab does not run"),
        ("--home /other cluster terms", "/other is not a home"),
        ("--context prod cluster terms", "garrison login --cluster https://m1:55000"),
        ("cluster terms --context zz", "known: lab, prod"),
        ("--context prod cluster terms --home /other", "named twice"),
        ("--context prod backup x", "works on the files of a node"),
        ("--cluster http://m1 agents list", "must begin with https://"),
        ("--cluster https://a:b@m1 agents list", "a host and a port only"),
        ("--cluster m1:port agents list", "is not a URL"),
        ("context add prod --cluster m2", "taken"),
        ("context add x --home /other", "not a home folder"),
        ("login", "needs no log-in"),
        ("agents remove 1", "Confirm with --yes"),
    ],
)
def test_invalid_or_unreachable_target_exits_with_1_and_a_specific_error(
    line: str, text: str, capsys: Capture
) -> None:
    assert main(line.split()) == 1
    assert text in capsys.readouterr().err


def test_the_garrison_home_variable_overrides_the_current_cli_context(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Capture
) -> None:
    assert find_home_directory() == tmp_path / "lab"
    monkeypatch.setenv("GARRISON_HOME", "/other")
    assert main("context use prod".split()) == 0
    assert "GARRISON_HOME is set" in capsys.readouterr().err
    assert main("cluster status".split()) == 3
    assert "/other is not a home" in capsys.readouterr().err


@pytest.mark.parametrize("content", ["{", '{"format": 2}', '{"contexts": []}'])
def test_corrupt_contexts_file_is_reported_by_path_and_not_overwritten(content: str, capsys: Capture) -> None:
    contexts_path().write_text(content)
    assert main("context add x --cluster m2".split()) == 1
    assert str(contexts_path()) in capsys.readouterr().err and contexts_path().read_text() == content
    assert main(["quiet"]) == 2  # 1 would mean a finding


def test_cluster_urls_are_normalized_to_lowercase_https_with_an_explicit_port() -> None:
    given = ["M1", "https://m1/", "[::1]:5"]
    assert list(map(normalize_cluster_url, given)) == [
        "https://m1:55000",
        "https://m1:443",
        "https://[::1]:5",
    ]


def test_token_from_the_environment_is_not_sent_to_a_different_cluster(
    monkeypatch: pytest.MonkeyPatch, capsys: Capture
) -> None:
    monkeypatch.setenv("GARRISON_CLUSTER", "m2")
    monkeypatch.setenv("GARRISON_TOKEN", "a.b.c")
    assert main("--context prod cluster terms".split()) == 1
    assert "no token for this cluster" in capsys.readouterr().err


def test_the_current_cli_context_is_preferred_if_two_contexts_have_the_given_cluster_url() -> None:
    assert main("context add reader --cluster m1".split()) == main("context use reader".split()) == 0
    assert (
        resolve_connection_context(make_parser().parse_args("cluster terms --cluster m1".split()))[0]
        == "reader"
    )
