"""A policy number that ESIA has not verified, listed or typed, links only the citizen's own card."""

import asyncio

import pytest
from msgspec.structs import replace

from medmost.domain.errors import Fatal, Refused, Transient
from medmost.domain.record import Side
from medmost.domain.routes import MAX_COUNTED_FAILURES
from medmost.features.citizens.citizen import presenters
from medmost.features.citizens.citizen.sessions import CitizenSession
from medmost.features.citizens.citizen.sign_in_failures import ongoing_failures
from medmost.store import retention
from medmost.store.channels.citizen_reports import Topic
from medmost.store.channels.link_attempts import MAX_REJECTIONS
from medmost.store.history import events, streaks
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.systems.error_mapping import server_error
from medmost.systems.gosuslugi.login import EsiaAccount
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder, Policy
from support.memory.app import ManualClock, memory_env
from support.memory.citizen import citizen_pages
from support.memory.clinic import ANNA, FIRST, SECOND, THIRD, VERA, ZOYA, Clinic
from support.memory.faults import rejection
from support.memory.patients import document

pytestmark = pytest.mark.slow

CHILD = ANNA | {"first_name": "Ия", "birth_date": "2020-02-02", "snils": VERA["snils"]}
NEWBORN = ANNA | {"first_name": "Новорожденная"}
NOT_CONFIRMED = "MM-LINK-NOT-CONFIRMED"


def holder(person, *numbers, oid="1", child=False, verified=False, gateway=True):
    policies = tuple(Policy(number=number, verified=verified) for number in numbers)
    return EsiaPolicyHolder(oid=oid, child=child, policies=policies, through_gateway=gateway, **person)


def session(*holders):
    account = EsiaAccount(oid=holders[0].oid, trusted=True, holders=holders)
    return CitizenSession(
        state="", verifier="", back=None, lang="ru", started_at=0, last_seen_at=0, account=account
    )


class Site(Clinic):
    def __init__(self, env, clock):
        super().__init__(env, clock)
        self.pages = citizen_pages(env)

    async def agree(self, visit, typed="", at=0):
        await self.pages.accept_consent(visit, at, self.pages.document("ru").sha256, "ru", typed)
        await self.sync()

    async def fail(self, person, typed, oid, browser=""):
        visit = replace(session(holder(person, oid=oid)), browser=browser)
        with pytest.raises(Refused, match=NOT_CONFIRMED):
            await self.agree(visit, typed)

    async def is_stalled(self):
        stored = await self.env.database.read(streaks.load)
        return any(streak.failures >= MAX_COUNTED_FAILURES for streak in stored.values())

    async def causes(self):
        return [failure.reason.en for failure in await self.env.database.read(ongoing_failures)]

    async def states(self, visit):
        views = presenters.choices_of(await self.pages.choices(visit), "ru", self.pages.terms)
        return [view.state for view in views]

    async def accounts(self):
        cipher = self.env.context.cipher
        active = await self.env.database.read(lambda tx: links.active_after(tx, cipher, 0, 10))
        return [link.account for link in active]


@pytest.fixture
async def site(tmp_path):
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        yield Site(env, clock)


def attempt(person, is_typed):
    """Return the session and the typed text with which a person tries to link `FIRST`."""
    return (
        (session(holder(person)), "7756 4108\u00a03412 3459 ")
        if is_typed
        else (session(holder(person, FIRST)), "")
    )


@pytest.mark.parametrize("is_typed", [False, True])
async def test_own_policy_is_linked_shown_and_withdrawn(site, is_typed):
    await site.register(FIRST, ANNA | {"last_name": "Девичья"})
    visit, typed = attempt(ANNA, is_typed)
    before = visit.account
    assert await site.states(visit) == ["free"]
    assert (await site.pages.export(visit))["policies"] == []
    await site.agree(visit, typed)
    assert visit.account == before
    assert await site.sends(FIRST, "own")
    later = session(holder(ANNA))
    assert "own" in str(await site.pages.export(later))
    await site.pages.withdraw(later, 0)
    assert (await site.accounts(), await site.states(later)) == ([], ["free"])
    assert (await site.pages.export(visit))["policies"] == []
    assert [receipt.number for receipt in await site.pages.receipts(later)] == [FIRST]


