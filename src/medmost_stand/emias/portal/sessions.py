"""Portal authentication with an anonymous JWT, or with a mos.ru login and its tokens.

The login page accepts the simulator's test accounts (`/stand/people`). Portal tokens are not valid for the
exchange API.
"""

import html
import secrets
from collections.abc import Callable, Mapping
from typing import Any
from urllib.parse import urlencode

import orjson
from aiohttp import web

from medmost_stand.auth.tokens import Tokens
from medmost_stand.clock import OffsetClock
from medmost_stand.data.rejection import RequestRejected
from medmost_stand.emias.portal import errors
from medmost_stand.emias.portal.errors import PortalError
from medmost_stand.server.api import Parameter, Route, json_response
from medmost_stand.server.call import Call
from medmost_stand.worlds import Population

INFO = "emias.info.web"
RECORD = "lk.emias.mos.ru"
# Token lifetimes in seconds. The second value is inferred from how often real clients refresh.
TOKEN_LIFETIMES = {INFO: 3600, RECORD: 300}
CODE_SECONDS = 120
_LOGIN = """<!doctype html><html lang="ru"><meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Вход (стенд)</title><h1>Вход на портал</h1><p>Учётные записи стенда: см. /stand/people.</p>{error}
<form method="post"><p><label>Логин <input name="login" autocomplete="username" required></label></p>
<p><label>Пароль <input name="password" type="password" autocomplete="current-password" required></label></p>
<p><button>Войти</button></p></form></html>"""
LOGIN = "/sps/oauth/ae"
_HTML = "text/html"
_LOGIN_FORM = {"type": "object", "properties": {"login": {"type": "string"}, "password": {"type": "string"}}}
GRANT_ERROR = {"type": "object", "required": ["error"], "properties": {"error": {"const": "invalid_grant"}}}


