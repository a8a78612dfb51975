"""Order API error codes, and the settings that can be changed at run time with `PUT /stand/orders`."""

from dataclasses import dataclass
from typing import Any

from medmost_stand.data.rejection import RejectionReason, RequestRejected

# The HTTP status and message for each code. The specification lists no statuses, so they are assumed.
CODES: dict[str, tuple[int, str]] = {
    "access_denied_person_permissions": (
        403,
        "Пользователь не дал согласие Вашей системе на выполнение данной операции",
    ),
    "access_denied_personal_data": (
        403,
        "Доступ к файлам запрещен, так как в них имеются персональные данные",
    ),
    "access_denied_service": (403, "Доступ ВИС к запрашиваемой услуге запрещен"),
    "access_denied_system": (403, "Доступ запрещен для системы"),
    "access_denied_user": (403, "Доступ запрещен для данного типа пользователя"),
    "access_denied_user_legal": (403, "Доступ запрещен: организация не является владельцем системы"),
    "bad_delegation": (403, "Нет полномочий на выполнение данной операции"),
    "config_delegation": (403, "Полномочие не существует"),
    "bad_request": (400, "Ошибка в параметрах запроса"),
    "cancel_not_allowed": (409, "Отмена заявления в текущем статусе невозможна"),
    "internal_error": (500, "Внутренняя ошибка"),
    "limitation_exception": (429, "Превышено количество запросов"),
    "not_found": (404, "Объект не найден"),
    "order_access": (403, "У пользователя нет прав для работы с текущим заявлением"),
    "push_denied": (403, "Отправка заявления в текущем статусе невозможна"),
    "service_not_found": (400, "Услуга не найдена"),
}
OUTCOMES = (3, 4, 24)
DEFAULT_RATE_LIMIT = 2_000
RATE_LIMIT_DIVISOR = 30
"""The default requests per minute, and the divisor that gives this API's share of a higher overall limit."""
MAX_DELAY_SECONDS = 3600.0


def order_limit(limit: int) -> int:
    """Return the order API's requests per minute, given the overall Gosuslugi `limit`."""
    return max(DEFAULT_RATE_LIMIT, limit // RATE_LIMIT_DIVISOR)


@dataclass(slots=True)
class OrderSettings:
    """The adjustable behavior of the order API.

    `delay` is the number of seconds between two processing steps. `outcome` is the final status of orders
    for other departments.

    `calls_a_minute` and `per_service` (applications per user and service in ten minutes) default to the
    documented limits. So do `chunk_least` (the minimum chunk size in bytes) and `chunk_seconds` (the
    timeout of a chunked upload). `trouble` is the error code with which the next `trouble_count` requests
    fail.
    """

    delay: float = 0.0
    outcome: int = 3
    calls_a_minute: int = DEFAULT_RATE_LIMIT
    per_service: int = 20
    chunk_least: int = 5_000_000
    chunk_seconds: float = 300.0
    trouble: str | None = None
    trouble_count: int = 0

    def raise_injected_error(self) -> None:
        """Raise the configured `RequestRejected`, if any, and decrement `trouble_count`."""
        if self.trouble is not None and self.trouble_count > 0:
            self.trouble_count -= 1
            raise order_error(self.trouble)

    def change(self, body: dict[str, Any]) -> None:
        """Apply the settings in `body`.

        Raises:
            RequestRejected: BAD_REQUEST if a name or value is invalid. No setting is changed in that case.
        """
        minimums = {"calls_a_minute": 1, "per_service": 1, "chunk_least": 1, "trouble_count": 0}
        for name, value in body.items():
            is_number = not isinstance(value, bool) and isinstance(value, int | float)
            valid = {
                **{
                    setting: is_number and isinstance(value, int) and value >= minimum
                    for setting, minimum in minimums.items()
                },
                "delay": is_number and 0 <= value <= MAX_DELAY_SECONDS,
                "chunk_seconds": is_number and 0 < value <= MAX_DELAY_SECONDS,
                "outcome": is_number and value in OUTCOMES,
                "trouble": value is None or (isinstance(value, str) and value in CODES),
            }
            if name not in valid:
                raise RequestRejected(
                    RejectionReason.BAD_REQUEST, f"Есть переключатели: {', '.join(sorted(valid))}", name
                )
            if not valid[name]:
                raise RequestRejected(
                    RejectionReason.BAD_REQUEST, f"Переключатель «{name}»: неверное значение", name
                )
        for name, value in body.items():
            setattr(self, name, value)
        if "trouble" in body and "trouble_count" not in body:
            self.trouble_count = 1


def order_error(code: str, text: str | None = None, field: str | None = None) -> RequestRejected:
    """Return the error for one of `CODES`, with its documented message unless `text` overrides it."""
    status, default_message = CODES[code]
    headers = {"Retry-After": "60"} if status == 429 else None
    return RequestRejected(
        RejectionReason.NOT_ALLOWED, text or default_message, field, status=status, headers=headers, code=code
    )
