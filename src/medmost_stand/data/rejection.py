"""Reasons for rejecting a request. Each system converts them to its own error format."""

from enum import Enum, auto


class RejectionReason(Enum):
    """The reason that a request is rejected.

    `emias/wire.py` and `gosuslugi/wire.py` map each reason to an HTTP status and an error code.
    """

    BAD_REQUEST = auto()
    BAD_PAGE = auto()
    INVALID_FIELD = auto()
    UNKNOWN_REFERENCE = auto()
    DUPLICATE = auto()
    SLOT_TAKEN = auto()
    STATUS_BACKWARD = auto()
    NOT_FOUND = auto()
    GONE = auto()
    VERSION_MISMATCH = auto()
    VERSION_REQUIRED = auto()
    KEY_REUSED = auto()
    NOT_ALLOWED = auto()
    CANCEL_NOT_ALLOWED = auto()
    NO_SUCH_ADDRESS = auto()
    WRONG_METHOD = auto()
    TOO_LARGE = auto()
    TOO_MANY_CALLS = auto()
    UNAVAILABLE = auto()
    CREDENTIALS_WRONG = auto()
    TOKEN_MISSING = auto()
    TOKEN_INVALID = auto()
    TOKEN_EXPIRED = auto()
    TOKEN_FOREIGN = auto()
    API_KEY_MISSING = auto()
    API_KEY_UNKNOWN = auto()
    API_KEY_FOREIGN = auto()


class RequestRejected(Exception):
    """A rejected request, which has changed no data. `text` is a Russian message for the user."""

    def __init__(
        self,
        reason: RejectionReason,
        text: str,
        field: str | None = None,
        *,
        status: int | None = None,
        headers: dict[str, str] | None = None,
        code: str | None = None,
    ) -> None:
        super().__init__(text)
        self.reason = reason
        self.text = text
        self.field = field
        self.status = status  # set only if the endpoint documents a nondefault status for this reason
        self.code = code  # set only if the system documents an error code of its own
        self.headers = headers or {}
