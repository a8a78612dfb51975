"""Send the request for one delivery and classify the result."""

from collections.abc import Awaitable, Callable
from typing import Literal

import msgspec

from medmost import failures
from medmost.domain.errors import Fatal, MedmostError, Refused, Stale, Transient
from medmost.domain.placeholders import RECORD_FAILED
from medmost.domain.reads.restores import compare_times
from medmost.domain.record import Doc, Observation, Side
from medmost.domain.routes import RouteName
from medmost.domain.states import SendResult
from medmost.domain.traffic.priorities import Priority
from medmost.domain.traffic.rate_limits import Purpose
from medmost.sync.drift.schema_check import SCHEMA_TTL_SECONDS, SchemaCheck, is_outdated
from medmost.systems.contract import Accepted, System, Unready, Write
from medmost.systems.error_mapping import local_limit_error, lost_response_error
from medmost.systems.http.limits import request_purpose
from medmost.systems.http.pacing import current_caller
from medmost.systems.route_calls import collecting_calls
from medmost.translation import Message
from medmost.translation import gettext as _

FATAL_RETRY_SECONDS = 15.0


class OutboundRequest(msgspec.Struct, kw_only=True):
    """A claimed delivery and the write that was computed for it."""

    pair: int
    side: Side
    kind: str
    token: int
    lease_until: float  # the latest start of a write whose timeout ends within the lease
    op: Literal["create", "put", "delete"]
    ref: str | None
    doc: Doc | None
    base: Doc | None
    expected: int
    key: str
    origin: str | None
    natural_key: Doc | None  # the natural key in the target's format, for the search before a create
    unconfirmed: bool  # an earlier attempt is unconfirmed, so a read-back comes first
    read_only: bool  # only the read-back is allowed, and the write must not be resent
    is_retry: bool  # an earlier request reached the system, so this one counts against the retry budget
    deadline_passed: bool  # the deadline of the earlier attempt has passed
    correlation: str
    first_at: float  # when the side became out of date, in UTC seconds
    claimed_at: float = 0.0
    previous_ref: str | None = None  # the side's record ID at that time, also for a create
    patient: bytes | None = None  # the blind index of the patient
    priority: Priority = Priority.CURRENT
    search_first: bool = True  # a create must be preceded by a search (see `create_search`)
    read_first: bool = False  # the record must be read before an update or delete
    modified_ms: int | None = None  # the modification time of the expected version
    names_other_patient: Callable[[Doc], bool] | None = None
    is_revised: Callable[[Doc], bool] | None = None  # tests for other content than the stored version has
    amend: Callable[[Doc], Doc] | None = None  # builds `doc` from the record as the system returns it
    before_create: Callable[[], Awaitable[None]] | None = None  # raises `Refused` to prevent it
    retracts: bool = False  # it withdraws or cancels a patient's copy
    passes_trial: bool = False  # it withdraws a wrong copy, which a trial permits
    reads_for_notice: bool = False  # only read the booking, whose notice needs its values
    decline_reason: str = ""  # only search for the booking, and decline it if the clinic does not have it

    @property
    def batch_op(self) -> str | None:
        """The operation if a batch can do all of the work, or None if the request needs its own calls."""
        if self.is_retry or self.unconfirmed or self.op == "delete":
            return None
        if self.op == "create":
            return None if self.search_first and self.natural_key is not None else self.op
        reads_first = self.read_first or self.reads_for_notice or self.amend is not None
        return None if reads_first or self.base is None else self.op


class Outcome(msgspec.Struct, kw_only=True):
    """The result of a request. `results` handles each type of result."""

    request: OutboundRequest
    result: SendResult
    observation: Observation | None = None
    error: Transient | Refused | None = None
    unready: Unready | None = None
    accepted: Accepted | None = None
    calls: dict[RouteName, bool] = {}  # see `systems.route_calls`


def not_sent(request: OutboundRequest) -> Outcome:
    """Return the outcome for a request that was never sent, so that the retry starts from scratch."""
    return Outcome(request=request, result=SendResult.WAIT, error=local_limit_error(request.side))


MatchType = Literal["own", "duplicate", "unrelated"]

MatchClassifier = Callable[[OutboundRequest, Observation], Awaitable[MatchType]]
"""A function that classifies a record returned by a search.

A record that is bound to another pair is never adopted (rule: one-pair-per-record). It is a duplicate
for as long as it has the natural key that the create would use.
"""


