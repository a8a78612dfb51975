"""What Gosuslugi shows of a document after a deletion, a withdrawal or an erasure."""

import re
from contextlib import asynccontextmanager

import pytest
from msgspec.structs import replace

from medmost.config.system_files import with_channels
from medmost.dispatch import run
from medmost.domain.horizon import DAY_SECONDS
from medmost.domain.reads.read_purposes import READ
from medmost.domain.record import Observation, Side
from medmost.features.administration.erasure.schemas import ErasePerson
from medmost.features.administration.erasure.service import erase_person
from medmost.features.citizens.links.create import LinkRequest, open_link
from medmost.features.citizens.links.schemas import ConfirmLink, ListLinks, RevokeLink
from medmost.features.daily_work.tasks.schemas import ListTasks, ShowLetter, WriteLetter
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.records.pairs.schemas import ReleasePair, ShowCard
from medmost.features.records.reviews.schemas import DecideReview, ListReviews
from medmost.operations.effects import Damage, as_channels_do
from medmost.store.channels import documents
from medmost.store.records import pairs
from medmost.store.records.reads import rechecks
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.pairs import replan
from medmost.sync.rereads.due_pairs import recheck_next_batch
from medmost.sync.rereads.patient_links import read_pending_records
from medmost.upgrades import document_people
from support.documents import clinic as remd
from support.fakes.fer_hub import BORIS
from support.fakes.remd import Register
from support.memory.app import ManualClock, mappings
from support.memory.citizen import citizen_pages, operator_app, session_of

pytestmark = pytest.mark.slow
CANCELED = "Исследование отменено".encode()


class Site:
    def __init__(self, env, register, folder):
        self.env, self.register, self.folder = env, register, folder
        self.app = operator_app(env, folder)
        self.app.systems = {side: poller.system for side, poller in env.engine.pollers.items()}
        self.ref = env.emias.put("result", remd.record("result"))

    async def wait(self, seconds=1):
        env = self.env
        env.context.clock.at += seconds
        await env.engine.poll_once()
        requested = set()
        while await read_pending_records(env.context, env.database, env.engine.pollers, requested):
            pass
        await remd.deliver(env)

    async def sign(self, error=""):
        await self.wait()
        await remd.sign_all(self.env, self.folder)
        await self.register.work(error)
        await self.wait()

    async def pair(self):
        return min(await self.env.database.read(lambda tx: pairs.latest_ids(tx, "result", 5)))

    async def tasks(self):
        return [cause for task in await run(self.app, ListTasks()) for cause in task.causes]

    async def letter(self):
        (task,) = await run(self.app, ListTasks())
        await run(self.app, WriteLetter(task.id, "gosuslugi"))
        (group,) = await run(self.app, ShowLetter(task.id, "gosuslugi", "en"))
        return group.remark

    async def warnings(self):
        pages, anna = citizen_pages(self.env), session_of(self.env, remd.ANNA)
        (copies,) = await pages.misleading(anna, await pages.choices(anna))
        return [copy.number for copy in copies.wrong]

    async def findings(self):
        app = self.app
        report = await audit(app.context, app.database, app.systems, ["result"], lambda *_: None, pauses=(0,))
        return [finding.what for finding in report.findings if finding.what != "document_erased"]

    def versions(self):
        """Return the numbers of the registered versions, with one list for each set."""
        sets = {}
        for file in self.register.registered.values():
            id_, number = re.search(rb'<id [^>]*\.51" extension="(\d+)-(\d+)"', file).groups()
            sets.setdefault(id_, []).append(int(number))
        return list(sets.values())

    async def served(self):
        return [bool(await self.register.file(uid)) for uid in self.register.registered]

    async def erase(self):
        await erase_person(self.app, ErasePerson(remd.ANNA))

    async def link(self, *, waits=True):
        request = LinkRequest(
            account="1000000001",
            policy_number=remd.ANNA,
            consent={"text": "бланк № 2"},
            consent_hash="",
        )
        await self.env.database.write(lambda tx: open_link(tx, self.env.context, request))
        if waits:
            await self.wait()


@asynccontextmanager
async def registered(folder):
    register = Register()
    async with remd.clinic(folder, clock=ManualClock(), remd=register.at(folder)) as env:
        register.connect(env)
        site = Site(env, register, folder)
        await site.sign()
        yield site


@pytest.fixture
async def site(tmp_path):
    async with registered(tmp_path) as site:
        yield site


