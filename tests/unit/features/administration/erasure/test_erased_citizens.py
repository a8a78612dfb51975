"""An erasure removes contents, but no protection, and the citizen's appointments stay true."""

import shutil
from contextlib import AsyncExitStack
from datetime import datetime

import pytest

from medmost.domain.appointments import answers
from medmost.domain.appointments.table import UnlinkedBookings
from medmost.domain.patients.identity import person_of
from medmost.domain.record import BOTH
from medmost.features.administration.erasure import service
from medmost.features.administration.erasure.schemas import ErasePerson, ListErasures
from medmost.features.administration.erasure.service import (
    AlreadyErased,
    erase_person,
    erasure_effect,
    list_erasures,
)
from medmost.features.citizens.citizen.reports_service import decide_report
from medmost.features.citizens.citizen.schemas import DecideReport
from medmost.features.daily_work.tasks.letters import _registry_entries
from medmost.features.daily_work.tasks.schemas import ListTasks
from medmost.features.daily_work.tasks.service import list_tasks
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.records.pairs.release_service import release_pair
from medmost.features.records.pairs.schemas import ReleasePair
from medmost.store import erasure
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.channels.citizen_reports import Topic
from medmost.store.records.consents import links
from medmost.store.records.indexes import clinics
from medmost.store.recovery_files import RecoveryFiles
from medmost.sync.engine.recovery import check_for_rollback
from medmost.sync.rereads.patient_links import close_link
from support.documents import clinic as remd
from support.fakes import fer_hub
from support.fakes.remd import Register
from support.memory.app import ManualClock, mappings, memory_env
from support.memory.citizen import citizen_pages, operator_app, session_of
from support.memory.clinic import ANNA, FIRST, SECOND, THIRD, ZOYA, Clinic
from support.memory.patients import VISIT_YEAR, records, release_stops, result, results, visit
from support.privacy.search import stored_texts

pytestmark = pytest.mark.slow

G, E = BOTH
VISIT_DAY = datetime.fromisoformat(f"{VISIT_YEAR}-03-15T00:00:00+03:00").timestamp()
COMMENT = "Болит колено"
DOCTOR = mappings()["visit"].read(E, visit(E, FIRST, 9)).fields
SECRETS = (
    *(FIRST, ANNA["last_name"], ANNA["snils"], ANNA["birth_date"], COMMENT, "Чужой анализ"),
    *(DOCTOR["doctor_snils"], DOCTOR["starts_at"][:10]),
)


class Site:
    """A medmost with Anna's linked policy, which a test can erase in several ways."""

    def __init__(self, folder, stack):
        self.folder = folder
        self.stack = stack
        self.clock = ManualClock()

    async def open(self, **options):
        opened = memory_env(
            self.folder,
            clock=self.clock,
            patient_keys=True,
            unlinked_bookings=UnlinkedBookings.FORWARD,
            **options,
        )
        self.env = await self.stack.enter_async_context(opened)
        await check_for_rollback(self.env.context, self.env.database, RecoveryFiles(self.folder / "state.db"))
        self.clinic = Clinic(self.env, self.clock)
        self.app = operator_app(self.env, self.folder)

    async def erase(self, how="linked"):
        env = self.env
        if how == "withdrawn":
            await env.database.write(lambda tx: close_link(tx, env.context, 1, "citizen"))
        if how == "restored":
            await env.database.backup(self.folder / "copy.db")
        if how == "by release 0.11.0":  # it kept only the IDs
            await env.database.write(self._keep_only_ids)
        else:
            await erase_person(self.app, ErasePerson(FIRST, actor="officer"))
        if how == "restored":
            await self.stack.aclose()
            shutil.copy(self.folder / "copy.db", self.folder / "state.db")
            cards = self.clinic.cards
            await self.open(systems=env.systems)
            self.clinic.cards = cards
            await self.wait()
            await release_stops(self.env)

    def _keep_only_ids(self, tx):
        cipher = self.env.context.cipher
        erasure.erase(tx, cipher, [links.patient_index(cipher, FIRST)], name="1", at=1.0, by="officer")
        tx.execute("DELETE FROM pending_read")

    async def wait(self):
        await self.clinic.wait_minutes(3)

    async def book(self, side, hour=9):
        self.env.systems[side].put("visit", visit(side, FIRST, hour, comment=COMMENT))
        await self.wait()

    def change(self, side, hour=9, status="booked", number=FIRST):
        system = self.env.systems[side]
        ref = system.refs("visit")[0]
        if status == "deleted":
            system.remove("visit", ref)
        else:
            system.put("visit", visit(side, number, hour, status, comment=COMMENT), ref)

    def visits(self, side):
        return [(int(item["starts_at"][11:13]), item["status"]) for item in records(self.env, side, "visit")]

    async def secrets(self):
        # The compression dictionaries consist of the mappings' examples, which these tests also use.
        texts = [item for item in await stored_texts(self.env) if item[0] != "body_dictionary"]
        return {(table, secret) for table, text in texts for secret in SECRETS if secret in text}

    async def rows(self, query):
        return await self.env.database.read(lambda tx: [tuple(row) for row in tx.execute(query)])

    async def disown(self, *, confirmed=True, number=FIRST):
        """Report a new result as another person's, and return the clinic's ID of it."""
        ref = self.env.emias.put("result", result(number, "foreign", title="Чужой анализ"))
        await self.wait()
        pages, session = citizen_pages(self.env), session_of(self.env, number)
        (record,) = (await pages.policy_history(session, 0, "ru")).flowed
        self.report = await pages.report(session, 0, record.id, Topic.NOT_MINE, COMMENT)
        if confirmed:
            await decide_report(self.app, DecideReport(self.report, True, "Проверено", actor="olga"))
        return ref


