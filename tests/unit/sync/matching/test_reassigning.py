"""A clinic corrects a record's patient: the copy is deleted and created again for the correct patient."""

from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.structs import replace

from medmost.dispatch import operate
from medmost.domain.reads.read_purposes import ReadPurpose
from medmost.domain.record import BOTH, Fields, Side
from medmost.features.reconciliation.audit.repair import release_quarantined
from medmost.mapping import load_mappings
from medmost.store.controls import stages
from medmost.store.history import events as event_log
from medmost.store.records import pairs
from medmost.sync.commit import finish
from medmost.sync.inbound import single_record
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.inbound.webhooks import Receiver
from medmost.sync.matching.link_checks import report_death
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.patient_links import close_link, read_pending_records
from support.console.conflicts import listed_conflicts
from support.memory.app import ManualClock, MemoryEnv, memory_env
from support.memory.patients import visits
from support.memory.upgrades import run_step
from support.stored_links import all_links

pytestmark = pytest.mark.slow

MAPPINGS = load_mappings()
ANNA = "7756410834123459"
BORIS = "7752410895000045"
PATIENT_FIELDS: dict[str, Fields] = {
    ANNA: {
        "last_name": "Воробьёва",
        "first_name": "Алёна",
        "birth_date": "1985-03-15",
        "snils": "11223344595",
    },
    BORIS: {
        "last_name": "Чайкин",
        "first_name": "Борис",
        "patronymic": "Ильич",
        "birth_date": "1990-07-01",
        "snils": "08765430300",
        "sex": "male",
    },
}
POLICY_FIELD = {Side.GOSUSLUGI: "Номер полиса", Side.EMIAS: "policyNumber"}


def record(kind: str, side: Side, **changes: Any) -> dict[str, Any]:
    example = {rule.name: rule.example for rule in MAPPINGS[kind].rule.fields}
    return MAPPINGS[kind].write(side, example | changes, None)


async def register(env: MemoryEnv, *linked: str) -> None:
    """Create both patients' policies in both systems and link the given ones."""
    for number, person in PATIENT_FIELDS.items():
        for side in BOTH:
            env.systems[side].put("policy", record("policy", side, policy_number=number, **person))
    await env.synchronize()
    await env.link(*linked)


def patients(env: MemoryEnv, side: Side, kind: str) -> list[str]:
    """Return the policy numbers of a system's records of one kind."""
    system = env.systems[side]
    return [system.doc(kind, ref)[POLICY_FIELD[side]] for ref in system.refs(kind)]


async def events(env: MemoryEnv) -> list[str]:
    return [f"{row[2]} {row[5]}" for row in await env.database.read(lambda tx: event_log.events_after(tx, 0))]


@pytest.mark.parametrize("kind", ["result", "vaccination", "visit"])
async def test_corrected_record_moves_to_new_patient(tmp_path: Path, kind: str) -> None:
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        ref = env.emias.put(kind, record(kind, Side.EMIAS, policy_number=ANNA))
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, kind) == [ANNA]
        env.emias.edit(kind, ref, policyNumber=BORIS)
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, kind) == [BORIS]
        assert patients(env, Side.EMIAS, kind) == [BORIS]
        assert await env.states(kind) == {"level": 1}
        assert "reassigned MM-PATIENT-CORRECTED" in await events(env)


async def test_corrected_booking_moves_to_new_patient(tmp_path: Path) -> None:
    """The reverse direction: a citizen booked the visit, and medmost created the EMIAS copy."""
    async with memory_env(tmp_path, clock=ManualClock()) as env:
        await register(env, ANNA, BORIS)
        ref = env.gosuslugi.put("visit", record("visit", Side.GOSUSLUGI, policy_number=ANNA, status="booked"))
        await env.synchronize()
        env.gosuslugi.edit("visit", ref, **{POLICY_FIELD[Side.GOSUSLUGI]: BORIS})
        await env.synchronize()
        assert (patients(env, Side.EMIAS, "visit"), patients(env, Side.GOSUSLUGI, "visit")) == (
            [BORIS],
            [BORIS],
        )


