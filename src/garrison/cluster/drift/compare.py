"""Computes configuration drift between nodes: differing settings, differing shared files, and edits that are not in
effect yet. Pure.

Secrets never leave a node. A node responds with an HMAC of each secret, under a key that the requesting node made for
this one request. Equal secrets are therefore visible, but no response reveals a secret. Only nodes with the cluster's
key may ask (`garrison.coordination.gateway.rights`).
"""

from __future__ import annotations

import hashlib
import hmac
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Annotated

from msgspec import Meta, structs

from garrison.cluster.settings.versions import VersionNumber
from garrison.config.pushed import AUTH_OPTIONS, SECTIONS
from garrison.config.settings import MAX_SETTINGS, Setting, is_setting_safe_to_display, redact_text
from garrison.core.rpc import max_length_constraint
from garrison.web.answers.cluster import Drift, SettingDifference

SECRET = "(secret)"
PUSHED_PREFIX = "pushed "
"""Name prefix that marks centrally pushed configuration in the list of a node's files."""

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
        (r"cluster/engine_port", "workers do not use it, and members check it at their start"),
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
        (
            r"(?:office365|ms-graph|github|gcp-pubsub|gcp-bucket)(?:$|[\[/@]).*",
            "only the master's section is used",
        ),
        (r"(?:localfile|syscheck|sca|wodle|logging)(?:$|[\[/@]).*", "what this host reads"),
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
"""Patterns of the settings that may differ between nodes, each with the reason.

All other settings must be equal on every node.
"""

LOCAL_FILE_REASON = "each host may have a certificate of its own"


MAX_FILES = 8
"""Maximum number of configuration files that one node may report."""

MAX_LISTED_FILES = 5_000
"""Maximum number of shared files that are compared by an individual digest."""

MAX_TEXT, MAX_UNAPPLIED = 1_000, 50
"""Maximum length of a reason text, and maximum number of unapplied sections that a node reports."""

_Text = Annotated[str, Meta(max_length=MAX_TEXT)]
_Settings = Annotated[tuple[Setting, ...], Meta(max_length=MAX_SETTINGS)]
_Digests = Annotated[
    Mapping[_Text, Annotated[str, max_length_constraint(64)]], Meta(max_length=MAX_LISTED_FILES)
]


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSettings:
    """The configuration that one node reports for drift detection.

    `unapplied` lists the sections edited since the node read them.
    """

    node: str
    files: Annotated[
        tuple[tuple[Annotated[str, max_length_constraint(200)], _Settings], ...], Meta(max_length=MAX_FILES)
    ]
    """Each configuration file with its settings, in order of increasing precedence.

    Secret values are replaced by HMACs.
    """
    unapplied: Annotated[tuple[_Text, ...], Meta(max_length=MAX_UNAPPLIED)] = ()
    shared: _Digests = field(default_factory=dict)
    """The digest of each shared file, by path. A secret file has an HMAC instead."""
    own: _Digests = field(default_factory=dict)
    """The HMAC of each file that is not shared between nodes, by path."""
    version: VersionNumber = 0
    """The version number of the pushed configuration that the node uses."""
    refused: _Text = ""
    """The reason why the node rejected the newest pushed configuration; empty if it did not."""


def mask_secret_settings(settings: Sequence[Setting], nonce: bytes) -> tuple[Setting, ...]:
    """Return the settings with each secret value replaced by its HMAC, so that they can be sent to other nodes."""
    return tuple(
        setting
        if is_setting_safe_to_display(setting.path) and redact_text(setting.value) == setting.value
        else Setting(path=setting.path, value=compute_hmac(setting.value, nonce), line=setting.line)
        for setting in settings
    )


def compute_hmac(value: str, nonce: bytes) -> str:
    """Return the hex HMAC-SHA256 of a secret value, keyed with the requesting node's nonce."""
    return hmac.new(nonce, value.encode("utf-8", "surrogatepass"), hashlib.sha256).hexdigest()


Places = Mapping[str, tuple[str, str] | None]


def compute_drift(
    nodes: Sequence[NodeSettings],
    unreachable: Mapping[str, str] | None = None,
    *,
    newest_version: int = 0,
    cluster_digests: Mapping[str, str] | None = None,
) -> Drift:
    """Compare the settings and files that the nodes reported, and return all differences.

    `newest_version` is the number of the newest pushed configuration. `cluster_digests` has the cluster's digest of
    each shared file; None when it is unknown.
    """
    drift = Drift(
        settings=_compare_settings(nodes),
        files=(*_compare_shared_files(nodes, cluster_digests), *_compare_unshared_node_files(nodes)),
        unapplied={node.node: node.unapplied for node in nodes if node.unapplied},
        pushed=_find_pushed_config_problems(nodes, newest_version),
        silent=dict(unreachable or {}),
    )
    needs_fix = any(not difference.may for difference in (*drift.settings, *drift.files))
    return structs.replace(drift, clean=not (needs_fix or drift.unapplied or drift.pushed or drift.silent))


def _compare_settings(nodes: Sequence[NodeSettings]) -> tuple[SettingDifference, ...]:
    effective_settings = {node.node: _index_settings_by_path(node, with_pushed=True) for node in nodes}
    local_settings = {node.node: _index_settings_by_path(node, with_pushed=False) for node in nodes}
    differences = []
    for path in sorted({path for values in effective_settings.values() for path in values}):
        in_use = {name: values.get(path) for name, values in effective_settings.items()}
        in_local_files = {name: values.get(path) for name, values in local_settings.items()}
        if _values_differ_between_nodes(in_use):
            allowed_reason = _find_reason_setting_may_differ(path, in_use)
            remedy = "" if allowed_reason else _suggest_fix_for_drifted_setting(path, in_use)
            differences.append(
                SettingDifference(
                    path=path, values=_mask_values_if_secret(path, in_use), may=allowed_reason, do=remedy
                )
            )
        elif _values_differ_between_nodes(in_local_files) and all(
            place and place[1].startswith(PUSHED_PREFIX) for place in in_use.values()
        ):
            allowed_reason = "overridden on all nodes by the pushed configuration"
            differences.append(
                SettingDifference(
                    path=path, values=_mask_values_if_secret(path, in_local_files), may=allowed_reason
                )
            )
    return tuple(differences)


