"""Finds differences between nodes: settings by file and line, shared files by digest, and files that are not in use.
Pure.

Secrets never leave a node. A node answers with an HMAC of each secret, under a key that the asking node made for this
one question. Equal secrets are therefore visible, but no answer reveals a secret. Only nodes with the cluster's key may
ask (`garrison.coordination.gateway.rights`).
"""

from __future__ import annotations

import hashlib
import hmac
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Annotated

from msgspec import Meta

from garrison.cluster.settings.versions import VersionNumber
from garrison.config.pushed import AUTH_OPTIONS, SECTIONS
from garrison.config.settings import MAX_SETTINGS, Setting, is_value_visible, without_secrets
from garrison.core.rpc import text_limit

SECRET = "(secret)"
PUSHED = "pushed "
"""Prefix of pushed texts in the list of a node's files."""

MAY_DIFFER: tuple[tuple[re.Pattern[str], str], ...] = tuple(
    (re.compile(pattern), reason)
    for pattern, reason in (
        (r"cluster/node_name", "each node has its own"),
        (r"cluster/node_type", "candidates and workers"),
        (r"feeds/.*", "one node fetches the feed for all"),
        (r"cluster/(?:bind|advertised)_addr", "each node has its own address"),
        (
            r"cluster/(?:key|identity)",
            "an issued identity takes the place of the key; keys themselves must be equal",
        ),
        (r"cluster/engine_path", "the path of the engine's program depends on the host"),
        (r"(?:remote(?:\[\d+\])?|auth)/(?:local_ip|ipv6)", "an address of this host"),
        (r"auth/ssl_(?:manager_cert|manager_key|agent_ca)", "file paths depend on the host"),
        (r"auth/(?:port|disabled|remote_enrollment)", "where agents enroll"),
        (
            r"remote(?:\[\d+\])?/(?:allowed-ips|denied-ips|port|protocol|connection|proxy_.*)(?:\[[^/]*\])?",
            "what this node listens to",
        ),
        (r"labels(?:\[\d+\])?/label.*", "it describes this node in alerts"),
        (r"history.*", "each node has its own disk and copies"),
        (r"localfile.*", "what this host reads"),
        (
            r"internal/(?!analysisd\.(?:default_timeframe|show_hidden_labels|log_fw)$)"
            r"(?!remoted\.(?:verify_msg_id|guess_agent_group)$)(?!monitord\.delete_old_agents$).*",
            "tuning of this host",
        ),
        (
            r"(?!(?:global|alerts|cluster|auth|remote|ruleset|rule_test|labels|internal|\(the rest\))(?:$|[\[/@])).*",
            "it has no effect in this product",
        ),
    )
)
"""Settings that may differ, with the reason. All others must be equal on every node."""

OWN_FILES = "each host may have a certificate of its own"


MAX_FILES = 8
"""Configuration files of one node."""

MAX_LISTED_FILES = 5_000
"""Shared files with a digest of their own."""

MAX_TEXT, MAX_UNAPPLIED = 1_000, 50
"""Characters of a reason, and sections that are not in use."""

