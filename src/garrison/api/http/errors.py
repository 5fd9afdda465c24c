"""The API's error type, and the conversion of other errors to it. Pure.

A business error has a number (`error` in the body); an error of form (schema) has none. Clients tell the two apart by
this. Source: docs/protocol/http-api.md 1.8, 1.10.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from garrison.access.model import TooManyItems
from garrison.api.http.codes import CODES, REGISTRY_CODES, REMEDIATIONS, TITLES
from garrison.core.errors import (
    ClusterDataLost,
    ClusterUnavailable,
    CoordinationError,
    GarrisonError,
    Refused,
    StoreError,
)
from garrison.hosts.reader import StoreUnderRepair

MAX_DETAIL = 1000
"""Characters of an error's detail."""

BUSY = 6001
LOG_FILE = "logs/ossec.log"
"""The file in which a node logs details of its internal errors."""


@dataclass(eq=False)
class ApiError(GarrisonError):
    """An error that ends a call. `code` 0 stands for an error of form; `headers` go into the answer.

    `node` is the node that refused the call. The answer names it in `dapi_errors`, as cluster clients expect.
    """

    status: int
    detail: str
    code: int = 0
    title: str = ""
    headers: Mapping[str, str] = field(default_factory=dict)
    node: str = ""

    def __post_init__(self) -> None:
        Exception.__init__(self, self.detail)

    def body(self) -> dict[str, Any]:
        """The members of the answer, as application/problem+json."""
        title = self.title or TITLES.get(self.status, "Error")
        if 3000 <= self.code < 4000 and self.status >= 500:
            title = "Wazuh Cluster Error"
        members: dict[str, Any] = {"title": title, "detail": self.detail[:MAX_DETAIL]}
        if self.code in REMEDIATIONS:
            members["remediation"] = REMEDIATIONS[self.code]
        if self.node:
            node_error = {"error": members["detail"]}
            members["dapi_errors"] = {
                self.node: node_error if self.status < 500 else {**node_error, "logfile": LOG_FILE}
            }
        if self.code:
            members["error"] = self.code
        return members


def failure(code: int, detail: str = "", *, status: int = 0, **headers: str) -> ApiError:
    """The business error with that code. `detail` replaces the table's text. `headers`: `Retry_After="7"`."""
    known = CODES[code]
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    return ApiError(status or known.status, detail or known.text, code, headers=named)


def malformed_request_error(detail: str) -> ApiError:
    """An error of form: status 400 without a number."""
    return ApiError(400, detail)


def to_api_error(error: GarrisonError) -> ApiError:
    """The API error that a caller receives for an error of the product."""
    if isinstance(error, ApiError):
        return error
    if isinstance(error, TooManyItems):
        return failure(error.code, error.message, status=400)
    if isinstance(error, Refused):
        code = REGISTRY_CODES.get(error.code, error.code)
        if code == BUSY:
            return failure(code, error.message, Retry_After="5")
        return failure(code, error.message) if code in CODES else failure(1000, error.message)
    if isinstance(error, ClusterUnavailable):
        is_lost = isinstance(error, ClusterDataLost)
        detail = (
            str(error) if is_lost else f"the cluster engine is away, so nothing can be changed now: {error}"
        )
        return failure(3023, detail, status=503, Retry_After="5")
    if isinstance(error, CoordinationError):
        return failure(3018, str(error))
    if isinstance(error, StoreUnderRepair):
        return failure(
            1006, f"the host states cannot be read now: {error.reason}", status=503, Retry_After="5"
        )
    if isinstance(error, StoreError):
        return failure(1006, f"the node cannot write or read one of its files: {error.reason}", status=500)
    return failure(1000, str(error))
