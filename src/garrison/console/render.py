"""Renders templates to HTML in the reader's language."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import datetime
from functools import cache
from pathlib import Path
from typing import Any

from jinja2 import Environment, FileSystemLoader, StrictUndefined, pass_context
from jinja2.runtime import Context
from markupsafe import Markup

from garrison.console.alerts import charts
from garrison.console.assets import assets
from garrison.console.languages import NAMES, ReaderLocale, moment_of
from garrison.console.session import TranslatedText
from garrison.console.translations import phrasebook
from garrison.console.visit import query_text

FOLDER = Path(__file__).parent / "templates"


@cache
def environment() -> Environment:
    """Return the templates and their filters, compiled once for each process."""
    found = Environment(
        loader=FileSystemLoader(FOLDER),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        extensions=["jinja2.ext.i18n"],
    )
    found.install_gettext_callables(_gettext, _ngettext, newstyle=True)  # type: ignore[attr-defined]
    found.filters |= {
        "number": _number,
        "moment": _moment,
        "clock": _clock,
        "field_time": _field_time,
        "ago": _ago,
        "span": _span,
        "size": size,
        "translated": _translated,
        "phrase": _phrase,
        "described": _described,
        "rule_title": _rule_title,
    }
    found.globals |= {
        "asset": lambda name: assets()[name].path,
        "languages": NAMES,
        "charts": charts,
        "link": _link,
    }
    return found


def rendered(
    templates: Environment, name: str, reader_locale: ReaderLocale, at: datetime, values: Mapping[str, Any]
) -> str:
    """Return the page as HTML. The filters also use `reader_locale` and `at`."""
    return templates.get_template(name).render({**values, "reader_locale": reader_locale, "at": at})


@pass_context
def _gettext(context: Context, message: str) -> str:
    return str(context["reader_locale"].catalog.gettext(message))


@pass_context
def _ngettext(context: Context, one: str, many: str, count: int) -> str:
    return str(context["reader_locale"].catalog.ngettext(one, many, count))


@pass_context
def _number(context: Context, value: Any, digits: int = 0) -> str:
    return str(context["reader_locale"].number(value, digits))


@pass_context
def _moment(context: Context, at: Any) -> str:
    return str(context["reader_locale"].moment(at))


@pass_context
def _field_time(context: Context, at: Any) -> str:
    """Return the value of a `datetime-local` field."""
    return _moment(context, at).replace(" ", "T") if moment_of(at) else ""


def _link(path: str, **query: Any) -> str:
    return f"{path}?{query_text(query)}".removesuffix("?")


@pass_context
def _clock(context: Context, at: Any) -> str:
    return str(context["reader_locale"].clock(at))


@pass_context
def _ago(context: Context, at: Any) -> str:
    return str(context["reader_locale"].ago(at, context["at"]))


@pass_context
def _span(context: Context, seconds: float | None) -> str:
    return str(context["reader_locale"].span(seconds))


@pass_context
def _translated(context: Context, message: TranslatedText) -> str:
    locale, values = context["reader_locale"], dict(message.values)
    if reason := values.get("reason"):
        values["reason"] = phrasebook(locale.code).translate("problem", reason) or reason
    return str(locale.text(message.text, values))


@pass_context
def _phrase(context: Context, text: str, topic: str = "problem") -> str:
    """Return a sentence of the API in the reader's language, with the original on hover; unchanged if it is unknown."""
    code = context["reader_locale"].code
    found = phrasebook(code).translate(topic, str(text))
    return Markup('<span lang="{}" title="{}">{}</span>').format(code, text, found) if found else text


@pass_context
def _described(context: Context, description: str, rule: int | str) -> str:
    """Return a starter rule's description in the reader's language. Rule 20xxxx may have moved to 21xxxx or later."""
    original_id = re.sub(r"^2[1-9](?=[0-9]{4}\Z)", "20", str(rule))
    return _phrase(context, description, f"rule {original_id}")


@pass_context
def _rule_title(context: Context, description: str, rule: int | str) -> str:
    """Return the description with `[title]` for `$(sca.check.title)`, because long names fill a narrow list."""
    return _described(context, re.sub(r"\$\((?:\w+\.)*(\w+)\)", r"[\1]", str(description)), rule)


def size(count: float | None) -> str:
    """Return `1.2 MB`, in steps of a thousand, or a dash for an unknown size."""
    if count is None:
        return "–"
    for unit in ("B", "kB", "MB", "GB"):
        if count < 1000:
            return f"{count:.0f} {unit}" if unit == "B" or count >= 100 else f"{count:.1f} {unit}"
        count /= 1000
    return f"{count:.1f} TB"
