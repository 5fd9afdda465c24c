"""The default logs of a new agent on hosts of several distributions."""

from __future__ import annotations

import pytest

from garrison.config.sections.default_logs import choose_default_logs


@pytest.mark.parametrize(
    ("there", "followed"),
    [
        ("auth.log syslog messages dpkg.log", "auth.log syslog dpkg.log"),
        ("secure messages audit/audit.log", "secure messages audit/audit.log"),
        ("messages", "messages"),
        ("", "auth.log syslog"),
        ("dpkg.log", "auth.log syslog dpkg.log"),
        ("journal dpkg.log", "journald dpkg.log"),
        ("journal syslog", "syslog"),
    ],
)
def test_default_log_paths_are_chosen_by_the_files_that_exist_on_the_host(there: str, followed: str) -> None:
    files = {f"/var/log/{name}" for name in there.split()}
    found = tuple(path.removeprefix("/var/log/") for path in choose_default_logs(files.__contains__))
    assert found == tuple(followed.split())
