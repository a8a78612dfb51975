"""The `fer` channel. Gosuslugi queries data through the hub, and medmost pushes only visit status changes."""

# ruff: noqa: ARG002  # the hub has no search or list operations, so some arguments are unused
from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from datetime import datetime
from typing import Final, Protocol

from medmost.domain.errors import Refused
from medmost.domain.record import Doc, Fields, Observation, Side
from medmost.domain.routes import RouteName
from medmost.features.booking.codes import Codes
from medmost.features.booking.places import Places
from medmost.systems.contract import Accepted, Cursor, Page, Write
from medmost.systems.error_mapping import stale_error
from medmost.systems.route_calls import calling
from medmost.systems.soap.client import SoapClient
from medmost.systems.soap.envelope import SoapMessage, Templates, build_envelope
from medmost.translation import gettext as _

UPDATE: Final = "UpdateAppointmentStatus"


class LocalRecordSource(Protocol):
    """The locally stored Gosuslugi records. The hub itself cannot be queried."""

    async def read(self, kind: str, ref: str) -> Observation | None: ...

    def everything(self, kind: str) -> AsyncIterator[Page]: ...


class Hub:
    """A client that reports visit status changes to the hub. It does nothing without a SOAP client."""

    def __init__(self, client: SoapClient | None, templates: Templates, codes: Codes) -> None:
        self._client = client
        self._templates = templates
        self._codes = codes

    async def report_status(self, booking: str, status: str, comment: str = "") -> None:
        """Report a visit's status. Raise Transient after a temporary failure, or Refused on a rejection."""
        if self._client is None:
            return
        code = self._codes.statuses[status]
        body = self._templates.fill("fer-update", booking=booking, status=code, comment=comment)
        with calling(RouteName.FER):
            response = await self._client.call(build_envelope(str(body)), UPDATE, _error_code)
        if error := _error_in(response):
            raise error

    async def close(self) -> None:
        if self._client is not None:
            await self._client.close()


def _error_code(response: SoapMessage) -> str:
    return "".join(response.all("errorCode")[:1])


def _error_in(response: SoapMessage) -> Refused | None:
    """Return the service error or SOAP fault in a response, or None if it succeeded."""
    code = _error_code(response)
    text = "".join(response.all("errorMessage")[:1])
    if response.name == "Fault":
        code = code or "Fault"
        text = text or "".join(response.all("faultstring")[:1])
    if not code:
        return None
    return Refused(
        "MM-FER-REFUSED",
        _("FER rejected the visit status ({code})").format(code=code),
        said=code,
        reason=text,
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

        The hub has no operation for other fields, so changes to them count as delivered.
        """
        if write.ref is None:
            message = _("FER does not accept new records; it queries them instead")
            raise Refused("MM-FER-REFUSED", message, said="create", reason=message.ru)
        await self._check_version(write.kind, write.ref, write.expected)
        before = self._fields_of(write.kind, write.base or {})
        after = self._fields_of(write.kind, write.doc)
        if move := await self._describe_move(before, after):
            await self._hub.report_status(write.ref, "cancelled", move)
        elif after.get("status") != before.get("status"):
            await self._hub.report_status(
                write.ref, str(after["status"]), str(after.get("cancel_reason") or "")
            )
        return self._next_observation(write.kind, write.ref, write.expected, write.doc)

    async def _describe_move(self, before: Fields, after: Fields) -> str | None:
        """Return the comment for a visit that has a new time, or is upcoming and has a new address."""
        if not after.get("starts_at"):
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
        await self._hub.report_status(ref, "cancelled")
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
