"""A configuration file as single settings with their lines, so that nodes can be compared. Pure.

<cluster><name>wazuh</name>            cluster/name                      wazuh       line 3
two <global> blocks                    global/logall                     the last one counts, as for the reader
two <remote> blocks                    remote[2]/port                    514         line 9
<node>a</node><node>b</node>           cluster/nodes/node[b]             b           line 12: lists by their values
monitord.sign=1                        internal/monitord.sign            1           line 4
"""

from __future__ import annotations

import hashlib
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Annotated, NamedTuple

from msgspec import Meta

from garrison.config.xml import XmlElement, decode_xml

MAX_SETTINGS = 5_000
"""Settings of one node that are compared by name."""

MAX_VALUE = 2_000
"""Characters of a value."""

MAX_PATH = 500
"""Characters of a name."""
ROOT = "ossec_config"
MASK = "*****"

MERGED_SECTIONS = frozenset({"global", "alerts", "ruleset", "rule_test", "cluster", "labels"})
"""Sections whose blocks count as one; the last value of an option counts."""

LISTS = frozenset(
    "node white_list list include rule_include rule_exclude rule_dir decoder_include decoder_exclude decoder_dir "
    "allowed-ips denied-ips copy_from".split()
)
"""Options that may be repeated in any order. Their values distinguish them."""

SHOWN_SECTIONS = frozenset(
    "global alerts ruleset rule_test cluster labels auth remote logging internal syscheck rootcheck sca "
    "active-response history".split()
)
"""Sections whose values are shown. Values of other sections are hidden, because they may be secrets."""

_OPTION = re.compile(r"\s*([a-z_]{1,40}\.[a-z0-9_]{1,80})\s*=\s*(.*?)\s*")
_SECRET_NAME = re.compile(
    r"(?:.*[_-])?(?:key|password|passwd|pass|passphrase|secret|secret_value|apikey|token|hook_url|credentials"
    r"|authorization|headers?|connection_string)"
    r"|options"  # free text for an integration script, where sites keep tokens
)
_IN_WORD = r'(?:(?!-->)[^\s"<])'
_URL = re.compile(rf"://({_IN_WORD}+)")
_WHOLE_URL = re.compile(rf"\s*[\w+.-]{{1,40}}://{_IN_WORD}*\s*")
_SECRET_WORD = "(?:password|passwd|secret|token|api.?key|credentials?)"
_SECRET_ARGUMENT = re.compile(
    rf"((?:\b(?:Bearer|Basic) |-(?:u|-user) (?=\S{{1,200}}:)|{_SECRET_WORD}(?:=|: ?)|-{_SECRET_WORD} )[\"']?){_IN_WORD}+",
    re.IGNORECASE,
)
_NO_SECRETS = frozenset({"use_password", "ssl_manager_key", "audit_key"})
"""A flag, a path and a tag of audit rules, which are no secrets in spite of their names."""


class Setting(NamedTuple):
    """One value in a file. `path` names it, and `line` counts from 1."""

    path: Annotated[str, Meta(max_length=MAX_PATH)]
    value: Annotated[str, Meta(max_length=MAX_VALUE)]
    line: Annotated[int, Meta(ge=0, lt=1 << 31)]


def is_secret(path: str) -> bool:
    """True for a setting with the name of a secret; `path` may be the name of an option alone."""
    name = re.sub(r"\[[^/]*\]$", "", path).rsplit("/", 1)[-1]
    if "@" in name:  # an attribute; the `key` of a label is no secret
        name = name.rsplit("@", 1)[-1]
        return name != "key" and _SECRET_NAME.fullmatch(name) is not None
    return name not in _NO_SECRETS and _SECRET_NAME.fullmatch(name) is not None


def without_secrets(text: str) -> str:
    """`text` with MASK for the login, path and query of each URL, and for secrets in the words of a command."""
    return _SECRET_ARGUMENT.sub(lambda argument: argument[1] + MASK, _URL.sub(_masked_url, text))


def _masked_url(url: re.Match[str]) -> str:
    """An `@` behind a slash may end a password or stand in a path, so no part of such a URL is shown."""
    login, at, place = url[1].rpartition("@")
    if re.search(r"[/?#]", login):
        return f"://{MASK}"
    host, *rest = re.split(r"[/?#]", place, maxsplit=1)
    return f"://{MASK * bool(at)}{at}{host}{f'/{MASK}' if any(rest) else '/' * len(rest)}"


