"""Masks the secrets in a node's configuration, for users who may read it but not change it. Pure."""

from __future__ import annotations

from garrison.config import xml_json
from garrison.config.settings import redact_value
from garrison.config.xml import decode_xml
from garrison.core.errors import Refused


def mask_configuration(text: str) -> str:
    """Return the configuration text with its secrets masked.

    Raises `Refused` when a secret is written in a way that cannot be masked.
    """
    masked_text = xml_json.mask_secrets(text)
    for leaf in decode_xml(masked_text, "").iter_leaves():
        if redact_value(leaf.name, leaf.text) != leaf.text:
            raise Refused(
                "only users who may change this file can read it, because its secrets cannot be masked", 4000
            )
    return masked_text
