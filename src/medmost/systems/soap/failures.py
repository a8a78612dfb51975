"""Classify the failures that all SOAP services share. Each client handles only its service's error codes."""

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Final

from lxml import etree

from medmost.domain.errors import Transient
from medmost.systems import error_mapping
from medmost.systems.http.transport import HttpResponse
from medmost.systems.soap.envelope import InvalidEnvelope, SoapMessage, read_message
from medmost.translation import Message
from medmost.translation import gettext as _

RETRY_SECONDS: Final = 30.0
"""The delay after a server fault that counts as not applied, unless the response has `Retry-After`."""
_DENIED_STATUSES: Final = (401, 403)
_GATEWAY_STATUSES: Final = (408, 502, 503, 504)
_DENIED_FAULTS: Final = frozenset({"AccessDenied", "FailedAuthentication"})
_SERVER_FAULTS: Final = frozenset({"Server", "Receiver"})

CodeReader = Callable[[SoapMessage], str]
"""A function that returns the service's own error code in a message, or an empty string."""


class AccessDenied(Transient):
    """Denied access, which concerns the sender and not the record. The request had no effect."""


class ServerFault(Transient):
    """A failure that the service attributes to itself, without an error code."""


class UnknownMethod(Transient):
    """Status 4xx without a SOAP message, which means that the address does not serve this request."""


def checked_message(
    service: Message, response: HttpResponse, error_code: CodeReader, *, fault_may_apply: bool = False
) -> SoapMessage:
    """Return the message in a response, which may be a rejection. Raise `Transient` for any other failure.

    Unless `fault_may_apply`, a server fault counts as not applied. The same delivery is then retried without
    a read-back, so it becomes a failed delivery if the fault never ends.
    """
    status = response.status
    headers = response.headers
    wait = error_mapping.retry_after(headers.get("Retry-After"), datetime.now(UTC), headers.get("Date"))
    if status == 429:
        raise error_mapping.rate_limit_error(service, wait)
    try:
        message = read_message(response.body, headers)
    except InvalidEnvelope:
        message = None
    fault_names = _fault_names(message)
    error: Transient
    if status in _DENIED_STATUSES or fault_names & _DENIED_FAULTS:
        text = _(t"{service} denied access")
        error = AccessDenied("MM-SYS-DENIED", text, retry_after=wait, arrived=False)
    elif message is None or status in _GATEWAY_STATUSES:
        error = not_soap_error(service, status, wait)
    elif is_server_failure(message, status) and not error_code(message):
        text = _(t"{service} reported an internal error")
        wait = wait if fault_may_apply else wait or RETRY_SECONDS
        error = ServerFault("MM-SYS-DOWN", text, retry_after=wait, arrived=fault_may_apply)
    else:
        return message
    if message is not None and message.name == "Fault":
        error_mapping.explained(error, error_code(message) or "Fault", message.fault_text)
    raise error


def not_soap_error(service: Message, status: int, retry_after: float | None = None) -> Transient:
    """Return the error for a response without the expected message. The request may have been processed."""
    is_client_error = 400 <= status < 500 and status not in _GATEWAY_STATUSES
    server_error = error_mapping.ServiceUnavailable if status == 503 else Transient
    error_class = UnknownMethod if is_client_error else server_error
    text = _("{reason} responded with status {status} but not with the expected SOAP message")
    return error_class("MM-SYS-DOWN", text.format(reason=service, status=status), retry_after=retry_after)


def fault_detail(message: SoapMessage) -> str:
    """Return the name of the first element in a fault's details, or an empty string."""
    details = [*message.element.iterfind("{*}detail/*"), *message.element.iterfind("{*}Detail/*")]
    return str(etree.QName(details[0]).localname) if details else ""


def is_server_failure(message: SoapMessage, status: int) -> bool:
    return bool(_fault_names(message) & _SERVER_FAULTS) if message.name == "Fault" else status >= 500


def _fault_names(message: SoapMessage | None) -> set[str]:
    """Return the parts of a fault's code, such as `soap:Server.Timeout`, and the name of its details."""
    if message is None or message.name != "Fault":
        return set()
    codes = (message.text(path) for path in ("faultcode", "Code/Value", "Code/Subcode/Value"))
    return {fault_detail(message), *(part for code in codes for part in code.rpartition(":")[2].split("."))}
