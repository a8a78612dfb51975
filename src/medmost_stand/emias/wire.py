"""The EMIAS wire format for records, tombstones and errors."""

import random
from datetime import datetime

import orjson
from aiohttp import web

from medmost_stand.clock import moment
from medmost_stand.data.record import Record, joined
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body, Dialect
from medmost_stand.emias.forms import FORMS, VISIT

# EMIAS does not publish its error codes. The SIM_ prefix marks codes that the simulator defines.
CODES: dict[RejectionReason, tuple[int, str]] = {
    RejectionReason.BAD_REQUEST: (400, "SIM_BAD_REQUEST"),
    RejectionReason.BAD_PAGE: (400, "SIM_BAD_PAGE_TOKEN"),
    RejectionReason.INVALID_FIELD: (422, "SIM_INVALID_FIELD"),
    RejectionReason.UNKNOWN_REFERENCE: (422, "SIM_UNKNOWN_REFERENCE"),
    RejectionReason.DUPLICATE: (409, "SIM_DUPLICATE"),
    RejectionReason.SLOT_TAKEN: (409, "SIM_SLOT_TAKEN"),
    RejectionReason.STATUS_BACKWARD: (409, "SIM_STATUS_BACKWARD"),
    RejectionReason.NOT_FOUND: (404, "SIM_NOT_FOUND"),
    RejectionReason.GONE: (410, "SIM_GONE"),
    RejectionReason.VERSION_MISMATCH: (412, "SIM_VERSION_MISMATCH"),
    RejectionReason.VERSION_REQUIRED: (428, "SIM_VERSION_REQUIRED"),
    RejectionReason.KEY_REUSED: (422, "SIM_IDEMPOTENCY_KEY_REUSED"),
    RejectionReason.NOT_ALLOWED: (403, "SIM_ACCESS_DENIED"),
    RejectionReason.CANCEL_NOT_ALLOWED: (409, "SIM_CANCEL_NOT_ALLOWED"),
    RejectionReason.NO_SUCH_ADDRESS: (404, "SIM_NO_SUCH_ADDRESS"),
    RejectionReason.WRONG_METHOD: (405, "SIM_METHOD_NOT_ALLOWED"),
    RejectionReason.TOO_LARGE: (413, "SIM_TOO_LARGE"),
    RejectionReason.TOO_MANY_CALLS: (429, "SIM_TOO_MANY_CALLS"),
    RejectionReason.UNAVAILABLE: (503, "SIM_UNAVAILABLE"),
    RejectionReason.CREDENTIALS_WRONG: (401, "SIM_CREDENTIALS_WRONG"),
    RejectionReason.TOKEN_MISSING: (401, "SIM_TOKEN_MISSING"),
    RejectionReason.TOKEN_INVALID: (401, "SIM_TOKEN_INVALID"),
    RejectionReason.TOKEN_EXPIRED: (401, "SIM_TOKEN_EXPIRED"),
    RejectionReason.TOKEN_FOREIGN: (403, "SIM_TOKEN_FOREIGN"),
    RejectionReason.API_KEY_MISSING: (401, "SIM_API_KEY_MISSING"),
    RejectionReason.API_KEY_UNKNOWN: (401, "SIM_API_KEY_UNKNOWN"),
    RejectionReason.API_KEY_FOREIGN: (403, "SIM_API_KEY_FOREIGN"),
}


def stamp_text(stamp: int) -> str:
    """Format a timestamp as EMIAS does: ISO 8601 with microseconds and the offset +03:00."""
    return moment(stamp).isoformat(timespec="microseconds")


class EmiasDialect(Dialect):
    """JSON with lower camel case keys, ISO 8601 times with an offset, and an integer `version`."""

    def head(self, record: Record) -> bytes:
        head: dict[str, object] = {
            "id": record.id,
            "version": record.version,
            "updatedAt": stamp_text(record.stamp),
        }
        if record.origin is not None:
            head["originId"] = record.origin
        return orjson.dumps(head)[:-1]

    def listed(self, record: Record) -> bytes:
        return self.tombstone(record) if record.deleted else joined(self.head(record), record.body)

    def tombstone(self, record: Record) -> bytes:
        return self.head(record) + b',"deletedAt":"' + stamp_text(record.stamp).encode() + b'"}'

    def exported(self, record: Record) -> bytes:
        return self.listed(record)

    def rejection_status(self, rejection: RequestRejected) -> int:
        return status_of(rejection)

    def rejection_body(self, rejection: RequestRejected) -> Body:
        return {"error": error_object(rejection)}

    def new_id(self) -> str:
        return str(random.randrange(10**11, 10**12))


def error_object(rejection: RequestRejected) -> dict[str, object]:
    """Return the EMIAS error object. Its `description` is the message for users."""
    _, code = CODES[rejection.reason]
    return {
        "code": code,
        "description": rejection.text,
        "type": "BUSINESS" if status_of(rejection) in (409, 410, 412, 422) else "REQUEST",
        "origin": "EMIAS-STAND",
        "field": rejection.field,
    }


def status_of(rejection: RequestRejected) -> int:
    """Return the HTTP status for a rejected request."""
    return rejection.status or CODES[rejection.reason][0]


def error_response(rejection: RequestRejected) -> web.Response:
    """Return the EMIAS error response for a rejected request."""
    headers = dict(rejection.headers)
    status = status_of(rejection)
    if status == 401:
        headers["WWW-Authenticate"] = 'Bearer realm="emias"'
    body = orjson.dumps({"error": error_object(rejection)})
    return web.Response(body=body, status=status, content_type="application/json", headers=headers)


def parse_since(text: str) -> int:
    """Parse `updatedSince` into microseconds since the Unix epoch.

    Raises:
        RequestRejected: INVALID_FIELD if the time is malformed or has no time zone.
    """
    try:
        parsed = datetime.fromisoformat(text)
        if parsed.tzinfo is None:
            raise ValueError("zone")
    except ValueError:
        raise RequestRejected(
            RejectionReason.INVALID_FIELD,
            "updatedSince: нужно время с часовым поясом (знак + кодируется как %2B)",
            "updatedSince",
        ) from None
    return int(parsed.timestamp()) * 1_000_000 + parsed.microsecond


DIALECT = EmiasDialect(
    name="emias",
    forms=FORMS,
    visit=VISIT,
    origin_field="originId",
    version_field="version",
    server_fields=frozenset({"id", "version", "updatedAt", "originId", "deletedAt"}),
    stamp_step=1,
)
