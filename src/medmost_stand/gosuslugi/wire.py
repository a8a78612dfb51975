"""The Gosuslugi wire format for errors and for exchange API records (the simulator's own design)."""

import uuid
from datetime import datetime
from typing import Any

import orjson
from aiohttp import web

from medmost_stand.clock import MOSCOW, moment
from medmost_stand.data.record import Record, joined
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body, Dialect
from medmost_stand.gosuslugi.forms import FORMS, VISIT

CODES: dict[RejectionReason, tuple[int, str]] = {
    RejectionReason.BAD_REQUEST: (400, "bad_request"),
    RejectionReason.BAD_PAGE: (400, "bad_request"),
    RejectionReason.INVALID_FIELD: (400, "invalid_field"),
    RejectionReason.UNKNOWN_REFERENCE: (400, "unknown_reference"),
    RejectionReason.DUPLICATE: (409, "duplicate"),
    RejectionReason.SLOT_TAKEN: (409, "slot_taken"),
    RejectionReason.STATUS_BACKWARD: (409, "status_backward"),
    RejectionReason.NOT_FOUND: (204, "not_found"),
    RejectionReason.GONE: (409, "deleted"),
    RejectionReason.VERSION_MISMATCH: (409, "version_mismatch"),
    RejectionReason.VERSION_REQUIRED: (428, "version_required"),
    RejectionReason.KEY_REUSED: (400, "request_id_reused"),
    RejectionReason.NOT_ALLOWED: (403, "order_access"),
    RejectionReason.CANCEL_NOT_ALLOWED: (409, "cancel_not_allowed"),
    RejectionReason.NO_SUCH_ADDRESS: (404, "not_found"),
    RejectionReason.WRONG_METHOD: (405, "method_not_allowed"),
    RejectionReason.TOO_LARGE: (413, "bad_request"),
    RejectionReason.TOO_MANY_CALLS: (429, "limitation_exception"),
    RejectionReason.UNAVAILABLE: (503, "internal_error"),
    RejectionReason.CREDENTIALS_WRONG: (401, "ESIA-008010"),
    RejectionReason.TOKEN_MISSING: (401, "ESIA-005011"),
    RejectionReason.TOKEN_INVALID: (401, "ESIA-005011"),
    RejectionReason.TOKEN_EXPIRED: (401, "ESIA-005013"),
    RejectionReason.TOKEN_FOREIGN: (403, "access_denied_system"),
    RejectionReason.API_KEY_MISSING: (401, "ESIA-008010"),
    RejectionReason.API_KEY_UNKNOWN: (401, "ESIA-008010"),
    RejectionReason.API_KEY_FOREIGN: (403, "access_denied_system"),
}


def format_timestamp(stamp: int) -> str:
    """Format a timestamp for the exchange API: Moscow time with a resolution of one second."""
    return moment(stamp).strftime("%d.%m.%Y %H:%M:%S")


def policy_of(order: Body) -> str | None:
    """Return the policy number in an order's attributes, or None. The attribute is a simulator extension."""
    for attribute in order.get("orderAttributes") or ():
        if attribute.get("name") == "policyNumber":
            return str(attribute.get("value"))
    return None


class GosuslugiDialect(Dialect):
    """Serialization with Russian field names and formats.

    «редакция» is the version, and «изменено» is the modification time with a resolution of one second.
    """

    def head(self, record: Record) -> bytes:
        head: dict[str, Any] = {
            "id": record.id,
            "редакция": record.version,
            "изменено": format_timestamp(record.stamp),
        }
        if record.origin is not None:
            head["внешнийИд"] = record.origin
        return orjson.dumps(head)[:-1]

    def listed(self, record: Record) -> bytes:
        if record.deleted:
            return self.tombstone(record)
        if record.collection == "requests":
            order = record.fields()["order"]
            summary = {"orderId": order.get("id"), "Номер полиса": policy_of(order)}
            return joined(self.head(record), orjson.dumps(summary))
        return joined(self.head(record), record.body)

    def tombstone(self, record: Record) -> bytes:
        return self.head(record) + ',"удалено":"'.encode() + format_timestamp(record.stamp).encode() + b'"}'

    def exported(self, record: Record) -> bytes:
        if record.collection == "requests" and not record.deleted:
            return joined(self.listed(record)[:-1], record.body)
        return self.listed(record)

    def rejection_status(self, rejection: RequestRejected) -> int:
        return status_of(rejection)

    def rejection_body(self, rejection: RequestRejected) -> Body:
        return error_object(rejection)

    def new_id(self) -> str:
        return str(uuid.uuid4())


def status_of(rejection: RequestRejected) -> int:
    """Return the HTTP status for an error. 204 means that the record does not exist."""
    return rejection.status or CODES[rejection.reason][0]


def error_object(rejection: RequestRejected) -> dict[str, object]:
    """Return the portal's error body: a code and a Russian message that names the field."""
    return {"code": rejection.code or CODES[rejection.reason][1], "message": rejection.text}


def error_response(rejection: RequestRejected) -> web.Response:
    """Build the portal's HTTP response for an error."""
    status = status_of(rejection)
    if status == 204:
        return web.Response(status=204)
    body = orjson.dumps(error_object(rejection))
    headers = rejection.headers
    return web.Response(body=body, status=status, content_type="application/json", headers=headers)


def parse_since(text: str) -> int:
    """Convert `changedAfter` from Moscow time to Unix microseconds, or reject it with BAD_REQUEST."""
    for time_format in ("%d.%m.%Y %H:%M:%S", "%d.%m.%Y %H:%M"):
        try:
            timestamp = datetime.strptime(text, time_format).replace(tzinfo=MOSCOW)
        except ValueError:
            continue
        return int(timestamp.timestamp()) * 1_000_000
    raise RequestRejected(
        RejectionReason.BAD_REQUEST,
        "changedAfter: нужно московское время ДД.ММ.ГГГГ ЧЧ:ММ:СС",
        "changedAfter",
    )


DIALECT = GosuslugiDialect(
    name="gosuslugi",
    forms=FORMS,
    visit=VISIT,
    origin_field="внешнийИд",
    version_field="редакция",
    server_fields=frozenset({"id", "редакция", "изменено", "внешнийИд", "удалено"}),
    stamp_step=1_000_000,
)
