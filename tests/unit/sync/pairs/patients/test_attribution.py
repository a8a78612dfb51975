"""A record belongs to the person whom its card described, whatever the clinic and operators do later."""

import pytest

from medmost.domain.errors import Fatal
from medmost.domain.patients.identity import Person
from medmost.domain.record import Side
from medmost.domain.states import Hold
from medmost.features.records.pairs.release_service import release_pair, show_identity
from medmost.features.records.pairs.schemas import ListPairs, ReleasePair, ShowIdentity
from medmost.features.records.pairs.service import list_pairs
from medmost.store.records.consents import links
from medmost.store.records.patients import number_assignments
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.memory.clinic import ANNA, FIRST, SECOND, VERA, ZOYA
from support.memory.patients import document, result, visit, visits

pytestmark = pytest.mark.slow

NAMES = {"last_name": ZOYA["last_name"], "first_name": ZOYA["first_name"]}


async def restore(clinic, card):
    await clinic.edit(card, **ANNA)
    await clinic.release("policy", "quarantined", check_only=True)


async def history(clinic, number):
    cipher = clinic.env.context.cipher
    index = links.patient_index(cipher, number)
    return await clinic.env.database.read(lambda tx: number_assignments.of_numbers(tx, cipher, [index]))


async def test_ordinary_policy_has_no_history(clinic, card):
    await clinic.edit(card, phone="79100000001")
    assert await history(clinic, FIRST) == []


@pytest.mark.parametrize("stranger", [ZOYA, NAMES], ids=["completely", "partly"])
async def test_every_overwritten_period_is_remembered(clinic, card, stranger):
    entered = {}
    for turn in "12":
        await clinic.edit(card, **stranger)
        entered[f"other {turn}"] = clinic.env.emias.now()
        await restore(clinic, card)
        entered[f"own {turn}"] = clinic.env.emias.now()
    for name, at in entered.items():
        clinic.env.emias.put("result", result(FIRST, name), at=at)
    await clinic.sync()
    await clinic.release("result", "ambiguous", check_only=True)
    assert [*filter(clinic.has_sent, entered)] == ["own 1", "own 2"]


async def test_small_edits_of_an_unlinked_card_add_up_to_another_person(clinic):
    card = await clinic.register(FIRST, ANNA)
    await clinic.sends(FIRST, "Anna's")
    for name in ("birth_date", "last_name", "snils", "first_name"):
        await clinic.edit(card, **{name: ZOYA[name]})
    await clinic.link(FIRST, "2", proven=True)
    assert await clinic.sends(FIRST, "Zoya's")
    assert not clinic.has_sent("Anna's")


async def test_one_decision_releases_all_records_of_a_corrected_card(clinic):
    card = await clinic.register(FIRST, ANNA | {"snils": VERA["snils"]})
    for name in "ab":
        await clinic.sends(FIRST, name)
    await clinic.edit(card, **ANNA)
    await clinic.link(FIRST)
    first, _ = await list_pairs(clinic.app, ListPairs())
    await release_pair(clinic.app, ReleasePair(pair=first.pair, same_person=True))
    await clinic.sync()
    assert all(map(clinic.has_sent, "ab"))


async def test_copy_that_was_sent_before_its_card_was_read_is_retracted(clinic, card):
    env = clinic.env
    env.emias.put("policy", document("policy", Side.EMIAS, policy_number=FIRST, **ZOYA), card)
    env.emias.put("result", result(FIRST, "Zoya's"))
    await env.engine.poll_once(["result"])
    await env.engine.run_until_idle()
    assert clinic.has_sent("Zoya's")
    await clinic.sync()
    assert (clinic.has_sent("old"), clinic.has_sent("Zoya's")) == (True, False)


async def test_end_of_a_duplicate_leaves_the_identity_hold(clinic, card):
    await clinic.edit(card, **ZOYA)
    first, _ = (clinic.env.emias.put("visit", visit(Side.EMIAS, FIRST, 9)) for _ in range(2))
    await restore(clinic, card)
    clinic.env.emias.remove("visit", first)
    await clinic.wait_minutes(2)
    assert visits(clinic.env, Side.GOSUSLUGI) == []


async def test_misfiled_record_stays_held_when_the_whole_card_is_renumbered(clinic, card):
    await clinic.edit(card, **ZOYA)
    ref = clinic.env.emias.put("result", result(FIRST, "Zoya's"))
    await restore(clinic, card)
    await clinic.edit(card, policy_number=SECOND)
    clinic.env.emias.put("result", result(SECOND, "Zoya's"), ref)
    assert await clinic.sends(SECOND, "Anna's")
    assert not clinic.has_sent("Zoya's")


