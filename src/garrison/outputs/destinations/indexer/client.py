"""Sends bulk requests to one host of the indexer, and to the next one after each failure."""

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
    MAX_ANSWER_BYTES,
    DestinationAnswer,
    HttpSender,
    basic_auth_header,
)
from garrison.outputs.destinations.indexer import bulk
from garrison.outputs.destinations.tls import load_client_tls, make_client_tls_context

log = logging.getLogger(__name__)


class IndexerDestination(Destination):
    """An alert is delivered when the answer confirms its document."""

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
            await self._add_template(self._http)

    async def _add_template(self, http: HttpSender) -> None:
        prefix = self._config.index_prefix
        answer = await http.request("GET", f"{self._host}/_template?filter_path=*.index_patterns")
        if answer.status == 200 and not bulk.has_template(answer.body, prefix):
            template = bulk.index_template(prefix, self._context.config.schema)
            answer = await http.request(
                "PUT", f"{self._host}/_template/garrison-{prefix.rstrip('-')}", template
            )
        if answer.status == 403:
            self._may_use_templates = False
            log.warning(
                "Output '%s' may not manage templates: make sure that %s* has one",
                self._context.config.name,
                prefix,
            )
        elif answer.status != 200:
            raise self._error_for_response(answer)

    async def send(self, batch: Sequence[OutgoingAlert]) -> BatchReceipt:
        first = await self._post_bulk(batch)
        if not (misfits := list(first.refused)):
            return first
        second = await self._post_bulk([bulk.with_data_as_text(batch[index]) for index in misfits])
        done = [*misfits, first.done][second.done]
        return BatchReceipt(done, {misfits[index]: reason for index, reason in second.refused.items()})

    async def _post_bulk(self, batch: Sequence[OutgoingAlert]) -> BatchReceipt:
        assert self._http is not None
        body = bulk.encode_bulk(
            batch, self._config.index_prefix, adds_time=self._context.config.schema != "ecs"
        )
        answer = await self._http.request(
            "POST", self._host + bulk.BULK_PATH, body, {"Content-Type": "application/x-ndjson"}
        )
        if answer.status == 413:
            raise BatchRefused(answer.reason)
        if answer.status != 200:
            raise self._error_for_response(answer)
        if len(answer.body) > MAX_ANSWER_BYTES and len(batch) > 1:
            raise BatchRefused("the errors of the batch do not fit into one answer")
        return bulk.parse_receipt(answer.body, len(batch))

    async def call(self, method: str, path: str, body: bytes, harmless: int) -> bytes | None:
        """Return the body of the answer; None for the status `harmless`. Other failures raise
        `DestinationUnavailable`."""
        assert self._http is not None
        answer = await self._http.request(method, self._host + path, body)
        if answer.status not in (200, harmless):
            raise self._error_for_response(answer)
        return answer.body if answer.status == 200 else None

    def _error_for_response(self, answer: DestinationAnswer) -> DestinationUnavailable:
        if answer.status == 401 and not (self._config.username or self._config.api_key):
            remedy = "set <username> and <password>, because the keystore of 4.x is not read"
            return DestinationUnavailable(f"{self._host}: {answer.reason}; {remedy}")
        return DestinationUnavailable(
            f"{self._host}: {answer.reason}{bulk.parse_error_reason(answer.body)}", answer.retry_after_s
        )

    async def close(self) -> None:
        if self._http is not None:
            await self._http.close()
