"""Subcommands: help text, options and function of each, imported only when it is chosen."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol


@dataclass(frozen=True, slots=True)
class Subcommand:
    """One subcommand. `run` returns the exit status."""

    help: str
    add_arguments: Callable[[argparse.ArgumentParser], None]
    run: Callable[[argparse.Namespace], int]


class SubcommandModule(Protocol):
    """A module that implements a subcommand."""

    def add_arguments(self, parser: argparse.ArgumentParser, /) -> None: ...

    def run(self, options: argparse.Namespace, /) -> int: ...


def lazy_subcommand(help_text: str, load: Callable[[], SubcommandModule]) -> Subcommand:
    """Return a subcommand whose module is imported on use, because a short request needs few of a node's modules."""

    def module() -> SubcommandModule:
        try:
            return load()
        except ModuleNotFoundError as error:
            return AbsentCommand(error.name or "")

    return Subcommand(
        help_text, lambda parser: module().add_arguments(parser), lambda options: module().run(options)
    )


class AbsentCommand:
    """Stands for a command that this installation lacks. It takes any arguments and names the missing package."""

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
    """Adds its options only when its subcommand is chosen, takes `help` as a word, and suggests similar words."""

    add_options: Callable[[argparse.ArgumentParser], None] | None = None

    def __init__(self, **settings: Any) -> None:
        if sys.version_info >= (3, 14):
            settings["color"] = False  # terminal codes would get into the man pages
        super().__init__(**settings)

    def load(self) -> None:
        """Add the options, once."""
        add, self.add_options = self.add_options, None
        if add is not None:
            add(self)

    def parse_known_args(  # type: ignore[override]
        self, args: Sequence[str] | None = None, namespace: Any = None
    ) -> tuple[Any, list[str]]:
        self.load()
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
            hint = _format_suggestion(
                unknown[0].partition("=")[0], {name: name for name in self._option_string_actions}
            )
            self.error(f"unrecognized arguments: {' '.join(unknown)}{hint}")
        return options, unknown

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        if isinstance(action.choices, dict) and value not in action.choices:
            known = {name: name for name in action.choices}
            if isinstance(cluster := action.choices.get("cluster"), CommandParser):
                cluster.load()
                names = (child.prog.rpartition(" ")[2] for child in list_subcommands(cluster))
                known = {name: f"cluster {name}" for name in names} | known
            hint = _format_suggestion(value, known) or f"; choose from {', '.join(action.choices)}"
            self.exit(2, f"{self.prog}: error: invalid choice: {value!r}{hint}\n")
        super()._check_value(action, value)


def _format_suggestion(word: str, known: Mapping[str, str]) -> str:
    """Return a question with the value of the most similar key; empty when none is similar."""
    from difflib import get_close_matches

    return "".join(f"; did you mean '{known[match]}'?" for match in get_close_matches(word, known, 1, 0.7))


def list_subcommands(parser: argparse.ArgumentParser) -> dict[argparse.ArgumentParser, str]:
    """Return the parser of each direct subcommand with its line of help. argparse has no public way to list them."""
    return {
        action.choices[choice.dest]: choice.help or ""
        for action in parser._actions
        if isinstance(action, argparse._SubParsersAction)
        for choice in action._choices_actions
    }


def walk_parsers(parser: argparse.ArgumentParser) -> Iterator[argparse.ArgumentParser]:
    """Yield the parser and all below it, parents first, each with its options. This imports every command."""
    if isinstance(parser, CommandParser):
        parser.load()
    yield parser
    for child in list_subcommands(parser):
        yield from walk_parsers(child)


def add_subcommands(
    parser: argparse.ArgumentParser, subcommands: Mapping[str, Subcommand], dest: str
) -> None:
    """Make one of `subcommands` required; the parser stores its name under `dest`."""
    commands = parser.add_subparsers(dest=dest, required=True, metavar="COMMAND", parser_class=CommandParser)
    for name, subcommand in subcommands.items():
        commands.add_parser(
            name, help=subcommand.help, description=f"{subcommand.help[:1].upper()}{subcommand.help[1:]}."
        ).add_options = subcommand.add_arguments