async def test_deleted_result_gets_a_canceling_version_and_can_be_issued_again(site):
    (number,) = (await run(site.app, ShowCard(await site.pair()))).remd_numbers
    site.env.emias.remove("result", site.ref)
    await site.wait()
    assert (await site.tasks(), await site.warnings(), await site.served()) == ([], [number], [False])

    await site.sign()
    assert (await site.tasks(), await site.warnings(), await site.served()) == ([], [], [False, True])
    assert [CANCELED in file for file in site.register.latest().values()] == [True]
    assert await site.findings() == []

    site.env.emias.put("result", remd.record("result"), site.ref)
    await site.wait()
    assert (await site.served())[1] is False
    await site.sign()
    assert (site.versions(), (await site.served())[2]) == ([[1, 2, 3]], True)
    assert [CANCELED in file for file in site.register.latest().values()] == [False]


@pytest.mark.parametrize("event", ["deleted", "canceled"])
async def test_canceling_version_that_is_unsigned_after_a_day_gets_a_letter_until_it_is_signed(site, event):
    if event == "deleted":
        site.env.emias.remove("result", site.ref)
    else:
        site.env.emias.edit("result", site.ref, status="CANCELLED")
    await site.wait()
    await site.wait(DAY_SECONDS - 4000)
    assert await site.tasks() == []
    await site.wait(4000)
    assert "not_withdrawn" in await site.tasks()
    await site.sign()
    assert (await site.tasks(), site.versions()) == ([], [[1, 2]])


async def test_rejected_canceling_version_is_a_rejection_for_a_day_and_then_a_letter(site):
    site.env.emias.remove("result", site.ref)
    await site.sign("PERSON_POST_IN_FRMR_MISMATCH")
    assert await site.tasks() == ["refused"]
    await site.wait(DAY_SECONDS)
    assert await site.tasks() == ["not_withdrawn"]


async def test_value_that_a_report_has_taken_over_is_not_canceled(site):
    env = site.env
    gone = Observation(side=Side.EMIAS, kind="result", ref=site.ref, version=9, doc=None, superseded=True)
    records = [env.context.map_observation(gone)]
    await env.database.write(lambda tx: ingest_mapped(tx, env.context, records, purpose=READ))
    await site.wait()
    assert (await remd.waiting(env), await site.tasks()) == ([], ["not_withdrawn"])


async def test_document_of_an_earlier_release_gets_its_header_from_the_deleted_record(site):
    def remove_headers(tx):
        for document in documents.page(tx, site.env.context.cipher, 0, 10):
            contents = replace(document.contents, header=None)
            documents.save(tx, site.env.context.cipher, replace(document, contents=contents))

    await site.env.database.write(remove_headers)
    site.env.emias.remove("result", site.ref)
    await site.sign()
    assert (site.versions(), await site.tasks()) == ([[1, 2]], [])


@pytest.mark.parametrize("change", [{"confidentialityCode": "NOPAT"}, {"policyNumber": BORIS}, None])
async def test_canceling_version_opens_no_later_task(site, change):
    site.env.emias.edit("result", site.ref, status="CANCELLED")
    await site.sign()
    if change is None:
        site.env.emias.remove("result", site.ref)
    else:
        site.env.emias.edit("result", site.ref, **change)
    await site.sign()
    assert (site.versions(), await site.tasks(), await site.warnings()) == ([[1, 2]], [], [])
    assert await site.findings() == []


async def test_upgrade_ends_the_letter_about_a_canceled_and_then_deleted_result(site, monkeypatch):
    pair = await site.pair()
    site.env.emias.edit("result", site.ref, status="CANCELLED")
    await site.sign()
    with monkeypatch.context() as patch:  # release 0.12.0 has tried to delete the canceling version
        for module in ("domain.retractions", "domain.visibility", "sync.pairs.registered_documents"):
            patch.setattr(f"medmost.{module}.is_ended_document", lambda *_: False)
        patch.setattr("medmost.sync.pairs.planning.plan_ending", lambda _, __, writes: writes)
        site.env.emias.remove("result", site.ref)
        await site.wait()
        assert await site.tasks() == ["not_withdrawn"]
    await site.env.database.write(lambda tx: rechecks.add(tx, pair, 0))
    await site.env.database.write(lambda tx: recheck_next_batch(tx, site.env.context))
    assert await site.tasks() == []
    await site.wait()
    assert (await site.tasks(), await remd.waiting(site.env)) == ([], [])


async def test_withdrawn_document_is_registered_again_when_its_result_returns(site):
    site.env.emias.edit("result", site.ref, confidentialityCode="NOPAT")
    await site.wait()
    await run(site.app, ReleasePair(pair=await site.pair(), withdrawn=True))
    assert await site.env.database.read(documents.count) == {"withdrawn": 1}
    site.env.emias.put("result", remd.record("result"), site.ref)
    await site.sign()
    assert (site.versions(), await site.served(), await site.tasks()) == ([[1, 2]], [False, True], [])
    site.env.emias.edit("result", site.ref, confidentialityCode="NOPAT")
    await site.wait()
    assert (await site.letter()).count("REMD number") == 1


