"""Masks the secrets in a configuration file, for users who may read it but not change it. Pure.

The parsed tree decides what a secret is, so quotes, entities and comments inside a value hide none. The masked values
then replace their originals in the text, which keeps its layout. The result must parse to the masked tree. Callers
build every view, such as JSON or a diff, from that result.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace

from garrison.config.settings import MASK, is_secret, redact_text, redact_value
from garrison.config.xml import XmlElement, decode_xml, encode_start_tag, escape
from garrison.core.errors import ConfigError, Diagnostic

_COMMENT = re.compile(r"<!--(.*?)-->", re.DOTALL)
_TOKEN = re.compile(r"""<!--.*?-->|<(?:"[^"]*"|'[^']*'|[^>])*>?|(?:\\[\\<]|[^<])+""", re.DOTALL)
"""A comment, a tag, or the text between them."""
_SIGN_OF_SECRET = re.compile("[<=]|&lt;|pass|secret|token|key|credential", re.IGNORECASE)


def mask_configuration(text: str, path: str = "") -> str:
    """Return the XML text with its secrets masked. Raises `ConfigError` if it cannot be parsed or masked."""
    root = decode_xml(text, path)
    pairs = list(zip(_walk(root), _walk(_mask_element(root)), strict=True))
    shown = "".join(_replace_values(_COMMENT.sub(_mask_comment, text), iter(pairs)))
    values = [(element.attributes, element.text) for element in _walk(decode_xml(shown, path))]
    if values != [(masked.attributes, masked.text) for _, masked in pairs]:
        found, expected = (
            "its secrets cannot be masked",
            "remove comments inside of tags, and text outside of them",
        )
        raise ConfigError([Diagnostic(path=path, line=0, found=found, expected=expected)])
    return shown


def _walk(element: XmlElement) -> Iterator[XmlElement]:
    yield element
    for child in element.children:
        yield from _walk(child)


def _mask_element(element: XmlElement, *, is_inside_secret: bool = False) -> XmlElement:
    names = (element.name, element.attributes.get("key", ""), element.attributes.get("name", ""))
    is_hidden = is_inside_secret or any(map(is_secret, names))
    return replace(
        element,
        text=MASK if is_hidden and element.text else redact_value(element.name, element.text),
        attributes={
            attribute: MASK if is_hidden and attribute == "value" else redact_value(f"@{attribute}", value)
            for attribute, value in element.attributes.items()
        },
        children=[_mask_element(child, is_inside_secret=is_hidden) for child in element.children],
    )


def _mask_comment(comment: re.Match[str]) -> str:
    """Keep plain prose. Any other comment is masked as a whole, because disabled options have no tree."""
    text = comment[1]
    if _SIGN_OF_SECRET.search(text) or redact_text(text) != text:
        return f"<!-- {MASK} " + "\n" * text.count("\n") + "-->"
    return comment[0]


def _replace_values(text: str, pairs: Iterator[tuple[XmlElement, XmlElement]]) -> Iterator[str]:
    """Yield the pieces of the masked text. `pairs` has each element and its masked copy, in document order."""
    root = next(pairs)
    open_pairs: list[tuple[XmlElement, XmlElement]] = []
    for token in _TOKEN.findall(text):
        plain, masked = open_pairs[-1] if open_pairs else root
        if token.startswith("</"):
            del open_pairs[-1:]
            yield token if plain.text == masked.text else escape(masked.text) + token
        elif token.startswith("<") and not token.startswith(("<!", "<?")):
            plain, masked = next(pairs, root)
            end = "/>" if token.endswith("/>") else ">"
            yield token if plain.attributes == masked.attributes else encode_start_tag(masked)[:-1] + end
            if end == ">":
                open_pairs.append((plain, masked))
        elif plain.text == masked.text:
            yield token
