"""A record that refers to another patient is quarantined and never propagated (rule: patient-stays)."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.dispatch import operate
from medmost.domain.record import BOTH, Fields, Side
from medmost.mapping import load_mappings
from medmost.store.history import events
from medmost.store.records import links, pairs, patients
from medmost.sync.guards import patient
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.inbound.patient_links import close_link
from medmost.sync.inbound.webhooks import Receiver
from medmost.systems.contract import Write
from support.console.conflicts import listed_conflicts
from support.memory.app import Town, town
from support.memory.visits import visit

G, E = Side.GOSUSLUGI, Side.EMIAS
MAPPINGS = load_mappings()
ANNA, BORIS, CLARA = "7756410834123459", "7752410895000045", "7748410896000058"
PEOPLE: dict[str, Fields] = {
    ANNA: {"last_name": "Воробьёва", "first_name": "Алёна", "birth_date": "1985-03-15",
    "snils": "11223344595"},
    BORIS: {
        "last_name": "Чайкин", "first_name": "Борис", "patronymic": "Ильич", "birth_date": "1990-07-01",
        "snils": "08765430300", "sex": "male",
    },
}  # fmt: skip


def example(kind: str, **changes: Any) -> Fields:
    return {rule.name: rule.example for rule in MAPPINGS[kind].rule.fields} | changes


def policy(side: Side, number: str, **changes: Any) -> dict[str, Any]:
    return MAPPINGS["policy"].write(
        side, example("policy", policy_number=number, **PEOPLE[number], **changes), None
    )


def result(number: str, document: str) -> dict[str, Any]:
    return MAPPINGS["result"].write(E, example("result", policy_number=number, document_id=document), None)


async def people(here: Town, *numbers: str) -> dict[str, dict[Side, str]]:
    """Create and link policies in both systems. Return their IDs by policy number and side."""
    refs = {
        number: {side: here.systems[side].put("policy", policy(side, number)) for side in BOTH}
        for number in numbers
    }
    await here.settles()
    await here.links(*numbers)
    return refs


async def event_labels(here: Town) -> list[str]:
    return [f"{row[2]} {row[5]}" for row in await here.database.read(lambda tx: events.events_after(tx, 0))]


def app_of(here: Town) -> Any:
    """Return a stub with the application attributes that the operation uses."""
    return SimpleNamespace(
        context=here.context,
        database=here.database,
        systems=here.systems,
        engine=here.engine,
        wakeup=here.engine.wakeup,
    )


async def release_pair(here: Town, kind: str, key: str) -> tuple[int, Any]:
    return await operate(app_of(here), "pairs.release", {"kind": kind, "key": key})


def bodies(here: Town, side: Side, kind: str) -> str:
    return str([here.systems[side].doc(kind, ref) for ref in here.systems[side].refs(kind)])


# ---------------------------------------------------------------- another patient's record
async def test_other_patient_in_page_is_quarantined(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await people(here, ANNA, BORIS)
        annas, boriss = (
            here.emias.put("result", result(ANNA, "d-1")),
            here.emias.put("result", result(BORIS, "d-2")),
        )
        await here.settles()
        before = len(here.gosuslugi.written())
        here.emias.edit("result", annas, conclusion="новое")
        here.emias.mixes_up("result", annas, boriss)
        await here.settles()
        assert await here.states("result") == {"quarantined": 1, "level": 1}
        assert "quarantined MM-OTHER-PERSON" in await event_labels(here)
        assert len(here.gosuslugi.written()) == before
        here.emias.sorts_itself_out()
        here.emias.edit("result", annas, conclusion="ещё новее")
        await here.settles()
        assert len(here.gosuslugi.written()) == before
        assert (await release_pair(here, "result", "d-1"))[0] == 0
        assert await here.states("result") == {"level": 2}
        assert "ещё новее" in bodies(here, G, "result")


async def test_persistent_mix_up_is_quarantined_again(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await people(here, ANNA, BORIS)
        annas, boriss = (
            here.emias.put("result", result(ANNA, "d-1")),
            here.emias.put("result", result(BORIS, "d-2")),
        )
        await here.settles()
        here.emias.edit("result", annas, conclusion="новое")
        here.emias.mixes_up("result", annas, boriss)
        await here.settles()
        assert (await release_pair(here, "result", "d-1"))[0] == 1
        assert await here.states("result") == {"quarantined": 1, "level": 1}


@pytest.mark.parametrize("keep_id", [True, False])
async def test_other_patient_in_response_is_quarantined(tmp_path: Path, keep_id: bool) -> None:
    async with town(tmp_path) as here:
        refs = await people(here, ANNA, BORIS)
        here.emias.edit("policy", refs[ANNA][E], insurer={"code": "77008", "name": "Страхование"})
        await here.engine.poll_once()
        here.gosuslugi.mixes_up("policy", refs[ANNA][G], refs[BORIS][G], keep_id=keep_id)
        await here.engine.deliverers[G].run_until_idle(0.1)
        assert await here.states("policy") == {"quarantined": 1, "level": 1}
        here.gosuslugi.sorts_itself_out()
        assert (await release_pair(here, "policy", ANNA))[0] == 0
        await here.engine.deliverers[G].run_until_idle(100)
        assert await here.states("policy") == {"level": 2}
        assert "Страхование" not in str(here.gosuslugi.doc("policy", refs[BORIS][G]))
        assert "Страхование" in str(here.gosuslugi.doc("policy", refs[ANNA][G]))


@pytest.mark.parametrize(("booked_by", "his"), [("REGISTRY", "level"), ("?", "invalid")])
async def test_other_patient_in_create_response_is_quarantined(
    tmp_path: Path, booked_by: str, his: str
) -> None:
    """This also applies if another field of that record is invalid."""
    async with town(tmp_path) as here:
        await people(here, ANNA, BORIS)
        boriss = here.emias.put("visit", visit(E, BORIS) | {"source": booked_by})
        await here.settles()
        send = here.emias.write

        async def write(asked: Write) -> Any:
            await send(asked)
            return here.emias.seen("visit", boriss)

        here.emias.write = write  # type: ignore[method-assign]
        here.gosuslugi.put("visit", visit(G, ANNA) | {"Начало приёма": "24.11.2026 10:00"})
        await here.settles()
        assert await here.states("visit") == {"quarantined": 1, his: 1}


async def test_new_policy_is_not_confused_with_similar_person(tmp_path: Path) -> None:
    """Only the number distinguishes two people with no SNILS, one birth date and nearly equal names."""
    async with town(tmp_path) as here:
        alike = {"snils": None, "phone": None, "email": None}
        hers = here.emias.put(
            "policy", MAPPINGS["policy"].write(E, example("policy", policy_number=BORIS, **alike), None)
        )
        await here.settles()
        before, send = here.emias.doc("policy", hers), here.emias.write

        async def write(asked: Write) -> Any:
            await send(asked)
            return here.emias.seen("policy", hers)

        here.emias.write = write  # type: ignore[method-assign]
        other = example(
            "policy", policy_number=ANNA, last_name="Воробьева", insurer_name="АО «Другая»", **alike
        )
        here.gosuslugi.put("policy", MAPPINGS["policy"].write(G, other, None))
        await here.settles()
        assert (await here.states("policy"))["quarantined"] == 1
        here.emias.write = send  # type: ignore[method-assign]
        await here.settles()
        assert here.emias.doc("policy", hers) == before


async def test_other_record_for_webhook_is_quarantined(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await people(here, ANNA, BORIS)
        here.emias.mixes_up("policy", refs[ANNA][E], refs[BORIS][E], keep_id=False)
        receiver = Receiver(
            here.context, here.database, here.emias, here.engine.wakeup, "whsec_" + "AAAA" * 8
        )
        verdict = await receiver._ingest("m-1", "policy", {"id": refs[ANNA][E]})
        assert verdict == "later"
        assert await here.states("policy") == {"quarantined": 1, "level": 1}


async def test_pair_never_sends_data_of_other_patient(tmp_path: Path) -> None:
    """The final check before sending stops another patient's document, whatever went wrong earlier."""
    async with town(tmp_path) as here:
        await people(here, ANNA, BORIS)
        here.emias.put("result", result(ANNA, "d-1"))
        await here.engine.poll_once()

        def corrupt(tx: Any) -> None:
            (id_,) = [row[0] for row in tx.execute("SELECT id FROM pair WHERE kind = 'result'")]
            row = pairs.by_ids(tx, here.context.cipher, [id_])[id_]
            row.pair.emias.now = {**(row.pair.emias.now or {}), "policy_number": BORIS}
            row.row_version += 1
            pairs.save(tx, here.context.cipher, [row])

        await here.database.write(corrupt)
        before = len(here.gosuslugi.written())
        await here.engine.deliverers[G].run_until_idle(0.1)
        assert await here.states("result") == {"quarantined": 1}
        assert len(here.gosuslugi.written()) == before


