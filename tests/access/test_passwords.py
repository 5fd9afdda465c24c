"""Passwords: the rules for new ones, and hashes that reveal nothing."""

from __future__ import annotations

import pytest

from garrison.access import passwords
from garrison.core.errors import Refused
from tests.support.clock import SeededEntropy


@pytest.mark.parametrize(
    ("password", "code"),
    [
        ("Aa1*", 5009),
        ("Aa1*" * 17, 5009),
        ("aaaaaaa1*", 5007),
        ("AAAAAAA1*", 5007),
        ("Aaaaaaaa*", 5007),
        ("Aaaaaaa11", 5007),
    ],
)
def test_a_weak_password_is_refused_with_its_error_code(password: str, code: int) -> None:
    with pytest.raises(Refused) as error:
        passwords.require_strong_password(password)
    assert error.value.code == code


def test_generated_passwords_are_valid_and_unique() -> None:
    entropy = SeededEntropy()
    made = {passwords.generate_password(entropy.bytes(24)) for _ in range(200)}
    assert len(made) == 200
    for each in made:
        passwords.require_strong_password(each)


def test_a_hash_hides_the_password_and_matches_only_that_password() -> None:
    kept = passwords.hash_password("Good.Passw0rd", b"salt-salt-salt-16")
    assert (
        "Good" not in kept
        and passwords.verify_password("Good.Passw0rd", kept)
        and not passwords.verify_password("good.Passw0rd", kept)
    )
    assert not passwords.verify_password("Good.Passw0rd", passwords.UNKNOWN_USER_HASH)


@pytest.mark.parametrize(
    "kept", ["", "x", "scrypt$99$8$1$aa==$aa==", "scrypt$14$8$1$!$!", "md5$1$1$1$1$1", "a$b$c$d$e$f"]
)
def test_damaged_hashes_match_no_password(kept: str) -> None:
    assert not passwords.verify_password("Good.Passw0rd", kept)