_Text = Annotated[str, Meta(max_length=MAX_TEXT)]
_Settings = Annotated[tuple[Setting, ...], Meta(max_length=MAX_SETTINGS)]
_Digests = Annotated[Mapping[_Text, Annotated[str, text_limit(64)]], Meta(max_length=MAX_LISTED_FILES)]


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSettings:
    """The settings of one node. `unapplied` are sections whose file has changed since the node read it."""

    node: str
    files: Annotated[
        tuple[tuple[Annotated[str, text_limit(200)], _Settings], ...], Meta(max_length=MAX_FILES)
    ]
    """Each file with its settings, the overriding ones last; secrets are HMACs."""
    unapplied: Annotated[tuple[_Text, ...], Meta(max_length=MAX_UNAPPLIED)] = ()
    shared: _Digests = field(default_factory=dict)
    """Shared file -> digest; the digest of a secret is an HMAC."""
    own: _Digests = field(default_factory=dict)
    """The HMAC of each file that is not shared between nodes, by path."""
    version: VersionNumber = 0
    """The pushed version that the node uses."""
    refused: _Text = ""
    """Why the node does not use the newest pushed version."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SettingDifference:
    """A setting or file that is not equal on all nodes. `values` has (value, place) for each node, None where it is
    missing."""

    path: str
    values: Mapping[str, tuple[str, str] | None]
    may: str = ""
    """Why the difference is allowed; empty when it is not."""
    do: str = ""
    """The remedy for a difference that is not allowed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Drift:
    """All differences between the nodes."""

    settings: tuple[SettingDifference, ...] = ()
    files: tuple[SettingDifference, ...] = ()
    unapplied: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    pushed: Mapping[str, str] = field(default_factory=dict)
    """Node -> why it does not use the newest pushed version."""
    silent: Mapping[str, str] = field(default_factory=dict)
    """Nodes that did not answer, with the reason."""
    nodes: tuple[str, ...] = ()
    """All nodes that were asked."""
    clean: bool = True
    """True when no difference needs an operator."""


def mask_secret_settings(settings: Sequence[Setting], nonce: bytes) -> tuple[Setting, ...]:
    """Return the settings for other nodes, with an HMAC in place of each secret value."""
    return tuple(
        setting
        if is_value_visible(setting.path) and without_secrets(setting.value) == setting.value
        else Setting(path=setting.path, value=compute_hmac(setting.value, nonce), line=setting.line)
        for setting in settings
    )


def compute_hmac(value: str, nonce: bytes) -> str:
    """Return the HMAC of a secret for the node that made the nonce."""
    return hmac.new(nonce, value.encode("utf-8", "surrogatepass"), hashlib.sha256).hexdigest()


Places = Mapping[str, tuple[str, str] | None]


def compute_drift(
    nodes: Sequence[NodeSettings],
    silent: Mapping[str, str] | None = None,
    *,
    newest: int = 0,
    truth: Mapping[str, str] | None = None,
) -> Drift:
    """Return the differences between the nodes that answered.

    `newest` is the newest pushed version. `truth` has the cluster's digest of each shared file; None when it is
    unknown.
    """
    drift = Drift(
        settings=_compare_settings(nodes),
        files=(*_compare_shared_files(nodes, truth), *_compare_local_files(nodes)),
        unapplied={node.node: node.unapplied for node in nodes if node.unapplied},
        pushed=_find_pushed_config_problems(nodes, newest),
        silent=dict(silent or {}),
    )
    must = any(not difference.may for difference in (*drift.settings, *drift.files))
    return replace(drift, clean=not (must or drift.unapplied or drift.pushed or drift.silent))


def _compare_settings(nodes: Sequence[NodeSettings]) -> tuple[SettingDifference, ...]:
    used = {node.node: _index_settings_by_path(node, with_pushed=True) for node in nodes}
    own = {node.node: _index_settings_by_path(node, with_pushed=False) for node in nodes}
    differences = []
    for path in sorted({path for values in used.values() for path in values}):
        in_use = {name: values.get(path) for name, values in used.items()}
        in_own = {name: values.get(path) for name, values in own.items()}
        if _has_different_values(in_use):
            may = _find_reason_to_differ(path, in_use)
            do = "" if may else _suggest_fix(path, in_use)
            differences.append(
                SettingDifference(path=path, values=_mask_values_if_secret(path, in_use), may=may, do=do)
            )
        elif _has_different_values(in_own) and all(
            place and place[1].startswith(PUSHED) for place in in_use.values()
        ):
            may = "overridden on all nodes by the pushed configuration"
            differences.append(
                SettingDifference(path=path, values=_mask_values_if_secret(path, in_own), may=may)
            )
    return tuple(differences)


def _index_settings_by_path(node: NodeSettings, *, with_pushed: bool) -> dict[str, tuple[str, str]]:
    return {
        setting.path: (setting.value, f"{file}:{setting.line}")
        for file, settings in node.files
        if with_pushed or not file.startswith(PUSHED)
        for setting in settings
    }


