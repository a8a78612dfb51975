"""A link stays with the person who consented, whatever happens to the policy and its number."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import datetime, timedelta
from functools import partial
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.structs import replace

from medmost.domain.consent import Suspension
from medmost.domain.errors import Fatal, Refused
from medmost.domain.identity import Person, compare_with_consenter
from medmost.domain.record import Side
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.citizen import export
from medmost.features.citizen.policies import PolicyChoice, choices_of
from medmost.features.links.create import LinkRequest, open_link
from medmost.features.links.schemas import ConfirmLink
from medmost.features.links.service import confirm_link
from medmost.features.pairs.schemas import ListPairs, ReleasePair
from medmost.features.pairs.service import list_pairs, release_pair
from medmost.store.controls import stages
from medmost.store.records import links, pairs
from medmost.sync.inbound.ingest import WEBHOOK, ingest_mapped
from medmost.sync.pairs.link_review import report_death
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder, Policy
from support.memory.app import ManualClock, MemoryEnv, memory_env
from support.memory.patients import document, records, result, results, visit, visits

FIRST, SECOND, THIRD = "7756410834123459", "7752410895000045", "7754240826000015"
ANNA: dict[str, Any] = {
    "last_name": "Ольхова",
    "first_name": "Анна",
    "patronymic": None,
    "birth_date": "1991-12-10",
    "snils": "11223344595",
    "sex": "female",
}
ZOYA = ANNA | {"last_name": "Чужова", "first_name": "Зоя", "birth_date": "1944-01-01", "snils": "08765430300"}
VERA = ANNA | {
    "last_name": "Лесина",
    "first_name": "Вера",
    "birth_date": "1962-05-05",
    "snils": "20000000119",
}
CHILD = ANNA | {"birth_date": "2009-06-01"}
EIGHTEENTH_BIRTHDAY = datetime(2027, 6, 1, tzinfo=MOSCOW).timestamp()


class Clinic:
    """Actions at EMIAS and at medmost. Each action is followed by a synchronization."""

    def __init__(self, env: MemoryEnv, clock: ManualClock) -> None:
        self.env, self.clock, self.cards = env, clock, dict[str, dict[str, Any]]()
        self.app: Any = SimpleNamespace(
            context=env.context,
            database=env.database,
            engine=env.engine,
            wakeup=env.engine.wakeup,
            systems=env.systems,
        )

    async def sync(self) -> None:
        await self.env.synchronize()
        await self.env.synchronize()

    async def register(self, number: str, person: dict[str, Any]) -> str:
        fields = person | {"policy_number": number}
        ref = self.env.emias.put("policy", document("policy", Side.EMIAS, **fields))
        self.cards[ref] = fields
        await self.sync()
        return ref

    async def edit(self, ref: str, **changes: Any) -> None:
        self.cards[ref] |= changes
        self.env.emias.put("policy", document("policy", Side.EMIAS, **self.cards[ref]), ref)
        await self.sync()

    async def delete(self, ref: str) -> None:
        self.env.emias.remove("policy", ref)
        await self.sync()

    async def link(self, number: str, account: str = "1", consent: Any = None, **options: Any) -> int:
        consent = consent or {"text": "да"}
        request = LinkRequest(
            account=account, policy_number=number, consent=consent, consent_hash=str(consent), **options
        )
        opened = await self.env.database.write(lambda tx: open_link(tx, self.env.context, request))
        await self.sync()
        return opened.id

    async def sends(self, number: str, name: str) -> bool:
        """Enter a result and return whether it reaches Gosuslugi."""
        self.env.emias.put("result", result(number, name, title=name))
        await self.sync()
        return self.has_sent(name)

    def has_sent(self, name: str) -> bool:
        return name in dict(results(self.env, Side.GOSUSLUGI))

    def last_names_at_gosuslugi(self, number: str) -> list[str]:
        policies = records(self.env, Side.GOSUSLUGI, "policy")
        return [policy["last_name"] for policy in policies if policy["policy_number"] == number]

    async def set_policy_stage(self, stage: str) -> None:
        await self.env.database.write(lambda tx: stages.set_stage(tx, "policy", stage))

    async def wait_minutes(self, minutes: int) -> None:
        for _ in range(minutes):
            self.clock.at += 61
            await self.env.engine.poll_once()
            await self.env.engine.run_until_idle(0.0)

    async def stored(self, link: int = 1) -> links.StoredLink:
        result = await self.env.database.read(lambda tx: links.by_id(tx, self.env.context.cipher, link))
        assert result is not None
        return result

    async def choice(
        self, person: dict[str, Any], number: str, account: str = "1", *, child: bool = False
    ) -> PolicyChoice:
        holder = EsiaPolicyHolder(
            oid=account, child=child, policies=(Policy(number=number, verified=True),), **person
        )
        (choice,) = await self.env.database.read(lambda tx: choices_of(tx, self.env.context, [holder]))
        return choice

    async def exported_results(self, choice: PolicyChoice) -> list[str]:
        """Return the results in the citizen's export, which uses the same records as the citizen's page."""
        copy = export.as_json(
            await self.env.database.read(lambda tx: export.collect(tx, self.env.context, [choice])), 0
        )
        return [record["emias"]["title"] for policy in copy["policies"] for record in policy["records"]]

    async def release(self, kind: str, state: str) -> None:
        for id_ in await self.env.database.read(lambda tx: pairs.ids_in_states(tx, [kind], [state], 10)):
            await release_pair(self.app, ReleasePair(pair=id_))
        await self.sync()

    async def confirm(self) -> None:
        await confirm_link(self.app, ConfirmLink(1))
        await self.sync()

    async def events(self) -> list[str]:
        query = "SELECT code FROM event WHERE event = 'link' ORDER BY id"
        return [code for (code,) in await self.env.database.read(lambda tx: tx.execute(query).fetchall())]

    async def migrate(self) -> None:
        """Apply the data steps of the migration."""
        migration = import_module("medmost.store.migrations.versions.0037_link_holders")

        await self.env.database.write(lambda tx: tx.execute(migration.SUSPEND_UNTIL_CHECKED))


@pytest.fixture
async def clinic(tmp_path: Path) -> AsyncIterator[Clinic]:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        yield Clinic(env, clock)


@pytest.fixture
async def card(clinic: Clinic) -> str:
    """Anna's linked policy, under which the result "old" has been sent."""
    ref = await clinic.register(FIRST, ANNA)
    await clinic.link(FIRST)
    assert await clinic.sends(FIRST, "old")
    return ref


