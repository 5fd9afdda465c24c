"""Writes docs/products.md from the shipped mappings, and from the fields that the sample logs get."""

from __future__ import annotations

from collections import defaultdict
from pathlib import Path

from garrison.analysis.decoders.products import list_starter_products
from garrison.core.ecs import FIELDS
from tests.ruleset.running import judge_all
from tests.ruleset.test_samples import expanded, samples

PAGE = Path(__file__).parents[2] / "docs/products.md"
HEAD = """# Products and their normalized fields

`make reference` writes this page. [Normalize logs to ECS](normalization.md) explains the fields, and how to add a product.

## Fields

| field | type | meaning | usual names |
| --- | --- | --- | --- |"""
MIDDLE = """
## Products

The list has the fields that a product's mapping names, and those that our sample logs get. A single event has fewer.

| `event.dataset` | mapping | fields |
| --- | --- | --- |"""


def build_page() -> str:
    products = {product.name.decode(): product for product in list_starter_products() if product.selectors}
    filled = defaultdict(set, {name: {one.target for one in own.mappings} for name, own in products.items()})
    for sample in (param.values[0] for param in samples()):
        (verdict,) = judge_all(expanded(sample)[-1:], queue=sample.get("queue", "1"))
        if dataset := (verdict.ecs or {}).pop("event.dataset", None):
            filled[dataset.decode()].update(verdict.ecs)
    lines = [HEAD]
    for name, field in FIELDS.items():
        lines.append(f"| `{name}` | {field.type} | {field.about} | {', '.join(field.usual_names)} |")
    lines.append(MIDDLE)
    for name, own in sorted(filled.items()):
        description = products[name].description if name in products else "–"
        lines.append(f"| `{name}` | {description} | {', '.join(filter(own.__contains__, FIELDS))} |")
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    PAGE.write_text(build_page(), "utf-8")
