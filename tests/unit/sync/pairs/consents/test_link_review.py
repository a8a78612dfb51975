"""A link stays with the person who consented, whatever happens to the policy."""

from contextlib import nullcontext
from datetime import datetime
from typing import Any

import pytest
from msgspec.structs import replace

from medmost.domain.consents.consent import Suspension
from medmost.domain.errors import Fatal
from medmost.domain.patients.identity import Person, compare_with_consenter
from medmost.domain.record import Side
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.records.pairs.release_service import release_pair
from medmost.features.records.pairs.schemas import ListPairs, ReleasePair
from medmost.features.records.pairs.service import list_pairs
from medmost.store.leader import SoleProcess
from medmost.store.records.consents import links
from medmost.sync.matching.link_checks import report_death
from support.memory.clinic import ANNA, FIRST, SECOND, ZOYA, Clinic
from support.memory.patients import document, result
from support.memory.upgrades import run_step

pytestmark = pytest.mark.slow

CHILD = ANNA | {"birth_date": "2009-06-01"}
EIGHTEENTH_BIRTHDAY = datetime(2027, 6, 1, tzinfo=MOSCOW).timestamp()


# ---------------------------------------------------------------- identity
@pytest.mark.parametrize(
    ("changes", "verdict"),
    [
        ({"last_name": "Зимина", "patronymic": "Ильинична"}, "same"),
        ({"birth_date": "1991-10-12"}, "same"),
        ({"first_name": "Анна", "snils": None}, "same"),
        ({"first_name": "Анны", "snils": None}, "ambiguous"),
        ({"first_name": "Аннна"}, "same"),
        ({"first_name": "Инна"}, "ambiguous"),
        ({"snils": ZOYA["snils"]}, "ambiguous"),
        ({"last_name": "Зимина", "snils": None}, "same"),
        ({"first_name": "Инна", "snils": ZOYA["snils"]}, "different"),
        (ZOYA | {"snils": ANNA["snils"]}, "different"),
    ],
)
def test_correction_is_distinguished_from_another_patient(changes: dict[str, Any], verdict: str) -> None:
    assert compare_with_consenter(Person(**ANNA), Person(**ANNA | changes)).answer == verdict


@pytest.mark.parametrize(
    "mistake",
    [
        {"first_name": "Нана"},
        {"first_name": "Ольхова", "last_name": "Анна"},
        {"first_name": "Новорождённая"},
        {"birth_date": "1991-10-12"},
        {"sex": "male"},
    ],
)
async def test_correction_and_later_marriage_need_no_operator(
    clinic: Clinic, mistake: dict[str, str]
) -> None:
    card = await clinic.register(FIRST, ANNA | mistake)
    await clinic.link(FIRST)
    await clinic.edit(card, **ANNA)
    assert await clinic.sends(FIRST, "corrected")
    await clinic.edit(card, last_name="Зимина")
    assert await clinic.sends(FIRST, "married")
    assert (await clinic.env.states("policy"), await clinic.events()) == ({"level": 1}, [])


@pytest.mark.parametrize(("born", "was_adult"), [("1986-06-01", True), ("2009-06-01", False)])
async def test_operator_confirms_a_corrected_birth_date(clinic: Clinic, born: str, was_adult: bool) -> None:
    card = await clinic.register(FIRST, ANNA | {"birth_date": "2026-06-01"})
    await clinic.link(FIRST)
    clinic.clock.at = EIGHTEENTH_BIRTHDAY
    await clinic.edit(card, birth_date=born)
    assert not await clinic.sends(FIRST, "new")
    with nullcontext() if was_adult else pytest.raises(Fatal, match="cannot be resumed"):
        await clinic.confirm()
    assert clinic.has_sent("new") is was_adult


async def test_nothing_leaves_under_a_quarantined_policy(clinic: Clinic, card: str) -> None:
    await clinic.edit(card, **ZOYA)
    assert not await clinic.sends(FIRST, "new")
    assert await clinic.exported_results(await clinic.choice(ANNA, FIRST)) == []
    with pytest.raises(Fatal, match="cannot be resumed"):
        await clinic.confirm()
    await clinic.edit(card, **ANNA)
    assert not await clinic.sends(FIRST, "after the correction")
    await clinic.release("policy", "quarantined")
    assert (clinic.has_sent("new"), clinic.has_sent("after the correction")) == (False, True)
    await clinic.release("result", "ambiguous")
    assert clinic.has_sent("new")
    assert len(clinic.env.gosuslugi.written("result")) == 3, "the suspension caused no other write"


