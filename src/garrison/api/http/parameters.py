"""Parameters of a call, declared as data and checked in one place. Pure.

An undeclared name is refused. A list is one value with commas or a repeated name. A value of the wrong form is an
error without a number. Source: docs/protocol/http-api.md 1.5, 1.6, 1.8.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from garrison.api.http import formats
from garrison.api.http.errors import malformed_request_error
from garrison.api.http.formats import ValueFormat
from garrison.api.http.listing import DEFAULT_LIMIT, MAX_LIMIT, ListOptions

LOWERED = frozenset("component configuration hash requirement status type section tag level resource".split())
"""Names that are accepted in any letter case, as their values are."""

MAX_ITEMS = 100_000
"""Items of a list."""

MAX_VALUE = 1 << 20
"""Characters of a value."""


Values = Mapping[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class Parameter:
    """One parameter. Without `form` it is a number (`minimum` to `maximum`) or, with `is_flag`, true or false."""

    name: str
    form: ValueFormat | None = None
    required: bool = False
    default: Any = None
    is_list: bool = False
    is_flag: bool = False
    minimum: int = 0
    maximum: int = 1 << 62
    choices: tuple[str, ...] = ()
    documented: ValueFormat | None = None
    """The documented format, when the API accepts more than it documents."""

    about: str = ""

    def value(self, text: str) -> Any:
        """Parse `text`; an `ApiError` that names the value and the form when it is not valid."""
        if self.is_list:
            parts = _split_at_commas(text) if text else []
            if not parts or len(parts) > MAX_ITEMS:
                raise malformed_request_error(f"{self.name}: an empty or too long list")
            return tuple(self._parse_single_value(part) for part in parts)
        return self._parse_single_value(text)

    def _parse_single_value(self, text: str) -> Any:
        if self.is_flag:
            if text.lower() not in ("true", "false"):
                raise malformed_request_error(f"{self.name}: '{text[:60]}' is neither true nor false")
            return text.lower() == "true"
        if self.choices:
            if text not in self.choices:
                raise malformed_request_error(
                    f"{self.name}: '{text[:60]}' is not one of {', '.join(self.choices)}"
                )
            return text
        if self.form is not None:
            if not self.form.fits(text):
                raise malformed_request_error(
                    f"{self.name}: '{text[:60]}' is not of the form '{self.form.name}'"
                )
            return text
        return self._parse_number(text)

    def _parse_number(self, text: str) -> int:
        if not text.isascii() or not text.lstrip("-").isdigit() or len(text) > 40:
            raise malformed_request_error(f"{self.name}: '{text[:60]}' is no number")
        number = int(text)
        if not self.minimum <= number <= self.maximum:
            raise malformed_request_error(
                f"{self.name}: {text[:40]} is not between {self.minimum} and {self.maximum}"
            )
        return number

    def schema(self) -> dict[str, Any]:
        """The parameter's type as an OpenAPI schema."""
        one: dict[str, Any] = {"type": "integer", "minimum": self.minimum, "maximum": self.maximum}
        if self.is_flag:
            one = {"type": "boolean"}
        elif self.choices:
            one = {"type": "string", "enum": list(self.choices)}
        elif self.form is not None:
            one = (self.documented or self.form).schema(is_item=self.is_list)
        if self.is_list:
            return {"type": "array", "items": one, "minItems": 1}
        if self.default is None or (self.form is not None and not self.form.fits(self.default)):
            return one  # no valid value means the same as leaving the parameter out
        return {**one, "default": self.default}


def _split_at_commas(text: str) -> list[str]:
    """Split at commas. One client sends the text of a Python list, which the form then refuses."""
    return text.split(",")


def flag_parameter(name: str, default: bool = False, about: str = "") -> Parameter:
    """A parameter that is true or false."""
    return Parameter(name=name, is_flag=True, default=default, about=about)


PRETTY = flag_parameter("pretty", about="indent the answer")
WAIT = flag_parameter("wait_for_complete", about="no time limit for the call")
OFFSET = Parameter(name="offset", default=0, maximum=10**30, about="the first item")
LIMIT = Parameter(name="limit", default=DEFAULT_LIMIT, minimum=1, maximum=MAX_LIMIT, about="items of a page")
SORT = Parameter(name="sort", form=formats.SORT, default="", about="[+|-]field,field")
SEARCH = Parameter(
    name="search", form=formats.SEARCH, default="", about="text in any field; -text: without it"
)
SELECT = Parameter(name="select", form=formats.FIELD, is_list=True, default=(), about="only these fields")
Q = Parameter(
    name="q",
    form=formats.QUERY,
    documented=formats.QUERY_TOLD,
    default="",
    about="a query: field op value, ';' and, ',' or",
)
DISTINCT = flag_parameter("distinct", about="each item once")

LIST = (OFFSET, LIMIT, SORT, SEARCH, SELECT, Q, DISTINCT)


def list_parameters(without: str = "", *, maximum: int = MAX_LIMIT) -> tuple[Parameter, ...]:
    """The parameters of a list call, except those named in `without`."""
    left_out = set(without.split())
    limit = Parameter(
        name="limit", default=min(DEFAULT_LIMIT, maximum), minimum=1, maximum=maximum, about=LIMIT.about
    )
    return tuple(
        limit if parameter is LIMIT else parameter for parameter in LIST if parameter.name not in left_out
    )


def parse_list_options(values: Values) -> ListOptions:
    """The options of a list call."""
    return ListOptions(
        **{parameter.name: values[parameter.name] for parameter in LIST if parameter.name in values}
    )


