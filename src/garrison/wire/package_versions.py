"""Sort keys for the package versions that agents report. Pure.

A key is a byte string. Two keys of one format compare as the package manager compares the versions.
Equal versions have equal keys: `0:1.02-0` and `1.2` are one version for dpkg.
Sources: deb-version(7), rpm-version(7) and apk-package(5).
"""

from __future__ import annotations

import re
from collections.abc import Callable

from garrison.core.errors import GarrisonError

MAX_VERSION_CHARACTERS = 255
"""One version. The sort key stores the length of a number in one byte."""


class UnorderedVersion(GarrisonError):
    """The package manager does not accept this text as a version, so it has no place in the order."""

    def __init__(self, text: str, tool: str) -> None:
        super().__init__(f"{text[:80]!r} is not a version that {tool} can order")


def _split_version(form: re.Pattern[bytes], text: str, tool: str) -> tuple[bytes, ...]:
    if len(text) > MAX_VERSION_CHARACTERS or not (match := form.fullmatch(text.encode("ascii", "replace"))):
        raise UnorderedVersion(text, tool)
    return match.groups(b"")


def _number_sort_key(digits: bytes) -> bytes:
    digits = digits.lstrip(b"0")
    return len(digits).to_bytes() + digits


_DPKG = re.compile(rb"(?:(\d+):|(?!.*:))(\d[A-Za-z0-9.+~:-]*?)(?:-([A-Za-z0-9.+~]+))?(?<!-)")
_DPKG_PAIR = re.compile(rb"(?=.)(\D*)(\d*)")
# A tilde sorts before the end of a text, letters after it, and the other signs after all letters.
_DPKG_SIGNS = bytes.maketrans(b"~+-.:", b"\x01\xf0\xf1\xf2\xf3")
_END = b"\x02"


def _dpkg_part_key(part: bytes) -> bytes:
    pairs = _DPKG_PAIR.findall(part.translate(_DPKG_SIGNS) or b"0")
    return b"".join([text + _END + _number_sort_key(digits) for text, digits in pairs]) + _END


def dpkg_key(text: str) -> bytes:
    """Return the key of `[epoch:]upstream[-revision]`. Raises UnorderedVersion."""
    epoch, upstream, revision = _split_version(_DPKG, text, "dpkg")
    if b"-" in upstream and not revision:
        raise UnorderedVersion(text, "dpkg")
    return _number_sort_key(epoch) + _dpkg_part_key(upstream) + _dpkg_part_key(revision)


_RPM = re.compile(rb"(?:(\d+):)?([\w.+~^]+)(?:-([\w.+~^]+))?")
_RPM_SEGMENT = re.compile(rb"\d+|[A-Za-z]+|[~^]")
_RPM_SIGNS = {b"~": b"\x01", b"^": b"\x03"}


def _rpm_part_key(part: bytes) -> bytes:
    """The order is: tilde, end, caret, letters, number. Other signs only separate segments."""
    segments = [
        b"\x05" + _number_sort_key(segment)
        if segment.isdigit()
        else _RPM_SIGNS.get(segment) or b"\x04" + segment
        for segment in _RPM_SEGMENT.findall(part)
    ]
    return b"".join(segments) + _END


def rpm_key(text: str) -> bytes:
    """Return the key of `[epoch:]version[-release]`. No release sorts first. Raises UnorderedVersion."""
    epoch, version, release = _split_version(_RPM, text, "rpm")
    return _number_sort_key(epoch) + _rpm_part_key(version) + (_rpm_part_key(release) if release else b"")


_APK = re.compile(
    rb"(\d+)((?:\.\d+)*)([a-z]?)((?:_(?:alpha|beta|pre|rc|cvs|svn|git|hg|p)\d*)*)(?:~([0-9a-fA-F]+))?(?:-r(\d+))?"
)
_APK_SUFFIX = re.compile(rb"_([a-z]+)(\d*)")
_APK_ORDER = b"alpha beta pre rc END REVISION HASH COUNT cvs svn git hg p LETTER ZEROS NUMBER"
_APK_RANK = {word: rank.to_bytes() for rank, word in enumerate(_APK_ORDER.split())}


def apk_key(text: str) -> bytes:
    """Return the key of `1.2.3[a][_suffix4]...[~hash][-r5]`, as apk 3 orders it. Raises UnorderedVersion."""
    first, further, letter, suffixes, commit, revision = _split_version(_APK, text, "apk")
    rank, key = _APK_RANK, _number_sort_key(first)
    for digits in further.split(b".")[1:]:  # a number with a leading zero compares as text
        key += (
            rank[b"ZEROS"] + digits if digits.startswith(b"0") else rank[b"NUMBER"] + _number_sort_key(digits)
        )
    if letter:
        key += rank[b"LETTER"] + letter
    for suffix, count in _APK_SUFFIX.findall(suffixes):
        key += rank[suffix] + (rank[b"COUNT"] + _number_sort_key(count) if count else b"")
    if commit:
        key += rank[b"HASH"] + commit
    if revision:
        key += rank[b"REVISION"] + _number_sort_key(revision)
    return key + rank[b"END"]


_KEYS: dict[str, Callable[[str], bytes]] = {"deb": dpkg_key, "apk": apk_key}


def version_key(package_format: str, text: str) -> bytes:
    """Return the key of a version in the `format` that the inventory names. Raises UnorderedVersion.

    Formats other than `deb` and `apk` get the order of rpm, which compares dotted numbers as numbers.
    """
    return _KEYS.get(package_format, rpm_key)(text)
