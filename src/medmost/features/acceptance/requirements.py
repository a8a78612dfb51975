"""The registry: requirement → method → expected result → what does it. Sections follow ГОСТ 19.301-79."""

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
from medmost.i18n.system_titles import titled
from medmost.logging import correlation
from medmost.systems.contract import whole

G, E = Side.GOSUSLUGI, Side.EMIAS
Trouble = tuple[str, str]
"""What is not as it should be, in Russian and English; kinds, fields and codes only, never a value."""
Act = Callable[[Workbench], Awaitable[list[Trouble]]]


class Requirement(msgspec.Struct, frozen=True):
    """`id` is stable; `ru` and `en`: requirement, method, expected result."""

    id: str
    ru: tuple[str, str, str]
    en: tuple[str, str, str]
    act: Act


# ---------------------------------------------------------------- comparing both ends
def carried(kind: Kind) -> list[str]:
    return [field.name for field in kind.fields if field.only is None]


async def same_at_both(rig: Workbench, kind: str, entered: Fields) -> list[Trouble]:
    """Once at each side, every field as it was entered."""
    names, troubles = carried(rig.context.mappings[kind].kind), []
    for side in BOTH:
        found = await rig.shown(side, kind, entered)
        if len(found) != 1:
            troubles.append(
                (
                    f"{kind}: у {side} записей {len(found)}, а не одна",
                    f"{kind}: {len(found)} at {side}, not one",
                )
            )
        troubles += [
            (f"{kind}.{name}: у {side} не то, что введено", f"{kind}.{name}: not as entered at {side}")
            for fields in list(found.values())[:1]
            for name in differing(entered, fields, names)
        ]
    return troubles


def crosses(side: Side, kind: str, made: Callable[[Workbench], Fields]) -> Act:
    """A record entered at `side` comes to stand at both, whole."""

    async def act(rig: Workbench) -> list[Trouble]:
        entered = made(rig)
        rig.refs[f"{side} {kind}"] = await rig.enter(side, kind, entered)
        await rig.level(kind)
        return await same_at_both(rig, kind, entered)

    return act


def follows(side: Side, kind: str, made: Callable[[Workbench], Fields]) -> Act:
    """What is changed at `side` afterwards is changed at both."""

    async def act(rig: Workbench) -> list[Trouble]:
        changed = CHANGES[kind]
        await rig.change(side, kind, rig.refs[f"{side} {kind}"], changed)
        await rig.level(kind)
        return await same_at_both(rig, kind, made(rig) | changed)

    return act


# ---------------------------------------------------------------- single requirements
async def _access(rig: Workbench) -> list[Trouble]:
    report = await check(rig.context.mappings, rig.ends, environment="stand")
    answering = {one.system for one in report.findings if one.code == "MM-CHECK-REACHABLE"}
    rig.silent = [side for side in BOTH if side not in answering]
    return [
        (f"{one.system}: {one.ru}", f"{one.system}: {one.en}")
        for one in report.findings
        if one.severity == "problem"
    ]


async def _requests(rig: Workbench) -> list[Trouble]:
    """Only an applicant can file one: those that are there are read, and written back as they were read."""
    mapping, troubles = rig.context.mappings["request"], []
    for side in BOTH:
        async for page in rig.ends[side].everything("request"):
            listed = [await whole(rig.ends[side], seen) for seen in page.observations]
            bodies = [seen.doc for seen in listed if seen is not None and seen.doc is not None]
            readings = [(body, mapping.read(side, body)) for body in bodies]
            bad = [reading for _, reading in readings if reading.problems]
            if 2 * len(bad) > len(bodies):
                numbers = f"{len(bad)}/{len(bodies)}"
                troubles.append(
                    (f"request: у {side} не читается {numbers}", f"request: {numbers} unreadable at {side}")
                )
            for body, reading in readings:
                again = (
                    mapping.read(side, mapping.write(side, reading.fields, body))
                    if not reading.problems
                    else reading
                )
                troubles += [
                    (
                        f"request.{name}: у {side} меняется при записи",
                        f"request.{name}: changes when written at {side}",
                    )
                    for name in differing(reading.fields, again.fields, carried(mapping.kind))
                ]
            break
    return troubles


async def _listed(rig: Workbench) -> list[Trouble]:
    """The exchange lives on the lists of changes: what was entered has to stand in them."""
    troubles = []
    for side, end in rig.systems.items():
        for kind in dict.fromkeys(kind for kind, _ in end.made):
            shown = {seen.ref async for seen in end.changed(kind)}
            if not {ref for made, ref in end.made if made == kind} <= shown:
                troubles.append(
                    (
                        f"{kind}: список изменений {side} неполон",
                        f"{kind}: the list of changes at {side} lacks records",
                    )
                )
    return troubles


async def _put_back(rig: Workbench) -> list[Trouble]:
    """EMIAS rules organizations: what is changed at Gosuslugi is put right."""
    (ref,) = await rig.shown(G, "organization", rig.objects.organization())
    await rig.change(G, "organization", ref, {"short_name": "Не то"})
    await rig.level("organization")
    return await same_at_both(rig, "organization", rig.objects.organization() | CHANGES["organization"])