@pytest.fixture
async def site(request, tmp_path):
    database = None
    if getattr(request, "param", "") == "postgresql":
        database = await PostgresqlDatabase(request.getfixturevalue("fresh_postgresql")()).open()
    async with AsyncExitStack() as stack:
        site = Site(tmp_path, stack)
        await site.open(database=database)
        site.card = await site.clinic.register(FIRST, ANNA)
        await site.env.link(FIRST)
        yield site


CHANGES = {
    "citizen cancels": ((G, 9, "cancelled"), [(9, "cancelled")], [(9, "cancelled")]),
    "citizen moves": ((G, 11), [(11, "rejected")], [(9, "booked")]),
    "clinic cancels": ((E, 9, "cancelled"), [(9, "cancelled")], [(9, "cancelled")]),
    "clinic moves": ((E, 11), [(9, "rejected")], [(11, "booked")]),
    "citizen edits": ((G, 9), [(9, "booked")], [(9, "booked")]),
    "clinic edits": ((E, 9), [(9, "booked")], [(9, "booked")]),
    "citizen deletes": ((G, 9, "deleted"), [], [(9, "cancelled")]),
    "clinic deletes": ((E, 9, "deleted"), [(9, "cancelled")], []),
}
ERASURES = ("linked", "withdrawn", "restored", "by release 0.11.0")


@pytest.mark.parametrize(
    ("how", "change"),
    [(how, name) for how in ERASURES for name in CHANGES if not ("0.11" in how and "deletes" in name)],
)
async def test_change_of_an_earlier_visit_is_answered_without_values(site, how, change):
    edit, at_portal, at_clinic = CHANGES[change]
    await site.book(G if how == "linked" else E)
    await site.erase(how)
    site.change(*edit)
    await site.wait()
    assert (site.visits(G), site.visits(E), await site.secrets()) == (at_portal, at_clinic, set())

    await site.env.link(FIRST)
    await site.wait()
    assert site.visits(E) == at_clinic
    assert [item for item in site.visits(G) if item[1] == "booked"] == [
        item for item in at_clinic if item[1] == "booked"
    ]


@pytest.mark.parametrize("change", ["citizen cancels", "clinic cancels", "clinic moves", "clinic edits"])
@pytest.mark.parametrize("how", ["renumbered first", "linked", "restored"])
async def test_visit_under_the_patients_new_number_is_still_theirs(site, how, change):
    (side, *edit), at_portal, at_clinic = CHANGES[change]
    await site.book(G)
    if how == "renumbered first":  # without a link, the booking keeps the old number
        await site.env.database.write(lambda tx: close_link(tx, site.env.context, 1, "citizen"))
    else:
        await site.erase(how)
    await site.clinic.edit(site.card, policy_number=THIRD)
    site.change(E, number=THIRD)
    await site.wait()
    if how == "renumbered first":
        await site.erase()
    site.change(side, *edit, number=THIRD if side is E else FIRST)
    await site.wait()
    assert (site.visits(G), site.visits(E), await site.secrets()) == (at_portal, at_clinic, set())
    with pytest.raises(AlreadyErased):
        await erase_person(site.app, ErasePerson(THIRD))


