"""Exception hierarchy, organized by the required recovery action.

    MedmostError
    ├── Transient    retry later: an outage, a rate limit or a lost response
    ├── Stale        reload and merge again: the record was modified concurrently (409, 412)
    ├── Refused      hold for manual review: the system rejected the request permanently (4xx)
    └── Fatal        stop: the configuration, credentials or state are invalid
        └── Unusable  the state database failed: work stops and the stored rows remain
            └── StatementTimeout  one statement took too long: only its job, command or request fails

Every error has a stable code (``MM-…``) and a message in Russian and English. Messages never contain personal
data. They identify an object by its kind and a masked key.
"""

from typing import Literal

from medmost.translation import Message

Meaning = Literal[
    "stale", "unknown_parent", "slot_taken", "duplicate", "this_record", "page_expired", "busy", "wait"
]
"""The system-independent meaning of a rejection.

Each system's definition file maps its error codes to these values.
"""


class MedmostError(Exception):
    """Base class for user-facing errors, with a code and a message in Russian and English.

    medmost itself passes a translated message: ``MedmostError(code, _("text"))``. A custom system class has
    no entries in the catalog, so it passes both texts: ``MedmostError(code, ru, en)``.
    """

    # The system's own error code and text, if it explained a failure. The text may quote a record, so it is
    # never logged.
    explanation: tuple[str, str] | None = None
    http_status: int | None = None  # of a response that reports a failure of the server

    def __init__(self, code: str, ru: Message | str, en: str | None = None) -> None:
        if isinstance(ru, Message):
            ru, en = ru
        elif en is None:
            raise TypeError("expected a Message, or a Russian and an English text")
        super().__init__(f"{code}: {en}")
        self.code = code
        self.ru = ru
        self.en = en

    def text(self, lang: str = "ru") -> str:
        return f"{self.code}: {self.ru if lang == 'ru' else self.en}"


class Transient(MedmostError):
    """A temporary failure. The operation should be retried later.

    `retry_after` is the delay in seconds that the system requested. `arrived` indicates whether the request
    may have taken effect. `refusal` is the error to report if retries do not help. It is set if the system
    rejected the request but may only be busy.
    """

    def __init__(
        self,
        code: str,
        ru: Message | str,
        en: str | None = None,
        *,
        retry_after: float | None = None,
        arrived: bool = True,
        refusal: Refused | None = None,
    ) -> None:
        super().__init__(code, ru, en)
        self.retry_after = retry_after
        self.arrived = arrived
        self.refusal = refusal


class Stale(MedmostError):
    """A version conflict on a conditional write. The record must be reloaded and merged again."""


class Refused(MedmostError):
    """A permanent rejection, with the system's error code (`said`), message (`reason`) and `field`."""

    def __init__(
        self,
        code: str,
        ru: Message | str,
        en: str | None = None,
        *,
        said: str = "",
        reason: str = "",
        field: str | None = None,
        means: Meaning | None = None,
    ) -> None:
        super().__init__(code, ru, en)
        self.said = said  # the system's error code, for display
        self.means = means  # determines how the error is handled; None if only the status does
        self.reason = reason  # the system's error message, for display
        self.field = field


class Fatal(MedmostError):
    """An error that prevents further processing until an operator intervenes."""


class NotFound(Fatal):
    """A request for an object that does not exist. The API responds with 404."""


class Unusable(Fatal):
    """A failure of the state database.

    It must never be handled as a failure of a remote system. A command that encounters it exits. A server
    process reopens the database if the failure is temporary (`server.recovering`), and otherwise exits.
    """


class StatementTimeout(Unusable):
    """A statement that the database server has canceled.

    Its transaction was rolled back, and the database remains usable for other work (`store.timeouts`).
    """