# ---------------------------------------------------------------- checks and acceptance
async def test_identity_is_accepted_only_as_the_operator_saw_it(clinic):
    card = await clinic.register(FIRST, ANNA)
    await clinic.edit(card, **ZOYA)
    await clinic.release("policy", "quarantined", check_only=True)
    (held,) = await list_pairs(clinic.app, ListPairs())
    review = await show_identity(clinic.app, ShowIdentity(held.pair))
    assert review.differing == ["birth_date", "snils", "last_name", "first_name"]
    accept = ReleasePair(pair=held.pair, seen=review.seen)

    await clinic.edit(card, **VERA)
    with pytest.raises(Fatal, match="has changed"):
        await release_pair(clinic.app, accept)
    assert clinic.last_names_at_gosuslugi(FIRST) == [ANNA["last_name"]]
    await clinic.edit(card, **ZOYA)
    await release_pair(clinic.app, accept)
    assert clinic.last_names_at_gosuslugi(FIRST) == [ZOYA["last_name"]]


@pytest.mark.parametrize("same_person", [False, True])
async def test_released_policy_waits_until_the_previous_holders_records_are_gone(clinic, card, same_person):
    await clinic.edit(card, **ZOYA)
    for state in ("quarantined", "ambiguous"):
        await clinic.release("policy", state, same_person=same_person)
    assert clinic.last_names_at_gosuslugi(FIRST) == [ANNA["last_name"]]
    clinic.env.emias.remove("result", *clinic.env.emias.refs("result"))
    await clinic.sync()
    assert (clinic.last_names_at_gosuslugi(FIRST), clinic.has_sent("old")) == ([ZOYA["last_name"]], False)


# ---------------------------------------------------------------- erasure
async def test_misfiled_record_is_still_held_after_an_erasure_and_a_new_link(clinic, card):
    await clinic.edit(card, **ZOYA)
    await clinic.sends(FIRST, "Zoya's")
    await restore(clinic, card)
    await clinic.erase(FIRST)
    assert await history(clinic, FIRST) == []
    await clinic.link(FIRST, proven=True, holder=Person(policy_number=FIRST, **ANNA))
    assert await clinic.sends(FIRST, "new")
    assert (clinic.has_sent("old"), clinic.has_sent("Zoya's")) == (True, False)


async def test_new_holder_without_a_snils_does_not_inherit_an_erased_patients_records(clinic):
    card = await clinic.register(FIRST, ANNA)
    zoya = ZOYA | {"snils": None}
    await clinic.sends(FIRST, "Anna's")
    await clinic.erase(FIRST)
    clinic.env.gosuslugi.remove("policy", *clinic.env.gosuslugi.refs("policy"))
    await clinic.edit(card, **zoya)
    await clinic.link(FIRST, "2", proven=True, holder=Person(policy_number=FIRST, **zoya))
    await clinic.release("policy", "ambiguous")
    assert await clinic.sends(FIRST, "Zoya's")
    assert not clinic.has_sent("Anna's")


async def test_erased_person_leaves_only_a_period_on_another_patients_card(clinic, card):
    await clinic.register(SECOND, ZOYA)
    await clinic.edit(card, **ZOYA)
    await clinic.sends(FIRST, "Zoya's")
    await clinic.erase(SECOND)
    await restore(clinic, card)
    assert {item.person for item in await history(clinic, FIRST)} == {Person(**ANNA), None}
    assert await clinic.sends(FIRST, "Anna's")
    assert not clinic.has_sent("Zoya's")


# ---------------------------------------------------------------- data of earlier releases
async def test_history_of_an_earlier_release_holds_late_records_and_leaves_the_others(clinic):
    env = clinic.env
    anna = await clinic.register(FIRST, ANNA)
    entered = clinic.env.emias.now()
    await clinic.edit(anna, policy_number=SECOND)
    await clinic.register(FIRST, ZOYA)
    await clinic.link(FIRST, "2")
    assert await clinic.sends(FIRST, "in sync")
    assert await clinic.sends(FIRST, "held")

    def downgrade(tx):
        number = links.patient_index(env.context.cipher, FIRST)
        tx.execute("DELETE FROM number_assignment")
        tx.execute(
            "INSERT INTO number_history SELECT ?, id FROM pair WHERE kind = 'policy' AND e_ref = ?",
            (number, anna),
        )
        work = UnitOfWork(tx, env.context, "test")
        for row in work.personal_records([number]):
            row.pair.ownership.filing = None
            work.dirty.add(row.pair.id)
        row.pair.holds.add(Hold.IDENTITY)
        work.save()

    await env.database.write(downgrade)
    writes = len(env.gosuslugi.written())
    env.emias.put("result", result(FIRST, "Anna's"), at=entered)
    assert await clinic.sends(FIRST, "new")
    assert await env.states("result") == {"level": 2, "ambiguous": 2}
    assert len(env.gosuslugi.written()) == writes + 1
