"""Readers for CISA's catalog of exploited vulnerabilities (KEV), FIRST's EPSS file, and CVSS vectors. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache

from cvss import CVSS2, CVSS3, CVSS4, CVSSError

from garrison.core.rpc import Document
from garrison.vulnerabilities.feeds.model import (
    CveDetails,
    Fact,
    SourceRecord,
    parse_day,
    shorten_to_title_line,
)


def read_kev(document: Document) -> Iterator[SourceRecord]:
    """Yield one source record for each CVE in CISA's catalog of known exploited vulnerabilities."""
    for entry in document["vulnerabilities"]:
        details = CveDetails(
            entry["cveID"],
            shorten_to_title_line(entry["vulnerabilityName"]),
            kev=parse_day(entry["dateAdded"]),
        )
        yield SourceRecord(parse_day(document["dateReleased"]), [details])


def read_epss(text: str) -> Iterator[SourceRecord]:
    """Yield one source record for each line `cve,epss,percentile` of an EPSS file.

    The records' date comes from the comment in the file's first line.
    """
    dated = re.match(r"#.*score_date:([0-9-]{10})", text)
    day = parse_day(dated[1]) if dated else None
    for line in text.splitlines():
        if line.startswith("CVE-"):
            yield SourceRecord(day, _parse_epss_line(line))


def _parse_epss_line(line: str) -> Iterator[Fact]:
    cve, score, _ = line.split(",")
    yield CveDetails(cve, epss=float(score))


@lru_cache(maxsize=4096)
def cvss_base_score(vector: str) -> float | None:
    """Return the base score of a CVSS 2, 3 or 4 vector, from 0 to 10; None for any other text."""
    try:
        if vector.startswith("CVSS:4"):
            # The library's `base_score` includes threat and environment, which follow the 11 base metrics.
            return float(CVSS4("/".join(vector.split("/")[:12])).base_score)
        return float((CVSS3 if vector.startswith("CVSS:3") else CVSS2)(vector).base_score)
    except CVSSError:
        return None