@pytest.mark.parametrize(
    ("citizen", "card"),
    [
        pytest.param(ANNA, ANNA | {"first_name": "Алла", "snils": VERA["snils"]}, id="twin"),
        pytest.param(ANNA, ANNA | {"first_name": "Алла"}, id="twin's card with the citizen's SNILS"),
        pytest.param(ANNA, NEWBORN, id="unnamed twin with the citizen's SNILS"),
        pytest.param(NEWBORN, NEWBORN, id="placeholder on both sides"),
        pytest.param(ANNA | {"first_name": None}, ANNA, id="account without a first name"),
        pytest.param(ANNA, ANNA | {"snils": VERA["snils"]}, id="namesake"),
        pytest.param(ANNA, ANNA | {"snils": None}, id="namesake's card without a SNILS"),
        pytest.param(ANNA | {"snils": None}, ANNA, id="account without a SNILS"),
        pytest.param(ANNA | {"snils": None}, ANNA | {"snils": None}, id="no SNILS at all"),
        pytest.param(
            ANNA, ANNA | {"birth_date": "2020-02-02"}, id="daughter with her mother's name and SNILS"
        ),
        pytest.param(ANNA, ANNA | {"sex": "male"}, id="other sex"),
        pytest.param(ANNA, ANNA | {"status": "closed"}, id="closed policy"),
    ],
)
async def test_weaker_match_links_and_shows_nothing(site, citizen, card):
    await site.register(FIRST, card)
    for is_typed in (False, True):
        visit, typed = attempt(citizen, is_typed)
        with pytest.raises(Refused, match=NOT_CONFIRMED):
            await site.agree(visit, typed)
        assert (await site.accounts(), (await site.pages.export(visit))["policies"]) == ([], [])


async def test_verified_policy_still_links_a_card_without_a_snils(site):
    await site.register(FIRST, ANNA | {"snils": None})
    await site.agree(session(holder(ANNA, FIRST, verified=True)))
    assert await site.accounts() == ["1"]


async def test_childs_policy_must_be_verified_and_cannot_be_typed(site):
    await site.register(FIRST, CHILD)
    parent = session(holder(ANNA), holder(CHILD, FIRST, oid="2", child=True))
    assert await site.states(parent) == ["free", "unverified"]
    for at, typed, code in ((1, "", NOT_CONFIRMED), (1, FIRST, "MM-LINK-POLICY"), (0, FIRST, NOT_CONFIRMED)):
        with pytest.raises(Refused, match=code):
            await site.agree(parent, typed, at)
    assert await site.accounts() == []


async def test_number_is_typed_only_if_the_sign_in_brings_none(site):
    await site.register(FIRST, ANNA)
    with pytest.raises(Refused, match="MM-LINK-POLICY"):
        await site.agree(session(holder(ANNA, SECOND)), FIRST)


async def test_malformed_number_costs_no_attempt(site):
    await site.register(FIRST, ANNA)
    visit = session(holder(ANNA))
    for typed in ("", " ", "7756 4108", FIRST + "0", "٧" * 16, "<b>" * 999):
        with pytest.raises(Refused, match="MM-LINK-POLICY"):
            await site.agree(visit, typed)
    await site.agree(visit, FIRST)


async def test_number_that_parent_and_child_share_links_neither(site):
    await site.register(FIRST, ANNA)
    await site.register(FIRST, CHILD | {"birth_date": "2009-02-02"})
    for person in (ANNA, CHILD | {"birth_date": "2009-02-02"}):
        with pytest.raises(Refused, match=NOT_CONFIRMED):
            await site.agree(session(holder(person)), FIRST)


