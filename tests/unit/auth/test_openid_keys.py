"""Tests that an OpenID provider's invalid keys are skipped, so that they do not block sign-in."""

from typing import Any

import pytest
from joserfc.jwk import RSAKey

from medmost.auth.openid_client import parse_signing_keys
from medmost.domain.errors import Transient

VALID_KEY = RSAKey.generate_key(2048, {"kid": "good", "use": "sig"}).as_dict(private=False)


@pytest.mark.parametrize(
    "invalid_key",
    [
        {"kty": "EC", "crv": "BP-256", "x": "AA", "y": "AA", "kid": "2"},
        {"kty": "EC", "crv": "P-256", "x": "AA", "y": "AA"},
        {"kty": "AKP", "alg": "ML-DSA-65", "pub": "AA"},
        {"kty": "RSA"},
        {**VALID_KEY, "use": "something"},
        {},
        None,
        "text",
    ],
    ids=["curve", "point", "type", "no numbers", "use", "empty", "none", "text"],
)
def test_invalid_key_is_skipped(invalid_key: Any) -> None:
    assert [key.kid for key in parse_signing_keys([invalid_key, VALID_KEY])] == ["good"]
    assert [key.kid for key in parse_signing_keys([VALID_KEY, invalid_key])] == ["good"]


@pytest.mark.parametrize("keys", [None, [], [{"kty": "AKP"}], "text"])
def test_provider_without_valid_keys_is_a_transient_error(keys: Any) -> None:
    with pytest.raises(Transient, match="MM-OPENID-DOWN"):
        parse_signing_keys(keys)
