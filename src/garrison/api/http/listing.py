"""Searches, sorts, selects and pages a list. Pure.

    found = arranged(items, options, shape)        # -> ListPage(items, total)

Only the items of the page become JSON objects. Before that, single fields are read from the items as they are. An
`ItemTable` has faster ways of its own. Source: docs/protocol/http-api.md 1.6.
"""

from __future__ import annotations

from abc import abstractmethod
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from itertools import compress
from operator import not_
from typing import Any, Generic, TypeVar

from garrison.api.http.errors import failure
from garrison.query import list_filter
from garrison.query.checks import FieldKind, parse_number, parse_version
from garrison.query.evaluator import make_item_predicate, make_value_predicate
from garrison.query.list_filter import Fields
from garrison.query.syntax import ARRAY_LIST, DATABASE_LIST, AndCondition, Clause, Condition, Dialect

T = TypeVar("T")
V = TypeVar("V")

DEFAULT_LIMIT = 500
MAX_LIMIT = 100_000
"""The largest `limit`, with which programs for 4.x ask for all agents at once."""

MAX_OFFSET = 1 << 63
"""Database lists of 4.x refuse offsets beyond a signed 64-bit number."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ListOptions:
    """The options of a list call; the defaults are those of the API."""

    offset: int = 0
    limit: int = DEFAULT_LIMIT
    sort: str = ""
    search: str = ""
    select: tuple[str, ...] = ()
    q: str = ""
    distinct: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class ListShape(Generic[T]):
    """The description of a list's items. `read` returns a field of an item, `build` the JSON object.

    `select` always keeps the field `ident`; `order` is the default sort. Items of a database list come in the order
    of their `ident`.
    """

    fields: Fields
    read: Callable[[T, str], Any]
    build: Callable[[T], dict[str, Any]]
    ident: str = ""
    order: str = ""
    is_database: bool = False
    holds: Callable[[T, str], bool] | None = None
    """True when some field of an item contains a text in lower case. None: all fields are searched."""

    getter: Callable[[str], Callable[[T], Any]] | None = None
    """A faster way than `read` to get a field for comparisons."""

    @property
    def dialect(self) -> Dialect:
        """The dialect of the list's queries."""
        return DATABASE_LIST if self.is_database else ARRAY_LIST

    def get(self, name: str) -> Callable[[T], Any]:
        """The function that reads a field for comparisons."""
        return self.getter(name) if self.getter is not None else lambda item: self.read(item, name)


class ValueCache(dict[Hashable, V]):
    """Results of `compute` by value; each value is computed once."""

    def __init__(self, compute: Callable[[Any], V]) -> None:
        super().__init__()
        self._compute = compute

    def __missing__(self, value: Hashable) -> V:
        computed = self[value] = self._compute(value)
        return computed


class ItemTable(Sequence[T]):
    """Many items that can be filtered and sorted by a field all at once."""

    @abstractmethod
    def pick(self, chosen: Iterable[object]) -> ItemTable[T]:
        """The items for which `chosen` is true."""

    @abstractmethod
    def where(self, name: str, test: Callable[[Any], bool]) -> ItemTable[T]:
        """The items whose field passes the test."""

    @abstractmethod
    def holding(self, wanted: str) -> Iterable[bool]:
        """For each item, whether some field contains the text, which is in lower case."""

    @abstractmethod
    def by(self, name: str, *, is_down: bool) -> ItemTable[T]:
        """The items sorted by a field; equal ones keep their order."""


@dataclass(frozen=True, slots=True)
class ListPage:
    """The items of one page, and the total number."""

    items: list[dict[str, Any]] = field(default_factory=list)
    total: int = 0


def get_dotted_value(item: Any, name: str) -> Any:
    """The value of `a.b` in nested objects; None when it is absent."""
    for part in name.split("."):
        if not isinstance(item, dict):
            return None
        item = item.get(part)
    return item


class OpenFields(dict[str, FieldKind]):
    """Fields of which some hold objects with any members: `details` allows `details.if_sid` too."""

    def __init__(self, fields: Fields, objects: Iterable[str]) -> None:
        super().__init__(fields)
        self._objects = tuple(f"{name}." for name in objects)

    def __contains__(self, name: object) -> bool:
        return super().__contains__(name) or (isinstance(name, str) and name.startswith(self._objects))

    def __missing__(self, name: str) -> FieldKind:
        if name in self:
            return FieldKind.TEXT
        raise KeyError(name)


