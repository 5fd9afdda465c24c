"""Names the log sources of Sigma rules and their fields, as the core and the products' files know them. Pure.

A source is named by the words of Sigma's `logsource`: `windows/process_creation`, `aws/cloudtrail`, `webserver`.
`decoder/NAME` stands for all events of one decoder, with the decoder's own field names.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from garrison.analysis.decoders.products import Product, SigmaFormat, list_starter_products
from garrison.analysis.native import list_sigma_source_keys

DECODER_SOURCE: Final = "decoder/"

_KEYS: Final = list_sigma_source_keys()


def list_json_formats(site_products: Iterable[Product] = ()) -> tuple[SigmaFormat, ...]:
    """Return the site's formats, and then the shipped ones. These stay also if the site replaces their product."""
    return tuple(one for product in (*site_products, *list_starter_products()) for one in product.sigma)


def map_source_fields(formats: Iterable[SigmaFormat]) -> dict[str, list[bytes] | None]:
    """Return each log source with the normalized names of all fields that its events can have; None for any."""
    return _KEYS | {source: None for one in formats for source in one.sources}


def normalize_field_name(name: bytes) -> bytes:
    """Return a field name in lower case, without spaces and underscores.

    Sigma rules and log sources often spell the same field differently.
    """
    return name.lower().translate(None, b" _")