# ---------------------------------------------------------------- first match of policies
@pytest.mark.parametrize(
    "other",
    [
        {"first_name": "Милана", "snils": None},  # a twin with the wrong number
        {"birth_date": "1960-01-02", "snils": None},  # a mother with the same name
        {"first_name": "Игорь", "birth_date": "2015-05-05", "snils": "08765430300", "sex": "male"},  # a child
        {"last_name": "Синицына", "snils": None},  # only the number and birth date match
    ],
)
async def test_two_people_with_same_number_are_held(tmp_path: Path, other: Fields) -> None:
    async with town(tmp_path) as here:
        fields, overrides = example("policy", policy_number=ANNA, **PEOPLE[ANNA]), PEOPLE[ANNA] | other
        here.emias.put("policy", MAPPINGS["policy"].write(E, fields, None))
        ref = here.gosuslugi.put(
            "policy", MAPPINGS["policy"].write(G, fields | overrides | {"phone": "+79160000001"}, None)
        )
        await here.settles()
        assert await here.states("policy") == {"ambiguous": 1}
        assert (here.gosuslugi.written(), here.emias.written()) == ([], [])
        here.gosuslugi.put("policy", policy(G, ANNA), ref)
        await here.settles()
        assert await here.states("policy") == {"level": 1}


