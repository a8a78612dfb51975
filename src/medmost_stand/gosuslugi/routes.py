"""The route table of the exchange API. It registers the handlers and is the source of `/openapi.json`."""

from collections.abc import Iterable

from medmost_stand.gosuslugi.batch import MAX_BATCH_SIZE, GosuslugiBatch
from medmost_stand.gosuslugi.exchange import MAX_PAGE_SIZE, GosuslugiExchange
from medmost_stand.gosuslugi.requests import RequestCalls
from medmost_stand.server.api import Parameter, Route

_SIZE_SCHEMA = {"type": "integer", "minimum": 1, "maximum": MAX_PAGE_SIZE}
_PAGE = (
    Parameter(
        "changedAfter", "query", "Изменённые в эту секунду и позже, московское время ДД.ММ.ГГГГ ЧЧ:ММ:СС"
    ),
    Parameter("page", "query", "Номер страницы с 0", schema={"type": "integer", "minimum": 0}),
    Parameter("size", "query", "Записей на странице", schema=_SIZE_SCHEMA),
    Parameter("origin", "query", "Только записи, созданные с этим внешним идентификатором"),
)
_REQUEST_ID = Parameter("X-Request-Id", "header", "Идентификатор запроса, помнится 24 часа")
_IF_MATCH = Parameter("If-Match", "header", 'Редакция записи, например "17"', required=True)
_OPTIONAL_IF_MATCH = Parameter("If-Match", "header", 'Редакция записи, например "17"')
_RECORD = {"type": "object"}
_INVALID = {400: "Неверный запрос, поле или ссылка"}
_NOT_FOUND = {204: "Нет такой записи"}
_STATUS_ROW = {
    "type": "object",
    "required": ["statusId", "title", "at"],
    "properties": {
        "statusId": {"type": "integer"},
        "title": {"type": "string"},
        "comment": {"type": "string"},
        "at": {"type": "string"},
        "originRowId": {"type": "string"},
    },
}


def exchange_routes(
    exchange: GosuslugiExchange, batch: GosuslugiBatch, requests: RequestCalls, collections: Iterable[str]
) -> list[Route]:
    """Return the exchange API routes for all collections. The API is the simulator's own design."""
    routes: list[Route] = []
    for name in collections:
        routes += (
            _request_routes(requests) if name == "requests" else _collection_routes(name, exchange, batch)
        )
    return routes


def _collection_routes(name: str, exchange: GosuslugiExchange, batch: GosuslugiBatch) -> list[Route]:
    base = f"/api/exchange/v1/{name}"
    record_path = f"/api/exchange/v1/{name}/{{id}}"
    conflict = {409: "Другая редакция или правило не позволяет"}
    created = {201: "Запись", **_INVALID, 409: "Правило не позволяет"}
    changed = {200: "Запись", **_NOT_FOUND, **_INVALID, **conflict}
    replaced = {**changed, 428: "Нет If-Match"}
    listing = {200: "Страница", **_INVALID}
    batch_body = {
        "type": "object",
        "properties": {"operations": {"type": "array", "maxItems": MAX_BATCH_SIZE}},
    }
    return [
        Route("GET", base, exchange.list_records, "Список изменённых", "token", name, _PAGE, None, listing),
        Route("POST", base, exchange.create, "Создание", "token", name, (_REQUEST_ID,), _RECORD, created),
        Route(
            "GET",
            record_path,
            exchange.read,
            "Запись",
            "token",
            name,
            (),
            None,
            {200: "Запись", **_NOT_FOUND},
        ),
        Route(
            "PUT",
            record_path,
            exchange.replace,
            "Замена целиком",
            "token",
            name,
            (_IF_MATCH,),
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
            (_OPTIONAL_IF_MATCH,),
            None,
            changed,
        ),
        Route(
            "POST", base + "/search", exchange.search, "Поиск по ключу", "token", name, (), _RECORD, listing
        ),
        Route(
            "POST",
            base + "/batch",
            batch.run,
            f"До {MAX_BATCH_SIZE} операций",
            "token",
            name,
            (),
            batch_body,
            listing,
        ),
    ]


def _request_routes(requests: RequestCalls) -> list[Route]:
    name = "requests"
    base = "/api/exchange/v1/requests"
    record_path = "/api/exchange/v1/requests/{id}"
    status = {
        200: "Строка заявления",
        **_NOT_FOUND,
        **_INVALID,
        403: "Чужое заявление",
        409: "Другая редакция",
    }
    read = {200: "Строка заявления", **_NOT_FOUND, 403: "Чужое заявление"}
    listing = {200: "Страница", **_INVALID}
    return [
        Route(
            "GET", base, requests.list_records, "Изменённые заявления", "token", name, _PAGE, None, listing
        ),
        Route("GET", record_path, requests.read, "Заявление", "token", name, (), None, read),
        Route(
            "PUT",
            record_path,
            requests.add_status,
            "Новый статус",
            "token",
            name,
            (_OPTIONAL_IF_MATCH,),
            _STATUS_ROW,
            status,
        ),
        Route(
            "POST", base + "/search", requests.search, "Поиск по orderId", "token", name, (), _RECORD, listing
        ),
    ]
