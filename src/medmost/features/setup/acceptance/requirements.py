"""The test functions that verify the acceptance requirements listed in `catalog`."""

import time
from collections.abc import Awaitable, Callable

import msgspec

from medmost.domain.errors import MedmostError, Refused, Transient
from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Fields, Side
from medmost.features.setup.acceptance.isolation import DISCONNECTED
from medmost.features.setup.acceptance.sample_records import CHANGES, differing
from medmost.features.setup.acceptance.sandbox import MAX_RUN_SECONDS, MAX_WAIT_SECONDS, Sandbox
from medmost.features.setup.checks.connectivity import check
from medmost.i18n.system_titles import apply_system_titles
from medmost.logging import correlation
from medmost.systems.contract import complete_record
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

CheckFunction = Callable[[Sandbox], Awaitable[list[Message]]]
"""A check. Its failure messages name kinds, fields and codes, but never contain values."""
MakeFields = Callable[[Sandbox], Fields]


class Requirement(msgspec.Struct, frozen=True):
    """A requirement with a stable ID, and the method and expected result of its test.

    Attributes:
        kinds: The requirement applies only if records of at least one of these kinds can be tested. If
            there are none, it always applies.
    """

    id: str
    text: Message
    method: Message
    expected: Message
    check: CheckFunction
    kinds: tuple[str, ...] = ()


# ---------------------------------------------------------------- comparing the systems
def synchronized_fields(kind: Kind) -> list[str]:
    return [field.name for field in kind.fields if field.only is None]


async def same_at_both(sandbox: Sandbox, kind: str, entered: Fields) -> list[Message]:
    """Check that each system has exactly one such record, with the field values that were entered."""
    names = synchronized_fields(sandbox.context.declared_kind(kind))
    failures = []
    for side in BOTH:
        found = await sandbox.find_records(side, kind, entered)
        if len(found) != 1:
            failures.append(_(t"{kind}: expected one record in {side}, found {len(found)}"))
        failures += [
            _(t"{kind}.{name}: the value in {side} differs from the entered value")
            for fields in list(found.values())[:1]
            for name in differing(entered, fields, names)
        ]
    return failures


def check_create(side: Side, kind: str, make_fields: MakeFields) -> CheckFunction:
    """Return a test that a record created in `side` appears in both systems with all its fields."""

    async def check(sandbox: Sandbox) -> list[Message]:
        entered = make_fields(sandbox)
        sandbox.refs[f"{side} {kind}"] = await sandbox.create_as_user(side, kind, entered)
        await sandbox.synchronize(kind)
        return await same_at_both(sandbox, kind, entered)

    return check


def check_update(side: Side, kind: str, make_fields: MakeFields) -> CheckFunction:
    """Return a test that a later change in `side` is propagated to the other system."""

    async def check(sandbox: Sandbox) -> list[Message]:
        changed = CHANGES[kind]
        await sandbox.change(side, kind, sandbox.refs[f"{side} {kind}"], changed)
        await sandbox.synchronize(kind)
        return await same_at_both(sandbox, kind, make_fields(sandbox) | changed)

    return check


# ---------------------------------------------------------------- individual requirements
async def check_access(sandbox: Sandbox) -> list[Message]:
    report = await check(sandbox.context.mappings, sandbox.unfiltered_systems, environment="stand")
    reachable = {finding.system for finding in report.findings if finding.code == "MM-CHECK-REACHABLE"}
    used = BOTH if sandbox.context.uses_exchange else (Side.EMIAS,)
    sandbox.unreachable_systems = [side for side in used if side not in reachable]
    return [
        verbatim("{system}: {finding}").format(system=finding.system, finding=finding)
        for finding in report.findings
        if finding.severity == "problem"
    ]