def _index_settings_by_path(node: NodeSettings, *, with_pushed: bool) -> dict[str, tuple[str, str]]:
    return {
        setting.path: (setting.value, f"{file}:{setting.line}")
        for file, settings in node.files
        if with_pushed or not file.startswith(PUSHED_PREFIX)
        for setting in settings
    }


def _values_differ_between_nodes(values_by_node: Places) -> bool:
    return len({value[0] if value is not None else None for value in values_by_node.values()}) > 1


def _find_reason_setting_may_differ(setting_path: str, values_by_node: Places) -> str:
    if (
        setting_path == "cluster/key"
        and len({value[0] for value in values_by_node.values() if value is not None}) > 1
    ):
        return ""
    return next((reason for pattern, reason in MAY_DIFFER if pattern.fullmatch(setting_path)), "")


def _mask_values_if_secret(setting_path: str, values_by_node: Places) -> Places:
    """If the setting is secret, replace each node's value with a letter; equal secrets get the same letter.

    Otherwise return the values unchanged.
    """
    return (
        values_by_node
        if is_setting_safe_to_display(setting_path)
        else _mask_secret_values_with_letters(values_by_node)
    )


def _mask_secret_values_with_letters(values_by_node: Places) -> Places:
    distinct_values = sorted({value[0] for value in values_by_node.values() if value is not None})
    return {
        node: (f"{SECRET} {_to_letter_label(distinct_values.index(value[0]))}", value[1])
        if value is not None
        else None
        for node, value in values_by_node.items()
    }


def _to_letter_label(number: int) -> str:
    """Convert an index to a label: 0 to 25 give A to Z, 26 gives A1, and so on."""
    return chr(65 + number % 26) + (str(number // 26) if number >= 26 else "")


def _suggest_fix_for_drifted_setting(setting_path: str, values_by_node: Places) -> str:
    """Return advice for a drifted setting: which nodes to edit, and how to apply the edit.

    The advice names the nodes that differ from the most common value. If no value is the most common, it names no node.
    """
    counts = Counter(value[0] if value is not None else None for value in values_by_node.values())
    (common, top_count), *others = counts.most_common()
    outliers = sorted(
        node for node, value in values_by_node.items() if (value[0] if value else None) != common
    )
    nodes_text = (
        ", ".join(outliers) if top_count > max(count for _, count in others) else "one node or the other"
    )
    section = re.split(r"[\[/@]", setting_path, maxsplit=1)[0]
    apply_step = "wazuh-control reload" if section in ("ruleset", "alerts") else "a restart"
    option = setting_path.split("/")[1] if "/" in setting_path else ""
    is_pushable = section in SECTIONS and (section != "auth" or option in AUTH_OPTIONS)
    push = "; or set it for all: garrison cluster config push" if is_pushable else ""
    return f"edit it on {nodes_text}, then {apply_step} there{push}"


def _compare_shared_files(
    nodes: Sequence[NodeSettings], cluster_digests: Mapping[str, str] | None
) -> tuple[SettingDifference, ...]:
    paths = sorted({*(cluster_digests or ()), *(path for node in nodes for path in node.shared)})
    differences = []
    for path in paths:
        values: dict[str, tuple[str, str] | None] = {
            node.node: (digest, "") if (digest := node.shared.get(path)) is not None else None
            for node in nodes
        }
        if cluster_digests is not None:
            values["(cluster)"] = (
                (cluster_digest, "") if (cluster_digest := cluster_digests.get(path)) is not None else None
            )
        if _values_differ_between_nodes(values):
            remedy = "nodes correct this within seconds; if it remains, see logs/cluster.log there"
            differences.append(
                SettingDifference(path=path, values=_format_file_digests_for_display(path, values), do=remedy)
            )
    return tuple(differences)


def _format_file_digests_for_display(path: str, digests_by_node: Places) -> Places:
    if path in SECRET_FILES or path.startswith("etc/shared/"):
        return _mask_secret_values_with_letters(digests_by_node)
    return {
        node: (value[0][:12], "") if value is not None else None for node, value in digests_by_node.items()
    }


SECRET_FILES = frozenset({"etc/authd.pass"})
"""Shared files that hold secrets. Their plain digest is never shown, because it would allow guessing the content."""


def _compare_unshared_node_files(nodes: Sequence[NodeSettings]) -> tuple[SettingDifference, ...]:
    differences = []
    for path in sorted({path for node in nodes for path in node.own}):
        values: dict[str, tuple[str, str] | None] = {
            node.node: (digest, "") if (digest := node.own.get(path)) is not None else None for node in nodes
        }
        if _values_differ_between_nodes(values):
            differences.append(
                SettingDifference(
                    path=path, values=_mask_secret_values_with_letters(values), may=LOCAL_FILE_REASON
                )
            )
    return tuple(differences)


def _find_pushed_config_problems(nodes: Sequence[NodeSettings], newest_version: int) -> dict[str, str]:
    problems = {}
    for node in nodes:
        if node.refused:
            problems[node.node] = node.refused
        elif node.version != newest_version:
            problems[node.node] = (
                f"it uses version {node.version or 'none'}, the newest is {newest_version or 'none'}"
            )
    return problems