@pytest.mark.parametrize("is_polled", [False, True])
@pytest.mark.parametrize("is_linked", [False, True])
async def test_overwritten_card_gives_neither_the_records_nor_the_link_of_its_patient(
    site, is_linked, is_polled
):
    card = await site.register(FIRST, ZOYA)
    if is_linked:
        await site.link(FIRST, "9")
    await site.sends(FIRST, "foreign")
    site.clock.at += 86400
    site.env.emias.put("policy", document("policy", Side.EMIAS, policy_number=FIRST, **ANNA), card)
    if is_polled:
        await site.sync()
    visit = session(holder(ANNA))
    if is_linked:
        with pytest.raises(Refused, match=NOT_CONFIRMED):
            await site.agree(visit, FIRST)
        assert await site.accounts() == ["9"]
    else:
        await site.agree(visit, FIRST)
        assert not site.has_sent("foreign")
    shown = str(await site.pages.export(visit))
    assert ("foreign" in shown, ZOYA["last_name"] in shown) == (False, False)


async def test_card_with_a_mistyped_number_shows_nothing_of_its_holder_at_the_portal(site):
    site.env.gosuslugi.put("policy", document("policy", Side.GOSUSLUGI, policy_number=FIRST, **ZOYA))
    site.env.gosuslugi.put("visit", document("visit", Side.GOSUSLUGI, policy_number=FIRST))
    await site.register(FIRST, ANNA)
    visit = session(holder(ANNA))
    await site.agree(visit, FIRST)
    assert not await site.sends(FIRST, "own")
    assert await site.states(visit) == ["suspended", "free"]
    assert (await site.pages.export(visit))["policies"] == []


async def test_new_account_of_the_same_person_takes_the_link_over(site):
    await site.register(FIRST, ANNA)
    await site.link(FIRST, "9")
    await site.agree(session(holder(ANNA)), FIRST)
    assert await site.accounts() == ["1"]


async def test_number_from_a_link_stays_unverified(site):
    card = await site.register(FIRST, ANNA)
    visit = session(holder(ANNA))
    await site.agree(visit, FIRST)
    for person in (ZOYA, ANNA | {"snils": None}):  # the second is a namesake, whom a verified policy matches
        await site.edit(card, **person)
        for state in ("quarantined", "ambiguous"):
            await site.release("policy", state)
    assert (await site.stored()).suspension == "other_person"
    assert await site.states(visit) == ["suspended", "free"]
    with pytest.raises(Refused, match=NOT_CONFIRMED):
        await site.agree(visit)


async def test_page_view_does_not_adopt_a_childs_paper_by_an_unverified_number(site):
    teenager = ANNA | {"birth_date": "2010-06-01"}
    await site.register(FIRST, teenager)
    await site.link(FIRST, "9")
    assert await site.states(session(holder(teenager, FIRST))) == ["free"]
    assert await site.accounts() == ["9"]


async def test_link_stays_visible_if_esia_later_lists_another_number(site):
    await site.register(FIRST, ANNA)
    await site.agree(session(holder(ANNA)), FIRST)
    later = session(holder(ANNA, SECOND))
    assert await site.states(later) == ["other", "linked"]
    await site.pages.withdraw(later, 1)
    assert await site.accounts() == []


async def test_repeated_withdrawal_does_not_reach_the_childs_link(site):
    await site.register(FIRST, ANNA)
    await site.register(SECOND, CHILD)
    parent = session(holder(ANNA), holder(CHILD, SECOND, oid="2", child=True, verified=True))
    await site.agree(parent, FIRST)
    await site.agree(parent, at=1)
    await site.pages.withdraw(parent, 0)
    await site.pages.withdraw(parent, 0)
    assert await site.accounts() == ["2"]


async def test_parent_cannot_reach_an_own_consent_by_entering_a_later_birth_date(site):
    teenager = CHILD | {"birth_date": "2010-06-01"}
    await site.register(FIRST, teenager)
    await site.agree(session(holder(teenager, oid="2")), FIRST)
    assert await site.sends(FIRST, "private")
    parent = session(
        holder(ANNA), holder(teenager | {"birth_date": "2016-06-01"}, FIRST, oid="2", child=True)
    )
    assert "private" not in str(await site.pages.export(parent))
    with pytest.raises(Refused, match="MM-LINK-NONE"):
        await site.pages.withdraw(parent, 1)


