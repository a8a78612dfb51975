"""The test functions that verify the acceptance requirements listed in `catalog`."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable

import msgspec

from medmost.domain.errors import MedmostError, Refused, Transient
from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Fields, Side
from medmost.features.acceptance.isolation import DISCONNECTED
from medmost.features.acceptance.sample_records import CHANGES, differing
from medmost.features.acceptance.sandbox import MAX_RUN_SECONDS, MAX_WAIT_SECONDS, Workbench
from medmost.features.checks.connectivity import check
from medmost.i18n.system_titles import apply_system_titles
from medmost.logging import correlation
from medmost.systems.contract import complete_record
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

G, E = Side.GOSUSLUGI, Side.EMIAS
CheckFunction = Callable[[Workbench], Awaitable[list[Message]]]
"""A check. Its failure messages name kinds, fields and codes, but never contain values."""


class Requirement(msgspec.Struct, frozen=True):
    """A requirement with a stable ID, and the method and expected result of its test."""

    id: str
    text: Message
    method: Message
    expected: Message
    check: CheckFunction


# ---------------------------------------------------------------- comparing the systems
def synchronized_fields(kind: Kind) -> list[str]:
    return [field.name for field in kind.fields if field.only is None]


async def same_at_both(workbench: Workbench, kind: str, entered: Fields) -> list[Message]:
    """Check that each system has exactly one such record, with the field values that were entered."""
    names, failures = synchronized_fields(workbench.context.mappings[kind].kind), []
    for side in BOTH:
        found = await workbench.find_records(side, kind, entered)
        if len(found) != 1:
            failures.append(
                _("{kind}: {count} at {system}, not one").format(kind=kind, count=len(found), system=side)
            )
        failures += [
            _("{kind}.{name}: not as entered at {system}").format(kind=kind, name=name, system=side)
            for fields in list(found.values())[:1]
            for name in differing(entered, fields, names)
        ]
    return failures


def check_create(side: Side, kind: str, make_fields: Callable[[Workbench], Fields]) -> CheckFunction:
    """Return a test that a record created in `side` appears in both systems with all its fields."""

    async def check(workbench: Workbench) -> list[Message]:
        entered = make_fields(workbench)
        workbench.refs[f"{side} {kind}"] = await workbench.enter(side, kind, entered)
        await workbench.synchronize(kind)
        return await same_at_both(workbench, kind, entered)

    return check


def check_update(side: Side, kind: str, make_fields: Callable[[Workbench], Fields]) -> CheckFunction:
    """Return a test that a later change in `side` is propagated to the other system."""

    async def check(workbench: Workbench) -> list[Message]:
        changed = CHANGES[kind]
        await workbench.change(side, kind, workbench.refs[f"{side} {kind}"], changed)
        await workbench.synchronize(kind)
        return await same_at_both(workbench, kind, make_fields(workbench) | changed)

    return check


# ---------------------------------------------------------------- individual requirements
async def _access(workbench: Workbench) -> list[Message]:
    report = await check(workbench.context.mappings, workbench.ends, environment="stand")
    reachable = {finding.system for finding in report.findings if finding.code == "MM-CHECK-REACHABLE"}
    workbench.silent = [side for side in BOTH if side not in reachable]
    return [
        verbatim("{system}: {finding}").format(system=finding.system, finding=finding)
        for finding in report.findings
        if finding.severity == "problem"
    ]


async def _requests(workbench: Workbench) -> list[Message]:
    """Check that existing requests survive a mapping round trip, because only applicants can file them."""
    mapping, failures = workbench.context.mappings["request"], []
    for side in BOTH:
        async for page in workbench.ends[side].everything("request"):
            listed = [await complete_record(workbench.ends[side], record) for record in page.observations]
            bodies = [record.doc for record in listed if record is not None and record.doc is not None]
            readings = [(body, mapping.read(side, body)) for body in bodies]
            bad = [reading for __, reading in readings if reading.problems]
            if 2 * len(bad) > len(bodies):
                numbers = f"{len(bad)}/{len(bodies)}"
                failures.append(
                    _("request: {numbers} unreadable at {system}").format(numbers=numbers, system=side)
                )
            for body, reading in readings:
                again = (
                    mapping.read(side, mapping.write(side, reading.fields, body))
                    if not reading.problems
                    else reading
                )
                failures += [
                    _("request.{name}: changes when written at {system}").format(name=name, system=side)
                    for name in differing(reading.fields, again.fields, synchronized_fields(mapping.kind))
                ]
            break
    return failures


async def _listed(workbench: Workbench) -> list[Message]:
    """Check that every test record appears in the change feed, on which synchronization depends."""
    failures = []
    for side, system in workbench.systems.items():
        for kind in dict.fromkeys(kind for kind, __ in system.created):
            listed = {record.ref async for record in system.changed(kind)}
            if not {ref for created_kind, ref in system.created if created_kind == kind} <= listed:
                failures.append(
                    _("{kind}: the list of changes in {system} is incomplete").format(kind=kind, system=side)
                )
    return failures


async def _put_back(workbench: Workbench) -> list[Message]:
    """Check that a change to an organization in Gosuslugi is reverted, because EMIAS is authoritative."""
    (ref,) = await workbench.find_records(G, "organization", workbench.objects.organization())
    await workbench.change(G, "organization", ref, {"short_name": "Не то"})
    await workbench.synchronize("organization")
    return await same_at_both(
        workbench, "organization", workbench.objects.organization() | CHANGES["organization"]
    )


async def _nothing_twice(workbench: Workbench) -> list[Message]:
    failures = []
    if writes := await workbench.synchronize() + await workbench.synchronize():
        failures.append(_("{writes} writes for records in sync").format(writes=writes))
    for side, system in workbench.systems.items():
        counts: dict[tuple[str, str], int] = {}
        for kind, ref in system.created:
            record = await workbench.ends[side].read(kind, ref)
            reading = (
                None
                if record is None or record.doc is None
                else workbench.context.mappings[kind].read(side, record.doc)
            )
            key = None if reading is None else workbench.context.mappings[kind].kind.key_of(reading.fields)
            if key is not None:
                counts[kind, key] = counts.get((kind, key), 0) + 1
        failures += [
            _("{kind}: one record {times} times at {system}").format(kind=kind, times=times, system=side)
            for (kind, __), times in counts.items()
            if times > 1
        ]
    return failures


async def _same_key(workbench: Workbench) -> list[Message]:
    """Check that repeating a create with the same idempotency key produces a single record."""
    failures = []
    for side in BOTH:
        fields = workbench.objects.policy(workbench.objects.unlinked) | {"snils": None}
        key = f"acpt-{workbench.objects.tag}-{side}"
        refs = {await workbench.enter(side, "policy", fields, key) for __ in range(2)}
        if len(refs) != 1:
            failures.append(_("{system}: a repeated request made a second record").format(system=side))
    await workbench.synchronize()
    return failures


def check_rejection(side: Side) -> CheckFunction:
    """Return a test that a record without its required fields is rejected with a code and a reason."""

    async def check(workbench: Workbench) -> list[Message]:
        fields = {
            **workbench.objects.policy(workbench.objects.unlinked),
            "last_name": None,
            "birth_date": None,
        }
        try:
            await workbench.enter(side, "policy", fields)
        except Refused as refused:
            if refused.said and refused.reason.strip():
                return []
            return [_("{system}: rejected without a code or a message").format(system=side)]
        return [_("{system}: an incomplete record was accepted").format(system=side)]

    return check


async def _slot_taken(workbench: Workbench) -> list[Message]:
    """Check that booking a slot that is closed in EMIAS results in a rejected visit in Gosuslugi."""
    await workbench.enter(E, "slot", workbench.objects.slot(10) | {"status": "closed"})
    ref = await workbench.enter(G, "visit", workbench.objects.visit(workbench.objects.neighbour, 10))
    await workbench.synchronize("visit")
    record = await workbench.ends[G].read("visit", ref)
    fields = (
        {}
        if record is None or record.doc is None
        else workbench.context.mappings["visit"].read(G, record.doc).fields
    )
    if fields.get("status") != "rejected" or not fields.get("cancel_reason"):
        return [_("visit: a booking of a taken slot was not rejected with a reason")]
    return []


async def _conflict(workbench: Workbench) -> list[Message]:
    """Check that conflicting changes to a field are held for manual review and overwrite nothing."""
    for side, name in ((G, "Первая"), (E, "Вторая")):
        (ref,) = await workbench.find_records(
            side, "policy", workbench.objects.policy(workbench.objects.patient)
        )
        await workbench.change(side, "policy", ref, {"last_name": name})
    writes = await workbench.synchronize("policy")
    states = await workbench.states("policy")
    if writes or not states.get("conflict"):
        return [_("policy: a conflict was not held for review")]
    return []


async def _no_consent(workbench: Workbench) -> list[Message]:
    entered = workbench.objects.visit(workbench.objects.unlinked, 5)
    await workbench.enter(E, "visit", entered)
    await workbench.synchronize("visit")
    if await workbench.find_records(G, "visit", entered):
        return [_("visit: transferred to Gosuslugi without consent")]
    return []


async def _outage(workbench: Workbench) -> list[Message]:
    """Check that a visit booked in Gosuslugi during an EMIAS outage is delivered exactly once afterward."""
    entered = workbench.objects.visit(workbench.objects.patient, 8)
    workbench.systems[E].cut = True
    try:
        await workbench.enter(G, "visit", entered)
        with correlation(expected=DISCONNECTED):
            await workbench.synchronize("visit", timeout_seconds=0.0)
    finally:
        workbench.systems[E].cut = False
    await workbench.synchronize("visit")
    return await same_at_both(workbench, "visit", entered)


async def _delete(workbench: Workbench) -> list[Message]:
    ref = workbench.refs[f"{E} vaccination"]
    await workbench.systems[E].remove("vaccination", ref, f"acpt-{workbench.objects.tag}-d")
    await workbench.synchronize("vaccination")
    if await workbench.find_records(G, "vaccination", workbench.objects.vaccination()):
        return [_("vaccination: deleted at EMIAS, still at Gosuslugi").map(apply_system_titles)]
    return []


async def run_requirement(requirement: Requirement, workbench: Workbench) -> list[Message]:
    """Test one requirement and return its failures, including errors raised by a system or a test step."""
    if workbench.silent:
        return [_("not tried: {system} is not responding").format(system=side) for side in workbench.silent]
    started = time.monotonic()
    if workbench.waited > MAX_WAIT_SECONDS or started - workbench.started_at > MAX_RUN_SECONDS:
        return [_("not tried: the systems respond too slowly")]
    try:
        return await requirement.check(workbench)
    except MedmostError as error:
        workbench.waited += time.monotonic() - started if isinstance(error, Transient) else 0.0
        return [Message(error.text("ru"), error.text("en"))]
    except (LookupError, ValueError):
        return [_("a previous test did not create its record")]
