"""Business rules for the portal's orders: submission, cancellation and status history."""

import re
from collections.abc import Callable
from datetime import datetime
from typing import Any

from medmost_stand.clock import MOSCOW, OffsetClock
from medmost_stand.data.effects import Actor
from medmost_stand.data.record import Record
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.gosuslugi.orders.services import DEPARTMENT, DEPARTMENT_NAME
from medmost_stand.gosuslugi.wire import policy_of

FINAL = frozenset({3, 4, 5, 10, 22, 24})  # Terminal statuses.
CANCELLABLE = frozenset({17, 21, 2})
SUBMITTED = (  # The recorded sequence, which takes the real portal a few seconds.
    (0, "Черновик заявления"),
    (17, "Зарегистрировано на портале"),
    (21, "Заявление отправлено в ведомство"),
    (2, "Заявление получено ведомством"),
)
_RESUBMIT_STATUSES = frozenset({17})  # An order that failed to send can be submitted again.
_CANCELED = (4, "Отменено заявителем")
_RUSSIAN_TIME = re.compile(r"(\d\d)\.(\d\d)\.(\d{4}) (\d\d):(\d\d)(?::(\d\d))?")


def order_time(at: datetime) -> str:
    """Format a time as in order details: with milliseconds, and `+0300` without a colon."""
    at = at.astimezone(MOSCOW)
    return at.strftime("%Y-%m-%dT%H:%M:%S.") + f"{at.microsecond // 1000:03d}+0300"


def parse_time(value: object) -> datetime:
    """Parse the time of a status row: Moscow time as `DD.MM.YYYY HH:MM[:SS]`, or ISO 8601 with an offset.

    Raises:
        RequestRejected: INVALID_FIELD if the value has any other format.
    """
    try:
        match = _RUSSIAN_TIME.fullmatch(value) if isinstance(value, str) else None
        if match is not None:
            day, month, year, hour, minute, second = (int(part or 0) for part in match.groups())
            return datetime(year, month, day, hour, minute, second, tzinfo=MOSCOW)
        timestamp = datetime.fromisoformat(str(value))
        if timestamp.tzinfo is None:
            raise ValueError("zone")
    except ValueError:
        text = "Поле «at»: нужно московское время ДД.ММ.ГГГГ ЧЧ:ММ или ISO со смещением"
        raise RequestRejected(RejectionReason.INVALID_FIELD, text, "at") from None
    return timestamp


class Orders:
    """Operations on the portal's orders, which are stored in the `requests` collection."""

    def __init__(self, system: System, clock: OffsetClock) -> None:
        self._system = system
        self._clock = clock
        self.owner_of: Callable[[str], int | None] = lambda _: None  # Maps a policy number to an OID.

    def submit(self, body: Body, actor: Actor) -> Record:
        """Create an order from a complete `order` object, or from `serviceCode` and `policyNumber`."""
        order_id = self.next_id()
        submitted = body.get("order")
        order = dict(submitted) if isinstance(submitted, dict) else {}
        if policy_of(order) is None:
            self._check_submission(body)
            order["orderAttributes"] = [{"name": "policyNumber", "value": body["policyNumber"]}]
            if body.get("comment"):
                order["orderAttributes"].append({"name": "comment", "value": body["comment"]})
        code = str(order.get("eserviceId") or body.get("serviceCode"))
        name = str(order.get("serviceName") or body.get("serviceName") or "Услуга " + code)
        now = self._clock.now()
        rows = _first_rows(order_id, order.get("statuses"), now)
        order |= {"id": order_id, "orderType": "ORDER", "eserviceId": code, "serviceName": name}
        order |= {"orderDate": order_time(now), "requestDate": order_time(now), "statuses": rows}
        owner = self.owner_of(policy_of(order) or "")
        if owner is not None:
            order |= {"ownerId": owner, "userId": owner}
        order.setdefault("serviceTargetId", "-" + code)
        order.setdefault("stateOrgCode", DEPARTMENT)
        order.setdefault("stateStructureName", DEPARTMENT_NAME)
        order.setdefault("orderAttachmentFiles", [])
        order.setdefault("orderResponseFiles", [])
        _update_current_status(order)
        return self._system.create("requests", {"order": order}, actor, str(order_id))

    def new_draft(self, order: Body, actor: Actor) -> Record:
        """Create a draft with its first status row.

        Only the applicant can access it until it is submitted.
        """
        order_id = order["id"]
        order["statuses"] = [
            _with_recorded_fields(_row(order_id, order_id * 10, *SUBMITTED[0], self._clock.now()))
        ]
        _update_current_status(order)
        return self._system.create("requests", {"order": order}, actor, str(order_id))

    def advance(
        self, record_id: str, status_id: int, title: str, comment: str, actor: Actor
    ) -> Record | None:
        """Append a status row on behalf of the portal. Return None if the order was closed or deleted."""
        record = self._system.collections["requests"].records.get(record_id)
        if record is None or record.deleted:
            return None
        order = record.fields()["order"]
        rows = order["statuses"]
        if order["orderStatusId"] in FINAL and status_id not in _RESUBMIT_STATUSES:
            return None
        rows.append(_row(order["id"], _next_row_id(order["id"], rows), status_id, title, self._clock.now()))
        extra_fields = {"comment": comment, "hasResult": "Y" if order.get("orderResponseFiles") else "N"}
        rows[-1] = _with_recorded_fields(rows[-1]) | extra_fields | {"sender": order["stateStructureName"]}
        _update_current_status(order)
        return self._system.put_unchecked("requests", record_id, {"order": order}, actor)

    def add_status(self, record_id: str, body: Body, expected: int | None, actor: Actor) -> Record:
        """Append a status row on behalf of the department. A repeated `originRowId` has no effect."""
        record = self._system.get("requests", record_id)
        if record.deleted:
            raise RequestRejected(RejectionReason.GONE, "Заявление удалено")
        status_id, title, origin = _parse_status(body)
        order = record.fields()["order"]
        rows: list[Body] = order.setdefault("statuses", [])
        if origin is not None and any(row.get("originRowId") == origin for row in rows):
            return record
        if expected is not None and expected != record.version:
            text = f"Заявление изменилось: сейчас редакция {record.version}, в запросе {expected}"
            raise RequestRejected(
                RejectionReason.VERSION_MISMATCH, text, headers={"ETag": f'"{record.version}"'}
            )
        row = _row(order["id"], _next_row_id(order["id"], rows), status_id, title, parse_time(body.get("at")))
        row |= {"comment": body.get("comment") or "", "sender": body.get("sender") or DEPARTMENT_NAME}
        if origin is not None:
            row["originRowId"] = origin
        rows.append(row)
        _update_current_status(order)
        return self._system.put_unchecked("requests", record_id, {"order": order}, actor)

    def cancel(self, record_id: str, actor: Actor) -> Record:
        """Cancel an order on behalf of the applicant, if its current status allows that."""
        record = self._system.get("requests", record_id)
        order = record.fields()["order"]
        if record.deleted or not order["currentStatusHistory"].get("cancelAllowed"):
            raise RequestRejected(
                RejectionReason.CANCEL_NOT_ALLOWED, "Отмена заявления в текущем статусе невозможна"
            )
        status, title = _CANCELED
        rows = order["statuses"]
        rows.append(_row(order["id"], _next_row_id(order["id"], rows), status, title, self._clock.now()))
        _update_current_status(order)
        return self._system.put_unchecked("requests", record_id, {"order": order}, actor)

    def apply_action(self, record_id: str, body: Body, expected: int | None, actor: Actor) -> Record:
        """Apply a user's action on the portal to an order.

        `body` is a status row, `{"cancel": true}`, or `{"order": …}` with changed details.
        """
        if body.get("cancel") is True:
            return self.cancel(record_id, actor)
        details = body.get("order")
        if not isinstance(details, dict):
            return self.add_status(record_id, body, expected, actor)
        order = self._system.get("requests", record_id).fields()["order"] | details | {"id": int(record_id)}
        _update_current_status(order)
        return self._system.put_unchecked("requests", record_id, {"order": order}, actor)

    def _check_submission(self, body: Body) -> None:
        number = body.get("policyNumber")
        if not body.get("serviceCode"):
            raise RequestRejected(
                RejectionReason.INVALID_FIELD, "Не заполнено обязательное поле «serviceCode»", "serviceCode"
            )
        if not isinstance(number, str) or not self._system.collections["policies"].named(number):
            text = "Поле «policyNumber»: такого полиса в системе нет"
            raise RequestRejected(RejectionReason.UNKNOWN_REFERENCE, text, "policyNumber")

    def next_id(self) -> int:
        """Return the next unused order ID."""
        ids = (
            int(record_id)
            for record_id in self._system.collections["requests"].records
            if record_id.isdigit()
        )
        return max(ids, default=1_000_000_000) + 1


