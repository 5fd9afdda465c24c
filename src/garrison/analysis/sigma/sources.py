"""Names the log sources of Sigma rules and their fields, as the core's readers know them. Pure.

A source is named by the words of Sigma's `logsource`: `windows/process_creation`, `aws/cloudtrail`, `webserver`.
`decoder/NAME` stands for all events of one decoder, with the decoder's own field names.
"""

from __future__ import annotations

from typing import Final

from garrison.analysis.native import list_sigma_source_keys

DECODER_SOURCE: Final = "decoder/"

_KEYS: Final = list_sigma_source_keys()
SOURCES: Final = frozenset(_KEYS)


def is_known_source(source: str) -> bool:
    """Return True for a supported log source, such as `aws/cloudtrail`, and for the form `decoder/NAME`."""
    return source in SOURCES or source.startswith(DECODER_SOURCE)


def get_source_fields(source: str) -> frozenset[bytes] | None:
    """Return the normalized names of all fields that the events of a source can have; None if they can have any."""
    keys = _KEYS.get(source)
    return None if keys is None else frozenset(keys)


def normalize_field_name(name: bytes) -> bytes:
    """Return a field name in lower case, without spaces and underscores.

    Sigma rules and log sources often spell the same field differently.
    """
    return name.lower().translate(None, b" _")