class PortalSessions:
    """The portal's authorization codes and tokens.

    `citizen()` identifies the owner of an access token. The `on_login` callback receives every citizen who
    logs in.
    """

    def __init__(
        self,
        tokens: Tokens,
        get_population: Callable[[], Population],
        clock: OffsetClock,
        on_login: Callable[[Mapping[str, Any]], None],
    ) -> None:
        self._tokens = tokens
        self._clock = clock
        self._on_login = on_login
        self._get_population = get_population
        self._last_population = get_population()
        self._codes: dict[str, tuple[str, str, float]] = {}  # code -> (login, client, expiry time)
        self._refresh_tokens: dict[str, tuple[str, str]] = {}  # refresh token -> (login, client)

    def routes(self) -> list[Route]:
        client, redirect_uri = (
            Parameter(name, "query", "OAuth", required=True) for name in ("client_id", "redirect_uri")
        )
        parameters = (client, redirect_uri, Parameter("state", "query", "OAuth"))
        body = {"type": "object"}
        login_responses = {
            200: "Страница",
            302: "Обратно с кодом",
            400: "Неверный запрос",
            401: "Неверный логин или пароль",
        }
        token_responses = {200: "Токены", 400: "Код или токен не приняты", 401: "Войдите снова"}
        no_json = {400: "Не JSON"}
        list_responses = {200: "Список", 401: "Токен не принят", **no_json}
        error_schemas = [GRANT_ERROR, errors.RECORD_ERROR, {"$ref": "#/components/schemas/Error"}]
        token_schemas = {400: {"anyOf": error_schemas}, 401: errors.RECORD_ERROR}
        endpoints = (
            ("/web-api/getTokens/", self.exchange, "Обмен кода на токены"),
            ("/web-api/refreshTokens/", self.refresh, "Обновление токенов"),
            ("/web-api/whoAmI/", self.who_am_i, "Владелец токена"),
            ("/api/auth/1/refresh", self.refresh, "Обновление токенов ЭМК"),
            ("/api/auth/1/login", self.exchange, "Обмен кода на токены ЭМК; кода из СМС стенд не просит"),
            ("/api/auth/1/logout", self.logout, "Выход из ЭМК"),
        )
        return [
            Route(
                "GET", "/", self.home_page, "Главная портала с признаком csrf", "open", response_type=_HTML
            ),
            Route(
                "GET",
                LOGIN,
                self.login_page,
                "Страница входа",
                "open",
                parameters=parameters,
                answers=login_responses,
                response_type=_HTML,
            ),
            Route(
                "POST",
                LOGIN,
                self.login,
                "Вход",
                "open",
                parameters=parameters,
                answers=login_responses,
                body=_LOGIN_FORM,
                body_type="application/x-www-form-urlencoded",
                response_type=_HTML,
            ),
            Route(
                "POST",
                "/api/passport/v2/",
                self.anonymous,
                "Анонимный токен",
                "open",
                body=body,
                answers={200: "Токен", **no_json},
            ),
            Route(
                "POST",
                "/api/vault/v3/",
                self.policies,
                "Полисы, за которые можно действовать",
                "open",
                body=body,
                answers=list_responses,
                schemas={401: {"type": "object", "required": ["error"]}},
            ),
            *(
                Route(
                    "POST",
                    path,
                    handler,
                    summary,
                    "open",
                    body=body,
                    answers=token_responses,
                    schemas=token_schemas,
                )
                for path, handler, summary in endpoints
            ),
        ]

    def _population(self) -> Population:
        """Return the current population, and end all sessions if the simulator has been reset."""
        population = self._get_population()
        if population is not self._last_population:
            self._last_population = population
            self._tokens.revoke_all()
            self._codes.clear()
            self._refresh_tokens.clear()
        return population

    def citizen(self, token: str | None) -> Mapping[str, Any]:
        """Return the citizen who owns a token, or raise `PortalError` (401)."""
        population = self._population()
        try:
            login = self._tokens.client(token or "")
        except RequestRejected, ValueError:
            raise PortalError(
                errors.TOKEN_EXPIRED, "Войдите снова: маркер истёк или неизвестен", 401
            ) from None
        citizen = population.by_login(login)
        if citizen is None:
            raise PortalError(errors.TOKEN_EXPIRED, "Войдите снова: маркер выдан без входа", 401)
        return citizen

    def represented_citizens(self, person: Mapping[str, Any]) -> list[Mapping[str, Any]]:
        """Return the citizen and the children who are linked to the citizen's account."""
        return [
            person,
            *(
                citizen
                for citizen in self._population().citizens
                if citizen.get("parent_oid") == person["oid"]
            ),
        ]

    # ------------------------------------------------------------ anonymous endpoints
    async def home_page(self, _: Call) -> web.Response:
        token = secrets.token_hex(16)
        head = f'<meta charset="utf-8"><meta name="csrf-token-value" content="{token}"><title>ЕМИАС</title>'
        return web.Response(text=f'<!doctype html><html lang="ru">{head}</html>', content_type="text/html")

    async def anonymous(self, call: Call) -> web.Response:
        """Handle `?create_anonymous_jwt` by issuing an anonymous token that is valid for seven days."""
        payload = await call.json()
        token, _ = self._tokens.issue("anonymous", 7 * 86400)
        return json_response(orjson.dumps({"jsonrpc": "2.0", "id": payload.get("id"), "result": token}))

    # ------------------------------------------------------------ login and authenticated endpoints
    async def login_page(self, call: Call) -> web.Response:
        error = _query_error(call)
        return web.Response(text=_LOGIN.format(error=error), content_type=_HTML, status=400 if error else 200)

    async def login(self, call: Call) -> web.Response:
        error = _query_error(call)
        if error:
            return web.Response(text=_LOGIN.format(error=error), content_type=_HTML, status=400)
        client = call.request.query["client_id"]
        redirect_uri = call.request.query["redirect_uri"]
        form = await call.request.post()
        citizen = self._population().by_login(str(form.get("login", "")))
        if citizen is None or not secrets.compare_digest(
            str(citizen["password"]).encode(), str(form.get("password", "")).encode()
        ):
            error_html = "<p role=alert>Неверный логин или пароль</p>"
            return web.Response(text=_LOGIN.format(error=error_html), content_type=_HTML, status=401)
        self._on_login(citizen)
        code = secrets.token_urlsafe(16)
        self._codes[code] = (citizen["login"], client, self._clock.seconds() + CODE_SECONDS)
        query = {"code": code} | (
            {"state": call.request.query["state"]} if "state" in call.request.query else {}
        )
        return web.Response(
            status=302,
            headers={"Location": redirect_uri + ("&" if "?" in redirect_uri else "?") + urlencode(query)},
        )

    async def exchange(self, call: Call) -> web.Response:
        """Exchange an authorization code for tokens. A code is single-use and expires in two minutes."""
        payload = await call.json()
        self._population()
        login, client, expires_at = self._codes.pop(str(payload.get("code")), ("", "", 0.0))
        if expires_at < self._clock.seconds():
            return _grant_error(call)
        return self._token_response(login, client)

    async def refresh(self, call: Call) -> web.Response:
        """Exchange a single-use refresh token for new tokens."""
        payload = await call.json()
        self._population()
        login, client = self._refresh_tokens.pop(
            str(payload.get("refreshToken") or payload.get("refresh_token")), ("", "")
        )
        return self._token_response(login, client) if login else _grant_error(call)

    async def logout(self, call: Call) -> web.Response:
        """Revoke the caller's refresh tokens. Access tokens remain valid until they expire."""
        try:
            login = self.citizen(call.request.headers.get("X-Access-JWT"))["login"]
        except PortalError as error:
            return errors.record_error_response(error)
        self._refresh_tokens = {
            token: owner for token, owner in self._refresh_tokens.items() if owner[0] != login
        }
        return json_response(b"{}")

    async def who_am_i(self, call: Call) -> web.Response:
        """Return the profile of a token's owner, with a new access token.

        The token is read from the `EI-Token` header or from the request body.
        """
        token = call.request.headers.get("EI-Token")
        if not token:
            token = str((await call.json()).get("accessToken") or "")
        try:
            person = self.citizen(token)
        except PortalError:
            return _invalid_grant()
        new_token, seconds = self._tokens.issue(person["login"], TOKEN_LIFETIMES[INFO])
        # The real portal uses these inconsistent key names.
        names = {"FirstName": "first_name", "LastName": "last_name", "middle_name": "patronymic"}
        profile = {key: person[name] for key, name in names.items() if person.get(name)}
        gender = "male" if person["sex"] == "M" else "female"
        return json_response(
            orjson.dumps({**profile, "gender": gender, "access_token": new_token, "expires_in": seconds})
        )

    async def policies(self, call: Call) -> web.Response:
        """Handle `oms_list` by returning the policies that the user may act for."""
        payload = await call.json()
        try:
            person = self.citizen(call.request.headers.get("Authorization", "").removeprefix("Bearer "))
        except PortalError as failure:
            error = {"code": -32001, "message": failure.text, "data": {"code": failure.code}}
            return json_response(
                orjson.dumps({"jsonrpc": "2.0", "id": payload.get("id"), "error": error}), 401
            )
        policies = [
            {
                "omsNumber": citizen["policy_number"],
                "birthDate": citizen["birth_date"],
                "policyName": f"{citizen['last_name']} {citizen['first_name']}",
                "permissionType": "OWN" if citizen is person else "CHILD",
            }
            for citizen in self.represented_citizens(person)
        ]
        return json_response(orjson.dumps({"jsonrpc": "2.0", "id": payload.get("id"), "result": policies}))

    def _token_response(self, login: str, client: str) -> web.Response:
        access, seconds = self._tokens.issue(login, TOKEN_LIFETIMES[client])
        refresh = secrets.token_urlsafe(24)
        self._refresh_tokens[refresh] = (login, client)
        body = {
            "access_token": access,
            "refresh_token": refresh,
            "id_token": access,
            "expires_in": seconds,
            "token_type": "Bearer",
            "scope": "openid profile",
        }
        return json_response(orjson.dumps(body), headers={"Cache-Control": "no-store"})


def _query_error(call: Call) -> str:
    """Validate the authorization request's query. Return an HTML error, or an empty string if it is valid."""
    query = call.request.query
    if query.get("client_id") not in TOKEN_LIFETIMES:
        return f"<p role=alert>client_id: можно {html.escape(', '.join(TOKEN_LIFETIMES))}</p>"
    if not query.get("redirect_uri", "").startswith(("http://", "https://")):
        return "<p role=alert>redirect_uri: нужен адрес http или https</p>"
    return ""


def _grant_error(call: Call) -> web.Response:
    """Reject a code or refresh token. The health record API has its own error format."""
    if not call.request.path.startswith("/api/auth/"):
        return _invalid_grant()
    return errors.record_error_response(
        PortalError("AuthTokenInvalid", "Код или маркер не приняты, войдите снова")
    )


def _invalid_grant() -> web.Response:
    return json_response(orjson.dumps({"error": "invalid_grant"}), 400)
