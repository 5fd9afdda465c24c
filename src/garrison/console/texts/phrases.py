"""Translates already formatted English sentences from the API: rule descriptions, problems, and journal entries. Pure.

    msgctxt "rule 810001"
    msgid "sshd: login of $(dstuser) failed from $(srcip)."

Alerts and the API stay English, because other programs read them. The console finds the values in a sentence and puts
them into the translation. Each rule has its own topic, so that a crafted user name cannot select another rule's text.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

PLACEHOLDER = re.compile(r"\$\(([^)]*)\)")
NESTED_PLACEHOLDER = "phrase"
"""The value of `$(phrase)` is itself a sentence of the same topic."""


@dataclass(frozen=True, slots=True)
class Phrase:
    """An English sentence pattern with its translation.

    `names` are the placeholders, and `words` are the fixed texts around them.
    """

    words: tuple[str, ...]
    names: tuple[str, ...]
    translation: str

    def extract_placeholder_values(self, text: str) -> dict[str, str] | None:
        """Match `text` against this sentence pattern and return the placeholder values, or None if it does not match.

        Matching never backtracks, because log content is untrusted.
        """
        if not self.names:
            return {} if text == self.words[0] else None
        first, *inner, last = self.words
        if not text.startswith(first) or not text.endswith(last, len(first)):
            return None
        rest, values = text.removeprefix(first).removesuffix(last), []
        for word in inner:
            value, separator, rest = rest.partition(word)
            # A value that contains the separator could pose as the next value, such as the source address.
            if not separator or (word.strip(" :") and rest.count(word) >= inner.count(word)):
                return None
            values.append(value)
        return dict(zip(self.names, [*values, rest], strict=True))


class Phrasebook:
    """Translates API sentences to one language.

    It is built from (topic, English pattern, translation) entries, whose placeholders must not be adjacent.
    """

    def __init__(self, entries: Iterable[tuple[str, str, str]]) -> None:
        self._topics: dict[str, list[Phrase]] = {}
        longest_first = sorted(entries, key=lambda entry: -len(PLACEHOLDER.sub("", entry[1])))
        for topic, english, translation in longest_first:
            parts = tuple(PLACEHOLDER.split(english))
            self._topics.setdefault(topic, []).append(Phrase(parts[::2], parts[1::2], translation))

    def translate(self, topic: str, text: str, *, is_nested: bool = False) -> str | None:
        """Translate an English sentence from the API, using the patterns of `topic`.

        Return None if the sentence is unknown or ambiguous.
        """
        for phrase in self._topics.get(topic, ()):
            if (values := phrase.extract_placeholder_values(text)) is not None:
                break
        else:
            return None
        if NESTED_PLACEHOLDER in values and not is_nested:
            values[NESTED_PLACEHOLDER] = (
                self.translate(topic, values[NESTED_PLACEHOLDER], is_nested=True)
                or values[NESTED_PLACEHOLDER]
            )
        return PLACEHOLDER.sub(lambda name: values[name[1]], phrase.translation)