async def send(
    request: OutboundRequest,
    system: System,
    classify: MatchClassifier,
    now: Callable[[], float],
    *,
    schema_check: SchemaCheck | None = None,
    purpose: Purpose | None = None,
) -> Outcome:
    """Send one request, with a read-back first if an earlier attempt is unconfirmed.

    The read-back prevents duplicate writes (rule: look-before-repeat). `schema_check` verifies that the
    system still uses the schema of the document to be updated. `purpose` identifies a request that is not an
    ordinary delivery, such as a booking for which a citizen is waiting.

    After an unexpected exception, the write counts as unconfirmed and the delivery becomes a failed delivery.
    """
    try:
        with collecting_calls() as calls:
            outcome = await _send(
                request, system, classify, now=now, schema_check=schema_check, purpose=purpose
            )
        return msgspec.structs.replace(outcome, calls=calls)
    except OSError as raised:  # a custom connector did not translate a network error or a timeout
        error = lost_response_error(request.side, type(raised).__name__)
    except Exception as raised:
        event = "a delivery cannot be sent, holding it as a dead letter"
        failures.report(raised, event, RECORD_FAILED, system=request.side.value, pair=request.pair)
        error = Transient(RECORD_FAILED, _("an internal error occurred during sending"))
    return Outcome(request=request, result=SendResult.WAIT, error=error)


async def _send(
    request: OutboundRequest,
    system: System,
    classify: MatchClassifier,
    *,
    now: Callable[[], float],
    schema_check: SchemaCheck | None,
    purpose: Purpose | None,
) -> Outcome:
    if now() >= request.lease_until:
        # A request must finish before its lease expires.
        return Outcome(request=request, result=SendResult.LATE)
    try:
        with request_purpose(purpose or ("retry" if request.is_retry else "sync")):
            if request.op == "create":
                return await _create(request, system, classify, now)
            if request.reads_for_notice:
                return await _read_for_notice(request, system)
            if request.amend is not None:
                return await _amend(request, system, now)
            return await _update_or_delete(request, system, now, schema_check)
    except Transient as error:
        return Outcome(request=request, result=SendResult.WAIT, error=error)
    except (Fatal, Stale) as error:
        return _retry_later(request, error)
    except Refused as error:
        return await _handle_rejection(request, system, classify, error)


def _retry_later(request: OutboundRequest, error: Fatal | Stale) -> Outcome:
    """Return an outcome that postpones the delivery, because nothing was written and a retry may succeed.

    If the system rejects the credentials, the delivery waits until an operator fixes them. A create or a
    search has no expected version, so a `Stale` error for either is treated as temporary.
    """
    transient = Transient(error.code, Message.of(error), retry_after=FATAL_RETRY_SECONDS, arrived=False)
    transient.explanation = error.explanation
    return Outcome(request=request, result=SendResult.WAIT, error=transient)


async def _create(
    request: OutboundRequest, system: System, classify: MatchClassifier, now: Callable[[], float]
) -> Outcome:
    """Search for an existing record if one may exist, and create the record if there is none."""
    existing = await _find_existing(request, system, classify) if request.search_first else None
    if existing is not None:
        return existing
    if request.read_only:
        return Outcome(request=request, result=SendResult.NOTHING)
    if request.before_create is not None:
        await request.before_create()
    if now() >= request.lease_until:
        # The search took too long, so another worker may have claimed the delivery.
        return Outcome(request=request, result=SendResult.LATE)
    searched_at = now()

    async def is_still_absent(max_age_seconds: float) -> bool:
        nonlocal searched_at
        if now() - searched_at < max_age_seconds:
            return True
        try:
            found = await _find_existing(request, system, classify)
        except MedmostError:
            return False
        searched_at = now()
        return found is None

    if request.search_first:
        current_caller().is_still_absent = is_still_absent
    return await _write(request, system)


async def _find_existing(
    request: OutboundRequest, system: System, classify: MatchClassifier
) -> Outcome | None:
    """Search for the record by origin ID (if a create was sent before), then by natural key.

    Return None if neither the record nor a duplicate exists.
    """
    if request.unconfirmed and request.origin:
        for record in await system.find(request.kind, origin=request.origin):
            if await classify(request, record) == "own":
                return Outcome(request=request, result=SendResult.SEEN, observation=record)
    has_duplicate = False
    if request.natural_key is not None:
        for record in await system.find(request.kind, natural=request.natural_key):
            match_type = "unrelated" if record.gone else await classify(request, record)
            if match_type == "own":
                return Outcome(request=request, result=SendResult.SEEN, observation=record)
            has_duplicate = has_duplicate or match_type == "duplicate"
    return Outcome(request=request, result=SendResult.DUPLICATE_KEY) if has_duplicate else None


async def _read_for_notice(request: OutboundRequest, system: System) -> Outcome:
    assert request.ref is not None
    current = await system.read(request.kind, request.ref)
    return _checked_outcome(request, SendResult.NOTHING if current is None else SendResult.SEEN, current)


async def _amend(request: OutboundRequest, system: System, now: Callable[[], float]) -> Outcome:
    """Read a record and update it, without storing its contents."""
    assert request.ref is not None
    assert request.amend is not None
    current = await system.read(request.kind, request.ref)
    if current is None:
        return Outcome(request=request, result=SendResult.NOTHING)
    if current.doc is None or current.version != request.expected or _is_unexpected(request, current):
        return _checked_outcome(request, SendResult.SEEN, current)
    if now() >= request.lease_until:
        return Outcome(request=request, result=SendResult.LATE)
    request.base, request.doc = current.doc, request.amend(current.doc)
    return await _update_or_delete(request, system, now, None)


