"""The encrypted probe that asks which node serves an agent port, and its response. Pure.

    probe     "#ping " | nonce | tag
    answer    "#pong " | nonce | the node's name, encrypted | tag

Both are envelopes of the agent channel over TCP, sealed by ChaCha20-Poly1305 with a key from the cluster's key. The tag
of the response also covers the probe. A peer without the key, or with another one, answers a plain `#pong`, as to every
ping. Replaying a recorded probe does not reveal the name either, because the response is encrypted.
"""

from __future__ import annotations

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from garrison.core.errors import PeerError
from garrison.wire.agent_message import PING, PONG

NONCE_BYTES = 12

_PROBE, _ANSWER = PING + b" ", PONG + b" "
_TAG_BYTES = 16


def is_probe(envelope: bytes) -> bool:
    """Return True if a received message has the form of a node probe. Its key is not checked."""
    return len(envelope) == len(_PROBE) + NONCE_BYTES + _TAG_BYTES and envelope.startswith(_PROBE)


def encode_probe(cluster_key: str, nonce: bytes) -> bytes:
    """Encode a probe that asks a node for its name, authenticated with the cluster key.

    `nonce` has `NONCE_BYTES` random bytes.
    """
    return _PROBE + nonce + _derive_cipher(cluster_key).encrypt(nonce, b"", _PROBE)


def encode_probe_response(probe: bytes, cluster_key: str, node_name: str, nonce: bytes) -> bytes:
    """Encode the response to a probe, with the node's name encrypted.

    Return a plain `#pong` if the probe has another key or `cluster_key` is empty.
    """
    if not cluster_key or _decrypt(cluster_key, probe.removeprefix(_PROBE), _PROBE) is None:
        return PONG
    return _ANSWER + nonce + _derive_cipher(cluster_key).encrypt(nonce, node_name.encode(), probe)


def decode_probe_response(response: bytes, probe: bytes, cluster_key: str) -> str | None:
    """Return the node's name from the response to a probe, or None for a plain `#pong`.

    Raises `PeerError` for anything else.
    """
    if response == PONG:
        return None
    name = _decrypt(cluster_key, response.removeprefix(_ANSWER), probe)
    if name is None:
        raise PeerError("the answer is not that of an agents' port")
    return name.decode(errors="replace")


def _derive_cipher(cluster_key: str) -> ChaCha20Poly1305:
    derivation = HKDF(algorithm=hashes.SHA256(), length=32, salt=b"garrison node probe 1", info=b"")
    return ChaCha20Poly1305(derivation.derive(cluster_key.encode()))


def _decrypt(cluster_key: str, encrypted: bytes, associated_data: bytes) -> bytes | None:
    if len(encrypted) < NONCE_BYTES + _TAG_BYTES:
        return None
    try:
        return _derive_cipher(cluster_key).decrypt(
            encrypted[:NONCE_BYTES], encrypted[NONCE_BYTES:], associated_data
        )
    except InvalidTag:
        return None