def _has_different_values(values: Places) -> bool:
    return len({value[0] if value is not None else None for value in values.values()}) > 1


def _find_reason_to_differ(path: str, values: Places) -> str:
    if path == "cluster/key" and len({value[0] for value in values.values() if value is not None}) > 1:
        return ""
    return next((reason for pattern, reason in MAY_DIFFER if pattern.fullmatch(path)), "")


def _mask_values_if_secret(path: str, values: Places) -> Places:
    """Return the values with a letter for each secret. Nodes with the same secret have the same letter."""
    return values if is_value_visible(path) else _replace_values_with_letters(values)


def _replace_values_with_letters(values: Places) -> Places:
    known = sorted({value[0] for value in values.values() if value is not None})
    return {
        node: (f"{SECRET} {_to_letter_label(known.index(value[0]))}", value[1]) if value is not None else None
        for node, value in values.items()
    }


def _to_letter_label(number: int) -> str:
    """Return A to Z, then A1 and so on."""
    return chr(65 + number % 26) + (str(number // 26) if number >= 26 else "")


def _suggest_fix(path: str, values: Places) -> str:
    """Return the remedy: the nodes to change, and the command that applies it. The minority is reported as wrong; with
    two nodes, both are."""
    counts = Counter(value[0] if value is not None else None for value in values.values())
    (common, top_count), *others = counts.most_common()
    odd = sorted(node for node, value in values.items() if (value[0] if value else None) != common)
    who = ", ".join(odd) if top_count > max(count for _, count in others) else "one node or the other"
    section = re.split(r"[\[/@]", path, maxsplit=1)[0]
    then = "wazuh-control reload" if section in ("ruleset", "alerts") else "a restart"
    option = path.split("/")[1] if "/" in path else ""
    is_pushable = section in SECTIONS and (section != "auth" or option in AUTH_OPTIONS)
    push = "; or set it for all: garrison cluster config push" if is_pushable else ""
    return f"edit it on {who}, then {then} there{push}"


def _compare_shared_files(
    nodes: Sequence[NodeSettings], truth: Mapping[str, str] | None
) -> tuple[SettingDifference, ...]:
    paths = sorted({*(truth or ()), *(path for node in nodes for path in node.shared)})
    differences = []
    for path in paths:
        values: dict[str, tuple[str, str] | None] = {
            node.node: (digest, "") if (digest := node.shared.get(path)) is not None else None
            for node in nodes
        }
        if truth is not None:
            values["(cluster)"] = (there, "") if (there := truth.get(path)) is not None else None
        if _has_different_values(values):
            do = "nodes correct this within seconds; if it remains, see logs/cluster.log there"
            differences.append(SettingDifference(path=path, values=_format_digests(path, values), do=do))
    return tuple(differences)


def _format_digests(path: str, values: Places) -> Places:
    if path in SECRET_FILES:
        return _replace_values_with_letters(values)
    return {node: (value[0][:12], "") if value is not None else None for node, value in values.items()}


SECRET_FILES = frozenset({"etc/authd.pass"})
"""Shared files whose plain digest would help to guess them."""


def _compare_local_files(nodes: Sequence[NodeSettings]) -> tuple[SettingDifference, ...]:
    differences = []
    for path in sorted({path for node in nodes for path in node.own}):
        values: dict[str, tuple[str, str] | None] = {
            node.node: (digest, "") if (digest := node.own.get(path)) is not None else None for node in nodes
        }
        if _has_different_values(values):
            differences.append(
                SettingDifference(path=path, values=_replace_values_with_letters(values), may=OWN_FILES)
            )
    return tuple(differences)


def _find_pushed_config_problems(nodes: Sequence[NodeSettings], newest: int) -> dict[str, str]:
    problems = {}
    for node in nodes:
        if node.refused:
            problems[node.node] = node.refused
        elif node.version != newest:
            problems[node.node] = (
                f"it uses version {node.version or 'none'}, the newest is {newest or 'none'}"
            )
    return problems
