"""A request to a system and its response."""

import codecs
from collections.abc import Mapping
from typing import Any, Protocol

import msgspec
import orjson

from medmost.domain.record import Side
from medmost.systems import error_mapping
from medmost.systems.http.limits import Operation
from medmost.systems.http.record_filter import parse_records
from medmost.translation import gettext as _


class Call(msgspec.Struct, frozen=True, kw_only=True):
    """A request to a system.

    `route` is the path template used in logs. `path` is URL-encoded and may include a query string. `until`
    is the deadline on the monotonic clock (see `HttpClient.call`).
    """

    operation: Operation
    method: str
    route: str
    path: str
    until: float
    url: str = ""  # replaces the base URL and `path`, for a token endpoint on another host
    headers: dict[str, str] = {}
    body: bytes | None = None
    content_type: str = "application/json"
    ok: tuple[int, ...] = (200,)  # the statuses that the caller handles
    record_depth: int | None = None  # see `HttpRequest.record_depth`
    is_page: bool = False  # a page or another large response, whose timeout is reported at once
    kind: str = ""  # for a request about one record, the kind whose list shows that the route works
    rules: ResponseRules | msgspec.UnsetType | None = msgspec.UNSET  # replaces the client's, for one kind
    defined_by: tuple[str, str] = ("", "")  # the kind and the key of the system file, for `TRACE`

    @property
    def reads_one_record(self) -> bool:
        """Whether this request reads a single record, in which case status 500 does not imply an outage."""
        return self.operation in ("read", "orders") and "{id}" in self.route


class SystemResponse(msgspec.Struct, frozen=True):
    """A response from a system."""

    side: Side
    status: int
    headers: Mapping[str, str]
    body: bytes
    record_depth: int | None = None  # see `HttpRequest.record_depth`

    def object(self) -> dict[str, Any]:
        """Return the body as a JSON object. Raise `Transient` (MM-SYS-PAGE) if it is anything else."""
        data = self.object_or_list()
        if not isinstance(data, dict):
            raise error_mapping.invalid_response_error(self.side, _("the response contains malformed JSON"))
        return data

    def object_or_list(self) -> dict[str, Any] | list[Any]:
        """Return the body as a JSON object or array. Raise `Transient` (MM-SYS-PAGE) otherwise."""
        data = decode_json(self.json(), self.record_depth)
        if not isinstance(data, dict | list):
            raise error_mapping.invalid_response_error(self.side, _("the response contains malformed JSON"))
        return data

    def json(self) -> bytes:
        """Check the content type and return the undecoded JSON body.

        Some servers send JSON as plain text or without a content type, so both are accepted.
        """
        media_type = self.headers.get("Content-Type", "").partition(";")[0].strip().lower()
        if media_type not in ("application/json", "text/json", "text/plain", "") and not media_type.endswith(
            "+json"
        ):
            raise error_mapping.invalid_response_error(self.side, _("the response is not JSON"))
        return self.body.removeprefix(codecs.BOM_UTF8)


class ResponseRules(Protocol):
    """Rules for detecting errors in responses with a success status. `body` is None if it is not JSON."""

    def failed(self, body: Any) -> bool:
        """Return whether the request failed."""
        ...

    def session_over(self, status: int, body: Any) -> bool:
        """Return whether the token is no longer valid and must be renewed."""
        ...


def decode_json(body: bytes, record_depth: int | None = None) -> Any:
    """Parse JSON, or return None if it is invalid. Ignore the byte order mark that Windows servers send."""
    body = body.removeprefix(codecs.BOM_UTF8)
    try:
        return parse_records(body, record_depth)
    except orjson.JSONDecodeError:
        return None