async def _nothing_twice(rig: Workbench) -> list[Trouble]:
    troubles = []
    if writes := await rig.level() + await rig.level():
        troubles.append((f"при равных записях отправлено {writes}", f"{writes} writes though all was level"))
    for side, end in rig.systems.items():
        seen: dict[tuple[str, str], int] = {}
        for kind, ref in end.made:
            shown = await rig.ends[side].read(kind, ref)
            reading = (
                None
                if shown is None or shown.doc is None
                else rig.context.mappings[kind].read(side, shown.doc)
            )
            key = None if reading is None else rig.context.mappings[kind].kind.key_of(reading.fields)
            if key is not None:
                seen[kind, key] = seen.get((kind, key), 0) + 1
        troubles += [
            (f"{kind}: у {side} одна запись {times} раза", f"{kind}: one record {times} times at {side}")
            for (kind, _), times in seen.items()
            if times > 1
        ]
    return troubles


async def _same_key(rig: Workbench) -> list[Trouble]:
    """A create repeated with its idempotency key makes one record."""
    troubles = []
    for side in BOTH:
        fields, key = (
            rig.objects.policy(rig.objects.stranger) | {"snils": None},
            f"acpt-{rig.objects.tag}-{side}",
        )
        refs = {await rig.enter(side, "policy", fields, key) for _ in range(2)}
        if len(refs) != 1:
            troubles.append(
                (
                    f"{side}: повтор запроса создал вторую запись",
                    f"{side}: a repeated request made a second record",
                )
            )
    await rig.level()
    return troubles


def refuses(side: Side) -> Act:
    """A record without its obligatory fields is refused in words that a person understands."""

    async def act(rig: Workbench) -> list[Trouble]:
        fields = {**rig.objects.policy(rig.objects.stranger), "last_name": None, "birth_date": None}
        try:
            await rig.enter(side, "policy", fields)
        except Refused as refused:
            if refused.said and refused.reason.strip():
                return []
            return [(f"{side}: отказ без кода или слов", f"{side}: refused without a code or words")]
        return [(f"{side}: неполная запись принята", f"{side}: a record that lacks fields was taken")]

    return act


async def _slot_taken(rig: Workbench) -> list[Trouble]:
    """An hour that EMIAS gives to nobody: its refusal reaches Gosuslugi as a rejected visit."""
    await rig.enter(E, "slot", rig.objects.slot(10) | {"status": "closed"})
    ref = await rig.enter(G, "visit", rig.objects.visit(rig.objects.neighbour, 10))
    await rig.level("visit")
    seen = await rig.ends[G].read("visit", ref)
    fields = (
        {} if seen is None or seen.doc is None else rig.context.mappings["visit"].read(G, seen.doc).fields
    )
    if fields.get("status") != "rejected" or not fields.get("cancel_reason"):
        return [
            (
                "visit: занятое время не отклонено с причиной",
                "visit: a taken hour was not rejected with a reason",
            )
        ]
    return []


async def _conflict(rig: Workbench) -> list[Trouble]:
    """Both sides changed a field that a person decides: neither value is lost."""
    for side, name in ((G, "Первая"), (E, "Вторая")):
        (ref,) = await rig.shown(side, "policy", rig.objects.policy(rig.objects.patient))
        await rig.change(side, "policy", ref, {"last_name": name})
    writes = await rig.level("policy")
    states = await rig.states("policy")
    if writes or not states.get("conflict"):
        return [
            (
                "policy: противоречие не остановлено для человека",
                "policy: a conflict was not held for a person",
            )
        ]
    return []


async def _no_consent(rig: Workbench) -> list[Trouble]:
    entered = rig.objects.visit(rig.objects.stranger, 5)
    await rig.enter(E, "visit", entered)
    await rig.level("visit")
    if await rig.shown(G, "visit", entered):
        return [
            ("visit: без согласия запись ушла на Госуслуги", "visit: crossed to Gosuslugi without consent")
        ]
    return []


async def _outage(rig: Workbench) -> list[Trouble]:
    """EMIAS away while a person books at Gosuslugi; the visit arrives after its return, once."""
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


async def _delete(rig: Workbench) -> list[Trouble]:
    ref = rig.refs[f"{E} vaccination"]
    await rig.systems[E].remove("vaccination", ref, f"acpt-{rig.objects.tag}-d")
    await rig.level("vaccination")
    if await rig.shown(G, "vaccination", rig.objects.vaccination()):
        return [
            (
                titled("vaccination: удалённое в ЕМИАС осталось на Госуслугах"),
                titled("vaccination: deleted at EMIAS, still at Gosuslugi"),
            )
        ]
    return []


async def carry_out(requirement: Requirement, rig: Workbench) -> list[Trouble]:
    """Runs one requirement; what a system or our own step raises fails it by name."""
    if rig.silent:
        return [
            (f"не испытано: {side} не отвечает", f"not tried: {side} does not answer") for side in rig.silent
        ]
    began = time.monotonic()
    if rig.waited > LONGEST or began - rig.began > WHOLE:
        return [
            ("не испытано: системы отвечают слишком медленно", "not tried: the systems answer too slowly")
        ]
    try:
        return await requirement.act(rig)
    except MedmostError as error:
        rig.waited += time.monotonic() - began if isinstance(error, Transient) else 0.0
        return [(error.text("ru"), error.text("en"))]
    except (LookupError, ValueError):
        return [
            (
                "нет записи, которую должно было оставить прежнее требование",
                "a former requirement left no record",
            )
        ]
