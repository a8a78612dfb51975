"""Records stay with their patient when policy numbers are corrected, mistyped, swapped or reused."""

from datetime import timedelta
from functools import partial

import pytest
from msgspec.structs import replace

from medmost.domain.consents.consent import Suspension
from medmost.domain.errors import Fatal, Refused
from medmost.domain.patients.identity import Person
from medmost.domain.reads.read_purposes import WEBHOOK
from medmost.domain.record import Side
from medmost.sync.inbound.ingest import ingest_mapped
from support.memory.clinic import ANNA, FIRST, SECOND, THIRD, VERA, ZOYA, Clinic
from support.memory.conflicts import resolve_conflicts
from support.memory.patients import document, result, results, visit, visits

pytestmark = pytest.mark.slow


# ---------------------------------------------------------------- corrected and reused numbers
@pytest.mark.parametrize("corrected_first", [True, False])
async def test_a_link_follows_its_corrected_number_and_leaves_the_old_one(
    clinic: Clinic, card: str, corrected_first: bool
) -> None:
    if corrected_first:
        await clinic.edit(card, policy_number=SECOND)
    await clinic.register(FIRST, ZOYA)
    if not corrected_first:
        assert not await clinic.sends(FIRST, "while both have the number")
        await clinic.edit(card, policy_number=SECOND)
        await clinic.release("policy", "ambiguous")
    assert not await clinic.sends(FIRST, "Zoya's")
    assert await clinic.sends(SECOND, "Anna's")
    assert await clinic.exported_results(await clinic.choice(ANNA, FIRST)) == ["Anna's"]
    assert "MM-LINK-NUMBER-REUSED" in await clinic.events()

    await clinic.release("policy", "ambiguous")
    await clinic.link(FIRST, "2")
    assert await clinic.exported_results(await clinic.choice(ZOYA, FIRST, "2")) == ["Zoya's"]


async def test_late_result_is_held_although_the_estimated_clock_skew_has_changed(clinic: Clinic) -> None:
    env = clinic.env
    ref = await clinic.register(FIRST, ANNA)
    entered = clinic.env.emias.now()
    env.emias.put("policy", document("policy", Side.EMIAS, policy_number=SECOND, **ANNA), ref)
    new_ref = env.emias.put("policy", document("policy", Side.EMIAS, policy_number=FIRST, **ZOYA))
    for observation in (env.emias.observation("policy", id_) for id_ in (ref, new_ref)):
        skewed = replace(observation, stamp=observation.stamp - timedelta(seconds=40), skew_ms=40_000)
        page = [env.context.map_observation(skewed)]
        await env.database.write(partial(ingest_mapped, context=env.context, records=page, purpose=WEBHOOK))
    await clinic.link(FIRST, "2")
    env.emias.put("result", result(FIRST, "Anna's"), at=entered)
    assert await clinic.sends(FIRST, "Zoya's")
    assert not clinic.has_sent("Anna's")


@pytest.mark.parametrize("before_correction", [True, False])
async def test_the_previous_holders_result_is_held_even_if_it_is_read_late(
    clinic: Clinic, before_correction: bool
) -> None:
    ref = await clinic.register(FIRST, ANNA)
    entered = clinic.env.emias.now()
    await clinic.edit(ref, policy_number=SECOND)
    entered = entered if before_correction else clinic.env.emias.now()
    await clinic.register(FIRST, ZOYA)
    await clinic.link(FIRST, "2")
    clinic.env.emias.put("result", result(FIRST, "Anna's"), at=entered)
    assert await clinic.sends(FIRST, "Zoya's")
    assert not clinic.has_sent("Anna's")


@pytest.mark.parametrize("unknown_age", ["edited", "no modification time"])
async def test_unread_record_of_unknown_age_is_held_until_polling_has_caught_up(
    clinic: Clinic, unknown_age: str
) -> None:
    env = clinic.env
    ref = await clinic.register(FIRST, ANNA)
    await clinic.edit(ref, policy_number=SECOND)
    await clinic.register(FIRST, ZOYA)
    await clinic.link(FIRST, "2")

    async def arrives(name: str) -> bool:
        doc = result(FIRST, name, title=name)
        ref = env.emias.put("result", doc)
        if unknown_age == "edited":
            env.emias.put("result", doc, ref)
        else:
            await ingest_without_time(clinic, "result", ref)
        await clinic.sync()
        return clinic.has_sent(name)

    assert not await arrives("either patient's")
    assert await clinic.sends(FIRST, "unedited")
    clinic.clock.at += 180  # beyond the polling overlap
    assert not await arrives("first read after an outage")
    assert await arrives("later")


