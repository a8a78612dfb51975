"""A clinic corrects whose record it is: it is taken from the former patient and made for the right one."""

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
PLACE = {G: "Номер полиса", E: "policyNumber"}


def record(kind: str, side: Side, **changes: Any) -> dict[str, Any]:
    example = {rule.name: rule.example for rule in MAPPINGS[kind].rule.fields}
    return MAPPINGS[kind].write(side, example | changes, None)


async def arrive(here: Town, *linked: str) -> None:
    """Both have a policy at both systems; some of them have linked it."""
    for number, person in PEOPLE.items():
        for side in BOTH:
            here.systems[side].put("policy", record("policy", side, policy_number=number, **person))
    await here.settles()
    await here.links(*linked)


def patients(here: Town, side: Side, kind: str) -> list[str]:
    """Whose records of a kind a system shows."""
    system = here.systems[side]
    return [system.doc(kind, ref)[PLACE[side]] for ref in system.refs(kind)]


async def events(here: Town) -> list[str]:
    return [
        f"{row[2]} {row[5]}" for row in await here.database.read(lambda tx: event_log.events_after(tx, 0))
    ]


@pytest.mark.parametrize("kind", ["result", "vaccination", "visit"])
async def test_a_corrected_record_changes_its_patient(tmp_path: Path, kind: str) -> None:
    async with town(tmp_path) as here:
        await arrive(here, ANNA, BORIS)
        ref = here.emias.put(kind, record(kind, E, policy_number=ANNA))
        await here.settles()
        assert patients(here, G, kind) == [ANNA]
        here.emias.edit(kind, ref, policyNumber=BORIS)
        await here.settles()
        assert patients(here, G, kind) == [BORIS]
        assert patients(here, E, kind) == [BORIS]
        assert await here.states(kind) == {"level": 1}
        assert "reassigned MM-PATIENT-CORRECTED" in await events(here)


async def test_a_corrected_booking_changes_its_patient_too(tmp_path: Path) -> None:
    """The other way round: a citizen's visit, of which medmost made the copy at EMIAS."""
    async with town(tmp_path) as here:
        await arrive(here, ANNA, BORIS)
        ref = here.gosuslugi.put("visit", record("visit", G, policy_number=ANNA, status="booked"))
        await here.settles()
        here.gosuslugi.edit("visit", ref, **{PLACE[G]: BORIS})
        await here.settles()
        assert (patients(here, E, "visit"), patients(here, G, "visit")) == ([BORIS], [BORIS])


async def test_a_persons_own_entry_is_asked_about(tmp_path: Path) -> None:
    """Anna has booked the visit herself: that it is somebody else's at EMIAS does not remove it by itself."""
    async with town(tmp_path) as here:
        await arrive(here, ANNA, BORIS)
        here.gosuslugi.put("visit", record("visit", G, policy_number=ANNA, status="booked"))
        await here.settles()
        here.emias.edit("visit", here.emias.refs("visit")[0], policyNumber=BORIS)
        await here.settles()
        assert sorted(patients(here, G, "visit")) == sorted([ANNA, BORIS])
        (one,) = await here.database.read(lambda tx: listed_conflicts(tx, here.context.cipher))
        assert one.field == "*"


