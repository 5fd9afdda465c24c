"""Each sender has a share of the memory of detection: traffic and floods of others erase no attack."""

from __future__ import annotations

import random
from itertools import pairwise

import pytest

from garrison.analysis.event import Arrival
from garrison.analysis.run import Analyzer
from garrison.pipeline.gaps import memory_eviction_problems
from tests.analysis.lab import AT, Lab, child, count_evicted, rule
from tests.support.starter import starter_program

RULES = rule(
    101,
    "<if_matched_sid>100</if_matched_sid><same_id /><global_frequency />",
    'level="9" frequency="2" timeframe="50"',
)
RULES += rule(201, "<if_matched_sid>200</if_matched_sid><same_id />", 'level="9" frequency="2"')


def make_lab(memory_bytes: int) -> Lab:
    return Lab(RULES, is_log_test=False, memory_bytes=memory_bytes)


def send(lab: Lab, agent: str, key: str, program: str = "tst", padding: int = 0) -> bool:
    """Write the entry `key` of the program's count. Return True if the memory had it."""
    verdict = lab.analyze(f'{{"id":"{key}"}}' + " " * padding, agent=agent, program=program)
    return verdict.level == 9


def fill(lab: Lab, agent: str, count: int, program: str = "tst") -> list[bool]:
    return [send(lab, agent, f"{agent}-{number}", program) for number in range(count)]


def measure(lab: Lab) -> tuple[int, int]:
    return lab.analyzer.state.memory.measure()


def list_cut_senders(lab: Lab) -> set[bytes]:
    return {cut.sender for cut in lab.analyzer.state.list_cuts()}


def test_an_event_flood_evicts_only_state_entries_of_the_flooding_agent_and_flooded_rule() -> None:
    lab = make_lab(200_000)
    fill(lab, "001", 50)
    fill(lab, "002", 20, "oth")
    fill(lab, "002", 5_000)
    (cut,), (entries, size) = lab.analyzer.state.list_cuts(), measure(lab)
    assert size <= 200_000
    assert (cut.sender, cut.subject, cut.entries) == (b"002", b"rule 100", 5_070 - entries)
    assert lab.analyzer.state.get_drop_counts()["events"] == cut.entries
    assert all(fill(lab, "001", 50) + fill(lab, "002", 20, "oth"))
    assert send(lab, "002", "002-4999") and not send(lab, "002", "002-0")


def test_a_full_table_evicts_entries_of_the_largest_sender_to_admit_a_new_sender() -> None:
    lab = make_lab(200_000)
    fill(lab, "002", 5_000)
    fill(lab, "001", 100)
    assert list_cut_senders(lab) == {b"002"}


def test_expired_entries_are_removed_before_any_eviction() -> None:
    lab = make_lab(100_000)
    for sender in range(1, 51):
        fill(lab, f"{sender:03}", 1)
    lab.wait(120)
    assert measure(lab)[1] > 20_000
    for key in "ab":
        send(lab, "999", key, padding=45_000)
    assert send(lab, "999", "a") and send(lab, "999", "b") and not list_cut_senders(lab)


def test_a_flood_from_spoofed_syslog_addresses_does_not_evict_entries_of_an_agent() -> None:
    lab = make_lab(400_000)
    fill(lab, "001", 200)
    log = b'Dec 10 10:00:00 host tst: {"id":"%d"}'
    lab.analyzer.analyze_batch(
        Arrival("2", b"10.0.%d.%d" % divmod(n, 256), log % n, AT) for n in range(2_000)
    )
    assert count_evicted(lab.analyzer) > 0 and b"001" not in list_cut_senders(lab)


@pytest.mark.parametrize(("queue", "location"), [("1", b"[001] (gate) any->x"), ("2", b"192.0.2.1")])
def test_a_brute_force_is_still_detected_during_a_flood_from_many_new_senders(
    queue: str, location: bytes
) -> None:
    """The table holds the entries of about 50 addresses, and each of these has fewer than the attacked host."""
    analyzer, levels = Analyzer(starter_program(), host_name=b"m", memory_bytes=600_000), []
    line = b"Dec 10 10:00:00 gate sshd[9]: %s password for %s from %s port 4242 ssh2"
    for guess in range(-5, 9):
        at = AT + 10 * guess
        for number in range(40):
            address = b"10.0.%d.%d" % (guess + 5, number)
            analyzer.analyze(
                Arrival("2", address, line % (b"Failed", b"u" + address, address), at + number / 4)
            )
        if guess >= 0:
            log = line % (b"Accepted" if guess == 8 else b"Failed", b"root", b"203.0.113.9")
            verdict = analyzer.analyze(Arrival(queue, location, log, at + 10))
            assert verdict is not None
            levels.append(verdict.level)
    assert levels[7:] == [10, 12] and count_evicted(analyzer) > 1_000


