"""Questions about the pushed configuration, and about differences between nodes. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated

from msgspec import Meta, Struct

from garrison.cluster.drift.compare import Drift, NodeSettings
from garrison.cluster.settings.versions import (
    MAX_MESSAGE,
    ConfigCheckResult,
    ConfigVersion,
    PushedText,
    UsedVersion,
)
from garrison.core.rpc import Name, PlainNames, Request, SignedRequest, Via, rpc, text_limit

CHECKED_WITHIN_S = 15.0
"""Time for a node to check a text."""

PUSHED_WITHIN_S = 80.0
"""Time for the master's answer."""


_Message = Annotated[str, text_limit(MAX_MESSAGE)]
_Path = Annotated[str, text_limit(1000)]


class PushOutcome(Struct, frozen=True):
    """The version in use, None after a dry run; and node -> sections that need a restart."""

    version: int | None
    changed: bool
    needs_restart: Mapping[str, Sequence[str]]


@rpc("config_push", Via.SOCKET)
class PushConfig(SignedRequest[PushOutcome], frozen=True):
    """Push a text to all nodes, or to `nodes`. Answer when every live node uses it; `Refused` has all faults."""

    text: PushedText = ""
    nodes: PlainNames = ()
    message: _Message = ""
    remove: bool = False
    dry_run: bool = False


@rpc("config_rollback", Via.SOCKET)
class RollBackConfig(SignedRequest[PushOutcome], frozen=True, omit_defaults=True):
    """Store an earlier version under a new number; by default the one before the last push. It may be repeated."""

    version: int | None = None
    message: _Message = ""


@rpc("config_push", Via.CALL, PUSHED_WITHIN_S)
class StoreConfig(PushConfig, frozen=True):
    """A push or a rollback as the master gets it. `who` is the account and its node."""

    who: Annotated[str, text_limit(300)] = "?"
    back_to: int | None = None


@rpc("config_check", Via.CALL, CHECKED_WITHIN_S)
class CheckConfig(Request[ConfigCheckResult], frozen=True):
    """Return the faults that the text for all nodes and the asked node's `own` text would have there."""

    text: PushedText
    own: PushedText = ""


@rpc("config_taken", Via.CALL)
class ShowUsedVersion(Request[UsedVersion], frozen=True):
    """Return the version that the asked node uses."""


class ListedVersion(Struct, frozen=True):
    """A `ConfigVersion` without its texts."""

    number: int
    who: str
    at: float
    message: str
    nodes: Sequence[str]
    back_to: int | None
    text: None = None


@rpc("config_history", Via.SOCKET)
class ListConfigVersions(Request[Sequence[ListedVersion]], frozen=True):
    """Return all stored versions, the newest first."""


@rpc("config_show", Via.SOCKET)
class ShowConfig(Request[ConfigVersion], frozen=True, omit_defaults=True):
    """Return one version; by default the newest."""

    version: int | None = None


class VersionDifference(Struct, frozen=True):
    """A unified difference; empty for equal versions."""

    text: str


@rpc("config_diff", Via.SOCKET)
class CompareVersions(Request[VersionDifference], frozen=True, omit_defaults=True):
    """Return the difference of two versions; by default of the newest and the one before."""

    old: int | None = None
    new: int | None = None


@rpc("drift", Via.SOCKET)
class ShowDrift(Request[Drift], frozen=True):
    """Return all differences between the live nodes."""


@rpc("own_settings", Via.CALL)
class ShowOwnSettings(Request[NodeSettings], frozen=True):
    """Return the asked node's settings. `nonce` has 16 to 32 bytes in hex, and is the key for the HMACs of secrets."""

    nonce: Annotated[str, Meta(pattern=r"\A([0-9a-fA-F]{2}){16,32}\Z")]


class FileDifference(Struct, frozen=True):
    """A unified difference from the file on `node` to that on `against`."""

    file: str
    node: str
    against: str
    diff: str


@rpc("drift_diff", Via.SOCKET)
class CompareFile(Request[FileDifference], frozen=True):
    """Return the changes that would make the file of `node` equal to the expected one."""

    node: Name
    file: _Path


class OwnFile(Struct, frozen=True):
    """The text of a file with masked secrets; None when the node does not have it."""

    text: str | None


@rpc("own_file", Via.CALL)
class ShowOwnFile(Request[OwnFile], frozen=True):
    """Return a shared file or a configuration file of the asked node."""

    file: _Path