@pytest.mark.parametrize("overwritten", list(Side))
async def test_quarantine_continues_when_the_policy_is_deleted_in_the_other_system(
    clinic: Clinic, card: str, overwritten: Side
) -> None:
    system = clinic.env.systems[overwritten]
    other = clinic.env.systems[overwritten.other]
    (ref,) = system.refs("policy")
    (other_ref,) = other.refs("policy")
    system.put("policy", document("policy", overwritten, policy_number=FIRST, **ZOYA), ref)
    await clinic.sync()
    other.remove("policy", other_ref)
    clinic.env.emias.put("result", result(FIRST, "new", title="new"))
    await clinic.env.engine.pollers[overwritten.other].poll_once("policy", leadership=SoleProcess())
    assert await clinic.env.states("policy") == {"quarantined": 1}

    system.remove("policy", ref)
    await clinic.sync()
    assert (await clinic.env.states("policy"), clinic.has_sent("new")) == ({}, False)


async def test_card_that_is_entered_again_does_not_bypass_a_quarantine_at_gosuslugi(
    clinic: Clinic, card: str
) -> None:
    (ref,) = clinic.env.gosuslugi.refs("policy")
    clinic.env.gosuslugi.put("policy", document("policy", Side.GOSUSLUGI, policy_number=FIRST, **ZOYA), ref)
    await clinic.sync()
    await clinic.delete(card)
    await clinic.register(FIRST, ANNA)
    assert not await clinic.sends(FIRST, "new")


async def test_a_card_overwritten_in_separate_edits_is_quarantined(clinic: Clinic, card: str) -> None:
    await clinic.edit(card, last_name=ZOYA["last_name"], first_name=ZOYA["first_name"])
    assert not await clinic.sends(FIRST, "new")
    await clinic.edit(card, snils=ZOYA["snils"])
    await clinic.edit(card, birth_date=ZOYA["birth_date"])
    assert await clinic.env.states("policy") == {"quarantined": 1}

    await clinic.release("policy", "quarantined")
    assert (await clinic.stored()).suspension == Suspension.OTHER_PERSON
    await clinic.link(FIRST, "2", proven=True)
    assert not clinic.has_sent("new"), "it may be either patient's"
    assert await clinic.exported_results(await clinic.choice(ZOYA, FIRST, "2")) == []


async def test_an_invalid_card_cannot_hide_another_person(clinic: Clinic, card: str) -> None:
    clinic.env.emias.put(
        "policy", document("policy", Side.EMIAS, policy_number=FIRST, **ZOYA) | {"status": "?"}, card
    )
    assert not await clinic.sends(FIRST, "new")


async def test_an_operator_confirms_a_corrected_snils(clinic: Clinic, card: str) -> None:
    await clinic.edit(card, snils=ZOYA["snils"])
    assert not await clinic.sends(FIRST, "new")
    assert await clinic.events() == ["MM-LINK-SUSPENDED"]
    await clinic.confirm()
    assert clinic.has_sent("new")


@pytest.mark.parametrize("snils", [ZOYA["snils"], None])
async def test_a_namesakes_policy_leaves_the_link_when_its_snils_is_corrected(
    clinic: Clinic, card: str, snils: str | None
) -> None:
    namesake = await clinic.register(SECOND, ANNA)
    assert await clinic.sends(SECOND, "before the correction")
    await clinic.edit(namesake, snils=snils)
    assert not await clinic.sends(SECOND, "the namesake's")
    assert await clinic.exported_results(await clinic.choice(ANNA, FIRST)) == ["old"]


async def test_a_link_does_not_extend_to_a_twin_without_a_first_name(clinic: Clinic) -> None:
    newborn = ANNA | {"first_name": None, "birth_date": "2026-11-01"}
    await clinic.register(FIRST, newborn)
    await clinic.link(FIRST)
    await clinic.register(SECOND, newborn)
    assert not await clinic.sends(SECOND, "the twin's")


async def test_an_account_of_another_person_sees_nothing(clinic: Clinic, card: str) -> None:
    choice = await clinic.choice(ZOYA, FIRST)
    assert choice.obstacle == "suspended"
    assert await clinic.exported_results(replace(choice, obstacle="")) == []


