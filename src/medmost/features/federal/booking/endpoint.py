"""The SOAP endpoint for КУ ФЭР, which routes each request according to the rollout stage of visits.

The hub has a single URL per clinic. Until medmost takes over, it forwards requests to the existing service.
"""

import asyncio
import hashlib
import time
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple, Protocol, cast

import structlog
from msgspec import structs

from medmost.domain import routes
from medmost.domain.errors import Fatal, MedmostError, Transient
from medmost.domain.record import Fields
from medmost.domain.rollout.stages import Stage
from medmost.domain.states import PairState
from medmost.features.federal.booking.book import BY_PATIENT, NOT_CONFIRMED, BookingHandler, BookingReply
from medmost.features.federal.booking.citizen_visits import VISIT
from medmost.features.federal.booking.codes import Reason
from medmost.features.federal.booking.directory import Directory, PatientIdentity, moscow_time, parse_slot_id
from medmost.features.federal.booking.protocol import BOOKING_METHODS, HubRequest, ResponseRenderer
from medmost.features.federal.booking.proxied_calls import ProxiedCallObserver
from medmost.features.federal.booking.queries import HubQueries, QueryResult
from medmost.metrics import Metrics
from medmost.store.channels import bookings as calls
from medmost.store.controls import stages
from medmost.store.database import Database, Work
from medmost.store.history import channel_successes, streaks
from medmost.store.records import refs
from medmost.store.records.pairs import PairRow
from medmost.store.repeated_reads import sharing_reads
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import identifying_fields
from medmost.systems.settings import FerSettings
from medmost.systems.soap.client import SoapClient
from medmost.systems.soap.envelope import (
    CONTENT_TYPES,
    IncomingCall,
    InvalidEnvelope,
    NetworkAllowlist,
    SoapResponse,
    fault_response,
    invalid_envelope_response,
    read_message,
)

log = structlog.get_logger()
SESSION_TTL_SECONDS: Final = 15 * 60.0
"""Seconds that a session stays associated with its patient."""
NETWORK_TIME_FRACTION: Final = 1 / 16
"""The fraction of the response time that is reserved for network latency to the hub."""
REPORT_SECONDS: Final = 1.0
"""A route's further successes, or overload rejections, within this time are not reported to the database."""
MAX_INSPECTED_BYTES: Final = 32_768
"""The size up to which a call from an address that is not allowed is parsed."""
PATIENT: Final = {
    "policy_number": "OMS_Number",
    "snils": "SNILS",
    "birth_date": "Birth_Date",
    "last_name": "Last_Name",
    "first_name": "First_Name",
    "patronymic": "Middle_Name",
    "sex_code": "Sex",
}
HUB_FAILURES: Final = ("ERROR_DATA_MIS", "RECORD_NOT_CREATED_AT_EPGU", "DATA_TRANSFER_ERROR_AT_EPGU")
"""The values of `Canceled_Reason` with which the hub itself withdraws a booking."""
FORWARDING_ERRORS: Final = {
    **dict.fromkeys((401, 403), "MM-SYS-DENIED"),
    **dict.fromkeys((404, 502, 503, 504), "MM-SYS-DOWN"),
}
"""The statuses with which a request has not reached the existing service. Its own faults have status 500."""


class LookupThrottle(Protocol):
    """A throttle that prevents brute-force guessing of patient data."""

    async def admit(self, name: str, address: str) -> None:
        """Raise Fatal after too many failed attempts."""
        ...

    def record_failure(self, name: str, address: str) -> None: ...

    def record_success(self, name: str, address: str) -> None: ...


class _Choice(NamedTuple):
    """The time that a patient wants to book. `policy` is a pair ID."""

    policy: int
    schedule: Fields
    at: int


class _Reject(Exception):  # control flow, not a failure
    """Raised to reject the hub's request with a reason."""

    def __init__(self, reason: Reason) -> None:
        super().__init__(reason)
        self.reason = reason


class _Forward(Exception):  # control flow, not a failure
    """Raised to forward the request to the existing service."""