async def test_citizen_is_warned_while_a_doubted_correction_outdates_a_document(site):
    footer = "Результат теста на ВИЧ сообщает врач."
    original = site.env.emias.doc("result", site.ref).get("conclusion") or ""
    site.env.emias.edit("result", site.ref, conclusion=f"{original}\n{footer}")
    await site.wait()
    assert await site.warnings() == []
    site.env.emias.edit("result", site.ref, conclusion=f"Анемия. {footer}")
    await site.wait()
    assert len(await site.warnings()) == 1
    (record,) = (await run(site.app, ListReviews())).records
    await run(site.app, DecideReview([record.version], "withhold"))
    assert await site.warnings() == []


async def test_waiting_document_keeps_its_age(site):
    site.env.emias.edit("result", site.ref, conclusion="Исправлено")
    await site.wait()
    since = site.env.context.clock.now()
    await site.wait(4000)
    await remd.restart(site.env, site.folder, remd=site.register.at(site.folder))
    card = await run(site.app, ShowCard(await site.pair()))
    assert (card.outdated.since, [delivery.since for delivery in card.deliveries]) == (since, [since])


@pytest.mark.parametrize("is_released", [False, True])
async def test_new_link_continues_the_set_of_an_erased_document(site, monkeypatch, is_released):
    if is_released:  # release 0.12.0 has retained only the IDs and versions
        monkeypatch.setattr("medmost.sync.engine.erasure.retain_set", lambda *_, **__: None)
    await site.erase()
    await site.link()
    await site.sign()
    assert (site.versions(), await site.served(), await site.tasks()) == ([[1, 2]], [False, True], [])
    assert not re.search("исправлен|дополнен", list(site.register.registered.values())[1].decode())
    site.env.emias.edit("result", site.ref, confidentialityCode="NOPAT")
    await site.wait()
    assert (await site.letter()).count("REMD number") == (1 if is_released else 2)


async def test_new_link_of_an_erased_patient_is_confirmed_with_its_card(site, monkeypatch):
    await site.erase()
    pages, anna = citizen_pages(site.env), session_of(site.env, remd.ANNA, "1000000001")
    monkeypatch.setattr(site.env.engine, "running", True)
    await pages.accept_consent(anna, 0, pages.document("ru").sha256, "ru")
    assert await site.env.database.read(lambda tx: pairs.latest_ids(tx, "policy", 5))


@pytest.mark.parametrize("is_card_read", [True, False])
async def test_next_version_waits_an_hour_for_the_card_of_a_new_link(site, is_card_read):
    await site.erase()
    await site.link(waits=False)
    await site.env.engine.pollers[Side.EMIAS].read_records([("result", site.ref)])
    for seconds, tasks in [(0, []), *([] if is_card_read else [(3500, []), (200, ["refused"])])]:
        site.env.context.clock.at += seconds
        while await site.env.engine.deliverers[Side.GOSUSLUGI]._run_once():
            pass
        assert await site.tasks() == tasks
    if is_card_read:
        await site.wait(31)
        await site.sign()
        assert (site.versions(), await site.tasks()) == ([[1, 2]], [])


@pytest.mark.parametrize("is_before", [False, True])
async def test_record_that_has_moved_to_another_patient_leaves_the_set(site, is_before):
    (number,) = (await run(site.app, ShowCard(await site.pair()))).remd_numbers
    if not is_before:
        await site.erase()
    site.env.emias.edit("result", site.ref, policyNumber=BORIS)
    await site.wait()
    if is_before:
        await site.erase()
    await site.link()
    assert (await remd.waiting(site.env), await site.warnings()) == ([], [number])
    assert number in await site.letter()


async def test_another_person_with_the_number_starts_a_new_set(site):
    await site.erase()
    site.env.gosuslugi.remove("policy", *site.env.gosuslugi.refs("policy"))
    (card,) = site.env.emias.refs("policy")
    site.env.emias.edit("policy", card, snils="200-300-401 49", birthDate="1991-02-03")
    await site.link()
    (policy,) = await site.env.database.read(lambda tx: pairs.latest_ids(tx, "policy", 1))
    await run(site.app, ReleasePair(pair=policy))
    for link in await run(site.app, ListLinks(state="suspended")):
        await run(site.app, ConfirmLink(link.id))
    await site.wait()
    assert (await site.tasks(), await remd.waiting(site.env)) == (["identity"], [])
    await run(site.app, ReleasePair(pair=await site.pair()))
    await site.sign()
    assert (site.versions(), await site.tasks()) == ([[1], [1]], ["not_withdrawn"])
    assert await site.warnings() == []  # the old document is the erased person's


