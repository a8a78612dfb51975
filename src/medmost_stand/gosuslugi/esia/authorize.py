"""The authorization endpoint: `GET /aas/oauth2/ac` and `GET /aas/oauth2/v2/ac`.

The endpoint validates the client's request, sends the user through login and consent, and issues an
authorization code. Errors are sent to the redirect URI only if that URI is registered for the client.
Otherwise, the user gets an error page.
"""

import re
import secrets
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode

from aiohttp import web

from medmost_stand.data.schema import Body
from medmost_stand.gosuslugi.esia import permissions
from medmost_stand.gosuslugi.esia.checks import Checks, Parameters, signed_strings
from medmost_stand.gosuslugi.esia.employers import employers, legal_entities, oid_of
from medmost_stand.gosuslugi.esia.errors import EsiaError
from medmost_stand.gosuslugi.esia.grants import AuthorizationRequest, Grants, LoginSession
from medmost_stand.gosuslugi.esia.pages import EsiaPages
from medmost_stand.gosuslugi.esia.scopes import (
    organization_id_in,
    parse_organization_scopes,
    parse_person_scopes,
    split_scopes,
)
from medmost_stand.gosuslugi.esia.settings import EsiaSettings
from medmost_stand.gosuslugi.partners import Partners
from medmost_stand.server.base import SystemState
from medmost_stand.server.call import Call

BROWSER_COOKIE = "esia_browser"
SESSION_COOKIE = "esia_session"
# Person, sole proprietor, organization and public authority. These meanings of obj_type are assumed.
OBJECT_TYPES = ("P", "B", "L", "A")
_CHALLENGE = re.compile(r"[A-Za-z0-9._~-]{43,128}")  # RFC 7636 §4.2
_ROLE = re.compile(r"[A-Z_]+")


MAX_CITIZENS_SCANNED = 5000
"""The maximum number of citizens to scan when listing the employees of an organization."""


@dataclass(frozen=True, slots=True)
class Parts:
    """The components shared by the ESIA endpoints."""

    state: SystemState
    partners: Partners
    checks: Checks
    grants: Grants
    settings: EsiaSettings
    pages: EsiaPages

    def person(self, oid: int) -> dict[str, Any] | None:
        """Return the citizen with this OID, or None."""
        return self.state.population.by_oid(oid)

    def employers(self, person: Mapping[str, Any]) -> list[Body]:
        """Return the portal's records of the organizations that employ this person."""
        return employers(person, self.organizations(), self.state.clock.now().date())

    def employees(self, organization: Body) -> list[dict[str, Any]]:
        """Return the organization's employees among the first `MAX_CITIZENS_SCANNED` citizens."""
        candidates = list(legal_entities(self.organizations()))
        today = self.state.clock.now().date()
        people = self.state.population.citizens[:MAX_CITIZENS_SCANNED]
        return [person for person in people if organization in employers(person, candidates, today)]

    def organizations(self) -> Iterator[Body]:
        """Iterate over all organizations on the portal, including branches."""
        collection = self.state.system.collections["organizations"]
        return (record.fields() for record in collection if not record.deleted)

    def organization(self, oid: str) -> Body | None:
        """Return the organization with this ESIA ID, or None. Branches have no ESIA ID."""
        return next(
            (
                organization
                for organization in legal_entities(self.organizations())
                if str(oid_of(organization)) == oid
            ),
            None,
        )


