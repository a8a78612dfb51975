"""The API for an organization's government mail (Госпочта, «API ГЭПС»).

A client starts a search, polls for the results, and then fetches messages and attachments. The URLs, fields
and limits follow the specification as one public client implements it. The messages are synthetic.
"""

import uuid
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta
from random import Random
from typing import Any, Literal
from urllib.parse import quote

import orjson
from aiohttp import web

from medmost_stand.clock import MOSCOW, OffsetClock
from medmost_stand.data.storage import Storage
from medmost_stand.gosuslugi.orders.access import OrderAccess
from medmost_stand.gosuslugi.orders.settings import OrderSettings, order_error
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call

MAX_PERIOD = timedelta(days=1)
MAX_AGE = timedelta(days=30)
TASK_LIFETIME = timedelta(days=7)
# Per client and day.
MAX_SEARCHES = 5
MAX_RESULT_REQUESTS = 15
MAX_PAGE_SIZE = 1000
FILTERS = ("ANY", "READ", "UNREAD")
_READ_PREFIX = "geps-read:"
_UUID_NAMESPACE = uuid.UUID("6c3f1a52-0d0b-4f5e-9a53-7b1f0f6f2f10")  # For message, thread and attachment IDs.
_LETTERS = (
    ("Социальный фонд России", "Запрос сведений о листках нетрудоспособности"),
    ("Федеральная налоговая служба", "Уведомление о сроке сдачи отчётности"),
    ("Росздравнадзор", "Информационное письмо о медицинском изделии"),
    ("Территориальный фонд ОМС", "Извещение о результатах контроля"),
)
JsonObject = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Letter:
    """A mail message. It is generated deterministically, so every request returns the same content."""

    thread: str
    name: str
    sender: str
    subject: str
    at: datetime
    file: str | None

    @property
    def text(self) -> str:
        return f"{self.subject} от {self.at:%d.%m.%Y}. Письмо выдумано стендом."


@dataclass(frozen=True, slots=True)
class SearchTask:
    """A search that a system has started."""

    client: str
    first: datetime
    last: datetime
    status: str
    at: datetime


