"""Answers about enrollment: ports, password and certificate of this node, and whether it reaches an address."""

from __future__ import annotations

import asyncio

from garrison.agent.enroll import parse_password
from garrison.api.backend.dependencies import AnswerDependencies
from garrison.api.backend.reach_client import check_reachability
from garrison.api.backend.trust_client import enrollment_trust
from garrison.api.rpc import (
    CertificateCheck,
    CheckCertificate,
    EnrollmentAccess,
    Reachability,
    ReachAddress,
    ShowEnrollment,
)
from garrison.config.reader import load_text
from garrison.coordination.dispatcher import handler

MAX_REACHING = 4
"""Addresses tested at a time."""


class EnrollmentAnswers:
    """Questions that help an operator to enroll agents."""

    def __init__(self, deps: AnswerDependencies) -> None:
        self._deps = deps
        self._reaching = asyncio.Semaphore(MAX_REACHING)

    @handler
    async def _get_enrollment_access(self, request: ShowEnrollment) -> EnrollmentAccess:
        auth, path = self._deps.config.auth, self._deps.home.authd_pass
        reveals = request.reveal and path.is_file()
        return EnrollmentAccess(
            needs_password=auth.use_password,
            password=parse_password(await asyncio.to_thread(load_text, path)) if reveals else None,
            agent_port=self._deps.config.agent_port,
            enroll_port=auth.port,
        )

    @handler
    async def _check_certificate(self, request: CheckCertificate) -> CertificateCheck:
        auth, root = self._deps.config.auth, self._deps.home.root
        certificate, key = root / auth.ssl_manager_cert, root / auth.ssl_manager_key
        return await asyncio.to_thread(enrollment_trust, certificate, key, request.addresses)

    @handler
    async def _check_reachability(self, request: ReachAddress) -> Reachability:
        async with self._reaching:
            return await check_reachability(
                request.address, (self._deps.config.auth.port, self._deps.config.agent_port)
            )
