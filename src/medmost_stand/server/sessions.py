"""Sessions for a system's web pages: signed cookies, CSRF tokens and flash messages."""

import base64
import hashlib
import hmac
import secrets
from collections.abc import Callable
from urllib.parse import quote, urlsplit

from aiohttp import web

from medmost_stand.clock import OffsetClock
from medmost_stand.data.rejection import RejectionReason, RequestRejected

SESSION_SECONDS = 8 * 3600
"""The lifetime of a session, which is one working day."""
_MAX_FLASH_MESSAGES = 1000  # maximum number of sessions with a pending message


class Sessions:
    """Cookie-based sessions.

    The user is identified by the cookie, never by the URL. Sessions remain valid after a restart with the
    same state.

    `world` returns an identifier of the current population. It is part of the signed data, because the same
    login belongs to a different user in another world.
    """

    def __init__(
        self, cookie: str, login_path: str, secret: bytes, clock: OffsetClock, world: Callable[[], str] = str
    ) -> None:
        self.cookie = cookie
        self._login_path = login_path
        self._secret = secret
        self._clock = clock
        self._world = world
        self._flash_messages: dict[str, tuple[str, bool]] = {}

    def start(self, response: web.Response, login: str) -> web.Response:
        """Log a user in by setting the session cookie on `response`."""
        encoded_login = base64.urlsafe_b64encode(login.encode()).rstrip(b"=").decode()
        body = f"{encoded_login}~{int(self._clock.seconds()) + SESSION_SECONDS}~{secrets.token_hex(8)}"
        value = f"{body}~{self._sign('session', body)}"
        response.set_cookie(
            self.cookie, value, httponly=True, samesite="Lax", max_age=SESSION_SECONDS, path="/"
        )
        return response

    def end(self, response: web.Response) -> web.Response:
        """Log the user out by deleting the session cookie."""
        response.del_cookie(self.cookie, path="/")
        return response

    def login(self, request: web.Request) -> str | None:
        """Return the login of the current user, or None if there is no valid session."""
        body, _, signature = request.cookies.get(self.cookie, "").rpartition("~")
        if not hmac.compare_digest(signature.encode(), self._sign("session", body).encode()):
            return None
        encoded_login, expires_at, _ = body.split("~")
        if int(expires_at) < self._clock.seconds():
            return None
        return base64.urlsafe_b64decode(encoded_login + "=" * (-len(encoded_login) % 4)).decode()

    def login_redirect(self, request: web.Request) -> web.HTTPException:
        """Return a redirect to the login page. After a GET request, logging in leads back to that page."""
        query = f"?next={quote(request.path)}" if request.method == "GET" else ""
        return web.HTTPSeeOther(self._login_path + query)

    def csrf_token(self, request: web.Request) -> str:
        """Return the CSRF token of the session, which other sites cannot obtain."""
        return self._sign("form", request.cookies.get(self.cookie, ""))

    def check_form(self, request: web.Request, token: str) -> None:
        """Raise `RequestRejected` (NOT_ALLOWED) if `token` is not the CSRF token of the session."""
        if not hmac.compare_digest(token.encode(), self.csrf_token(request).encode()):
            text = "Форма устарела или открыта не здесь: вернитесь на страницу и попробуйте ещё раз"
            raise RequestRejected(RejectionReason.NOT_ALLOWED, text)

    def flash(self, request: web.Request, text: str, *, is_error: bool = False) -> None:
        """Store a flash message for the next page of the session."""
        if len(self._flash_messages) >= _MAX_FLASH_MESSAGES:
            self._flash_messages.clear()
        self._flash_messages[request.cookies.get(self.cookie, "")] = (text, is_error)

    def pop_flash(self, request: web.Request) -> tuple[str, bool] | None:
        """Remove and return the pending flash message and its error flag, or None if there is none."""
        return self._flash_messages.pop(request.cookies.get(self.cookie, ""), None)

    def _sign(self, purpose: str, text: str) -> str:
        message = f"{self.cookie}:{self._world()}:{purpose}:{text}".encode()
        return hmac.new(self._secret, message, hashlib.sha256).hexdigest()


def own_path(text: str, default: str) -> str:
    """Return the local path in a `?next=` value, or `default` if the value could lead to another site."""
    parts = urlsplit(text)
    if parts.scheme or parts.netloc or not text.startswith("/") or text.startswith("//") or "\\" in text:
        return default
    return parts.path
