"""Loads the certificates of an output. Each new connection reads them again, so that a renewal needs no reload."""

from __future__ import annotations

import asyncio
import ssl
from pathlib import Path

from garrison.config.outputs.model import TlsConfig
from garrison.outputs.destination import DestinationUnavailable


async def load_client_tls(config: TlsConfig | None, home: Path) -> ssl.SSLContext:
    """Return a TLS client context that verifies the server's certificate and name.

    Raises `DestinationUnavailable` with the file's name if a file cannot be loaded.
    """
    return await asyncio.to_thread(make_client_tls_context, config or TlsConfig(), home)


def make_client_tls_context(config: TlsConfig, home: Path) -> ssl.SSLContext:
    """Build a TLS client context that verifies the server's certificate and name.

    This call blocks; `load_client_tls` runs it in a thread.
    """
    context, name = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), "the host's certificates"
    try:
        if not config.authorities:
            context.load_default_certs()
        for name in config.authorities:
            context.load_verify_locations(home / name)
        if config.certificate:
            name = f"{config.certificate} or its key"
            # Without a password, OpenSSL would ask for one at the terminal.
            context.load_cert_chain(home / config.certificate, home / (config.key or config.certificate), "")
    except OSError as error:
        raise DestinationUnavailable(f"cannot load {name}: {error.strerror}") from error
    return context
