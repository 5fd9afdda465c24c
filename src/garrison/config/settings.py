"""Flattens a configuration file into single settings with line numbers, so that the configurations of nodes can be
compared. Pure.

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
"""The maximum number of settings of one node that are compared individually."""

MAX_VALUE_CHARS = 2_000
"""The maximum length of a setting's value."""

MAX_PATH_CHARS = 500
"""The maximum length of a setting's path, such as `cluster/name`."""
ROOT = "ossec_config"
MASK = "*****"

MERGED_SECTIONS = frozenset({"global", "alerts", "ruleset", "rule_test", "cluster", "labels"})
"""Sections whose repeated blocks are merged into one; the last value of an option wins."""

REPEATABLE_OPTIONS = frozenset(
    "node white_list list include rule_include rule_exclude rule_dir decoder_include decoder_exclude decoder_dir "
    "allowed-ips denied-ips copy_from".split()
)
"""Options that may occur several times and in any order.

Each occurrence is identified by its value instead of its position.
"""

SHOWN_SECTIONS = frozenset(
    "global alerts ruleset rule_test cluster labels auth remote logging internal syscheck rootcheck sca "
    "active-response history".split()
)
"""Sections whose values are shown. Values of other sections are hidden, because they may be secrets."""

_OPTION = re.compile(r"\s*([a-z_]{1,40}\.[a-z0-9_]{1,80})\s*=\s*(.*?)\s*")
_SECRET_NAME = re.compile(
    r"(?:.*[_.-])?(?:key|password|passwd|pass|passphrase|secret|secret_value|apikey|token|hook_url|credentials"
    r"|authorization|headers?|connection_string)"
    r"|.*(?:pass_?word|passwd|secret|token)"
    r"|options"  # free text for an integration script, where sites keep tokens
)
_CAMEL_HUMP = re.compile("(?<=[a-z0-9])(?=[A-Z])")
_IN_WORD = r'(?:(?!-->)[^\s"<])'
_URL = re.compile(rf"://({_IN_WORD}+)")
_WHOLE_URL = re.compile(rf"\s*[\w+.-]{{1,40}}://{_IN_WORD}*\s*")
_SECRET_WORD = (
    r"(?:pass(?:word|wd|phrase)|(?<![a-z])pass|(?<![a-z])pwd|secret|token|credentials?"
    r"|(?:api|access|secret|account|application|private).?key)"
)
_VALUE = rf"""(?:(?<=")(?:\\.|[^"\\\n])+(?=")|(?<=')[^'\n]++(?=')|{_IN_WORD}+)"""
_SECRET_ARGUMENTS = tuple(
    re.compile(rf"""((?:{start})(?:\\?["'])?){_VALUE}""", re.IGNORECASE)
    for start in (
        r"\b(?:Bearer|Basic) +|\bAuthorization: *+(?:[a-z]{1,20} +)?",
        r"(?:-u\s+|\s-u|--user(?:=|\s+))(?=\S{1,200}:)",
        r"\b(?:(?:mysql|mariadb)[^|;\n]{0,200}? (?-i:-p)|sshpass +-p *)",
        rf"""{_SECRET_WORD}(?:\\?["'])?[ \t]{{0,40}}[=:][ \t]*|-(?:[a-z]{{1,20}}_)?{_SECRET_WORD}\s+""",
    )
)
"""Secrets in headers and arguments. A quoted value ends at its quote."""
_PRIVATE_KEY = re.compile(
    r"(?:(?<=PRIVATE KEY-----)|(?<=PRIVATE KEY BLOCK-----))(?:(?!-----).)+(?=-----END)", re.DOTALL
)
_COMMAND_OPTIONS = frozenset({"command", "prefilter_cmd"})
_PROGRAM = re.compile(r"""\s*(?:"[^"=]*"|[\w./\\:%$~+!-]+)(?:\s+-[a-zA-Z])*(?:\s+|$)""")
"""The start of a command that holds no secret: the program, and its first flags of one letter."""
_NO_SECRETS = frozenset({"use_password", "require_token", "ssl_manager_key", "audit_key"})
"""Options whose names look like secrets but are not: a flag, a path and a tag of audit rules."""