async def check_requests(sandbox: Sandbox) -> list[Message]:
    """Check that existing requests survive a mapping round trip, because only applicants can file them."""
    mapping = sandbox.context.mappings["request"]
    failures = []
    for side in BOTH:
        async for page in sandbox.unfiltered_systems[side].everything("request"):
            listed = [
                await complete_record(sandbox.unfiltered_systems[side], record)
                for record in page.observations
            ]
            bodies = [record.doc for record in listed if record is not None and record.doc is not None]
            readings = [(body, mapping.read(side, body)) for body in bodies]
            bad = [reading for __, reading in readings if reading.problems]
            if 2 * len(bad) > len(bodies):
                numbers = f"{len(bad)}/{len(bodies)}"
                failures.append(_(t"request: {numbers} records in {side} cannot be read"))
            for body, reading in readings:
                again = (
                    mapping.read(side, mapping.write(side, reading.fields, body))
                    if not reading.problems
                    else reading
                )
                failures += [
                    _(t"request.{name}: the value changes when it is written to {side}")
                    for name in differing(reading.fields, again.fields, synchronized_fields(mapping.kind))
                ]
            break
    return failures


async def check_listed(sandbox: Sandbox) -> list[Message]:
    """Check that every test record appears in the change feed, on which synchronization depends."""
    failures = []
    for side, system in sandbox.systems.items():
        for kind in dict.fromkeys(kind for kind, __ in system.created):
            listed = {record.ref async for record in system.changed(kind)}
            if not {ref for created_kind, ref in system.created if created_kind == kind} <= listed:
                failures.append(_(t"{kind}: the list of changes in {side} is incomplete"))
    return failures


async def check_overwrite_is_reverted(sandbox: Sandbox) -> list[Message]:
    """Check that a change to an organization in Gosuslugi is reverted, because EMIAS is authoritative."""
    (ref,) = await sandbox.find_records(Side.GOSUSLUGI, "organization", sandbox.objects.organization())
    await sandbox.change(Side.GOSUSLUGI, "organization", ref, {"short_name": "Не то"})
    await sandbox.synchronize("organization")
    return await same_at_both(
        sandbox, "organization", sandbox.objects.organization() | CHANGES["organization"]
    )


async def check_no_duplicates(sandbox: Sandbox) -> list[Message]:
    failures = []
    if writes := await sandbox.synchronize() + await sandbox.synchronize():
        failures.append(_(t"{writes} writes were sent although the records were in sync"))
    for side, system in sandbox.systems.items():
        counts: dict[tuple[str, str], int] = {}
        for kind, ref in system.created:
            record = await sandbox.unfiltered_systems[side].read(kind, ref)
            reading = (
                None
                if record is None or record.doc is None
                else sandbox.context.mappings[kind].read(side, record.doc)
            )
            key = None if reading is None else sandbox.context.declared_kind(kind).key_of(reading.fields)
            if key is not None:
                counts[kind, key] = counts.get((kind, key), 0) + 1
        failures += [
            _(t"{kind}: {times} records in {side} have the same key")
            for (kind, __), times in counts.items()
            if times > 1
        ]
    return failures


async def check_same_key(sandbox: Sandbox) -> list[Message]:
    """Check that repeating a create with the same idempotency key produces a single record."""
    failures = []
    for side in BOTH:
        fields = sandbox.objects.policy(sandbox.objects.unlinked) | {"snils": None}
        key = f"acpt-{sandbox.objects.tag}-{side}"
        refs = {await sandbox.create_as_user(side, "policy", fields, key) for __ in range(2)}
        if len(refs) != 1:
            failures.append(_(t"{side}: a repeated request created a duplicate record"))
    await sandbox.synchronize()
    return failures


def check_rejection(side: Side) -> CheckFunction:
    """Return a test that a record without its required fields is rejected with a code and a reason."""

    async def check(sandbox: Sandbox) -> list[Message]:
        fields = {
            **sandbox.objects.policy(sandbox.objects.unlinked),
            "last_name": None,
            "birth_date": None,
        }
        try:
            await sandbox.create_as_user(side, "policy", fields)
        except Refused as rejection:
            if rejection.said and rejection.reason.strip():
                return []
            return [_(t"{side}: the rejection has no code or no message")]
        return [_(t"{side}: an incomplete record was accepted")]

    return check


