"""The shapes of what the JSON API answers, for its OpenAPI document.

Times are seconds since 1970 where not ISO. Values of records are there only for roles that may see them; keys
are masked for everybody.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec
from litestar.openapi import ResponseSpec

from medmost.domain.errors import MedmostError, Transient, Unusable
from medmost.operations.base import Request


class ProblemDetails(msgspec.Struct, kw_only=True):
    """RFC 9457 with our stable `code`."""

    type: str
    title: str
    status: int
    code: str
    detail: str
    reasons: list[Any] | None = None


PROBLEM_JSON = "application/problem+json"


_STATUS: Final = {
    "MM-WEB-CSRF": 403,
    "MM-WEB-PROVE": 403,
    "MM-WEB-FACTOR": 403,
    "MM-WEB-READING": 403,
    "MM-DOC-CONSENT": 403,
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


_BY_ENDING: Final = {"NONE": 404, "GONE": 409, "STALE": 409, "OVER": 409, "SAME": 403}


"""What the last word of a code says everywhere."""


_OUR_OWN: Final = tuple(
    f"MM-{family}-" for family in ("CFG", "KEY", "STATE", "STO", "SYS", "QUEUE", "OPENID")
)


"""Troubles of the house; every other one is a question asked wrongly."""


_CODES = {
    400: "Asked wrongly",
    401: "Nobody is signed in",
    403: "The role may not do this, no mark of the session, or who it is has to be shown again",
    404: "There is none",
    409: "Somebody was faster, or the record has changed",
    429: "Too often",
    503: "Not able to work now",
}


PROBLEMS = {
    code: ResponseSpec(ProblemDetails, description=text, generate_examples=False, media_type=PROBLEM_JSON)
    for code, text in _CODES.items()
}


def status_of(error: MedmostError) -> int:
    """The HTTP status of an error: who asked wrongly is told so, else medmost cannot go on."""
    known = _STATUS.get(error.code) or _BY_ENDING.get(error.code.rpartition("-")[2])
    if known:
        return known
    return 503 if isinstance(error, Transient | Unusable) or error.code.startswith(_OUR_OWN) else 400


def answers(shape: Any, code: int = 200, description: str = "Done") -> dict[int, ResponseSpec]:
    """What a call answers when all is well, and every problem it may meet."""
    return {code: ResponseSpec(shape, description=description, generate_examples=False)} | PROBLEMS


def described(request: type[Request[Any]], tag: str, summary: str = "", **opt: Any) -> dict[str, Any]:
    """What a route takes over from the request that it makes:
    the right, the summary, the problems it may meet.

    The shape of the answer is what the route's function returns.
    """
    summary = summary or (request.__doc__ or "").partition("\n")[0]
    return {
        "opt": {"right": request.right, **opt}, "tags": [tag], "summary": summary,
        "responses": PROBLEMS, "response_description": "Done",
    }  # fmt: skip
