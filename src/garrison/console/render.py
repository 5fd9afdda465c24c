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
from garrison.console.assets import load_assets
from garrison.console.languages import NAMES, ReaderLocale, to_datetime
from garrison.console.session import TranslatedText
from garrison.console.translations import load_phrasebook
from garrison.console.visit import encode_query

FOLDER = Path(__file__).parent / "templates"


@cache
def build_environment() -> Environment:
    """Return the templates and their filters, compiled once for each process."""
    templates = Environment(
        loader=FileSystemLoader(FOLDER),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        extensions=["jinja2.ext.i18n"],
    )
    templates.install_gettext_callables(_gettext, _ngettext, newstyle=True)  # type: ignore[attr-defined]
    templates.filters |= {
        "number": _format_number,
        "moment": _format_timestamp,
        "clock": _format_time_of_day,
        "field_time": _format_datetime_field,
        "ago": _format_time_ago,
        "span": _format_duration,
        "size": format_size,
        "translated": _translate_message,
        "phrase": _translate_phrase,
        "described": _translate_rule_description,
        "rule_title": _format_rule_title,
    }
    templates.globals |= {
        "asset": lambda name: load_assets()[name].path,
        "languages": NAMES,
        "charts": charts,
        "link": _build_link,
    }
    return templates


def render_template(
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
def _format_number(context: Context, value: Any, digits: int = 0) -> str:
    return str(context["reader_locale"].number(value, digits))


@pass_context
def _format_timestamp(context: Context, at: Any) -> str:
    return str(context["reader_locale"].moment(at))


@pass_context
def _format_datetime_field(context: Context, at: Any) -> str:
    """Return the value of a `datetime-local` field."""
    return _format_timestamp(context, at).replace(" ", "T") if to_datetime(at) else ""


def _build_link(path: str, **query: Any) -> str:
    return f"{path}?{encode_query(query)}".removesuffix("?")


@pass_context
def _format_time_of_day(context: Context, at: Any) -> str:
    return str(context["reader_locale"].clock(at))


@pass_context
def _format_time_ago(context: Context, at: Any) -> str:
    return str(context["reader_locale"].ago(at, context["at"]))


@pass_context
def _format_duration(context: Context, seconds: float | None) -> str:
    return str(context["reader_locale"].span(seconds))


@pass_context
def _translate_message(context: Context, message: TranslatedText) -> str:
    locale, values = context["reader_locale"], dict(message.values)
    if reason := values.get("reason"):
        values["reason"] = load_phrasebook(locale.code).translate("problem", reason) or reason
    return str(locale.text(message.text, values))


@pass_context
def _translate_phrase(context: Context, text: str, topic: str = "problem") -> str:
    """Return a sentence of the API in the reader's language, with the original on hover; unchanged if it is unknown."""
    code = context["reader_locale"].code
    translation = load_phrasebook(code).translate(topic, str(text))
    return (
        Markup('<span lang="{}" title="{}">{}</span>').format(code, text, translation)
        if translation
        else text
    )


@pass_context
def _translate_rule_description(context: Context, description: str, rule: int | str) -> str:
    """Return a starter rule's description in the reader's language. Rule 20xxxx may have moved to 21xxxx or later."""
    original_id = re.sub(r"^2[1-9](?=[0-9]{4}\Z)", "20", str(rule))
    return _translate_phrase(context, description, f"rule {original_id}")


@pass_context
def _format_rule_title(context: Context, description: str, rule: int | str) -> str:
    """Return the description with `[title]` for `$(sca.check.title)`, because long names fill a narrow list."""
    return _translate_rule_description(
        context, re.sub(r"\$\((?:\w+\.)*(\w+)\)", r"[\1]", str(description)), rule
    )


def format_size(count: float | None) -> str:
    """Return `1.2 MB`, in steps of a thousand, or a dash for an unknown size."""
    if count is None:
        return "–"
    for unit in ("B", "kB", "MB", "GB"):
        if count < 1000:
            return f"{count:.0f} {unit}" if unit == "B" or count >= 100 else f"{count:.1f} {unit}"
        count /= 1000
    return f"{count:.1f} TB"
