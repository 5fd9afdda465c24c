"""Log lines about peers are limited by source, by kind and in total. One line counts the others."""

from __future__ import annotations

from garrison.ingest.peer_log_limit import MAX_LINES_PER_KIND, SUMMARY_INTERVAL_S, PeerLogLimit


def kind(number: int) -> str:
    """A line of its own kind."""
    return "x" * (number + 1) + " 1"


def test_log_lines_per_source_are_limited_to_a_burst_that_refills_over_time() -> None:
    peer_log_limit = PeerLogLimit()
    assert sum(peer_log_limit.should_log("10.0.0.9", kind(number), 0) for number in range(100)) == 20
    assert peer_log_limit.should_log("10.0.0.8", kind(0), 0)
    assert sum(peer_log_limit.should_log("10.0.0.9", kind(number), 10) for number in range(100)) == 20


def test_addresses_in_one_ipv6_prefix_count_as_one_source() -> None:
    peer_log_limit = PeerLogLimit()
    network = "2001:0DB8:0000:0001"
    found = [peer_log_limit.should_log(f"{network}:0000:0000:0000:{n:04X}", kind(n), 0) for n in range(100)]
    assert sum(found) == 20
    assert peer_log_limit.should_log("2001:0DB8:0000:0002:0000:0000:0000:0001", kind(0), 0)


def test_log_lines_of_all_sources_together_are_limited_to_a_burst_of_200() -> None:
    peer_log_limit = PeerLogLimit()
    found = [peer_log_limit.should_log(f"10.0.{n // 250}.{n % 250}", kind(n % 90), 0) for n in range(1000)]
    assert sum(found) == 200


def test_similar_log_lines_beyond_the_limit_are_replaced_by_one_summary_line_with_a_count() -> None:
    peer_log_limit = PeerLogLimit()
    texts = [f"(1408): Invalid ID {n} for the source ip: '10.0.0.{n % 250}'" for n in range(500)]
    written = [
        text for n, text in enumerate(texts) if peer_log_limit.should_log(f"10.0.0.{n % 250}", text, 0)
    ]
    assert written == texts[:MAX_LINES_PER_KIND]
    assert peer_log_limit.should_log("10.0.0.1", "(1404): Authentication error.", 0), (
        "another kind is written"
    )
    assert peer_log_limit.pop_summaries(SUMMARY_INTERVAL_S - 1) == []
    (line,) = peer_log_limit.pop_summaries(SUMMARY_INTERVAL_S)
    assert line == f"{500 - MAX_LINES_PER_KIND} more lines like this since the last minute: {texts[-1]}"
    assert peer_log_limit.pop_summaries(SUMMARY_INTERVAL_S * 3) == [] and peer_log_limit.should_log(
        "10.0.0.1", texts[0], SUMMARY_INTERVAL_S * 3
    )
