"""Writes docs/configuration.md from the declarations of the options: `make reference`."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from scripts.reference.markdown import page, table

from garrison.api.http.settings import KEYS, SECURITY_KEYS
from garrison.config import catalog, internal, pushed, unused
from garrison.config.catalog import Block
from garrison.config.model import InternalOptions
from garrison.config.options import IGNORED, NO_EFFECT, Option, ValueType, list_options

PAGE = Path(__file__).parents[2] / "docs/configuration.md"

_INTRODUCTION = """\
# Configuration

<!-- `make reference` writes this page from the declarations in the code. Change those, not this page. -->

This page lists every option that Garrison accepts. `garrison check-config` prints all errors of a home folder with \
file, line and the expected value. After a change, run `garrison-control reload` or `restart` on that node.

* A **time** is a number with `s`, `m`, `h`, `d` or `w`; without a unit it means seconds.
* A **size** is a number with `K`, `M` or `G`; without a unit it means bytes.
* A relative **path** begins in the home folder.
* `a/b` is the element `<b>` inside of `<a>`, and `a@b` is the attribute `b` of `<a>`.
* **†** marks an option that Wazuh 4.14 does not have. [differences.md](differences.md) lists the other differences."""


def render() -> str:
    """Return the whole page."""
    return page(_paragraphs())


def _paragraphs() -> Iterator[str]:
    yield _INTRODUCTION
    yield "## ossec.conf of a manager"
    yield (
        "The file is `etc/ossec.conf`, and its sections stand in `<ossec_config>`. It belongs to one node. "
        f"`garrison cluster config push` sets these sections on all nodes: {_elements(pushed.SECTIONS)}. "
        f"In `<auth>` it sets only {_elements(pushed.AUTH_OPTIONS)}."
    )
    yield from _file(catalog.MANAGER)
    yield from _block(catalog.EVERY_OUTPUT, "Every output")
    yield from _block(catalog.TLS)
    yield "## ossec.conf of an agent"
    yield "Unknown options of `<wodle>`, `<syscheck>` and `<sca>` are warnings. All other unknown options are errors."
    yield from _file(catalog.AGENT)
    yield "## agent.conf"
    yield (
        "The file `etc/shared/GROUP/agent.conf` of a manager reaches the agents of a group, and wins over their "
        "`ossec.conf`. Garrison's agent reads `<localfile>`, `<labels>`, `<client_buffer>`, `<wodle>`, `<syscheck>` and "
        "`<sca>` as above, and `force_reconnect_interval` of `<client>`. The other sections are for stock agents."
    )
    yield (
        "A pattern is plain text that may stand anywhere, in any letter case. `|` separates alternatives, "
        "`^` and `$` anchor them, and `!` at the start negates the pattern."
    )
    yield from _block(catalog.AGENT_CONFIG)
    yield "## Internal options"
    yield (
        "Write lines of `name=number` into `etc/local_internal_options.conf`, and restart the node or the agent. "
        "They win over `etc/internal_options.conf`."
    )
    yield _table(list_options(InternalOptions))
    yield f"Retired options give a warning: {_names(internal.RETIRED_OPTIONS)}."
    unused = _names(internal.UNUSED_OPTION_RANGES)
    yield f"Other names have no effect. The range of these is checked all the same: {unused}."
    yield "## api.yaml"
    yield "The file is `api/configuration/api.yaml`. A node without it serves neither the API nor the console."
    yield _table(_yaml_options(KEYS))
    yield "## security.yaml"
    yield "The file is `api/configuration/security/security.yaml`. It has the first values of a new cluster."
    yield _table(_yaml_options(SECURITY_KEYS))


def _file(blocks: tuple[Block, ...]) -> Iterator[str]:
    others = sorted(set(unused.SECTIONS) - {block.path for block in blocks})
    yield f"These sections of 4.x are accepted with a warning, and have no effect here: {_elements(others)}."
    for block in blocks:
        yield from _block(block)


def _block(block: Block, title: str = "") -> Iterator[str]:
    title = title or "`" + "".join(f"<{name}>" for name in block.path.split("/")) + "`"
    yield f"### {title}" + (f" of the type {block.options[0].type.values}" if block.path == "output" else "")
    yield block.about + (
        " It also takes the options of [every output](#every-output)." if block.is_output else ""
    )
    yield _table(declared for declared in block.options if declared.type not in (NO_EFFECT, IGNORED))
    for kind in (NO_EFFECT, IGNORED):
        if names := [declared.name for declared in block.options if declared.type is kind]:
            yield f"{kind.values}: {_names(names)}."


def _table(options: Iterable[Option]) -> str:
    return table(
        ("option", "values", "default", "description"),
        (
            (
                f"`{declared.name}`" + (" †" if declared.is_ours else ""),
                declared.type.values,
                declared.default or "none",
                declared.about
                + (f" The former name `{declared.former_name}` still works." if declared.former_name else ""),
            )
            for declared in options
        ),
    )


def _yaml_options(keys: Mapping[str, Any], prefix: str = "") -> Iterator[Option]:
    for name, key in keys.items():
        if isinstance(key, Mapping):
            yield from _yaml_options(key, f"{prefix}{name}.")
        else:
            values = ValueType(
                key.check(None)
            )  # None is never valid, so the check describes the valid values
            default = ("no", "yes")[key.default] if isinstance(key.default, bool) else json.dumps(key.default)
            yield Option(prefix + name, values, key.about, f"`{default}`", key.is_ours)


def _names(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def _elements(names: Iterable[str]) -> str:
    return _names(f"<{name}>" for name in names)


if __name__ == "__main__":
    PAGE.write_text(render(), "utf-8")