async def check_slot_taken(sandbox: Sandbox) -> list[Message]:
    """Check that booking a slot that is closed in EMIAS results in a rejected visit in Gosuslugi."""
    await sandbox.create_as_user(Side.EMIAS, "slot", sandbox.objects.slot(10) | {"status": "closed"})
    ref = await sandbox.create_as_user(
        Side.GOSUSLUGI, "visit", sandbox.objects.visit(sandbox.objects.other_patient, 10)
    )
    await sandbox.synchronize("visit")
    record = await sandbox.unfiltered_systems[Side.GOSUSLUGI].read("visit", ref)
    fields = (
        {}
        if record is None or record.doc is None
        else sandbox.context.mappings["visit"].read(Side.GOSUSLUGI, record.doc).fields
    )
    if fields.get("status") != "rejected" or not fields.get("cancel_reason"):
        return [_("visit: a booking of a taken slot was not rejected with a reason")]
    return []


async def check_conflict(sandbox: Sandbox) -> list[Message]:
    """Check that conflicting changes to a field are held for manual review and overwrite nothing."""
    for side, name in ((Side.GOSUSLUGI, "Первая"), (Side.EMIAS, "Вторая")):
        (ref,) = await sandbox.find_records(side, "policy", sandbox.objects.policy(sandbox.objects.patient))
        await sandbox.change(side, "policy", ref, {"last_name": name})
    writes = await sandbox.synchronize("policy")
    states = await sandbox.states("policy")
    if writes or not states.get("conflict"):
        return [_("policy: a conflict was not held for review")]
    return []


async def check_no_consent(sandbox: Sandbox) -> list[Message]:
    entered = sandbox.objects.visit(sandbox.objects.unlinked, 5)
    await sandbox.create_as_user(Side.EMIAS, "visit", entered)
    await sandbox.synchronize("visit")
    if await sandbox.find_records(Side.GOSUSLUGI, "visit", entered):
        return [_("visit: transferred to Gosuslugi without consent")]
    return []


async def check_outage(sandbox: Sandbox) -> list[Message]:
    """Check that a visit booked in Gosuslugi during an EMIAS outage is delivered exactly once afterward."""
    entered = sandbox.objects.visit(sandbox.objects.patient, 8)
    sandbox.systems[Side.EMIAS].is_disconnected = True
    try:
        await sandbox.create_as_user(Side.GOSUSLUGI, "visit", entered)
        with correlation(expected=DISCONNECTED):
            await sandbox.synchronize("visit", timeout_seconds=0.0)
    finally:
        sandbox.systems[Side.EMIAS].is_disconnected = False
    await sandbox.synchronize("visit")
    return await same_at_both(sandbox, "visit", entered)


async def check_delete(sandbox: Sandbox) -> list[Message]:
    ref = sandbox.refs[f"{Side.EMIAS} vaccination"]
    await sandbox.systems[Side.EMIAS].remove("vaccination", ref, f"acpt-{sandbox.objects.tag}-d")
    await sandbox.synchronize("vaccination")
    if await sandbox.find_records(Side.GOSUSLUGI, "vaccination", sandbox.objects.vaccination()):
        return [_("vaccination: deleted in EMIAS but still present in Gosuslugi").map(apply_system_titles)]
    return []


async def run_requirement(requirement: Requirement, sandbox: Sandbox) -> list[Message]:
    """Test one requirement and return its failures, including errors raised by a system or a test step."""
    if sandbox.unreachable_systems:
        return [_(t"not tested: {side} is not responding") for side in sandbox.unreachable_systems]
    started = time.monotonic()
    if sandbox.wasted_seconds > MAX_WAIT_SECONDS or started - sandbox.started_at > MAX_RUN_SECONDS:
        return [_("not tested: the systems respond too slowly")]
    try:
        return await requirement.check(sandbox)
    except MedmostError as error:
        sandbox.wasted_seconds += time.monotonic() - started if isinstance(error, Transient) else 0.0
        return [Message(error.text("ru"), error.text("en"))]
    except LookupError, ValueError:
        return [_("a previous test did not create its record")]