# ---------------------------------------------------------------- numbers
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
    env, ref = clinic.env, await clinic.register(FIRST, ANNA)
    entered = datetime.now(MOSCOW)
    env.emias.put("policy", document("policy", Side.EMIAS, policy_number=SECOND, **ANNA), ref)
    new_ref = env.emias.put("policy", document("policy", Side.EMIAS, policy_number=FIRST, **ZOYA))
    for observation in (env.emias.observation("policy", id_) for id_ in (ref, new_ref)):
        skewed = replace(observation, stamp=observation.stamp - timedelta(seconds=40), skew_ms=40_000)
        page = [env.context.map_observation(skewed)]
        await env.database.write(partial(ingest_mapped, context=env.context, records=page, action=WEBHOOK))
    await clinic.link(FIRST, "2")
    env.emias.put("result", result(FIRST, "Anna's"), at=entered)
    assert await clinic.sends(FIRST, "Zoya's")
    assert not clinic.has_sent("Anna's")


@pytest.mark.parametrize("before_correction", [True, False])
async def test_the_previous_holders_result_is_held_even_if_it_is_read_late(
    clinic: Clinic, before_correction: bool
) -> None:
    ref = await clinic.register(FIRST, ANNA)
    entered = datetime.now(MOSCOW)
    await clinic.edit(ref, policy_number=SECOND)
    entered = entered if before_correction else datetime.now(MOSCOW)
    await clinic.register(FIRST, ZOYA)
    await clinic.link(FIRST, "2")
    clinic.env.emias.put("result", result(FIRST, "Anna's"), at=entered)
    assert await clinic.sends(FIRST, "Zoya's")
    assert not clinic.has_sent("Anna's")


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
    env, ref = clinic.env, await clinic.register(FIRST, ANNA)
    await clinic.set_policy_stage("observe")
    await clinic.edit(ref, policy_number=SECOND)
    await clinic.register(FIRST, ZOYA)
    await clinic.link(FIRST, "2")
    booked = datetime.now(MOSCOW)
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


async def test_nothing_leaves_under_a_quarantined_policy(clinic: Clinic, card: str) -> None:
    await clinic.edit(card, **ZOYA)
    assert not await clinic.sends(FIRST, "new")
    assert await clinic.exported_results(await clinic.choice(ANNA, FIRST)) == []
    with pytest.raises(Fatal, match="cannot be resumed"):
        await clinic.confirm()
    await clinic.edit(card, **ANNA)
    await clinic.release("policy", "quarantined")
    assert clinic.has_sent("new")
    assert len(clinic.env.gosuslugi.written("result")) == 2, "the suspension caused no other write"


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
        previous_release.setattr("medmost.sync.pairs.link_review.LinkReview.run", lambda *_: None)
        previous_release.setattr(links, "ids_unreviewed", lambda *_: [])
        ref = await clinic.register(FIRST, ANNA)
        await clinic.env.link(FIRST)
        assert await clinic.sends(FIRST, "old")
        await (clinic.delete(ref) if event == "deleted" else clinic.edit(ref, policy_number=SECOND))
        if event == "reused":
            await clinic.register(FIRST, ZOYA)
    await clinic.migrate()
    writes = len(clinic.env.gosuslugi.written())
    assert await clinic.sends(FIRST, "new") is (suspension is None)
    link = await clinic.stored()
    assert (link.suspension, link.holder is not None) == (suspension, True)
    assert len(clinic.env.gosuslugi.written()) - writes == (suspension is None)
