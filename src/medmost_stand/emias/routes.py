"""Routes of the EMIAS exchange API, used to register the handlers and to generate /openapi.json."""

from collections.abc import Iterable

from medmost_stand.emias.auth import EmiasAuth
from medmost_stand.emias.batch import MAX_BATCH_SIZE, EmiasBatch
from medmost_stand.emias.exchange import EmiasExchange
from medmost_stand.emias.pages import MAX_PAGE_SIZE
from medmost_stand.server.api import Parameter, Route
from medmost_stand.webhooks.endpoints import SubscriptionCalls

_SINCE = Parameter("updatedSince", "query", "Изменённые в этот момент и позже, ISO со смещением")
_TOKEN = Parameter("pageToken", "query", "Продолжение списка из nextPageToken")
_SIZE = Parameter(
    "pageSize",
    "query",
    "Записей на странице",
    schema={"type": "integer", "minimum": 1, "maximum": MAX_PAGE_SIZE},
)
_ORIGIN = Parameter("origin", "query", "Только записи, созданные с этим originId")
_KEY = Parameter("Idempotency-Key", "header", "Ключ идемпотентности, помнится 24 часа")
_MATCH = Parameter("If-Match", "header", 'Версия записи, например "3"', required=True)
_OPTIONAL_MATCH = Parameter("If-Match", "header", 'Версия записи, например "3"')
_RECORD = {"type": "object"}
_NO_JSON = {400: "Неверный JSON"}
_WRITE_ERRORS = {**_NO_JSON, 409: "Правило системы не позволяет", 422: "Неверное поле или ссылка"}


def auth_routes(auth: EmiasAuth) -> list[Route]:
    """Return the route of the token endpoint."""
    body = {
        "type": "object",
        "required": ["grant_type", "client_id", "client_secret"],
        "properties": {
            "grant_type": {"const": "client_credentials"},
            "client_id": {"type": "string"},
            "client_secret": {"type": "string"},
        },
    }
    responses = {200: "Токен", 400: "Неверный запрос", 401: "Неверные учётные данные"}
    summary = "Токен доступа по client_credentials (форма, JSON или Basic)"
    error = {"type": "object", "required": ["error"], "properties": {"error": {"type": ["string", "object"]}}}
    # Errors follow RFC 6749 §5.2, but a body that is not valid JSON gets the EMIAS error object.
    schemas = dict.fromkeys((400, 401), error)
    return [
        Route(
            "POST", "/oauth/token", auth.token, summary, "open", body=body, answers=responses, schemas=schemas
        )
    ]


def exchange_routes(exchange: EmiasExchange, batch: EmiasBatch, collections: Iterable[str]) -> list[Route]:
    """Return the routes of every collection, and the route that reschedules a visit."""
    routes: list[Route] = []
    for name in collections:
        routes += _collection_routes(name, exchange, batch)
    routes.append(
        Route(
            "POST",
            "/api/v1/visits/{id}:move",
            exchange.move,
            "Перенос записи на приём: новая запись с movedFrom",
            collection="visits",
            parameters=(_KEY, _OPTIONAL_MATCH),
            body=_RECORD,
            answers={201: "Новая запись", 404: "Нет такой записи", 412: "Версия другая", **_WRITE_ERRORS},
        )
    )
    return routes


def _collection_routes(name: str, exchange: EmiasExchange, batch: EmiasBatch) -> list[Route]:
    base = f"/api/v1/{name}"
    record_path = f"/api/v1/{name}/{{id}}"
    missing = {404: "Нет такой записи"}
    changed = {200: "Запись", **missing, 410: "Запись удалена", 412: "Версия другая"}
    listing = {200: "Страница", 400: "Неизвестный pageToken", 422: "Неверный параметр"}
    created = {201: "Запись", **_WRITE_ERRORS}
    batched = {
        207: "Ответ на каждую операцию",
        413: f"Больше {MAX_BATCH_SIZE} операций",
        422: "Неверный пакет",
    } | _NO_JSON
    page = (_SINCE, _TOKEN, _SIZE, _ORIGIN)
    replaced = {**changed, **_WRITE_ERRORS, 428: "Нет If-Match"}
    return [
        Route(
            "GET",
            base,
            exchange.list_records,
            "Список изменённых",
            collection=name,
            parameters=page,
            answers=listing,
        ),
        Route("POST", base, exchange.create, "Создание", "token", name, (_KEY,), _RECORD, created),
        Route(
            "GET", record_path, exchange.read, "Запись", collection=name, answers={200: "Запись", **missing}
        ),
        Route(
            "PUT",
            record_path,
            exchange.replace,
            "Замена целиком",
            "token",
            name,
            (_MATCH,),
            _RECORD,
            replaced,
        ),
        Route(
            "DELETE",
            record_path,
            exchange.delete,
            "Удаление",
            "token",
            name,
            (_OPTIONAL_MATCH,),
            None,
            changed,
        ),
        Route(
            "POST",
            base + ":search",
            exchange.search,
            "Поиск по естественному ключу",
            collection=name,
            body=_RECORD,
            answers={200: "Найденное", 422: "Неполный ключ", **_NO_JSON},
        ),
        Route(
            "POST",
            base + ":batch",
            batch.run,
            f"До {MAX_BATCH_SIZE} операций",
            collection=name,
            body={"type": "object", "properties": {"items": {"type": "array", "maxItems": MAX_BATCH_SIZE}}},
            answers=batched,
        ),
    ]


def subscription_routes(calls: SubscriptionCalls) -> list[Route]:
    """Return the webhook subscription routes."""
    return calls.routes("/api/v1/subscriptions")