async def ingest_without_time(clinic: Clinic, kind: str, ref: str) -> None:
    env = clinic.env
    page = [env.context.map_observation(replace(env.emias.observation(kind, ref), stamp=None))]
    await env.database.write(partial(ingest_mapped, context=env.context, records=page, purpose=WEBHOOK))


async def test_unsent_result_is_held_if_the_time_of_a_typo_is_unknown(clinic: Clinic, card: str) -> None:
    env = clinic.env
    zoya = await clinic.register(SECOND, ZOYA)
    clinic.renumber(Side.EMIAS, ZOYA, FIRST)
    env.emias.put("result", result(FIRST, "Zoya's", title="Zoya's"))
    await env.engine.poll_once(["result"])
    await ingest_without_time(clinic, "policy", zoya)
    clinic.renumber(Side.EMIAS, ZOYA, SECOND)
    await clinic.sync()
    await clinic.release("policy", "ambiguous")
    await clinic.confirm()
    assert await clinic.sends(FIRST, "Anna's")
    assert await clinic.exported_results(await clinic.choice(ANNA, FIRST)) == ["old", "Anna's"]


async def test_link_without_a_policy_does_not_receive_the_records_of_a_held_policy(clinic: Clinic) -> None:
    clinic.env.emias.remove("policy", await clinic.register(FIRST, ANNA))
    vera = await clinic.register(FIRST, VERA)
    assert not await clinic.sends(FIRST, "Vera's")
    await clinic.edit(vera, policy_number=SECOND)
    await clinic.link(FIRST, "2", proven=True, holder=Person(policy_number=FIRST, **ZOYA))
    assert await clinic.exported_results(await clinic.choice(ZOYA, FIRST, "2")) == []


async def test_number_of_a_policy_that_was_deleted_while_held_is_treated_as_reused(
    clinic: Clinic, card: str
) -> None:
    env = clinic.env
    zoya = await clinic.register(SECOND, ZOYA)
    clinic.renumber(Side.GOSUSLUGI, ZOYA, FIRST)
    assert not await clinic.sends(SECOND, "Zoya's")
    env.gosuslugi.remove("policy", max(env.gosuslugi.refs("policy")))
    await clinic.delete(zoya)
    await clinic.register(SECOND, VERA)
    await clinic.link(SECOND, "3")
    assert await clinic.sends(SECOND, "Vera's")
    assert not clinic.has_sent("Zoya's")


async def test_the_new_holders_policy_waits_until_the_old_records_are_moved(
    clinic: Clinic, card: str
) -> None:
    await clinic.edit(card, policy_number=SECOND)
    await clinic.register(FIRST, ZOYA)
    assert len(clinic.env.gosuslugi.refs("policy")) == 1
    (old,) = clinic.env.emias.refs("result")
    clinic.env.emias.put("result", result(SECOND, "old", title="old"), old)
    await clinic.sync()
    assert results(clinic.env, Side.GOSUSLUGI) == [("old", SECOND)]


@pytest.mark.parametrize("change", ["corrected", "corrected twice", "registered first"])
async def test_new_holders_records_wait_while_gosuslugi_has_the_previous_holders_policy(
    clinic: Clinic, change: str
) -> None:
    ref = await clinic.register(FIRST, ANNA)
    await clinic.set_policy_stage("observe")
    if change == "registered first":
        await clinic.register(FIRST, ZOYA)
    await clinic.edit(ref, policy_number=SECOND)
    if change == "corrected twice":
        await clinic.edit(await clinic.register(FIRST, VERA), policy_number=THIRD)
    if change != "registered first":
        await clinic.register(FIRST, ZOYA)
    await clinic.release("policy", "ambiguous")
    await clinic.link(FIRST, "2")
    assert not await clinic.sends(FIRST, "Zoya's")
    assert clinic.last_names_at_gosuslugi(FIRST) == [ANNA["last_name"]]

    await clinic.set_policy_stage("full")
    await clinic.wait_minutes(3)
    assert clinic.last_names_at_gosuslugi(FIRST) == [ZOYA["last_name"]]
    assert clinic.has_sent("Zoya's")


