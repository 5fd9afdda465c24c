r"""Parses the log formats of network devices (key=value, Check Point, CEF, LEEF) into name-value pairs, in linear time.
Pure.

    date=2026-11-25 user="ana b" srcip=203.0.113.9                       name=value: FortiGate, logfmt
    [action:"Drop"; src:"203.0.113.9"]      time=1|action=Drop|          Check Point Log Exporter
    CEF:0|Vendor|Product|1.0|100|Name|5|src=203.0.113.9 msg=a b\=c       ArcSight CEF
    LEEF:2.0|Vendor|Product|1.0|100|^|src=203.0.113.9^usrName=ana        QRadar LEEF 1.0 and 2.0

Each parser reads from left to right, so text inside a quoted or escaped value never becomes a field.
Source: "Implementing ArcSight Common Event Format"; IBM's "LEEF event components"; Check Point sk122323.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

FieldPair = tuple[bytes, bytes]

_QUOTED = rb'"((?>(?:[^"\\]++|\\.)*))"?'
_PAIR = re.compile(rb"(?<![\w.-])([\w.-]++)(?:[=:]" + _QUOTED + rb"|=([^\s,]*+))", re.DOTALL)
_FIRST_OF_BARS = re.compile(rb"\w++=\w*+\|")
_PAIR_WITH_BAR = re.compile(rb"(?:^|\|)([\w.-]++)=((?>(?:[^|\\]++|\\.)*))", re.DOTALL)
_CELL = rb"((?>(?:[^|\\]++|\\.)*))\|"
_CEF = re.compile(rb"CEF: ?\d\|" + _CELL * 6, re.DOTALL)
_CEF_NAME = re.compile(rb"(?:^| )([\w.\[\]-]++)=")
_LEEF = re.compile(rb"LEEF: ?[12]\.0\|" + _CELL * 4 + rb"(?:(?:0?x([0-9A-Fa-f]{2})|(\W?))\|)?", re.DOTALL)
_HEADER_NAMES = (
    b"device.vendor",
    b"device.product",
    b"device.version",
    b"event.code",
    b"event.name",
    b"event.severity",
)
_ESCAPED = re.compile(rb'\\([\\|="\]])')


def parse_key_value_pairs(text: bytes) -> Iterator[FieldPair]:
    """Yield the pairs `name=value`, `name="value"` and `name:"value"`; other text is skipped."""
    if _FIRST_OF_BARS.match(text):
        for match in _PAIR_WITH_BAR.finditer(text):
            yield match[1], _unescape(match[2])
        return
    for match in _PAIR.finditer(text):
        yield match[1], _unescape(match[2]) if match[2] else match[3] or b""


def parse_cef_or_leef(text: bytes) -> list[FieldPair] | None:
    """Return the header cells and the attributes of a CEF or LEEF event; None if the header is incomplete."""
    if header := _CEF.match(text):
        cells, attributes = header.groups(), _parse_cef_attributes(text[header.end() :])
    elif header := _LEEF.match(text):
        delimiter = bytes([int(header[5], 16)]) if header[5] else header[6]
        cells, attributes = header.groups()[:4], _parse_leef_attributes(text[header.end() :], delimiter)
    else:
        return None
    return [(_HEADER_NAMES[index], _unescape(cell)) for index, cell in enumerate(cells)] + attributes


def _parse_cef_attributes(text: bytes) -> list[FieldPair]:
    parts = _CEF_NAME.split(text)
    return [(parts[index], _unescape(parts[index + 1].rstrip())) for index in range(1, len(parts), 2)]


def _parse_leef_attributes(text: bytes, delimiter: bytes | None) -> list[FieldPair]:
    """Split LEEF attributes into name-value pairs.

    Besides the declared delimiter and the standard tab, this accepts rsyslog's `#011`, bars and blanks.
    """
    for separator in (delimiter, b"\t", b"#011", b"|"):
        if separator and separator in text.rstrip():
            pairs = [attribute.partition(b"=") for attribute in text.split(separator)]
            return [(name.strip(), value.rstrip()) for name, _, value in pairs]
    return _parse_cef_attributes(text)


def _unescape(value: bytes) -> bytes:
    return _ESCAPED.sub(rb"\1", value) if b"\\" in value else value
