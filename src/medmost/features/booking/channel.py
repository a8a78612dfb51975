"""The channel `fer`: Gosuslugi asks for records through the hub, and hears only what becomes of a visit."""

# ruff: noqa: ARG002  # the hub takes no search and no list: what it is asked for there does not matter
from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from datetime import datetime
from typing import Final, Protocol

from medmost.domain.errors import Refused
from medmost.domain.record import Doc, Fields, Observation, Side
from medmost.features.booking.codes import Codes
from medmost.systems.contract import Accepted, Cursor, Page, Write
from medmost.systems.error_mapping import moved_on
from medmost.systems.soap.client import SoapClient
from medmost.systems.soap.envelope import Message, Templates, enveloped

G = Side.GOSUSLUGI
UPDATE: Final = "UpdateAppointmentStatus"


class Held(Protocol):
    """What the state holds of Gosuslugi's side: the hub itself can be asked for nothing."""

    async def read(self, kind: str, ref: str) -> Observation | None: ...

    def everything(self, kind: str) -> AsyncIterator[Page]: ...


class Hub:
    """Tells the hub what has become of a visit. Without a client it is told nothing."""

    def __init__(self, client: SoapClient | None, templates: Templates, codes: Codes) -> None:
        self._client, self._templates, self._codes = client, templates, codes

    async def tell(self, booking: str, status: str, comment: str = "") -> None:
        """Raises Transient where the hub does not answer, and Refused where it says no."""
        if self._client is None:
            return
        code = self._codes.statuses[status]
        body = self._templates.fill("fer-update", booking=booking, status=code, comment=comment)
        answer = await self._client.call(enveloped(str(body)), UPDATE)
        if said := _refusal(answer):
            raise said

    async def close(self) -> None:
        if self._client is not None:
            await self._client.close()


def _refusal(answer: Message) -> Refused | None:
    """Returns the no in an answer: an error of the service, or a SOAP fault."""
    code, text = ("".join(answer.all(name)[:1]) for name in ("errorCode", "errorMessage"))
    if answer.name == "Fault":
        code, text = code or "Fault", text or "".join(answer.all("faultstring")[:1])
    if not code:
        return None
    ru, en = f"КУ ФЭР не принял статус записи ({code})", f"КУ ФЭР refused the status of a visit ({code})"
    return Refused("MM-FER-REFUSED", ru, en, said=code, reason=text)


class FerChannel:
    """A `KindChannel`.

    `fields_of`: canonical fields of a record as Gosuslugi shows it. `now`: UTC seconds.
    """

    def __init__(
        self, held: Held, hub: Hub, fields_of: Callable[[str, Doc], Fields], now: Callable[[], float]
    ) -> None:
        self._held, self._hub, self._fields_of, self._now = held, hub, fields_of, now

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        """Yields one empty page: all changes come as calls of the hub."""
        yield Page((), {})

    def everything(self, kind: str) -> AsyncIterator[Page]:
        return self._held.everything(kind)

    async def read(self, kind: str, ref: str) -> Observation | None:
        return await self._held.read(kind, ref)

    async def write(self, write: Write) -> Observation | Accepted:
        """Tells the hub a changed status. For all other fields it has no call, so they count as told."""
        if write.ref is None:
            ru, en = (
                "КУ ФЭР записей не принимает: он сам спрашивает о них",
                "КУ ФЭР takes no records: it asks for them",
            )
            raise Refused("MM-FER-REFUSED", ru, en, said="create", reason=ru)
        await self._expect(write.kind, write.ref, write.expected)
        before = self._fields_of(write.kind, write.base or {})
        after = self._fields_of(write.kind, write.doc)
        if after.get("starts_at") != before.get("starts_at"):
            starts = datetime.fromisoformat(str(after["starts_at"]))
            await self._hub.tell(write.ref, "cancelled", f"Приём перенесён на {starts:%d.%m.%Y %H:%M}")
        elif after.get("status") != before.get("status"):
            await self._hub.tell(write.ref, str(after["status"]), str(after.get("cancel_reason") or ""))
        return self._told(write.kind, write.ref, write.expected, write.doc)

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        """Tells the hub that a visit is called off: its record is gone at EMIAS."""
        await self._expect(kind, ref, expected)
        await self._hub.tell(ref, "cancelled")
        return self._told(kind, ref, expected, None)

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        return []

    async def _expect(self, kind: str, ref: str, version: int) -> None:
        """Raises Stale where the citizen has done something meanwhile."""
        held = await self._held.read(kind, ref)
        if held is not None and held.version != version:
            raise moved_on(G)

    def _told(self, kind: str, ref: str, version: int, doc: Doc | None) -> Observation:
        return Observation(
            side=G, kind=kind, ref=ref, version=max(version + 1, int(self._now() * 1e6)), doc=doc
        )

    async def close(self) -> None:
        await self._hub.close()
