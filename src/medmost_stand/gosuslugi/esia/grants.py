"""ESIA login state: pending requests, authorization codes, refresh tokens, consents and sessions."""

import secrets
import uuid
from collections import OrderedDict
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field
from typing import Any

import orjson

from medmost_stand.clock import OffsetClock
from medmost_stand.data.storage import Storage
from medmost_stand.gosuslugi.esia.permissions import Permission

CODE_SECONDS = 180  # Assumed: the available sources do not give the real lifetime.
REFRESH_SECONDS = 180 * 86_400  # Also assumed.
SESSION_SECONDS = 3 * 3600
_MAX_ENTRIES = 2000  # The limit for each of pending requests, codes and sessions.
_REFRESH_PREFIX = "esia-refresh:"
_CONSENT_PREFIX = "esia-consent:"


@dataclass(frozen=True, slots=True)
class AuthorizationRequest:
    """A validated authorization request for which no code has been issued yet."""

    client: str
    redirect_uri: str
    state: str
    scopes: tuple[str, ...]
    scope_org: tuple[str, ...]  # Normalized by `parse_organization_scopes`.
    permissions: tuple[Permission, ...]
    offline: bool
    challenge: str | None
    obj_type: str | None
    browser: str  # The ID of the requesting browser. No other browser may submit the pages.


@dataclass(frozen=True, slots=True)
class LoginSession:
    """A user's login session on the ESIA pages."""

    oid: int
    at: int
    sid: str = field(default_factory=lambda: str(uuid.uuid4()))


@dataclass(frozen=True, slots=True)
class Grant:
    """The access that an authorization code, a refresh token or a consent represents."""

    client: str
    oid: int
    scopes: tuple[str, ...]
    permissions: tuple[dict[str, Any], ...]
    redirect_uri: str
    offline: bool
    sid: str
    auth_time: int
    expires: float
    challenge: str | None = None
    scope_org: tuple[str, ...] = ()


