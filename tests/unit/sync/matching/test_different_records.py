"""Records with an incomplete key are no duplicates if their details differ."""

import pytest

from medmost.domain import duplicates
from medmost.domain.record import Side
from medmost.features.reconciliation.audit.compare import audit
from medmost.store import rollback
from support.memory.app import MASTER_KEY, memory_env
from support.memory.patients import ANNA, BORIS, document, records, register_patients, visit
from support.memory.upgrades import run_step

pytestmark = pytest.mark.slow

G, E = Side.GOSUSLUGI, Side.EMIAS
SKIN_TEST = {"infection": "Туберкулёз", "dose": 1, "series": None}
DIFFERENT = {
    "room": ("visit", {}, "room", ["1", "2", "3"]),
    "service": ("visit", {}, "visit_form", ["ЭКГ", "Флюорография", None]),
    "lot of a year": ("vaccination", {"date": "1998"}, "series", ["C1", "C2", "C3"]),
    "lot without a number": ("vaccination", {"dose": None}, "series", ["C1", "C2", None]),
    "preparation of a month": ("vaccination", {"date": "1998-03"}, "vaccine", ["АКДС", "Инфанрикс"]),
    "skin test": ("vaccination", SKIN_TEST, "vaccine", ["Проба Манту", "Диаскинтест"]),
}


def record(kind, side=E, patient=ANNA, **fields):
    if kind == "visit":
        return visit(side, patient, 8, **{"doctor_snils": None, "schedule_id": None} | fields)
    return document(kind, side, policy_number=patient, **fields)


def shown(env, kind, field, side=G):
    active = (fields for fields in records(env, side, kind) if fields.get("status") != "cancelled")
    return sorted((fields[field] for fields in active), key=str)


async def findings(env, kind):
    report = await audit(env.context, env.database, env.systems, [kind], lambda *_: None, pauses=[0])
    return [finding.what for finding in report.findings]


@pytest.fixture
async def env(tmp_path):
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        yield env


@pytest.mark.parametrize("case", DIFFERENT)
@pytest.mark.parametrize("together", [True, False])
async def test_different_records_are_all_delivered(env, case, together):
    kind, common, field, values = DIFFERENT[case]
    for value in values:
        env.emias.put(kind, record(kind, **common | {field: value}))
        if not together:
            await env.synchronize()
    await env.synchronize()
    assert shown(env, kind, field) == sorted(values, key=str)
    assert await env.states(kind) == {"level": len(values)}


@pytest.mark.parametrize(
    ("kind", "first", "second"),
    [
        ("visit", {"room": "1"}, {"room": "1", "comment": "again"}),
        ("visit", {"room": "1", "doctor_snils": "08765430300"}, {"room": "2", "doctor_snils": "08765430300"}),
        ("vaccination", {"series": "C1"}, {"series": "C2"}),
        ("vaccination", SKIN_TEST | {"vaccine": "Манту"}, SKIN_TEST | {"vaccine": "Манту", "series": "2"}),
    ],
)
async def test_duplicate_is_still_held(env, kind, first, second):
    for fields in (first, second):
        env.emias.put(kind, record(kind, **fields))
        await env.synchronize()
    assert len(records(env, G, kind)) == 1
    assert await env.states(kind) == {"level": 1, "ambiguous": 1}


@pytest.mark.parametrize("case", ["room", "lot of a year"])
@pytest.mark.parametrize("end", ["edit", "delete"])
@pytest.mark.parametrize("original", [0, 1])
async def test_duplicate_among_different_records_is_held_until_it_ends(env, case, end, original):
    kind, common, field, values = DIFFERENT[case]
    refs = []
    for value in (*values[:2], values[original]):
        refs.append(env.emias.put(kind, record(kind, **common | {field: value})))
        await env.synchronize()
    assert await env.states(kind) == {"level": 2, "ambiguous": 1}
    if end == "edit":
        env.emias.edit(kind, refs[2], **record(kind, **common | {field: values[2]}))
    else:
        env.emias.remove(kind, refs[original])
    env.skip_waits()
    await env.synchronize()
    assert shown(env, kind, field) == values[: 3 if end == "edit" else 2]
    assert set(await env.states(kind)) == {"level"}


async def test_records_that_were_read_before_the_link_arrive(tmp_path):
    async with memory_env(tmp_path) as env:
        for room in "123":
            env.emias.put("visit", record("visit", room=room))
        await env.synchronize()
        await register_patients(env)
        await env.synchronize()
        assert shown(env, "visit", "room") == ["1", "2", "3"]


