"""Tests for one-time codes (RFC 6238) and for the recovery codes that replace a lost phone."""

import pytest

from medmost.auth import second_factor
from medmost.auth.second_factor import STEP_SECONDS, SecondFactor

RFC = SecondFactor(secret=b"12345678901234567890")
"""The test secret from RFC 6238, appendix B. The codes in the RFC have two more digits."""


@pytest.mark.parametrize(
    ("now", "code"), [(59, "287082"), (1111111109, "081804"), (1234567890, "005924"), (20000000000, "353130")]
)
def test_codes_match_the_rfc_test_vectors(now: int, code: str) -> None:
    assert RFC.after(code, now) is not None
    assert RFC.after(code, now + STEP_SECONDS) is not None, (
        "the previous code is accepted, to allow time for typing"
    )
    assert RFC.after(code, now + 2 * STEP_SECONDS) is None
    assert RFC.after(code, now - STEP_SECONDS) is None


def test_code_is_valid_only_once() -> None:
    used = RFC.after("287 082", 59)
    assert used is not None
    assert used.after("287082", 59) is None
    assert used.after("287082", 59 + STEP_SECONDS) is None


def test_recovery_code_is_valid_only_once() -> None:
    enrollment = second_factor.enroll_totp("GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ", "287082", 59)
    assert enrollment is not None
    factor, recovery_codes = enrollment
    assert len(set(recovery_codes)) == second_factor.RECOVERY_CODE_COUNT
    used = factor.after(recovery_codes[3].lower(), 10_000)
    assert used is not None
    assert used.after(recovery_codes[3], 10_000) is None
    assert used.after(recovery_codes[4], 10_000) is not None


@pytest.mark.parametrize("secret", ["", "GEZDGNBV", "no base32!", "Ю"])
def test_enrollment_fails_with_an_invalid_secret(secret: str) -> None:
    assert second_factor.enroll_totp(secret, "287082", 59) is None


def test_secrets_are_long_and_unique() -> None:
    secrets = {second_factor.new_secret() for _ in range(50)}
    assert len(secrets) == 50
    assert {len(secret) for secret in secrets} == {32}
    assert second_factor.provisioning_uri(secrets.pop(), "anna").startswith("otpauth://totp/medmost:anna?")
