"""Recorded Windows events of the reference data, with the public Sigma rules that other engines match on them."""

from __future__ import annotations

import json
import re
import tarfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import Element, SubElement, tostring

from garrison.analysis.event import Arrival, Verdict
from garrison.analysis.source import SourceFile

_GUID = re.compile(r"\A[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\Z", re.IGNORECASE)


@dataclass(frozen=True)
class RecordedEvent:
    """`expected` rules must match, `regression` by SigmaHQ's own tests; engines disagree about the `disputed` ones."""

    name: str
    arrival: Arrival
    expected: frozenset[str]
    regression: frozenset[str]
    disputed: frozenset[str]


def public_rules(folder: Path) -> list[SourceFile]:
    """Return the public rules for Windows."""
    with tarfile.open(folder / "sigma-windows-rules.tar.gz") as archive:
        files = ((each.name, archive.extractfile(each)) for each in archive if each.name.endswith(".yml"))
        return [SourceFile(path=name, text=file.read()) for name, file in files if file]


def recorded_events(folder: Path) -> list[RecordedEvent]:
    """Return the events as an agent sends them, ten in a second."""
    answers = {
        row["id"]: row for row in map(json.loads, (folder / "expected.jsonl").read_bytes().splitlines())
    }
    found = []
    for number, row in enumerate(map(json.loads, (folder / "events.jsonl").read_bytes().splitlines())):
        root = Element("Event")
        _fill(root, row["event"])
        message = {"Message": row["message"]} if row.get("message") else {}
        text = json.dumps(message | {"Event": tostring(root, "unicode")}, ensure_ascii=False)
        answer = answers[row["id"]]
        found.append(
            RecordedEvent(
                name=str(row["id"]),
                arrival=Arrival(
                    "f", b"[001] (win) any->EventChannel", text.encode(errors="replace"), 1e9 + number / 10
                ),
                expected=frozenset([*answer["rules"], *answer.get("by_4688", ())]),
                regression=frozenset(answer.get("regression", ())),
                disputed=frozenset(answer.get("disputed", ())),
            )
        )
    return found


def matched_uuids(verdict: Verdict | None) -> set[str]:
    """Return the Sigma rules in the alert of an event."""
    sigma = verdict.find_further("sigma") if verdict else None
    rule = sigma.rule if sigma else None
    return {match.uuid for match in rule.matches} if rule else set()


def _fill(element: Element, value: Any) -> None:
    """Turn the JSON of an EVTX parser back into XML."""
    for name, inner in (value if isinstance(value, dict) else {"#text": value}).items():
        if name == "#attributes":
            element.attrib.update({key: _text(each) for key, each in inner.items()})
        elif name == "#text":
            element.text = _text(inner)
        elif element.tag != "EventData" or name == "Binary":
            _fill(SubElement(element, name), inner)
        elif name == "Data" and isinstance(inner, list | dict):
            texts = inner.get("#text") if isinstance(inner, dict) else inner
            for text in texts if isinstance(texts, list) else [texts]:
                _fill(SubElement(element, name), text)
        else:
            _fill(SubElement(element, "Data", Name=name), inner)


def _text(value: object) -> str:
    if isinstance(value, bool):
        return json.dumps(value)
    return "" if value is None else _GUID.sub(r"{\g<0>}", str(value))
