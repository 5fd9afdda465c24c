"""`logs/history/ruleset.json`: the ruleset that gave the verdicts of all events since a time. Blocking.

    {"digest": "9f3c...", "since": 1795608000.123}

A rehearsal trusts stored verdicts only with this stamp. A missing or damaged stamp makes it slower, and never wrong.
"""

from __future__ import annotations

import hashlib
import logging
import time
from contextlib import suppress
from functools import cache
from pathlib import Path

from msgspec import Struct

from garrison.analysis import native
from garrison.analysis.source import Source
from garrison.core import version
from garrison.core.errors import PeerError, StoreError
from garrison.core.files import write_atomic
from garrison.core.rpc import decode, encode
from garrison.history.folder_store import FILE_MODE, FOLDER_MODE, ROOT

log = logging.getLogger(__name__)

_PATH = f"{ROOT}/ruleset.json"
_PACKAGE = Path(__file__).parents[1]


class RulesetStamp(Struct, frozen=True):
    """`since` is in seconds since 1970."""

    digest: str
    since: float


def hash_ruleset(logs: Path, ruleset: Source, host_name: str) -> str:
    """Return a digest of all that decides a verdict without memory: files, levels, host name, time zone and our code.

    It also changes when another release has run in this home folder, because such a release may keep no stamp.
    """
    release_changed_ns = 0
    with suppress(OSError):
        release_changed_ns = (logs.parent / "queue/formats.json").stat().st_mtime_ns
    settings = ruleset.thresholds, host_name, time.tzname, time.timezone, release_changed_ns
    digest = hashlib.sha256(ascii((settings, len(ruleset.decoders), len(ruleset.rules))).encode())
    files = [(file.path, file.text) for file in (*ruleset.decoders, *ruleset.rules)]
    code = native.SOURCE_CHECKSUM.encode() + _hash_analysis_code()
    for name, text in (*files, *sorted(ruleset.lists.items()), ("", code)):
        digest.update(b"%a %d " % (name, len(text)))
        digest.update(text)
    return digest.hexdigest()


@cache
def _hash_analysis_code() -> bytes:
    paths = sorted(
        [
            *(_PACKAGE / "analysis").rglob("*.py"),
            *(_PACKAGE / "ruleset/tables").iterdir(),
            _PACKAGE / "core/osregex.py",
            _PACKAGE / "core/windows_values.py",
        ]
    )
    return hashlib.sha256(version.GARRISON.encode() + b"".join(path.read_bytes() for path in paths)).digest()


def find_stamp_time(logs: Path, digest: str) -> float | None:
    """Return the time since which this ruleset gave all verdicts, or None if that is not known."""
    try:
        stamp = decode((logs / _PATH).read_bytes(), RulesetStamp)
    except (OSError, PeerError):
        return None
    return stamp.since if stamp.digest == digest else None


def stamp_ruleset(logs: Path, digest: str, at: float) -> None:
    """Record that this ruleset gives the verdicts from `at` on. An earlier stamp of the same ruleset stays."""
    if find_stamp_time(logs, digest) is not None:
        return
    try:
        delete_stamp(logs)  # first, because this works on a full disk too
        (logs / ROOT).mkdir(FOLDER_MODE, parents=True, exist_ok=True)
        write_atomic(logs / _PATH, encode(RulesetStamp(digest, at)), FILE_MODE)
    except (OSError, StoreError) as error:
        log.warning(
            "Rehearsals will replay all events, because %s cannot be written: %s", logs / _PATH, error
        )


def delete_stamp(logs: Path) -> None:
    """Forget the stamp, because the history gets verdicts of another ruleset. Raises `OSError`."""
    (logs / _PATH).unlink(missing_ok=True)
