"""A clinic corrects a record's patient: the copy is deleted and created again for the correct patient."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.dispatch import operate
from medmost.domain.record import BOTH, Fields, Side
from medmost.features.runs.audit.repair import release_quarantined
from medmost.mapping import load_mappings
from medmost.store.controls import stages
from medmost.store.history import events as event_log
from medmost.store.records import links, pairs
from medmost.sync.inbound import ingest
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.inbound.patient_links import close_link, read_pending_records
from medmost.sync.inbound.webhooks import Receiver
from support.console.conflicts import listed_conflicts
from support.memory.app import Town, town

G, E = Side.GOSUSLUGI, Side.EMIAS
MAPPINGS = load_mappings()
ANNA, BORIS = "7756410834123459", "7752410895000045"
PEOPLE: dict[str, Fields] = {
    ANNA: {"last_name": "Воробьёва", "first_name": "Алёна", "birth_date": "1985-03-15",
    "snils": "11223344595"},
    BORIS: {
        "last_name": "Чайкин", "first_name": "Борис", "patronymic": "Ильич", "birth_date": "1990-07-01",
        "snils": "08765430300", "sex": "male",
    },
}  # fmt: skip
POLICY_FIELD = {G: "Номер полиса", E: "policyNumber"}


def record(kind: str, side: Side, **changes: Any) -> dict[str, Any]:
    example = {rule.name: rule.example for rule in MAPPINGS[kind].rule.fields}
    return MAPPINGS[kind].write(side, example | changes, None)


async def register(here: Town, *linked: str) -> None:
    """Create both patients' policies in both systems and link the given ones."""
    for number, person in PEOPLE.items():
        for side in BOTH:
            here.systems[side].put("policy", record("policy", side, policy_number=number, **person))
    await here.settles()
    await here.links(*linked)


def patients(here: Town, side: Side, kind: str) -> list[str]:
    """Return the policy numbers of a system's records of one kind."""
    system = here.systems[side]
    return [system.doc(kind, ref)[POLICY_FIELD[side]] for ref in system.refs(kind)]


async def events(here: Town) -> list[str]:
    return [
        f"{row[2]} {row[5]}" for row in await here.database.read(lambda tx: event_log.events_after(tx, 0))
    ]


@pytest.mark.parametrize("kind", ["result", "vaccination", "visit"])
async def test_corrected_record_moves_to_new_patient(tmp_path: Path, kind: str) -> None:
    async with town(tmp_path) as here:
        await register(here, ANNA, BORIS)
        ref = here.emias.put(kind, record(kind, E, policy_number=ANNA))
        await here.settles()
        assert patients(here, G, kind) == [ANNA]
        here.emias.edit(kind, ref, policyNumber=BORIS)
        await here.settles()
        assert patients(here, G, kind) == [BORIS]
        assert patients(here, E, kind) == [BORIS]
        assert await here.states(kind) == {"level": 1}
        assert "reassigned MM-PATIENT-CORRECTED" in await events(here)


async def test_corrected_booking_moves_to_new_patient(tmp_path: Path) -> None:
    """The reverse direction: a citizen booked the visit, and medmost created the EMIAS copy."""
    async with town(tmp_path) as here:
        await register(here, ANNA, BORIS)
        ref = here.gosuslugi.put("visit", record("visit", G, policy_number=ANNA, status="booked"))
        await here.settles()
        here.gosuslugi.edit("visit", ref, **{POLICY_FIELD[G]: BORIS})
        await here.settles()
        assert (patients(here, E, "visit"), patients(here, G, "visit")) == ([BORIS], [BORIS])


async def test_record_entered_by_patient_causes_conflict(tmp_path: Path) -> None:
    """Anna booked the visit herself, so reassigning it in EMIAS does not delete it automatically."""
    async with town(tmp_path) as here:
        await register(here, ANNA, BORIS)
        here.gosuslugi.put("visit", record("visit", G, policy_number=ANNA, status="booked"))
        await here.settles()
        here.emias.edit("visit", here.emias.refs("visit")[0], policyNumber=BORIS)
        await here.settles()
        assert sorted(patients(here, G, "visit")) == sorted([ANNA, BORIS])
        (item,) = await here.database.read(lambda tx: listed_conflicts(tx, here.context.cipher))
        assert item.field == "*"


