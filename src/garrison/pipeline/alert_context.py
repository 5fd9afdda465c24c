"""The facts about this node and its agents that alerts contain. They come from the configuration and from keepalives."""

from __future__ import annotations

from collections.abc import Callable

from garrison.alerts.attack import mitre_object
from garrison.alerts.labels import Labels, labels_of_keepalive, visible_labels
from garrison.alerts.record import Context
from garrison.config.model import ManagerConfig

LOCAL_AGENT = "000"


def alert_context(
    config: ManagerConfig,
    host_name: str,
    address_of: Callable[[str], str | None],
    labels_of: Callable[[str], str | None],
) -> Context:
    """The context of alerts. `labels_of` and `address_of` return the labels and the address of an agent's keepalive."""
    cluster = config.cluster
    is_shown = cluster.present and not cluster.disabled and not cluster.hidden
    shows_hidden = bool(config.internal.analysisd_show_hidden_labels)

    def labels(identity: str) -> Labels | None:
        if identity == LOCAL_AGENT:
            own = ((label.key, label.value, label.hidden) for label in config.labels)
            return visible_labels(own, shows_hidden=shows_hidden) if config.labels else None
        text = labels_of(identity)
        return labels_of_keepalive(text, shows_hidden=shows_hidden) if text else None

    return Context(
        manager_name=host_name,
        cluster_name=cluster.name if is_shown else None,
        node_name=cluster.node_name if is_shown else None,
        agent_ip=address_of,
        labels=labels,
        mitre=mitre_object,
    )
