"""The `fer` channel. Gosuslugi queries data through the hub, and medmost pushes only visit status changes."""

# ruff: noqa: ARG002  # the hub has no search or list operations, so some arguments are unused

from collections.abc import AsyncIterator, Callable
from datetime import datetime
from typing import Final, Protocol

import msgspec

from medmost.domain.appointments.values import MOVED
from medmost.domain.errors import Refused
from medmost.domain.record import Doc, Fields, Observation, Side
from medmost.domain.routes import RouteName
from medmost.features.federal.booking.codes import Codes
from medmost.features.federal.booking.places import Places, VisitDetails
from medmost.features.federal.booking.protocol import SUCCESS_CODES
from medmost.systems.contract import Accepted, Cursor, Page, Write
from medmost.systems.error_mapping import explained, stale_error
from medmost.systems.route_calls import calling
from medmost.systems.soap.client import FER, SoapClient
from medmost.systems.soap.envelope import SoapMessage, Templates, build_envelope
from medmost.systems.soap.failures import RETRY_SECONDS, ServerFault
from medmost.translation import gettext as _

UPDATE: Final = "UpdateAppointmentStatus"
INTERNAL_ERROR: Final = "INTERNAL_ERROR"


class LocalRecordSource(Protocol):
    """The locally stored Gosuslugi records. The hub itself cannot be queried."""

    async def read(self, kind: str, ref: str) -> Observation | None: ...

    def everything(self, kind: str) -> AsyncIterator[Page]: ...


class Hub:
    """A client that reports visit status changes to the hub. It does nothing without a SOAP client.

    Args:
        system: The ID that the hub has assigned to the clinic's system.
    """

    def __init__(
        self, client: SoapClient | None, templates: Templates, codes: Codes, system: str = ""
    ) -> None:
        self._system = system
        self._client = client
        self._templates = templates
        self._codes = codes

    async def report_status(
        self, booking: str, status: str, comment: str = "", details: VisitDetails | None = None
    ) -> None:
        """Report a visit's status, unless the hub has no code for it.

        Raises:
            Transient: The hub is unavailable or has reported an internal error.
            Refused: The hub has rejected the update.
        """
        code = self._codes.statuses[status]
        if self._client is None or not code:
            return
        values = msgspec.structs.asdict(details or VisitDetails())
        body = self._templates.fill(
            "fer-update", system=self._system, booking=booking, status=code, comment=comment, **values
        )
        with calling(RouteName.FER):
            response = await self._client.call(build_envelope(str(body)), UPDATE, _error_code)
            if _error_code(response) == INTERNAL_ERROR:
                text = _(t"{FER} reported an internal error")
                fault = ServerFault("MM-SYS-DOWN", text, retry_after=RETRY_SECONDS, arrived=False)
                raise explained(fault, INTERNAL_ERROR, _error_text(response))
        if error := _error_in(response):
            raise error

    async def close(self) -> None:
        if self._client is not None:
            await self._client.close()


def _error_code(response: SoapMessage) -> str:
    """Return the code of a failure in either protocol version, or an empty string."""
    codes = (code for name in ("Error_Code", "Status_Code", "errorCode") for code in response.all(name))
    return next((code for code in codes if code and code not in SUCCESS_CODES), "")


def _error_text(response: SoapMessage) -> str:
    texts = (text for name in ("Error_Message", "errorMessage", "Comment") for text in response.all(name))
    return next(filter(None, texts), response.fault_text)


def _error_in(response: SoapMessage) -> Refused | None:
    """Return the service error or SOAP fault in a response, or None if it succeeded."""
    code = _error_code(response) or ("Fault" if response.name == "Fault" else "")
    if not code:
        return None
    return Refused(
        "MM-FER-REFUSED",
        _(t"FER rejected the visit status ({code})"),
        said=code,
        reason=_error_text(response),
    )


