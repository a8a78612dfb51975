"""The test functions that verify the acceptance requirements listed in `catalog`."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable

import msgspec

from medmost.domain.errors import MedmostError, Refused, Transient
from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Fields, Side
from medmost.features.acceptance.isolation import CUT
from medmost.features.acceptance.sample_records import CHANGES, differing
from medmost.features.acceptance.sandbox import LONGEST, WHOLE, Workbench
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
    act: CheckFunction


# ---------------------------------------------------------------- comparing the systems
def carried(kind: Kind) -> list[str]:
    return [field.name for field in kind.fields if field.only is None]


async def same_at_both(rig: Workbench, kind: str, entered: Fields) -> list[Message]:
    """Check that each system has exactly one such record, with the field values that were entered."""
    names, failures = carried(rig.context.mappings[kind].kind), []
    for side in BOTH:
        found = await rig.shown(side, kind, entered)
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


def crosses(side: Side, kind: str, made: Callable[[Workbench], Fields]) -> CheckFunction:
    """Return a test that a record created in `side` appears in both systems with all its fields."""

    async def act(rig: Workbench) -> list[Message]:
        entered = made(rig)
        rig.refs[f"{side} {kind}"] = await rig.enter(side, kind, entered)
        await rig.level(kind)
        return await same_at_both(rig, kind, entered)

    return act


def follows(side: Side, kind: str, made: Callable[[Workbench], Fields]) -> CheckFunction:
    """Return a test that a later change in `side` is propagated to the other system."""

    async def act(rig: Workbench) -> list[Message]:
        changed = CHANGES[kind]
        await rig.change(side, kind, rig.refs[f"{side} {kind}"], changed)
        await rig.level(kind)
        return await same_at_both(rig, kind, made(rig) | changed)

    return act


# ---------------------------------------------------------------- individual requirements
async def _access(rig: Workbench) -> list[Message]:
    report = await check(rig.context.mappings, rig.ends, environment="stand")
    reachable = {finding.system for finding in report.findings if finding.code == "MM-CHECK-REACHABLE"}
    rig.silent = [side for side in BOTH if side not in reachable]
    return [
        verbatim("{system}: {finding}").format(system=finding.system, finding=finding)
        for finding in report.findings
        if finding.severity == "problem"
    ]


async def _requests(rig: Workbench) -> list[Message]:
    """Check that existing requests survive a mapping round trip, because only applicants can file them."""
    mapping, failures = rig.context.mappings["request"], []
    for side in BOTH:
        async for page in rig.ends[side].everything("request"):
            listed = [await complete_record(rig.ends[side], record) for record in page.observations]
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
                    for name in differing(reading.fields, again.fields, carried(mapping.kind))
                ]
            break
    return failures


async def _listed(rig: Workbench) -> list[Message]:
    """Check that every test record appears in the change feed, on which synchronization depends."""
    failures = []
    for side, system in rig.systems.items():
        for kind in dict.fromkeys(kind for kind, __ in system.made):
            listed = {record.ref async for record in system.changed(kind)}
            if not {ref for created_kind, ref in system.made if created_kind == kind} <= listed:
                failures.append(
                    _("{kind}: the list of changes in {system} is incomplete").format(kind=kind, system=side)
                )
    return failures


async def _put_back(rig: Workbench) -> list[Message]:
    """Check that a change to an organization in Gosuslugi is reverted, because EMIAS is authoritative."""
    (ref,) = await rig.shown(G, "organization", rig.objects.organization())
    await rig.change(G, "organization", ref, {"short_name": "Не то"})
    await rig.level("organization")
    return await same_at_both(rig, "organization", rig.objects.organization() | CHANGES["organization"])


async def _nothing_twice(rig: Workbench) -> list[Message]:
    failures = []
    if writes := await rig.level() + await rig.level():
        failures.append(_("{writes} writes for records in sync").format(writes=writes))
    for side, system in rig.systems.items():
        counts: dict[tuple[str, str], int] = {}
        for kind, ref in system.made:
            record = await rig.ends[side].read(kind, ref)
            reading = (
                None
                if record is None or record.doc is None
                else rig.context.mappings[kind].read(side, record.doc)
            )
            key = None if reading is None else rig.context.mappings[kind].kind.key_of(reading.fields)
            if key is not None:
                counts[kind, key] = counts.get((kind, key), 0) + 1
        failures += [
            _("{kind}: one record {times} times at {system}").format(kind=kind, times=times, system=side)
            for (kind, __), times in counts.items()
            if times > 1
        ]
    return failures


async def _same_key(rig: Workbench) -> list[Message]:
    """Check that repeating a create with the same idempotency key produces a single record."""
    failures = []
    for side in BOTH:
        fields, key = (
            rig.objects.policy(rig.objects.stranger) | {"snils": None},
            f"acpt-{rig.objects.tag}-{side}",
        )
        refs = {await rig.enter(side, "policy", fields, key) for __ in range(2)}
        if len(refs) != 1:
            failures.append(_("{system}: a repeated request made a second record").format(system=side))
    await rig.level()
    return failures


def refuses(side: Side) -> CheckFunction:
    """Return a test that a record without its required fields is rejected with a code and a reason."""

    async def act(rig: Workbench) -> list[Message]:
        fields = {**rig.objects.policy(rig.objects.stranger), "last_name": None, "birth_date": None}
        try:
            await rig.enter(side, "policy", fields)
        except Refused as refused:
            if refused.said and refused.reason.strip():
                return []
            return [_("{system}: rejected without a code or a message").format(system=side)]
        return [_("{system}: an incomplete record was accepted").format(system=side)]

    return act


async def _slot_taken(rig: Workbench) -> list[Message]:
    """Check that booking a slot that is closed in EMIAS results in a rejected visit in Gosuslugi."""
    await rig.enter(E, "slot", rig.objects.slot(10) | {"status": "closed"})
    ref = await rig.enter(G, "visit", rig.objects.visit(rig.objects.neighbour, 10))
    await rig.level("visit")
    record = await rig.ends[G].read("visit", ref)
    fields = (
        {}
        if record is None or record.doc is None
        else rig.context.mappings["visit"].read(G, record.doc).fields
    )
    if fields.get("status") != "rejected" or not fields.get("cancel_reason"):
        return [_("visit: a booking of a taken slot was not rejected with a reason")]
    return []


async def _conflict(rig: Workbench) -> list[Message]:
    """Check that conflicting changes to a field are held for manual review and overwrite nothing."""
    for side, name in ((G, "Первая"), (E, "Вторая")):
        (ref,) = await rig.shown(side, "policy", rig.objects.policy(rig.objects.patient))
        await rig.change(side, "policy", ref, {"last_name": name})
    writes = await rig.level("policy")
    states = await rig.states("policy")
    if writes or not states.get("conflict"):
        return [_("policy: a conflict was not held for review")]
    return []


async def _no_consent(rig: Workbench) -> list[Message]:
    entered = rig.objects.visit(rig.objects.stranger, 5)
    await rig.enter(E, "visit", entered)
    await rig.level("visit")
    if await rig.shown(G, "visit", entered):
        return [_("visit: transferred to Gosuslugi without consent")]
    return []


async def _outage(rig: Workbench) -> list[Message]:
    """Check that a visit booked in Gosuslugi during an EMIAS outage is delivered exactly once afterward."""
    entered = rig.objects.visit(rig.objects.patient, 8)
    rig.systems[E].cut = True
    try:
        await rig.enter(G, "visit", entered)
        with correlation(expected=CUT):
            await rig.level("visit", patience=0.0)
    finally:
        rig.systems[E].cut = False
    await rig.level("visit")
    return await same_at_both(rig, "visit", entered)


async def _delete(rig: Workbench) -> list[Message]:
    ref = rig.refs[f"{E} vaccination"]
    await rig.systems[E].remove("vaccination", ref, f"acpt-{rig.objects.tag}-d")
    await rig.level("vaccination")
    if await rig.shown(G, "vaccination", rig.objects.vaccination()):
        return [_("vaccination: deleted at EMIAS, still at Gosuslugi").map(apply_system_titles)]
    return []


async def run_requirement(requirement: Requirement, rig: Workbench) -> list[Message]:
    """Test one requirement and return its failures, including errors raised by a system or a test step."""
    if rig.silent:
        return [_("not tried: {system} is not responding").format(system=side) for side in rig.silent]
    started = time.monotonic()
    if rig.waited > LONGEST or started - rig.began > WHOLE:
        return [_("not tried: the systems respond too slowly")]
    try:
        return await requirement.act(rig)
    except MedmostError as error:
        rig.waited += time.monotonic() - started if isinstance(error, Transient) else 0.0
        return [Message(error.text("ru"), error.text("en"))]
    except (LookupError, ValueError):
        return [_("a previous test did not create its record")]