def build_list_shape(
    fields: Iterable[str],
    *,
    ident: str = "",
    order: str = "",
    numbers: Iterable[str] = (),
    objects: Iterable[str] = (),
) -> ListShape[Any]:
    """The description of an array list of plain objects. `objects` names the fields that hold objects with any
    members."""
    kinds = OpenFields(
        dict.fromkeys([*fields, *objects], FieldKind.TEXT) | dict.fromkeys(numbers, FieldKind.NUMBER), objects
    )
    return ListShape(fields=kinds, read=get_dotted_value, build=lambda item: item, ident=ident, order=order)


def build_list_page(items: Sequence[T], options: ListOptions, shape: ListShape[T], at: datetime) -> ListPage:
    """The requested page. Errors 1403, 1407 to 1409, 1412, 1724, 2003."""
    if options.offset >= MAX_OFFSET and shape.is_database:
        raise failure(2003, "the offset is out of range")
    matches: Sequence[T] = filter_by_query_and_search(items, options, shape, at)
    order = options.sort or shape.order
    if order:
        matches = _sort_items(matches, order, shape, is_given=bool(options.sort))
    if options.distinct:
        rows = distinct(_select_fields(shape.build(item), options, shape) for item in matches)
        return ListPage(rows[options.offset : options.offset + options.limit], len(rows))
    cut = matches[options.offset : options.offset + options.limit]
    check_select(options.select, shape.fields)
    return ListPage([_select_fields(shape.build(item), options, shape) for item in cut], len(matches))


def filter_by_query_and_search(
    items: Sequence[T], options: ListOptions, shape: ListShape[T], at: datetime
) -> Sequence[T]:
    """The items that match `q` and `search`."""
    if options.q:
        node = list_filter.parse(options.q, shape.dialect)
        for part in node.parts if isinstance(node, AndCondition) else (node,):
            items = _filter_by_query_node(items, part, shape, at)
    if options.search:
        items = search_items(items, options.search, shape)
    return items


def _filter_by_query_node(
    items: Sequence[T], node: Condition, shape: ListShape[T], at: datetime
) -> Sequence[T]:
    """The items that match the node of the query."""
    if (rows := _rows_by_number(items, node, shape)) is not None:
        return rows
    check_of = list_filter.make_clause_compiler(shape.fields, shape.dialect, at)
    if isinstance(node, Clause):
        return filter_by_field(items, node.field, make_value_predicate(check_of(node)), shape)
    return filter_items(items, map(make_item_predicate(node, check_of, shape.get), items))


def filter_by_field(
    items: Sequence[T], name: str, test: Callable[[Any], bool], shape: ListShape[T]
) -> Sequence[T]:
    """The items whose field passes the test."""
    if isinstance(items, ItemTable):
        return items.where(name, test)
    return filter_items(items, map(test, map(shape.get(name), items)))


def filter_items(items: Sequence[T], chosen: Iterable[object]) -> Sequence[T]:
    """The items for which `chosen` is true."""
    return items.pick(chosen) if isinstance(items, ItemTable) else list(compress(items, chosen))


def _rows_by_number(items: Sequence[T], node: Condition, shape: ListShape[T]) -> Sequence[T] | None:
    """Fast path for comparisons with the number by which the items are ordered; None for any other node."""
    if not shape.is_database or not isinstance(node, Clause) or node.field != shape.ident:
        return None
    wanted = parse_number(node.value)
    if (
        wanted is None
        or node.op not in ("=", "!=", "<", ">")
        or shape.fields[node.field] is not FieldKind.NUMBER
    ):
        return None

    def number(item: T) -> float:
        return float(shape.read(item, shape.ident))

    first, last = bisect_left(items, wanted, key=number), bisect_right(items, wanted, key=number)
    match node.op:
        case "=":
            return items[first:last]
        case "<":
            return items[:first]
        case ">":
            return items[last:]
    return (
        filter_items(items, (not first <= place < last for place in range(len(items))))
        if first
        else items[last:]
    )


def search_items(items: Sequence[T], search: str, shape: ListShape[T]) -> Sequence[T]:
    """The items that contain the text in some field; with a leading `-` the items that do not."""
    is_negated = search.startswith("-")
    wanted = (search[1:] if is_negated else search).lower()
    holding = (
        items.holding(wanted) if isinstance(items, ItemTable) else _match_text_per_item(items, wanted, shape)
    )
    return filter_items(items, map(not_, holding) if is_negated else holding)


def _match_text_per_item(items: Sequence[T], wanted: str, shape: ListShape[T]) -> Iterable[bool]:
    if (holds := shape.holds) is not None:
        return (holds(item, wanted) for item in items)
    return (any(_contains_text(shape.read(item, name), wanted) for name in shape.fields) for item in items)