@pytest.mark.parametrize("owner", ["linked", "erased", "holder of the patient's other number"])
async def test_visit_of_another_patient_is_withdrawn(site, owner):
    await site.book(E)
    if "other number" in owner:
        await site.clinic.register(SECOND, ANNA)
    await site.erase()
    if "other number" in owner:
        await site.env.link(SECOND)
    await site.clinic.register(SECOND, ZOYA)
    if owner == "linked":
        await site.env.link(SECOND)
    elif owner == "erased":
        await erase_person(site.app, ErasePerson(SECOND))
    site.change(E, number=SECOND)
    await site.wait()
    assert FIRST not in [item["policy_number"] for item in records(site.env, G, "visit")]


@pytest.mark.parametrize("site", ["sqlite", "postgresql"], indirect=True)
async def test_no_table_has_a_value_after_the_citizen_books_moves_and_cancels(site):
    env = site.env
    await site.disown()
    await site.book(E)
    assert {secret for _, secret in await site.secrets()} == set(SECRETS)
    await site.erase()
    assert await site.secrets() == set()

    await site.book(G, 14)
    assert records(env, G, "visit")[1]["cancel_reason"] == answers.NOT_LINKED.ru
    write = env.gosuslugi.write
    env.gosuslugi.write = time_out
    site.change(G, 11)
    await site.wait()
    assert await site.secrets() == set(), "a write that waits has no values either"
    site.change(G, 11, "cancelled")
    env.gosuslugi.write = write
    await site.wait()
    assert (site.visits(G), site.visits(E)) == ([(11, "cancelled"), (14, "rejected")], [(9, "cancelled")])
    assert await site.secrets() == set()

    site.clock.at += 2 * 3600
    await site.wait()
    for table in ("pair", "alias", "number_assignment", "former_key", "pruned_ref", "pending_read"):
        assert await site.rows(f"SELECT * FROM {table}") == []  # noqa: S608  # names of tables


async def time_out(*_):
    raise TimeoutError


@pytest.mark.parametrize("how", ERASURES)
async def test_new_booking_is_declined_unless_the_clinic_has_it(site, how):
    await site.erase(how)
    await site.book(E, 9)
    await site.book(G, 9)
    await site.book(G, 14)
    assert (site.visits(G), site.visits(E)) == ([(9, "booked"), (14, "rejected")], [(9, "booked")])


async def test_old_booking_is_left_alone_if_its_visit_is_unknown(site):
    await site.book(G)
    await site.erase("by release 0.11.0")
    await site.env.database.write(lambda tx: tx.execute("DELETE FROM erased_record"))  # a still older release
    site.change(G)
    await site.wait()
    assert site.visits(G) == [(9, "booked")]


async def test_visit_is_forgotten_after_its_day_and_paired_again_by_a_new_link(site):
    await site.book(E)
    await site.erase()
    site.clock.at = VISIT_DAY
    await site.wait()
    assert await site.rows("SELECT kind FROM pair") == [("visit",)]
    site.clock.at += 2 * 86400
    await site.wait()
    site.change(E, 9, "fulfilled")
    await site.wait()
    assert await site.rows("SELECT kind FROM pair") == []
    await site.env.link(FIRST)
    await site.wait()
    assert site.visits(G) == [(9, "fulfilled")]


async def test_cancellation_is_not_repeated_if_the_clinic_reopens_the_visit(site):
    await site.book(E)
    await site.erase()
    site.change(G, 9, "cancelled")
    await site.wait()
    site.clock.at += 2 * 3600
    await site.wait()
    site.change(E, 9)
    await site.wait()
    assert site.visits(E) == [(9, "booked")]


async def test_waiting_cancellation_outlasts_the_erasure(site):
    await site.book(E)
    site.change(G, 9, "cancelled")
    await site.env.engine.poll_once()
    await site.erase()
    await site.wait()
    assert site.visits(E) == [(9, "cancelled")]


async def test_visit_that_the_patient_has_disputed_is_withdrawn_but_not_canceled(site):
    await site.book(E)
    pages, session = citizen_pages(site.env), session_of(site.env, FIRST)
    (record,) = (await pages.policy_history(session, 0, "ru")).flowed
    await pages.report(session, 0, record.id, Topic.NOT_MINE, COMMENT)
    await site.erase()
    await site.wait()
    assert (site.visits(G), site.visits(E)) == ([], [(9, "booked")])


