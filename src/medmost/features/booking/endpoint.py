"""Takes the calls of КУ ФЭР, and says by the stage of visits who answers them.

The hub has one address for a clinic. Until medmost is trusted, calls go on to the service that answers today.
"""

from __future__ import annotations

import asyncio
import hashlib
import time
from collections.abc import Awaitable, Callable
from typing import Final, Protocol

import structlog
from msgspec import structs

from medmost.domain.errors import Fatal, Transient
from medmost.domain.stages import Stage
from medmost.domain.states import PairState
from medmost.features.booking.book import Bookings, Reply
from medmost.features.booking.citizen_visits import VISIT
from medmost.features.booking.codes import Reason
from medmost.features.booking.directory import Asked, Directory, Doctor, moscow_time, slot_of, span_of
from medmost.features.booking.protocol import Dialect, Question
from medmost.features.booking.proxied_calls import PassedCalls
from medmost.store.channels import bookings as calls
from medmost.store.controls import stages
from medmost.store.database import Database
from medmost.store.records import refs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import identifying_fields
from medmost.systems.settings import FerSettings
from medmost.systems.soap.client import SoapClient
from medmost.systems.soap.envelope import (
    CONTENT_TYPES,
    Callers,
    HttpAnswer,
    IncomingCall,
    NoEnvelope,
    fault,
    read_message,
)

log = structlog.get_logger()
DIALOGUE: Final = 15 * 60.0
"""Seconds for which a session stays that of its patient."""
WAY: Final = 1 / 16
"""The share of the time for an answer that it needs to get to the hub."""
PATIENT: Final = {
    "policy_number": "OMS_Number",
    "snils": "SNILS",
    "birth_date": "Birth_Date",
    "last_name": "Last_Name",
    "first_name": "First_Name",
    "patronymic": "Middle_Name",
}


class Guesses(Protocol):
    """Slows down who tries one patient's data after another."""

    async def admit(self, name: str, address: str) -> None:
        """Raises Fatal after too many wrong tries."""
        ...

    def wrong(self, name: str, address: str) -> None: ...

    def right(self, name: str, address: str) -> None: ...


class _SayNo(Exception):  # an answer, no error
    """The hub is refused something."""

    def __init__(self, reason: Reason) -> None:
        super().__init__(reason)
        self.reason = reason


class _PassOn(Exception):  # an answer, no error
    """The call is another service's to answer."""