async def test_every_card_of_another_person_gets_the_same_error(site):
    await site.register(FIRST, ZOYA)
    for person in (ANNA, VERA):
        await site.register(SECOND, person)
    errors = set()

    async def rejected(number, failure=None):
        def fail():
            raise failure

        if failure is not None:
            site.env.emias.before_call("find", fail)
        site.clock.at += 3600
        with pytest.raises(Refused, match=NOT_CONFIRMED) as caught:
            await site.agree(session(holder(ANNA)), number)
        errors.add((caught.value.ru, caught.value.en, caught.value.said, caught.value.reason))

    for number in (FIRST, SECOND, THIRD):
        await rejected(number)
    await rejected(FIRST, Fatal("MM-SYS-DENIED", "нет доступа", "denied"))
    await rejected(FIRST, Transient("MM-SYS-PAGE", "не разобран", "unreadable"))
    await rejected(FIRST, rejection("VIP", "Карта закрыта"))
    site.env.emias.put("policy", {"policyNumber": THIRD, "birthDate": ["?"], "snils": 5})
    await rejected(THIRD)
    assert len(errors) == 1


async def test_parallel_attempts_are_counted_before_the_lookup(site):
    digest = site.pages.document("ru").sha256
    find = site.env.emias.find
    numbers = []

    async def slow_find(kind, **query):
        numbers.append(query)
        for _ in range(50):
            await asyncio.sleep(0)
        return await find(kind, **query)

    site.env.emias.find = slow_find
    attempts = [site.pages.accept_consent(session(holder(ANNA)), 0, digest, "ru", FIRST) for _ in range(12)]
    codes = [error.code for error in await asyncio.gather(*attempts, return_exceptions=True)]
    assert (len(numbers), codes.count("MM-LINK-ATTEMPTS")) == (MAX_REJECTIONS, 12 - MAX_REJECTIONS)


@pytest.mark.parametrize("verified", [False, True])
async def test_outage_is_reported_and_costs_no_attempt(site, verified):
    await site.register(FIRST, ANNA)
    visit = session(replace(holder(ANNA), policies=(Policy(number=FIRST, verified=verified),)))
    site.env.emias.start_outage()
    for _ in range(MAX_REJECTIONS):
        with pytest.raises(Transient):
            await site.agree(visit)
    site.env.emias.end_outage()
    await site.agree(visit)
    assert await site.accounts() == ["1"]


async def test_errors_of_one_card_count_for_an_hour_in_every_process(site):
    def fail():
        raise Transient("MM-SYS-PAGE", "не разобран", "unreadable")

    await site.register(FIRST, ANNA)
    visit = session(holder(ANNA, oid="1000300047"))
    for _ in range(MAX_REJECTIONS):
        site.pages = citizen_pages(site.env)
        site.env.emias.before_call("find", fail)
        with pytest.raises(Refused, match=NOT_CONFIRMED):
            await site.agree(visit, SECOND)
    site.clock.at += 3599
    with pytest.raises(Refused, match="MM-LINK-ATTEMPTS"):
        await site.agree(visit, FIRST)
    await site.fail(ZOYA, FIRST, "2")  # another account has its own attempts
    site.clock.at += 2
    await site.agree(visit, FIRST)
    (category,) = (category for category in retention.SIMPLE if category.table == "link_attempt")
    await site.env.database.write(lambda tx: retention.purge(tx, category, site.clock.at))
    (row,) = await site.env.database.read(lambda tx: tx.execute("SELECT * FROM link_attempt").fetchall())
    assert row[2] > site.clock.at


async def test_server_errors_cost_an_attempt_unless_a_known_card_fails_too(site):
    await site.register(FIRST, ANNA)
    find = site.env.emias.find
    is_down = True

    async def fail_unless_found(kind, **query):
        if is_down or not (found := await find(kind, **query)):
            raise server_error(Side.EMIAS, 500)
        return found

    site.env.emias.find = fail_unless_found
    for number in (FIRST, SECOND) * MAX_REJECTIONS:
        with pytest.raises(Transient):
            await site.agree(session(holder(ZOYA, oid="2")), number)
    is_down = False
    for _ in range(MAX_REJECTIONS):
        await site.fail(ZOYA, SECOND, "2")
    with pytest.raises(Refused, match="MM-LINK-ATTEMPTS"):
        await site.agree(session(holder(ZOYA, oid="2")), FIRST)