async def test_later_withdrawal_keeps_its_records(site):
    await site.erase()
    await site.env.link(FIRST)
    await site.book(E)
    (link,) = await site.rows("SELECT id FROM link")
    await site.env.database.write(lambda tx: close_link(tx, site.env.context, *link, "citizen"))
    site.change(G, 11)
    await site.wait()
    assert site.visits(G) == [(9, "booked")]


@pytest.mark.parametrize("how", ERASURES[:3])
@pytest.mark.parametrize("cause", ["disowned", "disputed", "deleted", "corrected"])
async def test_waiting_removal_is_still_sent(site, how, cause):
    env = site.env
    delete, write = env.gosuslugi.delete, env.gosuslugi.write
    if cause in ("disowned", "disputed"):
        env.gosuslugi.delete = time_out
        await site.disown(confirmed=cause == "disowned")
    else:
        assert await site.clinic.sends(FIRST, "own")
        ref = env.emias.put("result", result(FIRST, "foreign"))
        await site.wait()
        env.gosuslugi.delete = env.gosuslugi.write = time_out
        if cause == "deleted":
            env.emias.remove("result", ref)
        else:
            env.emias.put("result", result(FIRST, "foreign", conclusion="Исправлено"), ref)
    await site.wait()
    others = [item for item in results(env, G) if item[0] != "foreign"]
    await site.erase(how)
    assert await site.rows("SELECT patient_index FROM pair") == [(None,)]
    assert await site.rows("SELECT exposed FROM pair_cause") == [(1,)]
    env.gosuslugi.delete, env.gosuslugi.write = delete, write
    await site.clinic.wait_minutes(8)
    assert (results(env, G), await site.secrets()) == (others, set())


@pytest.mark.parametrize("how", ERASURES[:3])
@pytest.mark.parametrize("state", ["open", "confirmed"])
async def test_report_blocks_the_record_again_after_a_new_link(site, how, state):
    await site.disown(confirmed=state == "confirmed")
    await site.wait()
    await site.erase(how)
    await site.wait()
    await site.env.link(FIRST)
    assert await site.clinic.sends(FIRST, "own")
    assert results(site.env, G) == [("own", FIRST)]
    ((id_, restored),) = await site.rows("SELECT id, state FROM citizen_report")
    assert (restored, id_ > site.report) == (state, True)

    await decide_report(site.app, DecideReport(id_, False, "Всё же её", actor="olga"))
    await site.wait()
    assert site.clinic.has_sent("foreign")


@pytest.mark.parametrize(("holder", "state"), [(person_of(ANNA), "confirmed"), (None, "open")])
async def test_block_follows_the_patient_to_a_new_number(site, holder, state):
    ref = await site.disown()
    await site.erase()
    await site.clinic.edit(site.card, policy_number=THIRD)
    site.env.emias.put("result", result(THIRD, "foreign"), ref)
    await site.wait()
    await site.clinic.link(THIRD, holder=holder)
    assert await site.clinic.sends(THIRD, "own")
    assert not site.clinic.has_sent("foreign")
    assert await site.rows("SELECT state FROM citizen_report") == [(state,)]


@pytest.mark.parametrize("is_linked_first", [False, True])
async def test_block_does_not_follow_the_record_to_its_owner(site, is_linked_first):
    env = site.env
    await site.clinic.register(SECOND, ZOYA)
    await env.link(SECOND)
    ref = await site.disown()
    await site.wait()
    await site.erase()
    if is_linked_first:
        await env.link(FIRST)
    env.emias.put("result", result(SECOND, "foreign", title="Чужой анализ"), ref)
    await site.wait()
    await env.link(FIRST)
    await site.wait()
    assert results(env, G) == [("foreign", SECOND)]


