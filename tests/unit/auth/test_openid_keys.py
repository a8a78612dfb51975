"""Keys of an OpenID provider that cannot be read are left out: they shut nobody out."""

from __future__ import annotations

from typing import Any

import pytest
from joserfc.jwk import RSAKey

from medmost.auth.oidc import readable_keys
from medmost.domain.errors import Transient

GOOD = RSAKey.generate_key(2048, {"kid": "good", "use": "sig"}).as_dict(private=False)


@pytest.mark.parametrize(
    "strange",
    [
        {"kty": "EC", "crv": "BP-256", "x": "AA", "y": "AA", "kid": "2"},
        {"kty": "EC", "crv": "P-256", "x": "AA", "y": "AA"},
        {"kty": "AKP", "alg": "ML-DSA-65", "pub": "AA"},
        {"kty": "RSA"},
        {**GOOD, "use": "something"},
        {},
        None,
        "text",
    ],
    ids=["curve", "point", "type", "no numbers", "use", "empty", "none", "text"],
)
def test_key_that_cannot_be_read_is_left_out(strange: Any) -> None:
    assert [key.kid for key in readable_keys([strange, GOOD])] == ["good"]
    assert [key.kid for key in readable_keys([GOOD, strange])] == ["good"]


@pytest.mark.parametrize("keys", [None, [], [{"kty": "AKP"}], "text"])
def test_provider_without_usable_keys_is_tried_later(keys: Any) -> None:
    with pytest.raises(Transient, match="MM-OPENID-DOWN"):
        readable_keys(keys)
