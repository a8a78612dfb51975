"""The token endpoint: `POST /aas/oauth2/te` and `POST /aas/oauth2/v3/te`.

The endpoint issues tokens for an authorization code, a refresh token or client credentials. Client
credentials are used after a consent has changed, and for organization scopes.
"""

import hashlib
import secrets
import uuid
from typing import Any

import orjson
from aiohttp import web

from medmost_stand.auth.tokens import Tokens, encoded
from medmost_stand.data.rejection import RequestRejected
from medmost_stand.gosuslugi.esia.authorize import Parts
from medmost_stand.gosuslugi.esia.checks import Parameters, signed_strings
from medmost_stand.gosuslugi.esia.employers import oid_of
from medmost_stand.gosuslugi.esia.errors import EsiaError
from medmost_stand.gosuslugi.esia.grants import Grant
from medmost_stand.gosuslugi.esia.persons import is_verified
from medmost_stand.gosuslugi.esia.scopes import (
    ORGANIZATION_SCOPE_PREFIX,
    changed_consent_of,
    organization_id_in,
    parse_organization_scopes,
    parse_person_scopes,
    split_scopes,
)
from medmost_stand.gosuslugi.partners import InformationSystem
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call

GRANTS = ("authorization_code", "refresh_token", "client_credentials")
_ID_TOKEN_SECONDS = 10_800  # The lifetime in recorded tokens.
_FORM_CONTENT_TYPES = ("application/x-www-form-urlencoded", "multipart/form-data")
_STATUS = {"ESIA-007007": 500, "ESIA-007008": 503}  # Assumed statuses. All other codes use 400.


