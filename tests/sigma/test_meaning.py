"""Converted rules raise alerts exactly as the Sigma rules demand, for random rules and events."""

from __future__ import annotations

import json
from pathlib import Path

import yaml
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.load import load_folder
from garrison.analysis.run import Analyzer
from garrison.sigma.convert import Converted, convert
from garrison.sigma.rule_ids import RuleNumbers
from garrison.sigma.sources import SourceOptions
from garrison.sigma.xml import file_text
from tests.support.plain.sigma import Condition, Item

DECODERS = '<decoder name="json"><prematch>^{\\s*"</prematch><plugin_decoder>JSON_Decoder</plugin_decoder></decoder>\n'
ROOT = """<group name="root,">
  <rule id="1" level="0" noalert="1"><category>syslog</category><description>root</description></rule>
  <rule id="100" level="1"><decoded_as>json</decoded_as><description>all</description></rule>
</group>
"""
FIELDS = ("F0", "F1", "Some.Nested")
letters = st.text(alphabet="aAbB.\\\\$(", min_size=1, max_size=4)
plain_value = letters.map(lambda text: text.replace("\\", ""))
values = st.one_of(
    plain_value.filter(bool),
    st.sampled_from(["a*", "*b", "a?b", "*", "?", "a*b", "A.(b", "$("]),
)
regexes = st.sampled_from(["^a", "b$", "a.b", "[ab]+$", "^(?:a|B)"])


@st.composite
def items(draw: st.DrawFn) -> Item:
    kind = draw(st.sampled_from(["", "contains", "startswith", "endswith", "cased", "re", "keyword", "null"]))
    if kind == "keyword":
        return Item(None, "", tuple(draw(st.lists(plain_value.filter(bool), min_size=1, max_size=2))))
    name = draw(st.sampled_from(FIELDS))
    if kind == "null":
        return Item(name, "", (draw(st.sampled_from([None, ""])),))
    source = regexes if kind == "re" else values
    some = tuple(draw(st.lists(source, min_size=1, max_size=3)))
    return Item(name, kind, some, is_all=len(some) > 1 and draw(st.booleans()))


def conditions(names: list[str]) -> st.SearchStrategy[Condition]:
    leaf = st.sampled_from(names).map(lambda name: Condition("name", name=name))
    return st.recursive(
        leaf,
        lambda inner: st.one_of(
            inner.map(lambda part: Condition("not", (part,))),
            st.tuples(st.sampled_from(["and", "or"]), st.lists(inner, min_size=2, max_size=3)).map(
                lambda pair: Condition(pair[0], tuple(pair[1]))
            ),
        ),
        max_leaves=5,
    )


@st.composite
def rules(draw: st.DrawFn) -> tuple[dict[str, tuple[Item, ...]], Condition]:
    names = ["one", "two", "three"]
    selections: dict[str, tuple[Item, ...]] = {}
    for name in names:
        if draw(st.integers(0, 4)) == 0:
            selections[name] = (draw(items().filter(lambda item: item.field is None)),)
        else:
            found = draw(
                st.lists(items().filter(lambda item: item.field is not None), min_size=1, max_size=2)
            )
            selections[name] = tuple({item.yaml()[0]: item for item in found}.values())
    return selections, draw(conditions(names))


events = st.dictionaries(st.sampled_from(FIELDS), plain_value.filter(bool), max_size=3)


def as_yaml(selections: dict[str, tuple[Item, ...]], condition: Condition) -> str:
    detection: dict[str, object] = {"condition": condition.text()}
    for name, found in selections.items():
        detection[name] = (
            list(found[0].values) if found[0].field is None else dict(item.yaml() for item in found)
        )
    return yaml.safe_dump(
        {
            "title": "random",
            "id": "11111111-2222-4333-8444-555555555555",
            "logsource": {"product": "any"},
            "level": "high",
            "detection": detection,
        }
    )


def analyzer_of(folder: Path, converted: list[Converted]) -> Analyzer:
    for name in ("decoders", "rules"):
        (folder / name).mkdir(exist_ok=True)
    (folder / "decoders/a.xml").write_text(DECODERS)
    (folder / "rules/0.xml").write_text(ROOT)
    made = [rule for each in converted for rule in each.rules]
    (folder / "rules/1.xml").write_text(file_text(["sigma"], made, "test.yml"))
    return Analyzer(compile_program(load_folder(folder)), host_name=b"gate")


def nested(event: dict[str, str]) -> dict[str, object]:
    found: dict[str, object] = {}
    for name, value in event.items():
        if "." in name:
            found[name.partition(".")[0]] = {name.partition(".")[2]: value}
        else:
            found[name] = value
    return found


@settings(max_examples=120, deadline=None, suppress_health_check=list(HealthCheck))
@given(rule=rules(), some=st.lists(events, min_size=1, max_size=6))
def test_alerts_are_what_the_detection_means(
    tmp_path_factory: object, rule: tuple[dict[str, tuple[Item, ...]], Condition], some: list[dict[str, str]]
) -> None:
    selections, condition = rule
    done, refused = convert(
        as_yaml(selections, condition), SourceOptions(parent="100"), RuleNumbers().number_of
    )
    if refused:
        assert "only negative conditions" in refused[0].reason or "never matches" in refused[0].reason, (
            refused
        )
        return
    analyzer = analyzer_of(tmp_path_factory.mktemp("sigma"), done)  # type: ignore[attr-defined]
    for event in some:
        log = json.dumps({"z": "z", **nested(event)})
        verdict = analyzer.analyze(Arrival(queue="1", location=b"/x", message=log.encode(), at=1e9))
        assert verdict is not None and verdict.rule is not None
        alerts = verdict.rule.id != 100 and verdict.level > 0
        assert alerts == condition.holds(selections, event, log), (
            condition.text(),
            selections,
            log,
            verdict.rule.id,
        )
