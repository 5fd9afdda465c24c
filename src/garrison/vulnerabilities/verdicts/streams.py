"""Finds the module stream of an rpm from its version, because agents do not report it. Pure.

Each stream has its own fixes: nodejs 20 is above the fix for nodejs 18 and may still lack its own. Most streams are
named after the version of their main package. Any other package belongs to the stream with the most similar build.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import takewhile

from garrison.vulnerabilities.feeds.model import AdvisoryStatement, is_module_build
from garrison.vulnerabilities.verdicts.subject import InstalledPackage


def _split_version(version: str) -> list[str]:
    return re.findall(r"[0-9]+|[a-z]+", version.rpartition(":")[2])


def _is_named_after(stream: str, version: str) -> bool:
    name = _split_version(stream)
    return bool(name) and _split_version(version)[: len(name)] == name


class StreamGuide:
    """The streams that the statements about one package know."""

    def __init__(self, statements: Sequence[AdvisoryStatement]) -> None:
        self._builds = {
            (statement.stream, statement.fixed)
            for statement in statements
            if statement.fixed and ":" in statement.stream
        }
        self._rolling = {stream for stream, fixed in self._builds if not _is_named_after(stream, fixed)}
        self._has_plain_builds = any(statement.fixed and not statement.stream for statement in statements)
        self._known: dict[str, set[str]] = {}

    def _find_nearest_streams(self, version: str) -> set[str]:
        if version not in self._known:
            own = _split_version(version)
            likeness = [
                (sum(takewhile(bool, map(str.__eq__, own, _split_version(fixed)))), stream)
                for stream, fixed in self._builds
                if stream in self._rolling or _is_named_after(stream, version)
            ]
            best = max(likeness, default=(0, ""))[0]
            self._known[version] = {stream for score, stream in likeness if score == best > 0}
        return self._known[version]

    def select(
        self, statements: Sequence[AdvisoryStatement], package: InstalledPackage
    ) -> list[AdvisoryStatement]:
        """Return the statements that speak of the package's stream, or of no stream if it has none."""
        if not is_module_build(package.version):
            return [statement for statement in statements if not statement.stream]
        modular = [statement for statement in statements if statement.stream]
        if not modular:  # Red Hat may omit the stream of a package that exists only as a module
            return [] if self._has_plain_builds else list(statements)
        return (
            [statement for statement in modular if statement.stream == package.stream]
            or [statement for statement in modular if self._is_nearest(statement, package.version)]
            or [
                statement
                for statement in modular
                if self._is_possible(statement, package.name, package.version)
            ]
        )

    def _is_nearest(self, statement: AdvisoryStatement, version: str) -> bool:
        streams = (
            self._find_nearest_streams(statement.fixed) if statement.stream == "?" else {statement.stream}
        )
        return bool(streams & self._find_nearest_streams(version))

    def _is_possible(self, statement: AdvisoryStatement, name: str, version: str) -> bool:
        module = statement.stream.partition(":")[0].removesuffix("-devel")
        prefixes = (f"{module}-", "python3-") if module == "python36" else f"{module}-"
        has_one_stream = module[-1:].isdigit() and name.startswith(prefixes)  # such as python39
        if has_one_stream or _is_named_after(statement.stream, version):
            return True
        if self._find_nearest_streams(version):
            return False
        if statement.fixed:
            return (
                statement.stream == "?" and _split_version(statement.fixed)[:2] == _split_version(version)[:2]
            )
        return not statement.stream.rpartition(":")[2][:1].isdigit()
