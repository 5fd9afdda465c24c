"""A node's configuration for users who may read it but not change it. Pure."""

from __future__ import annotations

from garrison.config import xml_json
from garrison.config.settings import shown_value
from garrison.config.xml import decode_xml
from garrison.core.errors import Refused


def masked_configuration(text: str) -> str:
    """The text with its secrets masked. Raises `Refused` when a secret is written in a way that cannot be masked."""
    found = xml_json.masked(text)
    for leaf in decode_xml(found, "").leaves():
        if shown_value(leaf.name, leaf.text) != leaf.text:
            raise Refused(
                "only users who may change this file can read it, because its secrets cannot be masked", 4000
            )
    return found
