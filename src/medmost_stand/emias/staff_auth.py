"""Login and logout for the EMIAS staff pages, used by registry clerks and integration administrators."""

import hmac
from pathlib import Path

from aiohttp import web

from medmost_stand.auth.accounts import STAFF, SimulatorAccount, find_staff_account
from medmost_stand.data.rejection import RequestRejected
from medmost_stand.server.call import Call
from medmost_stand.server.screens import Form, PageRenderer, read_form, see_other
from medmost_stand.server.sessions import own_path

TEMPLATES = Path(__file__).with_name("templates")
LOGIN = "/staff/login"
REGISTRY = "/registry"
INTEGRATION = "/integration"
HOMES = {"clerk": REGISTRY, "integrator": INTEGRATION}


class StaffAuth:
    """Staff authentication. Each account can access only the pages of its role."""

    def __init__(self, screens: PageRenderer) -> None:
        self._screens = screens

    def session(self, request: web.Request) -> str:
        """Return the login of the current user.

        Redirect to the login page if there is no session or the page belongs to another role.
        """
        account = find_staff_account(self._screens.sessions.login(request) or "")
        if account is None or not request.path.startswith((HOMES[account.role], "/staff")):
            raise self._screens.sessions.login_redirect(request)
        return account.login

    async def login_page(self, call: Call) -> web.Response:
        """Render the login form, which lists the test accounts."""
        return self._render_login(call, call.request.query.get("next", ""))

    async def login(self, call: Call) -> web.Response:
        """Validate the login and password, and start a session."""
        try:
            fields = await read_form(call)
        except RequestRejected as rejection:
            return self._render_login(call, "", 403, rejection.text)
        next_path = fields.get("next", "")
        account = find_staff_account(fields.get("login", ""))
        password = fields.get("password", "")
        if account is None or not hmac.compare_digest(account.password.encode(), password.encode()):
            return self._render_login(call, next_path, 401, "Неверный логин или пароль")
        home = HOMES[account.role]
        target = own_path(next_path, home)
        return self._screens.sessions.start(
            see_other(target if target.startswith(home) else home), account.login
        )

    async def logout(self, _: Call, __: Form) -> web.Response:
        """End the session."""
        return self._screens.sessions.end(see_other(LOGIN))

    def current_user(self, call: Call) -> SimulatorAccount:
        """Return the current user's account. The session must already have been validated."""
        account = find_staff_account(call.client)
        if account is None:
            raise self._screens.sessions.login_redirect(call.request)
        return account

    def _render_login(
        self, call: Call, next_path: str, status: int = 200, problem: str | None = None
    ) -> web.Response:
        return self._screens.render(
            call, "login.html", status, accounts=STAFF, next_path=next_path, problem=problem
        )
