"""Reads the translations from `locale/LANGUAGE/*.po`. They need no compilation.

`locale/LANGUAGE/phrases/` has the translations of sentences that come from the API.
"""

from __future__ import annotations

import gettext
import io
from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path

from babel.messages.catalog import Catalog
from babel.messages.mofile import write_mo
from babel.messages.pofile import read_po

from garrison.console.languages import ENGLISH, LANGUAGE_NAMES
from garrison.console.texts.phrases import Phrasebook

FOLDER = Path(__file__).parent / "locale"


@cache
def load_catalogs() -> Mapping[str, gettext.NullTranslations]:
    """Return the gettext catalog of each console language, by language code. The English catalog is empty."""
    catalogs_by_language: dict[str, gettext.NullTranslations] = {ENGLISH: gettext.NullTranslations()}
    for language in LANGUAGE_NAMES:
        if language != ENGLISH:
            content = io.BytesIO()
            write_mo(content, read_catalog(language))
            content.seek(0)
            catalogs_by_language[language] = gettext.GNUTranslations(content)
    return catalogs_by_language


def read_catalog(language: str) -> Catalog:
    """Read all `.po` files of a language, and return their messages as one catalog."""
    whole = Catalog(locale=language.replace("-", "_"), charset="utf-8")
    for path in sorted((FOLDER / language).glob("*.po")):
        with path.open("rb") as file:
            for message in read_po(file, locale=language.replace("-", "_")):
                if message.id:
                    whole[message.id] = message
    return whole


@cache
def load_phrasebook(language: str) -> Phrasebook:
    """Return the translations of API sentences for a language, loaded on first use. English has none."""
    return Phrasebook(read_phrases(language))


def read_phrases(language: str) -> Iterator[tuple[str, str, str]]:
    """Yield a (topic, English sentence, translation) tuple for each API sentence that is translated to `language`."""
    for path in sorted((FOLDER / language).glob("phrases/*.po")):
        with path.open("rb") as file:
            for message in read_po(file):
                if message.context and message.string:
                    yield message.context, str(message.id), str(message.string)