class FerChannel:
    """A `KindChannel` backed by the hub and the locally stored records.

    Args:
        fields_of: A function that maps a Gosuslugi record to canonical fields.
        now: A function that returns the current Unix timestamp.
    """

    def __init__(
        self,
        held: LocalRecordSource,
        hub: Hub,
        fields_of: Callable[[str, Doc], Fields],
        now: Callable[[], float],
        places: Places,
    ) -> None:
        self._places = places
        self._local = held
        self._hub = hub
        self._fields_of = fields_of
        self._now = now

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        """Yield one empty page, because all changes arrive as requests from the hub."""
        yield Page((), {})

    def everything(self, kind: str) -> AsyncIterator[Page]:
        return self._local.everything(kind)

    async def read(self, kind: str, ref: str) -> Observation | None:
        return await self._local.read(kind, ref)

    async def write(self, write: Write) -> Observation | Accepted:
        """Report a status change to the hub. A new time or address is reported as a cancellation.

        The booking then stays canceled unless it is booked again, because the citizen cannot see the change.
        The hub has no operation for other fields, so changes to them count as delivered.
        """
        if write.ref is None:
            message = _("FER does not accept new records; it queries them instead")
            raise Refused("MM-FER-REFUSED", message, said="create", reason=message.ru)
        await self._check_version(write.kind, write.ref, write.expected)
        doc = write.doc
        before = self._fields_of(write.kind, write.base or {})
        after = self._fields_of(write.kind, doc)
        if (write.base or {}).get(MOVED):
            doc = doc | {MOVED: True}
        elif move := await self._describe_move(before, after):
            await self._report(write.ref, "cancelled", before, move)
            doc = doc | {MOVED: True}
        elif after.get("status") != before.get("status"):
            await self._report(write.ref, str(after["status"]), after, str(after.get("cancel_reason") or ""))
        return self._next_observation(write.kind, write.ref, write.expected, doc)

    async def _report(self, booking: str, status: str, visit: Fields, comment: str = "") -> None:
        await self._hub.report_status(booking, status, comment, await self._places.details(visit))

    async def _describe_move(self, before: Fields, after: Fields) -> str | None:
        """Return the comment for a visit that has a new time, or is upcoming and has a new address.

        A visit that the patient has attended is not moved. Only an installation's template sends the comment.
        """
        if not after.get("starts_at") or after.get("status") in ("arrived", "fulfilled"):
            return None
        starts = datetime.fromisoformat(str(after["starts_at"]))
        changes = f" на {starts:%d.%m.%Y %H:%M}" if after["starts_at"] != before.get("starts_at") else ""
        previous_oid = before.get("organization_oid")
        oid = after.get("organization_oid")
        is_upcoming = after.get("status") == "booked" and starts.timestamp() > self._now()
        is_transferred = is_upcoming and previous_oid and oid and oid != previous_oid
        if is_transferred and (place := await self._places.new_place(str(previous_oid), str(oid))):
            changes += f". Новое место: {place}"
        return f"Приём перенесён{changes}" if changes else None

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        """Report a visit as canceled because its record was deleted in EMIAS."""
        await self._check_version(kind, ref, expected)
        current = await self._local.read(kind, ref)
        doc = (current.doc if current is not None else None) or {}
        if not doc.get(MOVED):
            await self._report(ref, "cancelled", self._fields_of(kind, doc))
        return self._next_observation(kind, ref, expected, None)

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        return []

    async def _check_version(self, kind: str, ref: str, version: int) -> None:
        """Raise Stale if the citizen has changed the visit since `version`."""
        current = await self._local.read(kind, ref)
        if current is not None and current.version != version:
            raise stale_error(Side.GOSUSLUGI)

    def _next_observation(self, kind: str, ref: str, version: int, doc: Doc | None) -> Observation:
        return Observation(
            side=Side.GOSUSLUGI, kind=kind, ref=ref, version=max(version + 1, int(self._now() * 1e6)), doc=doc
        )

    async def close(self) -> None:
        await self._hub.close()