@pytest.mark.parametrize("is_known_outage", [False, True])
async def test_denied_searches_are_an_outage_only_if_emias_denies_all_access(site, is_known_outage):
    async def deny(*_, **__):
        raise Fatal("MM-SYS-DENIED", "Иванова", "Ivanova")

    site.env.emias.find = deny
    if is_known_outage:
        await site.env.database.write(lambda tx: events.add_event(tx, site.clock.at, "token", system="emias"))
    for oid in "123":
        with pytest.raises(Fatal if is_known_outage else Refused):
            await site.pages.accept_consent(
                session(holder(ANNA, oid=oid)), 0, site.pages.document("ru").sha256, "ru", FIRST
            )
    assert await site.causes() == ["access is denied (status 401 or 403)"]


@pytest.mark.parametrize(
    ("person", "number", "citizens", "cause"),
    [
        (ANNA | {"first_name": None}, FIRST, 3, "lacks the claim firstName"),
        (ANNA | {"snils": VERA["snils"]}, FIRST, 5, "or lack: snils"),
        (ZOYA, FIRST, 10, "another person's"),
        (ANNA, "7799000000000018", 10, "no card in force"),
    ],
)
async def test_failures_of_enough_accounts_stall_linking_until_a_success(
    site, person, number, citizens, cause
):
    await site.register(FIRST, ANNA)
    for oid in (*range(1, citizens), 1, 1):
        await site.fail(person, number, str(oid))
    assert not await site.is_stalled()
    await site.fail(person, number, "last")
    (reported,) = await site.causes()
    assert (await site.is_stalled(), cause in reported) == (True, True)
    await site.agree(session(holder(ANNA, oid="99")), FIRST)
    assert (await site.is_stalled(), await site.causes()) == (False, [])


async def test_typing_errors_and_one_browser_never_stall_linking(site):
    await site.register(FIRST, ANNA)
    for oid in range(12):
        await site.fail(ANNA, FIRST[:-1] + "0", str(oid))
        await site.fail(ANNA | {"first_name": None}, FIRST, str(oid), browser="shared")
    assert not await site.is_stalled()


async def test_success_costs_no_attempt(site):
    await site.register(FIRST, ANNA)
    visit = session(holder(ANNA))
    for _ in range(MAX_REJECTIONS - 1):
        with pytest.raises(Refused, match=NOT_CONFIRMED):
            await site.agree(visit, SECOND)
    await site.agree(visit, FIRST)
    await site.pages.withdraw(visit, 0)
    await site.agree(visit, FIRST)
    assert await site.accounts() == ["1"]


async def test_typed_number_does_not_end_the_link_of_a_possible_namesake(site):
    card = await site.register(FIRST, ANNA | {"snils": VERA["snils"]})
    await site.link(FIRST, "9")
    await site.edit(card, snils=ANNA["snils"])
    with pytest.raises(Refused, match=NOT_CONFIRMED):
        await site.agree(session(holder(ANNA)), FIRST)
    assert await site.accounts() == ["9"]


