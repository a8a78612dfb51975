"""Error responses of the JSON API and their OpenAPI descriptions.

In all API responses, times are Unix timestamps or ISO 8601 strings. Record values are included only for roles
that may view them, and record keys are masked for all users.
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec
from litestar.openapi import ResponseSpec

from medmost.domain.errors import MedmostError, NotFound, Transient, Unusable
from medmost.operations.base import Request


class ProblemDetails(msgspec.Struct, kw_only=True):
    """An RFC 9457 error response, extended with a stable error `code`."""

    type: str
    title: str
    status: int
    code: str
    detail: str
    reasons: list[Any] | None = None


PROBLEM_JSON = "application/problem+json"

_STATUS_BY_CODE: Final = {
    "MM-WEB-CSRF": 403,
    "MM-WEB-PROVE": 403,
    "MM-WEB-FACTOR": 403,
    "MM-WEB-READING": 403,
    "MM-DOC-CONSENT": 403,
    "MM-USER-CLINIC": 403,
    "MM-USER-LOCKED": 429,
    "MM-USER-TAKEN": 409,
    "MM-RECORD-TAKEN": 409,
    "MM-RUN-SIGN": 409,
    "MM-CLI-NOPAIR": 404,
    "MM-CLI-NOCONFLICT": 404,
    "MM-CLI-DEAD": 404,
    "MM-CLI-BRAKE": 404,
    "MM-NTF-NOBODY": 404,
    "MM-NTF-NOSILENCE": 404,
}

_STATUS_BY_SUFFIX: Final = {"NONE": 404, "GONE": 409, "STALE": 409, "OVER": 409, "SAME": 403}
"""HTTP statuses for error code suffixes, which have the same meaning in every code family."""

_SERVER_ERROR_PREFIXES: Final = tuple(
    f"MM-{family}-" for family in ("CFG", "KEY", "STATE", "STO", "SYS", "QUEUE", "OPENID")
)
"""Code prefixes of server-side failures. Other codes indicate client errors by default."""

_STATUS_DESCRIPTIONS = {
    400: "Invalid request",
    401: "Authentication required",
    403: "Permission denied, invalid CSRF token, or reauthentication required",
    404: "Not found",
    409: "Conflict with another user's action, or the record has changed",
    429: "Too many requests",
    503: "Service temporarily unavailable",
}

PROBLEMS = {
    code: ResponseSpec(ProblemDetails, description=text, generate_examples=False, media_type=PROBLEM_JSON)
    for code, text in _STATUS_DESCRIPTIONS.items()
}


def status_of(error: MedmostError) -> int:
    """Return the HTTP status for an error: 4xx for a client error, or 503 for a server-side failure."""
    if isinstance(error, NotFound):
        return 404
    status = _STATUS_BY_CODE.get(error.code) or _STATUS_BY_SUFFIX.get(error.code.rpartition("-")[2])
    if status:
        return status
    return (
        503
        if isinstance(error, Transient | Unusable) or error.code.startswith(_SERVER_ERROR_PREFIXES)
        else 400
    )


def response_specs(schema: Any, code: int = 200, description: str = "Done") -> dict[int, ResponseSpec]:
    """Return the OpenAPI specifications of a successful response and of all error responses."""
    return {code: ResponseSpec(schema, description=description, generate_examples=False)} | PROBLEMS


def route_options(
    request: type[Request[Any]],
    tag: str,
    summary: str = "",
    *,
    responses: Mapping[int, ResponseSpec] = PROBLEMS,
    **opt: Any,
) -> dict[str, Any]:
    """Return the route options derived from an operation: its permission, summary and error responses.

    The response schema comes from the handler's return type.
    """
    summary = summary or (request.__doc__ or "").partition("\n")[0]
    return {
        "opt": {"right": request.right, **opt},
        "tags": [tag],
        "summary": summary,
        "responses": responses,
        "response_description": "Done",
    }
