"""Differences between nodes are found without revealing secrets."""

from __future__ import annotations

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from garrison.cli.cluster.drift import format_drift
from garrison.cluster.drift.commands import DriftCommands
from garrison.cluster.drift.compare import Drift, NodeSettings, compute_drift, mask_secret_settings
from garrison.cluster.rpc.configuration import ShowDrift
from garrison.cluster.settings.versions import NOTHING
from garrison.config.settings import (
    MAX_SETTINGS,
    MAX_VALUE,
    Setting,
    is_secret,
    is_value_visible,
    parse_internal_settings,
    settings_of_xml,
)
from garrison.core.errors import PeerError
from garrison.core.rpc import convert, encode, to_json_values
from tests.support.clock import SeededEntropy
from tests.support.memory_coordination import Hub
from tests.support.played import played
from tests.support.questions import dependencies

CONF = """<ossec_config>
  <global>
    <logall>yes</logall>
  </global>
  <cluster>
    <name>wazuh</name>
    <node_name>%s</node_name>
    <key>%s</key>
    <nodes>
      <node>a</node>
      <node>b</node>
    </nodes>
  </cluster>
</ossec_config>
<ossec_config>
  <remote><port>1514</port></remote>
  <remote protocol="x"><port>514</port></remote>
</ossec_config>
"""
KEY = "0123456789abcdef0123456789abcdef"


def node(
    name: str, text: str = CONF, key: str = KEY, nonce: bytes = b"n" * 32, pushed: str = ""
) -> NodeSettings:
    files = [("etc/ossec.conf", settings_of_xml(text % (name, key), "etc/ossec.conf"))]
    if pushed:
        files.append(("pushed v3", settings_of_xml(pushed, "")))
    return NodeSettings(
        node=name, files=tuple((file, mask_secret_settings(settings, nonce)) for file, settings in files)
    )


def shown(drift: Drift, *, shows_all: bool = False) -> str:
    answer = replace(drift, nodes=("n1", "n2"))
    return "\n".join(format_drift(answer, shows_all=shows_all))


def paths_of(text: str) -> dict[str, tuple[str, int]]:
    return {each.path: (each.value, each.line) for each in settings_of_xml(text, "x")}


def test_settings_have_paths_and_lines() -> None:
    found = paths_of(CONF % ("n1", KEY))
    assert found["global/logall"] == ("yes", 3)
    assert found["cluster/nodes/node[b]"] == ("b", 11)
    assert found["remote[2]/port"] == ("514", 17) and found["remote[2]@protocol"] == ("x", 17)
    options = parse_internal_settings("# words\nmonitord.sign = 1\nnonsense\n")
    assert options == [Setting(path="internal/monitord.sign", value="1", line=2)]


def test_settings_are_identified_as_the_configuration_parser_reads_them() -> None:
    two = "<ossec_config><global><logall>no</logall></global></ossec_config>\n" * 2
    assert list(paths_of(two)) == ["global/logall"] and paths_of(two)["global/logall"] == ("no", 2)
    files = "<ossec_config><localfile><location>%s</location></localfile></ossec_config>"
    assert sorted(paths_of(files % "a" + files % "b")) == ["localfile[1]/location", "localfile[2]/location"]
    auths = (
        "<ossec_config><auth><port>1</port><purge>no</purge></auth><auth><port>2</port></auth></ossec_config>"
    )
    assert paths_of(auths) == {"auth/port": ("2", 1)}, "only the last one is used"


def test_truncated_values_are_still_compared_in_full() -> None:
    long = f"<ossec_config><global><x>{'a' * MAX_VALUE}%s</x></global></ossec_config>"
    values = {paths_of(long % end)["global/x"][0] for end in "bc"}
    assert len(values) == 2 and max(map(len, values)) < MAX_VALUE
    many = "".join(f"<o{number}>1</o{number}>" for number in range(MAX_SETTINGS)) + "<last>%s</last>"
    texts = [settings_of_xml(f"<ossec_config><sca>{many % end}</sca></ossec_config>", "") for end in "bc"]
    assert [len(found) for found in texts] == [MAX_SETTINGS, MAX_SETTINGS]
    assert texts[0][-1].path == "(the rest)" and texts[0][-1].value != texts[1][-1].value


def test_an_allowed_difference_is_no_drift() -> None:
    drift = compute_drift([node("n1"), node("n2")])
    assert [each.path for each in drift.settings] == ["cluster/node_name"] and drift.clean
    text = shown(drift)
    assert "2 nodes agree" in text and "1 settings differ, which is allowed" in text
    assert "n2" in shown(drift, shows_all=True)