class Geps:
    """Handlers through which a system reads its organization's mail. Fetching a message marks it as read."""

    def __init__(
        self, access: OrderAccess, settings: OrderSettings, storage: Storage, clock: OffsetClock
    ) -> None:
        self._access = access
        self._settings = settings
        self._storage = storage
        self._clock = clock
        self._tasks: dict[str, SearchTask] = {}
        self._request_counts: Counter[tuple[str, str, date]] = Counter()
        rows = storage.read("SELECT name FROM meta WHERE name GLOB ?", (_READ_PREFIX + "*",))
        self._read = {str(name).removeprefix(_READ_PREFIX) for (name,) in rows}

    async def search(self, call: Call) -> web.Response:
        """Start a search over at most one day within the last 30 days, and return `{"searchTaskUuid"}`."""
        client = self._authorize(call)
        body = await call.json()
        now = self._clock.now()
        first, last = (
            _parse_time(body.get(task_id), task_id) for task_id in ("startDateTime", "endDateTime")
        )
        status = body.get("statusFilter") or "ANY"
        if status not in FILTERS:
            raise order_error("bad_request", f"statusFilter: {', '.join(FILTERS)}", "statusFilter")
        if (
            not first < last <= now + timedelta(minutes=1)
            or last - first > MAX_PERIOD
            or now - first > MAX_AGE
        ):
            raise order_error(
                "bad_request", "Период: не больше суток, не раньше 30 дней назад и не в будущем"
            )
        self._count("search", client, MAX_SEARCHES)
        name = str(uuid.uuid4())
        self._tasks = {
            existing_id: task for existing_id, task in self._tasks.items() if now - task.at < TASK_LIFETIME
        }
        self._tasks[name] = SearchTask(client, first, last, status, now)
        return _json({"searchTaskUuid": name})

    async def search_results(self, call: Call) -> web.Response:
        """Return the status of a search, and its results if it has completed.

        The status is SEARCH for `delay` seconds, PROCESSING for another `delay` seconds, and then
        COMPLETED.
        """
        client = self._authorize(call)
        query = call.request.query
        task = self._tasks.get(call.request.match_info["task"])
        if task is None or task.client != client or self._clock.now() - task.at >= TASK_LIFETIME:
            raise order_error("not_found", "Такого запроса нет или его срок истёк")
        numbers = [query.get("offset", "0"), query.get("limit", str(MAX_PAGE_SIZE))]
        if not all(number.isascii() and number.isdigit() and len(number) < 10 for number in numbers):
            raise order_error("bad_request", "offset и limit: нужны числа", "offset")
        offset = int(numbers[0])
        limit = int(numbers[1])
        if not 1 <= limit <= MAX_PAGE_SIZE:
            raise order_error("bad_request", f"limit: от 1 до {MAX_PAGE_SIZE}", "limit")
        self._count("result", client, MAX_RESULT_REQUESTS)
        state = self._state_of(task)
        letters = list(self._letters_of(task)) if state == "COMPLETED" else []
        summaries = [self._summary(letter) for letter in letters[offset : offset + limit]]
        page = {"offset": offset, "limit": limit, "total": len(letters)}
        return _json({"searchTaskStatus": state, "messageList": summaries, **page})

    async def letter(self, call: Call) -> web.Response:
        """Return a message with its text, attachments and delivery history, and mark it as read."""
        letter = self._letter(call)
        if letter.thread != call.request.match_info["thread"]:
            raise order_error("not_found", "Такого уведомления нет")
        if letter.name not in self._read:
            self._read.add(letter.name)
            self._storage.put_meta(_READ_PREFIX + letter.name, b"1")
            await self._storage.committed()
        created = letter.at.isoformat(timespec="milliseconds")
        delivered = {
            "mnemonic": "DELIVERED",
            "description": "Доставлено",
            "originatorUserName": letter.sender,
        }
        return _json(
            {
                "threadUuid": letter.thread,
                "messageUuid": letter.name,
                "text": f"<p>{letter.text}</p>",
                "isRead": True,
                "createDate": created,
                "params": {"feed_title": letter.sender, "feed_subtitle": letter.subject},
                "attachmentList": _attachments(letter),
                "statusList": [delivered | {"createDate": created}],
            }
        )

    async def file(self, call: Call) -> web.Response:
        """Return an attachment.

        A request for its signature returns 404, because simulated mail is unsigned.
        """
        letter = self._letter(call)
        parts = call.request.match_info
        if (
            letter.file is None
            or parts["attachment"] != _stable_id(letter.name, "file")
            or parts["kind"] != "file"
        ):
            raise order_error("not_found", "Такого вложения нет")
        disposition = f"attachment; filename*=UTF-8''{quote(letter.file)}"
        headers = {"Content-Disposition": disposition}
        return web.Response(
            body=letter.text.encode(), content_type="text/plain", charset="utf-8", headers=headers
        )

    def _authorize(self, call: Call) -> str:
        """Return the calling system's ID. A citizen's token is rejected."""
        claims = self._access.claims(call)
        if claims.subject is not None:
            raise order_error("access_denied_user")
        return claims.client

    def _count(self, operation: str, client: str, limit: int) -> None:
        today = self._clock.now().date()
        if self._request_counts[operation, client, today] >= limit:
            raise order_error("limitation_exception", f"Не больше {limit} таких запросов в сутки")
        self._request_counts[operation, client, today] += 1

    def _state_of(self, task: SearchTask) -> Literal["SEARCH", "PROCESSING", "COMPLETED"]:
        waited = (self._clock.now() - task.at).total_seconds()
        if waited < self._settings.delay:
            return "SEARCH"
        return "PROCESSING" if waited < 2 * self._settings.delay else "COMPLETED"

    def _letters_of(self, task: SearchTask) -> Iterator[Letter]:
        for day in sorted({task.first.astimezone(MOSCOW).date(), task.last.astimezone(MOSCOW).date()}):
            for letter in letters(task.client, day):
                read_status = "READ" if letter.name in self._read else "UNREAD"
                if task.first <= letter.at < task.last and task.status in ("ANY", read_status):
                    yield letter

    def _letter(self, call: Call) -> Letter:
        client = self._authorize(call)
        now = self._clock.now()
        for days_ago in range(MAX_AGE.days + TASK_LIFETIME.days + 1):
            for letter in letters(client, now.date() - timedelta(days=days_ago)):
                if letter.name == call.request.match_info["message"] and letter.at <= now:
                    return letter
        raise order_error("not_found", "Такого уведомления нет")

    def _summary(self, letter: Letter) -> JsonObject:
        return {
            "threadUuid": letter.thread,
            "messageUuid": letter.name,
            "feedTitle": letter.sender,
            "feedSubtitle": letter.subject,
            "isRead": letter.name in self._read,
            "createDate": letter.at.isoformat(timespec="milliseconds"),
        }


def letters(client: str, day: date) -> list[Letter]:
    """Generate a system's messages for a day. There are always one to three, and the first is at 09:00."""
    rng = Random(f"geps/{client}/{day}")
    messages = []
    for number in range(rng.randint(1, 3)):
        sender, subject = rng.choice(_LETTERS)
        name = _stable_id(client, f"{day}/{number}")
        at = datetime.combine(day, time(9 + 3 * number, number and rng.randrange(60)), MOSCOW)
        file = "Приложение.txt" if rng.random() < 0.5 else None
        messages.append(Letter(_stable_id(name, "thread"), name, sender, subject, at, file))
    return messages


def _stable_id(*parts: str) -> str:
    return str(uuid.uuid5(_UUID_NAMESPACE, "/".join(parts)))


def _attachments(letter: Letter) -> list[JsonObject]:
    if letter.file is None:
        return []
    row = {
        "messageUuid": letter.name,
        "attachmentUuid": _stable_id(letter.name, "file"),
        "fileName": letter.file,
    }
    state = {"signed": False, "statusMnemonic": "READY", "statusDescription": "Готово"}
    return [row | {"mimeType": "text/plain", "fileSize": len(letter.text.encode())} | state]


def _parse_time(text: object, field: str) -> datetime:
    try:
        parsed = datetime.fromisoformat(str(text))
    except ValueError:
        parsed = None
    if parsed is None or parsed.tzinfo is None:
        raise order_error("bad_request", f"{field}: нужно время ISO с зоной", field)
    return parsed


def _json(body: JsonObject) -> web.Response:
    return json_response(orjson.dumps(body))
