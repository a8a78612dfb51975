"""The OAuth client through which the portal's own pages log users in to ESIA.

The portal is an ordinary client. It has no certificate from an accredited authority, so it signs requests
with an ECDSA key that is generated at startup.
"""

import uuid
from collections.abc import Mapping
from urllib.parse import urlencode

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from multidict import MultiDict

from medmost_stand.auth.credentials import OGRN, ecdsa_pair
from medmost_stand.auth.signature import certificate_hash
from medmost_stand.auth.tokens import Tokens, encoded
from medmost_stand.gosuslugi.esia.authorize import Parts
from medmost_stand.gosuslugi.esia.checks import Parameters, signed_strings
from medmost_stand.gosuslugi.esia.errors import EsiaError
from medmost_stand.gosuslugi.esia.token import TokenEndpoint
from medmost_stand.gosuslugi.partners import InformationSystem

MNEMONIC = "PGU"
SCOPE = "openid fullname"


class PortalLogin:
    """The portal's authorization code flow: call `start`, then `finish` on the callback.

    `return_to` is the path of the callback. The first call to `start` registers it with ESIA.
    """

    def __init__(self, parts: Parts, token: TokenEndpoint, tokens: Tokens, return_to: str) -> None:
        self._parts = parts
        self._token = token
        self._tokens = tokens
        self._return_to = return_to
        key, self._certificate = ecdsa_pair()
        loaded = serialization.load_pem_private_key(key.encode(), None)
        if not isinstance(loaded, ec.EllipticCurvePrivateKey):
            raise TypeError("ecdsa_pair did not return an elliptic curve key")
        self._key = loaded

    async def start(self, state: str) -> str:
        """Return the authorization URL to redirect the browser to.

        ESIA passes `state` to the callback, which must compare it with the value stored in the browser.
        """
        redirect_uri = self._parts.state.address + self._return_to
        system = InformationSystem(MNEMONIC, "Портал Госуслуг", OGRN, self._certificate, (redirect_uri,))
        if self._parts.partners.by_mnemonic(MNEMONIC) != system:
            self._parts.partners.register_builtin(system)
        query = await self._signed_parameters(state, response_type="code", access_type="online")
        return f"{self._parts.state.address}/aas/oauth2/v2/ac?" + urlencode(query)

    async def finish(self, query: Mapping[str, str]) -> int:
        """Exchange the code in the callback's query for a token, and return the user's OID.

        Raises:
            EsiaError: ESIA-007004 if the user denied access, or the error from the token endpoint.
        """
        code = query.get("code", "")
        if not code:
            raise EsiaError("ESIA-007004")
        grant_parameters = {"grant_type": "authorization_code", "token_type": "Bearer"}
        values = await self._signed_parameters(str(uuid.uuid4()), code=code, **grant_parameters)
        response = await self._token.exchange(Parameters(MultiDict(values)), 3)
        subject = self._tokens.claims(response["access_token"]).subject
        if subject is None:
            raise EsiaError("ESIA-007007")
        return subject

    async def _signed_parameters(self, state: str, **extra: str) -> dict[str, str]:
        values = {
            "client_id": MNEMONIC,
            "scope": SCOPE,
            "timestamp": self._parts.state.clock.now().strftime("%Y.%m.%d %H:%M:%S %z"),
            "state": state,
            "redirect_uri": self._parts.state.address + self._return_to,
            "client_certificate_hash": await certificate_hash(self._certificate),
            **extra,
        }
        code = (values["code"],) if "code" in values else ()
        (text,) = signed_strings(Parameters(MultiDict(values)), 2, *code)
        r, s = decode_dss_signature(self._key.sign(text.encode(), ec.ECDSA(hashes.SHA256())))
        return values | {"client_secret": encoded(r.to_bytes(32) + s.to_bytes(32))}
