"""From the button of an alert to the saved exception."""

from __future__ import annotations

import json
from pathlib import Path
from urllib.parse import urlencode

import pytest

from tests.api.lab import answer_plainly
from tests.console.pages.test_rules import CONFIG, lay_out
from tests.console.test_cluster_states import JOB
from tests.support.api.played import played as api_of
from tests.support.console.pages import console
from tests.support.played import played

FILE = "etc/rules/zz_silenced.xml"
EARLIER = '<group name="a,"><rule id="119000" level="1"><if_sid>5710</if_sid><description>x</description></rule></group>'


@pytest.mark.parametrize(("agent", "scope"), [("001", {"host": "web"}), ("000", {"location": "192.0.2.1"})])
@played
async def test_a_silence_rule_is_saved_only_if_its_scope_is_unchanged_since_the_preview(
    tmp_path: Path, agent: str, scope: dict[str, str]
) -> None:
    async with console(tmp_path) as lab:
        lay_out(tmp_path)
        (tmp_path / FILE).write_text(EARLIER)
        lab.node.application.api.ruleset._config = lambda: CONFIG
        answer_plainly(lab.node)
        api = api_of(lab)
        page = await lab.post(
            "/rules/silence/preview", rule="5710", agent=agent, host="web", location="192.0.2.1"
        )
        rehearsed = json.loads(api.calls[-1].content)["files"][FILE]
        assert rehearsed.startswith(EARLIER) and 'id="119001"' in rehearsed
        assert "effect on past events is unknown: no" in await lab.get(page)
        lab.node.cluster.answers["job_start"] = JOB
        assert (await lab.post("/rules/silence/preview", rule="5710", **scope)).endswith(f"job={JOB.id}")
        shown = urlencode(scope)
        assert f'name="shown" value="{shown}"' in await lab.get(page)
        widened = await lab.post("/rules/silence", rule="5710", shown=shown)
        assert widened == f"/rules/silence?rule=5710&job={JOB.id}"
        assert FILE not in lab.node.cluster.files
        await lab.post("/rules/silence", rule="5710", shown=shown, **scope)
        assert lab.node.cluster.files[FILE] == rehearsed.encode()
        assert "neither an IP address" in await lab.get("/rules/silence?rule=5710&address=web", 400)
        assert "no rule 99" in await lab.get("/rules/silence?rule=99", 404)
