"""Routes of the admin API under /stand/, which are the same for both systems."""

from medmost_stand.server.admin import Admin
from medmost_stand.server.api import Parameter, Route

_RECORD = {"type": "object"}
_ACTION_RESPONSES = {
    200: "Готово",
    201: "Создано",
    204: "Такой записи нет",
    400: "Неверный запрос",
    404: "Такой записи нет",
    405: "Так нельзя",
    409: "Правило системы не позволяет",
    410: "Запись удалена",
    412: "Другая версия",
    422: "Неверное поле или ссылка",
}
_CONNECTED = {
    "type": "object",
    "required": ["policies"],
    "properties": {"policies": {"type": "array", "items": {"type": "string"}}},
}
_AFTER = Parameter("after", "query", "Номер последнего известного действия", schema={"type": "integer"})


def admin_routes(admin: Admin) -> list[Route]:
    """Return all routes of the admin API."""
    routes = [
        Route(
            "GET",
            "/stand/effects",
            admin.effects,
            "Принятые записи",
            "loopback",
            parameters=(_AFTER,),
            answers={200: "Строки NDJSON", 400: "Неверный номер"},
        ),
        Route("GET", "/stand/people", admin.people, "Тестовые граждане", "loopback"),
        Route("GET", "/stand/planted", admin.planted, "Сгенерированные расхождения", "loopback"),
        Route("GET", "/stand/life", admin.get_life, "Жизнь", "loopback"),
        Route("PUT", "/stand/life", admin.set_life, "Темп жизни", "loopback", body=_RECORD),
        Route(
            "PUT",
            "/stand/connected",
            admin.set_connected,
            "Кому подключён ЕМИАС",
            "loopback",
            body=_CONNECTED,
            answers={200: "Готово", 400: "Нужен список номеров"},
        ),
        Route("GET", "/stand/faults", admin.get_faults, "Сбои", "loopback"),
        Route("PUT", "/stand/faults", admin.put_faults, "Задать сбои", "loopback", body=_RECORD),
        Route("DELETE", "/stand/faults", admin.delete_faults, "Убрать сбои", "loopback"),
        Route("POST", "/stand/reset", admin.reset, "Новый мир", "loopback", body=_RECORD),
        Route("POST", "/stand/clock", admin.set_clock, "Сдвиг часов", "loopback", body=_RECORD),
        Route("GET", "/stand/tokens", admin.get_tokens, "Время выдачи токенов", "loopback"),
        Route("PUT", "/stand/tokens", admin.put_tokens, "Срок действия токенов", "loopback", body=_RECORD),
        Route("POST", "/stand/tokens", admin.create_token, "Тестовый токен", "loopback", body=_RECORD),
        Route("GET", "/stand/calls", admin.calls, "Счётчики обращений", "loopback"),
    ]
    for name in admin.collections:
        routes += _collection_routes(name, admin)
    move = "/stand/act/visits/{id}:move"
    routes.append(
        Route(
            "POST",
            move,
            admin.act,
            "Перенос записи",
            "loopback",
            "visits",
            body=_RECORD,
            answers=_ACTION_RESPONSES,
        )
    )
    return routes


def _collection_routes(name: str, admin: Admin) -> list[Route]:
    collection_path = f"/stand/act/{name}"
    record_path = f"/stand/act/{name}/{{id}}"
    return [
        Route("GET", f"/stand/export/{name}", admin.export, "Выгрузка", "loopback", name),
        Route(
            "POST",
            collection_path,
            admin.act,
            "Создание от имени пользователя",
            "loopback",
            name,
            body=_RECORD,
            answers=_ACTION_RESPONSES,
        ),
        Route(
            "PUT",
            record_path,
            admin.act,
            "Изменение от имени пользователя",
            "loopback",
            name,
            body=_RECORD,
            answers=_ACTION_RESPONSES,
        ),
        Route(
            "DELETE",
            record_path,
            admin.act,
            "Удаление от имени пользователя",
            "loopback",
            name,
            answers=_ACTION_RESPONSES,
        ),
    ]
