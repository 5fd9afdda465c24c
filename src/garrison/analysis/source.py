"""The unparsed texts of a ruleset, in loading order. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from garrison.core.errors import Diagnostic


@dataclass(frozen=True, slots=True, kw_only=True)
class SourceFile:
    """One decoder or rule file. `path` is its name in messages."""

    path: str
    text: bytes


@dataclass(frozen=True, slots=True, kw_only=True)
class Thresholds:
    """Levels (0 to 16) from which alerts are written and mailed; the defaults are those of the stock configuration.

    `timeframe_s` is the time span of composite rules without their own `timeframe`: `analysisd.default_timeframe`.
    """

    log_alert_level: int = 3
    email_alert_level: int = 12
    timeframe_s: int = 360


@dataclass(frozen=True, slots=True, kw_only=True)
class Source:
    """A whole ruleset. `decoders` and `rules` are sorted; `lists` maps the names that rules use to the lists' texts.

    `faults` come from loading and are mostly warnings: a missing file, a missing list.
    """

    decoders: tuple[SourceFile, ...] = ()
    rules: tuple[SourceFile, ...] = ()
    lists: Mapping[str, bytes] = field(default_factory=dict)
    thresholds: Thresholds = Thresholds()
    faults: tuple[Diagnostic, ...] = ()


def with_files(source: Source, files: Mapping[str, bytes | None]) -> Source:
    """Return the ruleset with these contents of files, in loading order. None removes a file."""

    def texts(kind: str, present: Mapping[str, bytes]) -> dict[str, bytes]:
        changed = {path: content for path, content in files.items() if path.split("/")[1:2] == [kind]}
        return {path: content for path, content in {**present, **changed}.items() if content is not None}

    def ordered(kind: str, present: tuple[SourceFile, ...]) -> tuple[SourceFile, ...]:
        contents = texts(kind, {file.path: file.text for file in present})
        paths = sorted(contents, key=lambda path: path.rpartition("/")[2].encode("utf-8", "surrogateescape"))
        return tuple(SourceFile(path=path, text=contents[path]) for path in paths)

    return replace(
        source,
        decoders=ordered("decoders", source.decoders),
        rules=ordered("rules", source.rules),
        lists=texts("lists", source.lists),
    )