class Setting(NamedTuple):
    """One option of a configuration file: its path (such as `cluster/name`), its value, and its line number, counted
    from 1.
    """

    path: Annotated[str, Meta(max_length=MAX_PATH_CHARS)]
    value: Annotated[str, Meta(max_length=MAX_VALUE_CHARS)]
    line: Annotated[int, Meta(ge=0, lt=1 << 31)]


def is_secret(path: str) -> bool:
    """Return True if the setting's name indicates a secret, such as a key or password.

    `path` may be a bare option name.
    """
    name = re.sub(r"\[[^/]*\]$", "", path).rsplit("/", 1)[-1]
    # A hump may part two words, as in `sharedKey`, or lie inside one, as in `passPhrase`.
    return _is_secret_name(name.lower()) or _is_secret_name(_CAMEL_HUMP.sub("_", name).lower())


def _is_secret_name(name: str) -> bool:
    if "@" in name:  # an attribute; the `key` of a label is no secret
        name = name.rsplit("@", 1)[-1]
        return name != "key" and _SECRET_NAME.fullmatch(name) is not None
    return name not in _NO_SECRETS and _SECRET_NAME.fullmatch(name) is not None


def redact_text(text: str) -> str:
    """Return `text` with its secrets replaced by MASK.

    This masks the login, path and query of each URL, private keys, and passwords or tokens in command-line arguments.
    """
    text = _URL.sub(_mask_url, _PRIVATE_KEY.sub(MASK, text))
    for pattern in _SECRET_ARGUMENTS:
        text = pattern.sub(rf"\1{MASK}", text)
    return text


def _mask_url(url: re.Match[str]) -> str:
    """Mask the login, path and query of a URL.

    If the URL has an `@` after a slash, everything after the scheme is masked, because the slash may be part of a
    password.
    """
    login, at_sign, location = url[1].rpartition("@")
    if re.search(r"[/?#]", login):
        return f"://{MASK}"
    host, *rest = re.split(r"[/?#]", location, maxsplit=1)
    return f"://{MASK * bool(at_sign)}{at_sign}{host}{f'/{MASK}' if any(rest) else '/' * len(rest)}"


def redact_value(name: str, text: str) -> str:
    """Return the value of an option or attribute with its secrets masked, for users who may not change the
    configuration.
    """
    if name in _COMMAND_OPTIONS and text.strip():  # nothing tells a bare password from another argument
        start = match[0] if (match := _PROGRAM.match(text)) else ""
        return redact_text(start) + MASK * (start != text)
    # its host cannot be separated from its secret parts
    is_odd_url = name.endswith("url") and not _WHOLE_URL.fullmatch(text)
    return (
        MASK
        if text.strip() and (is_odd_url or is_secret(name) or name == "extra_args")
        else redact_text(text)
    )


def redact_json(value: object, name: str = "") -> object:
    """Mask the secrets in a configuration that an agent reports as JSON. `name` is the JSON key that holds `value`."""
    if isinstance(value, dict):
        names = dict.fromkeys(value, name) if is_secret(name) else {}
        if name == "labels":  # its `key` is no secret, but the name of its value
            label = str(value.get("key"))
            names = {"key": "", "value": label if is_secret(label) else ""}
        elif "command" in value:  # without an alias, an agent repeats the command as the source's name
            names = {member: "command" for member, part in value.items() if part == value["command"]} | names
        return {member: redact_json(part, names.get(member, str(member))) for member, part in value.items()}
    if isinstance(value, list):
        return [redact_json(part, name) for part in value]
    return redact_value(name, value) if isinstance(value, str) else value


def is_setting_safe_to_display(path: str) -> bool:
    """Return True if the setting's value may be displayed: it is in SHOWN_SECTIONS and is not a secret."""
    section = re.split(r"[\[/@]", path, maxsplit=1)[0]
    return section in SHOWN_SECTIONS and not is_secret(path)