@pytest.mark.parametrize("max_bytes", [20_000_000, 40_000_000], ids=["full", "half full"])
def test_expired_entries_are_purged_in_bounded_batches_per_write(max_bytes: int) -> None:
    lab = make_lab(max_bytes)
    fill(lab, "002", 25_000)
    lab.wait(120)
    counts = [measure(lab)[0]]
    for number in range(400):
        send(lab, "001", str(number), padding=60_000 if number < 100 else 0)
        counts.append(measure(lab)[0])
    assert max(before - after for before, after in pairwise(counts)) < 3_000 and counts[-1] == 400


def test_a_syslog_sender_cannot_throttle_the_alerts_of_another_with_the_same_host_name() -> None:
    lab = Lab(child(101, '<throttle timeframe="600">id</throttle>'), is_log_test=False)
    log = b'Dec 10 10:00:00 localhost tst: {"id":"7"}'
    senders = (b"192.0.2.1", b"192.0.2.1", b"192.0.2.2")
    verdicts = [lab.analyzer.analyze(Arrival("2", sender, log, AT)) for sender in senders]
    assert [verdict and verdict.is_alert for verdict in verdicts] == [True, False, True]


def test_the_ignore_period_of_a_rule_ends_when_the_clock_jumps_backward() -> None:
    lab = Lab(child(101, "", 'level="9" ignore="60"'), is_log_test=False)
    assert lab.ids("a", "b") == [101, 100]
    lab.wait(-86_400)
    assert lab.ids("c", "d") == [101, 100]


def test_memory_of_an_entry_shared_by_two_senders_counts_toward_the_sender_that_uses_less() -> None:
    lab = Lab(RULES.replace('frequency="2"', 'frequency="4"'), is_log_test=False, memory_bytes=200_000)
    fill(lab, "002", 100)
    for agent in ("002", "001", "002"):
        send(lab, agent, "spray")
    for number in range(3_000):  # these entries are as near to their alert
        send(lab, "002", f"n{number // 3}")
    assert count_evicted(lab.analyzer) > 0 and send(lab, "003", "spray")


@pytest.mark.parametrize("seed", range(5))
def test_the_table_size_never_exceeds_its_limit_and_is_zero_once_emptied(seed: int) -> None:
    dice, lab = random.Random(seed), make_lab(50_000)
    for _ in range(3_000):
        lab.wait(1)
        agent, key = f"{dice.randint(1, 12):03}", str(dice.randrange(200))
        send(lab, agent, key, dice.choice(["tst", "oth"]), dice.choice([0, 100, 3_000, 60_000]))
        assert measure(lab)[1] <= 50_000
    lab.analyzer.state.memory.set_limit(0)
    for _ in range(10):
        send(lab, "001", "last")
    assert measure(lab) == (0, 0)


KINDS = {
    "events": (
        rule(101, "<if_matched_sid>100</if_matched_sid><same_id />", 'level="9" frequency="2"'),
        101,
        True,
    ),
    "throttles": (child(101, '<throttle timeframe="600">id</throttle>'), 101, False),
    "first_seen": (child(101, "<if_fts />"), 100, True),
    "differences": (child(101, "<check_diff />"), 101, True),
    "accumulated": (child(101, "<user>ana</user><match>again</match>"), 101, True),
}
SENDERS = {
    "agent": ("1", "[00{0}] (h{0}) any->x", "agent 002"),
    "syslog": ("2", "192.0.2.{0}", "sender 192.0.2.2"),
    "otlp": ("1", "otlp/h{0}/app", "sender otlp/h2/app"),
}