@pytest.mark.parametrize(
    ("path", "may"),
    [
        ("cluster/node_name", True), ("cluster/bind_addr", True), ("cluster/name", False), ("cluster/port", False),
        ("cluster/nodes/node[10.0.0.1]", False), ("auth/port", True), ("auth/use_password", False),
        ("auth/ssl_manager_key", True), ("remote/port", True), ("remote[2]/allowed-ips[10.0.0.0|8]", True),
        ("remote/connection_overtake_time", False), ("internal/remoted.recv_timeout", True),
        ("internal/analysisd.default_timeframe", False), ("internal/remoted.verify_msg_id", False),
        ("wodle[2]/interval", True), ("wodle", True), ("syscheck/frequency", True), ("globalx/y", True),
        ("ruleset/rule_exclude[x.xml]", False), ("rule_test/enabled", False), ("(the rest)", False),
        ("integration/api_key", True), ("localfile/location", True), ("labels/label[2]@key", True),
    ],
)  # fmt: skip
def test_each_difference_is_either_allowed_or_has_a_remedy(path: str, may: bool) -> None:
    nodes = [
        NodeSettings(node=name, files=(("f", (Setting(path=path, value=name, line=1),)),))
        for name in ("a", "b")
    ]
    (difference,) = compute_drift(nodes).settings
    assert bool(difference.may) is may and bool(difference.do) is not may


def test_a_forbidden_difference_is_reported_with_lines_and_a_remedy() -> None:
    odd = node("n2", CONF.replace("<logall>yes</logall>", ""))
    drift = compute_drift([node("n1"), odd, node("n3")], {"n4": "no answer"})
    assert not drift.clean
    text = shown(drift)
    assert "global/logall" in text and "yes    etc/ossec.conf:3" in text and "n2  not there" in text
    assert (
        "what to do: edit it on n2, then a restart there; or set it for all: garrison cluster config push"
        in text
    )
    assert "n4: no data: no answer" in text
    between_two = {each.path: each.do for each in compute_drift([node("n1"), odd]).settings}
    assert set(between_two) == {"cluster/node_name", "global/logall"}, "an empty block says nothing"
    assert "one node or the other" in between_two["global/logall"]


def test_a_setting_overridden_by_pushed_configuration_is_marked_and_no_drift() -> None:
    pushed = "<global>\n<logall>yes</logall></global>"
    other = CONF.replace("<logall>yes", "<logall>no")
    drift = compute_drift([node("n1", pushed=pushed), node("n2", other, pushed=pushed)])
    overruled = next(each for each in drift.settings if each.path == "global/logall")
    assert drift.clean and "overridden" in overruled.may
    assert overruled.values["n2"] == ("no", "etc/ossec.conf:3")
    drift = compute_drift([node("n1", pushed=pushed.replace("yes", "no")), node("n2")])
    assert not drift.clean and "pushed v3:2" in shown(drift)


def test_outdated_and_rejected_configuration_versions_are_reported() -> None:
    behind = replace(node("n1"), version=2)
    refused = replace(node("n3"), version=2, refused="version 3 does not go here")
    drift = compute_drift([behind, replace(node("n2"), version=3), refused], newest=3)
    text = shown(drift)
    assert not drift.clean and "on n1: it uses version 2, the newest is 3" in text
    assert "on n3: version 3 does not go here" in text and "configuration on n2" not in text
    drift = compute_drift([replace(node("n1"), unapplied=("<auth> needs a restart",))])
    assert not drift.clean and "<auth> needs a restart" in shown(drift)


def test_shared_files_are_compared_with_each_other_and_the_cluster() -> None:
    one = replace(node("n1"), shared={"etc/rules/a.xml": "a" * 16, "etc/authd.pass": "1" * 64})
    two = replace(node("n2"), shared={"etc/rules/a.xml": "b" * 16, "etc/authd.pass": "2" * 64})
    truth = {"etc/rules/a.xml": "a" * 16, "etc/authd.pass": "1" * 64, "etc/lists/l": "c" * 16}
    drift = compute_drift([one, two], truth=truth)
    text = shown(drift)
    assert not drift.clean and [each.path for each in drift.files] == [
        "etc/authd.pass", "etc/lists/l", "etc/rules/a.xml",
    ]  # fmt: skip
    assert "n2         bbbbbbbbbbbb" in text and "(cluster)  aaaaaaaaaaaa" in text
    assert "(secret) A" in text and "1" * 12 not in text and "2" * 12 not in text
    assert compute_drift([one, one]).files == ()
    own = [replace(node("n1"), own={"etc/k": "x"}), replace(node("n2"), own={"etc/k": "y"})]
    assert compute_drift(own).clean and compute_drift(own).files[0].may


