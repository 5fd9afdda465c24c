"""The certificates that an agent needs to enroll with this cluster alone, or the reason why there are none. Pure.

An agent with such certificates accepts a manager when one of them signed the manager's certificate, and when this one
names the address that the agent uses (docs/protocol/agent-channel.md 2.2). Each node reports whether that is true. An
address that belongs to no node, such as a balancer's, may lead to any node. Then all nodes must pass, or some agents
would be refused.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from garrison.api.enrollment.fallbacks import normalize_address
from garrison.api.rpc import CertificateCheck
from garrison.coordination.identity.node_info import NodeInfo

MAX_TEXT = 1 << 16
"""Length of a node's certificates."""

_CERTIFICATE = r"-----BEGIN CERTIFICATE-----\n[A-Za-z0-9+/=\n]{1,16384}-----END CERTIFICATE-----\n"
_ONE, _SEVERAL = re.compile(_CERTIFICATE), re.compile(f"(?:{_CERTIFICATE})+")
"""Only certificates may pass from a node's answer into commands."""

REASONS = {
    "nobody": "no node enrolls agents",
    "silent": "node {node} does not report its enrollment certificate",
    "authority": "the certificate that node {node} enrolls agents with was issued by an authority that the node does not "
    "know: append the authority's own certificate to its file (<ssl_manager_cert>, else etc/sslmanager.cert)",
    "expired": "the certificate that node {node} enrolls agents with is not valid today",
    "unnamed": "the certificate that node {node} enrolls agents with does not name {address}, and agents would refuse it",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class EnrollmentTrust:
    """The trusted certificates (PEM), or the reason why there are none.

    `reason` is a key of `REASONS`; `node` and `address` say where it applies.
    """

    certificates: str = ""
    reason: str = ""
    node: str = ""
    address: str = ""

    def reason_text(self) -> str:
        """The reason as a text for operators."""
        return REASONS[self.reason].format(node=self.node, address=self.address)


def collect_trusted_certificates(
    nodes: Sequence[NodeInfo], addresses: Sequence[str], answers: Mapping[str, CertificateCheck]
) -> EnrollmentTrust:
    """The certificates for agents that may enroll at any of `addresses`. `answers` are by node."""
    certificates: dict[str, None] = {}
    for address in addresses:
        for node in _possible_nodes(nodes, address):
            trusted, reason = _read_certificates(answers.get(node.name), address)
            if reason:
                return EnrollmentTrust(reason=reason, node=node.name, address=address)
            certificates |= dict.fromkeys(_ONE.findall(trusted))
    return (
        EnrollmentTrust(certificates="".join(certificates))
        if certificates
        else EnrollmentTrust(reason="nobody")
    )


def _possible_nodes(nodes: Sequence[NodeInfo], address: str) -> list[NodeInfo]:
    """The nodes that may answer an agent that enrolls at the address."""
    owners = [node for node in nodes if normalize_address(node.address) == normalize_address(address)]
    return [node for node in owners or nodes if node.can_enroll]


def _read_certificates(answer: CertificateCheck | None, address: str) -> tuple[str, str]:
    """The certificates in a node's answer, and the reason why agents would refuse the node; empty when they accept
    it."""
    if answer is None:
        return "", "silent"
    if answer.fault:
        return "", answer.fault if answer.fault in REASONS else "silent"
    if len(answer.trusted) > MAX_TEXT or not _SEVERAL.fullmatch(answer.trusted):
        return "", "silent"
    return answer.trusted, "" if address in answer.named else "unnamed"