async def _update_or_delete(
    request: OutboundRequest, system: System, now: Callable[[], float], schema_check: SchemaCheck | None
) -> Outcome:
    """Update or delete a known record.

    After an unconfirmed attempt or a version conflict, read the record instead.
    """
    assert request.ref is not None
    if request.unconfirmed:
        return _checked_outcome(request, SendResult.SEEN, await system.read(request.kind, request.ref))
    if schema_check is not None and (request.base is not None or request.read_first):
        read = schema_check.read if request.read_first else schema_check.read_if_unverified
        current = await read(request.kind, request.ref, request.base or {})
        if current is None and request.read_first:
            # A restored system can give the ID of a lost record to a new record at any moment.
            return Outcome(request=request, result=SendResult.NOTHING)
        if current is not None and _is_unexpected(request, current):
            return _checked_outcome(request, SendResult.SEEN, current)
        # An older version may come from a lagging replica. If it does not, the write is rejected as stale.
        recent = current is not None and current.version >= request.expected
        if current is not None and recent and is_outdated(request.base or {}, current):  # rule: current-form
            result = SendResult.OUTDATED if current.version == request.expected else SendResult.SEEN
            return _checked_outcome(request, result, current)
        if now() >= request.lease_until:
            return Outcome(request=request, result=SendResult.LATE)
    checked_at = now()

    async def is_check_valid() -> bool:  # rule: current-form
        if (
            schema_check is not None
            and request.base
            and not schema_check.is_verified(request.kind, request.base)
        ):
            return False
        return now() - checked_at < SCHEMA_TTL_SECONDS

    try:
        with current_caller().guarded_by(is_check_valid):
            if request.op != "delete":
                return await _write(request, system)
            tombstone = await system.delete(request.kind, request.ref, request.expected, request.key)
            return _checked_outcome(request, SendResult.OK, tombstone)
    except Stale:
        return _checked_outcome(request, SendResult.SEEN, await system.read(request.kind, request.ref))


def _is_unexpected(request: OutboundRequest, current: Observation) -> bool:
    """Return whether the record is not the expected one in a way that a version check would miss.

    A restored system reuses version numbers, so a conditional write can succeed on a different edit or on
    another patient's record (rule: restored-system).
    """
    if current.inferred:
        return True
    order = compare_times(request.modified_ms, current.modified_ms)
    if current.ref != request.ref or current.version != request.expected:
        return current.ref != request.ref or (current.version < request.expected and order > 0)
    checks = filter(None, (request.names_other_patient, request.is_revised))
    return order != 0 or (current.doc is not None and any(check(current.doc) for check in checks))


def _checked_outcome(request: OutboundRequest, result: SendResult, record: Observation | None) -> Outcome:
    """Return the outcome for a response, or `OTHER` if it does not contain the requested record."""
    wrong_record = record is not None and record.ref != request.ref
    return (
        Outcome(request=request, result=SendResult.OTHER)
        if wrong_record
        else Outcome(request=request, result=result, observation=record)
    )


async def _write(request: OutboundRequest, system: System) -> Outcome:
    assert request.doc is not None
    response = await system.write(
        Write(
            kind=request.kind,
            ref=request.ref,
            doc=request.doc,
            base=request.base,
            expected=request.expected,
            key=request.key,
            origin=request.origin,
        )
    )
    if isinstance(response, Accepted):
        return Outcome(request=request, result=SendResult.ACCEPTED, accepted=response)
    if isinstance(response, Unready):
        return Outcome(request=request, result=SendResult.UNREADY, unready=response)
    if request.ref is not None:
        return _checked_outcome(request, SendResult.OK, response)
    if response.origin not in (None, request.origin):  # an unrelated record, so a read-back is still needed
        return Outcome(request=request, result=SendResult.OTHER)
    return Outcome(request=request, result=SendResult.OK, observation=response)


async def _handle_rejection(
    request: OutboundRequest, system: System, classify: MatchClassifier, error: Refused
) -> Outcome:
    """Search again after a rejected create (rule: look-before-repeat).

    The create may have conflicted with a record that medmost itself created earlier.
    """
    if request.op == "create":
        try:
            existing = await _find_existing(
                msgspec.structs.replace(request, unconfirmed=True), system, classify
            )
        except (Fatal, Stale) as failed:
            return _retry_later(request, failed)
        except (Transient, Refused) as failed:
            return Outcome(
                request=request,
                result=SendResult.WAIT if isinstance(failed, Transient) else SendResult.REFUSED,
                error=failed,
            )
        if existing is not None:
            return existing
    return Outcome(request=request, result=SendResult.REFUSED, error=error)