def parse_query_parameters(
    declared: Sequence[Parameter], pairs: Iterable[tuple[str, str]], lenient: frozenset[str] = frozenset()
) -> dict[str, Any]:
    """All declared parameters with their values or defaults. `lenient` may hold `unknown-query` and `list-repr`."""
    known = {parameter.name: parameter for parameter in declared}
    given: dict[str, list[str]] = {}
    for name, value in pairs:
        lowered = name.lower()
        if lowered in LOWERED and lowered in known:
            name, value = lowered, value.lower()
        if name not in known:
            if "unknown-query" in lenient:
                continue
            raise malformed_request_error(
                f"the parameter '{name[:60]}' is not known here{_format_known_names(known)}"
            )
        given.setdefault(name, []).append(_normalize_python_list(value) if "list-repr" in lenient else value)
    return {name: _parse_parameter(parameter, given.get(name, [])) for name, parameter in known.items()}


def _format_known_names(known: Mapping[str, Parameter]) -> str:
    return f"; known are {', '.join(sorted(known))}" if known else ""


def _parse_parameter(declared: Parameter, texts: list[str]) -> Any:
    if not texts:
        if declared.required:
            raise malformed_request_error(f"the parameter '{declared.name}' is missing")
        return declared.default
    if not declared.is_list:
        texts = list(dict.fromkeys(texts))  # the same value twice is accepted once
    if len(texts) > 1 and not declared.is_list:
        raise malformed_request_error(f"the parameter '{declared.name}' is given with several values")
    text = ",".join(texts)
    if len(text) > MAX_VALUE or "\0" in text:
        raise malformed_request_error(f"{declared.name}: the value is too long, or holds a zero byte")
    return declared.value(text)


def _normalize_python_list(text: str) -> str:
    """Convert `['001', '002']` to `001,002`."""
    if text.startswith("[") and text.endswith("]"):
        return ",".join(part.strip(" '\"") for part in text[1:-1].split(","))
    return text


def parse_path_parameters(declared: Sequence[Parameter], found: Mapping[str, str]) -> dict[str, Any]:
    """Parse the values in the path."""
    values = {}
    for parameter in declared:
        text = found[parameter.name]
        values[parameter.name] = parameter.value(text.lower() if parameter.name in LOWERED else text)
    return values


# -- bodies -----------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class BodyMember:
    """One member of a JSON body. `kind` is `string`, `integer`, `boolean`, `object` or `strings`.

    `maximum` is the largest length of a text, also of each item, or the highest number. An object without `members`
    takes any members.
    """

    name: str
    kind: str = "string"
    form: ValueFormat | None = None
    required: bool = False
    minimum: int = 0
    maximum: int = 65536
    min_items: int = 0
    max_items: int = 1000
    choices: tuple[str, ...] = ()
    documented: ValueFormat | None = None
    """The documented format, as for a parameter."""

    members: tuple[BodyMember, ...] = ()


_TYPES: dict[str, type] = {"string": str, "integer": int, "boolean": bool, "object": dict, "strings": list}


def parse_body(members: Sequence[BodyMember], body: Any, *, is_open: bool = False) -> dict[str, Any]:
    """Check a JSON body and return its declared members. `is_open` allows others."""
    if not isinstance(body, dict):
        raise malformed_request_error("the body must be an object")
    known = {member.name: member for member in members}
    if not is_open and (unknown := sorted(set(body) - set(known))):
        raise malformed_request_error(
            f"the member '{unknown[0][:60]}' of the body is not known; known are {', '.join(known)}"
        )
    for member in members:
        if member.required and member.name not in body:
            raise malformed_request_error(f"the member '{member.name}' of the body is missing")
    return {name: _validate_member(known[name], value) for name, value in body.items() if name in known}


def _validate_member(member: BodyMember, value: Any) -> Any:
    kind = _TYPES[member.kind]
    is_right = isinstance(value, kind) and not (kind is int and isinstance(value, bool))
    if not is_right:
        raise malformed_request_error(f"the member '{member.name}' of the body must be of type {member.kind}")
    if kind is list:
        if len(value) < member.min_items:
            raise malformed_request_error(f"{member.name}: {len(value)} are fewer than {member.min_items}")
        if len(value) > member.max_items:
            raise malformed_request_error(f"{member.name}: {len(value)} are more than {member.max_items}")
        one = replace(member, kind="string")
        return [_validate_member(one, element) for element in value]
    if kind is dict and member.members:
        return parse_body(member.members, value)
    if kind is int and not member.minimum <= value <= member.maximum:
        raise malformed_request_error(
            f"{member.name}: {value} is not between {member.minimum} and {member.maximum}"
        )
    if isinstance(value, str):
        if member.choices and value not in member.choices:
            raise malformed_request_error(
                f"{member.name}: '{value[:60]}' is not one of {', '.join(member.choices)}"
            )
        if len(value) > member.maximum or (member.form is not None and not member.form.fits(value)):
            name = member.form.name if member.form is not None else "text"
            raise malformed_request_error(
                f"{member.name}: '{value[:60]}' is not of the form '{name}', at most {member.maximum} long"
            )
    return value


def decode_file_content(text: str) -> bytes:
    """The bytes of a file in a JSON body; U+DC80 to U+DCFF stand for single bytes. Error 400 for other surrogates."""
    try:
        return text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError as error:
        raise malformed_request_error(
            f"character {error.start + 1} of the file is half of a surrogate pair"
        ) from None
