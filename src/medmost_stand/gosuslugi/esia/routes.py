"""The route table of the ESIA endpoints."""

from typing import Any

from medmost_stand.gosuslugi.esia.build import Esia
from medmost_stand.gosuslugi.esia.login import CONSENTS
from medmost_stand.gosuslugi.esia.organization_rest import COLLECTIONS
from medmost_stand.gosuslugi.esia.rest import COLLECTION_SCOPES
from medmost_stand.server.api import Parameter, Route

_HTML = "text/html"
_FORM = "application/x-www-form-urlencoded"
_TEXT: dict[str, Any] = {"type": "string"}
_HASH = ("client_certificate_hash", "ГОСТ Р 34.11-2012 (256) от DER сертификата, 64 знака")
_COMMON_PARAMETERS = (
    ("client_id", "Мнемоника системы"),
    ("client_secret", "Подпись, base64: CMS в v1, 64 байта в v2 и v3"),
    ("scope", "Области доступа через пробел"),
    ("timestamp", "yyyy.MM.dd HH:mm:ss Z"),
    ("state", "UUID"),
)
_REQUIRED_PARAMETERS = (
    *_COMMON_PARAMETERS,
    ("redirect_uri", "Зарегистрированный адрес возврата"),
    ("response_type", "code"),
)
_OPTIONAL_PARAMETERS = (
    ("scope_org", "Области доступа организации"),
    ("access_type", "online или offline"),
    ("permissions", "Согласия, base64url от JSON"),
    ("code_challenge", "PKCE, S256"),
    ("code_challenge_method", "S256"),
    ("obj_type", "Вид субъекта"),
    ("roles", "Роли"),
    ("person_filter", "Не применяется"),
)
_TOKEN_PARAMETERS = (
    *(name for name, _ in _COMMON_PARAMETERS),
    *("grant_type", "code", "refresh_token", "redirect_uri", "scope_org", "token_type", "code_verifier"),
)
_OAUTH_ERROR = {
    "type": "object",
    "required": ["error", "error_description", "state"],
    "properties": {
        "error": _TEXT,
        "error_description": {"type": "string", "pattern": "^ESIA-"},
        "state": _TEXT,
    },
}
_TOKENS = {
    "type": "object",
    "required": ["access_token", "token_type", "expires_in", "state"],
    "properties": {
        "access_token": _TEXT,
        "id_token": _TEXT,
        "refresh_token": _TEXT,
        "token_type": {"const": "Bearer"},
        "expires_in": {"type": "integer"},
        "state": _TEXT,
    },
}
_ACCESS_TOKEN = {
    "type": "object",
    "required": ["accessTkn"],
    "properties": {"accessTkn": _TEXT, "expiresIn": {"type": "integer"}},
}
_PERSON = {
    "type": "object",
    "required": ["stateFacts", "eTag", "trusted", "status"],
    "properties": {"eTag": {"type": "string", "pattern": "^[0-9a-f]{40}$"}, "trusted": {"type": "boolean"}},
}
_COLLECTION = {
    "type": "object",
    "required": ["stateFacts", "size", "eTag", "elements"],
    "properties": {"size": {"type": "integer"}, "elements": {"type": "array"}},
}
_ELEMENT = {"type": "object", "required": ["id", "eTag"]}
_LIST = {"type": "array", "items": _ELEMENT}
_SETTINGS = {
    "type": "object",
    "properties": {
        "skew": {"type": "number"},
        "legacy_rsa": {"type": "boolean"},
        "auto_login": {"type": ["string", "null"]},
        "trouble": {"type": ["string", "null"]},
        "trouble_count": {"type": "integer"},
        "policies": {"type": "string"},
    },
}
_PAGE = {200: "Страница", 302: "Переход", 400: "Запрос на вход устарел", 401: "Неверный логин или пароль"}


