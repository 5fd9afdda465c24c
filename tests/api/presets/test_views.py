"""A preset adds to a group and destroys nothing, and its files have the forms that their programs read."""

from __future__ import annotations

import csv
import re
from pathlib import Path
from xml.etree import ElementTree

import pytest

from garrison.api.presets.catalog import PRESETS, format_block
from garrison.api.presets.views import FILES
from garrison.config.agent_conf import AgentIdentity, apply_agent_conf, validate_agent_conf
from garrison.config.model import AgentConfig
from garrison.console.languages import CHINESE
from garrison.console.translations import load_phrasebook
from garrison.ruleset import FOLDER
from garrison.ruleset.host_sources import SOURCES
from tests.api.lab import furnish
from tests.api.reports.lab import make_blue_reader
from tests.support.console.pages import console
from tests.support.played import played

OWN = b"""<agent_config>
  <localfile><location>security</location><log_format>eventchannel</log_format></localfile>
</agent_config>"""
CONF, SYSMON = "etc/shared/blue/agent.conf", "etc/shared/blue/garrison-sysmon.xml"


@played
async def test_a_click_keeps_the_groups_own_settings_and_files_until_they_are_replaced(
    tmp_path: Path,
) -> None:
    async with console(tmp_path) as lab:
        furnish(lab.node)
        folder = lab.node.groups.folders["blue"] = {"agent.conf": OWN, "garrison-sysmon.xml": b"<Sysmon/>"}
        written = lab.node.cluster.files
        assert re.findall('name="preset" value="(.*?)"', await lab.get("/groups/blue")) == list(PRESETS)
        form = {"proof": lab.proof, "preset": "domain-controller"}
        page = str((await lab.ask("POST", "/groups/blue/preset", form)).body.content)
        assert "-Directory" in page and "Replace the files that differ" in page
        conf = written[CONF]
        assert conf and conf.startswith(OWN) and b"DNS Server" in conf and b">Security<" not in conf
        assert SYSMON not in written and "etc/shared/blue/garrison-audit-policy-dc.csv" in written
        assert all(lab.node.cluster.wanted[path] for path in written)  # so no concurrent change is lost
        folder |= {Path(path).name: content for path, content in written.items() if content}
        written.clear()
        await lab.ask("POST", "/groups/blue/preset", form | {"replace": "1"})
        assert written == {SYSMON: (FILES / "garrison-sysmon.xml").read_bytes()}


@played
async def test_a_broken_agent_conf_or_an_unknown_group_changes_nothing(tmp_path: Path) -> None:
    async with console(tmp_path) as lab:
        lab.node.groups.folders["blue"] = {"agent.conf": b"<agent_config>"}
        for group, status, code in (("blue", 400, 1113), ("absent", 404, 1710)):
            refusal = await lab.node.call("PUT", f"/x/v1/groups/{group}/presets/linux-server", status=status)
            assert refusal["error"] == code
        assert not lab.node.cluster.files


@played
async def test_a_user_who_may_only_read_cannot_give_a_preset(tmp_path: Path) -> None:
    async with console(tmp_path) as lab:
        furnish(lab.node)
        token = await make_blue_reader(lab.node)
        await lab.node.call("PUT", "/x/v1/groups/blue/presets/linux-server", token=token, status=403)
        assert not lab.node.cluster.files


@pytest.mark.parametrize("name", PRESETS)
def test_a_preset_is_valid_and_reaches_only_agents_of_its_system(name: str) -> None:
    preset = PRESETS[name]
    text = format_block(name, list(preset.locations)).decode()
    assert validate_agent_conf(text, "agent.conf") == ()
    for uname in ("Linux |web |6.1.0 |#1 SMP |x86_64", "Microsoft Windows Server 2022 [Ver: 10.0.20348]"):
        config, _ = apply_agent_conf(AgentConfig(), text, AgentIdentity(name="a", os=uname), "agent.conf")
        locations = tuple(localfile.location for localfile in config.localfiles)
        assert locations == (preset.locations if preset.os in uname else ())
    assert all(load_phrasebook(CHINESE).translate("preset", step.text) for step in preset.steps)


def test_the_windows_presets_add_each_checked_channel_that_a_stock_agent_does_not_read() -> None:
    channels = {stream for source in SOURCES if source.platform == "windows" for stream in source.streams}
    assert channels - set(PRESETS["windows-workstation"].locations) == {"Application", "System"}


@pytest.mark.parametrize("name", ["garrison-audit-policy.csv", "garrison-audit-policy-dc.csv"])
def test_each_row_of_an_audit_policy_has_its_own_guid_and_a_value_that_fits_its_words(name: str) -> None:
    rows = list(csv.DictReader((FILES / name).read_text().splitlines()))
    assert len({row["Subcategory GUID"] for row in rows}) == len(rows) > 10
    for row in rows:
        assert re.fullmatch(r"\{0CCE92[0-9A-F]{2}-69AE-11D9-BED3-505054503030\}", row["Subcategory GUID"])
        words = {"1": "Success", "2": "Failure", "3": "Success and Failure"}[row["Setting Value"]]
        assert row["Inclusion Setting"] == words


def test_sysmon_logs_each_registry_key_that_the_rules_watch_for_all_programs() -> None:
    conditions = ElementTree.parse(FILES / "garrison-sysmon.xml").findall(
        ".//RegistryEvent[@onmatch='include']/TargetObject"
    )
    logged = [part.lower() for condition in conditions for part in (condition.text or "").split(";")]
    watched = [r"\CurrentVersion\Run", "UseLogonCredential"]
    for path in FOLDER.glob("*/starter-windows-registry"):
        watched += re.findall(r"(?m)^([^#\n].*):(?!by_hand)\w+$", path.read_text())
    assert [key for key in watched if not any(part in key.lower() for part in logged)] == []