class TokenEndpoint:
    """Handlers of the token endpoint. A code is redeemed only after the request's signature is verified."""

    def __init__(self, parts: Parts, tokens: Tokens) -> None:
        self._parts = parts
        self._tokens = tokens

    async def token_v1(self, call: Call) -> web.StreamResponse:
        """Handle a version 1 request, which has a CMS signature."""
        return await self._handle(call, 1)

    async def token_v3(self, call: Call) -> web.StreamResponse:
        """Handle a version 3 request, which has a raw signature and a certificate hash."""
        return await self._handle(call, 3)

    async def _handle(self, call: Call, version: int) -> web.StreamResponse:
        state = ""
        try:
            parameters = Parameters(await _form(call))
            state = parameters.get("state")
            response = await self.exchange(parameters, version)
        except EsiaError as rejection:
            body = {"error": rejection.info.error, "error_description": rejection.description, "state": state}
            return _json(body, _STATUS.get(rejection.code, 400))
        return _json(response, 200)

    async def exchange(self, parameters: Parameters, version: int) -> dict[str, Any]:
        """Validate a token request and return the response body, or raise `EsiaError`."""
        parts = self._parts
        parts.settings.raise_injected_error()
        grant_type = parameters.get("grant_type")
        system = parts.checks.validate_client(parameters, grant_type if grant_type in GRANTS else GRANTS[0])
        parameters.require("grant_type", "client_secret", "timestamp", "state")
        if grant_type not in GRANTS:
            raise EsiaError("ESIA-007012", "grant_type")
        parameters.require(*_required_parameters(grant_type, version))
        parameters.choice("token_type", "Bearer")
        person_oid, organization_scopes = self._validate_scope(parameters, system, grant_type)
        parts.checks.validate_timestamp(parameters)
        if parameters.get("redirect_uri"):
            parts.checks.validate_redirect_uri(parameters, system)
        signed = signed_strings(
            parameters, version, *((parameters.get("code"),) if grant_type == GRANTS[0] else ())
        )
        if grant_type == "refresh_token" and version > 1:
            # Clients also differ in the string that they sign, so accept a second variant.
            names = ("client_id", "scope", "timestamp", "state", "refresh_token")
            signed.append("".join(parameters.get(name) for name in names))
        await parts.checks.verify_signature(parameters, system, version, signed)
        if organization_scopes:
            return self._organization_token(system, organization_scopes) | {"state": parameters.get("state")}
        grant = self._grant(parameters, system, grant_type, person_oid)
        response = self._tokens_for(system, grant) | {"state": parameters.get("state")}
        if grant_type == "refresh_token":
            parts.grants.revoke_refresh_token(parameters.get("refresh_token"))
        await parts.state.system.storage.committed()
        return response

    def _validate_scope(
        self, parameters: Parameters, system: InformationSystem, grant_type: str
    ) -> tuple[int | None, tuple[str, ...]]:
        """Validate the scope parameters.

        For client credentials, return either the user's OID from `prm_chg` or the organization scopes that
        the system requests for itself. For other grant types, return `(None, ())`.
        """
        person_scope, organization_scope = split_scopes(parameters.get("scope"))
        scope_org = parse_organization_scopes(f"{organization_scope} {parameters.get('scope_org')}")
        if grant_type != "client_credentials":
            if person_scope or not scope_org:
                parse_person_scopes(person_scope, system.scopes or None)
            return None, ()
        if person_scope:
            person_oid = changed_consent_of(person_scope)
            if person_oid is None:
                raise EsiaError("ESIA-007006", "scope")
            return person_oid, ()
        if not scope_org:
            raise EsiaError("ESIA-007013")
        if any(self._parts.organization(organization_id_in(scope)) is None for scope in scope_org):
            raise EsiaError("ESIA-007194", "scope")
        return None, scope_org

    def _organization_token(self, system: InformationSystem, scopes: tuple[str, ...]) -> dict[str, Any]:
        """Issue a token to the system itself, with access to organizations but not to personal data."""
        scope = " ".join(ORGANIZATION_SCOPE_PREFIX + name for name in scopes)
        token, seconds = self._tokens.issue(system.mnemonic, acr={"tls": "gost"}, scope=scope)
        return {"access_token": token, "token_type": "Bearer", "expires_in": seconds}

    def _organization_scopes(self, grant: Grant) -> list[str]:
        """Return the organization scopes of a user's grant. A scope without an ID refers to the employer."""
        person = self._parts.person(grant.oid) or {}
        employer_ids = (
            [str(oid_of(employer)) for employer in self._parts.employers(person)] if grant.scope_org else []
        )
        expanded = (
            [scope] if organization_id_in(scope) else [f"{scope}?org_oid={oid}" for oid in employer_ids]
            for scope in grant.scope_org
        )
        return [ORGANIZATION_SCOPE_PREFIX + scope for scopes in expanded for scope in scopes]

    def _grant(
        self, parameters: Parameters, system: InformationSystem, grant_type: str, person_oid: int | None
    ) -> Grant:
        grants = self._parts.grants
        if grant_type == "client_credentials":
            consent = grants.consent_of(system.mnemonic, person_oid or 0)
            if consent is None:
                raise EsiaError("ESIA-007019")
            return consent
        if grant_type == "refresh_token":
            grant = grants.refresh_grant(parameters.get("refresh_token"))
        else:
            grant = grants.redeem_code(parameters.get("code"))
        if grant is None or grant.client != system.mnemonic or self._parts.person(grant.oid) is None:
            raise EsiaError("ESIA-007011")
        redirect_uri = parameters.get("redirect_uri")
        if (
            redirect_uri
            and self._parts.checks.validate_redirect_uri(parameters, system) != grant.redirect_uri
        ):
            raise EsiaError("ESIA-007011", "redirect_uri")
        if grant_type == "authorization_code":
            _check_verifier(parameters.get("code_verifier"), grant.challenge)
        return grant

    def _tokens_for(self, system: InformationSystem, grant: Grant) -> dict[str, Any]:
        # As in the recorded sample, openid has no OID suffix because it grants no personal data.
        names = [name if name == "openid" else f"{name}?oid={grant.oid}" for name in grant.scopes]
        scope = " ".join([*names, *self._organization_scopes(grant)])
        claims: dict[str, Any] = {
            "acr": {"tls": "gost"},
            "scope": scope,
            "urn:esia:sid": grant.sid,
            "urn:esia:sbj_id": grant.oid,
        }
        if grant.permissions:
            claims["permissions"] = [
                {"sysname": row["sysname"], "scopes": [{"sysname": name} for name in row["scopes"]]}
                for row in grant.permissions
            ]
        token, seconds = self._tokens.issue(system.mnemonic, **claims)
        response: dict[str, Any] = {"access_token": token, "token_type": "Bearer", "expires_in": seconds}
        if "openid" in grant.scopes:
            response["id_token"] = self._id_token(system, grant)
        if grant.offline and "refresh_token" in system.grants:
            response["refresh_token"] = self._parts.grants.refresh_token(grant)
        return response

    def _id_token(self, system: InformationSystem, grant: Grant) -> str:
        person = self._parts.person(grant.oid) or {}
        now = int(self._parts.state.clock.seconds())
        verified = bool(person) and is_verified(person, self._parts.state.clock.now().date())
        subject: dict[str, Any] = {
            "urn:esia:sbj:typ": "P",
            "urn:esia:sbj:oid": grant.oid,
            "urn:esia:sbj:nam": f"OID.{grant.oid}",
            "urn:esia:sbj:lvl": "P" if verified else "PR",
        }
        if verified:
            subject["urn:esia:sbj:is_tru"] = True  # Omitted for unverified accounts.
        claims = {
            "aud": system.mnemonic,
            "sub": grant.oid,
            "iss": self._tokens.issuer,
            "iat": now,
            "nbf": now,
            "exp": now + _ID_TOKEN_SECONDS,
            "auth_time": grant.auth_time,
            "amr": "PWD",
            "urn:esia:amd": "PWD",
            "urn:esia:sid": grant.sid,
            "urn:esia:sbj": subject,
            "jti": str(uuid.uuid4()),
        }
        return self._tokens.sign_claims(system.mnemonic, claims, "id")


def _required_parameters(grant_type: str, version: int) -> list[str]:
    # Clients differ in whether a refresh includes the certificate hash. The real requirement is unknown, so
    # the hash is optional.
    if grant_type == "refresh_token":
        return ["refresh_token"]
    required = ["code", "redirect_uri"] if grant_type == "authorization_code" else []
    return [*required, *(["client_certificate_hash"] if version > 1 else [])]


def _check_verifier(verifier: str, challenge: str | None) -> None:
    """Verify the PKCE code verifier (RFC 7636 §4.6)."""
    if challenge is None:
        if verifier:
            raise EsiaError("ESIA-007039", "code_challenge")
        return
    computed = encoded(hashlib.sha256(verifier.encode()).digest())
    if not secrets.compare_digest(computed, challenge):
        raise EsiaError("ESIA-007040", "code_verifier")


async def _form(call: Call) -> Any:
    if call.request.content_type not in _FORM_CONTENT_TYPES:
        raise EsiaError("ESIA-007038", "Content-Type")
    try:
        return await call.form()
    except RequestRejected:
        raise EsiaError("ESIA-007038") from None


def _json(body: dict[str, Any], status: int) -> web.Response:
    return json_response(orjson.dumps(body), status, {"Cache-Control": "no-store", "Pragma": "no-cache"})
