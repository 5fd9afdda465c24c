"""The typed requests with which a backup saves and restores the incidents. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from garrison.core.rpc import Count, Request, Via, rpc


class IncidentExport(Struct, frozen=True):
    """A snapshot with `count` incidents."""

    snapshot: bytes
    count: Count


class SavedIncidents(Struct, frozen=True):
    """The file in which a backup's snapshot waits. `foreign_ids` do not name the same agents in this cluster."""

    snapshot: bytes
    foreign_ids: Sequence[str] = ()
    revives: bool = False
    """True if incidents with work come back although this cluster has deleted them."""


class ImportedIncidents(Struct, frozen=True):
    """The number of restored incidents, and of those that were left out for their agents."""

    count: Count
    is_merged: bool
    """True if the cluster keeps its own incidents, and adds only those with work."""
    foreign_count: Count = 0


@rpc("export_incidents", Via.SOCKET)
class ExportIncidents(Request[IncidentExport], frozen=True):
    """Read all incidents, their work and the site's baseline from the cluster engine."""


@rpc("import_incidents", Via.SOCKET)
class ImportIncidents(Request[ImportedIncidents], frozen=True, kw_only=True):
    """Restore the `SavedIncidents` that wait in the master's home. No work of this cluster is lost."""

    is_tried: bool
