"""Parses the element `<product>`, which maps the decoded fields of one product to normalized ones. Pure.

    <product name="door">
      <when decoder="json">box, result</when>
      <map to="source.ip">peer.address, src</map>
      <set field="event.outcome" if="result=refused|locked">failure</set>
      <sigma source="door/access" if="box, result">SourceIp=peer.address|src</sigma>
    </product>

Source: docs/normalization.md.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from functools import cache
from typing import NamedTuple

from garrison.analysis.fault_report import DiagnosticReport, printable_excerpt
from garrison.analysis.rules.conditions import Field, name_field
from garrison.analysis.syntax import RuleElementNode, read_elements
from garrison.core.ecs import CATEGORY_GROUPS, FIELDS, OUTCOME_GROUPS, suggest_field
from garrison.core.errors import Diagnostic
from garrison.ruleset import PRODUCTS

MAX_WRAPPERS = 8
"""Each wrapper repeats all names of its product."""

_ATTRIBUTES = {
    "description": (),
    "wrapper": (),
    "time_zone": (),
    "when": ("decoder",),
    "map": ("to", "if"),
    "set": ("field", "if"),
    "sigma": ("source", "if", "complete"),
}
_COMPLETIONS = ("command_line", "dns_client", "sign_in", "workspace_log", "workspace_report")
_CHOICES = {"event.category": CATEGORY_GROUPS, "event.outcome": OUTCOME_GROUPS}


class FieldTest(NamedTuple):
    """Holds if one of the `fields` has one of the `values` in any letter case. Without values, any value will do."""

    fields: tuple[Field, ...]
    values: tuple[bytes, ...]


class Selector(NamedTuple):
    """One `<when>`: the events of this decoder that pass all tests belong to the product."""

    decoder: bytes
    tests: tuple[FieldTest, ...]


class FieldMapping(NamedTuple):
    """One `<map>` with its `sources`, or one `<set>` with its `constant`."""

    target: str
    tests: tuple[FieldTest, ...]
    sources: tuple[Field, ...]
    constant: bytes | None


class SigmaFormat(NamedTuple):
    """One `<sigma>`: a JSON log with all `marks` belongs to these log sources.

    A mark is a member with its allowed values, if any. Each of the `names` is Sigma's name with a dotted member.
    """

    sources: tuple[str, ...]
    marks: tuple[tuple[bytes, tuple[bytes, ...]], ...]
    names: tuple[tuple[bytes, bytes], ...]
    completion: str | None


class Product(NamedTuple):
    """One `<product>`. `utc_offset_s` holds for its times without a zone; None means the node's zone."""

    name: bytes
    selectors: tuple[Selector, ...]
    mappings: tuple[FieldMapping, ...]
    utc_offset_s: int | None
    sigma: tuple[SigmaFormat, ...]
    description: str
    path: str
    line: int


def parse_product(element: RuleElementNode, report: DiagnosticReport) -> Product:
    """Return the product. It is unusable if `report` has gained an error."""
    name = element.get_attribute("name") or b""
    if not re.fullmatch(rb"[a-z][a-z0-9_.-]{0,63}", name):
        report.error(
            element.spot, "a product needs a name in lower case", 'write <product name="maker.product">'
        )
    report.about = f"product {printable_excerpt(name)}"
    children = [child for child in element.children if _has_known_words(child, report)]
    by_name = {word: [child for child in children if child.name == word] for word in _ATTRIBUTES}
    wrappers = [wrapper for child in by_name["wrapper"] for wrapper in _split(child.text, b",")]
    if len(wrappers) > MAX_WRAPPERS:
        report.error(element.spot, f"it has more than {MAX_WRAPPERS} wrappers")
    if not by_name["when"] and (by_name["map"] or by_name["set"] or not by_name["sigma"]):
        report.error(element.spot, "it names no events", 'add <when decoder="NAME" />')
    reader = _ElementReader([*(wrapper + b"." for wrapper in wrappers[:MAX_WRAPPERS]), b""], report)
    product = Product(
        name=name,
        selectors=tuple(map(reader.read_selector, by_name["when"])),
        mappings=tuple(reader.read_mapping(child) for child in children if child.name in ("map", "set")),
        utc_offset_s=next(map(reader.read_offset_s, by_name["time_zone"]), None),
        sigma=tuple(map(reader.read_sigma, by_name["sigma"])),
        description=" ".join(child.text.decode(errors="replace") for child in by_name["description"]),
        path=report.path,
        line=element.line,
    )
    report.about = ""
    return product


@cache
def list_starter_products() -> list[Product]:
    """Return the shipped mappings, in the order of their precedence."""
    products = []
    for path, text in PRODUCTS.items():
        report = DiagnosticReport(path)
        products += [parse_product(element, report) for element in read_elements(text, path)]
        assert not report.faults, report.faults
    return products


def check_site_products(products: Iterable[Product], decoder_names: Collection[bytes]) -> list[Diagnostic]:
    """Return an error for each unknown decoder, and for each name that an earlier product has."""
    errors, first_by_name = [], dict[bytes, Product]()
    for product in products:
        problems = [
            (f"decoder {printable_excerpt(decoder)!r} is unknown", "use the exact name of a loaded decoder")
            for decoder, _ in product.selectors
            if decoder not in decoder_names
        ]
        if (first := first_by_name.setdefault(product.name, product)) is not product:
            problems.append(("defined twice", f"it is defined at {first.path}:{first.line}"))
        errors += [
            Diagnostic(
                path=product.path,
                line=product.line,
                found=f"product {product.name.decode()}: {problem}",
                expected=remedy,
            )
            for problem, remedy in problems
        ]
    return errors


