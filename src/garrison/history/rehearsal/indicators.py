"""Lists of indicators, and their search in logs. Pure.

    203.0.113.9          # an address; 2001:db8::1 is found in every spelling
    198.51.100.0/24      a network
    evil[.]example       a domain with its subdomains; "defanged" dots are accepted
    44d88612fea8a8f36de82e1278abb02f,EICAR      MD5, SHA-1, SHA-256 or SHA-512; the rest of a line is a comment

Indicators match whole words: 10.0.0.1 is not found in 10.0.0.15, nor evil.example in notevil.example.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network

from garrison.analysis.patterns.prefilter import Prefilter
from garrison.core.errors import Diagnostic, RuleError
from garrison.core.log import printable
from garrison.history.rehearsal.orders import MAX_INDICATORS

PREFILTER_BYTES = 8
"""The prefilter knows this part of each indicator."""
MAX_DOMAIN_BYTES = 253
"""Fixed by RFC 1035."""

_FIRST_WORD = re.compile(r"""[\s"']*([^\s,;#"']*)""")
_DEFANGED = re.compile(r"[\[({]([.:])[\])}]")
_HASH = re.compile(r"[0-9a-f]{32}|[0-9a-f]{40}|[0-9a-f]{64}|[0-9a-f]{128}")
_DOMAIN = re.compile(r"(?:[a-z0-9_-]{1,63}\.)+[a-z][a-z0-9-]{1,62}")

_ESCAPE = re.compile(rb"%[0-9a-f]{2}|\\u[0-9a-f]{4}|\\[nrt]")
_NAMES = re.compile(rb"[a-z0-9_.-]{4,}")
_HASHES = re.compile(rb"[0-9a-f]{32,}")
_IPV4 = re.compile(rb"(?<![0-9])(?<![0-9]\.)(?:[0-9]{1,3}\.){3}[0-9]{1,3}(?![0-9]|\.[0-9]{1,5}\.[0-9])")
"""One further number may follow, because packet filters write the port after a dot."""
_IPV6 = re.compile(rb"(?<![0-9a-z])(?:[0-9a-f]{1,4}:|::)[0-9a-f:]{1,43}")


def read_indicators(text: str, path: str) -> tuple[str, ...]:
    """Return the indicators of a list in their normal form, each once. Raises `RuleError` with every wrong line."""
    indicators: dict[str, None] = {}
    faults = []
    for number, line in enumerate(text.split("\n"), 1):
        word = _FIRST_WORD.findall(line)[0]
        if indicator := _normalize_indicator(word):
            indicators[indicator] = None
        elif word:
            expected = (
                "write only the host of a URL"
                if "//" in word
                else "write an address, a network, a domain or a hash"
            )
            faults.append(
                Diagnostic(
                    path=path,
                    line=number,
                    found=f"'{printable(word, 80)}' is no indicator",
                    expected=expected,
                )
            )
    if not faults and not 0 < len(indicators) <= MAX_INDICATORS:
        expected = f"write 1 to {MAX_INDICATORS:,}, one on each line"
        faults.append(
            Diagnostic(path=path, line=0, found=f"{len(indicators):,} indicators", expected=expected)
        )
    if faults:
        raise RuleError(faults)
    return tuple(indicators)


def _normalize_indicator(word: str) -> str | None:
    word = _DEFANGED.sub(r"\1", word.lower())
    if _HASH.fullmatch(word):
        return word
    if "%" not in word and (network := _parse_network(word)):
        return str(network.network_address if network.num_addresses == 1 else network)
    name = word.removeprefix("*").strip(".")
    return name if len(name) <= MAX_DOMAIN_BYTES and _DOMAIN.fullmatch(name) else None


def _parse_network(text: str) -> IPv4Network | IPv6Network | None:
    try:
        return ip_network(text, strict=False)
    except ValueError:
        return None


class IndicatorSearch:
    """Finds indicators in logs. One pass of the prefilter excludes most logs before they are split into words."""

    def __init__(self, indicators: Iterable[str]) -> None:
        self._words: dict[bytes, str] = {}
        self._networks: dict[tuple[int, int], dict[int, str]] = defaultdict(dict)
        """By IP version and mask, then by the first address."""
        texts = set()
        for indicator in indicators:
            if network := _parse_network(indicator):
                self._networks[network.version, int(network.netmask)][int(network.network_address)] = (
                    indicator
                )
                texts.add(_required_text(network).encode()[-PREFILTER_BYTES:])
            else:
                self._words[indicator.encode()] = indicator
        texts.update(word.removeprefix(b"www.")[:PREFILTER_BYTES] for word in self._words)
        text_sets = [frozenset([text]) for text in texts]  # findings/hyperscan-shared-id-compiles-slowly.sh
        self._scanner = Prefilter(text_sets).scanner() if Prefilter.is_available() else None

    def find(self, log: bytes) -> set[str]:
        """Return the indicators in the log, also those that follow an escape of JSON or of a URL."""
        if self._scanner is not None and self._scanner.scan(log) == set():
            return set()
        lowered = log.lower()
        texts = {lowered, _ESCAPE.sub(b" ", lowered)}
        return {
            indicator
            for text in texts
            for indicator in (*self._find_hashes_and_domains(text), *self._find_addresses(text))
        }

    def _find_hashes_and_domains(self, text: bytes) -> Iterator[str]:
        words = _HASHES.findall(text)
        for name in _NAMES.findall(text):
            name = name.rstrip(b".")[-MAX_DOMAIN_BYTES - 1 :]
            while b"." in name:
                words.append(name)
                name = name.partition(b".")[2]
        return (self._words[word] for word in words if word in self._words)

    def _find_addresses(self, text: bytes) -> Iterator[str]:
        for word in (*_IPV4.findall(text), *_IPV6.findall(text)) if self._networks else ():
            for spelling in (word, word.rpartition(b":")[0]):  # a colon or a port may follow an address
                try:
                    address = ip_address(spelling.decode())
                except ValueError:
                    continue
                for (version, mask), known in self._networks.items():
                    if version == address.version and int(address) & mask in known:
                        yield known[int(address) & mask]
                break


def _required_text(network: IPv4Network | IPv6Network) -> str:
    """Return a text that occurs in every spelling of every address of the network."""
    first = str(network.network_address)
    if network.version == 4:
        return ".".join(first.split(".")[: network.prefixlen // 8]) or "."
    return f"{first.partition(':')[0]}:" if network.prefixlen >= 16 else ":"
