"""Checks the structure of the code: the import contracts of pyproject.toml, cycles, purity, and text that becomes code."""

from __future__ import annotations

import ast
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from graphlib import TopologicalSorter
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[1] / "src/garrison"

IMPURE = {"socket", "asyncio", "subprocess", "ssl", "threading", "random", "secrets", "selectors", "uvloop"}
"""A module whose docstring says "Pure" must not import these."""

FORBIDDEN = {"pickle", "marshal", "shelve", "dill", "importlib", "runpy"}
"""Nothing that a peer sends becomes code (security classes T1)."""


SHELLS = {"create_subprocess_shell", "system", "popen", "getoutput", "getstatusoutput"}
"""Programs get their arguments as a list (security classes T13)."""

BY_NAME = {
    "getattr",
    "setattr",
    "delattr",
    "hasattr",
    "attrgetter",
    "methodcaller",
    "globals",
    "vars",
    "locals",
}

REVIEWED = {
    "analysis/sigma/conditions.py": "_build_test_row",
    "analysis/trace.py": "_read_decoder",
    "analysis/rules/tree.py": "_overwrite_existing_rule*2",
    "access/change.py": (
        "_find_affected_users_and_roles copy_security_with_entity delete_security_entities*2 filter_existing_ids"
    ),
    "access/link_change.py": "add_policies_or_rules_to_role remove_policies_or_rules_from_role*3",
    "api/security/link_views.py": "apply_assignment_change*3",
    "api/security/views.py": (
        "_authorize_and_update_entity apply_deletion list_security_entities"
        " security_entity_to_json update_entity_if_present"
    ),
    "bench/load/tally.py": "from_json*2 sum_tallies*4 to_json",
    "cli/agent_auth.py": "parse_options*2",
    "cli/agent_control.py": "__init__*2",
    "config/options.py": "read_options",
    "cluster/control/client.py": "_strip_terminal_codes",
    "node/config_reload.py": "_list_sections_changed_since_start*2 describe_unapplied_changes*2",
    "cluster/settings/commands.py": "_validate_config_locally*2",
    "cluster/network/placement.py": "_read_identity_bundle",
    "outputs/destinations/kafka/client.py": "__getattr__",
    "registry/statuses/model.py": "encode_status status_after_keepalive",
}
"""Module -> functions that reach members by computed names, and how often. All those names come from tables in the code.
Before you change this table, make sure that no peer can choose the new name."""


@dataclass(frozen=True, slots=True)
class Module:
    """The imports of a module, and its calls that turn text into code."""

    imports: frozenset[str]
    code_calls: tuple[int, ...]
    is_loading: bool
    is_pure: bool
    named_members: tuple[str, ...]
    """Functions that reach a member by a name that is no constant, once for each place."""


@cache
def modules() -> dict[Path, Module]:
    """Every module, read once."""
    return {path: read(path) for path in sorted(SOURCE.rglob("*.py"))}


def read(path: Path) -> Module:
    text = path.read_text("utf-8")
    imports, calls, tree = set(), [], ast.parse(text)
    for node in ast.walk(tree):
        match node:
            case ast.Import(names=names):
                imports |= {alias.name for alias in names}
            case ast.ImportFrom(module=str(module), names=names, level=level):
                assert level == 0, f"{path}: relative import"
                imports |= {module, *(f"{module}.{alias.name}" for alias in names)}
            case ast.Call(func=ast.Name(id="eval" | "exec" | "compile" | "__import__")):
                calls.append(node.lineno)
            case ast.Call(func=ast.Attribute(attr=str(name))) if name in SHELLS:
                calls.append(node.lineno)
            case ast.Call(keywords=keywords) if any(each.arg == "shell" for each in keywords):
                calls.append(node.lineno)
    members = tuple(_named_members(tree, ""))
    is_pure = bool(re.search(r"\bPure\b", ast.get_docstring(tree) or ""))
    return Module(frozenset(imports), tuple(calls), "import_module" in text, is_pure, members)


def _named_members(tree: ast.AST, function: str) -> Iterator[str]:
    """The function around each access to a member whose name is computed."""
    for node in ast.iter_child_nodes(tree):
        inner = node.name if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) else function
        match node:
            case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name), args=args) if name in BY_NAME:
                names = args[1:2] if name.endswith("attr") else args
                if not names or not all(isinstance(each, ast.Constant) for each in names):
                    yield function
            case ast.Name(id="getattr" | "globals" | "vars" | "locals") if not isinstance(tree, ast.Call):
                yield function
            case ast.Attribute(attr="__dict__" | "__getattribute__" | "__subclasses__" | "__globals__"):
                yield function
        yield from _named_members(node, inner)


def place(path: Path) -> str:
    return str(path.relative_to(SOURCE))


def test_import_linter_finds_no_violation_of_the_layering_contracts() -> None:
    command = [Path(sys.executable).with_name("lint-imports"), "--no-cache"]
    done = subprocess.run(command, cwd=SOURCE.parents[1], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_no_modules_import_each_other_in_a_cycle() -> None:
    """Imports for types and inside functions count too."""
    names = {path: ".".join(path.relative_to(SOURCE.parent).with_suffix("").parts) for path in modules()}
    graph = {names[path]: module.imports & set(names.values()) for path, module in modules().items()}
    assert len(list(TopologicalSorter(graph).static_order())) == len(names)


def test_modules_declared_pure_import_no_modules_with_side_effects() -> None:
    pure = {place(path): module for path, module in modules().items() if module.is_pure}
    assert len(pure) > 200
    assert [
        name for name, module in pure.items() if {name.split(".")[0] for name in module.imports} & IMPURE
    ] == []


def test_no_module_executes_text_as_code() -> None:
    """`importlib` may find our own package's data and version; it never takes a name from outside."""
    wrong = []
    for path, module in modules().items():
        found = {name.split(".")[0] for name in module.imports} & FORBIDDEN
        wrong += [
            f"{place(path)} imports {name}" for name in found if name != "importlib" or module.is_loading
        ]
        wrong += [f"{place(path)}:{line} makes code" for line in module.code_calls]
    assert not wrong, "\n".join(wrong)


def test_dynamic_attribute_access_occurs_only_in_reviewed_places() -> None:
    found = {}
    for path, module in modules().items():
        counts = sorted(Counter(module.named_members).items())
        if counts:
            found[place(path)] = " ".join(f"{name}*{count}" if count > 1 else name for name, count in counts)
    assert found == REVIEWED