@pytest.mark.parametrize("read_late", [False, True])
async def test_booking_under_the_previous_holders_outdated_policy_is_held(
    clinic: Clinic, read_late: bool
) -> None:
    env = clinic.env
    ref = await clinic.register(FIRST, ANNA)
    await clinic.set_policy_stage("observe")
    await clinic.edit(ref, policy_number=SECOND)
    await clinic.register(FIRST, ZOYA)
    await clinic.link(FIRST, "2")
    booked = clinic.env.emias.now()
    if read_late:
        await clinic.set_policy_stage("full")
        await clinic.wait_minutes(2)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9), at=booked)
    await clinic.wait_minutes(1)
    if not read_late:  # the booking is held even after an operator has released the new holder's policy
        await clinic.release("policy", "ambiguous")
        await clinic.wait_minutes(1)
    assert (visits(env, Side.EMIAS), await env.states("visit")) == ([], {"ambiguous": 1})

    await clinic.set_policy_stage("full")
    await clinic.wait_minutes(2)
    if not read_late:  # no release exposes the booking, so the policy waits until it is removed
        assert clinic.last_names_at_gosuslugi(FIRST) == []
        env.gosuslugi.remove("visit", *env.gosuslugi.refs("visit"))
        await clinic.wait_minutes(1)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 10))
    await clinic.wait_minutes(1)
    assert visits(env, Side.EMIAS) == [(FIRST, 10, "booked")]


async def test_new_holders_policy_is_held_while_it_would_expose_a_late_booking(clinic: Clinic) -> None:
    ref = await clinic.register(FIRST, ANNA)
    await clinic.set_policy_stage("observe")
    await clinic.edit(ref, policy_number=SECOND)
    await clinic.register(FIRST, ZOYA)
    clinic.env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    await clinic.wait_minutes(1)
    await clinic.set_policy_stage("full")
    await clinic.wait_minutes(2)
    assert (len(clinic.last_names_at_gosuslugi(SECOND)), clinic.last_names_at_gosuslugi(FIRST)) == (1, [])
    assert await clinic.env.states("policy") == {"level": 1, "ambiguous": 1}


async def test_records_under_a_corrected_number_wait_until_the_correction_is_delivered(
    clinic: Clinic, card: str
) -> None:
    clinic.env.gosuslugi.reject_writes(
        "result", "unknown_reference", when=lambda _: not clinic.last_names_at_gosuslugi(SECOND)
    )
    await clinic.set_policy_stage("observe")
    await clinic.edit(card, policy_number=SECOND)
    clinic.env.emias.put("result", result(SECOND, "new", title="new"))
    await clinic.wait_minutes(10)
    assert await clinic.env.states("result") == {"level": 1, "behind": 1}
    await clinic.set_policy_stage("full")
    await clinic.sync()
    assert clinic.has_sent("new")


@pytest.mark.parametrize("deleted_first", [True, False])
async def test_link_is_suspended_while_gosuslugi_has_the_previous_holders_deleted_policy(
    clinic: Clinic, deleted_first: bool
) -> None:
    ref = await clinic.register(FIRST, ANNA)
    await clinic.set_policy_stage("observe")
    if deleted_first:
        await clinic.delete(ref)
    await clinic.register(FIRST, ZOYA)
    if not deleted_first:
        await clinic.delete(ref)
    await clinic.link(FIRST, "2", proven=True, holder=Person(policy_number=FIRST, **ZOYA))
    with pytest.raises(Fatal, match="cannot be resumed"):
        await clinic.confirm()
    assert not await clinic.sends(FIRST, "Zoya's")
    assert clinic.last_names_at_gosuslugi(FIRST) == [ANNA["last_name"]]
    assert (await clinic.stored()).suspension == Suspension.OTHER_PERSON

    await clinic.set_policy_stage("full")
    await clinic.sync()
    await clinic.release("policy", "ambiguous")
    await clinic.confirm()
    assert await clinic.sends(FIRST, "after the review")
    assert clinic.last_names_at_gosuslugi(FIRST) == [ZOYA["last_name"]]


