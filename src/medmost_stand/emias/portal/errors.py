"""Portal errors. EMIAS does not publish its error codes, so those with the SIM_ prefix are invented."""

from typing import Any

import orjson
from aiohttp import web

from medmost_stand.data.rejection import RequestRejected
from medmost_stand.emias.wire import CODES
from medmost_stand.server.api import json_response

FUTURE_PERIOD = "SA_REFERRAL_FOR_FUTURE"  # a real error code: the period must start today
PATIENT_NOT_FOUND = "SIM_PATIENT_NOT_FOUND"
REFERRAL_REQUIRED = "SIM_REFERRAL_REQUIRED"
ALREADY_BOOKED = "SIM_ALREADY_BOOKED"
SHIFT_NOT_ALLOWED = "SIM_SHIFT_NOT_ALLOWED"
NOT_FOUND = "SIM_NOT_FOUND"
INVALID = "SIM_INVALID_FIELD"
POLICY_FOREIGN = "SIM_POLICY_FOREIGN"
TOKEN_EXPIRED = "SIM_TOKEN_EXPIRED"  # noqa: S105  # an error code, not a secret


ERROR: dict[str, Any] = {
    "type": "object",
    "required": ["error"],
    "properties": {
        "error": {
            "type": "object",
            "required": ["code", "description", "type", "origin"],
            "properties": {name: {"type": "string"} for name in ("code", "description", "type", "origin")},
        }
    },
}
"""The OpenAPI schema of a portal error. Unlike an exchange API error, it has no `field`."""

RECORD_ERROR: dict[str, Any] = {
    "type": "object",
    "required": ["code", "title", "message", "payload"],
    "properties": {"code": {"type": "string"}, "message": {"type": "string"}},
}
"""The OpenAPI schema of an lk.emias.mos.ru error."""


class PortalError(Exception):
    """A request that the portal rejects. `text` is a Russian message for the user."""

    def __init__(self, code: str, text: str, status: int = 400) -> None:
        super().__init__(text)
        self.code = code
        self.text = text
        self.status = status


def from_rejection(rejection: RequestRejected) -> PortalError:
    """Convert an EMIAS validation error to a portal error."""
    return PortalError(CODES[rejection.reason][1], rejection.text)


def error_response(error: PortalError) -> web.Response:
    """Return an error response in the emias.info format."""
    details = {"code": error.code, "description": error.text, "type": "BUSINESS", "origin": "EMIAS-STAND"}
    return json_response(orjson.dumps({"error": details}), error.status)


def record_error_response(error: PortalError) -> web.Response:
    """Return an error response in the lk.emias.mos.ru format."""
    code = {INVALID: "ValidationError"}.get(error.code, error.code)
    body = {"code": code, "title": None, "message": error.text, "payload": None}
    return json_response(orjson.dumps(body), error.status)