async def test_other_person_blocking_create_requires_review(tmp_path: Path) -> None:
    """The search before a create finds another person with that number and does not adopt the record."""
    async with town(tmp_path) as here:
        here.emias.put("policy", policy(E, ANNA))
        await here.engine.poll_once()
        other = example("policy", policy_number=ANNA, **PEOPLE[BORIS], phone="+79160000001")
        here.gosuslugi.put("policy", MAPPINGS["policy"].write(G, other, None))
        await here.settles()
        assert await here.states("policy") == {"ambiguous": 1}
        assert (here.gosuslugi.written(), here.emias.written()) == ([], [])


async def test_invalid_record_is_compared_once_valid(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        ref = here.emias.put("policy", policy(E, ANNA) | {"sex": "?"})
        other = example("policy", policy_number=ANNA, **PEOPLE[BORIS], phone="+79160000001")
        here.gosuslugi.put("policy", MAPPINGS["policy"].write(G, other, None))
        await here.settles()
        assert await here.states("policy") == {"invalid": 1}
        here.emias.edit("policy", ref, sex="F")
        await here.settles()
        assert await here.states("policy") == {"ambiguous": 1}
        assert (here.gosuslugi.written(), here.emias.written()) == ([], [])


async def test_corrected_number_does_not_merge_two_people(tmp_path: Path) -> None:
    """Two records that end up with the same number are paired only if they describe the same person."""
    async with town(tmp_path, stage="observe") as here:
        ref = here.emias.put("policy", policy(E, ANNA))
        here.gosuslugi.put("policy", policy(G, BORIS))
        await here.settles()
        here.emias.edit("policy", ref, policyNumber=BORIS)
        await here.settles()
        assert await here.states("policy") == {"ambiguous": 2}


@pytest.mark.parametrize("name", ["birth_date", "snils", "first_name", "last_name"])
async def test_single_mismatched_field_is_a_conflict(tmp_path: Path, name: str) -> None:
    """All other fields match, so the field needs review but the identity does not."""
    other = {
        "birth_date": "1985-03-16",
        "snils": "08765430300",
        "first_name": "Елена",
        "last_name": "Орлова",
    }[name]
    async with town(tmp_path) as here:
        here.emias.put("policy", policy(E, ANNA))
        here.gosuslugi.put(
            "policy", MAPPINGS["policy"].write(G, example("policy", **PEOPLE[ANNA]) | {name: other}, None)
        )
        await here.settles()
        assert await here.states("policy") == {"conflict": 1}
        (conflict,) = await here.database.read(lambda tx: listed_conflicts(tx, here.context.cipher))
        assert conflict.field == name


async def test_operator_can_approve_ambiguous_policies(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        here.emias.put("policy", policy(E, ANNA))
        married = PEOPLE[ANNA] | {"last_name": "Орлова", "snils": None}
        here.gosuslugi.put("policy", MAPPINGS["policy"].write(G, example("policy") | married, None))
        await here.settles()
        assert await here.states("policy") == {"ambiguous": 1}
        assert (await release_pair(here, "policy", ANNA))[0] == 0
        await here.settles()
        assert await here.states("policy") == {"conflict": 1}


# ---------------------------------------------------------------- changed policy numbers
async def test_new_number_stays_with_same_person(tmp_path: Path) -> None:
    """After EMIAS corrects the ENP, the link, results and erasure apply to both the old and new number."""
    async with town(tmp_path) as here:
        refs = await people(here, ANNA)
        first = here.emias.put("result", result(ANNA, "d-1"))
        await here.settles()
        here.emias.edit("policy", refs[ANNA][E], policyNumber=CLARA)
        await here.settles()
        assert await here.states("policy") == {"level": 1}
        here.emias.put("result", result(CLARA, "d-2"))
        here.emias.edit("result", first, policyNumber=CLARA)
        await here.settles()
        assert await here.states("result") == {"level": 2}
        assert bodies(here, G, "result").count(CLARA) == 2
        (link,) = await here.database.read(lambda tx: links.list_all(tx, here.context.cipher))
        assert await here.database.write(lambda tx: close_link(tx, here.context, link.id, "anna"))
        assert await here.states("result") == {"no_consent": 2}


async def test_previous_number_still_finds_policy(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await people(here, ANNA)
        here.emias.edit("policy", refs[ANNA][E], policyNumber=CLARA)
        await here.engine.poll_once()
        here.gosuslugi.remove("policy", refs[ANNA][G])
        here.gosuslugi.put("policy", policy(G, ANNA))
        await here.settles()
        assert sum((await here.states("policy")).values()) == 1


async def test_reused_number_is_no_longer_an_alias(tmp_path: Path) -> None:
    """After a merge is undone, the previous number is a separate policy again and no longer an alias."""
    async with town(tmp_path) as here:
        refs = await people(here, ANNA)
        here.emias.edit("policy", refs[ANNA][E], policyNumber=CLARA)
        await here.settles()
        index = {number: links.patient_index(here.context.cipher, number) for number in (ANNA, CLARA)}
        assert await here.database.read(lambda tx: patients.group(tx, index[ANNA])) == frozenset(
            index.values()
        )
        here.emias.put("policy", policy(E, ANNA))
        await here.settles()
        assert await here.states("policy") == {"level": 1, "ambiguous": 1}
        assert await here.database.read(lambda tx: patients.group(tx, index[ANNA])) == {index[ANNA]}
        assert await here.database.read(lambda tx: patients.group(tx, index[CLARA])) == {index[CLARA]}


async def test_correction_of_one_field_is_not_an_incident(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await people(here, ANNA)
        here.emias.edit("policy", refs[ANNA][E], birthDate="1985-03-16")
        await here.settles()
        assert await here.states("policy") == {"level": 1}
        assert "16.03.1985" in bodies(here, G, "policy")


def test_identity_check_requires_two_person_records() -> None:
    assert not patient.may_be_different_patients(True, None, PEOPLE[ANNA])
    assert not patient.may_be_different_patients(False, PEOPLE[ANNA], PEOPLE[BORIS])


async def test_unlinked_records_are_also_quarantined(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        ref = here.emias.put("result", result(ANNA, "d-1"))
        other = here.emias.put("result", result(BORIS, "d-2"))
        await here.settles()
        assert await here.states("result") == {"no_consent": 2}
        here.emias.edit("result", ref, conclusion="новое")
        here.emias.mixes_up("result", ref, other)
        mapped = [here.context.map_observation(here.emias.seen("result", ref))]
        await here.database.write(lambda tx: ingest_mapped(tx, here.context, mapped, act="test"))
        assert await here.states("result") == {"no_consent": 1, "quarantined": 1}


async def test_other_patient_data_is_not_stored_after_linking(tmp_path: Path) -> None:
    """The body of a known version is read after linking, and may then belong to another patient."""
    async with town(tmp_path) as here:
        annas, boriss = (
            here.emias.put("result", result(ANNA, "d-1")),
            here.emias.put("result", result(BORIS, "d-2")),
        )
        await here.settles()
        here.emias.mixes_up("result", annas, boriss)
        await people(here, ANNA, BORIS)
        await here.settles()
        assert await here.states("result") == {"quarantined": 1, "level": 1}
        ids = await here.database.read(lambda tx: [row[0] for row in tx.execute("SELECT id FROM pair")])
        rows = await here.database.read(lambda tx: pairs.by_ids(tx, here.context.cipher, ids))
        (held,) = [row.pair.emias for row in rows.values() if row.state == "quarantined"]
        assert held.doc is None
        assert held.now is None
        here.emias.sorts_itself_out()
        assert (await release_pair(here, "result", "d-1"))[0] == 0
        await here.settles()
        assert await here.states("result") == {"level": 2}