async def correct_card(site, **values):
    """Change the card in both systems, and accept it as an operator and a consent officer would."""
    site.env.emias.edit("policy", *site.env.emias.refs("policy"), **values)
    await site.wait()
    (policy,) = await site.env.database.read(lambda tx: pairs.latest_ids(tx, "policy", 1))
    if "identity" in await site.tasks():
        await run(site.app, ReleasePair(pair=policy, same_person=True))
    for link in await run(site.app, ListLinks(state="suspended")):
        await run(site.app, ConfirmLink(link.id))
    await site.wait()


async def test_document_under_another_snils_is_withdrawn_and_registered_anew(site):
    await correct_card(site, snils="200-300-401 49")
    assert (await site.tasks(), await site.served()) == (["not_withdrawn"], [False])
    await site.sign()
    assert (site.versions(), await site.served()) == ([[1], [1]], [False, True])
    assert (await site.letter()).count("REMD number") == 1


async def test_record_that_leaves_its_set_belongs_to_its_patient_before_any_read(site, monkeypatch):
    owners = []
    leave_set = replan.leave_set

    def leave_and_record(work, row):
        patient = row.patient_index
        successor = leave_set(work, row)
        owners.append((row.patient_index == patient, successor.patient_index == patient))
        return successor

    monkeypatch.setattr(replan, "leave_set", leave_and_record)
    await correct_card(site, snils="200-300-401 49")
    assert owners == [(True, True)]


async def test_consent_that_is_withdrawn_before_a_corrected_snils_is_reviewed(site):
    site.env.emias.edit("policy", *site.env.emias.refs("policy"), snils="200-300-401 49")
    await site.wait()
    (link,) = await run(site.app, ListLinks(state="suspended"))
    assert "not_withdrawn" not in await site.tasks()
    await run(site.app, RevokeLink(link.id))
    await site.wait()
    assert "not_withdrawn" in await site.tasks()


@pytest.mark.parametrize("is_upgrade", [False, True])
@pytest.mark.parametrize(
    ("values", "tasks"),
    [({}, ["not_withdrawn"]), ({"firstName": "Алла", "birthDate": "1951-02-03"}, ["quarantined"])],
    ids=["corrected", "another person"],
)
async def test_snils_that_is_corrected_after_a_withdrawal_of_consent(
    site, monkeypatch, values, tasks, is_upgrade
):
    (link,) = await run(site.app, ListLinks())
    await run(site.app, RevokeLink(link.id))
    with monkeypatch.context() as patch:
        if is_upgrade:
            patch.setattr("medmost.sync.commit.request_comparison", lambda *_: [])
        site.env.emias.edit("policy", *site.env.emias.refs("policy"), snils="200-300-401 49", **values)
        await site.wait()
    if is_upgrade:
        assert "not_withdrawn" not in await site.tasks()
        await site.env.database.write(lambda tx: document_people.convert(tx, site.env.context, 0))
        await site.wait()
    assert await site.tasks() == tasks
    assert await remd.waiting(site.env) == []


@pytest.mark.parametrize(
    ("values", "versions"),
    [
        ({"birthDate": "1991-02-03"}, [1, 2]),
        ({"firstName": "Алла"}, [1, 2]),
        ({"firstName": "АЛЕНА"}, [1]),
        ({"lastName": "Замужняя"}, [1]),
        ({"snils": None}, [1]),
    ],
)
async def test_corrected_card_asks_for_a_version_while_the_old_file_is_served(site, values, versions):
    await correct_card(site, **values)
    assert await site.served() == [True]
    await site.sign()
    await site.sign()
    assert (site.versions(), await remd.waiting(site.env)) == ([versions], [])


async def test_upgrade_holds_a_document_under_another_snils_before_a_doctor_is_asked(site, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr("medmost.sync.identity.link_review.request_comparison", lambda *_: [])
        await correct_card(site, snils="200-300-401 49")
    assert (await site.tasks(), await site.served()) == ([], [True])
    await site.env.database.write(lambda tx: document_people.convert(tx, site.env.context, 0))
    await site.wait()
    assert (await site.tasks(), await site.served(), await remd.waiting(site.env)) == (
        ["other_snils"],
        [False],
        [],
    )
    await run(site.app, ReleasePair(pair=await site.pair(), check_only=True))
    await site.sign()
    assert (site.versions(), await site.tasks()) == ([[1], [1]], ["not_withdrawn"])


def test_effect_says_what_the_channel_does_instead_of_a_deletion():
    routed = with_channels(mappings(), {"result": "remd", "visit": "fer"})
    parts = [Damage("delete", side, kind) for side in Side for kind in ("result", "visit", "request")]
    harms = {(part.system, part.kind): part.does for part in as_channels_do(routed, parts)}
    assert {key: does for key, does in harms.items() if does != "delete"} == {
        ("gosuslugi", "result"): "retract",
        ("gosuslugi", "visit"): "cancel",
    }
