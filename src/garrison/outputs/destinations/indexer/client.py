"""Sends alerts to OpenSearch or Elasticsearch in bulk requests.

After each failure it switches to the next configured host.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from itertools import cycle

from garrison.config.outputs.stock import IndexerConfig
from garrison.outputs.alert import OutgoingAlert
from garrison.outputs.destination import (
    BatchReceipt,
    BatchRefused,
    Destination,
    DestinationUnavailable,
    OutputContext,
)
from garrison.outputs.destinations.http_client import (
    MAX_RESPONSE_BYTES,
    DestinationAnswer,
    HttpSender,
    basic_auth_header,
)
from garrison.outputs.destinations.indexer import bulk
from garrison.outputs.destinations.tls import load_client_tls, make_client_tls_context

log = logging.getLogger(__name__)


class IndexerDestination(Destination):
    """Sends alerts to OpenSearch or Elasticsearch.

    An alert counts as delivered when the bulk response confirms its document.
    """

    max_batch = 4000

    def __init__(self, config: IndexerConfig, context: OutputContext) -> None:
        self._config = config
        self._context = context
        self._hosts = cycle(config.hosts)
        self._host = ""
        self._http: HttpSender | None = None
        self._may_use_templates = True
        if config.tls is not None:
            # The default configuration of 4.x names Filebeat's certificates: report that before the first alert.
            try:
                make_client_tls_context(config.tls, context.home.root)
            except DestinationUnavailable as error:
                remedy = "correct <ssl> in <indexer>, or set its <enabled> to no"
                raise DestinationUnavailable(f"{error}; {remedy}") from None

    async def start(self) -> None:
        config = self._config
        login = (
            f"ApiKey {config.api_key}"
            if config.api_key
            else basic_auth_header(config.username, config.password)
        )
        self._host = next(self._hosts)
        self._http = HttpSender(await load_client_tls(config.tls, self._context.home.root), login)
        if self._may_use_templates:
            await self._ensure_index_template(self._http)

    async def _ensure_index_template(self, http: HttpSender) -> None:
        prefix = self._config.index_prefix
        response = await http.request("GET", f"{self._host}/_template?filter_path=*.index_patterns")
        if response.status == 200 and not bulk.has_index_template(response.body, prefix):
            template = bulk.index_template(prefix, self._context.config.schema)
            response = await http.request(
                "PUT", f"{self._host}/_template/garrison-{prefix.rstrip('-')}", template
            )
        if response.status == 403:
            self._may_use_templates = False
            log.warning(
                "Output '%s' may not manage templates: make sure that %s* has one",
                self._context.config.name,
                prefix,
            )
        elif response.status != 200:
            raise self._error_for_response(response)

    async def send(self, batch: Sequence[OutgoingAlert]) -> BatchReceipt:
        first = await self._post_bulk(batch)
        if not (misfits := list(first.refused)):
            return first
        second = await self._post_bulk([bulk.serialize_data_field_as_text(batch[index]) for index in misfits])
        done = [*misfits, first.done][second.done]
        return BatchReceipt(done, {misfits[index]: reason for index, reason in second.refused.items()})

    async def _post_bulk(self, batch: Sequence[OutgoingAlert]) -> BatchReceipt:
        assert self._http is not None
        body = bulk.encode_bulk_request(
            batch, self._config.index_prefix, add_timestamp=self._context.config.schema != "ecs"
        )
        response = await self._http.request(
            "POST", self._host + bulk.BULK_PATH, body, {"Content-Type": "application/x-ndjson"}
        )
        if response.status == 413:
            raise BatchRefused(response.reason)
        if response.status != 200:
            raise self._error_for_response(response)
        if len(response.body) > MAX_RESPONSE_BYTES and len(batch) > 1:
            raise BatchRefused("the errors of the batch do not fit into one answer")
        return bulk.parse_bulk_receipt(response.body, len(batch))

    async def send_request(self, method: str, path: str, body: bytes, ignored_status: int) -> bytes | None:
        """Send an HTTP request to the indexer and return the response body, or None if the status is `ignored_status`.

        Other failures raise `DestinationUnavailable`.
        """
        assert self._http is not None
        response = await self._http.request(method, self._host + path, body)
        if response.status not in (200, ignored_status):
            raise self._error_for_response(response)
        return response.body if response.status == 200 else None

    def _error_for_response(self, response: DestinationAnswer) -> DestinationUnavailable:
        if response.status == 401 and not (self._config.username or self._config.api_key):
            remedy = "set <username> and <password>, because the keystore of 4.x is not read"
            return DestinationUnavailable(f"{self._host}: {response.reason}; {remedy}")
        return DestinationUnavailable(
            f"{self._host}: {response.reason}{bulk.format_indexer_error_suffix(response.body)}",
            response.retry_after_s,
        )

    async def close(self) -> None:
        if self._http is not None:
            await self._http.close()