class FerDoor:
    """Answers `ErWebService`. `forward`: the service that answers until medmost does."""

    def __init__(
        self,
        context: Context,
        database: Database,
        settings: FerSettings,
        directory: Directory,
        bookings: Bookings,
        dialect: Dialect,
        guesses: Guesses,
        forward: SoapClient | None = None,
    ) -> None:
        self._context, self._database, self._directory, self._bookings = (
            context,
            database,
            directory,
            bookings,
        )
        self._dialect, self._guesses, self._forward = dialect, guesses, forward
        self._passed = PassedCalls(context, database, directory)
        self._callers, self._within = Callers(settings.allow), settings.answer_within * (1 - WAY)
        self._answering: set[asyncio.Task[tuple[Stage, bytes | None]]] = set()
        self._methods: dict[str, Callable[[Question, IncomingCall, Stage], Awaitable[bytes]]] = {
            "GetPatientInfo": self._patient,
            "GetMOInfoExtended": self._organizations,
            "GetServicePostSpecsInfo": self._posts,
            "GetServiceSpecsInfo": self._posts,
            "GetMOResourceInfo": self._doctors,
            "GetResourceInfo": self._doctors,
            "GetScheduleInfo": self._times,
            "CreateAppointment": self._book,
            "CancelAppointment": self._cancel,
        }

    async def __call__(self, call: IncomingCall) -> HttpAnswer:
        """Answers 200 with a code inside; 403 for a network that may not ask, 400 for what is no call."""
        if call.address not in self._callers:
            log.warning(
                "a call of the hub from an address that is not allowed", setting="gosuslugi.fer.allow"
            )
            return HttpAnswer(403, CONTENT_TYPES["1.1"], fault("this address may not call"))
        try:
            question = Question(read_message(call.body))
        except NoEnvelope as wrong:
            return HttpAnswer(400, CONTENT_TYPES["1.1"], fault(str(wrong)))
        return await self._in_time(question, call)

    async def close(self) -> None:
        """Waits for what goes on behind answers that were given because their time was over."""
        while self._answering:
            await asyncio.wait(self._answering)

    async def _in_time(self, question: Question, call: IncomingCall) -> HttpAnswer:
        """Answers a call as soon as its answer is known, and "later" when its time is over.

        Then the hub is as good as gone: what is under way for it ends without it, and is taken back.
        """
        now = time.monotonic()
        call = structs.replace(call, since=now, until=now + self._within)
        answering = asyncio.create_task(self._answer(question, call))
        self._answering.add(answering)
        answering.add_done_callback(self._answering.discard)
        try:
            await asyncio.wait({answering}, timeout=self._within)
        finally:
            if not answering.done():
                call.gone.set()
        if answering.done():
            stage, body = answering.result()
            if body is None:
                return await self._passed_on(question, call, stage)
        else:
            log.warning("a call of the hub ran out of time", method=question.method)
            body = self._dialect.refusal(question, "later")
        return HttpAnswer(200, CONTENT_TYPES[question.message.version], body)

    async def _answer(self, question: Question, call: IncomingCall) -> tuple[Stage, bytes | None]:
        """Returns the stage of visits and the answer; None where another service has to give it."""
        stage = (await self._database.read(stages.stages))[VISIT].stage
        method = self._methods.get(question.method)
        if self._forward is not None and (method is None or not stage.share):
            return stage, None
        try:
            if method is None:
                raise _SayNo("unsupported")
            return stage, await method(question, call, stage)
        except _PassOn:
            return stage, None
        except _SayNo as no:
            return stage, self._dialect.refusal(question, no.reason)

    async def _passed_on(self, question: Question, call: IncomingCall, stage: Stage) -> HttpAnswer:
        """Lets the other service answer, word for word.

        While visits are on trial, its bookings are compared.
        """
        assert self._forward is not None
        kept = {name: value for name, value in call.headers.items() if name in ("content-type", "soapaction")}
        try:
            answer = await self._forward.send(call.body, kept)
        except Transient as error:
            log.warning("the service that answers the hub is away", code=error.code)
            if error.arrived:  # it may have booked: whoever says "no" then may be wrong
                return HttpAnswer(504, CONTENT_TYPES["1.1"], b"")
            version = question.message.version
            return HttpAnswer(200, CONTENT_TYPES[version], self._dialect.refusal(question, "later"))
        if stage.compares:
            await self._passed.note(question, answer.body, _asked(question))
        return HttpAnswer(
            answer.status, answer.headers.get("Content-Type", CONTENT_TYPES["1.1"]), answer.body
        )

    # ------------------------------------------------------------ questions
    async def _patient(self, question: Question, call: IncomingCall, stage: Stage) -> bytes:
        """Finds the patient and begins a dialogue. In a roll-out this decides whose the whole dialogue is."""
        identity = _asked(question)
        name = identity.policy_number or identity.snils
        try:
            await self._guesses.admit(name, call.address)
        except Fatal:
            raise _SayNo("later") from None
        row = await self._database.read(lambda tx: self._directory.patient(tx, identity))
        if self._forward is not None and (row is None or not stage.writes(row.bucket)):
            raise _PassOn
        if row is None:
            self._guesses.wrong(name, call.address)
            raise _SayNo("unknown_patient")
        self._guesses.right(name, call.address)
        now, session, policy = self._context.clock.now(), _digest(question.session), row.pair.id
        if question.session:
            await self._database.write(
                lambda tx: calls.begin_dialogue(tx, session, policy, now, now + DIALOGUE)
            )
        return self._dialect.answer(question, patient=policy)

    async def _organizations(self, question: Question, _: IncomingCall, __: Stage) -> bytes:
        policy = await self._policy(question)
        attached = str((identifying_fields(policy.pair) or {}).get("clinic_oid") or "")
        found = await self._database.read(lambda tx: self._directory.organizations(tx, attached))
        if not found:
            raise _SayNo("not_found")
        return self._dialect.answer(question, organizations=found)

    async def _posts(self, question: Question, _: IncomingCall, __: Stage) -> bytes:
        await self._policy(question)
        clinic = question.text("MO_Id") or question.text("MO_OID")
        found = await self._database.read(lambda tx: self._directory.posts(tx, clinic))
        if not found:
            raise _SayNo("not_found")
        return self._dialect.answer(question, posts=found)

    async def _doctors(self, question: Question, _: IncomingCall, stage: Stage) -> bytes:
        await self._policy(question)
        # The older version names a post by what `_posts` gave it: organization and post in one.
        pairs_of = [one.rpartition("/") for one in question.all("ServiceSpec_Id")]
        clinics = question.all("MO_OID", "MO_Id") + [clinic for clinic, _, _ in pairs_of if clinic]
        posts = question.all("Post_Id") + [post for _, _, post in pairs_of]
        span = span_of(
            self._context.clock.now(),
            question.text("Start_Date_Range"),
            question.text("End_Date_Range"),
        )

        def look(tx: Transaction) -> dict[str, list[Doctor]]:
            found = {one: self._directory.doctors(tx, one, posts, span) for one in dict.fromkeys(clinics)}
            return {one: some for one, some in found.items() if some}

        doctors = await self._database.read(look)
        if not doctors:
            raise _SayNo("not_found")
        if not stage.share:
            doctors = {
                one: [structs.replace(doctor, days=()) for doctor in some] for one, some in doctors.items()
            }
        return self._dialect.answer(question, doctors=doctors)

    async def _times(self, question: Question, _: IncomingCall, stage: Stage) -> bytes:
        await self._policy(question)
        span = span_of(
            self._context.clock.now(),
            question.text("Start_Date_Range") or question.text("StartDateRange"),
            question.text("End_Date_Range") or question.text("EndDateRange"),
            question.text("Start_Time_Range") or question.text("StartTimeRange"),
            question.text("End_Time_Range") or question.text("EndTimeRange"),
        )
        schedules, clinic, posts = (
            question.all("Resource_Id"),
            question.text("MO_OID"),
            question.all("Post_Id"),
        )
        doctor = question.text("Specialist_SNILS")
        found = await self._database.read(
            lambda tx: (
                self._directory.times_of(tx, schedules, span)
                if schedules
                else self._directory.times(tx, clinic, doctor, posts, span)
            )
        )
        if not found or not stage.share:
            raise _SayNo("no_time")
        return self._dialect.answer(question, times=found)

    # ------------------------------------------------------------ booking
    async def _book(self, question: Question, call: IncomingCall, stage: Stage) -> bytes:
        policy, slot = await self._policy(question), slot_of(question.text("Slot_Id"))
        if not stage.share:
            raise _SayNo("later")
        if slot is None:
            raise _SayNo("not_found")
        shown = await self._database.read(lambda tx: self._directory.schedule(tx, slot[0]))
        clinic = question.text("MO_OID")
        if shown is None or (clinic and shown["organization_oid"] != clinic):
            raise _SayNo("not_found")
        reply = await self._bookings.book(policy.pair.id, *slot, call)
        return self._replied(question, reply, question.text("Slot_Id"), moscow_time(slot[1]))

    async def _cancel(self, question: Question, call: IncomingCall, stage: Stage) -> bytes:
        """Cancels by the number of the booking alone: only medmost has given it to the hub."""
        booking = question.text("Book_Id_Mis")
        if self._forward is not None and not await self._database.read(lambda tx: _is_ours(tx, booking)):
            raise _PassOn
        if not stage.share:
            raise _SayNo("later")
        return self._replied(question, await self._bookings.cancel(booking, call))

    def _replied(self, question: Question, reply: Reply, slot: str = "", at: str = "") -> bytes:
        if reply.answer != "done":
            raise _SayNo(reply.answer)
        return self._dialect.answer(question, booked={"id": reply.booking, "slot": slot, "at": at})

    # ------------------------------------------------------------ inside
    async def _policy(self, question: Question) -> PairRow:
        """Returns the policy that the session is about.

        In a roll-out a session without one is another service's.
        """

        def look(tx: Transaction) -> PairRow | None:
            pair = calls.policy_of(tx, _digest(question.session), self._context.clock.now())
            return None if pair is None else self._context.stored(tx, [pair]).get(pair)

        row = await self._database.read(look)
        if row is None and self._forward is not None:
            raise _PassOn
        if row is None or row.state == PairState.CLOSED:
            raise _SayNo("session_over")
        return row


def _is_ours(tx: Transaction, booking: str) -> bool:
    pair = refs.pair_id_for(tx, VISIT, "gosuslugi", booking)
    return pair is not None and calls.is_ours(tx, pair)


def _asked(question: Question) -> Asked:
    return Asked(**{name: question.text(f"Patient_Data/{word}") for name, word in PATIENT.items()})


def _digest(session: str) -> bytes:
    return hashlib.sha256(session.encode()).digest()
