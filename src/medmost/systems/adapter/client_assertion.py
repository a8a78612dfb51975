"""The signed JWT with which a client authenticates in SMART Backend Services (RFC 7523)."""

import secrets
from datetime import datetime

import orjson
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import ECKey, RSAKey

from medmost.domain.errors import Fatal
from medmost.translation import gettext as _

ASSERTION_TYPE = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"
LIFETIME_SECONDS = 240  # SMART allows at most five minutes


def assertion_form(
    client_id: str, private_key: str, key_id: str | None, audience: str, now: datetime
) -> dict[str, str]:
    """Return the token request parameters. `private_key` is an RSA or P-384 key, as PEM or as a JWK."""
    claims = {"iss": client_id, "sub": client_id, "aud": audience, "jti": secrets.token_urlsafe(24)}
    expires = int(now.timestamp()) + LIFETIME_SECONDS
    for key_type, algorithm in ((RSAKey, "RS384"), (ECKey, "ES384")):
        try:
            is_jwk = private_key.lstrip().startswith("{")
            key = key_type.import_key(orjson.loads(private_key) if is_jwk else private_key)
            header = {"alg": algorithm, "typ": "JWT", "kid": key_id or key.kid or key.thumbprint()}
            token = jwt.encode(header, {**claims, "exp": expires}, key, algorithms=[algorithm])
        except JoseError, ValueError, TypeError, KeyError:
            continue
        return {"client_assertion_type": ASSERTION_TYPE, "client_assertion": token}
    raise Fatal(
        "MM-SYS-CREDENTIALS",
        _("the `smart` login needs a private RSA or P-384 key in client_secret, as PEM or as a JWK"),
    )
