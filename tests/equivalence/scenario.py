"""One seeded scenario: attacks within ordinary traffic, the rules that find them, and the comparison of alerts.

Each attack has its own address or account, which is the key of its alerts. The reference is a plain `Analyzer` that
gets all lines in order. It shares no code with the hand-over of memory or the counts at the master.
"""

from __future__ import annotations

import random
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cache

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival, Verdict
from garrison.analysis.program import Program
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.run import Analyzer
from garrison.analysis.source import Source, SourceFile, apply_ruleset_file_changes
from garrison.ruleset import FOLDER
from tests.sigma import lab as sigma
from tests.support.reference import with_stock_set

AGENTS = [f"{number:03d}" for number in range(1, 10)]
SYSLOG = ["192.0.2.1", "192.0.2.2"]
DURATION_S = 24.0

DECODERS = b"""
<decoder name="badge"><program_name>^badge$</program_name>
  <regex type="pcre2">^(\\w+) user=(\\S+) from=(\\S+)</regex><order>action, user, srcip</order><fts>name, user</fts>
</decoder>
"""
RULES = b"""<group name="badge,">
<rule id="100100" level="0"><decoded_as>badge</decoded_as><description>Badge.</description></rule>
<rule id="100101" level="5"><if_sid>100100</if_sid><action>refused</action><description>Refused.</description></rule>
<rule id="100102" level="3"><if_sid>100100</if_sid><action>accepted</action><description>Accepted.</description></rule>
<rule id="100103" level="5"><if_sid>100100</if_sid><action>probed</action><description>Probed.</description></rule>
<rule id="100110" level="10" frequency="6" timeframe="120"><if_matched_sid>100101</if_matched_sid><same_srcip/>
  <description>Brute force.</description></rule>
<rule id="100111" level="12" frequency="2" timeframe="120"><if_sid>100102</if_sid><if_matched_sid>100110</if_matched_sid>
  <same_srcip/><description>Success after a brute force.</description></rule>
<rule id="100112" level="10" frequency="6" timeframe="120"><if_matched_sid>100103</if_matched_sid><same_srcip/>
  <global_frequency/><description>A spray over hosts.</description></rule>
<rule id="100113" level="13"><if_sid>100112</if_sid><user>^admin$</user><description>A spray at admin.</description></rule>
<rule id="100114" level="14" frequency="2" timeframe="120"><if_sid>100102</if_sid><if_matched_sid>100112</if_matched_sid>
  <same_srcip/><global_frequency/><description>Success after a spray.</description></rule>
<rule id="100115" level="7" ignore="600"><if_sid>100100</if_sid><action>tampered</action>
  <description>Tampered.</description></rule>
<rule id="100116" level="4"><if_sid>100100</if_sid><action>enrolled</action><if_fts/>
  <description>A new badge.</description></rule>
<rule id="100117" level="7"><if_sid>100100</if_sid><action>listed</action><check_diff/>
  <description>The list changed.</description></rule>
</group>"""
SIGMA = (
    sigma.rule("{Kind: a}", title="a"),
    sigma.rule("{Kind: b}", title="b"),
    sigma.rule("{Kind: c}", title="c"),
    sigma.rule("{Kind: d}", title="d"),
    sigma.correlation("type: event_count, rules: [a], group-by: [User], condition: {gte: 5}", "count"),
    sigma.correlation(
        "type: value_count, rules: [b], group-by: [User], condition: {gte: 4, field: Host}", "values"
    ),
    sigma.correlation("type: temporal, rules: [c, d], group-by: [User]", "both"),
    sigma.correlation("type: temporal_ordered, rules: [c, d], group-by: [User]", "ordered"),
)
_KEY = re.compile(r"key\d+|198\.51\.100\.\d+")

AlertKey = tuple[int, str]
"""A rule's id, and the key of the attack. The key is empty for a rule with `ignore`, which any attack may trigger."""


@dataclass(frozen=True, slots=True)
class Line:
    """A log line of an agent or a syslog sender, `at` seconds after the start."""

    at: float
    sender: str
    text: str

    @property
    def key(self) -> str:
        """The key of its attack; empty for ordinary traffic."""
        return match[0] if (match := _KEY.search(self.text)) else ""

    def to_arrival(self, received_at: float, event_id: bytes = b"") -> Arrival:
        if self.sender in SYSLOG:
            return Arrival("2", self.sender.encode(), self.text.encode(), received_at)
        queue = "f" if self.text.startswith("{") else "1"
        location = f"[{self.sender}] (host{self.sender}) any->/var/log/auth.log"
        return Arrival(queue, location.encode(), self.text.encode(), received_at, event_id)


