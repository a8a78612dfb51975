"""A record that refers to another patient is quarantined and never propagated (rule: patient-stays)."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.dispatch import operate
from medmost.domain.reads.read_purposes import ReadPurpose
from medmost.domain.record import BOTH, Fields, Side
from medmost.mapping import load_mappings
from medmost.store.history import events
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.store.records.patients import patients
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.inbound.webhooks import Receiver
from medmost.sync.matching import patient
from medmost.sync.rereads.patient_links import close_link
from medmost.systems.contract import Write
from support.console.conflicts import listed_conflicts
from support.memory.app import MemoryEnv, memory_env
from support.memory.visits import visit
from support.stored_links import all_links

pytestmark = pytest.mark.slow

MAPPINGS = load_mappings()
ANNA = "7756410834123459"
BORIS = "7752410895000045"
CLARA = "7748410896000058"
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


def example(kind: str, **changes: Any) -> Fields:
    return {rule.name: rule.example for rule in MAPPINGS[kind].rule.fields} | changes


def policy(side: Side, number: str, **changes: Any) -> dict[str, Any]:
    return MAPPINGS["policy"].write(
        side, example("policy", policy_number=number, **PATIENT_FIELDS[number], **changes), None
    )


def result(number: str, document: str) -> dict[str, Any]:
    return MAPPINGS["result"].write(
        Side.EMIAS, example("result", policy_number=number, document_id=document), None
    )


async def create_patients(env: MemoryEnv, *numbers: str) -> dict[str, dict[Side, str]]:
    """Create and link policies in both systems. Return their IDs by policy number and side."""
    refs = {
        number: {side: env.systems[side].put("policy", policy(side, number)) for side in BOTH}
        for number in numbers
    }
    await env.synchronize()
    await env.link(*numbers)
    return refs


async def event_labels(env: MemoryEnv) -> list[str]:
    return [f"{row[2]} {row[5]}" for row in await env.database.read(lambda tx: events.events_after(tx, 0))]


def app_of(env: MemoryEnv) -> Any:
    """Return a stub with the application attributes that the operation uses."""
    return SimpleNamespace(
        context=env.context,
        database=env.database,
        systems=env.systems,
        engine=env.engine,
        wakeup=env.engine.wakeup,
    )


async def release_pair(env: MemoryEnv, kind: str, key: str) -> tuple[int, Any]:
    return await operate(app_of(env), "pairs.release", {"kind": kind, "key": key})


def bodies(env: MemoryEnv, side: Side, kind: str) -> str:
    return str([env.systems[side].doc(kind, ref) for ref in env.systems[side].refs(kind)])


# ---------------------------------------------------------------- another patient's record
async def test_other_patient_in_page_is_quarantined(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await create_patients(env, ANNA, BORIS)
        annas = env.emias.put("result", result(ANNA, "d-1"))
        boriss = env.emias.put("result", result(BORIS, "d-2"))
        await env.synchronize()
        before = len(env.gosuslugi.written())
        env.emias.edit("result", annas, conclusion="новое")
        env.emias.return_wrong_record("result", annas, boriss)
        await env.synchronize()
        assert await env.states("result") == {"quarantined": 1, "level": 1}
        assert "quarantined MM-OTHER-PERSON" in await event_labels(env)
        assert [write.op for write in env.gosuslugi.written()[before:]] == ["delete"]
        env.emias.return_correct_records()
        env.emias.edit("result", annas, conclusion="ещё новее")
        await env.synchronize()
        assert [write.op for write in env.gosuslugi.written()[before:]] == ["delete"]
        assert (await release_pair(env, "result", "d-1"))[0] == 0
        assert await env.states("result") == {"level": 2}
        assert "ещё новее" in bodies(env, Side.GOSUSLUGI, "result")


async def test_persistent_mix_up_is_quarantined_again(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await create_patients(env, ANNA, BORIS)
        annas = env.emias.put("result", result(ANNA, "d-1"))
        boriss = env.emias.put("result", result(BORIS, "d-2"))
        await env.synchronize()
        env.emias.edit("result", annas, conclusion="новое")
        env.emias.return_wrong_record("result", annas, boriss)
        await env.synchronize()
        assert (await release_pair(env, "result", "d-1"))[0] == 1
        assert await env.states("result") == {"quarantined": 1, "level": 1}


@pytest.mark.parametrize("same_id", [True, False])
async def test_other_patient_in_response_is_quarantined(tmp_path: Path, same_id: bool) -> None:
    async with memory_env(tmp_path) as env:
        refs = await create_patients(env, ANNA, BORIS)
        env.emias.edit("policy", refs[ANNA][Side.EMIAS], insurer={"code": "77008", "name": "Страхование"})
        await env.engine.poll_once()
        env.gosuslugi.return_wrong_record(
            "policy", refs[ANNA][Side.GOSUSLUGI], refs[BORIS][Side.GOSUSLUGI], keep_id=same_id
        )
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.1)
        assert await env.states("policy") == {"quarantined": 1, "level": 1}
        env.gosuslugi.return_correct_records()
        env.skip_waits()
        assert (await release_pair(env, "policy", ANNA))[0] == 0
        await env.engine.run_until_idle(100)
        assert await env.states("policy") == {"level": 2}
        assert "Страхование" not in str(env.gosuslugi.doc("policy", refs[BORIS][Side.GOSUSLUGI]))
        assert "Страхование" in str(env.gosuslugi.doc("policy", refs[ANNA][Side.GOSUSLUGI]))


@pytest.mark.parametrize(("status", "his"), [("BOOKED", "level"), ("?", "invalid")])
async def test_other_patient_in_create_response_is_quarantined(tmp_path: Path, status: str, his: str) -> None:
    """This also applies if another field of that record is invalid."""
    async with memory_env(tmp_path) as env:
        await create_patients(env, ANNA, BORIS)
        boriss = env.emias.put("visit", visit(Side.EMIAS, BORIS) | {"status": status})
        await env.synchronize()
        send = env.emias.write

        async def write(request: Write) -> Any:
            await send(request)
            return env.emias.observation("visit", boriss)

        env.emias.write = write  # type: ignore[method-assign]
        env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA) | {"Начало приёма": "24.11.2026 10:00"})
        await env.synchronize()
        assert await env.states("visit") == {"quarantined": 1, his: 1}


async def test_new_policy_is_not_confused_with_similar_person(tmp_path: Path) -> None:
    """Only the number distinguishes two people with no SNILS, one birth date and nearly equal names."""
    async with memory_env(tmp_path) as env:
        empty_contacts = {"snils": None, "phone": None, "email": None}
        hers = env.emias.put(
            "policy",
            MAPPINGS["policy"].write(
                Side.EMIAS, example("policy", policy_number=BORIS, **empty_contacts), None
            ),
        )
        await env.synchronize()
        before = env.emias.doc("policy", hers)
        send = env.emias.write

        async def write(request: Write) -> Any:
            await send(request)
            return env.emias.observation("policy", hers)

        env.emias.write = write  # type: ignore[method-assign]
        other = example(
            "policy", policy_number=ANNA, last_name="Воробьева", insurer_name="АО «Другая»", **empty_contacts
        )
        env.gosuslugi.put("policy", MAPPINGS["policy"].write(Side.GOSUSLUGI, other, None))
        await env.synchronize()
        assert (await env.states("policy"))["quarantined"] == 1
        env.emias.write = send  # type: ignore[method-assign]
        await env.synchronize()
        assert env.emias.doc("policy", hers) == before


async def test_other_record_for_webhook_is_quarantined(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        refs = await create_patients(env, ANNA, BORIS)
        env.emias.return_wrong_record(
            "policy", refs[ANNA][Side.EMIAS], refs[BORIS][Side.EMIAS], keep_id=False
        )
        receiver = Receiver(env.context, env.database, env.emias, env.engine.wakeup, "whsec_" + "AAAA" * 8)
        verdict = await receiver._ingest("m-1", "policy", {"id": refs[ANNA][Side.EMIAS]})
        assert verdict == "later"
        assert await env.states("policy") == {"quarantined": 1, "level": 1}


async def test_pair_never_sends_data_of_other_patient(tmp_path: Path) -> None:
    """The final check before sending stops another patient's document, whatever went wrong earlier."""
    async with memory_env(tmp_path) as env:
        await create_patients(env, ANNA, BORIS)
        env.emias.put("result", result(ANNA, "d-1"))
        await env.engine.poll_once()

        def corrupt(tx: Any) -> None:
            (id_,) = [row[0] for row in tx.execute("SELECT id FROM pair WHERE kind = 'result'")]
            row = pairs.by_ids(tx, env.context.cipher, [id_])[id_]
            row.pair.emias.current = {**(row.pair.emias.current or {}), "policy_number": BORIS}
            row.row_version += 1
            pairs.save(tx, env.context.cipher, [row])

        await env.database.write(corrupt)
        before = len(env.gosuslugi.written())
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.1)
        assert await env.states("result") == {"quarantined": 1}
        assert len(env.gosuslugi.written()) == before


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
async def test_two_patients_with_same_number_are_held(tmp_path: Path, other: Fields) -> None:
    async with memory_env(tmp_path) as env:
        fields = example("policy", policy_number=ANNA, **PATIENT_FIELDS[ANNA])
        overrides = PATIENT_FIELDS[ANNA] | other
        env.emias.put("policy", MAPPINGS["policy"].write(Side.EMIAS, fields, None))
        ref = env.gosuslugi.put(
            "policy",
            MAPPINGS["policy"].write(Side.GOSUSLUGI, fields | overrides | {"phone": "+79160000001"}, None),
        )
        await env.synchronize()
        assert await env.states("policy") == {"ambiguous": 1}
        assert (env.gosuslugi.written(), env.emias.written()) == ([], [])
        env.gosuslugi.put("policy", policy(Side.GOSUSLUGI, ANNA), ref)
        await env.synchronize()
        assert await env.states("policy") == {"level": 1}