@pytest.mark.parametrize(
    "card",
    [
        pytest.param({"snils": None}, id="namesake without a SNILS"),
        pytest.param({"birth_date": "1960-03-03"}, id="mother with the citizen's SNILS"),
        pytest.param({"birth_date": "2012-03-03"}, id="daughter with the citizen's SNILS"),
        pytest.param({"birth_date": None, "snils": None}, id="no birth date or SNILS"),
        pytest.param({"first_name": "Ана", "snils": None}, id="misspelled name"),
        pytest.param({"snils": VERA["snils"]}, id="relative's SNILS"),
    ],
)
async def test_unlisted_link_with_a_weaker_match_can_only_be_withdrawn(site, card):
    await site.register(FIRST, ANNA | card)
    await site.link(FIRST)
    await site.sends(FIRST, "foreign")
    patient = links.patient_index(site.env.context.cipher, FIRST)
    (record,) = await site.env.database.read(lambda tx: pairs.ids_of_patient(tx, patient, ["result"]))
    unlisted = session(holder(ANNA))
    for visit, at in ((session(holder(ANNA, SECOND, verified=True)), 1), (unlisted, 0)):
        assert (await site.states(visit))[at] == "unmatched"
        assert (await site.pages.export(visit))["policies"] == []
        assert (await site.pages.policy_history(visit, at, "ru")).flowed == []
        assert (await site.pages.consent_record(visit, at))[0].number != FIRST
        with pytest.raises(Refused, match="MM-REPORT-RECORD"):
            await site.pages.reportable(visit, at, record, Topic.ERROR)
    await site.pages.withdraw(unlisted, 0)
    assert await site.accounts() == []
    assert FIRST not in str(await site.pages.export(unlisted))


async def test_online_link_is_compared_with_the_card_once_its_number_is_not_listed(site):
    card = await site.register(FIRST, ANNA | {"snils": None})
    listed = session(holder(ANNA, FIRST, verified=True))
    corrected = session(holder(ANNA, SECOND, verified=True))
    await site.agree(listed)
    await site.sends(FIRST, "disputed")
    assert "disputed" in str(await site.pages.export(listed))
    assert "disputed" not in str(await site.pages.export(corrected))
    await site.edit(card, snils=ANNA["snils"])
    assert "disputed" in str(await site.pages.export(corrected))


@pytest.mark.parametrize("is_paper", [False, True])
async def test_card_without_a_snils_is_shown_if_esia_itself_lists_no_policy(site, is_paper):
    await site.register(FIRST, ANNA | {"snils": None})
    await (site.link(FIRST) if is_paper else site.agree(session(holder(ANNA, FIRST, verified=True))))
    await site.sends(FIRST, "own")
    direct = session(holder(ANNA, gateway=False))
    assert [(choice.obstacle, choice.verified) for choice in await site.pages.choices(direct)] == [
        ("", False)
    ]
    assert "own" in str(await site.pages.export(direct))
    for other in (holder(ANNA), holder(ANNA, SECOND, gateway=False), holder(ZOYA, gateway=False)):
        assert "own" not in str(await site.pages.export(session(other)))


async def test_paper_whose_card_is_not_read_yet_can_be_withdrawn(site):
    await site.link(FIRST)
    visit = session(holder(ANNA))
    assert await site.states(visit) == ["unmatched", "free"]
    await site.pages.withdraw(visit, 0)
    assert await site.accounts() == []


async def test_number_from_an_unlisted_paper_is_not_verified(site):
    card = await site.register(FIRST, ANNA)
    await site.link(FIRST)
    visit = session(holder(ANNA, SECOND, verified=True))
    assert [choice.verified for choice in await site.pages.choices(visit)] == [True, False]
    for person in (ZOYA, ANNA | {"snils": None}):
        await site.edit(card, **person)
        for state in ("quarantined", "ambiguous"):
            await site.release("policy", state)
    with pytest.raises(Refused, match=NOT_CONFIRMED):
        await site.agree(visit, at=1)


@pytest.mark.parametrize(
    ("old_snils", "states"), [(ANNA["snils"], ["linked"]), (None, ["unmatched", "free"])]
)
async def test_replacement_of_a_closed_policy_can_be_typed(site, old_snils, states):
    card = await site.register(FIRST, ANNA | {"snils": old_snils})
    await site.agree(session(holder(ANNA, FIRST, verified=True)))
    await site.sends(FIRST, "earlier")
    married = ANNA | {"last_name": "Новая"}
    await site.edit(card, status="closed")
    await site.register(SECOND, married)
    visit = session(holder(married))
    assert [choice.number for choice in await site.pages.choices(visit)] == [FIRST, ""]
    await site.agree(visit, SECOND, at=1)
    assert await site.sends(SECOND, "later")
    assert await site.states(visit) == states
    assert ("earlier" in str(await site.pages.export(visit))) == bool(old_snils)
