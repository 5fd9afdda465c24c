"""`garrison rehearse`: shows the alerts that changed rules would have raised on the events of the past."""

from __future__ import annotations

import argparse
import re
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from garrison.analysis.sigma.model import SET_SUFFIX
from garrison.cli.rehearsal.job_client import add_job_options, add_samples_option, read_period, run_job
from garrison.cli.target.client import LocalTarget
from garrison.cli.target.options import find_target
from garrison.core.errors import StoreError
from garrison.history.rehearsal.orders import JobRequest, RehearsalTask
from garrison.history.rehearsal.rpc import MAX_ORDER_BYTES

SUFFIXES = (".xml", SET_SUFFIX)
_FIRST_ELEMENT = re.compile(rb"<!--.*?(?:-->|\Z)|<(decoder|group|rule)\b", re.DOTALL)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison rehearse`."""
    parser.add_argument(
        "--rules",
        type=Path,
        action="append",
        default=[],
        metavar="PATH",
        help="a file, a folder of files, or a folder with rules/, decoders/ and lists/; "
        "each file replaces the cluster's file of the same name, or is added",
    )
    parser.add_argument(
        "--remove",
        action="append",
        default=[],
        metavar="FILE",
        help="leave out a file, such as etc/rules/old.xml",
    )
    parser.add_argument("--agents", default="", metavar="GROUP", help="only events of this group's agents")
    parser.add_argument(
        "--max-alerts-per-day",
        type=int,
        metavar="N",
        help="exit with 1 if a rule gains alerts and raises more than N on one day",
    )
    add_samples_option(parser)
    add_job_options(parser, "7d")


def run(options: argparse.Namespace) -> int:
    """Print the changes; return 1 if a rule passes the limit, and 2 without a complete result."""

    def request() -> JobRequest:
        if not options.rules and not options.remove:
            raise ValueError("name the changed files with --rules or --remove")
        target = find_target(options)
        home = target.home if isinstance(target, LocalTarget) else None
        return JobRequest(
            task=RehearsalTask(files=dict.fromkeys(options.remove) | read_files(options.rules, home)),
            period=read_period(options.since, options.until),
            group=options.agents,
            max_alerts_per_day=options.max_alerts_per_day,
        )

    return run_job(lambda: find_target(options), request, as_json=options.json, samples=options.samples)


def rehearse_files(
    home: Path, files: Mapping[str, bytes | None], *, since: str = "7d", max_alerts_per_day: int | None = None
) -> int:
    """Rehearse files for another command, and return the status of `run`. Keys are paths such as `etc/rules/x.xml`."""

    def request() -> JobRequest:
        task = RehearsalTask(files=dict(files))
        return JobRequest(task=task, period=read_period(since), max_alerts_per_day=max_alerts_per_day)

    return run_job(lambda: LocalTarget(home), request)


def read_files(paths: Iterable[Path], home: Path | None) -> dict[str, bytes]:
    """Return the contents by their paths in a home folder. `StoreError` for a path without rules, or a doubled name."""
    files: dict[str, bytes] = {}
    for path in paths:
        named_contents = list(_read_named_contents(path))
        if not named_contents:
            raise StoreError(
                str(path), "holds no rules, decoders or lists" if path.exists() else "no such file or folder"
            )
        for name, content in named_contents:
            is_shipped = home and (home / "ruleset" / name).exists() and not (home / "etc" / name).exists()
            if files.setdefault(f"{'ruleset' if is_shipped else 'etc'}/{name}", content) != content:
                raise StoreError(str(path), f"{name} is given twice, with different contents")
    return files


def _read_named_contents(path: Path) -> Iterator[tuple[str, bytes]]:
    """Yield names such as `rules/x.xml` with their contents. The first element of a file shows its kind."""
    for file in (path, *path.glob("[!.]*"), *path.glob("rules/[!.]*"), *path.glob("decoders/[!.]*")):
        if file.name.endswith(SUFFIXES) and file.is_file():
            content = _read_file(file)
            first = next((match[1] for match in _FIRST_ELEMENT.finditer(content) if match[1]), None)
            is_decoder = file.parent.name == "decoders" or (file.suffix == ".xml" and first == b"decoder")
            yield f"{'decoders' if is_decoder else 'rules'}/{file.name}", content
    for file in path.glob("lists/**/[!.]*"):
        if file.suffix != ".cdb" and file.is_file():
            yield str(file.relative_to(path)), _read_file(file)


def _read_file(file: Path) -> bytes:
    if file.stat().st_size > MAX_ORDER_BYTES:
        raise StoreError(str(file), f"has more than {MAX_ORDER_BYTES:,} bytes")
    return file.read_bytes()