def redact_value(name: str, text: str) -> str:
    """The value of an option or attribute for users who may not change it."""
    # its host cannot be told from the rest
    is_odd_url = name.endswith("url") and not _WHOLE_URL.fullmatch(text)
    return MASK if text.strip() and (is_odd_url or is_secret(name)) else without_secrets(text)


def redact_json(value: object, name: str = "") -> object:
    """A configuration that an agent reports as JSON, for users who may not change it. `name` is the member of `value`."""
    if isinstance(value, dict):
        is_label = name == "labels"  # its `key` is the label's name
        return {
            member: redact_json(part, "" if is_label and member == "key" else member)
            for member, part in value.items()
        }
    if isinstance(value, list):
        return [redact_json(part, name) for part in value]
    return redact_value(name, value) if isinstance(value, str) else value


def is_value_visible(path: str) -> bool:
    """True for a setting whose value is shown."""
    section = re.split(r"[\[/@]", path, maxsplit=1)[0]
    return section in SHOWN_SECTIONS and not is_secret(path)


def settings_of_xml(text: str, path: str) -> list[Setting]:
    """All settings of `ossec.conf` in their order. Raises `ConfigError` for invalid XML.

    The last setting with the same path counts.
    """
    roots = decode_xml(text, path).children
    sections = [section for root in roots for section in (root.children if root.name == ROOT else [root])]
    last_auth = next((section for section in reversed(sections) if section.name == "auth"), None)
    used = [section for section in sections if section.name != "auth" or section is last_auth]
    return _limit_settings(_flatten_elements(used, (), MERGED_SECTIONS))


def parse_internal_settings(text: str) -> list[Setting]:
    """All settings of `internal_options.conf`. Invalid lines are ignored, because the parser reports them."""
    settings = []
    for number, line in enumerate(text.split("\n"), 1):
        match = _OPTION.fullmatch(line)
        if match is not None:
            settings.append(
                Setting(path=f"internal/{match[1]}", value=shorten_with_digest(match[2]), line=number)
            )
    return _limit_settings(settings)


def _limit_settings(settings: Iterable[Setting]) -> list[Setting]:
    """At most MAX_SETTINGS; the last one then holds the number and the digest of the others."""
    every = list(settings)
    if len(every) <= MAX_SETTINGS:
        return every
    kept, left = every[: MAX_SETTINGS - 1], every[MAX_SETTINGS - 1 :]
    digest = hashlib.sha256(
        repr([(setting.path, setting.value) for setting in left]).encode("utf-8", "replace")
    )
    more = f"{len(left)} more, {digest.hexdigest()}"
    return [*kept, Setting(path="(the rest)", value=more, line=left[0].line)]


def shorten_with_digest(text: str) -> str:
    """`text`, or its beginning and its digest, so that different texts stay different."""
    if len(text) <= MAX_VALUE:
        return text
    return f"{text[:200]}... sha256 {hashlib.sha256(text.encode('utf-8', 'surrogatepass')).hexdigest()}"


def _flatten_elements(
    elements: list[XmlElement], way: tuple[str, ...], merged: frozenset[str]
) -> Iterator[Setting]:
    """The settings below `elements`, each under a unique name."""
    counts = Counter(element.name for element in elements)
    seen: Counter[str] = Counter()
    for element in elements:
        name = element.name
        seen[name] += 1
        if name in LISTS and not element.children and way and way[0].split("[")[0] in SHOWN_SECTIONS:
            step = f"{name}[{element.text[:200].replace('/', '|')}]"
        elif counts[name] > 1 and name not in merged:
            step = f"{name}[{seen[name]}]"
        else:
            step = name
        yield from _flatten_element(element, (*way, step))


def _flatten_element(element: XmlElement, way: tuple[str, ...]) -> Iterator[Setting]:
    place = "/".join(way)[:MAX_PATH]
    for name, value in element.attributes.items():
        yield Setting(path=f"{place}@{name}"[:MAX_PATH], value=shorten_with_digest(value), line=element.line)
    if not element.children:
        if len(way) == 1 and way[0] in MERGED_SECTIONS and not element.text:
            return  # an empty block of these sections has no effect, but an empty <auth> opens enrollment
        yield Setting(path=place, value=shorten_with_digest(element.text), line=element.line)
        return
    names = frozenset(child.name for child in element.children if not child.children)
    is_single = way[0] in MERGED_SECTIONS - {"labels"} or way[0] == "auth"
    yield from _flatten_elements(element.children, way, names - LISTS if is_single else frozenset())