def parse_xml_settings(text: str, path: str) -> list[Setting]:
    """Return all settings of an `ossec.conf` text in file order. Raises `ConfigError` for invalid XML.

    If several settings have the same path, the last one is the effective value.
    """
    roots = decode_xml(text, path).children
    sections = [section for root in roots for section in (root.children if root.name == ROOT else [root])]
    last_auth = next((section for section in reversed(sections) if section.name == "auth"), None)
    used = [section for section in sections if section.name != "auth" or section is last_auth]
    return _truncate_settings_list(_flatten_elements(used, (), MERGED_SECTIONS))


def parse_internal_settings(text: str) -> list[Setting]:
    """Return all settings of `internal_options.conf`.

    Invalid lines are skipped, because the configuration parser reports them.
    """
    settings = []
    for number, line in enumerate(text.split("\n"), 1):
        match = _OPTION.fullmatch(line)
        if match is not None:
            settings.append(
                Setting(path=f"internal/{match[1]}", value=shorten_with_digest(match[2]), line=number)
            )
    return _truncate_settings_list(settings)


def _truncate_settings_list(settings: Iterable[Setting]) -> list[Setting]:
    """Return at most MAX_SETTINGS settings.

    If there are more, the last entry holds the count and the digest of the omitted settings.
    """
    all_settings = list(settings)
    if len(all_settings) <= MAX_SETTINGS:
        return all_settings
    retained, overflow = all_settings[: MAX_SETTINGS - 1], all_settings[MAX_SETTINGS - 1 :]
    digest = hashlib.sha256(
        repr([(setting.path, setting.value) for setting in overflow]).encode("utf-8", "replace")
    )
    more = f"{len(overflow)} more, {digest.hexdigest()}"
    return [*retained, Setting(path="(the rest)", value=more, line=overflow[0].line)]


def shorten_with_digest(text: str) -> str:
    """Shorten a text longer than MAX_VALUE_CHARS to its beginning plus its SHA-256 digest, so that different texts stay
    different.
    """
    if len(text) <= MAX_VALUE_CHARS:
        return text
    return f"{text[:200]}... sha256 {hashlib.sha256(text.encode('utf-8', 'surrogatepass')).hexdigest()}"


def _flatten_elements(
    elements: list[XmlElement], parent_path: tuple[str, ...], merged_names: frozenset[str]
) -> Iterator[Setting]:
    """Yield the settings in `elements` and their descendants, each under a unique path."""
    counts = Counter(element.name for element in elements)
    seen: Counter[str] = Counter()
    for element in elements:
        name = element.name
        seen[name] += 1
        if (
            name in REPEATABLE_OPTIONS
            and not element.children
            and parent_path
            and parent_path[0].split("[")[0] in SHOWN_SECTIONS
        ):
            step = f"{name}[{element.text[:200].replace('/', '|')}]"
        elif counts[name] > 1 and name not in merged_names:
            step = f"{name}[{seen[name]}]"
        else:
            step = name
        yield from _flatten_element(element, (*parent_path, step))


def _flatten_element(element: XmlElement, path_parts: tuple[str, ...]) -> Iterator[Setting]:
    setting_path = "/".join(path_parts)[:MAX_PATH_CHARS]
    for name, value in element.attributes.items():
        yield Setting(
            path=f"{setting_path}@{name}"[:MAX_PATH_CHARS],
            value=shorten_with_digest(value),
            line=element.line,
        )
    if not element.children:
        if len(path_parts) == 1 and path_parts[0] in MERGED_SECTIONS and not element.text:
            return  # an empty block of these sections has no effect, but an empty <auth> opens enrollment
        yield Setting(path=setting_path, value=shorten_with_digest(element.text), line=element.line)
        return
    names = frozenset(child.name for child in element.children if not child.children)
    is_single = path_parts[0] in MERGED_SECTIONS - {"labels"} or path_parts[0] == "auth"
    yield from _flatten_elements(
        element.children, path_parts, names - REPEATABLE_OPTIONS if is_single else frozenset()
    )