def esia_routes(esia: Esia) -> list[Route]:
    """Return the routes for system and user tokens, the pages, the REST API and the admin API."""
    signature = Parameter("signature", "query", "base64 CMS-подписи строки ключа API", required=True)
    responses = {200: "Токен accessTkn", 401: "Ключ или подпись не приняты"}
    path = "/esia-rs/api/public/v1/orgs/ext-app/{api_key}/tkn"
    summary = "Токен доступа системы организации"
    token = esia.ext_app.token
    return [
        Route(
            "GET",
            path,
            token,
            summary,
            "open",
            parameters=(signature,),
            answers=responses,
            schemas={200: _ACCESS_TOKEN},
        ),
        *_oauth(esia),
        *_pages(esia),
        *_rest(esia),
        *_admin(esia),
    ]


def _oauth(esia: Esia) -> list[Route]:
    authorize_v1 = esia.authorization.authorize_v1
    authorize_v2 = esia.authorization.authorize_v2
    token_v1 = esia.token.token_v1
    token_v3 = esia.token.token_v3
    return [
        _authorize("/aas/oauth2/ac", authorize_v1, _REQUIRED_PARAMETERS, "Авторизационный код, v1"),
        _authorize(
            "/aas/oauth2/v2/ac", authorize_v2, (*_REQUIRED_PARAMETERS, _HASH), "Авторизационный код, v2"
        ),
        _exchange("/aas/oauth2/te", token_v1, "Токены, v1"),
        _exchange("/aas/oauth2/v2/te", token_v3, "Токены, v3 под адресом v2"),
        _exchange("/aas/oauth2/v3/te", token_v3, "Токены, v3"),
    ]


def _authorize(path: str, handler: Any, required: tuple[tuple[str, str], ...], summary: str) -> Route:
    parameters = tuple(Parameter(name, "query", text, required=True) for name, text in required)
    parameters += tuple(Parameter(name, "query", text) for name, text in _OPTIONAL_PARAMETERS)
    responses = {302: "К странице входа или обратно к системе", 400: "Страница с кодом ошибки"}
    return Route(
        "GET", path, handler, summary, "open", parameters=parameters, answers=responses, response_type=_HTML
    )


def _exchange(path: str, handler: Any, summary: str) -> Route:
    form = {
        "type": "object",
        "required": [name for name, _ in _COMMON_PARAMETERS] + ["grant_type"],
        "properties": dict.fromkeys((*_TOKEN_PARAMETERS, _HASH[0]), _TEXT),
    }
    responses = {200: "Токены", 400: "Код ЕСИА в error_description", 500: "ESIA-007007", 503: "ESIA-007008"}
    schemas: dict[int, dict[str, Any]] = {
        200: _TOKENS,
        400: _OAUTH_ERROR,
        500: _OAUTH_ERROR,
        503: _OAUTH_ERROR,
    }
    return Route("POST", path, handler, summary, "open", "", (), form, responses, _FORM, schemas=schemas)


def _pages(esia: Esia) -> list[Route]:
    login = esia.login
    request_parameters = (Parameter("request", "query", "Запрос на вход"),)
    logout_parameters = (
        Parameter("client_id", "query", "Мнемоника"),
        Parameter("redirect_url", "query", "Куда вернуться"),
    )
    logout_responses = {200: "Страница", 302: "Возврат к системе"}
    form: dict[str, Any] = {"type": "object", "properties": {"request": _TEXT}}
    pages: list[tuple[str, str, Any, str]] = [
        ("GET", "/idp/login", login.login_page, "Страница входа"),
        ("POST", "/idp/login", login.login, "Вход"),
        ("GET", "/idp/consent", login.consent_page, "Страница согласия"),
        ("POST", "/idp/consent", login.consent, "Согласие или отказ"),
        ("GET", CONSENTS, login.consents_page, "Действующие согласия"),
        ("POST", CONSENTS, login.withdraw, "Отзыв согласия"),
    ]
    return [
        *(
            Route(
                method,
                path,
                handler,
                summary,
                "open",
                parameters=request_parameters if method == "GET" else (),
                body=form if method == "POST" else None,
                answers=_PAGE,
                body_type=_FORM,
                response_type=_HTML,
            )
            for method, path, handler, summary in pages
        ),
        Route(
            "GET",
            "/idp/ext/Logout",
            login.logout,
            "Выход",
            "open",
            "",
            logout_parameters,
            None,
            logout_responses,
            response_type=_HTML,
        ),
        Route("GET", "/idp/style.css", login.style, "Оформление", "open", response_type="text/css"),
        Route(
            "GET",
            "/public/esia.zip",
            esia.public_keys,
            "Сертификаты ключей",
            "open",
            response_type="application/zip",
        ),
    ]


