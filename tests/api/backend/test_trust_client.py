"""Whether agents with the given certificates would enroll with a node."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from garrison.api.backend.trust_client import (
    find_certificate_rejection_reason,
    inspect_enrollment_certificate,
)
from garrison.config.model import AuthConfig
from garrison.core.rpc import to_json_values
from garrison.enrollment.tls_store import describe_tls_port
from tests.support.certificates import make_self_signed_certificate, own_certificates
from tests.support.clock import FakeClock

NOW = datetime.now(UTC)


def ensure_certificate(root: Path, now: datetime, names: tuple[str, ...] = ()) -> tuple[Path, Path]:
    port = describe_tls_port(root, AuthConfig())
    own_certificates(root, FakeClock(now), names).open_context(port)
    return port.certificate, port.key


def test_a_generated_certificate_contains_the_names_of_its_node(tmp_path: Path) -> None:
    names = ("192.0.2.1", "mgr-a", "mgr-a", "not a name", "")
    pair = ensure_certificate(tmp_path, NOW, names)
    found = to_json_values(
        inspect_enrollment_certificate(*pair, ["192.0.2.1", "MGR-A", "192.0.2.2", "siem.example.org"])
    )
    authority = (tmp_path / "etc/certificates/authority.crt").read_text()
    assert found == {"trusted": authority, "named": ["192.0.2.1", "MGR-A"], "fault": ""}


def test_the_file_of_one_node_verifies_the_other_nodes_of_its_cluster(tmp_path: Path) -> None:
    one, other = (ensure_certificate(tmp_path / name, NOW) for name in ("a", "b"))
    assert find_certificate_rejection_reason(*one, other[0].read_text()) == ""
    assert (
        find_certificate_rejection_reason(*one, make_self_signed_certificate(NOW)[0].decode()) == "authority"
    )


def test_a_ca_signed_enrollment_certificate_verifies_only_if_the_ca_certificate_is_included(
    tmp_path: Path,
) -> None:
    authority, authority_key = make_self_signed_certificate(NOW)
    certificate, key = tmp_path / "cert", tmp_path / "key"
    issued, key_pem = issue(authority, authority_key, "siem.example.org")
    certificate.write_bytes(issued)
    key.write_bytes(key_pem)
    assert to_json_values(inspect_enrollment_certificate(certificate, key, ["siem.example.org"])) == {
        "trusted": "",
        "named": ["siem.example.org"],
        "fault": "authority",
    }
    certificate.write_bytes(issued + authority)
    found = to_json_values(
        inspect_enrollment_certificate(certificate, key, ["siem.example.org", "192.0.2.1"])
    )
    assert found == {"trusted": authority.decode(), "named": ["siem.example.org"], "fault": ""}
    certificate.write_bytes(issued + make_self_signed_certificate(NOW)[0])
    assert inspect_enrollment_certificate(certificate, key, []).fault == "authority"


def test_an_expired_or_missing_certificate_is_reported(tmp_path: Path) -> None:
    pair = ensure_certificate(tmp_path, NOW - timedelta(days=400))
    assert inspect_enrollment_certificate(*pair, []).fault == "expired"
    pair[1].write_text("no key")
    assert inspect_enrollment_certificate(*pair, []).fault == "silent"
    assert inspect_enrollment_certificate(tmp_path / "none", pair[1], []).fault == "silent"


def issue(authority: bytes, authority_key: bytes, name: str) -> tuple[bytes, bytes]:
    """A certificate for this common name, signed by the authority, and its key."""
    signing = serialization.load_pem_private_key(authority_key, None)
    assert isinstance(signing, ec.EllipticCurvePrivateKey)
    key = ec.generate_private_key(ec.SECP256R1())
    certificate = (
        x509.CertificateBuilder()
        .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)]))
        .issuer_name(x509.load_pem_x509_certificate(authority).subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(NOW - timedelta(days=1))
        .not_valid_after(NOW + timedelta(days=1))
        .sign(signing, hashes.SHA256())
    )
    return certificate.public_bytes(serialization.Encoding.PEM), key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
