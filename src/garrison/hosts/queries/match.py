"""An operator's words for a thing on a host: `openssl < 3.0.15`, `4444`, `/etc/cron.d/*`, a hash. Pure."""

from __future__ import annotations

import operator
import re
from typing import NamedTuple

from garrison.core.errors import Refused
from garrison.hosts.queries.selection import RowSelection
from garrison.query.networks import is_network
from garrison.wire.package_versions import MAX_VERSION_CHARACTERS, UnorderedVersion, rpm_key, version_key

_COMPARISONS = {
    "=": operator.eq,
    "==": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}
_OPERATOR = re.compile(r"(!?[<=>]+)")
_HASH = re.compile(r"[0-9a-f]{32,}")
_HASH_FIELDS = {32: "md5", 40: "sha1", 64: "sha256"}
_VERSION = re.compile(r"[0-9][\w.+~^:-]{0,200}", re.ASCII)


class VersionBound(NamedTuple):
    """A comparison with a version, such as `< 3.0.15`."""

    op: str
    version: str

    def holds(self, package_format: str, installed: str) -> bool:
        """True when the installed version passes, in the order of its package manager.

        An epoch or a revision counts only when the bound has one, so `= 5.6.1` finds `1:5.6.1-2`.
        """
        if ":" not in self.version:
            installed = re.sub("^[0-9]+:", "", installed)
        if "-" not in self.version:
            installed = installed.rsplit("-", 1)[0]
        try:
            keys = [version_key(package_format, version) for version in (installed, self.version)]
        except UnorderedVersion:  # an odd version must not hide a host from both `<` and `>=`
            keys = [_loose_version_key(version) for version in (installed, self.version)]
        return bool(_COMPARISONS[self.op](*keys))


def _loose_version_key(version: str) -> bytes:
    return rpm_key(re.sub("[^A-Za-z0-9~]", ".", version[:MAX_VERSION_CHARACTERS]) or ".")


def require_match(selection: RowSelection, text: str) -> list[VersionBound]:
    """Keep the rows of the named thing, and return the bounds that its version must pass. Error 1407."""
    kind, bounds = selection.kind, list[VersionBound]()
    named = kind.fields[kind.identity[0]].sql
    if kind.name == "packages":
        text, bounds = _parse_package_query(text)
    if kind.name == "ports":
        selection.require_listening()
        if not re.fullmatch(r"[0-9*]{1,7}", text := text.strip()) or (text.isdigit() and int(text) > 0xFFFF):
            raise Refused(f"'{text[:60]}' is not a port; write a number such as 4444", 1407)
    if kind.name == "files" and _HASH.fullmatch(digest := text.strip().lower()):
        if len(digest) not in _HASH_FIELDS:
            raise Refused(
                f"{len(digest)} hexadecimal digits are no MD5, SHA-1 or SHA-256, and agents send no other hash",
                1407,
            )
        selection.conditions.append(
            f"{kind.fields[_HASH_FIELDS[len(digest)]].sql} = {selection.bind(digest)} COLLATE NOCASE"
        )
    elif kind.name == "files":  # letter case counts, so that the index of paths serves the search
        pattern = re.sub(r"[\[?]", r"[\g<0>]", text)
        selection.conditions.append(f"{named} GLOB {selection.bind(pattern)}")
    elif kind.name == "netaddr" and is_network(text):
        selection.conditions.append(f"in_network({named}, {selection.bind(text)})")
    else:
        selection.conditions.append(f"{named} {selection.like(text.split('*'))}")
    return bounds


def _parse_package_query(text: str) -> tuple[str, list[VersionBound]]:
    name, *rest = (part.strip(" ,") for part in _OPERATOR.split(text))
    bounds = [VersionBound(*pair) for pair in zip(rest[::2], rest[1::2], strict=True)]
    if not name or not all(op in _COMPARISONS and _VERSION.fullmatch(version) for op, version in bounds):
        raise Refused(f"'{text[:60]}' is not a package with a version; write openssl < 3.0.15", 1407)
    return name, bounds
