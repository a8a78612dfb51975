"""Codes of an application: right by RFC 6238, good once, and replaced by paper when the phone is gone."""

from __future__ import annotations

import pytest

from medmost.auth import second_factor
from medmost.auth.second_factor import STEP, SecondFactor

RFC = SecondFactor(secret=b"12345678901234567890")
"""Of RFC 6238, appendix B; its codes there have two digits more."""


@pytest.mark.parametrize(
    ("now", "code"), [(59, "287082"), (1111111109, "081804"), (1234567890, "005924"), (20000000000, "353130")]
)
def test_codes_are_those_of_the_standard(now: int, code: str) -> None:
    assert RFC.after(code, now) is not None
    assert RFC.after(code, now + STEP) is not None, "typing takes time"
    assert RFC.after(code, now + 2 * STEP) is None
    assert RFC.after(code, now - STEP) is None


def test_a_code_opens_once() -> None:
    used = RFC.after("287 082", 59)
    assert used is not None
    assert used.after("287082", 59) is None
    assert used.after("287082", 59 + STEP) is None


def test_a_code_on_paper_opens_once_in_place_of_the_phone() -> None:
    started = second_factor.begin("GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ", "287082", 59)
    assert started is not None
    factor, spare = started
    assert len(set(spare)) == second_factor.SPARE
    used = factor.after(spare[3].lower(), 10_000)
    assert used is not None
    assert used.after(spare[3], 10_000) is None
    assert used.after(spare[4], 10_000) is not None


@pytest.mark.parametrize("secret", ["", "GEZDGNBV", "no base32!", "Ю"])
def test_what_is_no_secret_begins_nothing(secret: str) -> None:
    assert second_factor.begin(secret, "287082", 59) is None


def test_secrets_are_long_and_never_alike() -> None:
    made = {second_factor.new_secret() for _ in range(50)}
    assert len(made) == 50
    assert {len(one) for one in made} == {32}
    assert second_factor.address(made.pop(), "anna").startswith("otpauth://totp/medmost:anna?")