class Grants:
    """The store for login state.

    Pending requests, codes and sessions are held in memory. Refresh tokens and consents are persisted with
    the simulator's state.
    """

    def __init__(self, storage: Storage, clock: OffsetClock) -> None:
        self._storage = storage
        self._clock = clock
        self._requests: OrderedDict[str, AuthorizationRequest] = OrderedDict()
        self._codes: OrderedDict[str, Grant] = OrderedDict()
        self._sessions: OrderedDict[str, LoginSession] = OrderedDict()
        self._refresh = self._load(_REFRESH_PREFIX)
        self._consents = self._load(_CONSENT_PREFIX)

    def add_request(self, auth_request: AuthorizationRequest) -> str:
        """Store a request while the user logs in, and return its ID."""
        return _put(self._requests, auth_request)

    def get_request(self, request_id: str, browser: str) -> AuthorizationRequest | None:
        """Return the pending request with this ID, or None if it is unknown or came from another browser."""
        auth_request = self._requests.get(request_id)
        return (
            auth_request
            if auth_request is not None and secrets.compare_digest(auth_request.browser, browser)
            else None
        )

    def remove_request(self, request_id: str) -> None:
        """Remove a completed request."""
        self._requests.pop(request_id, None)

    def log_in(self, oid: int) -> str:
        """Create a session and return the value of its cookie."""
        return _put(self._sessions, LoginSession(oid, int(self._clock.seconds())))

    def session(self, cookie: str) -> LoginSession | None:
        """Return the session for a cookie, or None if it is unknown or expired."""
        session = self._sessions.get(cookie)
        if session is None or session.at + SESSION_SECONDS < self._clock.seconds():
            return None
        return session

    def log_out(self, cookie: str) -> None:
        """End a session."""
        self._sessions.pop(cookie, None)

    def consent(self, auth_request: AuthorizationRequest, session: LoginSession) -> None:
        """Record the user's consent to a request, in addition to earlier consent for the same client."""
        previous = self.consent_of(auth_request.client, session.oid)
        scopes = dict.fromkeys((*(previous.scopes if previous else ()), *auth_request.scopes))
        now = self._clock.seconds()
        permissions_by_name = (
            {} if previous is None else {row["sysname"]: row for row in previous.permissions}
        )
        for permission in auth_request.permissions:
            permissions_by_name[permission.sysname] = {
                **asdict(permission),
                "until": now + permission.minutes * 60,
            }
        grant = self._grant(
            auth_request, session, tuple(scopes), tuple(permissions_by_name.values()), float("inf")
        )
        self._save(_CONSENT_PREFIX, self._consents, _consent_key(auth_request.client, session.oid), grant)

    def consent_of(self, client: str, oid: int) -> Grant | None:
        """Return a user's consent for a client without its expired permissions, or None."""
        consent = self._consents.get(_consent_key(client, oid))
        if consent is None:
            return None
        now = self._clock.seconds()
        unexpired = tuple(row for row in consent.permissions if row["until"] > now)
        return Grant(**{**_fields(consent), "permissions": unexpired})

    def consents_of(self, oid: int) -> list[Grant]:
        """Return all consents of a user."""
        return [grant for grant in self._consents.values() if grant.oid == oid]

    def withdraw(self, client: str, oid: int) -> None:
        """Withdraw a consent and revoke the refresh tokens that depend on it."""
        self._delete(_CONSENT_PREFIX, self._consents, _consent_key(client, oid))
        for token, grant in list(self._refresh.items()):
            if (grant.client, grant.oid) == (client, oid):
                self._delete(_REFRESH_PREFIX, self._refresh, token)

    def covers(self, auth_request: AuthorizationRequest, oid: int) -> bool:
        """Return whether the user has already consented to everything in the request."""
        grant = self.consent_of(auth_request.client, oid)
        if grant is None or set(auth_request.scopes) - set(grant.scopes):
            return False
        granted_scopes = {row["sysname"]: set(row["scopes"]) for row in grant.permissions}
        return all(
            set(permission.scopes) <= granted_scopes.get(permission.sysname, set())
            for permission in auth_request.permissions
        )

    def code(self, auth_request: AuthorizationRequest, session: LoginSession) -> str:
        """Issue a single-use authorization code for the request."""
        consent = self.consent_of(auth_request.client, session.oid)
        requested = {permission.sysname for permission in auth_request.permissions}
        permissions = tuple(
            row for row in (consent.permissions if consent else ()) if row["sysname"] in requested
        )
        expires = self._clock.seconds() + CODE_SECONDS
        return _put(
            self._codes, self._grant(auth_request, session, auth_request.scopes, permissions, expires)
        )

    def redeem_code(self, code: str) -> Grant | None:
        """Invalidate a code and return its grant, or None if the code is unknown or expired."""
        return self._unexpired(self._codes.pop(code, None))

    def refresh_token(self, grant: Grant) -> str:
        """Issue a refresh token (a UUID) for the same access as `grant`."""
        token = str(uuid.uuid4())
        expires = self._clock.seconds() + REFRESH_SECONDS
        fields: dict[str, Any] = _fields(grant) | {"expires": expires, "challenge": None}
        self._save(_REFRESH_PREFIX, self._refresh, token, Grant(**fields))
        return token

    def refresh_grant(self, token: str) -> Grant | None:
        """Return the grant of a refresh token, or None if the token is unknown or expired."""
        return self._unexpired(self._refresh.get(token))

    def revoke_refresh_token(self, token: str) -> None:
        """Invalidate a refresh token after use.

        The simulator assumes token rotation, because clients read the next refresh token from the response.
        """
        self._delete(_REFRESH_PREFIX, self._refresh, token)

    def _grant(
        self,
        auth_request: AuthorizationRequest,
        session: LoginSession,
        scopes: tuple[str, ...],
        permissions: tuple[dict[str, Any], ...],
        expires: float,
    ) -> Grant:
        return Grant(
            client=auth_request.client,
            oid=session.oid,
            scopes=scopes,
            permissions=permissions,
            redirect_uri=auth_request.redirect_uri,
            offline=auth_request.offline,
            sid=session.sid,
            auth_time=session.at,
            expires=expires,
            challenge=auth_request.challenge,
            scope_org=auth_request.scope_org,
        )

    def _unexpired(self, grant: Grant | None) -> Grant | None:
        return grant if grant is not None and grant.expires > self._clock.seconds() else None

    def _load(self, prefix: str) -> dict[str, Grant]:
        rows = self._storage.read(
            "SELECT name, value FROM meta WHERE name GLOB ? ORDER BY name", (prefix + "*",)
        )
        return {name[len(prefix) :]: _parse_grant(orjson.loads(value)) for name, value in rows}

    def _save(self, prefix: str, grants: dict[str, Grant], name: str, grant: Grant) -> None:
        grants[name] = grant
        self._storage.put_meta(prefix + name, orjson.dumps(_fields(grant)))

    def _delete(self, prefix: str, grants: dict[str, Grant], name: str) -> None:
        if grants.pop(name, None) is not None:
            self._storage.write("DELETE FROM meta WHERE name = ?", (prefix + name,))


def _put[T](entries: OrderedDict[str, T], value: T) -> str:
    key = secrets.token_urlsafe(24)
    entries[key] = value
    while len(entries) > _MAX_ENTRIES:
        entries.popitem(last=False)
    return key


def _consent_key(client: str, oid: int) -> str:
    return f"{oid}:{client}"


def _fields(grant: Grant) -> dict[str, Any]:
    return {name: getattr(grant, name) for name in Grant.__slots__}


def _parse_grant(row: dict[str, Any]) -> Grant:
    tuple_fields: Iterable[str] = ("scopes", "permissions", "scope_org")
    fields: dict[str, Any] = row | {name: tuple(row.get(name, ())) for name in tuple_fields}
    fields["expires"] = row["expires"] or float("inf")
    return Grant(**fields)