def _rest(esia: Esia) -> list[Route]:
    rest = esia.rest
    embed = (Parameter("embed", "query", "(elements) или (documents.elements,…)"),)
    base = "/rs/prns/{oid}"
    errors = {
        400: "Неверный embed",
        404: "Такого раздела или записи нет",
        403: "Область доступа не разрешена",
    }
    person_collections = "|".join(COLLECTION_SCOPES)
    organization_collections = "|".join(COLLECTIONS)
    organization_path = "/rs/orgs/{organisation}"
    organizations = esia.organizations

    def rest_route(path: str, handler: Any, summary: str, schema: dict[str, Any]) -> Route:
        return Route(
            "GET",
            path,
            handler,
            summary,
            "token",
            parameters=embed,
            answers={200: summary, **errors},
            schemas={200: schema},
            gate=rest.gate,
        )

    sections = [  # Some clients add a trailing slash.
        route
        for suffix in ("", "/")
        for route in (
            rest_route(base + suffix, rest.person, "Физическое лицо", _PERSON),
            rest_route(
                f"{base}/{{collection:{person_collections}}}{suffix}", rest.collection, "Раздел", _COLLECTION
            ),
            rest_route(organization_path + suffix, organizations.organization, "Организация", _ELEMENT),
            rest_route(
                f"{organization_path}/{{collection:{organization_collections}}}{suffix}",
                organizations.collection,
                "Раздел организации",
                _COLLECTION,
            ),
        )
    ]
    return [
        *sections,
        rest_route(
            base + f"//{{collection:{person_collections}}}",
            rest.collection,
            "Раздел, с двойной чертой",
            _COLLECTION,
        ),
        rest_route(
            base + f"/{{collection:{person_collections}}}/{{element}}",
            rest.element,
            "Запись раздела",
            _ELEMENT,
        ),
        rest_route(
            "/digital/api/public/v1/pso/{oid}/doc/{type}",
            rest.digital,
            "Документы из цифрового профиля",
            _LIST,
        ),
        rest_route(
            f"{organization_path}/{{collection:{organization_collections}}}/{{element}}",
            organizations.element,
            "Запись раздела",
            _ELEMENT,
        ),
        rest_route(
            f"{organization_path}/emps/{{employee}}/grps",
            organizations.groups,
            "Группы сотрудника",
            _COLLECTION,
        ),
    ]


def _admin(esia: Esia) -> list[Route]:
    admin = esia.admin
    record = {"type": "object"}
    return [
        Route("GET", "/stand/esia", admin.show, "Переключатели ЕСИА", "loopback"),
        Route(
            "PUT",
            "/stand/esia",
            admin.change,
            "Задать переключатели ЕСИА",
            "loopback",
            body=_SETTINGS,
            answers={200: "Теперь так", 400: "Такого переключателя нет"},
        ),
        Route("GET", "/stand/esia/systems", admin.systems, "Реестр систем", "loopback"),
        Route(
            "PUT",
            "/stand/esia/systems/{mnemonic}",
            admin.register,
            "Внести систему",
            "loopback",
            body=record,
            answers={200: "Изменена", 201: "Внесена", 400: "Неверное поле"},
        ),
    ]
