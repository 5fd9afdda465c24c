"""Fetches the vulnerability feed file from the configured URL and imports it.

The feed is authenticated by its signature, so the connection need not be trusted.
"""

from __future__ import annotations

import asyncio
import ssl

import httpx2

from garrison.config.settings import redact_text
from garrison.vulnerabilities.dependencies import VulnerabilityDependencies
from garrison.vulnerabilities.feeds.model import FeedError
from garrison.vulnerabilities.rpc import UPLOAD_CHUNK_BYTES, ImportFeed

READ_TIMEOUT_S, DOWNLOAD_TIMEOUT_S = 60.0, 3600.0
"""Timeouts for fetching a feed: the longest pause without data, and the longest time for the whole download."""


async def fetch_feed(deps: VulnerabilityDependencies) -> None:
    """Download the vulnerability feed from the configured URL and import it into the cluster.

    Raises `FeedError` if the download fails; errors of the import propagate.
    """
    deps.require_trusted_node()
    config, upload = deps.config, deps.entropy.bytes(8).hex()
    user, _, password = config.proxy_credentials.partition(":")
    try:
        proxy = httpx2.Proxy(config.proxy, auth=(user, password) if user else None) if config.proxy else None
        trust = await asyncio.to_thread(ssl.create_default_context)
        async with (
            asyncio.timeout(DOWNLOAD_TIMEOUT_S),
            httpx2.AsyncClient(proxy=proxy, verify=trust, timeout=READ_TIMEOUT_S, trust_env=False) as client,
            client.stream("GET", config.url, headers={"Accept-Encoding": "identity"}) as response,
        ):
            if response.status_code != 200:
                raise FeedError(f"the server answers with status {response.status_code}")
            async for chunk in response.aiter_raw(UPLOAD_CHUNK_BYTES):
                await asyncio.to_thread(deps.folder.append_to_upload, upload, chunk)
        await deps.run_audited(ImportFeed(upload, config.signer), "feed fetch")
    except (httpx2.HTTPError, httpx2.InvalidURL, TimeoutError) as error:
        raise FeedError(redact_text(str(error)) or type(error).__name__) from error
    finally:
        deps.folder.upload_path(upload).unlink(missing_ok=True)