@pytest.mark.parametrize("senders", SENDERS)
@pytest.mark.parametrize("kind", KINDS)
def test_each_kind_of_rule_state_of_one_sender_survives_a_flood_from_another_sender(
    kind: str, senders: str
) -> None:
    (rules, expected, is_alert), (queue, location, name) = KINDS[kind], SENDERS[senders]
    if (kind, senders) == ("differences", "agent"):
        rules += "".join(child(200 + n, f"<check_diff /><id>^{n}$</id>", 'level="9"') for n in range(1, 400))
    option = {"first_seen": "<fts>id</fts>", "accumulated": "<accumulate />"}.get(kind, "")
    decoders = f"""<decoder name="tst"> <program_name>^tst</program_name> {option}
      <regex type="pcre2">^(\\S+) (\\S*)</regex> <order>id, dstuser</order> </decoder>"""
    lab = Lab(rules, is_log_test=False, memory_bytes=100_000, decoders=decoders)

    def send(sender: int, host: str, text: str) -> tuple[int, bool]:
        log = f"Dec 10 10:00:00 {host} tst: {text}".encode()
        verdict = lab.analyzer.analyze(Arrival(queue, location.format(sender).encode(), log, AT))
        assert verdict is not None and verdict.rule is not None
        return verdict.rule.id, verdict.is_alert

    send(1, "victim", "attack ana")
    for number in range(600):
        send(2, f"host{number}", f"{number} bob")
    assert send(1, "victim", "attack  again") == (expected, is_alert)
    assert lab.analyzer.state.get_drop_counts()[kind] > 0
    (problem,) = memory_eviction_problems(lab.analyzer.state.list_cuts(), AT + 60)
    assert f"and {name} lost " in problem
    assert not list(memory_eviction_problems(lab.analyzer.state.list_cuts(), AT + 3_600))


def test_a_login_after_a_brute_force_is_detected_despite_noise_from_the_same_host() -> None:
    analyzer, at = Analyzer(starter_program(), host_name=b"m"), AT

    def level(text: str) -> int:
        log = f"Dec 10 10:00:00 gate sshd[9]: {text} port 4242 ssh2".encode()
        verdict = analyzer.analyze(Arrival("1", b"[001] (gate) any->/var/log/auth.log", log, at))
        assert verdict is not None
        return verdict.level

    levels = []
    for guess in range(16):
        levels.append(level("Failed password for root from 203.0.113.9"))
        for number in range(1_100):
            level(f"Accepted publickey for deploy from 10.{guess}.{number // 256}.{number % 256}")
        at += 2.4
    at += 360
    assert (max(levels), level("Accepted password for root from 203.0.113.9")) == (10, 12)


@pytest.mark.parametrize("others", [1, 2, 3, 5, 8])
def test_a_single_ip_brute_force_is_detected_amid_failed_logins_from_many_other_ips(others: int) -> None:
    """Both attacks count the same failed logins, one by user and one by address."""
    analyzer, rules = Analyzer(starter_program(), host_name=b"m"), []
    for guess in range(9):
        addresses = [f"10.0.{guess}.{number}" for number in range(others)]
        for address in (*addresses, "203.0.113.9"):
            outcome = "Accepted" if (guess, address) == (8, "203.0.113.9") else "Failed"
            log = f"Dec 10 10:00:00 gate sshd[9]: {outcome} password for root from {address} port 4242 ssh2"
            verdict = analyzer.analyze(Arrival("1", b"[001] (gate) any->x", log.encode(), AT + guess))
            assert verdict is not None and verdict.rule is not None
        rules.append(verdict.rule.id)
    assert rules[7:] == [200110, 200112]


def test_eviction_keeps_an_ongoing_brute_force_counter_over_single_attempt_entries() -> None:
    """The share holds about 20 entries, and scanners that try once keep it full."""
    analyzer, levels = Analyzer(starter_program(), host_name=b"m", memory_bytes=26_000), {}
    attack = {200 + 16 * guess: "Failed" for guess in range(8)} | {672: "Accepted"}
    for second in range(0, 680, 8):
        outcome, address = (
            (attack[second], "203.0.113.9") if second in attack else ("Failed", f"10.0.0.{second // 4}")
        )
        log = f"Dec 10 10:00:00 gate sshd[9]: {outcome} password for u{address} from {address} port 4242 ssh2"
        verdict = analyzer.analyze(Arrival("1", b"[001] (gate) any->x", log.encode(), AT + second))
        assert verdict is not None
        levels[second] = verdict.level
    assert (levels[312], levels[672]) == (10, 12) and count_evicted(analyzer) > 100
