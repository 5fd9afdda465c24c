"""Does once what each forked node and command would do again: the imports, and the work that the product caches.

The fork server of `forked` imports this. Parsed files are cached by their content, so a test that changes a rule file
still has it parsed.
"""

from __future__ import annotations

import gc
import hashlib
import importlib
from pathlib import Path

from jinja2 import FileSystemBytecodeCache

from garrison.analysis.compile import compile_program
from garrison.analysis.source import Source, SourceFile
from garrison.cli.main import make_parser
from garrison.cli.subcommand import list_subcommands
from garrison.console import render
from garrison.core.garbage import gc_disabled
from garrison.ruleset import FOLDER

LATE_IMPORTS = (
    "node.service",
    "node.console",
    "api.backend.service",
    "api.route_table",
    "console.page_table",
)


def _read_starter_files(kind: str) -> tuple[SourceFile, ...]:
    paths = sorted(FOLDER.glob(f"{kind}/*.xml"))
    return tuple(SourceFile(path=f"ruleset/{kind}/{path.name}", text=path.read_bytes()) for path in paths)


with gc_disabled():
    for module in LATE_IMPORTS:
        importlib.import_module(f"garrison.{module}")
    for command in list_subcommands(make_parser()):
        command.load_options()
    starter = Source(decoders=_read_starter_files("decoders"), rules=_read_starter_files("rules"))
    compile_program(starter)
    # Jinja checks the source's digest, but not the options that `render` gives it.
    options_digest = hashlib.sha256(Path(render.__file__).read_bytes()).hexdigest()[:16]
    render.build_jinja_environment().bytecode_cache = FileSystemBytecodeCache(pattern=f"{options_digest}-%s")
    gc.freeze()  # a collection in a child would copy all these pages
