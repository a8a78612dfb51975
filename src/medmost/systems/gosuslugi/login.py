"""Authenticate a citizen through ЕСИА and fetch the account's personal data.

The flow uses `/aas/oauth2/v2/ac` and `/v3/te` with the organization's raw signature, a state parameter and
PKCE. The tokens are used immediately and then discarded. They are never stored.
"""

import base64
import hashlib
import re
import uuid
from collections.abc import Sequence
from typing import Any, Final
from urllib.parse import urlencode

import msgspec

from medmost.domain.errors import Refused
from medmost.domain.record import Side
from medmost.systems.error_mapping import RemoteError, invalid_response_error
from medmost.systems.gosuslugi.esia_certificates import EsiaCertificates
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder, parse_holders
from medmost.systems.gosuslugi.token_check import Subject, TokenValidator
from medmost.systems.http.calls import Call
from medmost.systems.http.client import FORM_CONTENT_TYPE, HttpClient
from medmost.systems.http.tokens import TokenVault
from medmost.systems.http.urls import segment
from medmost.systems.oauth_errors import standard_code
from medmost.systems.settings import GosuslugiSettings
from medmost.systems.signing.signer import Signer
from medmost.translation import Message
from medmost.translation import gettext as _

AUTHORIZE: Final = "/aas/oauth2/v2/ac"
TOKEN: Final = "/aas/oauth2/v3/te"  # noqa: S105 (a URL path, not a secret)
KEYS: Final = "/public/esia.zip"
LOGOUT: Final = "/idp/ext/Logout"
_ERROR_CODE: Final = re.compile(r"ESIA-\d{6}")
_DECLINED_BY_USER: Final = "ESIA-007004"
_UNTRUSTED: Final = "ESIA-007055"
_DENIED: Final = "access_denied"  # means that the user has declined, but only in the browser's callback


class EsiaAccount(msgspec.Struct, frozen=True, kw_only=True):
    """An authenticated account. `holders` lists the account owner, then the children, with their policies."""

    oid: str
    trusted: bool
    holders: tuple[EsiaPolicyHolder, ...]


