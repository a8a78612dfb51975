"""Makes the request of one delivery and says what came of it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Literal

import msgspec

from medmost.domain.errors import Fatal, Refused, Stale, Transient
from medmost.domain.rate_limits import Purpose
from medmost.domain.record import Doc, Observation, Side
from medmost.domain.states import SendResult
from medmost.sync.outbound.schema_check import ShownForm
from medmost.systems.contract import Accepted, System, Unready, Write
from medmost.systems.error_mapping import crowded
from medmost.systems.http.limits import calling_for

FATAL_PAUSE = 15.0


class Request(msgspec.Struct, kw_only=True):
    """Holds a claimed delivery with the write that was worked out for it."""

    pair: int
    side: Side
    kind: str
    token: int
    lease_until: float
    op: Literal["create", "put", "delete"]
    ref: str | None
    doc: Doc | None
    base: Doc | None
    expected: int
    key: str
    origin: str | None
    natural: Doc | None  # the natural key in the target's wire form, for the look before a create
    again: bool  # an earlier try has no answer: look first
    only_look: bool  # and nothing may be sent any more
    repeat: bool  # a request for this row has reached the system before: it counts against the retry budget
    ended: bool  # the earlier try's own deadline has passed
    correlation: str
    first_at: float  # UTC seconds: when the side fell behind
    patient: bytes | None = None  # whose record it is (blind index)


class Outcome(msgspec.Struct, kw_only=True):
    """Says what came of a request; `settle` handles each kind of outcome."""

    flight: Request
    what: SendResult
    seen: Observation | None = None
    error: Transient | Refused | None = None
    unready: Unready | None = None
    accepted: Accepted | None = None


def not_sent(flight: Request) -> Outcome:
    """Returns the outcome of a request that never left, so that the next try starts clean."""
    return Outcome(flight=flight, what=SendResult.WAIT, error=crowded(flight.side))


Kinship = Literal["ours", "twin", "stranger"]


Related = Callable[[Request, Observation], Awaitable[Kinship]]


"""Says whose record a look has found.

