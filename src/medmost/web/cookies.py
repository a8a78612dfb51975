"""The small cookies with which the staff's and the citizens' sign-ins recognize a browser."""

from typing import Final, NamedTuple

from litestar.datastructures import Cookie

from medmost.web.guards import WebRequest

LOGOUT_MEMORY_SECONDS: Final = 30 * 86400
"""How long a browser remembers a logout. A provider's session can outlast a restart of the browser."""
_MAX_TIME_DIGITS: Final = 12


class BrowserCookie(NamedTuple):
    """An HttpOnly cookie. It has the `__Host-` prefix only over HTTPS, as browsers require."""

    name: str
    max_age_seconds: int | None = None

    def read(self, request: WebRequest) -> str:
        return request.cookies.get(self._key(request), "")

    def read_time(self, request: WebRequest) -> int | None:
        value = self.read(request)
        return int(value) if value.isascii() and value.isdigit() and len(value) <= _MAX_TIME_DIGITS else None

    def set(self, request: WebRequest, value: str) -> Cookie:
        """Return the cookie for a response. An empty value deletes it."""
        return Cookie(
            self._key(request),
            value=value,
            path="/",
            httponly=True,
            secure=request.app.state.auth.secure,
            samesite="lax",  # it must be sent with the provider's redirect
            max_age=self.max_age_seconds if value else 0,
        )

    def _key(self, request: WebRequest) -> str:
        return f"__Host-{self.name}" if request.app.state.auth.secure else self.name