async def test_confirmation_names_visits_and_wrong_copies_but_binds_only_the_patient(site):
    env = site.env

    async def effect():
        return await env.database.read(lambda tx: erasure_effect(tx, site.app, ErasePerson(FIRST)))

    before = await effect()
    env.gosuslugi.delete = time_out
    await site.disown()
    await site.book(E)
    after = await effect()
    visits, _, copies = (loss.text.en for loss in after.losses)
    (copy,) = env.gosuslugi.refs("result")
    assert (ANNA["last_name"] in after.summary.en, f"15.03.{VISIT_YEAR} 09:00" in visits) == (True, True)
    assert (f": {copy}." in copies, after.digest) == (True, before.digest)
    erased = await erase_person(site.app, ErasePerson(FIRST, seen=before.digest))
    assert erased.wrong_copies == [copy]
    with pytest.raises(AlreadyErased) as repeated:  # although the visit still has a pair
        await erase_person(site.app, ErasePerson(FIRST))
    assert (repeated.value.certificate, len(list((site.folder / "acts").iterdir()))) == (erased.id, 1)


async def test_certificates_are_listed_in_pages(site, monkeypatch):
    monkeypatch.setattr(service, "ERASURES_PER_PAGE", 1)
    await site.clinic.register(SECOND, ZOYA)
    ids = []
    for number in (FIRST, SECOND):
        site.clock.at += 86400
        ids.append((await erase_person(site.app, ErasePerson(number))).id)
    first = await list_erasures(site.app, ListErasures())
    second = await list_erasures(site.app, ListErasures(first.next))
    assert ([row.id for row in second.rows + first.rows], second.next) == (ids, None)


async def test_task_about_a_wrong_document_keeps_only_its_number_and_clinic(tmp_path):
    register = Register()
    clock = ManualClock()
    async with remd.clinic(tmp_path, remd=register.at(tmp_path), clock=clock) as env:
        app = operator_app(env, tmp_path)
        register.connect(env)
        ref = env.emias.put("result", remd.record("result"))
        await remd.deliver(env)
        await remd.sign_all(env, tmp_path)
        await register.work()
        await remd.deliver(env)
        env.emias.edit("result", ref, confidentialityCode="NOPAT")
        await remd.deliver(env)

        async def pairs():
            query = "SELECT id, patient_index FROM pair WHERE kind = 'result'"
            return await env.database.read(lambda tx: tx.execute(query).fetchall())

        async def task():
            ((pair, _),) = await pairs()
            letter = await env.database.read(lambda tx: _registry_entries(tx, app, pair, "en"))
            clinic = await env.database.read(lambda tx: clinics.of_pairs(tx, [pair])[pair])
            return [item.cause for item in await list_tasks(app, ListTasks())], letter, clinic

        before = await task()
        (number,) = (await erase_person(app, ErasePerson(remd.ANNA))).wrong_copies
        assert (before[0], f"REMD number: {number}," in before[1]) == (["not_withdrawn"], True)
        ((pair, patient),) = await pairs()
        clock.at += 7200
        await release_pair(app, ReleasePair(pair=pair, check_only=True))
        await remd.deliver(env)
        report = await audit(env.context, env.database, env.systems, ["result"], lambda *_: None, pauses=(0,))
        assert [item.what for item in report.findings if item.plan] == []
        assert (await task(), patient) == (before, None)

        await release_pair(app, ReleasePair(pair=pair, withdrawn=True))
        clock.at += 7200
        await remd.deliver(env)
        assert await pairs() == []


@pytest.mark.parametrize("change", ["cancel", "move", "delete", "none"])
async def test_hub_is_told_if_the_clinic_no_longer_expects_an_erased_citizen(tmp_path, change):
    line = fer_hub.FakeHubClient()
    async with fer_hub.booking_env(tmp_path, ManualClock(), line=line) as (env, hub):
        await hub.identify(fer_hub.ANNA)
        slots = await hub.free_times()
        booked = await hub.book(slots[0])
        await env.synchronize()
        await erase_person(operator_app(env, tmp_path), ErasePerson(fer_hub.ANNA))
        assert (await hub.cancel(booked.booking)).code != "SUCCESS"
        assert (await hub.book(slots[0])).code != "SUCCESS"
        (ref,) = env.emias.refs("visit")
        later = {"startTime": fer_hub.at(env.context.clock, 30), "endTime": fer_hub.at(env.context.clock, 31)}
        if change == "delete":
            env.emias.remove("visit", ref)
        else:
            env.emias.edit(
                "visit", ref, **{"cancel": {"status": "CANCELLED"}, "move": later, "none": {}}[change]
            )
        await env.synchronize()
        await env.synchronize()
        assert [report[:2] for report in line.notifications] == (
            [] if change == "none" else [(booked.booking, "cancelled")]
        )
        assert await env.states("visit") in ({}, {"no_consent": 1})
