"""What the portal shows: the documents that REMD has registered, and the bookings that the hub knows.

REMD never replaces or deletes a document by itself, and the hub never changes the time of a booking.
"""

import re
from typing import TYPE_CHECKING, Any

from lxml import etree

from medmost.systems.http.transport import HttpRequest, HttpResponse
from medmost.systems.soap.envelope import build_envelope, read_message
from simulation.federal.facts import Document
from support.fakes import fer_hub, remd

if TYPE_CHECKING:
    from simulation.federal.world import World

CANCELING_TEXT = "Исследование отменено"


class Registry(remd.Register):
    """The fake REMD, with the list of its documents. It checks each request and file that it receives."""

    def __init__(self, world: World) -> None:
        super().__init__()
        self._world = world
        self._documents: dict[str, Document] = {}
        self.on_receive = self._check_consent

    def _check_consent(self, _uid: str, snils: str) -> None:
        if not any(
            citizen.consents and snils in (citizen.snils, citizen.mistyped_snils)
            for citizen in self._world.citizens.values()
        ):
            self._world.report("no-consent", f"REMD has received data of {snils}")

    async def _call(self, body: str) -> bytes:
        return await self._world.service.serve(super()._call(body))

    async def send_result(self, uid: str, message_id: str, code: str = "", error_message: str = "") -> None:
        self._describe_new_files()
        if code:
            self._world.note(f"REMD rejects a document: {code}")
        await super().send_result(uid, message_id, code, error_message)
        if not code:
            self._documents[uid].is_confirmed = True

    async def work(self, *error: str) -> None:
        await super().work(*error)
        self._describe_new_files()

    def _describe_new_files(self) -> None:
        for uid in [uid for uid in self.registered if uid not in self._documents]:
            new = self._describe(uid)
            for old in self._documents.values():
                if old.series == new.series and old.version == new.version:
                    self._world.report(
                        "duplicate", f"version {new.version} of {new.record} is registered twice"
                    )
                if old.set == new.set and {old.snils, new.snils} == self._world.true_snils:
                    self._world.report("wrong-patient", f"{new.record} continues the set of another person")
            self._documents[uid] = new
            self._world.note(f"REMD registers {new.record} = {new.text} as {new.set}/{new.version}")

    def _describe(self, uid: str) -> Document:
        root = etree.fromstring(self.registered[uid])
        text = self.registered[uid].decode()
        (name,) = (name for name, record in self._world.records.items() if f'"{record.day:%Y%m%d}' in text)
        return Document(
            uid=uid,
            set=root.find("{*}setId").get("extension"),
            version=int(root.find("{*}versionNumber").get("value")),
            snils=re.sub(r"\D", "", root.findall("{*}recordTarget/{*}patientRole/{*}id")[1].get("extension")),
            record=name,
            text=None if CANCELING_TEXT in text else re.findall(r"\bS\d+Z\b", text)[0],
        )

    @property
    def documents(self) -> list[Document]:
        self._describe_new_files()
        return list(self._documents.values())

    def listed(self) -> list[Document]:
        """Return the documents that the portal lists."""
        latest = {document.series: document for document in sorted(self.documents, key=lambda d: d.version)}
        return [document for document in latest.values() if not document.is_withdrawn]

    def named_in(self, letter: str) -> list[Document]:
        """Return all versions of the documents that a letter identifies."""
        series = {d.series for d in self.documents if d.uid in letter or self._number(d.uid) in letter}
        return [document for document in self.documents if document.series in series]


class Hub:
    """The hub's endpoint for status updates."""

    def __init__(self, world: World) -> None:
        self._world = world

    async def __call__(self, request: HttpRequest) -> Any:
        message = read_message(request.body or b"")
        for booking in self._world.bookings.values():
            if booking.id == message.all("Book_Id_Mis")[0]:
                booking.shown = message.all("Status")[0]
                self._world.note(f"the hub is told that {booking.name} is {booking.shown}")
        name = "UpdateAppointmentStatusResponse"
        body = f'<{name} xmlns="{fer_hub.V2}"><Status_Code>SUCCESS</Status_Code></{name}>'
        return HttpResponse(200, {}, build_envelope(body))
