"""Argparse helpers for subcommands whose modules are imported only when the user chooses them."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol


@dataclass(frozen=True, slots=True)
class Subcommand:
    """A CLI subcommand: its help text, a function that adds its options, and `run`, which returns the exit status."""

    help: str
    add_arguments: Callable[[argparse.ArgumentParser], None]
    run: Callable[[argparse.Namespace], int]


class SubcommandModule(Protocol):
    """A module that implements a subcommand."""

    def add_arguments(self, parser: argparse.ArgumentParser, /) -> None: ...

    def run(self, options: argparse.Namespace, /) -> int: ...


def make_lazy_subcommand(help_text: str, load: Callable[[], SubcommandModule]) -> Subcommand:
    """Return a subcommand that imports its module only when it is used, so that short commands start quickly."""

    def load_module() -> SubcommandModule:
        try:
            return load()
        except ModuleNotFoundError as error:
            return UninstalledCommand(error.name or "")

    return Subcommand(
        help_text,
        lambda parser: load_module().add_arguments(parser),
        lambda options: load_module().run(options),
    )


class UninstalledCommand:
    """A placeholder for a subcommand that is not installed.

    It accepts any arguments and prints which package is missing.
    """

    def __init__(self, module: str) -> None:
        if module in ("garrison.bench", "garrison.demo"):
            self._text = "This command is not part of a server. It needs the wheel garrison_tools: see docs/install.md."
        else:
            self._text = (
                f"This command needs the module {module}. On Debian, install the package garrison-manager."
            )

    def add_arguments(self, parser: argparse.ArgumentParser, /) -> None:
        parser.epilog = self._text
        parser.add_argument("words", nargs="*", help=argparse.SUPPRESS)
        parser.prefix_chars = "\0"  # no word is an option

    def run(self, options: argparse.Namespace, /) -> int:
        print(f"ERROR: {self._text}", file=sys.stderr)
        return 1


class CommandParser(argparse.ArgumentParser):
    """An argument parser that adds a subcommand's options lazily, accepts `help COMMAND`, and suggests corrections for
    typos.
    """

    add_options: Callable[[argparse.ArgumentParser], None] | None = None

    def __init__(self, **settings: Any) -> None:
        if sys.version_info >= (3, 14):
            settings["color"] = False  # terminal codes would get into the man pages
        super().__init__(**settings)

    def load_options(self) -> None:
        """Add this subcommand's options to the parser, unless they were added already."""
        add, self.add_options = self.add_options, None
        if add is not None:
            add(self)

    def parse_known_args(  # type: ignore[override]
        self, args: Sequence[str] | None = None, namespace: Any = None
    ) -> tuple[Any, list[str]]:
        self.load_options()
        words = list(sys.argv[1:] if args is None else args)
        if list_subcommands(self):
            first = 0
            while first < len(words) and words[first].startswith("--"):  # such as --home and its value
                first += 1 if "=" in words[first] else 2
            if words[first : first + 1] == ["help"]:
                words = [*words[first + 1 :], "--help"]
            elif not words and any(action.required for action in self._actions):
                self.exit(2, self.format_help())
        options, unknown = super().parse_known_args(words, namespace)
        if unknown:
            hint = _format_did_you_mean_hint(
                unknown[0].partition("=")[0], {name: name for name in self._option_string_actions}
            )
            self.error(f"unrecognized arguments: {' '.join(unknown)}{hint}")
        return options, unknown

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        if isinstance(action.choices, dict) and value not in action.choices:
            suggestions = {name: name for name in action.choices}
            if isinstance(cluster := action.choices.get("cluster"), CommandParser):
                cluster.load_options()
                names = (child.prog.rpartition(" ")[2] for child in list_subcommands(cluster))
                suggestions = {name: f"cluster {name}" for name in names} | suggestions
            hint = (
                _format_did_you_mean_hint(value, suggestions) or f"; choose from {', '.join(action.choices)}"
            )
            self.exit(2, f"{self.prog}: error: invalid choice: {value!r}{hint}\n")
        super()._check_value(action, value)


def _format_did_you_mean_hint(mistyped_word: str, suggestions: Mapping[str, str]) -> str:
    """Return a "did you mean" hint for a mistyped command or option, or an empty string if nothing is similar."""
    from difflib import get_close_matches

    return "".join(
        f"; did you mean '{suggestions[match]}'?"
        for match in get_close_matches(mistyped_word, suggestions, 1, 0.7)
    )


def list_subcommands(parser: argparse.ArgumentParser) -> dict[argparse.ArgumentParser, str]:
    """Return a mapping from the parser of each direct subcommand to its one-line help.

    This reads private attributes, because argparse has no public API for it.
    """
    return {
        action.choices[choice.dest]: choice.help or ""
        for action in parser._actions
        if isinstance(action, argparse._SubParsersAction)
        for choice in action._choices_actions
    }


def walk_parsers(parser: argparse.ArgumentParser) -> Iterator[argparse.ArgumentParser]:
    """Yield the parser and all nested subcommand parsers, parents first, with their options loaded.

    This imports every command.
    """
    if isinstance(parser, CommandParser):
        parser.load_options()
    yield parser
    for child in list_subcommands(parser):
        yield from walk_parsers(child)


def add_subcommands(
    parser: argparse.ArgumentParser, subcommands: Mapping[str, Subcommand], dest: str
) -> None:
    """Register the subcommands on the parser and require the user to choose one.

    The chosen name is stored under `dest`.
    """
    commands = parser.add_subparsers(dest=dest, required=True, metavar="COMMAND", parser_class=CommandParser)
    for name, subcommand in subcommands.items():
        commands.add_parser(
            name, help=subcommand.help, description=f"{subcommand.help[:1].upper()}{subcommand.help[1:]}."
        ).add_options = subcommand.add_arguments