def _parse_status(body: Body) -> tuple[int, str, str | None]:
    status_id = body.get("statusId")
    title = body.get("title")
    origin = body.get("originRowId")
    if isinstance(status_id, bool) or not isinstance(status_id, int) or not 0 <= status_id < 1000:
        raise RequestRejected(
            RejectionReason.INVALID_FIELD, "Поле «statusId»: нужен номер статуса", "statusId"
        )
    if not isinstance(title, str) or not title.strip():
        raise RequestRejected(
            RejectionReason.INVALID_FIELD, "Не заполнено обязательное поле «title»", "title"
        )
    return status_id, title, None if origin is None else str(origin)


def _first_rows(order_id: int, statuses: object, now: datetime) -> list[Body]:
    if isinstance(statuses, list) and statuses:
        return [
            dict(row) | {"id": order_id * 10 + index, "orderId": order_id}
            for index, row in enumerate(statuses)
        ]
    return [_row(order_id, order_id * 10 + index, *status, now) for index, status in enumerate(SUBMITTED)]


def _next_row_id(order_id: int, rows: list[Body]) -> int:
    return max((int(row["id"]) for row in rows), default=order_id * 10 - 1) + 1


def _row(order_id: int, row_id: int, status_id: int, title: str, at: datetime) -> dict[str, Any]:
    return {
        "id": row_id,
        "orderId": order_id,
        "statusId": status_id,
        "title": title,
        "date": order_time(at),
        "finalStatus": status_id in FINAL,
        "hasResult": "N",
        "cancelAllowed": status_id in CANCELLABLE,
        "unreadEvent": False,
        "sender": "ЕПГУ",
        "comment": "",
    }


def _with_recorded_fields(row: Body) -> Body:
    """Add the undocumented fields that status rows have in the responses recorded in 2023."""
    allowed = dict.fromkeys(("deliveryCancelAllowed", "sendMessageAllowed", "editAllowed"), False)
    color = "edit" if row["statusId"] == 0 else "in_progress"
    return row | allowed | {"statusColorCode": color, "unreadEvent": True}


def _update_current_status(order: Body) -> None:
    """Copy the latest status row to the order's current status. Rows are compared by time, not by ID."""
    rows = order["statuses"]
    last = rows[max(range(len(rows)), key=lambda index: (str(rows[index]["date"]), index))]
    order |= {
        "orderStatusId": last["statusId"],
        "orderStatusName": last["title"],
        "currentStatusHistoryId": last["id"],
        "currentStatusHistory": last,
        "updated": last["date"],
        "closed": last["finalStatus"],
        "hasResult": order.get("hasResult", False),
    }
