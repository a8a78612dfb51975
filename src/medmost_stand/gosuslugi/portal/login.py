"""Login and logout for the portal's pages, using the ESIA authorization code flow like any other client."""

import hmac
import uuid
from urllib.parse import quote, unquote, urlencode

from aiohttp import web

from medmost_stand.gosuslugi.esia.errors import EsiaError
from medmost_stand.gosuslugi.esia.portal import MNEMONIC, PortalLogin
from medmost_stand.gosuslugi.portal.account import HOME
from medmost_stand.server.base import SystemState
from medmost_stand.server.call import Call
from medmost_stand.server.screens import Form, PageRenderer, see_other
from medmost_stand.server.sessions import own_path

LOGIN = "/cabinet/login"
CALLBACK = "/cabinet/esia"
LOGGED_OUT = "/cabinet/bye"
_STATE_COOKIE = "portal_asked"
_LOGIN_TIMEOUT_SECONDS = 15 * 60  # The time allowed on the ESIA pages.


class PortalAuth:
    """Login and logout handlers. A cookie stores the requested path until ESIA redirects back."""

    def __init__(self, state: SystemState, screens: PageRenderer, portal: PortalLogin) -> None:
        self._state = state
        self._screens = screens
        self._portal = portal

    def session(self, request: web.Request) -> str:
        """Return the login of the session's user, or raise a redirect to the login page."""
        login = self._screens.sessions.login(request)
        if login is None or self._state.population.by_login(login) is None:
            raise self._screens.sessions.login_redirect(request)
        return login

    async def login(self, call: Call) -> web.Response:
        """Redirect to ESIA with a random `state` that is stored only in this browser."""
        state = str(uuid.uuid4())
        response = see_other(await self._portal.start(state))
        cookie = f"{state}~{quote(own_path(call.request.query.get('next', HOME), HOME), safe='')}"
        response.set_cookie(
            _STATE_COOKIE, cookie, httponly=True, samesite="Lax", max_age=_LOGIN_TIMEOUT_SECONDS, path="/"
        )
        return response

    async def callback(self, call: Call) -> web.Response:
        """Handle the ESIA callback: exchange the code for a session, or render the error with its code."""
        state, _, next_path = call.request.cookies.get(_STATE_COOKIE, "").partition("~")
        returned_state = call.request.query.get("state", "")
        if not state or not hmac.compare_digest(state.encode(), returned_state.encode()):
            return self._render_failure(call, "Вход начат в другом окне или слишком давно: войдите ещё раз")
        try:
            oid = await self._portal.finish(call.request.query)
        except EsiaError as rejection:
            return self._render_failure(call, f"{rejection.info.russian} ({rejection.code})")
        citizen = self._state.population.by_oid(oid)
        if citizen is None:
            return self._render_failure(call, "Учётная запись не найдена")
        response = see_other(own_path(unquote(next_path), HOME))
        response.del_cookie(_STATE_COOKIE, path="/")
        return self._screens.sessions.start(response, citizen["login"])

    async def logout(self, _: Call, __: Form) -> web.Response:
        """End the session on the portal and in ESIA."""
        query = {"client_id": MNEMONIC, "redirect_url": self._state.address + LOGGED_OUT}
        return self._screens.sessions.end(see_other("/idp/ext/Logout?" + urlencode(query)))

    async def logged_out(self, call: Call) -> web.Response:
        """Render the page that follows a logout."""
        return self._screens.render(call, "signed_out.html", title="Вы вышли")

    def _render_failure(self, call: Call, problem: str) -> web.Response:
        return self._screens.render(call, "signed_out.html", title="Вход не выполнен", problem=problem)