def _split(text: bytes, separator: bytes) -> list[bytes]:
    return [part.strip() for part in text.split(separator)] if text.strip() else []


def _has_known_words(element: RuleElementNode, report: DiagnosticReport) -> bool:
    if element.name not in _ATTRIBUTES or element.children:
        unknown = element.children[0] if element.name in _ATTRIBUTES else element
        report.error(
            unknown.spot,
            f"unexpected element <{printable_excerpt(unknown.name)}>",
            f"a product has only {', '.join(_ATTRIBUTES)}",
        )
        return False
    allowed = _ATTRIBUTES[element.name]
    unknown_names = [name for name, _ in element.attributes if name not in allowed]
    for name in unknown_names:
        report.error(
            element.spot,
            f"unknown attribute {printable_excerpt(name)!r}",
            f"<{element.name}> takes {' and '.join(allowed) or 'none'}",
        )
    return not unknown_names


class _ElementReader:
    def __init__(self, prefixes: Sequence[bytes], report: DiagnosticReport) -> None:
        self._prefixes, self._report = prefixes, report

    def read_selector(self, element: RuleElementNode) -> Selector:
        return Selector(element.get_attribute("decoder") or b"", self._read_tests(element, element.text))

    def read_mapping(self, element: RuleElementNode) -> FieldMapping:
        target = (element.get_attribute(_ATTRIBUTES[element.name][0]) or b"").decode(errors="replace")
        tests, text = self._read_tests(element, element.get_attribute("if") or b""), element.text.strip()
        if target not in FIELDS:
            self._report.error(
                element.spot, f"{printable_excerpt(target)!r} is no normalized field", suggest_field(target)
            )
        elif target in _CHOICES and (element.name == "map" or text.decode("latin-1") not in _CHOICES[target]):
            self._report.error(
                element.spot,
                f"{target} has fixed values",
                f"use <set> with one of {', '.join(_CHOICES[target])}",
            )
        elif not text:
            self._report.error(element.spot, f"<{element.name}> is empty")
        if element.name == "set":
            return FieldMapping(target, tests, (), text)
        sources = (field for name in _split(text, b",") for field in self._list_fields(element, name))
        return FieldMapping(target, tests, tuple(sources), None)

    def read_offset_s(self, element: RuleElementNode) -> int | None:
        if match := re.fullmatch(rb"([+-])(0\d|1[0-4]):([0-5]\d)", element.text.strip()):
            return int(match[1] + b"60") * (60 * int(match[2]) + int(match[3]))
        self._report.error(element.spot, "the time zone is no offset from UTC", "write it as +08:00")
        return None

    def read_sigma(self, element: RuleElementNode) -> SigmaFormat:
        sources = [name.decode("latin-1") for name in _split(element.get_attribute("source") or b"", b",")]
        marks = self._read_pairs(element, element.get_attribute("if") or b"")
        names = self._read_pairs(element, element.text)
        completion = (element.get_attribute("complete") or b"").decode("latin-1")
        if not sources or not all(re.fullmatch(r"(?!decoder/)[a-z0-9_./-]{1,100}", name) for name in sources):
            self._report.error(
                element.spot, "<sigma> needs a log source in lower case", 'write source="product/service"'
            )
        if not marks or not all(name for name, _ in marks):
            self._report.error(element.spot, "<sigma> names no logs", 'add if="member, member=value"')
        if not all(name and members for name, members in names):
            self._report.error(element.spot, "a field of <sigma> has no member", "write Field=member|member")
        if completion and completion not in _COMPLETIONS:
            self._report.error(
                element.spot, "the completion is unknown", f"use one of {', '.join(_COMPLETIONS)}"
            )
        pairs = tuple((name, member) for name, members in names for member in members)
        return SigmaFormat(tuple(sources), marks, pairs, completion or None)

    def _read_tests(self, element: RuleElementNode, text: bytes) -> tuple[FieldTest, ...]:
        return tuple(
            FieldTest(self._list_fields(element, name), values)
            for name, values in self._read_pairs(element, text)
        )

    def _read_pairs(
        self, element: RuleElementNode, text: bytes
    ) -> tuple[tuple[bytes, tuple[bytes, ...]], ...]:
        tests = []
        for name, sign, values in (test.partition(b"=") for test in _split(text, b",")):
            if sign and (not values or values.startswith(b"=") or name.endswith((b"!", b"<", b">", b"~"))):
                self._report.error(
                    element.spot, "a test has an unknown form", "write name, or name=value|value"
                )
            tests.append((name.strip(), tuple(_split(values, b"|"))))
        return tuple(tests)

    def _list_fields(self, element: RuleElementNode, name: bytes) -> tuple[Field, ...]:
        if not name or name_field(name).kind == "ecs":
            self._report.error(element.spot, f"{printable_excerpt(name)!r} is no decoded field")
        # Here `hostname` and `location` are the log's own fields, which many products have.
        return tuple(
            Field("plain", full)
            if full in (b"hostname", b"location", b"log")
            else name_field(full, is_plain=True)
            for full in (prefix + name for prefix in self._prefixes)
        )