class Authorization:
    """Handlers of the authorization endpoint. The HTML pages are handled in `login.py`."""

    def __init__(self, parts: Parts) -> None:
        self._parts = parts

    async def authorize_v1(self, call: Call) -> web.StreamResponse:
        """Handle a version 1 request, which has a CMS signature of scope, timestamp, client_id and state."""
        return await self._authorize(call, 1)

    async def authorize_v2(self, call: Call) -> web.StreamResponse:
        """Handle a version 2 request, which has a raw signature and a certificate hash."""
        return await self._authorize(call, 2)

    async def _authorize(self, call: Call, version: int) -> web.StreamResponse:
        parts = self._parts
        request = call.request
        browser = request.cookies.get(BROWSER_COOKIE) or secrets.token_urlsafe(24)
        parameters = Parameters(request.query)
        try:
            auth_request = await self._validate(parameters, version, browser)
        except EsiaError as rejection:
            return self._error_response(parameters, rejection)
        request_id = parts.grants.add_request(auth_request)
        session = parts.grants.session(request.cookies.get(SESSION_COOKIE, ""))
        if parts.settings.auto_login is not None:
            session = self.auto_login(auth_request)
        response = self.proceed(request_id, auth_request, session)
        response.set_cookie(BROWSER_COOKIE, browser, httponly=True, samesite="Lax", path="/")
        await parts.state.system.storage.committed()
        return response

    async def _validate(self, parameters: Parameters, version: int, browser: str) -> AuthorizationRequest:
        parts = self._parts
        parts.settings.raise_injected_error()
        system = parts.checks.validate_client(parameters, "authorization_code")
        required = ["client_secret", "timestamp", "state", "redirect_uri", "response_type"]
        parameters.require(*required, *(("client_certificate_hash",) if version > 1 else ()))
        if parameters.get("response_type") != "code":
            raise EsiaError("ESIA-007009", "response_type")
        person_scope, organization_scope = split_scopes(parameters.get("scope"))
        scopes = (
            parse_person_scopes(person_scope, system.scopes or None)
            if person_scope or not organization_scope
            else ()
        )
        scope_org = parse_organization_scopes(f"{organization_scope} {parameters.get('scope_org')}")
        parts.checks.validate_timestamp(parameters)
        redirect_uri = parts.checks.validate_redirect_uri(parameters, system)
        await parts.checks.verify_signature(parameters, system, version, signed_strings(parameters, version))
        access = parameters.choice("access_type", "online", "offline")
        raw_permissions = parameters.get("permissions")
        return AuthorizationRequest(
            client=system.mnemonic,
            redirect_uri=redirect_uri,
            state=parameters.get("state"),
            scopes=scopes,
            scope_org=scope_org,
            permissions=permissions.parse_permissions(raw_permissions, system.scopes or None)
            if raw_permissions
            else (),
            offline=access == "offline",
            challenge=_challenge(parameters, required=system.pkce),
            obj_type=_object_type(parameters),
            browser=browser,
        )

    def proceed(
        self, request_id: str, auth_request: AuthorizationRequest, session: LoginSession | None
    ) -> web.Response:
        """Redirect to the next step: login, consent, or the client with a code or an error."""
        parts = self._parts
        person = None if session is None else parts.person(session.oid)
        if session is None or person is None:
            return redirect("/idp/login?" + urlencode({"request": request_id}))
        try:
            self._check_person(auth_request, person)
        except EsiaError as rejection:
            parts.grants.remove_request(request_id)
            return redirect_with_error(auth_request, rejection)
        if not parts.grants.covers(auth_request, session.oid):
            return redirect("/idp/consent?" + urlencode({"request": request_id}))
        parts.grants.remove_request(request_id)
        return redirect_to_client(auth_request, code=parts.grants.code(auth_request, session))

    def auto_login(self, auth_request: AuthorizationRequest) -> LoginSession | None:
        """Log in the `auto_login` user and grant everything that the client requested."""
        person = self._parts.state.population.by_login(self._parts.settings.auto_login or "")
        if person is None:
            return None
        session = self._parts.grants.session(self._parts.grants.log_in(person["oid"]))
        if session is not None:
            self._parts.grants.consent(auth_request, session)
        return session

    def _check_person(self, auth_request: AuthorizationRequest, person: dict[str, Any]) -> None:
        system = self._parts.partners.by_mnemonic(auth_request.client)
        if system is not None and system.trusted_only and not person["trusted"]:
            raise EsiaError("ESIA-007055")
        if not auth_request.scope_org and auth_request.obj_type in (None, "P"):
            return
        employer_ids = {str(oid_of(organization)) for organization in self._parts.employers(person)}
        requested_ids = {organization_id_in(scope) for scope in auth_request.scope_org}
        if requested_ids - employer_ids - ({""} if employer_ids else set()):
            raise EsiaError("ESIA-007194", "scope_org")
        if auth_request.obj_type not in (None, "P") and not (employer_ids and auth_request.obj_type == "L"):
            raise EsiaError("ESIA-007062", "obj_type")

    def _error_response(self, parameters: Parameters, rejection: EsiaError) -> web.Response:
        try:
            system = self._parts.partners.by_mnemonic(parameters.get("client_id"))
            redirect_uri = (
                None if system is None else self._parts.checks.validate_redirect_uri(parameters, system)
            )
            state = parameters.get("state")
        except EsiaError:
            redirect_uri = None
        if redirect_uri is None:
            return self._parts.pages.render_error(rejection)
        return redirect(_add_query(redirect_uri, _error_parameters(rejection) | {"state": state}))


def redirect(url: str) -> web.Response:
    """Return an uncacheable 302 response."""
    return web.Response(status=302, headers={"Location": url, "Cache-Control": "no-store"})


def redirect_to_client(auth_request: AuthorizationRequest, **values: str) -> web.Response:
    """Redirect to the client with `values` and the `state` of its request."""
    return redirect(_add_query(auth_request.redirect_uri, values | {"state": auth_request.state}))


def redirect_with_error(auth_request: AuthorizationRequest, rejection: EsiaError) -> web.Response:
    """Redirect to the client with an OAuth error."""
    return redirect_to_client(auth_request, **_error_parameters(rejection))


def _error_parameters(rejection: EsiaError) -> dict[str, str]:
    return {"error": rejection.info.error, "error_description": rejection.description}


def _add_query(url: str, values: dict[str, str]) -> str:
    return url + ("&" if "?" in url else "?") + urlencode(values)


def _challenge(parameters: Parameters, *, required: bool) -> str | None:
    """Return the PKCE challenge (S256, RFC 7636), or None if an optional challenge was not sent.

    Raises:
        EsiaError: ESIA-007039 if a required challenge is missing, or ESIA-007003 if it is invalid.
    """
    challenge = parameters.get("code_challenge")
    if not challenge:
        if required:
            raise EsiaError("ESIA-007039", "code_challenge")
        return None
    parameters.choice("code_challenge_method", "S256")
    if not _CHALLENGE.fullmatch(challenge):
        raise EsiaError("ESIA-007003", "code_challenge")
    return challenge


def _object_type(parameters: Parameters) -> str | None:
    roles = parameters.get("roles")
    kind = parameters.get("obj_type")
    if roles and not all(_ROLE.fullmatch(role) for role in roles.split()):
        raise EsiaError("ESIA-007060", "roles")
    if kind and kind not in OBJECT_TYPES:
        raise EsiaError("ESIA-007061", "obj_type")
    return kind or ("L" if roles else None)  # Roles imply an organization.
