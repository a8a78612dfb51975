"""Looks at bookings that another service answers,
so that the trial can compare what medmost would have entered.

What a booking is about is told over several calls: who the patient is, whose times were shown, which of them
was taken. That is remembered in this process, for as long as a dialogue lives.
"""

from __future__ import annotations

from datetime import datetime
from typing import Final

import msgspec

from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.booking.citizen_visits import VISIT, CitizenVisits
from medmost.features.booking.directory import Asked, Directory
from medmost.features.booking.protocol import Question
from medmost.store.channels import bookings
from medmost.store.database import Database
from medmost.store.records import refs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import identifying_fields
from medmost.systems.soap.envelope import Message, NoEnvelope, read_message, text_of

LIVES: Final = 15 * 60.0
MOST: Final = 10_000


class _Dialogue(msgspec.Struct):
    """What is known of a dialogue: the patient's policy (its pair), and the times that were shown."""

    policy: int
    until: float
    # the other service's name of a time -> clinic, doctor, UTC seconds
    times: dict[str, tuple[str, str, int]] = {}


class PassedCalls:
    """Reads the answers of the other service; they reach the hub unchanged."""

    def __init__(self, context: Context, database: Database, directory: Directory) -> None:
        self._context, self._database, self._directory = context, database, directory
        self._visits = CitizenVisits(context)
        self._dialogues: dict[str, _Dialogue] = {}

    async def note(self, question: Question, answer: bytes, patient: Asked) -> None:
        """Takes note of a call and its answer; whatever cannot be understood is left alone."""
        try:
            message = read_message(answer)
        except NoEnvelope:
            return
        dialogue = self._dialogues.get(question.session)
        if question.method == "GetPatientInfo" and message.all("Patient_Id"):
            await self._begin(question.session, patient)
        elif question.method == "GetScheduleInfo" and dialogue is not None:
            dialogue.times |= _times(question, message)
        elif "SUCCESS" not in message.all("Status_Code"):
            return
        elif question.method == "CreateAppointment" and dialogue is not None:
            booking, taken = (
                "".join(message.all("Book_Id_Mis")[:1]),
                dialogue.times.get(question.text("Slot_Id")),
            )
            if booking and taken is not None:
                await self._database.write(lambda tx: self._booked(tx, dialogue.policy, taken, booking))
        elif question.method == "CancelAppointment":
            await self._database.write(lambda tx: self._cancelled(tx, question.text("Book_Id_Mis")))

    async def _begin(self, session: str, patient: Asked) -> None:
        now = self._context.clock.now()
        row = await self._database.read(lambda tx: self._directory.patient(tx, patient))
        if len(self._dialogues) >= MOST:
            self._dialogues = {name: one for name, one in self._dialogues.items() if one.until > now}
        if row is not None and session:
            self._dialogues[session] = _Dialogue(row.pair.id, now + LIVES)

    def _booked(self, tx: Transaction, policy: int, taken: tuple[str, str, int], booking: str) -> None:
        clinic, doctor, at = taken
        holder = self._context.stored(tx, [policy]).get(policy)
        person = None if holder is None else identifying_fields(holder.pair)
        schedule = self._directory.schedule_of(tx, clinic, doctor, at)
        if person is not None and schedule is not None:
            self._visits.show(tx, booking, self._visits.visit(tx, person, schedule, at))

    def _cancelled(self, tx: Transaction, booking: str) -> None:
        pair = refs.pair_id_for(tx, VISIT, "gosuslugi", booking)
        row = None if pair is None else self._context.stored(tx, [pair]).get(pair)
        if row is not None and not bookings.is_ours(tx, row.pair.id):
            self._visits.change(tx, row, status="cancelled")


def _times(question: Question, answer: Message) -> dict[str, tuple[str, str, int]]:
    """Returns the times that an answer shows of one doctor."""
    clinic, doctor, found = question.text("MO_OID"), question.text("Specialist_SNILS"), {}
    for slot in answer.element.iter("{*}Slots"):
        try:
            starts = datetime.fromisoformat(text_of(slot, "VisitTime"))
        except ValueError:
            continue
        starts = starts if starts.tzinfo is not None else starts.replace(tzinfo=MOSCOW)
        found[text_of(slot, "Slot_Id")] = (clinic, doctor, int(starts.timestamp()))
    return found