async def test_an_edit_is_not_taken_away_with_the_record(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await arrive(here, ANNA, BORIS)
        ref = here.emias.put("visit", record("visit", E, policy_number=ANNA, status="booked"))
        await here.settles()
        here.gosuslugi.edit("visit", here.gosuslugi.refs("visit")[0], Комментарий="приду с ребёнком")
        here.emias.edit("visit", ref, policyNumber=BORIS)
        await here.settles()
        assert sorted(patients(here, G, "visit")) == sorted([ANNA, BORIS])
        assert await here.states("visit") == {"conflict": 1, "level": 1}


async def test_an_altered_copy_is_made_again_for_its_patient(tmp_path: Path) -> None:
    """EMIAS rules over results: whoever gives its copy at Gosuslugi to somebody else is put right."""
    async with town(tmp_path) as here:
        await arrive(here, ANNA, BORIS)
        here.emias.put("result", record("result", E, policy_number=ANNA))
        await here.settles()
        here.gosuslugi.edit("result", here.gosuslugi.refs("result")[0], **{PLACE[G]: BORIS})
        await here.settles()
        assert patients(here, G, "result") == [ANNA]
        assert await here.states("result") == {"level": 1}


@pytest.mark.parametrize(("linked", "shown"), [((ANNA,), []), ((BORIS,), [BORIS]), ((), [])])
async def test_a_wrong_patient_keeps_nothing_without_a_link(
    tmp_path: Path, linked: tuple[str, ...], shown: list[str]
) -> None:
    """Without a link nothing is made for the right patient; the former one's copy goes in any case."""
    async with town(tmp_path) as here:
        await arrive(here, ANNA)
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


async def test_a_stage_without_writing_takes_nothing_away(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await arrive(here, ANNA, BORIS)
        ref = here.emias.put("result", record("result", E, policy_number=ANNA))
        await here.settles()
        await here.database.write(lambda tx: stages.set_stage(tx, "result", "observe"))
        here.emias.edit("result", ref, policyNumber=BORIS)
        await here.settles()
        assert patients(here, G, "result") == [ANNA]
        await here.database.write(lambda tx: stages.set_stage(tx, "result", "full"))
        await here.settles()
        assert patients(here, G, "result") == [BORIS]


async def test_many_corrections_at_once_trip_the_brake(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await arrive(here, ANNA, BORIS)
        results = [record("result", E, policy_number=ANNA, document_id=f"d-{number}") for number in range(30)]
        refs = [here.emias.put("result", one) for one in results]
        await here.settles()
        for ref in refs:
            here.emias.edit("result", ref, policyNumber=BORIS)
        await here.settles()
        assert patients(here, G, "result").count(ANNA) == 30
        assert "brake MM-BRAKE-DELETES" in await events(here)


@pytest.mark.parametrize("trouble", ["loses_answers", "loses_requests"])
async def test_no_answer_makes_neither_two_nor_none(tmp_path: Path, trouble: str) -> None:
    systems = None
    async with town(tmp_path, lease=0.3, deadline=0.1) as here:
        systems = here.systems
        await arrive(here, ANNA, BORIS)
        ref = here.emias.put("result", record("result", E, policy_number=ANNA))
        await here.settles()
        here.emias.edit("result", ref, policyNumber=BORIS)
        getattr(here.gosuslugi, trouble)(1)
        await here.engine.poll_once()
        await here.engine.deliverers[G].run_until_idle(0.05)
    # it has ended there, and begins anew
    async with town(tmp_path, systems=systems, lease=0.3, deadline=0.1) as here:
        for _ in range(20):
            await here.settles()
            if patients(here, G, "result") == [BORIS]:
                break
            await here.engine.deliverers[G].run_until_idle(0.3)
        assert patients(here, G, "result") == [BORIS]


async def test_a_correction_taken_back_leaves_one_record(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await arrive(here, ANNA, BORIS)
        ref = here.emias.put("result", record("result", E, policy_number=ANNA))
        await here.settles()
        here.emias.edit("result", ref, policyNumber=BORIS)
        await here.engine.poll_once()
        here.emias.edit("result", ref, policyNumber=ANNA)
        await here.settles()
        assert patients(here, G, "result") == [ANNA]
        assert await here.states("result") == {"level": 1}


# ---------------------------------------------------------------- what the release had quarantined
async def quarantined(here: Town, kind: str) -> str:
    """A record of Anna's that is Boris's by now, as the release left it: held, and in its former version."""
    await arrive(here, ANNA, BORIS)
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
async def test_a_quarantined_record_goes_with_its_source(tmp_path: Path, kind: str) -> None:
    async with town(tmp_path) as here:
        ref = await quarantined(here, kind)
        here.emias.remove(kind, ref)
        await here.settles()
        assert patients(here, G, kind) == []
        assert await here.states(kind) == {}


async def test_a_quarantined_correction_is_let_go(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        ref = await quarantined(here, "result")
        here.emias.edit("result", ref, policyNumber=BORIS)
        key = record("result", E)["documentId"]
        app = SimpleNamespace(
            context=here.context,
            database=here.database,
            systems=here.systems,
            engine=here.engine,
            bell=here.engine.bell,
        )
        assert (await operate(app, "pairs.release", {"kind": "result", "key": key}))[0] == 0  # type: ignore[arg-type]
        await here.settles()
        assert patients(here, G, "result") == [BORIS]


async def let_go(here: Town, kind: str) -> list[int]:
    """A person lets all quarantined records of a kind go, one after the other; the exit codes."""
    app: Any = SimpleNamespace(
        context=here.context, database=here.database, systems=here.systems, engine=here.engine,
        bell=here.engine.bell,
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
async def test_a_person_lets_go_what_was_corrected_with_its_patient(
    tmp_path: Path, kind: str, change: dict[str, Any]
) -> None:
    async with town(tmp_path) as here:
        await arrive(here, ANNA, BORIS)
        ref = here.emias.put(kind, record(kind, E, policy_number=ANNA))
        await here.settles()
        here.emias.edit(kind, ref, policyNumber=BORIS, **change)
        await here.settles()
        assert await here.states(kind) == {"quarantined": 1}
        assert await let_go(here, kind) == [0]
        assert patients(here, G, kind) == [BORIS]
        assert await here.states(kind) == {"level": 1}


async def test_two_records_that_changed_places_are_let_go(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two vaccinations of one day stood in each other's card; only the series tells them apart."""
    async with town(tmp_path) as here:
        await arrive(here, ANNA, BORIS)
        series = {ANNA: "A1", BORIS: "B1"}
        refs = {
            one: here.emias.put("vaccination", record("vaccination", E, policy_number=one, series=batch))
            for one, batch in series.items()
        }
        await here.settles()
        here.emias.edit("vaccination", refs[ANNA], policyNumber=BORIS)
        here.emias.edit("vaccination", refs[BORIS], policyNumber=ANNA)
        await here.settles()
        with monkeypatch.context() as hurried:
            # the first one's place is taken until the second one is let go: waiting for it would be in vain
            hurried.setattr(here.engine, "run_until_idle", partial(here.engine.run_until_idle, 0.1))
            assert await let_go(here, "vaccination") == [0, 0]
        await here.engine.run_until_idle()
        docs = [here.gosuslugi.doc("vaccination", ref) for ref in here.gosuslugi.refs("vaccination")]
        assert {doc["Номер полиса"]: doc["Серия"] for doc in docs} == {ANNA: "B1", BORIS: "A1"}
        assert len(docs) == 2


async def held_by_the_release(here: Town, monkeypatch: pytest.MonkeyPatch, change: str) -> None:
    """An analysis of Anna's, corrected or deleted while release 0.1.0 ran:
    quarantined, and no pass shows it again.
    """
    await arrive(here, ANNA, BORIS)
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
async def test_an_update_reads_old_quarantined_records_by_itself(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, change: str, shown: list[str]
) -> None:
    async with town(tmp_path) as here:
        await held_by_the_release(here, monkeypatch, change)
        while await read_pending_records(here.context, here.database, here.engine.pollers):
            continue
        await here.engine.run_until_idle(1.0)
        assert patients(here, G, "result") == shown
        reads = here.emias.calls["read"]
        assert await read_pending_records(here.context, here.database, here.engine.pollers) == 0
        assert here.emias.calls["read"] == reads


async def released(here: Town) -> int:
    number = await release_quarantined(here.context, here.database, here.systems, ["result"])
    await here.engine.run_until_idle(1.0)
    return number


async def test_a_repair_gives_quarantined_records_their_way_out(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with town(tmp_path) as here:
        await held_by_the_release(here, monkeypatch, "corrected")
        assert await released(here) == 1
        assert patients(here, G, "result") == [BORIS]
        assert await released(here) == 0


async def test_a_repair_lets_go_what_shows_its_own_patient_again(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await quarantined(here, "result")
        assert await released(here) == 1
        assert await here.states("result") == {"level": 1}


async def test_a_repair_leaves_a_mix_up_to_a_person(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await two_patients(here)
        assert await released(here) == 0
        assert await here.states("result") == {"quarantined": 1}
        assert here.gosuslugi.written() == []


# ---------------------------------------------------------------- two records that never were one patient's
async def two_patients(here: Town) -> dict[Side, str]:
    """Both systems have had an analysis under one number for long: Gosuslugi as Anna's, EMIAS as Boris's."""
    refs = {G: here.gosuslugi.put("result", record("result", G, policy_number=ANNA))}
    await arrive(here, ANNA, BORIS)
    refs[E] = here.emias.put("result", record("result", E, policy_number=BORIS))
    await here.settles()
    assert await here.states("result") == {"quarantined": 1}
    assert here.gosuslugi.written() == []
    return refs


async def test_the_end_of_one_stranger_leaves_the_other(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await two_patients(here)
        here.emias.remove("result", refs[E])
        await here.settles()
        assert patients(here, G, "result") == [ANNA]
        assert await here.states("result") == {"foreign": 1}


async def test_the_end_of_the_wrong_record_lets_the_right_one_through(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await two_patients(here)
        here.gosuslugi.remove("result", refs[G])
        await here.settles()
        assert patients(here, G, "result") == [BORIS]


async def test_an_edit_answers_for_no_stranger(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await two_patients(here)
        here.emias.edit("result", refs[E], conclusion="новое")
        await here.settles()
        assert patients(here, G, "result") == [ANNA]
        assert await here.states("result") == {"quarantined": 1}


# -------------------------------------------------------------- what may look like a mix-up, and what may not
async def test_a_copy_corrected_before_its_answer_is_no_mix_up(tmp_path: Path) -> None:
    """Our mark tells whose it was, though medmost has never seen it as Anna's."""
    async with town(tmp_path, lease=0.3, deadline=0.1) as here:
        await arrive(here, ANNA, BORIS)
        here.gosuslugi.put("visit", record("visit", G, policy_number=ANNA, status="booked"))
        here.emias.loses_answers(1)
        await here.engine.poll_once()
        await here.engine.deliverers[E].run_until_idle(0.05)
        here.emias.edit("visit", here.emias.refs("visit")[0], policyNumber=BORIS)
        await here.settles()
        assert sorted(patients(here, G, "visit")) == sorted([ANNA, BORIS])
        assert await here.states("visit") == {"conflict": 1, "level": 1}


async def test_a_former_version_says_nothing_of_the_patient(tmp_path: Path) -> None:
    """A late page shows the record as Anna's once more;
    of Boris, who has no link, nothing is kept to compare.
    """
    async with town(tmp_path) as here:
        await arrive(here, ANNA)
        ref = here.emias.put("result", record("result", E, policy_number=ANNA))
        await here.settles()
        former = here.context.map_observation(here.emias.seen("result", ref))
        here.emias.edit("result", ref, policyNumber=BORIS)
        await here.settles()
        assert patients(here, G, "result") == []
        await here.database.write(lambda tx: ingest_mapped(tx, here.context, [former], act="test"))
        assert await here.states("result") == {"no_consent": 1}


async def test_an_edit_and_the_correction_after_it_come_on_one_page(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await arrive(here, ANNA, BORIS)
        ref = here.emias.put("result", record("result", E, policy_number=ANNA))
        await here.settles()
        page = []
        for change in ({"conclusion": "Норма"}, {"policyNumber": BORIS}):
            here.emias.edit("result", ref, **change)
            page.append(here.context.map_observation(here.emias.seen("result", ref)))
        await here.database.write(lambda tx: ingest_mapped(tx, here.context, page, act="test"))
        await here.settles()
        assert patients(here, G, "result") == [BORIS]


async def test_a_cancelled_visit_leaves_its_hour_to_a_corrected_one(tmp_path: Path) -> None:
    """Boris, who has no link, had called off a visit at the very hour."""
    async with town(tmp_path) as here:
        await arrive(here, ANNA)
        other = here.emias.put("visit", record("visit", E, policy_number=BORIS, status="booked"))
        await here.settles()
        here.emias.edit("visit", other, status="CANCELLED")
        ref = here.emias.put("visit", record("visit", E, policy_number=ANNA, status="booked"))
        await here.settles()
        here.emias.edit("visit", ref, policyNumber=BORIS)
        await here.settles()
        assert patients(here, G, "visit") == []
        assert await here.states("visit") == {"no_consent": 2}


async def test_an_end_is_not_taken_for_the_former_patients(tmp_path: Path) -> None:
    """The record still carries the mark that medmost gave it for Anna, whose own entry waits for a person."""
    async with town(tmp_path) as here:
        await arrive(here, ANNA, BORIS)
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


async def test_an_end_is_not_taken_for_a_visit_that_a_person_has_kept(tmp_path: Path) -> None:
    """Anna's visit is to be made at EMIAS again; Boris's, which medmost had made for her, ends meanwhile."""
    async with town(tmp_path) as here:
        await arrive(here, ANNA, BORIS)
        here.gosuslugi.put("visit", record("visit", G, policy_number=ANNA, status="booked"))
        await here.settles()
        (ref,) = here.emias.refs("visit")
        here.emias.edit("visit", ref, policyNumber=BORIS)
        await here.settles()
        here.emias.remove("visit", ref)
        await here.settles()
        here.emias.refuses("visit")
        (kept,) = await here.database.read(lambda tx: listed_conflicts(tx, here.context.cipher))
        app = SimpleNamespace(
            context=here.context, database=here.database, systems=here.systems, engine=here.engine,
            bell=here.engine.bell,
        )  # fmt: skip
        assert (await operate(app, "conflicts.resolve", {"id": kept.id, "take": "gosuslugi"}))[0] == 0  # type: ignore[arg-type]
        await here.settles()
        ended = here.context.map_observation(here.emias.seen("visit", ref))
        await here.database.write(lambda tx: ingest_mapped(tx, here.context, [ended], act="test"))
        await here.settles()
        assert patients(here, G, "visit") == [ANNA]
        assert await here.states("visit") == {"refused": 1}


async def test_a_late_notice_of_a_quarantined_record_is_read_first(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Nothing of what came meanwhile was kept, so the notice may be older than that."""
    async with town(tmp_path) as here:
        await held_by_the_release(here, monkeypatch, "corrected")
        (ref,) = here.emias.refs("result")
        late = here.emias.seen("result", ref)
        with monkeypatch.context() as release:
            release.setattr(ingest, "is_correction", lambda *_: False)
            here.emias.edit("result", ref, conclusion="Норма")
            await here.settles()
        receiver = Receiver(here.context, here.database, here.emias, here.engine.bell, "whsec_" + "AAAA" * 8)
        await receiver._ingest("late", "result", {"id": ref, "version": late.version, "record": late.doc})
        await here.settles()
        assert patients(here, G, "result") == [BORIS]
        (copy,) = here.gosuslugi.refs("result")
        assert here.gosuslugi.doc("result", copy)["Заключение"] == "Норма"


async def test_a_visit_moved_and_corrected_before_it_is_read_finds_its_patient(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await arrive(here, ANNA, BORIS)
        former = here.emias.put("visit", record("visit", E, policy_number=ANNA, status="booked"))
        await here.settles()
        hour = {"starts_at": "2026-12-02T09:00:00+03:00", "ends_at": "2026-12-02T09:12:00+03:00"}
        moved = record("visit", E, policy_number=BORIS, status="booked", **hour)
        later = here.emias.put("visit", moved | {"movedFrom": former})
        here.emias.edit("visit", former, status="CANCELLED", movedTo=later)
        await here.settles()
        assert patients(here, G, "visit") == [BORIS]
        assert "quarantined" not in await here.states("visit")