@pytest.mark.parametrize("case", ["room", "lot of a year"])
@pytest.mark.parametrize("master", [MASTER_KEY, b"n" * 32], ids=["same key", "new key"])
async def test_rebuilt_database_pairs_the_records_before_the_link(tmp_path, case, master):
    kind, common, field, values = DIFFERENT[case]
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        refs = [env.emias.put(kind, record(kind, **common | {field: value})) for value in values]
        await env.synchronize()
        env.emias.edit(kind, refs[0], **record(kind, **common | {field: "0"}))  # it is now listed last
        await env.synchronize()
    (folder := tmp_path / "rebuilt").mkdir()
    async with memory_env(folder, systems=env.systems, master=master) as env:
        await env.database.write(lambda tx: rollback.skip_ids(tx, env.context.clock.now()))
        await env.synchronize()
        await env.link(ANNA)
        await env.synchronize()
        assert shown(env, kind, field) == shown(env, kind, field, E) == ["0", *values[1:]]
        assert await env.states(kind) == {"level": 3}


async def test_canceled_visit_of_an_unlinked_patient_is_no_duplicate(tmp_path):
    async with memory_env(tmp_path) as env:
        for status in ("cancelled", "booked"):
            env.emias.put("visit", record("visit", room="1", status=status))
            await env.synchronize()
        assert await env.database.read(lambda tx: tx.execute("SELECT SUM(key_live) FROM pair").fetchone()[0])


@pytest.mark.parametrize("case", ["room", "lot of a year"])
async def test_misfiled_records_all_move_to_their_patient(env, case):
    kind, common, field, values = DIFFERENT[case]
    refs = {value: env.emias.put(kind, record(kind, **common | {field: value})) for value in values}
    await env.synchronize()
    for value, ref in refs.items():
        env.emias.edit(kind, ref, **record(kind, patient=BORIS, **common | {field: value}))
    await env.synchronize()
    assert (shown(env, kind, "policy_number"), shown(env, kind, field)) == ([BORIS] * 3, values)


async def test_upgrade_releases_only_the_different_records(env):
    with pytest.MonkeyPatch.context() as released:
        released.setattr(duplicates, "details_of", lambda *_: ())
        for lot in ("C1", "C2", "C3", "C1"):
            env.emias.put("vaccination", record("vaccination", date="1998", series=lot))
        await env.synchronize()
    assert shown(env, "vaccination", "series") == ["C1"]
    (copy,) = env.gosuslugi.refs("vaccination")
    await run_step(env, "upgrade.different_records")
    await env.synchronize()
    assert shown(env, "vaccination", "series") == ["C1", "C2", "C3"]
    assert copy in env.gosuslugi.refs("vaccination")
    assert await env.states("vaccination") == {"level": 3, "ambiguous": 1}


async def test_records_in_both_systems_are_paired_by_their_details(env):
    for room in "123":
        env.emias.put("visit", record("visit", room=room))
    copies = {room: env.gosuslugi.put("visit", record("visit", G, room=room)) for room in "321"}
    await env.synchronize()
    assert await env.states("visit") == {"level": 3}
    assert {room: env.gosuslugi.doc("visit", ref)["Кабинет"] for room, ref in copies.items()} == {
        room: room for room in copies
    }


@pytest.mark.parametrize("has_copy", [False, True])
async def test_booking_without_a_room_makes_no_second_visit(env, has_copy):
    env.emias.put("visit", record("visit", room="1"))
    if has_copy:
        await env.synchronize()
    env.gosuslugi.put("visit", record("visit", G, room=None))
    await env.synchronize()
    assert shown(env, "visit", "room", E) == ["1"]


async def test_cancellation_reaches_only_its_own_visit(env):
    for room in "123":
        env.emias.put("visit", record("visit", room=room))
    await env.synchronize()
    for room, status in (("1", "cancelled"), ("3", "cancelled")):
        portal = env.gosuslugi
        ref = next(ref for ref in portal.refs("visit") if portal.doc("visit", ref)["Кабинет"] == room)
        portal.edit("visit", ref, **record("visit", G, room=room, status=status))
        await env.synchronize()
    statuses = {fields["room"]: fields["status"] for fields in records(env, E, "visit")}
    assert statuses == {"1": "cancelled", "2": "booked", "3": "cancelled"}


async def test_audit_compares_each_record_with_its_own_copy(env):
    for lot in ("C1", "C2", "C3"):
        env.emias.put("vaccination", record("vaccination", date="1998", series=lot))
    await env.synchronize()
    assert await findings(env, "vaccination") == []
    env.gosuslugi.edit("vaccination", env.gosuslugi.refs("vaccination")[1], Реакция="Отёк")
    assert await findings(env, "vaccination") == ["differing"]
    env.emias.put("vaccination", record("vaccination", date="1998", series="C1"))
    assert "duplicate" in await findings(env, "vaccination")