# ---------------------------------------------------------------- age and death
@pytest.mark.parametrize("consent", [{"by": "esia", "representative": "9"}, {"text": "на бумаге"}])
async def test_representation_ends_on_the_birthday(clinic: Clinic, consent: dict[str, str]) -> None:
    await clinic.register(FIRST, CHILD)
    await clinic.link(FIRST, consent=consent)
    clinic.clock.at = EIGHTEENTH_BIRTHDAY - 60
    assert await clinic.sends(FIRST, "child")
    parents_page = await clinic.choice(CHILD, FIRST, child=True)

    clinic.clock.at = EIGHTEENTH_BIRTHDAY
    assert await clinic.exported_results(parents_page) == [], "even before the daily review"
    assert not await clinic.sends(FIRST, "adult")
    assert await clinic.events() == ["MM-LINK-AGE"]
    assert (await clinic.choice(CHILD, FIRST)).obstacle == "ended"

    await clinic.link(FIRST, consent={"by": "esia"}, proven=True)
    assert clinic.has_sent("adult")
    parents_page = await clinic.choice(CHILD, FIRST, child=True)
    assert (parents_page.link, parents_page.of_age) == (None, False)


@pytest.mark.parametrize(("born", "valid"), [("2011-11-18", True), ("2011-11-19", False)])
async def test_own_consent_needs_the_minimum_age(clinic: Clinic, born: str, valid: bool) -> None:
    person = ANNA | {"birth_date": born}
    await clinic.register(FIRST, person)
    assert (await clinic.choice(person, FIRST)).of_age is valid
    await clinic.link(FIRST, consent={"by": "esia"})
    assert await clinic.sends(FIRST, "new") is valid


@pytest.mark.parametrize("source", ["emias", "gosuslugi", "register"])
async def test_a_reported_death_suspends_the_link_for_review(clinic: Clinic, card: str, source: str) -> None:
    env = clinic.env
    if source == "register":
        await env.database.write(lambda tx: report_death(tx, env.context, 1))
    elif source == "emias":
        env.emias.edit("policy", card, deceasedDateTime="2026-11-01")
    else:
        env.gosuslugi.edit("policy", env.gosuslugi.refs("policy")[0], **{"Дата смерти": "01.11.2026"})
    await clinic.sync()
    assert not await clinic.sends(FIRST, "new")
    assert (await clinic.stored()).suspension == Suspension.DECEASED
    await clinic.confirm()
    assert clinic.has_sent("new")


async def test_the_review_list_includes_the_records_of_a_suspended_link(clinic: Clinic, card: str) -> None:
    await clinic.register(SECOND, ZOYA)
    assert not await clinic.sends(SECOND, "never linked")
    clinic.env.emias.edit("policy", card, deceasedDateTime="2026-11-01")
    await clinic.sync()
    assert not await clinic.sends(FIRST, "new")

    lines = await list_pairs(clinic.app, ListPairs())
    emias = clinic.env.emias
    listed = {str(await emias.read("result", line.emias.ref)) for line in lines}
    assert any("new" in record for record in listed)
    assert not any("never linked" in record for record in listed)
    assert {(line.kind, line.hold) for line in lines} == {("result", "link_suspended")}
    assert await list_pairs(clinic.app, ListPairs(after=lines[-1].pair)) == []
    with pytest.raises(Fatal, match="confirm or revoke the link"):
        await release_pair(clinic.app, ReleasePair(pair=lines[0].pair))

    await clinic.confirm()
    assert await list_pairs(clinic.app, ListPairs()) == []


# ---------------------------------------------------------------- links of the previous release
@pytest.mark.parametrize(
    ("event", "suspension"),
    [("renumbered", None), ("reused", Suspension.UNVERIFIED), ("deleted", Suspension.POLICY_DELETED)],
)
async def test_existing_links_are_migrated_and_ambiguous_links_are_held(
    clinic: Clinic, monkeypatch: pytest.MonkeyPatch, event: str, suspension: Suspension | None
) -> None:
    with monkeypatch.context() as previous_release:
        previous_release.setattr("medmost.sync.identity.link_review.LinkReview.apply", lambda *_: None)
        previous_release.setattr("medmost.sync.identity.history.record_changes", lambda *_: None)
        previous_release.setattr(links, "ids_unreviewed", lambda *_: [])
        ref = await clinic.register(FIRST, ANNA)
        await clinic.env.link(FIRST)
        assert await clinic.sends(FIRST, "old")
        await (clinic.delete(ref) if event == "deleted" else clinic.edit(ref, policy_number=SECOND))
        if event == "reused":
            await clinic.register(FIRST, ZOYA)
    await clinic.migrate()
    await run_step(clinic.env, "upgrade.links")
    assert (await clinic.stored()).suspension == suspension
    writes = len(clinic.env.gosuslugi.written())
    assert await clinic.sends(FIRST, "new") is (suspension is None)
    link = await clinic.stored()
    assert (link.suspension, link.holder is not None) == (suspension, True)
    assert len(clinic.env.gosuslugi.written()) - writes == (suspension is None)
