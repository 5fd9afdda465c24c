"""The two streams of events, each with its ruleset. Both come from the reference data."""

from __future__ import annotations

import ast
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benchmarks.analysis import read_streams
from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.sigma.model import encode_rule_set
from garrison.bench.load.lines import to_event_messages
from garrison.core.errors import Refused
from garrison.sigma.convert import SourceOptions, convert_sigma_files
from garrison.sigma.rule_ids import RuleIdMap
from tests.sigma.recorded_attacks import public_rules, recorded_events
from tests.support.reference import ROOT, WINDOWS_BASE_RULES

FULL_RULESET = ROOT / "ruleset/full"
FLEET_SCRIPT = "tools/spikes/streams.py"
WITH_STARTER = "+starter"
"""The end of the name of a stream whose nodes have their starter rules beside the stock set."""
SIGMA = "sigma"
"""The recorded attacks on Windows, with SigmaHQ's rules. Only its own row uses this stream."""
STREAMS = ("mixed", "fleet", f"mixed{WITH_STARTER}", f"fleet{WITH_STARTER}")


@dataclass(frozen=True, slots=True)
class Stream:
    """A file with one agent message in each line, and the folder of the ruleset for it."""

    name: str
    messages: Path
    ruleset: Path


def require_reference_data() -> None:
    """Raise `Refused` if a part of the reference data is missing."""
    for name in ("ruleset/full", "ruleset/cases.jsonl", "ruleset/rules", "logs", "sigma", FLEET_SCRIPT):
        if not (ROOT / name).exists():
            raise Refused(
                f"the reference data lacks {ROOT / name}: put it at ../shared, or set GARRISON_REFERENCE"
            )


def read_fleet(count: int) -> list[Arrival]:
    """Return events of the stream `fleet`. Its script imports modules of an earlier release, which are left out."""
    script = ast.parse((ROOT / FLEET_SCRIPT).read_text())
    script.body = [
        node for node in script.body if not getattr(node, "module", "").startswith(("garrison", "benchmarks"))
    ]
    names: dict[str, Any] = {"Arrival": Arrival}
    exec(compile(script, "streams.py", "exec"), names)
    names["SHARED"] = ROOT
    return list(names["fleet"](count))


def to_message(event: Arrival) -> bytes:
    """Return the event as its agent sends it."""
    return b"%b:%b:%b" % (event.queue.encode(), event.location.partition(b"->")[2], event.message)


def write_stream(name: str, folder: Path, fleet_events: int) -> Stream:
    """Write one of STREAMS, or SIGMA, into `folder`."""
    ruleset = shutil.copytree(FULL_RULESET, folder / f"{name}-ruleset", copy_function=shutil.copyfile)
    for path in (ruleset, *ruleset.rglob("*")):
        path.chmod(0o700)
    shutil.copyfile(ROOT / "ruleset/rules" / WINDOWS_BASE_RULES, ruleset / "rules" / WINDOWS_BASE_RULES)
    if name.startswith("mixed"):
        logs = read_streams(ROOT, compile_program(load_ruleset_from_folder(ruleset)))[0][1]
        messages = to_event_messages([log for log in logs if b"\n" not in log])
    elif name == SIGMA:
        conversion = convert_sigma_files(
            public_rules(ROOT / "sigma"), SourceOptions(), RuleIdMap().get_or_assign_id
        )
        (ruleset / "rules/public.sigma.jsonl").write_bytes(encode_rule_set(conversion.rules.values()))
        arrivals = (event.arrival for event in recorded_events(ROOT / "sigma"))
        messages = [b"f:EventChannel:" + one.message for one in arrivals if len(one.message) < 60_000]
    else:
        messages = [to_message(event) for event in read_fleet(fleet_events)]
        assert not any(b"\n" in message for message in messages)
    path = folder / f"{name}.messages"
    path.write_bytes(b"\n".join(messages))
    return Stream(name, path, ruleset)
