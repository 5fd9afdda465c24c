"""Reads the indicators of STIX 2.1 bundles and TAXII envelopes. Pure.

A pattern is usable if one value alone satisfies it: `=`, `IN` and `ISSUBSET`, joined by OR. An address AND its port
count as the address. Libraries are no help here, because they hide AND or drop NOT.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

import msgspec
from msgspec import Raw, Struct

from garrison.core.decoding import decode_json
from garrison.core.times import parse_iso_time
from garrison.indicators.entries import KINDS_BY_TYPE, Entry, Record, join_tags, parse_timestamp

MAX_PATTERN_CHARS = 100_000

_STRING = r"'(?:[^'\\]|\\['\\])*+'"
_TOKEN = re.compile(
    rf"""\s*+(?:(?P<path>[a-z0-9-]++:(?:[\w.-]|'[\w-]*+'|\[\*\])++)\s*+
        (?:(?:=|ISSUBSET)\s*+(?P<one>{_STRING}|[0-9]++)|IN\s*+\((?P<many>\s*+{_STRING}(?:\s*+,\s*+{_STRING})*+)\s*+\))
        |(?P<sign>[][()]|AND\b|OR\b))""",
    re.VERBOSE,
)
_ADDRESS = re.compile(r"network-traffic:(?:src|dst)_ref\.value")
_BESIDE_ADDRESS = re.compile(r"network-traffic:(?:src|dst)_(?:port|ref\.type)")
_ID = re.compile(r"[\w-]{1,100}", re.ASCII)


class Envelope(Struct):
    """A bundle, or a page of a TAXII collection. A server answers `{}` if nothing is new."""

    objects: list[Raw] = []
    more: bool = False
    next: str | None = None


class _Typed(Struct):
    type: str = ""


class _Indicator(Struct):
    id: str
    pattern: str
    pattern_type: str = "stix"
    created: str = ""
    modified: str = ""
    valid_from: str = ""
    valid_until: str = ""
    revoked: bool = False
    indicator_types: list[str] = []
    labels: list[str] = []


def parse_pattern(pattern: str) -> list[tuple[str, str]]:
    """Return the kind and text of each value that satisfies the pattern; empty if the pattern is not usable."""
    position, shape, comparisons = 0, "", list[tuple[str, list[str]]]()
    pattern = pattern.rstrip() if len(pattern) <= MAX_PATTERN_CHARS else ""
    while position < len(pattern):
        if not (token := _TOKEN.match(pattern, position)):
            return []
        position, shape = token.end(), shape + (token["sign"] or "c")[0]
        if token["path"]:
            strings = re.findall(_STRING, token["one"] or token["many"])
            comparisons.append((token["path"], [re.sub(r"\\(.)", r"\1", text[1:-1]) for text in strings]))
    # Parentheses change nothing, because an observation may have only one kind of operator.
    shape = shape.replace("(", "").replace(")", "")
    if not re.fullmatch(r"(?:\[c(?:(?:Oc)*+|(?:Ac)*+)\](?:O(?=\[)|\Z))++", shape):
        return []
    values: list[tuple[str, str]] = []
    for observation in shape.split("]")[:-1]:
        terms, comparisons = comparisons[: observation.count("c")], comparisons[observation.count("c") :]
        if "A" in observation:
            terms = [term for term in terms if not _BESIDE_ADDRESS.fullmatch(term[0])]
            terms = terms if len(terms) == 1 and _ADDRESS.fullmatch(terms[0][0]) else []
        for path, texts in terms:
            if (kind := _find_kind(path)) is not None:
                values += [(kind, text) for text in texts]
    return values


def _find_kind(path: str) -> str | None:
    if _ADDRESS.fullmatch(path):
        return ""  # the reference may also be a domain
    if path.startswith("file:hashes."):
        kind = KINDS_BY_TYPE.get(path.removeprefix("file:hashes.").strip("'").lower())
        return kind if kind in ("md5", "sha1", "sha256") else None
    return KINDS_BY_TYPE.get(path.removesuffix(":value")) if path.endswith(":value") else None


def merge_objects(records: dict[str, Record], objects: Iterable[Raw]) -> None:
    """Add the indicators among `objects` to `records`. Only the latest version of an id counts."""
    for raw in objects:
        try:
            if decode_json(raw, type=_Typed).type != "indicator":
                continue
            indicator = decode_json(raw, type=_Indicator)
            key, record = indicator.id, _read_indicator(indicator)
        except (msgspec.DecodeError, UnicodeError):
            key, record = "", Record(0, [])
        if not _ID.fullmatch(key):
            text = bytes(raw)[:200].decode(errors="replace")
            key, record = (
                f"invalid {text.encode().hex()}",
                Record(0, [Entry(text, fault="no valid indicator")]),
            )
        if key not in records or records[key].version <= record.version:
            records[key] = record


def _read_indicator(indicator: _Indicator) -> Record:
    modified = parse_iso_time(indicator.modified)
    version = int(modified.timestamp() * 1e6) if modified else 0
    values = parse_pattern(indicator.pattern) if indicator.pattern_type == "stix" else []
    expires = parse_timestamp(indicator.valid_until)
    if not values or (indicator.valid_until and not expires):
        fault = "the expiry is no time" if values else "a pattern that is not supported"
        return Record(version, [Entry(indicator.pattern[:200], fault=fault)])
    listed = parse_timestamp(indicator.valid_from or indicator.created)
    tags = join_tags([*indicator.indicator_types, *indicator.labels])
    withdrawn = "revoked" if indicator.revoked else "benign" if "benign" in indicator.indicator_types else ""
    return Record(version, [Entry(text, kind, listed, expires, tags, withdrawn) for kind, text in values])