def load_ruleset(*, has_stock_rules: bool) -> Source:
    """Return the scenario's rules with the starter ruleset, and perhaps with the stock set as the first layer."""
    source = with_stock_set() if has_stock_rules else load_ruleset_from_folder(FOLDER)
    source = apply_ruleset_file_changes(source, {"etc/decoders/zz.xml": DECODERS, "etc/rules/zz.xml": RULES})
    sigma_set: SourceFile = sigma.set_file(sigma.converted(*SIGMA))
    return replace(source, rules=(*source.rules, sigma_set))


@cache
def compile_rules(*, has_stock_rules: bool) -> Program:
    """Return the program of `load_ruleset`."""
    return compile_program(load_ruleset(has_stock_rules=has_stock_rules))


def draw_lines(seed: int) -> list[Line]:
    """Return the lines of one run by time. The steps of an attack are at least 0.3 s apart."""
    chance = random.Random(seed)
    lines: list[Line] = []
    for steps in _draw_attacks(chance):
        gap_s = chance.uniform(0.3, (DURATION_S - 1) / len(steps))
        start = chance.uniform(0, DURATION_S - gap_s * len(steps))
        lines += [Line(start + gap_s * place, sender, text) for place, (sender, text) in enumerate(steps)]
    for number in range(40):
        text = _badge(chance.choice(["accepted", "refused", "probed"]), f"user{number}", f"10.0.0.{number}")
        lines.append(Line(chance.uniform(0, DURATION_S), chance.choice(AGENTS + SYSLOG), text))
    return sorted(lines, key=lambda line: line.at)


def _badge(action: str, user: str, address: str = "10.1.1.1") -> str:
    return f"Dec 26 10:00:00 door badge[7]: {action} user={user} from={address}"


def _sshd(result: str, address: str, user: str = "root", host: str = "host") -> str:
    return f"Dec 26 10:00:00 {host} sshd[7]: {result} password for {user} from {address} port 4711 ssh2"


def _logon(event_id: int, address: str, user: str, host: str, **data: str) -> str:
    event = sigma.windows(event_id, "Security", TargetUserName=user, IpAddress=address, **data)
    return event.replace(">ws1<", f">{host}<")


def _draw_fleet_attacks(
    chance: random.Random, addresses: Iterator[str], accounts: Iterator[str]
) -> Iterator[list[tuple[str, str]]]:
    """Yield the attacks that the starter rules 204910 to 204918 find. Some agents read the logs of two hosts."""

    def draw_hosts(count: int) -> list[tuple[str, str]]:
        return chance.sample([(agent, f"host{agent}{suffix}") for agent in AGENTS for suffix in "ab"], count)

    for count in (5, 4):  # then one too few
        address = next(addresses)
        yield [(agent, _sshd("Failed", address, f"u{count}", host)) for agent, host in draw_hosts(count)]
    address = next(addresses)
    yield [(agent, _logon(4625, address, "eve", host)) for agent, host in draw_hosts(8)]
    account, hosts = next(accounts), enumerate(draw_hosts(10))
    yield [(agent, _sshd("Failed", f"10.4.0.{number}", account, host)) for number, (agent, host) in hosts]
    account, hosts = next(accounts), enumerate(draw_hosts(10))
    yield [
        (agent, _logon(4625, f"10.5.0.{number}", account, host, SubStatus="0xc000006a"))
        for number, (agent, host) in hosts
    ]
    address, (attacked, other) = next(addresses), chance.sample(AGENTS, 2)
    yield [(attacked, _sshd("Failed", address, "eve"))] * 8 + [
        (other, _logon(4624, address, "eve", "dc", LogonType="10"))
    ]
    address, (attacked, other) = next(addresses), chance.sample(AGENTS, 2)
    yield [(attacked, _logon(4625, address, "eve", "dc"))] * 8 + [(other, _sshd("Accepted", address))]
    account = next(accounts)
    yield [(agent, _sshd("Accepted", "10.6.0.1", account, host)) for agent, host in draw_hosts(10)]
    account = next(accounts)
    yield [(agent, _logon(4624, "10.6.0.2", account, host, LogonType="10")) for agent, host in draw_hosts(10)]
    address, agents = next(addresses), chance.sample(AGENTS, 3)
    yield [(agents[n % 3], _sshd("Accepted" if n == 2 else "Failed", address, f"s{n}")) for n in range(6)]