async def test_edited_copy_is_not_deleted(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await register(here, ANNA, BORIS)
        ref = here.emias.put("visit", record("visit", E, policy_number=ANNA, status="booked"))
        await here.settles()
        here.gosuslugi.edit("visit", here.gosuslugi.refs("visit")[0], Комментарий="приду с ребёнком")
        here.emias.edit("visit", ref, policyNumber=BORIS)
        await here.settles()
        assert sorted(patients(here, G, "visit")) == sorted([ANNA, BORIS])
        assert await here.states("visit") == {"conflict": 1, "level": 1}


async def test_altered_copy_is_recreated_for_its_patient(tmp_path: Path) -> None:
    """EMIAS is authoritative for results, so reassigning the Gosuslugi copy is reverted."""
    async with town(tmp_path) as here:
        await register(here, ANNA, BORIS)
        here.emias.put("result", record("result", E, policy_number=ANNA))
        await here.settles()
        here.gosuslugi.edit("result", here.gosuslugi.refs("result")[0], **{POLICY_FIELD[G]: BORIS})
        await here.settles()
        assert patients(here, G, "result") == [ANNA]
        assert await here.states("result") == {"level": 1}


@pytest.mark.parametrize(("linked", "shown"), [((ANNA,), []), ((BORIS,), [BORIS]), ((), [])])
async def test_wrong_copy_is_deleted_regardless_of_links(
    tmp_path: Path, linked: tuple[str, ...], shown: list[str]
) -> None:
    """The correct patient gets a copy only if linked. The previous patient's copy is always deleted."""
    async with town(tmp_path) as here:
        await register(here, ANNA)
        ref = here.emias.put("result", record("result", E, policy_number=ANNA))
        await here.settles()
        assert patients(here, G, "result") == [ANNA]
        if ANNA not in linked:
            (link,) = await here.database.read(lambda tx: links.list_all(tx, here.context.cipher))
            assert await here.database.write(lambda tx: close_link(tx, here.context, link.id, "anna"))
        await here.links(*(number for number in linked if number != ANNA))
        here.emias.edit("result", ref, policyNumber=BORIS)
        await here.settles()
        assert patients(here, G, "result") == shown


async def test_read_only_stage_deletes_nothing(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await register(here, ANNA, BORIS)
        ref = here.emias.put("result", record("result", E, policy_number=ANNA))
        await here.settles()
        await here.database.write(lambda tx: stages.set_stage(tx, "result", "observe"))
        here.emias.edit("result", ref, policyNumber=BORIS)
        await here.settles()
        assert patients(here, G, "result") == [ANNA]
        await here.database.write(lambda tx: stages.set_stage(tx, "result", "full"))
        await here.settles()
        assert patients(here, G, "result") == [BORIS]


async def test_mass_correction_triggers_safety_stop(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await register(here, ANNA, BORIS)
        results = [record("result", E, policy_number=ANNA, document_id=f"d-{number}") for number in range(30)]
        refs = [here.emias.put("result", item) for item in results]
        await here.settles()
        for ref in refs:
            here.emias.edit("result", ref, policyNumber=BORIS)
        await here.settles()
        assert patients(here, G, "result").count(ANNA) == 30
        assert "brake MM-BRAKE-DELETES" in await events(here)


@pytest.mark.parametrize("trouble", ["loses_answers", "loses_requests"])
async def test_lost_request_or_response_leaves_exactly_one_copy(tmp_path: Path, trouble: str) -> None:
    systems = None
    async with town(tmp_path, lease=0.3, deadline=0.1) as here:
        systems = here.systems
        await register(here, ANNA, BORIS)
        ref = here.emias.put("result", record("result", E, policy_number=ANNA))
        await here.settles()
        here.emias.edit("result", ref, policyNumber=BORIS)
        getattr(here.gosuslugi, trouble)(1)
        await here.engine.poll_once()
        await here.engine.deliverers[G].run_until_idle(0.05)
    # Simulate a restart.
    async with town(tmp_path, systems=systems, lease=0.3, deadline=0.1) as here:
        for _ in range(20):
            await here.settles()
            if patients(here, G, "result") == [BORIS]:
                break
            await here.engine.deliverers[G].run_until_idle(0.3)
        assert patients(here, G, "result") == [BORIS]


async def test_reverted_correction_leaves_one_record(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await register(here, ANNA, BORIS)
        ref = here.emias.put("result", record("result", E, policy_number=ANNA))
        await here.settles()
        here.emias.edit("result", ref, policyNumber=BORIS)
        await here.engine.poll_once()
        here.emias.edit("result", ref, policyNumber=ANNA)
        await here.settles()
        assert patients(here, G, "result") == [ANNA]
        assert await here.states("result") == {"level": 1}


# ---------------------------------------------------------------- records quarantined by release 0.1.0
async def quarantined(here: Town, kind: str) -> str:
    """Create Anna's record and quarantine it at its current version, as the earlier release did."""
    await register(here, ANNA, BORIS)
    ref = here.emias.put(kind, record(kind, E, policy_number=ANNA))
    await here.settles()

    def hold(tx: Any) -> None:
        (id_,) = [
            row[0] for row in tx.execute("SELECT id FROM pair WHERE kind = ? AND state != 'closed'", (kind,))
        ]
        row = pairs.by_ids(tx, here.context.cipher, [id_])[id_]
        row.pair.hold, row.state, row.key_live = "quarantined", "quarantined", False
        pairs.save(tx, here.context.cipher, [row])

    await here.database.write(hold)
    return ref


@pytest.mark.parametrize("kind", ["result", "vaccination", "visit"])
async def test_quarantined_record_is_deleted_with_its_source(tmp_path: Path, kind: str) -> None:
    async with town(tmp_path) as here:
        ref = await quarantined(here, kind)
        here.emias.remove(kind, ref)
        await here.settles()
        assert patients(here, G, kind) == []
        assert await here.states(kind) == {}


async def test_quarantined_correction_can_be_released(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        ref = await quarantined(here, "result")
        here.emias.edit("result", ref, policyNumber=BORIS)
        key = record("result", E)["documentId"]
        app = SimpleNamespace(
            context=here.context,
            database=here.database,
            systems=here.systems,
            engine=here.engine,
            wakeup=here.engine.wakeup,
        )
        assert (await operate(app, "pairs.release", {"kind": "result", "key": key}))[0] == 0  # type: ignore[arg-type]
        await here.settles()
        assert patients(here, G, "result") == [BORIS]


async def release_all(here: Town, kind: str) -> list[int]:
    """Release every quarantined record of a kind in turn and return the exit codes."""
    app: Any = SimpleNamespace(
        context=here.context, database=here.database, systems=here.systems, engine=here.engine,
        wakeup=here.engine.wakeup,
    )  # fmt: skip
    query = "SELECT id FROM pair WHERE kind = ? AND state = 'quarantined' ORDER BY id"
    ids = [row[0] for row in await here.database.read(lambda tx: tx.execute(query, (kind,)).fetchall())]
    codes = [(await operate(app, "pairs.release", {"pair": id_}))[0] for id_ in ids]
    await here.settles()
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
    async with town(tmp_path) as here:
        await register(here, ANNA, BORIS)
        ref = here.emias.put(kind, record(kind, E, policy_number=ANNA))
        await here.settles()
        here.emias.edit(kind, ref, policyNumber=BORIS, **change)
        await here.settles()
        assert await here.states(kind) == {"quarantined": 1}
        assert await release_all(here, kind) == [0]
        assert patients(here, G, kind) == [BORIS]
        assert await here.states(kind) == {"level": 1}


async def test_swapped_records_can_be_released(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Two vaccinations on one day were filed under each other's patient. Only the series differs."""
    async with town(tmp_path) as here:
        await register(here, ANNA, BORIS)
        series = {ANNA: "A1", BORIS: "B1"}
        refs = {
            item: here.emias.put("vaccination", record("vaccination", E, policy_number=item, series=batch))
            for item, batch in series.items()
        }
        await here.settles()
        here.emias.edit("vaccination", refs[ANNA], policyNumber=BORIS)
        here.emias.edit("vaccination", refs[BORIS], policyNumber=ANNA)
        await here.settles()
        with monkeypatch.context() as patch:
            # The first record's key is taken until the second is released, so do not wait for it.
            patch.setattr(here.engine, "run_until_idle", partial(here.engine.run_until_idle, 0.1))
            assert await release_all(here, "vaccination") == [0, 0]
        await here.engine.run_until_idle()
        docs = [here.gosuslugi.doc("vaccination", ref) for ref in here.gosuslugi.refs("vaccination")]
        assert {doc["Номер полиса"]: doc["Серия"] for doc in docs} == {ANNA: "B1", BORIS: "A1"}
        assert len(docs) == 2


async def legacy_quarantine(here: Town, monkeypatch: pytest.MonkeyPatch, change: str) -> None:
    """Create Anna's result as if it had been corrected or deleted under release 0.1.0.

    The record is quarantined, and polling does not return it again.
    """
    await register(here, ANNA, BORIS)
    ref = here.emias.put("result", record("result", E, policy_number=ANNA))
    await here.settles()
    with monkeypatch.context() as release:
        release.setattr(ingest, "is_correction", lambda *_: False)
        release.setattr(ingest, "end_quarantine", lambda *_, **__: None)
        here.emias.edit("result", ref, policyNumber=BORIS)
        await here.settles()
        if change == "deleted":
            here.emias.remove("result", ref)
            await here.settles()
    assert await here.states("result") == {"quarantined": 1}
    assert patients(here, G, "result") == [ANNA]
    await here.database.write(
        lambda tx: tx.execute("DELETE FROM setting WHERE name LIKE 'quarantine_read.%'")
    )


@pytest.mark.parametrize(("change", "shown"), [("corrected", [BORIS]), ("deleted", [])])
async def test_upgrade_rereads_legacy_quarantined_records(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, change: str, shown: list[str]
) -> None:
    async with town(tmp_path) as here:
        await legacy_quarantine(here, monkeypatch, change)
        while await read_pending_records(here.context, here.database, here.engine.pollers):
            continue
        await here.engine.run_until_idle(1.0)
        assert patients(here, G, "result") == shown
        reads = here.emias.calls["read"]
        assert await read_pending_records(here.context, here.database, here.engine.pollers) == 0
        assert here.emias.calls["read"] == reads


async def run_repair(here: Town) -> int:
    number = await release_quarantined(here.context, here.database, here.systems, ["result"])
    await here.engine.run_until_idle(1.0)
    return number


async def test_repair_releases_corrected_records(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with town(tmp_path) as here:
        await legacy_quarantine(here, monkeypatch, "corrected")
        assert await run_repair(here) == 1
        assert patients(here, G, "result") == [BORIS]
        assert await run_repair(here) == 0


async def test_repair_releases_record_with_original_patient(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await quarantined(here, "result")
        assert await run_repair(here) == 1
        assert await here.states("result") == {"level": 1}


async def test_repair_leaves_mix_up_for_review(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await two_patients(here)
        assert await run_repair(here) == 0
        assert await here.states("result") == {"quarantined": 1}
        assert here.gosuslugi.written() == []


# ---------------------------------------------------------------- records of different patients
async def two_patients(here: Town) -> dict[Side, str]:
    """Create results with the same number: Anna's in Gosuslugi and Boris's in EMIAS."""
    refs = {G: here.gosuslugi.put("result", record("result", G, policy_number=ANNA))}
    await register(here, ANNA, BORIS)
    refs[E] = here.emias.put("result", record("result", E, policy_number=BORIS))
    await here.settles()
    assert await here.states("result") == {"quarantined": 1}
    assert here.gosuslugi.written() == []
    return refs


async def test_deleting_one_unrelated_record_retains_the_other(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await two_patients(here)
        here.emias.remove("result", refs[E])
        await here.settles()
        assert patients(here, G, "result") == [ANNA]
        assert await here.states("result") == {"foreign": 1}


async def test_deleting_wrong_record_unblocks_correct_one(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await two_patients(here)
        here.gosuslugi.remove("result", refs[G])
        await here.settles()
        assert patients(here, G, "result") == [BORIS]


async def test_edit_does_not_resolve_patient_mismatch(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await two_patients(here)
        here.emias.edit("result", refs[E], conclusion="новое")
        await here.settles()
        assert patients(here, G, "result") == [ANNA]
        assert await here.states("result") == {"quarantined": 1}


# ---------------------------------------------------------------- edge cases of mix-up detection
async def test_copy_corrected_before_response_is_not_a_mix_up(tmp_path: Path) -> None:
    """The origin ID identifies the original patient, although medmost never read the copy as Anna's."""
    async with town(tmp_path, lease=0.3, deadline=0.1) as here:
        await register(here, ANNA, BORIS)
        here.gosuslugi.put("visit", record("visit", G, policy_number=ANNA, status="booked"))
        here.emias.loses_answers(1)
        await here.engine.poll_once()
        await here.engine.deliverers[E].run_until_idle(0.05)
        here.emias.edit("visit", here.emias.refs("visit")[0], policyNumber=BORIS)
        await here.settles()
        assert sorted(patients(here, G, "visit")) == sorted([ANNA, BORIS])
        assert await here.states("visit") == {"conflict": 1, "level": 1}


async def test_older_version_does_not_change_patient(tmp_path: Path) -> None:
    """A late page returns the record as Anna's. Boris is unlinked, so no body is stored to compare with."""
    async with town(tmp_path) as here:
        await register(here, ANNA)
        ref = here.emias.put("result", record("result", E, policy_number=ANNA))
        await here.settles()
        previous = here.context.map_observation(here.emias.seen("result", ref))
        here.emias.edit("result", ref, policyNumber=BORIS)
        await here.settles()
        assert patients(here, G, "result") == []
        await here.database.write(lambda tx: ingest_mapped(tx, here.context, [previous], act="test"))
        assert await here.states("result") == {"no_consent": 1}


async def test_edit_and_correction_on_same_page_are_both_applied(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await register(here, ANNA, BORIS)
        ref = here.emias.put("result", record("result", E, policy_number=ANNA))
        await here.settles()
        page = []
        for change in ({"conclusion": "Норма"}, {"policyNumber": BORIS}):
            here.emias.edit("result", ref, **change)
            page.append(here.context.map_observation(here.emias.seen("result", ref)))
        await here.database.write(lambda tx: ingest_mapped(tx, here.context, page, act="test"))
        await here.settles()
        assert patients(here, G, "result") == [BORIS]


async def test_canceled_visit_frees_slot_for_corrected_visit(tmp_path: Path) -> None:
    """Boris, who is unlinked, had canceled a visit in the same time slot."""
    async with town(tmp_path) as here:
        await register(here, ANNA)
        other = here.emias.put("visit", record("visit", E, policy_number=BORIS, status="booked"))
        await here.settles()
        here.emias.edit("visit", other, status="CANCELLED")
        ref = here.emias.put("visit", record("visit", E, policy_number=ANNA, status="booked"))
        await here.settles()
        here.emias.edit("visit", ref, policyNumber=BORIS)
        await here.settles()
        assert patients(here, G, "visit") == []
        assert await here.states("visit") == {"no_consent": 2}


async def test_delete_is_not_attributed_to_previous_patient(tmp_path: Path) -> None:
    """The record still has the origin ID of Anna's pair, whose own entry is waiting for review."""
    async with town(tmp_path) as here:
        await register(here, ANNA, BORIS)
        here.gosuslugi.put("visit", record("visit", G, policy_number=ANNA, status="booked"))
        await here.settles()
        (ref,) = here.emias.refs("visit")
        here.emias.edit("visit", ref, policyNumber=BORIS)
        await here.settles()
        here.emias.remove("visit", ref)
        await here.settles()
        await here.database.write(
            lambda tx: ingest_mapped(
                tx, here.context, [here.context.map_observation(here.emias.seen("visit", ref))], act="test"
            )
        )
        assert patients(here, G, "visit") == [ANNA]
        assert await here.states("visit") == {"conflict": 1}
        bound = "SELECT COUNT(*) FROM pair WHERE kind = 'visit' AND state != 'closed' AND e_ref = ?"
        assert await here.database.read(lambda tx: tx.execute(bound, (ref,)).fetchone()[0]) == 0


async def test_delete_is_not_attributed_to_visit_kept_by_operator(tmp_path: Path) -> None:
    """Anna's visit is due to be recreated in EMIAS when its old copy, now Boris's, is deleted."""
    async with town(tmp_path) as here:
        await register(here, ANNA, BORIS)
        here.gosuslugi.put("visit", record("visit", G, policy_number=ANNA, status="booked"))
        await here.settles()
        (ref,) = here.emias.refs("visit")
        here.emias.edit("visit", ref, policyNumber=BORIS)
        await here.settles()
        here.emias.remove("visit", ref)
        await here.settles()
        here.emias.refuses("visit")
        (conflict,) = await here.database.read(lambda tx: listed_conflicts(tx, here.context.cipher))
        app = SimpleNamespace(
            context=here.context, database=here.database, systems=here.systems, engine=here.engine,
            wakeup=here.engine.wakeup,
        )  # fmt: skip
        assert (await operate(app, "conflicts.resolve", {"id": conflict.id, "take": "gosuslugi"}))[0] == 0  # type: ignore[arg-type]
        await here.settles()
        ended = here.context.map_observation(here.emias.seen("visit", ref))
        await here.database.write(lambda tx: ingest_mapped(tx, here.context, [ended], act="test"))
        await here.settles()
        assert patients(here, G, "visit") == [ANNA]
        assert await here.states("visit") == {"refused": 1}


async def test_late_webhook_for_quarantined_record_triggers_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Versions received during the quarantine were not stored, so the webhook may be older than they are."""
    async with town(tmp_path) as here:
        await legacy_quarantine(here, monkeypatch, "corrected")
        (ref,) = here.emias.refs("result")
        late = here.emias.seen("result", ref)
        with monkeypatch.context() as release:
            release.setattr(ingest, "is_correction", lambda *_: False)
            here.emias.edit("result", ref, conclusion="Норма")
            await here.settles()
        receiver = Receiver(
            here.context, here.database, here.emias, here.engine.wakeup, "whsec_" + "AAAA" * 8
        )
        await receiver._ingest("late", "result", {"id": ref, "version": late.version, "record": late.doc})
        await here.settles()
        assert patients(here, G, "result") == [BORIS]
        (copy,) = here.gosuslugi.refs("result")
        assert here.gosuslugi.doc("result", copy)["Заключение"] == "Норма"


async def test_visit_moved_and_corrected_before_read_reaches_its_patient(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await register(here, ANNA, BORIS)
        previous = here.emias.put("visit", record("visit", E, policy_number=ANNA, status="booked"))
        await here.settles()
        hour = {"starts_at": "2026-12-02T09:00:00+03:00", "ends_at": "2026-12-02T09:12:00+03:00"}
        moved = record("visit", E, policy_number=BORIS, status="booked", **hour)
        later = here.emias.put("visit", moved | {"movedFrom": previous})
        here.emias.edit("visit", previous, status="CANCELLED", movedTo=later)
        await here.settles()
        assert patients(here, G, "visit") == [BORIS]
        assert "quarantined" not in await here.states("visit")
