"""The formats of parameter values, by name. Pure.

Every format is a regular expression over the whole value. The names come from docs/protocol/http-api.md 1.8, because
error messages contain them. No expression has two ways to match the same text, so none backtracks for long.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from garrison.core.times import TIME_PATTERN

_WORDY = r"\w,\-.+\s:"
_SYMBOLS = _WORDY + r"*<>!/()\[\]'|=~#" + '"'
_BLANKS, _ASCII_LETTERS, _LETTERS = r" \t\n\r\f\v", "A-Za-z0-9_", r"\p{L}\p{N}_"
"""The meaning of `\\s` and `\\w`, written so that every OpenAPI reader understands it alike."""

_CLAUSE = (
    r"\(*[A-Za-z0-9_]+(?:[.\-][A-Za-z0-9_]+)*(?:!=|[=<>~])"
    r"(?:[^;,()\[\x00]|\[[^\]\x00]*\])+\)*"
)
_DIR = r"(?:/[\w\-. ]*)*"


@dataclass(frozen=True, slots=True)
class ValueFormat:
    """One format: its name in messages, its pattern and its longest length."""

    name: str
    pattern: re.Pattern[str]
    maximum: int = 1024

    def fits(self, value: str) -> bool:
        """True when `value` has this format."""
        return len(value) <= self.maximum and self.pattern.fullmatch(value) is not None

    def schema(self, *, is_item: bool = False) -> dict[str, Any]:
        """The format as an OpenAPI schema, with ECMA-262 expressions (flag `u`).

        An item of a list holds no comma, because commas separate the items.
        """
        letters = _ASCII_LETTERS if self.pattern.flags & re.ASCII else _LETTERS
        text = self.pattern.pattern.replace(r"\w", letters).replace(r"\s", _BLANKS)
        alone = "(?![^,]*,)" if is_item else ""
        return {
            "type": "string",
            "format": self.name,
            "maxLength": self.maximum,
            "pattern": f"^{alone}(?:{text})$",
        }


def form(name: str, pattern: str, maximum: int = 1024, flags: int = 0) -> ValueFormat:
    """Create a format; `maximum` is the largest number of characters."""
    return ValueFormat(name, re.compile(pattern, flags), maximum)


NUMBERS = form("numbers", r"[0-9]+", 32)
AGENT_ID = form("numbers", r"[0-9]{3,}", 32)
NEW_ID = form("numbers", r"[0-9]{3,8}", 8)
AGENT_ID_OR_ALL = form("numbers_or_all", r"[0-9]{3,}|all", 32)
NUMBERS_OR_ALL = form("numbers_or_all", r"[0-9]+|all", 32)
ALPHANUMERIC = form("alphanumeric", rf"[{_WORDY}]+")
SYMBOLS = form("alphanumeric_symbols", rf"[{_SYMBOLS}]+", 4096)
NAMES = form("names", r"[\w\-.%]+", 512, re.ASCII)
NEW_AGENT = form("names", r"[\w\-][\w\-.]+", 512, re.ASCII)
"""The description of names of new agents, because the registry takes no others. Too long names have their own error."""

GROUP = form("group_names", r"(?!\.{1,2}$)(?!all$)[\w.\-]+", 255, re.ASCII)
GROUP_OR_ALL = form("group_names_or_all", r"(?!\.{1,2}$)[\w.\-]+", 255, re.ASCII)
NEW_GROUP = form("group_names", r"(?!\.{1,2}$)(?!all$)[\w.\-]+", 128, re.ASCII)
SEARCH = form("search", r"[^;|&^*>\x00]+", 1024)
SORT = form("sort", r"[\w\-,+.\s]+", 512, re.ASCII)
FIELD = form("names", r"[\w.\-]+", 128, re.ASCII)
QUERY = form("query", r"[^\x00]+", 4096)
QUERY_TOLD = form("query", rf"{_CLAUSE}(?:[;,]{_CLAUSE})*", 4096)
"""The description of queries. The form of fields is checked here; all other faults have errors with numbers."""

TIMEFRAME = form("timeframe", r"[0-9]+[dhms]?", 12, re.ASCII)
TIME = form("moment", TIME_PATTERN, 40)
KEY = form("wazuh_key", r"[A-Za-z0-9]{64}", 64)
GIVEN_KEY = form("wazuh_key", r"[A-Za-z0-9]{0,64}", 64)
"""A key that is too short has its own error."""

RANGE = form("range", r"[0-9]{1,2}(?:-[0-9]{1,2})?", 5)
DATE = form("date", r"[0-9]{4}-[0-9]{2}-[0-9]{2}", 10)
XML_NAME = form("xml_filename_path", r"[\w\-]+\.xml", 200, re.ASCII)
LIST_NAME = form("cdb_filename_path", r"[\w\-]+", 200, re.ASCII)
RULESET_DIR = form(
    "get_dirnames_path", rf"(?!.*\.\.)(?:(?:etc|ruleset)/(?:rules|decoders)|etc/lists){_DIR}", 300, re.ASCII
)
PATH = form("path", r"(?!.*\.\.)[\w\-.\\/: ]+", 1024, re.ASCII)
RESPONSE = form("active_response_command", r"(?!.*\.\.)!?[\w\-.\\/ ]*", 255, re.ASCII)
TOKEN = form("hexadecimal", r"[0-9a-fA-F]{8}", 8)
ANY = form("text", r"[^\x00]*", 65536)
FILE_NAME = form("file_name", r"(?!.*\.\.)(?!\.$)[\w\-.@+=,:;!()\[\]{}~#$&'^ ]+", 200, re.ASCII)
USER_NAME = form("names", r"[\w\-.%]{4,64}", 64, re.ASCII)
ROLE_NAME = form("names", r"[\w\-.%]{1,64}", 64, re.ASCII)


def format_timestamp(at: float) -> str | None:
    """Format seconds since 1970 as `2026-03-01T08:15:30+00:00`; None for 0."""
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%S+00:00") if at else None
