"""The last step of the demonstration: a new rule is rehearsed on the events of the earlier steps."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from pathlib import Path

from garrison.demo.stage import DemoFailed, DemoStage

RULE_ID, LIMIT = 100_900, 5
RULE = f"""<group name="local,sshd,">
  <rule id="{RULE_ID}" level="12">
    <if_sid>200100</if_sid>
    <match>^Invalid user admin|^Invalid user moved</match>
    <description>sshd: somebody tried a decoy account.</description>
  </rule>
</group>
"""
_SAME_BY_HAND = re.compile(r"sshd\[\d+\]: Invalid user (admin|moved)", re.IGNORECASE)


def rehearse(stage: DemoStage, garrison: Sequence[str], home: Path, sent: Sequence[str]) -> None:
    """Rehearse RULE, and compare its alerts with a plain search in the lines that the agents `sent`."""
    path = stage.folder / "decoy_rules.xml"
    path.write_text(RULE)
    stage.say("garrison rehearse replays stored events with a rule that is not installed yet.")
    stage.detail(f"$ cat {path.name}\n{RULE}")
    limit = "--max-alerts-per-day", str(LIMIT)
    stage.run(*garrison, "rehearse", "--home", home, "--rules", path, *limit, "--samples", "0", expect=1)
    jobs = (*garrison, "jobs", "--json", "--home", str(home))
    own = next(job["id"] for job in json.loads(stage.run(*jobs, show=False)) if path.name in job["about"])
    rules = json.loads(stage.run(*jobs, own, show=False, expect=1))["result"]["rules"]
    alert_count = sum(
        sum(rule_result["after"]) for rule_result in rules if rule_result["rule"]["id"] == RULE_ID
    )
    expected = sum(bool(_SAME_BY_HAND.search(line)) for line in sent)
    if alert_count != expected:
        raise DemoFailed(
            f"the rehearsal counted {alert_count} alerts of the new rule, but {expected} lines fit it"
        )
    stage.say(
        f"The rule would have raised {alert_count} alerts; a plain search in the logs finds as many lines."
    )
    stage.say(
        f"That is over the given limit of {LIMIT} a day, so the command fails and would stop a deployment."
    )
