"""The configuration of `make docs`. The sources begin at the root of the repository, so relative links work in both."""

from __future__ import annotations

import posixpath
import re
import sys
from pathlib import Path

from sphinx.application import Sphinx

from garrison.core.version import GARRISON

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

from scripts.reference import api, commands, metrics  # noqa: E402

project, release = "Garrison", GARRISON
root_doc = "docs/index"
include_patterns = ["*.md", "docs/**", "findings", "findings/README.md"]
exclude_patterns = [".*", "build", "dist", "demo-home", "src", "tests"]
extensions = ["myst_parser"]
myst_heading_anchors = 4
highlight_language = "none"
html_theme = "furo"
html_title = f"Garrison {GARRISON}"
html_static_path = ["static"]
html_css_files = ["site.css"]
html_show_copyright = html_copy_source = html_use_index = False

GENERATED = {
    "docs/reference/api": api.render,
    "docs/reference/commands": commands.render,
    "docs/reference/metrics": metrics.render,
}


def _toctree(pages: list[str], *options: str) -> str:
    return "\n".join(["", "```{toctree}", *options, "", *pages, "```", ""])


def _navigation(index: str) -> str:
    """Return a hidden toctree for each section of the index, with the first link of each item."""
    sections = (section.partition("\n") for section in index.split("\n## ")[1:])
    return "".join(
        _toctree(
            re.findall(r"^\* \[.*?\]\((.*?)\.md\)", text, re.MULTILINE), ":hidden:", f":caption: {title}"
        )
        for title, _, text in sections
    )


def _complete_page(_: Sphinx, name: str, source: list[str]) -> None:
    """Add the generated text, the navigation, or the other pages of the folder."""
    if name in GENERATED:
        source[0] += "\n" + GENERATED[name]()
    elif name == root_doc:
        source[0] += _navigation(source[0])
    elif name.startswith("docs/") and posixpath.basename(name) == "README":
        has_links = re.search(r"\]\([\w-]+\.md\)", source[0])
        source[0] += _toctree(["*"], ":glob:", ":hidden:" if has_links else ":titlesonly:")


def setup(app: Sphinx) -> None:
    app.connect("source-read", _complete_page)
