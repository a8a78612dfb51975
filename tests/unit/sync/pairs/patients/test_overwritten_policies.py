"""Records that were entered while a policy described another patient stay held after it is restored."""

from datetime import timedelta
from functools import partial

import pytest

from medmost.domain.reads.read_purposes import REPAIR
from medmost.domain.record import Side
from medmost.sync.inbound.ingest import ingest_mapped
from support.memory.clinic import ANNA, FIRST, SECOND, THIRD, VERA, ZOYA, Clinic
from support.memory.patients import document, result, visit, visits

pytestmark = pytest.mark.slow


def overwrite_at_gosuslugi(clinic: Clinic, person: dict[str, object], number: str = FIRST) -> str:
    ref = min(clinic.env.gosuslugi.refs("policy"))
    return clinic.env.gosuslugi.put(
        "policy", document("policy", Side.GOSUSLUGI, policy_number=number, **person), ref
    )


@pytest.mark.parametrize("read", ["before the policy", "during the quarantine", "after the release"])
async def test_result_from_an_overwritten_card_is_not_sent_to_the_original_patient(
    clinic: Clinic, card: str, read: str
) -> None:
    env = clinic.env
    env.emias.put(
        "result", result(FIRST, "before", title="before"), at=clinic.env.emias.now() - timedelta(seconds=1)
    )
    env.emias.put("policy", document("policy", Side.EMIAS, policy_number=FIRST, **ZOYA), card)
    entered = clinic.env.emias.now()
    misfiled = result(FIRST, "Zoya's", title="Zoya's")
    if read != "after the release":
        env.emias.put("result", misfiled)
    if read == "before the policy":
        await env.engine.poll_once(["result"])
    await clinic.sync()
    await clinic.edit(card, **ANNA)
    await clinic.release("policy", "quarantined")
    if read == "after the release":
        env.emias.put("result", misfiled, at=entered)
    assert await clinic.sends(FIRST, "after")
    assert await clinic.exported_results(await clinic.choice(ANNA, FIRST)) == ["old", "before", "after"]
    assert not clinic.has_sent("Zoya's")


@pytest.mark.parametrize(("edited_after_minutes", "sent"), [(1, False), (5, True)])
async def test_edited_result_is_held_unless_polling_shows_that_it_is_newer_than_the_restore(
    clinic: Clinic, card: str, edited_after_minutes: int, sent: bool
) -> None:
    await clinic.edit(card, **ZOYA)
    await clinic.edit(card, **ANNA)
    await clinic.release("policy", "quarantined")
    doc = result(FIRST, "new")
    edited = clinic.env.emias.now() + timedelta(minutes=edited_after_minutes)
    clinic.clock.at = edited.timestamp()
    await clinic.sync()
    clinic.env.emias.put("result", doc, clinic.env.emias.put("result", doc), at=edited)
    await clinic.sync()
    assert await clinic.env.states("result") == ({"level": 2} if sent else {"level": 1, "ambiguous": 1})


async def test_invalid_version_does_not_end_the_doubtful_period(clinic: Clinic, card: str) -> None:
    await clinic.edit(card, **ZOYA)
    invalid = document("policy", Side.EMIAS, policy_number=FIRST, **ZOYA) | {"status": "?"}
    clinic.env.emias.put("policy", invalid, card)
    await clinic.sync()
    assert not await clinic.sends(FIRST, "Zoya's")
    await clinic.edit(card, **ANNA)
    await clinic.release("policy", "quarantined")
    await clinic.confirm()
    assert await clinic.sends(FIRST, "Anna's")
    assert not clinic.has_sent("Zoya's")


@pytest.mark.parametrize("end", ["restored", "deleted"])
async def test_booking_from_an_overwritten_portal_policy_is_held_but_results_resume(
    clinic: Clinic, card: str, end: str
) -> None:
    env = clinic.env
    ref = overwrite_at_gosuslugi(clinic, ZOYA)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    assert not await clinic.sends(FIRST, "Anna's")
    if end == "restored":
        overwrite_at_gosuslugi(clinic, ANNA)
    else:
        await clinic.set_policy_stage("observe")
        env.gosuslugi.remove("policy", ref)
    await clinic.sync()
    await clinic.release("policy", "quarantined")
    assert (visits(env, Side.EMIAS), await env.states("visit")) == ([], {"ambiguous": 1})
    assert await clinic.exported_results(await clinic.choice(ANNA, FIRST)) == ["old", "Anna's"]


async def test_faulty_cache_does_not_make_records_doubtful(clinic: Clinic, card: str) -> None:
    env = clinic.env
    env.emias.return_wrong_record("policy", card, await clinic.register(SECOND, ZOYA))
    page = [env.context.map_observation(env.emias.observation("policy", card))]
    await env.database.write(partial(ingest_mapped, context=env.context, records=page, purpose=REPAIR))
    assert await env.states("policy") == {"level": 1, "quarantined": 1}
    assert not await clinic.sends(FIRST, "Anna's")
    env.emias.return_correct_records()
    await clinic.edit(card, phone="79100000001")
    await clinic.release("policy", "quarantined")
    assert clinic.has_sent("Anna's")


async def test_second_card_does_not_receive_the_number_of_an_overwritten_policy(
    clinic: Clinic, card: str
) -> None:
    await clinic.register(SECOND, ANNA)
    overwrite_at_gosuslugi(clinic, ZOYA)
    clinic.env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    await clinic.sync()
    overwrite_at_gosuslugi(clinic, ZOYA, THIRD)
    clinic.renumber(Side.EMIAS, ANNA, FIRST)
    await clinic.sync()
    assert clinic.last_names_at_gosuslugi(FIRST) == []


@pytest.mark.parametrize("side", list(Side))
async def test_release_from_quarantine_does_not_accept_another_patients_number(
    clinic: Clinic, card: str, side: Side
) -> None:
    other = await clinic.register(SECOND, ZOYA)
    await clinic.edit(other, **VERA)
    if side is Side.EMIAS:
        await clinic.edit(card, policy_number=THIRD)
        await clinic.edit(other, policy_number=FIRST, **ZOYA)
    else:
        clinic.renumber(side, ZOYA, FIRST)
        await clinic.edit(other, **ZOYA)
    await clinic.release("policy", "quarantined")
    assert clinic.holders(side.other)[ZOYA["last_name"]] == SECOND