def _draw_attacks(chance: random.Random) -> Iterator[list[tuple[str, str]]]:
    """Yield the steps of each attack, each with its sender."""
    addresses = (f"198.51.100.{number}" for number in range(1, 250))
    accounts = (f"key{number}" for number in range(1, 250))
    for sender in (*chance.sample(AGENTS, 3), SYSLOG[0]):
        address = next(addresses)
        yield [(sender, _badge("refused", "ana", address))] * 6 + [
            (sender, _badge("accepted", "ana", address))
        ]
    address = next(addresses)
    yield [(chance.choice(SYSLOG), _badge("refused", "ana", address)) for _ in range(6)]
    address, agent = next(addresses), chance.choice(AGENTS)
    yield [(agent, _badge("refused", "ana", address))] * 5  # one too few
    for user, count in (("ana", 6), ("admin", 6), ("ana", 5), ("ana", 12)):
        address = next(addresses)
        spray = [(chance.choice(AGENTS + SYSLOG), _badge("probed", user, address)) for _ in range(count)]
        yield spray + [(chance.choice(AGENTS), _badge("accepted", user, address))] * (count == 6)
    address, agent = next(addresses), chance.choice(AGENTS)
    yield [(agent, _sshd("Failed", address))] * 9 + [(agent, _sshd("Accepted", address))]
    account = next(accounts)
    yield [(agent, _badge("tampered", account)) for agent in chance.sample(AGENTS, 5)]
    for account in (next(accounts), next(accounts)):
        yield [(sender, _badge("enrolled", account)) for sender in chance.sample(AGENTS + SYSLOG, 4)]
    for agent in chance.sample(AGENTS, 2):
        account = next(accounts)
        yield [
            (agent, _badge("listed", account, address)) for address in ("10.2.2.2", "10.2.2.2", "10.3.3.3")
        ]
    for kinds in ("aaaaa", "bbbb", "cd", "dc"):
        account = next(accounts)
        steps = zip(chance.sample(AGENTS, len(kinds)), kinds, strict=True)
        yield [(agent, sigma.windows(Kind=kind, User=account, Host=agent)) for agent, kind in steps]
    yield from _draw_fleet_attacks(chance, addresses, accounts)


def list_alert_keys(program: Program, verdicts: Iterable[Verdict]) -> Iterator[AlertKey]:
    """Yield the alerts that depend on the memory. The others cannot differ, or `make losses` counts them."""
    ignoring = {rule.info.id for rule in program.rules if rule.ignore_s}
    stateful = {100113} | ignoring
    stateful |= {
        rule.info.id for rule in program.rules if rule.search or rule.keeps_difference or rule.asks_first_seen
    }
    for verdict in verdicts:
        if verdict.is_alert and verdict.rule is not None:
            key = match[0] if (match := _KEY.search(verdict.event.full_log.decode())) else ""
            for rule_id in [sigma_match.id for sigma_match in verdict.rule.matches] or [verdict.rule.id]:
                if rule_id in stateful or verdict.rule.matches:
                    yield rule_id, "" if rule_id in ignoring else key


def list_yielded_keys(program: Program, verdicts: Sequence[Verdict]) -> Iterator[AlertKey]:
    """Yield the starter verdicts that added no alert, because the first layer raised one as high for their attack.

    A fault may repeat a stock alert with `ignore`. It then stands for the starter's alert.
    """

    def find_attack(verdict: Verdict) -> list[str]:
        return _KEY.findall(verdict.event.full_log.decode())[:1]

    reported = [
        verdict for verdict in verdicts if verdict.is_alert and not verdict.layer and verdict.previous
    ]
    for verdict in verdicts:
        if verdict.responds_by_id_only and not verdict.is_alert and verdict.previous:
            if any(
                one.level >= verdict.level and find_attack(one) == find_attack(verdict) for one in reported
            ):
                yield from list_alert_keys(program, [replace(verdict, is_alert=True)])


def find_expected_alerts(program: Program, lines: Iterable[Line]) -> Counter[AlertKey]:
    """Return the alerts of one undisturbed analyzer."""
    analyzer = Analyzer(program, host_name=b"manager")
    verdicts = [verdict for line in lines if (verdict := analyzer.analyze(line.to_arrival(1e9 + line.at)))]
    return Counter(
        list_alert_keys(
            program, [*verdicts, *(further for verdict in verdicts for further in verdict.further)]
        )
    )