def test_secrets_are_compared_and_never_shown() -> None:
    other = "f" * 32
    drift = compute_drift([node("n1"), node("n2", key=other), node("n3")])
    key = next(each for each in drift.settings if each.path == "cluster/key")
    values = [value[0] for value in key.values.values() if value is not None]
    assert not key.may and values[0] == values[2] != values[1]
    whole = shown(drift, shows_all=True) + json.dumps(to_json_values(node("n1")))
    assert KEY not in whole and other not in whole
    assert to_json_values(node("n1")) != to_json_values(node("n1", nonce=b"m" * 32)), "no answer serves twice"


@pytest.mark.parametrize(
    ("path", "secret", "visible"),
    [
        ("cluster/key", True, False), ("integration/api_key", True, False), ("wodle[2]/password", True, False),
        ("x/hook_url[3]", True, False), ("auth/use_password", False, True), ("auth/ssl_manager_key", False, True),
        ("labels/label@key", False, True), ("cluster/name", False, True), ("wodle/bucket", False, False),
        ("localfile/command", False, False), ("global/secret@token", True, False), ("fluent-forward/shared_key", True, False),
        ("cluster/nodes/node[my|key]", False, True), ("internal/analysisd.x", False, True),
    ],
)  # fmt: skip
def test_setting_paths_are_classified_as_secret_or_visible(path: str, secret: bool, visible: bool) -> None:
    assert (is_secret(path), is_value_visible(path)) == (secret, visible)


def test_values_of_unknown_sections_do_not_leak_through_their_paths() -> None:
    text = "<ossec_config><wodle><list>hunter2</list><node>hunter3</node></wodle></ossec_config>"
    sent = mask_secret_settings(settings_of_xml(text, ""), b"n" * 32)
    assert "hunter" not in repr(sent)


def test_node_settings_round_trip_and_invalid_data_is_refused() -> None:
    sent = replace(
        node("n1"), shared={"a": "b"}, own={"k": "h"}, unapplied=("x",), version=3, refused="because"
    )
    values = to_json_values(sent)
    assert convert(values, NodeSettings) == sent
    for wrong in (
        [],
        {**values, "files": 7},
        {**values, "files": [["x"]]},
        {**values, "files": [["x", []]] * 9},
        {**values, "files": [["x", [["path", "value"]]]]},
        {**values, "files": [["x", [["path", 7, 1]]]]},
        {**values, "files": [["x", [["p" * 999, "v", 1]]]]},
        {**values, "files": [["x", [["p", "v" * (MAX_VALUE + 1), 1]]]]},
        {**values, "files": [["x", [["p", "v", True]]]]},
        {**values, "files": [["x", [["p", "v", 1]] * (MAX_SETTINGS + 1)]]},
        {**values, "unapplied": "x"},
        {**values, "unapplied": ["x"] * 51},
        {**values, "shared": [1]},
        {**values, "shared": {"a": 1}},
        {**values, "shared": {"a": "b" * 65}},
        {**values, "own": {str(n): "" for n in range(5001)}},
        {**values, "version": True},
        {**values, "version": -1},
        {**values, "refused": 1},
    ):
        with pytest.raises(PeerError):
            convert(wrong, NodeSettings)


def test_control_characters_from_a_peer_are_escaped() -> None:
    evil = NodeSettings(
        node="n2", files=(("f\x1b[2J", (Setting(path="global/a\x1b[2J", value="\x1b]0;", line=1),)),)
    )
    text = shown(compute_drift([node("n1"), evil], {"n3": "\x1b[2J"}), shows_all=True)
    assert "\x1b" not in text


@played
async def test_a_node_cannot_send_settings_in_the_name_of_another() -> None:
    async def forged(data: bytes) -> bytes:
        return encode(node("n1"))

    hub = Hub()
    hub.link("n2").serve("own_settings", forged)
    live, shared = SimpleNamespace(nodes=lambda: [SimpleNamespace(name="n2")]), SimpleNamespace(truth=dict)
    deps = dependencies(hub.link("n1"), presence=live, shared=shared)
    deps.dispatcher.add(DriftCommands(deps, SimpleNamespace(newest=lambda: NOTHING), SeededEntropy(), None))
    assert (await deps.dispatcher.run(ShowDrift())).silent == {"n2": "settings without their node"}
