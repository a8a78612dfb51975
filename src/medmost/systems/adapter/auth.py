"""Authentication for systems that have a definition file. For ЕСИА, see `gosuslugi/esia.py`."""

import base64
from collections.abc import Awaitable, Callable, Mapping
from typing import Any
from urllib.parse import urlencode

import msgspec

from medmost.systems.adapter.calls import HEADER
from medmost.systems.adapter.definition.language import Login, SystemFile
from medmost.systems.adapter.paths import path_reader
from medmost.systems.adapter.templates import filled_all, filled_body
from medmost.systems.error_mapping import invalid_response_error
from medmost.systems.http.calls import Call, SystemResponse
from medmost.systems.http.client import FORM_CONTENT_TYPE, HttpClient, encode_json
from medmost.systems.http.tokens import IssuedToken
from medmost.systems.settings import EmiasSettings
from medmost.translation import gettext as _

UNKNOWN_LIFE = 300.0
"""The default token lifetime in seconds.

`expires_in` is only recommended (RFC 6749 §5.1), and EMIAS portal tokens last about five minutes.
"""
Obtain = Callable[[], Awaitable[IssuedToken]]


def constant_header(login: Login, settings: EmiasSettings) -> dict[str, str]:
    """Return the static authentication header, or an empty dict if the login method has none."""
    if login.by == "basic":
        return {login.header or "Authorization": "Basic " + _basic(settings)}
    if login.by == "fixed token":
        scheme = login.scheme or ("" if login.header else "Bearer")
        return {login.header or "Authorization": f"{scheme} {settings.client_secret}".lstrip()}
    return {}


def _basic(settings: EmiasSettings) -> str:
    """Encode the Basic credentials. Without a client ID, the secret is an API key sent as the username."""
    name = settings.client_id
    password = settings.client_secret
    return base64.b64encode((f"{name}:{password}" if name else f"{password}:").encode()).decode()


def obtain_for(system: SystemFile, http: HttpClient, settings: EmiasSettings) -> Obtain | None:
    """Return a function that obtains a token, or None if a static header is sufficient.

    A fixed token needs no request, even if the request templates include it as {session}.
    """
    if not is_placed(system):
        return obtain_by_call(system.login, http, settings)

    async def obtain() -> IssuedToken:
        return IssuedToken(settings.client_secret, UNKNOWN_LIFE)

    return obtain


def is_placed(system: SystemFile) -> bool:
    """Return whether the request templates include the fixed token as {session}."""
    return system.login.by == "fixed token" and uses_session(system)


def obtain_by_call(login: Login, http: HttpClient, settings: EmiasSettings) -> Obtain | None:
    """Return a function that requests a token, or None if the login method needs no request.

    The function raises Fatal MM-SYS-CREDENTIALS if authentication fails.
    """
    path = login.at or ""
    secrets = {name: getattr(settings, name) for name in ("client_id", "client_secret", "api_key")}
    form = filled_all(login.form, secrets)
    headers = filled_all(login.headers, {**secrets, "basic": _basic(settings)})
    body: bytes | None
    if login.by == "client credentials":
        credentials = {"client_id": settings.client_id, "client_secret": settings.client_secret}
        body = urlencode({"grant_type": "client_credentials", **credentials, **form}).encode()
        content_type = FORM_CONTENT_TYPE
    elif login.by == "smart":
        # each request needs a new assertion
        body = None
        content_type = FORM_CONTENT_TYPE
    elif login.by == "session" and form:
        body = urlencode(form).encode()
        content_type = FORM_CONTENT_TYPE
    elif login.by == "session":
        body = None if login.body is None else encode_json(filled_body(login.body, secrets))
        content_type = "application/json"
    else:
        return None

    def signed_form() -> bytes:
        from medmost.systems.adapter.client_assertion import assertion_form  # slow to load

        audience = settings.token_url or settings.base_url.rstrip("/") + path
        signed = assertion_form(
            settings.client_id, settings.client_secret, login.key_id, audience, http.clock.now()
        )
        return urlencode({"grant_type": "client_credentials", **signed, **form}).encode()

    async def obtain() -> IssuedToken:
        response = await http.call(
            Call(
                operation="auth",
                method="POST",
                route=path,
                path=path,
                until=http.clock.monotonic() + settings.deadline,
                headers=headers,
                url=settings.token_url,
                body=signed_form() if login.by == "smart" else body,
                content_type=content_type,
                ok=(200, 201, 204),
            )
        )
        if login.cookie is not None:
            return _grant(login, response, _cookie(login.cookie, response.headers))
        token_path = (login.token if login.by == "session" else "access_token") or ""
        if token_path.startswith(HEADER):
            return _grant(login, response, response.headers.get(token_path.removeprefix(HEADER)))
        return _grant(login, response, path_reader(token_path)(response.object()))

    return obtain


def token_header(login: Login) -> str | None:
    """Return the header that contains the raw token, or None for a bearer token in Authorization."""
    if login.cookie is not None:
        return "Cookie"
    return login.header or ("Authorization" if login.scheme is not None else None)


def uses_session(system: SystemFile) -> bool:
    """Return whether the definition uses the {session} placeholder."""
    return b"{session}" in msgspec.json.encode(system)


def _cookie(name: str, headers: Mapping[str, str]) -> str | None:
    """Return the `name=value` pair of a cookie that a response sets."""
    get_all = getattr(headers, "getall", None)  # a response may set several cookies
    for line in get_all("Set-Cookie", []) if get_all is not None else [headers.get("Set-Cookie", "")]:
        pair = line.partition(";")[0].strip()
        if pair.partition("=")[0] == name:
            return str(pair)
    return None


def _grant(login: Login, response: SystemResponse, token: Any) -> IssuedToken:
    """Return the token and its lifetime, using the default if the response does not specify one."""
    lifetime_path = login.seconds if login.by == "session" else "expires_in"
    seconds = None if lifetime_path is None else path_reader(lifetime_path)(response.object())
    value = str(token) if isinstance(token, str | int) else ""
    if not value:
        raise invalid_response_error(response.side, _("the authentication response contains no token"))
    value = f"{login.scheme} {value}" if login.scheme is not None else value
    known = isinstance(seconds, int | float) and not isinstance(seconds, bool) and seconds > 0
    return IssuedToken(value, float(seconds) if known else UNKNOWN_LIFE)  # type: ignore[arg-type]  # `known` implies a number