class FerEndpoint:
    """The `ErWebService` endpoint. `forward` is the client for the existing service, if there is one."""

    def __init__(
        self,
        context: Context,
        database: Database,
        settings: FerSettings,
        *,
        directory: Directory,
        bookings: BookingHandler,
        dialect: ResponseRenderer,
        guesses: LookupThrottle,
        forward: SoapClient | None = None,
        metrics: Metrics | None = None,
    ) -> None:
        self._context = context
        self._database = database
        self._directory = directory
        self._bookings = bookings
        self._admission = bookings.admission
        self._metrics = metrics
        self._dialect = dialect
        self._throttle = guesses
        self._forward = forward
        self._observer = ProxiedCallObserver(context, database, directory)
        self._allowed_networks = NetworkAllowlist(settings.allow)
        self._timeout_seconds = settings.answer_within * (1 - NETWORK_TIME_FRACTION)
        self._tasks: set[asyncio.Task[object]] = set()
        self._last_reports: dict[routes.Route, tuple[float, str | None]] = {}
        self._queries = HubQueries(context, directory).by_method

    async def __call__(self, call: IncomingCall) -> SoapResponse:
        """Handle a request and respond with HTTP 200 and a result code in the body.

        A request from a network that is not allowed gets 403, and a malformed request gets a fault.
        """
        if call.address not in self._allowed_networks:
            log.warning(
                "rejected a hub request from an address that is not allowed", setting="gosuslugi.fer.allow"
            )
            if self._is_hub_request(call):
                self._report(routes.HUB_ADDRESS, "MM-FER-ADDRESS")
            return fault_response(call, "this address is not allowed", 403)
        if call.wsdl_for:
            return self._dialect.wsdl(call.wsdl_for)
        try:
            request = HubRequest(read_message(call.body, call.headers))
        except InvalidEnvelope as error:
            return invalid_envelope_response(call, error)
        self._report(routes.HUB_ADDRESS, None)
        return await self._handle_with_deadline(request, call)

    def _is_hub_request(self, call: IncomingCall) -> bool:
        """Return whether a call from an unknown address is a well-formed request, and not a scan."""
        if len(call.body) > MAX_INSPECTED_BYTES:
            return False
        try:
            return self._is_implemented(HubRequest(read_message(call.body, call.headers)).method)
        except InvalidEnvelope:
            return False

    def _report(self, route: routes.Route, error_code: str | None) -> None:
        """Count a success or a failure in the background, so that a busy database delays no response."""
        now = self._context.clock.now()
        last_at, last_code = self._last_reports.get(route, (0.0, None))
        if (
            error_code in (None, routes.BUSY)
            and error_code == last_code
            and 0 <= now - last_at < REPORT_SECONDS
        ):
            return
        self._last_reports[route] = now, error_code

        async def report() -> None:
            with suppress(MedmostError):  # other work reports a failure of the database
                await streaks.report(self._database, route, now, error_code)
                if error_code is None:
                    await channel_successes.report(self._database, routes.RouteName.FER, now)

        task = asyncio.create_task(report())
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def close(self) -> None:
        """Wait for the handlers that are still running after their requests timed out."""
        while self._tasks:
            await asyncio.wait(self._tasks)

    async def _handle_with_deadline(self, request: HubRequest, call: IncomingCall) -> SoapResponse:
        """Respond as soon as the result is available, or with "later" when the deadline passes.

        A timeout is treated like a disconnect: the handler finishes in the background and its work is rolled
        back.
        """
        now = time.monotonic()
        call = structs.replace(call, since=now, until=now + self._timeout_seconds)
        task = asyncio.create_task(self._dispatch(request, call))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        try:
            await asyncio.wait({task}, timeout=self._timeout_seconds)
        finally:
            if not task.done():
                call.gone.set()
        if task.done():
            stage, body = task.result()
            if body is None:
                return await self._proxy(request, call, stage)
        else:
            log.warning("hub request timed out", method=request.method)
            body = self._dialect.render_rejection(request, "later")
        return SoapResponse(200, CONTENT_TYPES[request.message.version], body)

    async def _dispatch(self, request: HubRequest, call: IncomingCall) -> tuple[Stage, bytes | None]:
        """Return the stage of visits and the response body (None if the request must be forwarded)."""
        method = request.method if request.is_plain_visit else ""
        if request.method == "GetPatientInfo" and self._forward is None and not self._admit():
            return Stage.FULL, self._dialect.render_rejection(request, "busy")  # no stage would forward it
        if method == "GetPatientInfo" and self._forward is None:
            stage, result = Stage.FULL, None  # every stage identifies patients
        else:
            stage, result = await self._read(request, call, partial(self._read_for_session, request, method))
        is_unsupported = not self._is_implemented(method) or request.wants_referrals
        if self._forward is not None and (
            not stage.share or (is_unsupported and await self._hand_over(request))
        ):
            return stage, None
        try:
            if method == "GetPatientInfo":
                return stage, await self._patient(request, call, stage)
            if method == "CancelAppointment":
                return stage, await self._cancel(request, call, stage)
            if not self._is_implemented(method):
                raise _Reject("unsupported")
            if isinstance(result, _Choice):
                return stage, await self._book(request, call, result)
            return stage, self._dialect.render(request, **self._accept(result))
        except _Forward:
            return stage, None
        except _Reject as rejection:
            return stage, self._dialect.render_rejection(request, rejection.reason)

    def _read_for_session(
        self, request: HubRequest, method: str, tx: Transaction
    ) -> tuple[Stage, QueryResult | _Choice | None]:
        """Read the stage, and in the same transaction the result of a query or the subject of a booking."""
        stage = stages.stage_of(tx, VISIT)
        query = self._queries.get(method)
        needs_session = query is not None or method == "CreateAppointment"
        if not needs_session or (self._forward is not None and not stage.share):
            return stage, None
        policy = self._session_policy(tx, request)
        if not isinstance(policy, PairRow):
            return stage, policy
        if query is None:
            return stage, self._read_choice(tx, request, policy) if stage.share else "later"
        return stage, query(tx, request, identifying_fields(policy.pair) or {}, stage)

    def _accept[T](self, result: T | Reason | None) -> T:
        """Return the result of a read, or raise its rejection. None stands for an unknown session.

        A read must not raise the rejection itself, because a rollback discards the prepared statements.
        During a rollout, an unknown session belongs to the existing service.
        """
        if result is None:
            raise _Reject("session_over") if self._forward is None else _Forward
        if isinstance(result, str):
            raise _Reject(cast("Reason", result))
        return result

    def _is_implemented(self, method: str) -> bool:
        return method in ("GetPatientInfo", *BOOKING_METHODS) or method in self._queries

    async def _hand_over(self, request: HubRequest) -> bool:
        """Return whether the existing service can handle an unsupported request.

        It would report a session that only medmost knows as expired. If the request identifies the patient
        again, the rest of the session belongs to that service.
        """
        needs_no_session = not self._is_implemented(request.method) or request.method == "CancelAppointment"
        if needs_no_session or request.continues_another_service:
            return True
        session = _digest(request.session)
        now = self._context.clock.now()
        if await self._database.read(lambda tx: calls.policy_of(tx, session, now)) is None:
            return True
        if request.method != "GetPatientInfo":
            return False
        await self._database.write(lambda tx: calls.end_session(tx, session))
        return True

    async def _proxy(self, request: HubRequest, call: IncomingCall, stage: Stage) -> SoapResponse:
        """Forward the request to the existing service and return its response unchanged.

        In stages that compare writes, the service's bookings are recorded for the comparison.
        """
        assert self._forward is not None
        headers = {
            name: value
            for name, value in call.headers.items()
            if name in ("content-type", "content-encoding", "soapaction")
        }
        try:
            response = await self._forward.send(call.body, headers)
        except Transient as error:
            log.warning(
                "cannot forward a hub request: the existing booking service is unavailable", code=error.code
            )
            self._report(routes.FORWARDING, error.code)
            if error.arrived:  # the booking may have succeeded, so a rejection could be wrong
                return SoapResponse(504, CONTENT_TYPES["1.1"], b"")
            version = request.message.version
            return SoapResponse(200, CONTENT_TYPES[version], self._dialect.render_rejection(request, "later"))
        self._report(routes.FORWARDING, FORWARDING_ERRORS.get(response.status))
        if stage.compares:
            await self._observer.record(request, response, _patient_identity(request))
        return SoapResponse(
            response.status, response.headers.get("Content-Type", CONTENT_TYPES["1.1"]), response.body
        )

    # ------------------------------------------------------------ identification
    async def _patient(self, request: HubRequest, call: IncomingCall, stage: Stage) -> bytes:
        """Find the patient and start a session. During a rollout, this routes the entire session."""
        identity = _patient_identity(request)
        name = identity.policy_number or identity.snils
        try:
            await self._throttle.admit(name, call.address)
        except Fatal:
            await self._count_failure(call, calls.CallOutcome.TOO_MANY_ATTEMPTS)
            raise _Reject("too_many_attempts") from None
        row = await self._read(request, call, lambda tx: self._directory.patient(sharing_reads(tx), identity))
        if self._forward is not None:
            if row is None or not stage.writes(row.bucket):
                raise _Forward
            if not self._admit():  # only the lookup has shown that medmost must serve this session
                raise _Reject("busy")
        if row is None:
            self._throttle.record_failure(name, call.address)
            await self._count_failure(call, calls.CallOutcome.UNKNOWN_PATIENT)
            raise _Reject("unknown_patient")
        self._throttle.record_success(name, call.address)
        now = self._context.clock.now()
        session = _digest(request.session)
        policy = row.pair.id
        if request.session:
            with self._admission.writes.of(call):
                await self._database.write(
                    lambda tx: calls.start_session(tx, session, policy, now, now + SESSION_TTL_SECONDS)
                )
        return self._dialect.render(request, patient=policy)

    def _admit(self) -> bool:
        """Return whether a new session may start, and report a rejection."""
        if self._admission.admit():
            return True
        if self._metrics is not None:
            self._metrics.fer_session_rejected()
        self._report(routes.OVERLOAD, routes.BUSY)
        return False

    # ------------------------------------------------------------ booking
    def _read_choice(self, tx: Transaction, request: HubRequest, policy: PairRow) -> _Choice | Reason:
        slot = parse_slot_id(request.text("Slot_Id"))
        clinic = request.text("MO_OID")
        if slot is None or (schedule := self._directory.schedule(tx, slot[0])) is None:
            return "not_found"
        if clinic and not self._directory.is_within(tx, str(schedule["organization_oid"]), clinic):
            return "not_found"
        return _Choice(policy.pair.id, schedule, slot[1])

    async def _book(self, request: HubRequest, call: IncomingCall, choice: _Choice) -> bytes:
        policy_id, schedule, at = choice
        reply = await self._bookings.book(policy_id, schedule, at, call)
        if reply.code == "busy":
            self._report(routes.OVERLOAD, routes.BUSY)
        room = str(schedule["room"] or "")
        return self._render_reply(request, reply, request.text("Slot_Id"), moscow_time(at), room)

    async def _cancel(self, request: HubRequest, call: IncomingCall, stage: Stage) -> bytes:
        """Cancel a visit. The booking ID is sufficient because medmost disclosed it only to the hub."""
        booking = request.text("Book_Id_Mis")
        if self._forward is not None and not await self._database.read(
            lambda tx: _booked_by_medmost(tx, booking)
        ):
            raise _Forward
        if not stage.share:
            raise _Reject("later")
        reason = BY_PATIENT
        if (cause := request.text("Canceled_Reason")) in HUB_FAILURES:
            log.warning("the hub could not complete a booking and is canceling it", reason=cause)
            reason = NOT_CONFIRMED
        reply = await self._bookings.cancel(booking, call, reason)
        if reply.code == "not_found":
            raise _Reject("unknown_booking")
        return self._render_reply(request, reply)

    def _render_reply(
        self, request: HubRequest, reply: BookingReply, slot: str = "", at: str = "", room: str = ""
    ) -> bytes:
        if reply.code != "done":
            raise _Reject(reply.code)
        return self._dialect.render(
            request, booked={"id": reply.booking, "slot": slot, "at": at, "room": room}
        )

    # ------------------------------------------------------------ helpers
    async def _read[T](self, request: HubRequest, call: IncomingCall, work: Work[T]) -> T:
        """Run a read for a request. Bookings and cancellations overtake the waiting queries."""
        if request.method not in BOOKING_METHODS:
            return await self._admission.query(call, partial(self._database.read, work))
        with self._admission.reads.of(call):
            return await self._database.read(work)

    async def _count_failure(self, call: IncomingCall, outcome: calls.CallOutcome) -> None:
        now = self._context.clock.now()
        seconds = time.monotonic() - call.since
        await self._database.write(lambda tx: calls.add_failed_identification(tx, outcome, now, seconds))

    def _session_policy(self, tx: Transaction, request: HubRequest) -> PairRow | Reason | None:
        """Return the policy of the request's session, or None if the session is unknown."""
        pair = calls.policy_of(tx, _digest(request.session), self._context.clock.now())
        row = None if pair is None else self._context.load_pairs(tx, [pair]).get(pair)
        if row is not None and (row.state == PairState.CLOSED or not self._directory.may_serve(tx, row)):
            return "session_over"
        return row


def _booked_by_medmost(tx: Transaction, booking: str) -> bool:
    pair = refs.pair_id_for(tx, VISIT, "gosuslugi", booking)
    return pair is not None and calls.is_booked_by_medmost(tx, pair)


def _patient_identity(request: HubRequest) -> PatientIdentity:
    return PatientIdentity(
        **{name: request.text(f"Patient_Data/{element}") for name, element in PATIENT.items()}
    )


def _digest(session: str) -> bytes:
    return hashlib.sha256(session.encode()).digest()