async def test_other_person_blocking_create_requires_review(tmp_path: Path) -> None:
    """The search before a create finds another person with that number and does not adopt the record."""
    async with memory_env(tmp_path) as env:
        env.emias.put("policy", policy(Side.EMIAS, ANNA))
        await env.engine.poll_once()
        other = example("policy", policy_number=ANNA, **PATIENT_FIELDS[BORIS], phone="+79160000001")
        env.gosuslugi.put("policy", MAPPINGS["policy"].write(Side.GOSUSLUGI, other, None))
        await env.synchronize()
        assert await env.states("policy") == {"ambiguous": 1}
        assert (env.gosuslugi.written(), env.emias.written()) == ([], [])


async def test_invalid_record_is_compared_once_valid(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        ref = env.emias.put("policy", policy(Side.EMIAS, ANNA) | {"sex": "?"})
        other = example("policy", policy_number=ANNA, **PATIENT_FIELDS[BORIS], phone="+79160000001")
        env.gosuslugi.put("policy", MAPPINGS["policy"].write(Side.GOSUSLUGI, other, None))
        await env.synchronize()
        assert await env.states("policy") == {"invalid": 1}
        env.emias.edit("policy", ref, sex="F")
        await env.synchronize()
        assert await env.states("policy") == {"ambiguous": 1}
        assert (env.gosuslugi.written(), env.emias.written()) == ([], [])


async def test_corrected_number_does_not_merge_two_patients(tmp_path: Path) -> None:
    """Two records that end up with the same number are paired only if they describe the same person."""
    async with memory_env(tmp_path, stage="observe") as env:
        ref = env.emias.put("policy", policy(Side.EMIAS, ANNA))
        env.gosuslugi.put("policy", policy(Side.GOSUSLUGI, BORIS))
        await env.synchronize()
        env.emias.edit("policy", ref, policyNumber=BORIS)
        await env.synchronize()
        assert await env.states("policy") == {"ambiguous": 2}


@pytest.mark.parametrize("name", ["birth_date", "snils", "first_name", "last_name"])
async def test_single_mismatched_field_is_a_conflict(tmp_path: Path, name: str) -> None:
    """All other fields match, so the field needs review but the identity does not."""
    other = {
        "birth_date": "1985-03-16",
        "snils": "08765430300",
        "first_name": "Елена",
        "last_name": "Орлова",
    }[name]
    async with memory_env(tmp_path) as env:
        env.emias.put("policy", policy(Side.EMIAS, ANNA))
        env.gosuslugi.put(
            "policy",
            MAPPINGS["policy"].write(
                Side.GOSUSLUGI, example("policy", **PATIENT_FIELDS[ANNA]) | {name: other}, None
            ),
        )
        await env.synchronize()
        assert await env.states("policy") == {"conflict": 1}
        (conflict,) = await env.database.read(lambda tx: listed_conflicts(tx, env.context.cipher))
        assert conflict.field == name


async def test_operator_can_approve_ambiguous_policies(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        env.emias.put("policy", policy(Side.EMIAS, ANNA))
        married = PATIENT_FIELDS[ANNA] | {"last_name": "Орлова", "snils": None}
        env.gosuslugi.put(
            "policy", MAPPINGS["policy"].write(Side.GOSUSLUGI, example("policy") | married, None)
        )
        await env.synchronize()
        assert await env.states("policy") == {"ambiguous": 1}
        assert (await release_pair(env, "policy", ANNA))[0] == 0
        await env.synchronize()
        assert await env.states("policy") == {"conflict": 1}


# ---------------------------------------------------------------- changed policy numbers
async def test_new_number_stays_with_same_person(tmp_path: Path) -> None:
    """After EMIAS corrects the ENP, the link, results and erasure apply to both the old and new number."""
    async with memory_env(tmp_path) as env:
        refs = await create_patients(env, ANNA)
        first = env.emias.put("result", result(ANNA, "d-1"))
        await env.synchronize()
        env.emias.edit("policy", refs[ANNA][Side.EMIAS], policyNumber=CLARA)
        await env.synchronize()
        assert await env.states("policy") == {"level": 1}
        env.emias.put("result", result(CLARA, "d-2"))
        env.emias.edit("result", first, policyNumber=CLARA)
        await env.synchronize()
        assert await env.states("result") == {"level": 2}
        assert bodies(env, Side.GOSUSLUGI, "result").count(CLARA) == 2
        (link,) = await env.database.read(lambda tx: all_links(tx, env.context.cipher))
        assert await env.database.write(lambda tx: close_link(tx, env.context, link.id, "anna"))
        assert await env.states("result") == {"no_consent": 2}


async def test_previous_number_still_finds_policy(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        refs = await create_patients(env, ANNA)
        env.emias.edit("policy", refs[ANNA][Side.EMIAS], policyNumber=CLARA)
        await env.engine.poll_once()
        env.gosuslugi.remove("policy", refs[ANNA][Side.GOSUSLUGI])
        env.gosuslugi.put("policy", policy(Side.GOSUSLUGI, ANNA))
        await env.synchronize()
        assert sum((await env.states("policy")).values()) == 1


async def test_reused_number_is_no_longer_an_alias(tmp_path: Path) -> None:
    """After a merge is undone, the previous number is a separate policy again and no longer an alias."""
    async with memory_env(tmp_path) as env:
        refs = await create_patients(env, ANNA)
        env.emias.edit("policy", refs[ANNA][Side.EMIAS], policyNumber=CLARA)
        await env.synchronize()
        index = {number: links.patient_index(env.context.cipher, number) for number in (ANNA, CLARA)}
        assert await env.database.read(lambda tx: patients.group(tx, index[ANNA])) == frozenset(
            index.values()
        )
        env.emias.put("policy", policy(Side.EMIAS, ANNA))
        await env.synchronize()
        assert await env.states("policy") == {"level": 1, "ambiguous": 1}
        assert await env.database.read(lambda tx: patients.group(tx, index[ANNA])) == {index[ANNA]}
        assert await env.database.read(lambda tx: patients.group(tx, index[CLARA])) == {index[CLARA]}


async def test_correction_of_one_field_is_not_an_incident(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        refs = await create_patients(env, ANNA)
        env.emias.edit("policy", refs[ANNA][Side.EMIAS], birthDate="1985-03-16")
        await env.synchronize()
        assert await env.states("policy") == {"level": 1}
        assert "16.03.1985" in bodies(env, Side.GOSUSLUGI, "policy")


def test_identity_check_requires_two_person_records() -> None:
    assert not patient.may_be_different_patients(True, None, PATIENT_FIELDS[ANNA])
    assert not patient.may_be_different_patients(False, PATIENT_FIELDS[ANNA], PATIENT_FIELDS[BORIS])


async def test_unlinked_records_are_also_quarantined(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        ref = env.emias.put("result", result(ANNA, "d-1"))
        other = env.emias.put("result", result(BORIS, "d-2"))
        await env.synchronize()
        assert await env.states("result") == {"no_consent": 2}
        env.emias.edit("result", ref, conclusion="новое")
        env.emias.return_wrong_record("result", ref, other)
        mapped = [env.context.map_observation(env.emias.observation("result", ref))]
        await env.database.write(
            lambda tx: ingest_mapped(tx, env.context, mapped, purpose=ReadPurpose("test"))
        )
        assert await env.states("result") == {"no_consent": 1, "quarantined": 1}


async def test_other_patient_data_is_not_stored_after_linking(tmp_path: Path) -> None:
    """The body of a known version is read after linking, and may then belong to another patient."""
    async with memory_env(tmp_path) as env:
        annas = env.emias.put("result", result(ANNA, "d-1"))
        boriss = env.emias.put("result", result(BORIS, "d-2"))
        await env.synchronize()
        env.emias.return_wrong_record("result", annas, boriss)
        await create_patients(env, ANNA, BORIS)
        await env.synchronize()
        assert await env.states("result") == {"quarantined": 1, "level": 1}
        ids = await env.database.read(lambda tx: [row[0] for row in tx.execute("SELECT id FROM pair")])
        rows = await env.database.read(lambda tx: pairs.by_ids(tx, env.context.cipher, ids))
        (held,) = [row.pair.emias for row in rows.values() if row.state == "quarantined"]
        assert held.doc is None
        assert held.current is None
        env.emias.return_correct_records()
        assert (await release_pair(env, "result", "d-1"))[0] == 0
        await env.synchronize()
        assert await env.states("result") == {"level": 2}


@pytest.mark.parametrize(("owner", "is_known"), [(ANNA, True), (BORIS, True), (BORIS, False)])
async def test_other_visit_in_create_response_is_not_undone(
    tmp_path: Path, owner: str, is_known: bool
) -> None:
    async with memory_env(tmp_path) as env:
        await create_patients(env, ANNA, BORIS)
        others = [env.emias.put("visit", visit(Side.EMIAS, owner))] if is_known else []
        await env.synchronize()
        send = env.emias.write

        async def write(request: Write) -> Any:
            env.emias.write = send  # type: ignore[method-assign]
            await send(request)
            others.append(others[0] if is_known else env.emias.put("visit", visit(Side.EMIAS, owner)))
            return env.emias.observation("visit", others[0])

        env.emias.write = write  # type: ignore[method-assign]
        env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA) | {"Начало приёма": "24.11.2026 10:00"})
        await env.synchronize()
        assert others[0] in env.emias.refs("visit")
        assert env.emias.doc("visit", others[0])["status"] == "BOOKED"
