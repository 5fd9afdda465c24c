"""Fetches the feed file from the configured address and imports it. The signature protects it, not the connection."""

from __future__ import annotations

import asyncio
import ssl

import httpx2

from garrison.config.settings import without_secrets
from garrison.vulnerabilities.dependencies import VulnerabilityDependencies
from garrison.vulnerabilities.feeds.model import FeedError
from garrison.vulnerabilities.rpc import PIECE_BYTES, ImportFeed

SILENCE_S, DOWNLOAD_WITHIN_S = 60.0, 3600.0
"""Time without data, and time for the whole download, after which the fetch of a feed fails."""


async def fetch_feed(deps: VulnerabilityDependencies) -> None:
    """Download and import the feed. Raises FeedError, and the errors of an import."""
    deps.require_trusted()
    config, upload = deps.config, deps.entropy.bytes(8).hex()
    user, _, password = config.proxy_credentials.partition(":")
    try:
        proxy = httpx2.Proxy(config.proxy, auth=(user, password) if user else None) if config.proxy else None
        trust = await asyncio.to_thread(ssl.create_default_context)
        async with (
            asyncio.timeout(DOWNLOAD_WITHIN_S),
            httpx2.AsyncClient(proxy=proxy, verify=trust, timeout=SILENCE_S, trust_env=False) as client,
            client.stream("GET", config.url, headers={"Accept-Encoding": "identity"}) as response,
        ):
            if response.status_code != 200:
                raise FeedError(f"the server answers with status {response.status_code}")
            async for piece in response.aiter_raw(PIECE_BYTES):
                await asyncio.to_thread(deps.folder.append, upload, piece)
        await deps.run_audited(ImportFeed(upload, config.signer), "feed fetch")
    except (httpx2.HTTPError, httpx2.InvalidURL, TimeoutError) as error:
        raise FeedError(without_secrets(str(error)) or type(error).__name__) from error
    finally:
        deps.folder.upload(upload).unlink(missing_ok=True)
