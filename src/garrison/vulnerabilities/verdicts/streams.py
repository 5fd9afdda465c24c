"""Finds the module stream of an rpm from its version, because agents do not report it. Pure.

Each stream has its own fixes: a nodejs 20 build is newer than the fix for nodejs 18, but may still lack the fix for
nodejs 20. Most streams are named after the version of their main package. Any other package belongs to the stream with
the most similar build.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import takewhile

from garrison.vulnerabilities.feeds.model import AdvisoryStatement, is_module_build
from garrison.vulnerabilities.verdicts.subject import InstalledPackage


def _split_version(version: str) -> list[str]:
    return re.findall(r"[0-9]+|[a-z]+", version.rpartition(":")[2])


def _is_stream_named_after_version(stream: str, version: str) -> bool:
    name = _split_version(stream)
    return bool(name) and _split_version(version)[: len(name)] == name


class ModuleStreamResolver:
    """Infers the rpm module stream of an installed package from the advisory statements about that package."""

    def __init__(self, statements: Sequence[AdvisoryStatement]) -> None:
        self._builds = {
            (statement.stream, statement.fixed)
            for statement in statements
            if statement.fixed and ":" in statement.stream
        }
        self._rolling = {
            stream for stream, fixed in self._builds if not _is_stream_named_after_version(stream, fixed)
        }
        self._has_plain_builds = any(statement.fixed and not statement.stream for statement in statements)
        self._nearest_by_version: dict[str, set[str]] = {}

    def _find_streams_with_closest_version(self, version: str) -> set[str]:
        if version not in self._nearest_by_version:
            version_parts = _split_version(version)
            similarities = [
                (sum(takewhile(bool, map(str.__eq__, version_parts, _split_version(fixed)))), stream)
                for stream, fixed in self._builds
                if stream in self._rolling or _is_stream_named_after_version(stream, version)
            ]
            best = max(similarities, default=(0, ""))[0]
            self._nearest_by_version[version] = {
                stream for score, stream in similarities if score == best > 0
            }
        return self._nearest_by_version[version]

    def select_statements_for_stream(
        self, statements: Sequence[AdvisoryStatement], package: InstalledPackage
    ) -> list[AdvisoryStatement]:
        """Return the advisory statements that apply to the package's rpm module stream.

        For a package that is not built as a module, return the statements that name no stream.
        """
        if not is_module_build(package.version):
            return [statement for statement in statements if not statement.stream]
        modular = [statement for statement in statements if statement.stream]
        if not modular:  # Red Hat may omit the stream of a package that exists only as a module
            return [] if self._has_plain_builds else list(statements)
        return (
            [statement for statement in modular if statement.stream == package.stream]
            or [statement for statement in modular if self._is_for_nearest_stream(statement, package.version)]
            or [
                statement
                for statement in modular
                if self._may_apply_to_package(statement, package.name, package.version)
            ]
        )

    def _is_for_nearest_stream(self, statement: AdvisoryStatement, version: str) -> bool:
        streams = (
            self._find_streams_with_closest_version(statement.fixed)
            if statement.stream == "?"
            else {statement.stream}
        )
        return bool(streams & self._find_streams_with_closest_version(version))

    def _may_apply_to_package(self, statement: AdvisoryStatement, name: str, version: str) -> bool:
        module = statement.stream.partition(":")[0].removesuffix("-devel")
        prefixes = (f"{module}-", "python3-") if module == "python36" else f"{module}-"
        has_one_stream = module[-1:].isdigit() and name.startswith(prefixes)  # such as python39
        if has_one_stream or _is_stream_named_after_version(statement.stream, version):
            return True
        if self._find_streams_with_closest_version(version):
            return False
        if statement.fixed:
            return (
                statement.stream == "?" and _split_version(statement.fixed)[:2] == _split_version(version)[:2]
            )
        return not statement.stream.rpartition(":")[2][:1].isdigit()
