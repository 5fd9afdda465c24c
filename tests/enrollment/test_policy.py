"""Checks of an enrollment without a server."""

from __future__ import annotations

from garrison.enrollment.policy import ATTEMPT_REFILL_S, MAX_WRONG_PASSWORDS, PasswordThrottle


def test_source_ip_is_temporarily_blocked_after_too_many_wrong_passwords() -> None:
    wrong, tries = PasswordThrottle(), 0
    while wrong.has_attempts_left("192.0.2.7", 100.0):
        wrong.record_wrong_password("192.0.2.7", 100.0)
        tries += 1
    assert tries == MAX_WRONG_PASSWORDS
    assert wrong.has_attempts_left("192.0.2.8", 100.0), "others are not affected"
    assert not wrong.has_attempts_left("192.0.2.7", 100.0 + ATTEMPT_REFILL_S / 2)
    assert wrong.has_attempts_left("192.0.2.7", 100.0 + ATTEMPT_REFILL_S)


def test_wrong_password_limit_applies_to_the_whole_ipv6_64_prefix() -> None:
    wrong = PasswordThrottle()
    for number in range(MAX_WRONG_PASSWORDS):
        wrong.record_wrong_password(f"2001:0DB8:0000:0001:0000:0000:0000:{number:04X}", 0.0)
    assert not wrong.has_attempts_left("2001:0DB8:0000:0001:FFFF:0000:0000:0001", 0.0)
    assert wrong.has_attempts_left("2001:0DB8:0000:0002:0000:0000:0000:0001", 0.0)


def test_wrong_password_tracker_limits_the_number_of_stored_source_ips() -> None:
    wrong = PasswordThrottle(max_sources=100)
    for number in range(1000):
        wrong.record_wrong_password(f"10.0.{number // 250}.{number % 250}", float(number))
    assert len(wrong) == 100
