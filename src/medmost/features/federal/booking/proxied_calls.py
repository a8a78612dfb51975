"""Record bookings made by the existing service, so that a dry run can compare them with medmost's writes.

The details of a booking are spread over several requests: the patient, the doctor's slots and the selected
slot. They are cached in this process for the lifetime of the session.
"""

from datetime import datetime
from typing import Final

import msgspec

from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.federal.booking.citizen_visits import VISIT, CitizenVisits
from medmost.features.federal.booking.directory import Directory, PatientIdentity
from medmost.features.federal.booking.protocol import SUCCESS_CODES, HubRequest
from medmost.store.channels import availability, bookings
from medmost.store.database import Database
from medmost.store.records import refs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import identifying_fields
from medmost.systems.http.transport import HttpResponse
from medmost.systems.soap.envelope import InvalidEnvelope, SoapMessage, read_message, text_of

SESSION_TTL_SECONDS: Final = 15 * 60.0
MAX_SESSIONS = 10_000
MAX_SLOTS_PER_SESSION = 2000
"""Beyond these numbers, the oldest entries are evicted."""


class _Session(msgspec.Struct):
    """The state of a session: the patient's policy (pair ID) and the slots that were offered."""

    policy: int
    until: float
    # the other service's slot ID -> clinic, doctor, Unix timestamp
    times: dict[str, tuple[str, str, int]] = {}


class ProxiedCallObserver:
    """An observer of the other service's responses, which are returned to the hub unchanged."""

    def __init__(self, context: Context, database: Database, directory: Directory) -> None:
        self._context = context
        self._database = database
        self._directory = directory
        self._visits = CitizenVisits(context)
        self._sessions: dict[str, _Session] = {}

    async def record(self, question: HubRequest, response: HttpResponse, patient: PatientIdentity) -> None:
        """Record a request and its response. Ignore messages that cannot be parsed."""
        try:
            message = read_message(response.body, response.headers)
        except InvalidEnvelope:
            return
        session = self._sessions.get(question.session)
        if question.method == "GetPatientInfo" and message.all("Patient_Id"):
            await self._start_session(question.session, patient)
        elif question.method == "GetScheduleInfo" and session is not None:
            offered = _parse_slots(question, message)
            earlier = [item for item in session.times.items() if item[0] not in offered]
            session.times = dict(earlier[-MAX_SLOTS_PER_SESSION:]) | offered
        elif SUCCESS_CODES.isdisjoint(message.all("Status_Code")):
            return
        elif question.method == "CreateAppointment" and session is not None:
            booking = "".join(message.all("Book_Id_Mis")[:1])
            slot = session.times.get(question.text("Slot_Id"))
            if booking and slot is not None:
                await self._database.write(lambda tx: self._record_booking(tx, session.policy, slot, booking))
        elif question.method == "CancelAppointment":
            await self._database.write(lambda tx: self._record_cancellation(tx, question.text("Book_Id_Mis")))

    async def _start_session(self, session: str, patient: PatientIdentity) -> None:
        now = self._context.clock.now()
        row = await self._database.read(lambda tx: self._directory.patient(tx, patient))
        self._sessions.pop(session, None)
        while self._sessions:  # they are ordered by age
            key, oldest = next(iter(self._sessions.items()))
            if oldest.until > now and len(self._sessions) < MAX_SESSIONS:
                break
            del self._sessions[key]
        if row is not None and session:
            self._sessions[session] = _Session(row.pair.id, now + SESSION_TTL_SECONDS)

    def _record_booking(self, tx: Transaction, policy: int, slot: tuple[str, str, int], booking: str) -> None:
        clinic, doctor, at = slot
        policy_row = self._context.load_pairs(tx, [policy]).get(policy)
        person = None if policy_row is None else identifying_fields(policy_row.pair)
        schedule = self._directory.schedule_of(tx, clinic, doctor, at)
        if person is not None and schedule is not None:
            free_slot = availability.slot_at(tx, str(schedule["schedule_id"]), at)
            self._visits.show(tx, booking, self._visits.visit(tx, person, schedule, at, free_slot))

    def _record_cancellation(self, tx: Transaction, booking: str) -> None:
        pair = refs.pair_id_for(tx, VISIT, "gosuslugi", booking)
        row = None if pair is None else self._context.load_pairs(tx, [pair]).get(pair)
        if row is not None and not bookings.is_booked_by_medmost(tx, row.pair.id):
            self._visits.change(tx, row, status="cancelled")


def _parse_slots(question: HubRequest, response: SoapMessage) -> dict[str, tuple[str, str, int]]:
    """Return the slots of one doctor from a response, by slot ID."""
    clinic = question.text("MO_OID")
    doctor = question.text("Specialist_SNILS")
    slots = {}
    for slot in response.element.iter("{*}Slots"):
        try:
            starts = datetime.fromisoformat(text_of(slot, "VisitTime"))
        except ValueError:
            continue
        starts = starts if starts.tzinfo is not None else starts.replace(tzinfo=MOSCOW)
        slots[text_of(slot, "Slot_Id")] = (clinic, doctor, int(starts.timestamp()))
    return slots