async def test_record_entered_by_patient_causes_conflict(tmp_path: Path) -> None:
    """Anna booked the visit herself, so reassigning it in EMIAS does not delete it automatically."""
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        env.gosuslugi.put("visit", record("visit", Side.GOSUSLUGI, policy_number=ANNA, status="booked"))
        await env.synchronize()
        env.emias.edit("visit", env.emias.refs("visit")[0], policyNumber=BORIS)
        await env.engine.poll_once()
        env.skip_waits()
        await env.engine.run_until_idle(600)
        await env.synchronize()
        assert sorted(patients(env, Side.GOSUSLUGI, "visit")) == sorted([ANNA, BORIS])
        (item,) = await env.database.read(lambda tx: listed_conflicts(tx, env.context.cipher))
        assert item.field == "*"


async def test_edited_copy_is_not_deleted(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        ref = env.emias.put("visit", record("visit", Side.EMIAS, policy_number=ANNA, status="booked"))
        await env.synchronize()
        env.gosuslugi.edit("visit", env.gosuslugi.refs("visit")[0], Комментарий="приду с ребёнком")
        env.emias.edit("visit", ref, policyNumber=BORIS)
        await env.synchronize()
        assert sorted(patients(env, Side.GOSUSLUGI, "visit")) == sorted([ANNA, BORIS])
        assert await env.states("visit") == {"conflict": 1, "level": 1}


async def test_altered_copy_is_recreated_for_its_patient(tmp_path: Path) -> None:
    """EMIAS is authoritative for results, so reassigning the Gosuslugi copy is reverted."""
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        env.emias.put("result", record("result", Side.EMIAS, policy_number=ANNA))
        await env.synchronize()
        env.gosuslugi.edit("result", env.gosuslugi.refs("result")[0], **{POLICY_FIELD[Side.GOSUSLUGI]: BORIS})
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == [ANNA]
        assert await env.states("result") == {"level": 1}


@pytest.mark.parametrize(("linked", "expected"), [((ANNA,), []), ((BORIS,), [BORIS]), ((), [])])
async def test_wrong_copy_is_deleted_regardless_of_links(
    tmp_path: Path, linked: tuple[str, ...], expected: list[str]
) -> None:
    """The correct patient gets a copy only if linked. The previous patient's copy is always deleted."""
    async with memory_env(tmp_path) as env:
        await register(env, ANNA)
        ref = env.emias.put("result", record("result", Side.EMIAS, policy_number=ANNA))
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == [ANNA]
        if ANNA not in linked:
            (link,) = await env.database.read(lambda tx: all_links(tx, env.context.cipher))
            assert await env.database.write(lambda tx: close_link(tx, env.context, link.id, "anna"))
        await env.link(*(number for number in linked if number != ANNA))
        env.emias.edit("result", ref, policyNumber=BORIS)
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == expected


async def test_read_only_stage_deletes_nothing(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        ref = env.emias.put("result", record("result", Side.EMIAS, policy_number=ANNA))
        await env.synchronize()
        await env.database.write(lambda tx: stages.set_stage(tx, "result", "observe"))
        env.emias.edit("result", ref, policyNumber=BORIS)
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == [ANNA]
        await env.database.write(lambda tx: stages.set_stage(tx, "result", "full"))
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == [BORIS]


async def test_mass_correction_triggers_safety_stop(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        results = [
            record("result", Side.EMIAS, policy_number=ANNA, document_id=f"d-{number}")
            for number in range(30)
        ]
        refs = [env.emias.put("result", item) for item in results]
        await env.synchronize()
        for ref in refs:
            env.emias.edit("result", ref, policyNumber=BORIS)
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == []
        assert "brake MM-BRAKE-DELETES" in await events(env)


@pytest.mark.parametrize("fault", ["drop_responses", "drop_requests"])
async def test_lost_request_or_response_leaves_exactly_one_copy(tmp_path: Path, fault: str) -> None:
    systems = None
    async with memory_env(tmp_path) as env:
        systems = env.systems
        await register(env, ANNA, BORIS)
        ref = env.emias.put("result", record("result", Side.EMIAS, policy_number=ANNA))
        await env.synchronize()
        env.emias.edit("result", ref, policyNumber=BORIS)
        getattr(env.gosuslugi, fault)(1)
        await env.engine.poll_once()
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.05)
    # Simulate a restart.
    async with memory_env(tmp_path, systems=systems) as env:
        env.skip_waits()
        await env.synchronize()
        await env.engine.run_until_idle(600)
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == [BORIS]


async def test_reverted_correction_leaves_one_record(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        ref = env.emias.put("result", record("result", Side.EMIAS, policy_number=ANNA))
        await env.synchronize()
        env.emias.edit("result", ref, policyNumber=BORIS)
        await env.engine.poll_once()
        env.emias.edit("result", ref, policyNumber=ANNA)
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == [ANNA]
        assert await env.states("result") == {"level": 1}


# ---------------------------------------------------------------- records quarantined by release 0.1.0
async def quarantined(env: MemoryEnv, kind: str) -> str:
    """Create Anna's record and quarantine it at its current version, as the earlier release did."""
    await register(env, ANNA, BORIS)
    ref = env.emias.put(kind, record(kind, Side.EMIAS, policy_number=ANNA))
    await env.synchronize()

    def hold(tx: Any) -> None:
        (id_,) = [
            row[0] for row in tx.execute("SELECT id FROM pair WHERE kind = ? AND state != 'closed'", (kind,))
        ]
        row = pairs.by_ids(tx, env.context.cipher, [id_])[id_]
        row.pair.holds = {"quarantined"}
        row.state = "quarantined"
        row.key_live = False
        pairs.save(tx, env.context.cipher, [row])

    await env.database.write(hold)
    return ref


@pytest.mark.parametrize("kind", ["result", "vaccination", "visit"])
async def test_quarantined_record_is_deleted_with_its_source(tmp_path: Path, kind: str) -> None:
    async with memory_env(tmp_path) as env:
        ref = await quarantined(env, kind)
        env.emias.remove(kind, ref)
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, kind) == []
        assert await env.states(kind) == {}


async def test_quarantined_correction_can_be_released(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        ref = await quarantined(env, "result")
        env.emias.edit("result", ref, policyNumber=BORIS)
        key = record("result", Side.EMIAS)["documentId"]
        app = SimpleNamespace(
            context=env.context,
            database=env.database,
            systems=env.systems,
            engine=env.engine,
            wakeup=env.engine.wakeup,
        )
        assert (await operate(app, "pairs.release", {"kind": "result", "key": key}))[0] == 0  # type: ignore[arg-type]
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == [BORIS]


async def release_all(env: MemoryEnv, kind: str) -> list[int]:
    """Release every quarantined record of a kind in turn and return the exit codes."""
    app: Any = SimpleNamespace(
        context=env.context,
        database=env.database,
        systems=env.systems,
        engine=env.engine,
        wakeup=env.engine.wakeup,
    )
    query = "SELECT id FROM pair WHERE kind = ? AND state = 'quarantined' ORDER BY id"
    ids = [row[0] for row in await env.database.read(lambda tx: tx.execute(query, (kind,)).fetchall())]
    codes = [(await operate(app, "pairs.release", {"pair": id_}))[0] for id_ in ids]
    await env.synchronize()
    return codes


@pytest.mark.parametrize(
    ("kind", "change"),
    [
        ("vaccination", {"dateVaccination": "2026-10-06"}),
        ("vaccination", {"doseNumber": 2}),
        ("visit", {"startTime": "2026-11-24T10:00:00+03:00"}),
        ("result", {"documentId": "new"}),
    ],
)
async def test_operator_releases_record_with_corrected_key_and_patient(
    tmp_path: Path, kind: str, change: dict[str, Any]
) -> None:
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        ref = env.emias.put(kind, record(kind, Side.EMIAS, policy_number=ANNA))
        await env.synchronize()
        env.emias.edit(kind, ref, policyNumber=BORIS, **change)
        await env.synchronize()
        assert await env.states(kind) == {"quarantined": 1}
        assert await release_all(env, kind) == [0]
        assert patients(env, Side.GOSUSLUGI, kind) == [BORIS]
        assert await env.states(kind) == {"level": 1}


async def test_swapped_records_can_be_released(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Two vaccinations on one day were filed under each other's patient. Only the series differs."""
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        series = {ANNA: "A1", BORIS: "B1"}
        refs = {
            item: env.emias.put(
                "vaccination", record("vaccination", Side.EMIAS, policy_number=item, series=batch)
            )
            for item, batch in series.items()
        }
        await env.synchronize()
        env.emias.edit("vaccination", refs[ANNA], policyNumber=BORIS)
        env.emias.edit("vaccination", refs[BORIS], policyNumber=ANNA)
        await env.synchronize()
        with monkeypatch.context() as patch:
            # The first record's key is taken until the second is released, so do not wait for it.
            patch.setattr(env.engine, "run_until_idle", partial(env.engine.run_until_idle, 0.1))
            assert await release_all(env, "vaccination") == [0, 0]
        await env.engine.run_until_idle()
        docs = [env.gosuslugi.doc("vaccination", ref) for ref in env.gosuslugi.refs("vaccination")]
        assert {doc["Номер полиса"]: doc["Серия"] for doc in docs} == {ANNA: "B1", BORIS: "A1"}
        assert len(docs) == 2


async def legacy_quarantine(env: MemoryEnv, monkeypatch: pytest.MonkeyPatch, change: str) -> None:
    """Create Anna's result as if it had been corrected or deleted under release 0.1.0.

    The record is quarantined, and polling does not return it again.
    """
    await register(env, ANNA, BORIS)
    ref = env.emias.put("result", record("result", Side.EMIAS, policy_number=ANNA))
    await env.synchronize()
    with monkeypatch.context() as release:
        release.setattr(single_record, "is_correction", lambda *_: False)
        release.setattr(single_record, "verify_mismatch", lambda *_, **__: False)
        release.setattr(single_record.patient, "record_reread", lambda *_, **__: None)
        release.setattr(single_record, "end_quarantine", lambda *_, **__: None)
        env.emias.edit("result", ref, policyNumber=BORIS)
        await env.synchronize()
        if change == "deleted":
            env.emias.remove("result", ref)
            await env.synchronize()
    assert await env.states("result") == {"quarantined": 1}
    assert patients(env, Side.GOSUSLUGI, "result") == [ANNA]
    await run_step(env, "upgrade.quarantine")


@pytest.mark.parametrize(("change", "expected"), [("corrected", [BORIS]), ("deleted", [])])
async def test_upgrade_rereads_legacy_quarantined_records(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, change: str, expected: list[str]
) -> None:
    async with memory_env(tmp_path) as env:
        await legacy_quarantine(env, monkeypatch, change)
        while await read_pending_records(env.context, env.database, env.engine.pollers):
            continue
        await env.engine.run_until_idle(1.0)
        assert patients(env, Side.GOSUSLUGI, "result") == expected
        reads = env.emias.calls["read"]
        assert await read_pending_records(env.context, env.database, env.engine.pollers) == 0
        assert env.emias.calls["read"] == reads


async def run_repair(env: MemoryEnv) -> int:
    number = await release_quarantined(env.context, env.database, env.systems, ["result"])
    await env.engine.run_until_idle(1.0)
    return number


async def test_repair_releases_corrected_records(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with memory_env(tmp_path) as env:
        await legacy_quarantine(env, monkeypatch, "corrected")
        assert await run_repair(env) == 1
        assert patients(env, Side.GOSUSLUGI, "result") == [BORIS]
        assert await run_repair(env) == 0


async def test_repair_releases_record_with_original_patient(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await quarantined(env, "result")
        assert await run_repair(env) == 1
        assert await env.states("result") == {"level": 1}


async def test_repair_leaves_mix_up_for_review(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await two_patients(env)
        assert await run_repair(env) == 0
        assert await env.states("result") == {"quarantined": 1}
        assert env.gosuslugi.written() == []


# ---------------------------------------------------------------- records of different patients
async def two_patients(env: MemoryEnv) -> dict[Side, str]:
    """Create results with the same number: Anna's in Gosuslugi and Boris's in EMIAS."""
    refs = {Side.GOSUSLUGI: env.gosuslugi.put("result", record("result", Side.GOSUSLUGI, policy_number=ANNA))}
    await register(env, ANNA, BORIS)
    refs[Side.EMIAS] = env.emias.put("result", record("result", Side.EMIAS, policy_number=BORIS))
    await env.synchronize()
    assert await env.states("result") == {"quarantined": 1}
    assert env.gosuslugi.written() == []
    return refs


async def test_deleting_one_unrelated_record_retains_the_other(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        refs = await two_patients(env)
        env.emias.remove("result", refs[Side.EMIAS])
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == [ANNA]
        assert await env.states("result") == {"foreign": 1}


async def test_deleting_wrong_record_unblocks_correct_one(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        refs = await two_patients(env)
        env.gosuslugi.remove("result", refs[Side.GOSUSLUGI])
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == [BORIS]


async def test_edit_does_not_resolve_patient_mismatch(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        refs = await two_patients(env)
        env.emias.edit("result", refs[Side.EMIAS], conclusion="новое")
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == [ANNA]
        assert await env.states("result") == {"quarantined": 1}


# ---------------------------------------------------------------- edge cases of mix-up detection
async def test_copy_corrected_before_response_is_not_a_mix_up(tmp_path: Path) -> None:
    """The origin ID identifies the original patient, although medmost never read the copy as Anna's."""
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        env.gosuslugi.put("visit", record("visit", Side.GOSUSLUGI, policy_number=ANNA, status="booked"))
        env.emias.drop_responses(1)
        await env.engine.poll_once()
        await env.engine.deliverers[Side.EMIAS].run_until_idle(0.05)
        env.emias.edit("visit", env.emias.refs("visit")[0], policyNumber=BORIS)
        await env.engine.poll_once()
        env.skip_waits()
        await env.engine.run_until_idle(600)
        await env.synchronize()
        assert sorted(patients(env, Side.GOSUSLUGI, "visit")) == sorted([ANNA, BORIS])
        assert await env.states("visit") == {"conflict": 1, "level": 1}


async def test_older_version_does_not_change_patient(tmp_path: Path) -> None:
    """A late page returns the record as Anna's. Boris is unlinked, so no body is stored to compare with."""
    async with memory_env(tmp_path) as env:
        await register(env, ANNA)
        ref = env.emias.put("result", record("result", Side.EMIAS, policy_number=ANNA))
        await env.synchronize()
        previous = env.context.map_observation(env.emias.observation("result", ref))
        env.emias.edit("result", ref, policyNumber=BORIS)
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == []
        await env.database.write(
            lambda tx: ingest_mapped(tx, env.context, [previous], purpose=ReadPurpose("test"))
        )
        assert await env.states("result") == {"no_consent": 1}


async def test_edit_and_correction_on_same_page_are_both_applied(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        ref = env.emias.put("result", record("result", Side.EMIAS, policy_number=ANNA))
        await env.synchronize()
        page = []
        for change in ({"conclusion": "Норма"}, {"policyNumber": BORIS}):
            env.emias.edit("result", ref, **change)
            page.append(env.context.map_observation(env.emias.observation("result", ref)))
        await env.database.write(lambda tx: ingest_mapped(tx, env.context, page, purpose=ReadPurpose("test")))
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == [BORIS]


async def test_canceled_visit_frees_slot_for_corrected_visit(tmp_path: Path) -> None:
    """Boris, who is unlinked, had canceled a visit in the same time slot."""
    async with memory_env(tmp_path) as env:
        await register(env, ANNA)
        other = env.emias.put("visit", record("visit", Side.EMIAS, policy_number=BORIS, status="booked"))
        await env.synchronize()
        env.emias.edit("visit", other, status="CANCELLED")
        ref = env.emias.put("visit", record("visit", Side.EMIAS, policy_number=ANNA, status="booked"))
        await env.synchronize()
        env.emias.edit("visit", ref, policyNumber=BORIS)
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "visit") == []
        assert await env.states("visit") == {"no_consent": 2}


async def test_delete_is_not_attributed_to_previous_patient(tmp_path: Path) -> None:
    """The record still has the origin ID of Anna's pair, whose own entry is waiting for review."""
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        env.gosuslugi.put("visit", record("visit", Side.GOSUSLUGI, policy_number=ANNA, status="booked"))
        await env.synchronize()
        (ref,) = env.emias.refs("visit")
        env.emias.edit("visit", ref, policyNumber=BORIS)
        await env.synchronize()
        env.emias.remove("visit", ref)
        await env.synchronize()
        await env.database.write(
            lambda tx: ingest_mapped(
                tx,
                env.context,
                [env.context.map_observation(env.emias.observation("visit", ref))],
                purpose=ReadPurpose("test"),
            )
        )
        assert patients(env, Side.GOSUSLUGI, "visit") == [ANNA]
        assert await env.states("visit") == {"conflict": 1}
        bound = "SELECT COUNT(*) FROM pair WHERE kind = 'visit' AND state != 'closed' AND e_ref = ?"
        assert await env.database.read(lambda tx: tx.execute(bound, (ref,)).fetchone()[0]) == 0


async def test_delete_is_not_attributed_to_visit_retained_by_operator(tmp_path: Path) -> None:
    """Anna's visit is due to be recreated in EMIAS when its old copy, now Boris's, is deleted."""
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        env.gosuslugi.put("visit", record("visit", Side.GOSUSLUGI, policy_number=ANNA, status="booked"))
        await env.synchronize()
        (ref,) = env.emias.refs("visit")
        env.emias.edit("visit", ref, policyNumber=BORIS)
        await env.synchronize()
        env.emias.remove("visit", ref)
        await env.synchronize()
        env.emias.reject_writes("visit")
        (conflict,) = await env.database.read(lambda tx: listed_conflicts(tx, env.context.cipher))
        app = SimpleNamespace(
            context=env.context,
            database=env.database,
            systems=env.systems,
            engine=env.engine,
            wakeup=env.engine.wakeup,
        )
        assert (await operate(app, "conflicts.resolve", {"id": conflict.id, "take": "gosuslugi"}))[0] == 0  # type: ignore[arg-type]
        await env.synchronize()
        ended = env.context.map_observation(env.emias.observation("visit", ref))
        await env.database.write(
            lambda tx: ingest_mapped(tx, env.context, [ended], purpose=ReadPurpose("test"))
        )
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "visit") == [ANNA]
        assert [status for _, _, status in visits(env, Side.GOSUSLUGI)] == ["rejected"]


async def test_late_webhook_for_quarantined_record_triggers_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Versions received during the quarantine were not stored, so the webhook may be older than they are."""
    async with memory_env(tmp_path) as env:
        await legacy_quarantine(env, monkeypatch, "corrected")
        (ref,) = env.emias.refs("result")
        late = env.emias.observation("result", ref)
        with monkeypatch.context() as release:
            release.setattr(single_record, "is_correction", lambda *_: False)
            release.setattr(single_record, "verify_mismatch", lambda *_, **__: False)
            env.emias.edit("result", ref, conclusion="Норма")
            await env.synchronize()
        receiver = Receiver(env.context, env.database, env.emias, env.engine.wakeup, "whsec_" + "AAAA" * 8)
        await receiver._ingest("late", "result", {"id": ref, "version": late.version, "record": late.doc})
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == [BORIS]
        (copy,) = env.gosuslugi.refs("result")
        assert env.gosuslugi.doc("result", copy)["Заключение"] == "Норма"


async def test_visit_moved_and_corrected_before_read_reaches_its_patient(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        previous = env.emias.put("visit", record("visit", Side.EMIAS, policy_number=ANNA, status="booked"))
        await env.synchronize()
        hour = {"starts_at": "2026-12-02T09:00:00+03:00", "ends_at": "2026-12-02T09:12:00+03:00"}
        moved = record("visit", Side.EMIAS, policy_number=BORIS, status="booked", **hour)
        later = env.emias.put("visit", moved | {"movedFrom": previous})
        env.emias.edit("visit", previous, status="CANCELLED", movedTo=later)
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "visit") == [BORIS]
        assert "quarantined" not in await env.states("visit")


def visit_on(patient, day):
    hour = {"starts_at": f"2026-12-{day}T09:00:00+03:00", "ends_at": f"2026-12-{day}T09:12:00+03:00"}
    return record("visit", Side.EMIAS, policy_number=patient, status="booked", **hour)


@pytest.mark.parametrize("patient", [ANNA, BORIS])
async def test_visit_that_is_edited_and_moved_twice_before_a_read_has_one_copy(tmp_path, patient):
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        ref = env.emias.put("visit", visit_on(ANNA, "01"))
        await env.synchronize()
        env.emias.edit("visit", ref, **visit_on(patient, "02"))
        for day in ("03", "04"):
            successor = env.emias.put("visit", visit_on(patient, day) | {"movedFrom": ref})
            env.emias.edit("visit", ref, status="CANCELLED", movedTo=successor)
            ref = successor
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "visit") == [patient]


async def read_visit(env, ref, *, body_of=None):
    """Ingest one direct read of a visit, possibly with the body of another visit."""
    observation = replace(env.emias.observation("visit", ref), doc=env.emias.doc("visit", body_of or ref))

    def ingest_read(tx):
        work = UnitOfWork(tx, env.context, "answer")
        mapped = env.context.map_observation(observation)
        work.preload("visit", [mapped])
        single_record.ingest_record(work, mapped)
        finish(work)

    await env.database.write(ingest_read)


def booked_days(env):
    copies = [env.gosuslugi.doc("visit", ref) for ref in env.gosuslugi.refs("visit")]
    booked = [copy for copy in copies if copy["Статус записи"] == "Записан"]
    return sorted((copy["Номер полиса"], copy["Начало приёма"][:2]) for copy in booked)


@pytest.mark.parametrize("first_read", ["original", "successor"])
async def test_new_version_with_the_body_of_a_moved_visit_affects_neither_patient(tmp_path, first_read):
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        own = env.emias.put("visit", visit_on(ANNA, "01"))
        await env.synchronize()
        (copy,) = env.gosuslugi.refs("visit")
        other = env.emias.put("visit", visit_on(BORIS, "02"))
        await read_visit(env, other)
        successor = env.emias.put("visit", visit_on(BORIS, "03") | {"movedFrom": other})
        env.emias.edit("visit", other, status="CANCELLED", movedTo=successor)
        if first_read == "successor":
            await read_visit(env, successor)
        env.emias.edit("visit", own, roomNumber="7")
        await read_visit(env, own, body_of=other)
        env.gosuslugi.edit("visit", copy, Комментарий="Опоздаю")
        await env.synchronize()
        assert set(env.emias.refs("visit")) == {own, other, successor}
        assert booked_days(env) == [(BORIS, "03"), (ANNA, "01")]


@pytest.mark.parametrize("previous_patient", [ANNA, BORIS])
async def test_copy_does_not_join_a_successor_that_was_read_for_another_patient(tmp_path, previous_patient):
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        ref = env.emias.put("visit", visit_on(ANNA, "01"))
        await env.synchronize()
        successor = env.emias.put("visit", visit_on(BORIS, "03"))
        env.emias.edit("visit", ref, policyNumber=previous_patient, status="CANCELLED", movedTo=successor)
        await read_visit(env, successor)
        await read_visit(env, ref)
        await env.synchronize()
        assert set(env.emias.refs("visit")) == {ref, successor}
        assert booked_days(env) == [(BORIS, "03")]


async def test_copy_joins_a_successor_under_the_patients_new_number(tmp_path):
    renewed = "7756410834100005"
    async with memory_env(tmp_path) as env:
        await register(env, ANNA)
        ref = env.emias.put("visit", visit_on(ANNA, "01"))
        await env.synchronize()
        copies = env.gosuslugi.refs("visit")
        env.emias.edit("policy", env.emias.refs("policy")[0], policyNumber=renewed)
        await env.synchronize()
        successor = env.emias.put("visit", visit_on(renewed, "03"))
        env.emias.edit("visit", ref, status="CANCELLED", movedTo=successor)
        await read_visit(env, successor)
        await read_visit(env, ref)
        await env.synchronize()
        assert env.gosuslugi.refs("visit") == copies
        assert booked_days(env) == [(renewed, "03")]


@pytest.mark.parametrize("day", ["01", "02"])
async def test_pair_does_not_follow_the_move_of_another_patients_visit(tmp_path, day):
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        own = env.emias.put("visit", visit_on(ANNA, "01"))
        await env.synchronize()
        other = env.emias.put("visit", visit_on(BORIS, day))
        successor = env.emias.put("visit", visit_on(BORIS, "03") | {"movedFrom": other})
        env.emias.edit("visit", other, status="CANCELLED", movedTo=successor)
        await read_visit(env, own, body_of=other)
        assert "quarantined" in await env.states("visit")
        env.emias.edit("visit", own, status="CANCELLED")
        await env.synchronize()
        copies = [env.gosuslugi.doc("visit", ref) for ref in env.gosuslugi.refs("visit")]
        is_canceled = {copy["Номер полиса"]: copy["Статус записи"] == "Отменена" for copy in copies}
        assert (len(copies), is_canceled) == (2, {ANNA: True, BORIS: False})


async def test_previous_copy_is_deleted_although_its_unconfirmed_update_is_unreadable(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register(env, ANNA, BORIS)
        ref = env.emias.put("result", record("result", Side.EMIAS, policy_number=ANNA))
        await env.synchronize()
        env.emias.edit("result", ref, conclusion="Уточнено")
        env.gosuslugi.drop_responses()
        await env.engine.pollers[Side.EMIAS].poll_once("result")
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
        await env.database.write(partial(report_death, context=env.context, link_id=1))
        await env.engine.pollers[Side.GOSUSLUGI].poll_once("result")
        env.emias.edit("result", ref, policyNumber=BORIS)
        await env.synchronize()
        assert patients(env, Side.GOSUSLUGI, "result") == [BORIS]