async def test_a_deleted_policy_suspends_the_link_and_a_reassigned_number_ends_it(
    clinic: Clinic, card: str
) -> None:
    await clinic.delete(card)
    assert (await clinic.stored()).suspension == Suspension.POLICY_DELETED
    await clinic.register(FIRST, ZOYA)
    assert not await clinic.sends(FIRST, "Zoya's")
    assert (await clinic.stored()).state == "revoked"
    with pytest.raises(Refused, match="linked to another person"):
        await clinic.link(FIRST)


@pytest.mark.parametrize("number", [FIRST, SECOND])
async def test_the_link_resumes_when_the_holder_is_registered_again(
    clinic: Clinic, card: str, number: str
) -> None:
    await clinic.delete(card)
    await clinic.register(number, ANNA)
    assert await clinic.sends(number, "new")


# ---------------------------------------------------------------- numbers that two policies have
@pytest.mark.parametrize("taken", ["current", "previous", "swapped"])
async def test_another_patients_number_is_not_copied_from_gosuslugi_to_emias(
    clinic: Clinic, card: str, taken: str
) -> None:
    await clinic.register(SECOND, ZOYA)
    if taken == "previous":
        await clinic.edit(card, policy_number=THIRD)
    elif taken == "swapped":
        clinic.renumber(Side.GOSUSLUGI, ANNA, SECOND)
    clinic.renumber(Side.GOSUSLUGI, ZOYA, FIRST)
    await clinic.sync()
    assert clinic.holders(Side.EMIAS)[ZOYA["last_name"]] == SECOND
    assert "MM-LINK-NUMBER-REUSED" in await clinic.events()
    assert not await clinic.sends(FIRST, "Anna's")


async def test_unused_number_is_copied_from_gosuslugi_and_the_link_follows(clinic: Clinic, card: str) -> None:
    clinic.renumber(Side.GOSUSLUGI, ANNA, SECOND)
    await clinic.sync()
    await resolve_conflicts(clinic.env, Side.GOSUSLUGI)
    await clinic.sync()
    assert clinic.holders(Side.EMIAS) == {ANNA["last_name"]: SECOND}
    assert await clinic.sends(SECOND, "new")
    assert await clinic.events() == []


async def test_records_wait_until_a_typo_at_gosuslugi_is_corrected(clinic: Clinic, card: str) -> None:
    await clinic.register(SECOND, ZOYA)
    clinic.renumber(Side.GOSUSLUGI, ZOYA, FIRST)
    await clinic.sync()
    assert not await clinic.sends(FIRST, "Anna's")
    clinic.renumber(Side.GOSUSLUGI, ZOYA, SECOND)
    await clinic.wait_minutes(2)
    assert clinic.has_sent("Anna's")
    assert await clinic.exported_results(await clinic.choice(ANNA, FIRST)) == ["old", "Anna's"]


@pytest.mark.parametrize("read", ["before the typo", "after the typo"])
async def test_booking_under_a_number_mistyped_at_gosuslugi_is_held(
    clinic: Clinic, card: str, read: str
) -> None:
    env = clinic.env
    await clinic.register(SECOND, ZOYA)
    clinic.renumber(Side.GOSUSLUGI, ZOYA, FIRST)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    if read == "before the typo":
        await env.engine.poll_once(["visit"])
    await clinic.sync()
    clinic.renumber(Side.GOSUSLUGI, ZOYA, SECOND)
    await clinic.wait_minutes(2)
    assert (visits(env, Side.EMIAS), await env.states("visit")) == ([], {"ambiguous": 1})


@pytest.mark.parametrize("read", ["before the typo", "with the typo", "after the correction"])
async def test_result_entered_under_a_mistyped_number_stays_held_after_the_correction(
    clinic: Clinic, card: str, read: str
) -> None:
    env = clinic.env
    await clinic.register(SECOND, ZOYA)
    clinic.renumber(Side.EMIAS, ZOYA, FIRST)
    entered = clinic.env.emias.now()
    misfiled = result(FIRST, "Zoya's", title="Zoya's")
    if read != "after the correction":
        env.emias.put("result", misfiled)
    if read == "before the typo":
        await env.engine.poll_once(["result"])
    await clinic.sync()
    clinic.renumber(Side.EMIAS, ZOYA, SECOND)
    await clinic.sync()
    await clinic.release("policy", "ambiguous")
    await clinic.confirm()
    if read == "after the correction":
        env.emias.put("result", misfiled, at=entered)
    assert await clinic.sends(FIRST, "Anna's")
    assert await clinic.exported_results(await clinic.choice(ANNA, FIRST)) == ["old", "Anna's"]