class EsiaLogin:
    """The ЕСИА login flow. `http` must point to ЕСИА and must not add the organization's token."""

    def __init__(
        self,
        http: HttpClient,
        settings: GosuslugiSettings,
        signer: Signer,
        *,
        certificates: Sequence[bytes] = (),
        vault: TokenVault | None = None,
    ) -> None:
        self._http = http
        self._settings = settings
        self._signer = signer
        trusted = EsiaCertificates(
            self._fetch_certificates,
            http.clock,
            production=settings.environment == "production",
            configured=certificates,
            vault=vault,
        )
        self._validator = TokenValidator(trusted, http.clock, settings.client, settings.esia_issuer)

    async def address(self, state: str, verifier: str, redirect_uri: str) -> str:
        """Return the authorization URL. ЕСИА redirects to the registered `redirect_uri` with `state`."""
        challenge = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).rstrip(b"=").decode()
        query = await self._signed_parameters(state, redirect_uri)
        query |= {"response_type": "code", "access_type": "online"}
        if self._settings.pkce:
            query |= {"code_challenge": challenge, "code_challenge_method": "S256"}
        return f"{self._base}{AUTHORIZE}?{urlencode(query)}"

    async def account(
        self, code: str, verifier: str, redirect_uri: str, logged_out_at: float | None = None
    ) -> EsiaAccount:
        """Exchange an authorization code for the citizen's account data.

        Raises:
            Refused: MM-LINK-ESIA if ЕСИА rejects the code, MM-LINK-TOKEN if token validation fails, or
                MM-OPENID-LOGOUT if the sign-in precedes `logged_out_at`.
            Transient: If ЕСИА does not respond.
            Fatal: MM-SYS-SIGNER if signing fails, or MM-SYS-DENIED if ЕСИА denies access to this client.
        """
        tokens = await self._exchange_code(code, verifier, redirect_uri)
        access_token = tokens.get("access_token")
        id_token = tokens.get("id_token")
        if not isinstance(access_token, str) or not isinstance(id_token, str):
            raise invalid_response_error(Side.GOSUSLUGI, _("the token response is missing a token"))
        subject = await self._validator.subject(id_token, access_token, logged_out_at)
        return await self._fetch_account(subject, access_token)

    def logout(self, redirect_uri: str) -> str:
        """Return the URL that also ends the browser's ЕСИА session."""
        return f"{self._base}{LOGOUT}?" + urlencode(
            {"client_id": self._settings.client, "redirect_url": redirect_uri}
        )

    async def probe(self) -> None:
        """Sign a login request and connect to ЕСИА. Raise the error if either fails."""
        await self._signed_parameters(str(uuid.uuid4()), "")
        if self._settings.esia_url:  # otherwise, the health check of Gosuslugi covers the connection
            statuses = tuple(range(200, 500))  # ЕСИА does not have to publish its certificates
            await self._http.call(
                Call(
                    operation="read", method="GET", route=KEYS, path=KEYS, until=self._deadline(), ok=statuses
                )
            )

    async def close(self) -> None:
        await self._http.close()

    @property
    def _base(self) -> str:
        return (self._settings.esia_url or self._settings.base_url).rstrip("/")

    async def _signed_parameters(self, state: str, redirect_uri: str, code: str = "") -> dict[str, str]:
        """Return the parameters that the authorization and token endpoints share.

        `client_secret` is a signature of the values, concatenated in the order that ЕСИА specifies.
        """
        fields = {
            "client_id": self._settings.client,
            "scope": self._settings.esia_scopes,
            "timestamp": self._http.clock.now().strftime("%Y.%m.%d %H:%M:%S %z"),
            "state": state,
            "redirect_uri": redirect_uri,
        }
        signature = await self._signer.sign_raw(("".join(fields.values()) + code).encode())
        return {
            **fields,
            "client_certificate_hash": await self._signer.certificate_hash(),
            "client_secret": base64.urlsafe_b64encode(signature).rstrip(b"=").decode(),
        }

    async def _exchange_code(self, code: str, verifier: str, redirect_uri: str) -> dict[str, Any]:
        state = str(uuid.uuid4())
        form = await self._signed_parameters(state, redirect_uri, code)
        form |= {"code": code, "grant_type": "authorization_code", "token_type": "Bearer"}
        if self._settings.pkce:
            form["code_verifier"] = verifier
        response = await self._http.call(
            Call(
                operation="auth",
                method="POST",
                route=TOKEN,
                path=TOKEN,
                until=self._deadline(),
                body=urlencode(form).encode(),
                content_type=FORM_CONTENT_TYPE,
                ok=(200, 400),
            )
        )
        body = response.object()
        if response.status != 200:
            error = str(body.get("error", ""))
            raise login_error(str(body.get("error_description", error)), "" if error == _DENIED else error)
        if body.get("state") != state:
            raise invalid_response_error(
                Side.GOSUSLUGI, _("the `state` in the token response does not match the request")
            )
        return body

    async def _fetch_account(self, subject: Subject, access_token: str) -> EsiaAccount:
        """Fetch the person's data, including documents and children if the scopes allow it."""
        scopes = self._settings.esia_scopes.split()
        person = await self._read(subject.oid, "", access_token)
        documents = await self._read(subject.oid, "/docs", access_token) if "medical_doc" in scopes else {}
        children = await self._read(subject.oid, "/kids", access_token) if "kid_medical_doc" in scopes else {}
        trusted = subject.trusted and person.get("trusted") is True
        return EsiaAccount(
            oid=subject.oid, trusted=trusted, holders=parse_holders(subject.oid, person, documents, children)
        )

    async def _read(self, oid: str, subpath: str, access_token: str) -> dict[str, Any]:
        embed = "?embed=(elements)" if subpath else ""
        call = Call(
            operation="read",
            method="GET",
            route=f"/rs/prns/{{oid}}{subpath}",
            path=f"/rs/prns/{segment(oid)}{subpath}{embed}",
            until=self._deadline(),
            headers={"Authorization": f"Bearer {access_token}"},
        )
        return (await self._http.call(call)).object()

    async def _fetch_certificates(self) -> bytes:
        call = Call(operation="read", method="GET", route=KEYS, path=KEYS, until=self._deadline())
        return (await self._http.call(call)).body

    def _deadline(self) -> float:
        return self._http.clock.monotonic() + self._settings.deadline


def login_error(description: str, oauth_error: str = "") -> Refused:
    """Convert an ЕСИА error description to an error message for the citizen."""
    match = _ERROR_CODE.search(description)
    code = match[0] if match else standard_code(oauth_error) or "error"
    if code == _UNTRUSTED:
        return unverified_account_error(code)
    if code == _DECLINED_BY_USER or (match is None and oauth_error == _DENIED):
        message = _("You did not allow Gosuslugi to share your data")
        return Refused("MM-LINK-DECLINED", message, said=code, reason="")
    message = _(t"Gosuslugi did not confirm the login ({code})")
    return Refused(
        "MM-LINK-ESIA",
        Message(message.ru, f"{message.en}: log in again"),
        said=code,
        reason=description[:200],
    )


def unverified_account_error(remote_code: str = "") -> Refused:
    """Return the error for a Gosuslugi account whose identity has not been verified."""
    return Refused(
        "MM-LINK-UNTRUSTED",
        _(
            "Your Gosuslugi account is not verified. Verify it online through your bank or at an MFC, and "
            "then try again"
        ),
        said=remote_code,
        reason="",
    )


def parse_esia_error(status: int, data: Any) -> RemoteError:
    """Parse an error response of the ЕСИА REST API, which has the form `{"code", "message"}`."""
    body = data if isinstance(data, dict) else {}
    code = _ERROR_CODE.search(str(body.get("code", body.get("error_description", ""))))
    return RemoteError(code[0] if code else f"HTTP {status}", str(body.get("message", ""))[:200])
