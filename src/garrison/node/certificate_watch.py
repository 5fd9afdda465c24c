"""The end dates of all certificates that a node uses, for its status, its metrics, the doctor and `check-config`."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path

from cryptography import x509

from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.config.outputs import kinds, mail, stock
from garrison.coordination.identity.server_certificate import is_issued_by_node
from garrison.coordination.identity.server_certificate_store import ServerCertificates
from garrison.core.clock import Clock
from garrison.core.errors import ConfigError
from garrison.core.tasks import Stop, run_periodically

WARNING_PERIOD = timedelta(days=45)
CHECK_INTERVAL_S = 10.0
"""A changed file or a corrected clock takes effect within this time."""

_REPLACE = "replace it with a new one from its issuer"
_SELF_SIGNED = "let its clients trust etc/certificates/authority.crt, then delete the file, and the node issues a new one"
_WITH_TLS = (
    kinds.WebhookConfig,
    kinds.BrokerConfig,
    mail.SmtpConfig,
    stock.SyslogOutputConfig,
    stock.IndexerConfig,
)


@dataclass(frozen=True, slots=True)
class Validity:
    """The period in which the certificates of one file work. `remedy` is empty if the node renews them."""

    name: str
    begins_at: datetime
    ends_at: datetime
    remedy: str

    def describe_problem(self, at: datetime) -> str:
        """Return "problem: remedy" from `WARNING_PERIOD` before the end on, or an empty string."""
        name = f"the certificate {self.name}"
        if not self.remedy or self.begins_at <= at <= self.ends_at - WARNING_PERIOD:
            return ""
        if at < self.begins_at:
            return f"{name} begins only on {self.begins_at.date()}: check the clock, or replace the file"
        return f"{name} {'has expired' if at > self.ends_at else 'expires'} on {self.ends_at.date()}: {self.remedy}"


def read_validities(home: Home, config: ManagerConfig) -> list[Validity]:
    """Return the validity of each certificate file of a node. The user of an unreadable file reports that itself."""
    validities = []
    for path, use in dict(_list_files(home, config)).items():
        try:
            pem = path.read_bytes()
        except OSError:
            continue
        name = os.path.relpath(path, home.root) if path.is_relative_to(home.root) else str(path)
        validities += _parse_validity(name, pem, use)
    return validities


def list_certificate_problems(home: Home, config: ManagerConfig, at: datetime) -> list[str]:
    """Return "problem: remedy" for each certificate file that the operator must renew."""
    return [problem for one in read_validities(home, config) if (problem := one.describe_problem(at))]


def _parse_validity(name: str, pem: bytes, use: str) -> list[Validity]:
    try:
        chain = x509.load_pem_x509_certificates(pem)
    except (ValueError, x509.InvalidVersion):
        return []
    begins, ends = [one.not_valid_before_utc for one in chain], [one.not_valid_after_utc for one in chain]
    if use == "trusted":  # a list of authorities often keeps a former one beside its successor
        return [Validity(name, min(begins), max(ends), _REPLACE)]
    remedy = _REPLACE
    if use == "port" and is_issued_by_node(chain[0]):
        remedy = ""
    elif use == "port" and chain[0].issuer == chain[0].subject:
        remedy = _SELF_SIGNED
    return [Validity(name, max(begins), min(ends), remedy)]


def _list_files(home: Home, config: ManagerConfig) -> Iterator[tuple[Path, str]]:
    """Yield each file with its use: the node shows it at a `port` or as a `client`, or it is `trusted`."""
    yield home.engine / "tls/node.pem", "client"  # also the issued identity of a restricted node
    yield home.engine / "tls/authority.pem", "trusted"
    yield home.certificates / "authority.crt", "trusted"
    if not config.auth.disabled and config.auth.remote_enrollment:
        yield home.root / config.auth.ssl_manager_cert, "port"
        if config.auth.ssl_agent_ca:
            yield home.root / config.auth.ssl_agent_ca, "trusted"
    for output in config.outputs:
        if isinstance(output.destination, _WITH_TLS) and (tls := output.destination.tls) is not None:
            yield from ((home.root / name, "trusted") for name in tls.authorities)
            if tls.certificate:
                yield home.root / tls.certificate, "client"
    if home.api_yaml.is_file():
        from garrison.api.http.settings_reader import describe_tls_port, load_settings

        try:
            settings = load_settings(home.root)
        except ConfigError:  # the start and `check-config` report it
            return
        if (port := describe_tls_port(home.root, settings)) is not None:
            yield port.certificate, "port"
            if settings.get("https.use_ca"):
                yield port.certificate.with_name(settings.get("https.ca")), "trusted"


class CertificateWatch:
    """Renews the node's own certificates, and follows the end dates of all.

    `get_provider_authorities` returns the certificates (PEM) in the settings of the company login.
    """

    def __init__(
        self,
        home: Home,
        get_config: Callable[[], ManagerConfig],
        own: ServerCertificates,
        get_provider_authorities: Callable[[], str],
        clock: Clock,
    ) -> None:
        self._home = home
        self._get_config = get_config
        self._own = own
        self._get_provider_authorities = get_provider_authorities
        self._clock = clock
        self._validities: list[Validity] = []

    async def run(self, stop: Stop) -> None:
        """Repeat `check` until `stop` is set."""
        await run_periodically(self._clock, CHECK_INTERVAL_S, self.check, stop, name="certificates")

    async def check(self) -> None:
        """Renew the certificates that are due, and read all end dates again."""
        await asyncio.to_thread(self._own.renew)
        validities = await asyncio.to_thread(read_validities, self._home, self._get_config())
        provider = self._get_provider_authorities().encode(errors="replace")
        self._validities = validities + _parse_validity("oidc/ca_certificates", provider, "trusted")

    def list_problems(self) -> list[str]:
        """Return the near end dates and the failed renewals, each as "problem: remedy"."""
        problems = (validity.describe_problem(self._clock.now()) for validity in self._validities)
        return [*filter(None, problems), *self._own.list_problems()]

    def get_end_dates(self) -> dict[str, float]:
        """Return the end of each file as Unix time."""
        return {validity.name: validity.ends_at.timestamp() for validity in self._validities}