async def test_number_of_a_held_policy_is_not_given_to_another_policy(clinic: Clinic, card: str) -> None:
    await clinic.register(SECOND, ZOYA)
    await clinic.edit(card, **VERA)
    assert await clinic.env.states("policy") == {"level": 1, "quarantined": 1}
    clinic.renumber(Side.EMIAS, ZOYA, FIRST)
    await clinic.sync()
    assert clinic.last_names_at_gosuslugi(FIRST) == [ANNA["last_name"]]


async def test_reuse_is_detected_after_a_held_policy_has_had_the_number(clinic: Clinic, card: str) -> None:
    await clinic.edit(card, policy_number=SECOND)
    await clinic.edit(await clinic.register(FIRST, ZOYA), policy_number=THIRD)
    await clinic.register(FIRST, VERA)
    await clinic.wait_minutes(2)
    assert clinic.last_names_at_gosuslugi(FIRST) == []


async def test_second_number_that_passes_between_the_same_patients_is_detected(clinic: Clinic) -> None:
    anna = await clinic.register(FIRST, ANNA)
    await clinic.link(FIRST)
    await clinic.edit(anna, policy_number=SECOND)
    zoya = await clinic.register(FIRST, ZOYA)
    await clinic.link(FIRST, "2")
    assert await clinic.sends(SECOND, "Anna's")
    await clinic.edit(anna, policy_number=THIRD)
    await clinic.edit(zoya, policy_number=SECOND)
    assert clinic.last_names_at_gosuslugi(SECOND) == []
    assert await clinic.exported_results(await clinic.choice(ZOYA, FIRST, "2")) == []


async def test_unrelated_edit_does_not_release_a_policy_with_a_reused_number(
    clinic: Clinic, card: str
) -> None:
    zoya = await clinic.register(SECOND, ZOYA)
    await clinic.edit(card, policy_number=THIRD)
    await clinic.edit(zoya, policy_number=FIRST)
    await clinic.edit(zoya, phone="79100000001")
    await clinic.wait_minutes(2)
    assert clinic.last_names_at_gosuslugi(FIRST) == []


@pytest.mark.parametrize("shown", ["a stranger", "the number's holder"])
async def test_number_on_a_quarantined_card_is_not_trusted(clinic: Clinic, card: str, shown: str) -> None:
    other = await clinic.register(SECOND, ZOYA)
    await clinic.edit(other, policy_number=FIRST, **VERA if shown == "a stranger" else ANNA)
    assert await clinic.env.states("policy") == {"level": 1, "quarantined": 1}
    assert await clinic.sends(FIRST, "new") is (shown != "a stranger")


async def test_nothing_is_sent_under_a_number_that_only_a_quarantined_card_has(
    clinic: Clinic, card: str
) -> None:
    await clinic.edit(card, policy_number=SECOND, **ZOYA)
    await clinic.link(SECOND, "2", proven=True, holder=Person(policy_number=SECOND, **ZOYA))
    assert not await clinic.sends(SECOND, "entered on the overwritten card")


# ---------------------------------------------------------------- numbers of erased patients
@pytest.mark.parametrize("corrected", [[Side.EMIAS], list(Side)], ids=["in EMIAS", "in both systems"])
async def test_erased_patients_records_do_not_reach_the_next_holder_of_the_number(
    clinic: Clinic, card: str, corrected: list[Side]
) -> None:
    await clinic.erase(FIRST)
    assert not await clinic.sends(FIRST, "Anna's")
    for side in corrected:
        clinic.renumber(side, ANNA, SECOND)
    await clinic.register(FIRST, ZOYA)
    await clinic.link(FIRST, "2", proven=True, holder=Person(policy_number=FIRST, **ZOYA))
    assert ZOYA["last_name"] not in clinic.holders(Side.GOSUSLUGI)
    assert "MM-LINK-NUMBER-REUSED" in await clinic.events()

    if corrected == list(Side):
        await clinic.release("policy", "ambiguous")
        assert await clinic.sends(FIRST, "Zoya's")
        assert await clinic.exported_results(await clinic.choice(ZOYA, FIRST, "2")) == ["Zoya's"]
    assert not clinic.has_sent("Anna's")