One that is bound to another pair is never adopted (rule: one-pair-per-record); as long as it has the natural
key that our create would take, it is a twin.
"""


async def send(
    flight: Request,
    system: System,
    related: Related,
    now: Callable[[], float],
    form: ShownForm | None = None,
    purpose: Purpose | None = None,
) -> Outcome:
    """Sends one request, looking first where an earlier one may have arrived (rule: look-before-repeat).

    `form` tells whether the system still shows records as the document to be changed was read. `purpose` says
    what the request is for where that is no ordinary delivery, as when a citizen waits for the answer.
    """
    if now() >= flight.lease_until:
        return Outcome(flight=flight, what=SendResult.LATE)  # a lease outlives every request made under it
    try:
        with calling_for(purpose or ("retry" if flight.repeat else "sync")):
            if flight.op == "create":
                return await _create(flight, system, related, now)
            return await _change(flight, system, now, form)
    except Transient as error:
        return Outcome(flight=flight, what=SendResult.WAIT, error=error)
    except (Fatal, Stale) as error:
        return _waits(flight, error)
    except Refused as error:
        return await _after_refusal(flight, system, related, error)


def _waits(flight: Request, error: Fatal | Stale) -> Outcome:
    """Returns an outcome that lets the delivery wait: nothing was done, and the next try may fare better.

    Credentials that a system no longer takes wait until a person has mended them. A create or a search has no
    version, so a system that calls it stale speaks of something that passes.
    """
    waiting = Transient(error.code, error.ru, error.en, retry_after=FATAL_PAUSE, arrived=False)
    return Outcome(flight=flight, what=SendResult.WAIT, error=waiting)


async def _create(flight: Request, system: System, related: Related, now: Callable[[], float]) -> Outcome:
    """Looks for a record that may be there already, and creates it where there is none."""
    found = await _look(flight, system, related)
    if found is not None:
        return found
    if flight.only_look:
        return Outcome(flight=flight, what=SendResult.NOTHING)
    if now() >= flight.lease_until:
        # the look took too long: another may have taken over
        return Outcome(flight=flight, what=SendResult.LATE)
    return await _send(flight, system)


async def _look(flight: Request, system: System, related: Related) -> Outcome | None:
    """Looks for the record by our mark, if a create has left before, then by its key. None: no record."""
    if flight.again and flight.origin:
        for found in await system.find(flight.kind, origin=flight.origin):
            if await related(flight, found) == "ours":
                return Outcome(flight=flight, what=SendResult.SEEN, seen=found)
    twin = False
    if flight.natural is not None:
        for found in await system.find(flight.kind, natural=flight.natural):
            kinship = "stranger" if found.gone else await related(flight, found)
            if kinship == "ours":
                return Outcome(flight=flight, what=SendResult.SEEN, seen=found)
            twin = twin or kinship == "twin"
    return Outcome(flight=flight, what=SendResult.TWIN) if twin else None


async def _change(
    flight: Request, system: System, now: Callable[[], float], form: ShownForm | None
) -> Outcome:
    """Writes or deletes a known record. After an unanswered try, or at a newer version, it only reads."""
    assert flight.ref is not None
    if flight.again:
        return _about(flight, SendResult.SEEN, await system.read(flight.kind, flight.ref))
    if form is not None and flight.base is not None:
        shown = await form.outdated(flight.kind, flight.ref, flight.base)  # rule: current-form
        if shown is not None:
            return _about(
                flight, SendResult.OUTDATED if shown.version == flight.expected else SendResult.SEEN, shown
            )
        if now() >= flight.lease_until:
            return Outcome(flight=flight, what=SendResult.LATE)
    try:
        if flight.op == "delete":
            return _about(
                flight,
                SendResult.OK,
                await system.delete(flight.kind, flight.ref, flight.expected, flight.key),
            )
        return await _send(flight, system)
    except Stale:
        return _about(flight, SendResult.SEEN, await system.read(flight.kind, flight.ref))


def _about(flight: Request, what: SendResult, seen: Observation | None) -> Outcome:
    """Returns the outcome of an answer; `OTHER` where it shows another record than the one asked for."""
    other = seen is not None and seen.ref != flight.ref
    return (
        Outcome(flight=flight, what=SendResult.OTHER)
        if other
        else Outcome(flight=flight, what=what, seen=seen)
    )


async def _send(flight: Request, system: System) -> Outcome:
    assert flight.doc is not None
    answer = await system.write(
        Write(
            kind=flight.kind,
            ref=flight.ref,
            doc=flight.doc,
            base=flight.base,
            expected=flight.expected,
            key=flight.key,
            origin=flight.origin,
        )
    )
    if isinstance(answer, Accepted):
        return Outcome(flight=flight, what=SendResult.ACCEPTED, accepted=answer)
    if isinstance(answer, Unready):
        return Outcome(flight=flight, what=SendResult.UNREADY, unready=answer)
    if flight.ref is not None:
        return _about(flight, SendResult.OK, answer)
    if answer.origin not in (None, flight.origin):  # somebody else's record: ours is still to be looked for
        return Outcome(flight=flight, what=SendResult.OTHER)
    return Outcome(flight=flight, what=SendResult.OK, seen=answer)


async def _after_refusal(flight: Request, system: System, related: Related, error: Refused) -> Outcome:
    """Looks once more after a refused create: it may have met our own copy (rule: look-before-repeat)."""
    if flight.op == "create":
        try:
            found = await _look(msgspec.structs.replace(flight, again=True), system, related)
        except (Fatal, Stale) as failed:
            return _waits(flight, failed)
        except (Transient, Refused) as failed:
            return Outcome(
                flight=flight,
                what=SendResult.WAIT if isinstance(failed, Transient) else SendResult.REFUSED,
                error=failed,
            )
        if found is not None:
            return found
    return Outcome(flight=flight, what=SendResult.REFUSED, error=error)