def _contains_text(value: Any, wanted: str) -> bool:
    if isinstance(value, list | tuple):
        return any(_contains_text(element, wanted) for element in value)
    if isinstance(value, dict):
        return any(_contains_text(element, wanted) for element in value.values())
    return value is not None and wanted in str(value).lower()


def parse_sort_fields(order: str, fields: Fields, default: str) -> list[str]:
    """The names in `[+|-]field,field`; error 1403."""
    wanted = order.lstrip("+- ") or default.lstrip("+-")  # a sign alone sorts by the default field
    names = [name.strip() for name in wanted.split(",")]
    for name in names:
        if name not in fields:
            known = ", ".join(sorted(fields))
            raise failure(1403, f"the list cannot be sorted by '{name[:60]}'; it has {known}")
    return names


def _sort_items(items: Sequence[T], order: str, shape: ListShape[T], *, is_given: bool) -> Sequence[T]:
    is_down = order.startswith("-")
    default = shape.order or shape.ident or next(iter(shape.fields))
    names = parse_sort_fields(order, shape.fields, default)
    if not is_given and order == shape.order and shape.is_database:
        return items
    for name in reversed(names):
        if isinstance(items, ItemTable):
            items = items.by(name, is_down=is_down)
        else:
            values = list(map(shape.get(name), items))
            items = [items[place] for place in sort_indexes(values, shape.fields[name], is_down=is_down)]
    return items


def sort_indexes(values: Sequence[Any], kind: FieldKind, *, is_down: bool = False) -> list[int]:
    """The indexes of the values in the order of `_build_sort_key`; equal ones keep their order."""
    return sorted(range(len(values)), key=_build_fast_sort_keys(values, kind).__getitem__, reverse=is_down)


def _build_fast_sort_keys(values: Sequence[Any], kind: FieldKind) -> Sequence[Any]:
    """For each value, a key that sorts as `_build_sort_key` does but compares faster."""
    types = set(map(type, values))
    if types <= {int, float}:
        return values
    if types == {str} and kind is FieldKind.TEXT:
        return list(map(str.lower, values))
    try:
        keys = {value: _build_sort_key(value, kind) for value in set(values)}
    except TypeError:  # a list of several values
        return [_build_sort_key(value, kind) for value in values]
    ranks = {key: rank for rank, key in enumerate(sorted(set(keys.values())))}
    return list(map({value: ranks[key] for value, key in keys.items()}.__getitem__, values))


def _build_sort_key(value: Any, kind: FieldKind) -> tuple[int, float, str, tuple[int, ...]]:
    """A key that compares with every other one: None first, numbers by value, then text in any letter case."""
    if value is None:
        return (0, 0.0, "", ())
    if kind is FieldKind.VERSION and (parts := parse_version(str(value))) is not None:
        return (1, 0.0, "", parts)
    if isinstance(value, bool | int | float):
        return (1, float(value), "", ())
    text = ",".join(map(str, value)) if isinstance(value, list | tuple) else str(value)
    number = parse_number(text) if kind is FieldKind.NUMBER else None
    return (1, number, "", ()) if number is not None else (2, 0.0, text.lower(), ())


def check_select(select: Iterable[str], fields: Fields) -> None:
    """Error 1724 unless each name is a field or an object of fields."""
    for name in select:
        if name not in fields and not any(known.startswith(f"{name}.") for known in fields):
            known = ", ".join(sorted(fields))
            raise failure(1724, f"the list has no field '{name[:60]}' to select; it has {known}")


def _select_fields(item: dict[str, Any], options: ListOptions, shape: ListShape[T]) -> dict[str, Any]:
    if not options.select:
        return item
    check_select(options.select, shape.fields)
    names = options.select if options.distinct or not shape.ident else (shape.ident, *options.select)
    selection: dict[str, Any] = {}
    for name in names:
        value = get_dotted_value(item, name)
        if value is not None:
            _set_member(selection, name.split("."), value)
    return selection


def _set_member(target: dict[str, Any], way: list[str], value: Any) -> None:
    for part in way[:-1]:
        target = target.setdefault(part, {})
    target[way[-1]] = value


def distinct(rows: Iterable[dict[str, Any]]) -> list[dict[str, Any]]:
    """Each row once, in the order of first appearance."""
    seen: set[str] = set()
    unique_rows = []
    for row in rows:
        key = repr(row)
        if key not in seen:
            seen.add(key)
            unique_rows.append(row)
    return unique_rows