async def test_policy_that_is_renumbered_to_an_erased_number_is_held(clinic: Clinic, card: str) -> None:
    zoya = await clinic.register(SECOND, ZOYA)
    await clinic.erase(FIRST)
    await clinic.edit(zoya, policy_number=FIRST)
    assert clinic.holders(Side.GOSUSLUGI)[ZOYA["last_name"]] == SECOND


async def test_erased_number_does_not_stay_with_a_patient_after_a_typo(clinic: Clinic, card: str) -> None:
    await clinic.register(SECOND, ZOYA)
    await clinic.erase(SECOND)
    await clinic.edit(card, policy_number=SECOND)
    assert (await clinic.stored()).policy_number == FIRST
    assert not await clinic.sends(SECOND, "either patient's")
    await clinic.edit(card, policy_number=FIRST)
    assert not await clinic.sends(SECOND, "Zoya's")
    assert await clinic.sends(FIRST, "Anna's")
    assert await clinic.exported_results(await clinic.choice(ANNA, FIRST)) == ["old", "Anna's"]

    await clinic.link(SECOND, "2", proven=True, holder=Person(policy_number=SECOND, **ZOYA))
    await clinic.release("policy", "ambiguous")
    assert await clinic.sends(SECOND, "after the new link")
    assert not clinic.has_sent("either patient's")


@pytest.mark.parametrize("snils", [ANNA["snils"], None])
async def test_erased_patient_who_links_again_receives_the_records(clinic: Clinic, snils: str | None) -> None:
    await clinic.register(FIRST, ANNA | {"snils": snils})
    await clinic.erase(FIRST)
    assert not await clinic.sends(FIRST, "Anna's")
    await clinic.link(FIRST, proven=True, holder=Person(policy_number=FIRST, **ANNA))
    assert clinic.has_sent("Anna's")


@pytest.mark.parametrize("read_late", [False, True])
@pytest.mark.parametrize(("is_linked", "status"), [(True, "rejected"), (False, "booked")])
async def test_linked_patients_booking_under_a_reassigned_number_is_rejected(
    clinic, is_linked, status, read_late
):
    env = clinic.env
    ref = await clinic.register(FIRST, ANNA)
    if is_linked:
        await clinic.link(FIRST, "1")
    await clinic.set_policy_stage("observe")
    await clinic.edit(ref, policy_number=SECOND)
    await clinic.register(FIRST, ZOYA)
    booked = clinic.env.emias.now()
    if read_late:
        await clinic.set_policy_stage("full")
        await clinic.wait_minutes(2)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9), at=booked)
    await clinic.wait_minutes(1)
    assert (visits(env, Side.GOSUSLUGI), visits(env, Side.EMIAS)) == ([(FIRST, 9, status)], [])


async def test_cancellation_does_not_wait_for_the_new_holders_held_policy(clinic, card):
    env = clinic.env
    ref = env.emias.put("visit", visit(Side.EMIAS, FIRST, 9))
    await clinic.sync()
    env.emias.remove("policy", card)
    await clinic.sync()
    await clinic.register(FIRST, ZOYA)
    await clinic.link(FIRST, "2")
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 9, "booked")]
    env.gosuslugi.reject_writes("visit", "unknown_reference")
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 9, "cancelled"), ref)
    await clinic.wait_minutes(3)
    assert visits(env, Side.GOSUSLUGI) == []


async def test_cancellation_reaches_a_booking_whose_number_has_passed_to_another_patient(clinic, card):
    env = clinic.env
    await clinic.edit(card, policy_number=SECOND)
    env.emias.reject_writes("visit", "unknown_reference", when=lambda doc: doc["policyNumber"] == FIRST)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    await clinic.wait_minutes(1)
    assert visits(env, Side.EMIAS) == [(SECOND, 9, "booked")]
    env.gosuslugi.reject_writes("visit", "unknown_reference")
    await clinic.register(FIRST, ZOYA)
    env.emias.put("visit", visit(Side.EMIAS, SECOND, 9, "cancelled"), *env.emias.refs("visit"))
    await clinic.wait_minutes(3)
    assert visits(env, Side.GOSUSLUGI) == []
