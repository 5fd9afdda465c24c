"""The rules of CONTRIBUTING.md on sizes, names, sentences and numbers, held against the code."""

from __future__ import annotations

import ast
import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
SOURCE = ROOT / "src/garrison"

CLAUSE_AS_SUBJECT = re.compile(
    r"(?:\A|[.!?]\s+|\n\n\s*|\* )(?:What|Who|Whoever|Whatever|Those|So many|So long|Of) .*"
)
LIMIT = re.compile(r"_?(?:(?:MAX|MIN)_[A-Z0-9_]+|[A-Z0-9_]+_M?S)")


@cache
def modules() -> dict[str, ast.Module]:
    return {
        str(path.relative_to(SOURCE)): ast.parse(path.read_bytes()) for path in sorted(SOURCE.rglob("*.py"))
    }


def statements(body: list[ast.stmt]) -> Iterator[ast.stmt]:
    """The statements of a module, its classes and its functions."""
    for each in body:
        yield each
        yield from statements(getattr(each, "body", []))


def classes() -> Iterator[tuple[str, ast.ClassDef]]:
    for place, tree in modules().items():
        yield from ((place, each) for each in statements(tree.body) if isinstance(each, ast.ClassDef))


def docstring(statement: ast.stmt) -> str:
    match statement:
        case ast.Expr(value=ast.Constant(value=str(text))):
            return text
    return ""


def limits_without_reason(tree: ast.Module) -> Iterator[str]:
    """Limits and times that are written as numbers. One docstring covers the constants on the lines right above it."""
    covered_line = 0
    for statement in reversed(tree.body):
        if docstring(statement) or statement.end_lineno == covered_line:
            covered_line = statement.lineno - 1
        elif isinstance(statement, ast.Assign | ast.AnnAssign) and statement.value is not None:
            names = [each for each in ast.walk(statement) if isinstance(each, ast.Name)]
            limits = [
                each.id for each in names if isinstance(each.ctx, ast.Store) and LIMIT.fullmatch(each.id)
            ]
            if limits and re.fullmatch(r"[0-9 .,()*<+e-]+", ast.unparse(statement.value)):
                yield from limits


def test_no_folder_of_code_has_more_than_20_files() -> None:
    files = [path for top in (SOURCE, ROOT / "tests") for path in top.rglob("*")]
    counts = Counter(path.parent for path in files if path.suffix in {".py", ".html", ".js", ".css"})
    assert not {str(folder): count for folder, count in counts.items() if count > 20}


def test_no_class_has_more_than_300_lines_or_25_methods() -> None:
    wrong = []
    for place, each in classes():
        lines = each.end_lineno - each.lineno + 1
        methods = sum(isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef) for member in each.body)
        if lines > 300 or methods > 25:
            wrong.append(f"{place}: {each.name} has {lines} lines and {methods} methods")
    assert not wrong, "\n".join(wrong)


def test_a_class_name_stands_in_one_file() -> None:
    places = defaultdict(list)
    for place, each in classes():
        places[each.name].append(place)
    wrong = [f"{name}: {', '.join(found)}" for name, found in places.items() if len(found) > 1]
    assert not wrong, "\n".join(wrong)


def test_no_sentence_of_a_docstring_has_a_clause_as_its_subject() -> None:
    wrong = [
        f"{place}:{each.lineno}: {found[0]}"
        for place, tree in modules().items()
        for each in statements(tree.body)
        if (found := CLAUSE_AS_SUBJECT.search(docstring(each)))
    ]
    assert not wrong, "\n".join(wrong)


def test_each_limit_and_time_has_a_docstring_for_its_reason() -> None:
    sample = 'MAX_A = 1\nB_S = 2.0\n"""Reason."""\nMAX_C = 1 << 20\n\nD_S = B_S'
    assert list(limits_without_reason(ast.parse(sample))) == ["MAX_C"]
    wrong = [f"{place}: {name}" for place, tree in modules().items() for name in limits_without_reason(tree)]
    assert not wrong, "\n".join(wrong)
