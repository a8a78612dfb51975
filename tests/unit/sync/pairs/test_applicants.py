"""An applicant without a link is not ignored, and the clinic learns who has applied."""

from contextlib import AsyncExitStack
from datetime import UTC, datetime
from functools import partial

import pytest
from msgspec.structs import replace

from medmost.config.horizons import horizons_of
from medmost.config.settings import LegalSettings
from medmost.domain.horizon import DAY_SECONDS
from medmost.domain.record import Side
from medmost.domain.rollout.stages import Stage
from medmost.features.administration.erasure.schemas import ErasePerson
from medmost.features.administration.erasure.service import erase_person
from medmost.features.citizens.links.consent_terms import Terms
from medmost.features.daily_work.tasks.schemas import AcceptRecords, ListTasks
from medmost.features.daily_work.tasks.service import accept_records, list_tasks
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.reconciliation.audit.repair import repair
from medmost.features.rollout.stages.transitions import _store_stage
from medmost.features.setup.checks.consents import check_request_basis
from medmost.mapping.compiler import KindMapping
from medmost.mapping.later_fields import LATER_FIELDS
from medmost.store.controls import drift
from medmost.store.records import pairs
from medmost.store.records.reads import rechecks
from medmost.sync.commit import finish
from medmost.sync.engine.pruning import prune_batch
from medmost.sync.pairs.applicants import recheck_unlinked_requests
from medmost.sync.pairs.consents.stored_values import has_values
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from medmost.sync.rereads.patient_links import close_link
from support.memory.app import ManualClock, mappings, memory_env
from support.memory.citizen import operator_app
from support.memory.clinic import ANNA, FIRST, SECOND, ZOYA, Clinic
from support.memory.patients import document, result, stops
from support.memory.upgrades import run_step

pytestmark = pytest.mark.slow

BASIS = "art. 6"
ACCOUNT = 1000300001
RECEIVED, GRANTED, REFUSED = 2, 3, 4
UNLINKED = [("unlinked_request", 1)]


class Desk:
    """A medmost with Anna's policy, the portal's orders and the clinic's clerk."""

    def __init__(self, folder, stack):
        self.folder = folder
        self.stack = stack
        self.clock = ManualClock()
        self.env = None

    async def start(self, **options):
        systems = self.env and self.env.systems
        await self.stack.aclose()
        opened = memory_env(self.folder, clock=self.clock, systems=systems, patient_keys=True, **options)
        self.env = await self.stack.enter_async_context(opened)
        self.app = operator_app(self.env, self.folder)
        self.clinic = Clinic(self.env, self.clock)
        assert await check_mapping_versions(self.env.context, self.env.database, reads=True) == []
        await self.env.database.write(partial(recheck_unlinked_requests, context=self.env.context))
        if systems is None:
            await self.clinic.register(FIRST, ANNA)
        await self.wait()

    async def wait(self):
        for _ in range(2):
            self.clock.at += 61
            await self.env.engine.poll_once(["policy", "result", "request"])
            await self.env.engine.run_until_idle(0.0)

    def now(self):
        return datetime.fromtimestamp(int(self.clock.at), UTC)

    async def submit(self, status=RECEIVED, number=FIRST, owner=ACCOUNT):
        id_ = 100 + len(self.env.gosuslugi.refs("request"))
        row = {"id": id_, "statusId": status, "date": self.now().strftime("%Y-%m-%dT%H:%M:%S.000+0000")}
        attributes = [{"name": "policyNumber", "value": number}]
        order = {"id": id_, "ownerId": owner, "orderAttributes": attributes, "statuses": [row]}
        self.env.gosuslugi.put("request", {"order": order})
        await self.wait()

    async def save(self, **changes):
        self.env.emias.edit("request", self.env.emias.refs("request")[0], **changes)
        await self.wait()

    async def decide(self, status):
        history = self.requests()[0]["history"]
        row = {"id": f"r{len(history)}", "statusId": status, "at": self.now().isoformat()}
        await self.save(history=[*history, row], statusId=status, statusAt=row["at"], final=True)

    async def withdraw(self):
        await self.env.database.write(lambda tx: close_link(tx, self.env.context, 1, "citizen"))
        await self.wait()

    def requests(self):
        return [self.env.emias.doc("request", ref) for ref in self.env.emias.refs("request")]

    def shown(self):
        order = self.env.gosuslugi.doc("request", self.env.gosuslugi.refs("request")[0])["order"]
        return order["statuses"][-1]["statusId"]

    async def tasks(self):
        return [(task.cause, task.count) for task in await list_tasks(self.app, ListTasks())]

    async def dismiss(self, severity="minor"):
        (task,) = await list_tasks(self.app, ListTasks())
        assert task.severity == severity
        await accept_records(self.app, AcceptRecords([], "", task.id, count=task.count, actor="operator"))

    async def stores_values(self):
        def read(tx):
            ids = pairs.ids_in_states(tx, ["request"], [*pairs.OPEN, "closed"], 9)
            return any(has_values(row.pair) for row in self.env.context.load_pairs(tx, ids).values())

        return await self.env.database.read(read)

    async def findings(self):
        env = self.env
        report = await audit(env.context, env.database, env.systems, ["request"], lambda *_: None, pauses=[0])
        return report.findings


@pytest.fixture
async def desk(tmp_path):
    async with AsyncExitStack() as stack:
        yield Desk(tmp_path, stack)


async def test_open_requests_are_only_counted_until_there_is_a_basis(desk):
    await desk.start()
    for status in (RECEIVED, RECEIVED, GRANTED, 0):
        await desk.submit(status)
    assert (await desk.tasks(), desk.requests()) == ([("unlinked_request", 2)], [])
    assert not await desk.stores_values()
    await desk.dismiss()
    await desk.start()
    assert await desk.tasks() == []
    await desk.submit()
    assert await desk.tasks() == UNLINKED
    await desk.start(request_basis=BASIS)
    assert (await desk.tasks(), len(desk.requests())) == ([], 3)


async def test_link_ends_the_task(desk):
    await desk.start()
    await desk.submit()
    await desk.clinic.link(FIRST)
    await desk.wait()
    assert (await desk.tasks(), len(desk.requests())) == ([], 1)


async def test_channel_none_has_no_task_and_forwards_nothing(desk):
    await desk.start()
    await desk.submit()
    await desk.start(channels={"request": "none"}, request_basis=BASIS)
    assert (await desk.tasks(), desk.requests()) == ([], [])


@pytest.mark.parametrize(
    ("basis", "channel", "warns"), [("", "smev3", True), (BASIS, "exchange", False), ("", "none", False)]
)
def test_check_warns_without_a_basis(basis, channel, warns):
    kind = replace(mappings()["request"].kind, channel=channel)
    terms = Terms(kinds=(kind,), legal=LegalSettings(request_basis=basis))
    assert [finding.code for finding in check_request_basis(terms)] == ["MM-LINK-REQUESTS"] * warns


async def test_forwarded_request_gets_its_decision_and_nothing_else_is_sent(desk):
    await desk.start(request_basis=BASIS)
    desk.env.emias.put("result", result(FIRST, "1"))
    await desk.submit()
    await desk.decide(GRANTED)
    assert (desk.shown(), desk.env.gosuslugi.refs("result"), await desk.tasks()) == (GRANTED, [], [])
    assert desk.requests()[0]["applicantRelation"] == "unknown"
    assert await desk.findings() == []


async def test_audit_finds_and_repairs_the_wrong_status_of_a_forwarded_request(desk):
    await desk.start(request_basis=BASIS)
    await desk.submit()
    await desk.submit(number=SECOND)
    await desk.decide(GRANTED)
    env = desk.env
    ref = env.gosuslugi.refs("request")[0]
    order = env.gosuslugi.doc("request", ref)["order"]
    env.gosuslugi.edit("request", ref, order=order | {"statuses": order["statuses"][:1]})
    findings = await desk.findings()
    assert [finding.fields for finding in findings] == [["history"]]
    await repair(env.context, env.database, env.systems, findings)
    await desk.wait()
    assert (desk.shown(), await desk.findings()) == (GRANTED, [])


async def test_request_waits_for_its_patients_card(desk):
    await desk.start(request_basis=BASIS)
    await desk.submit(number=SECOND)
    assert (await desk.tasks(), desk.requests(), await desk.stores_values()) == (UNLINKED, [], False)
    await desk.clinic.register(SECOND, ZOYA)
    await desk.wait()
    assert (await desk.tasks(), len(desk.requests())) == ([], 1)


async def test_request_is_not_forwarded_if_the_systems_describe_different_people(desk):
    await desk.start(request_basis=BASIS)
    other = document("policy", Side.GOSUSLUGI, policy_number=SECOND, **ANNA | {"snils": None})
    desk.env.gosuslugi.put("policy", other)
    await desk.clinic.register(SECOND, ZOYA)
    await desk.submit(number=SECOND)
    assert (desk.requests(), await desk.stores_values()) == ([], False)


async def test_request_waits_for_its_stage(desk):
    await desk.start(request_basis=BASIS)
    await desk.env.database.write(partial(_store_stage, kind="request", stage=Stage.OBSERVE))
    await desk.submit()
    desk.clock.at += 10 * DAY_SECONDS
    await desk.wait()
    assert not await desk.stores_values()
    await desk.env.database.write(partial(_store_stage, kind="request", stage=Stage.FULL))
    await desk.wait()
    assert len(desk.requests()) == 1


@pytest.mark.parametrize("basis", [BASIS, ""])
@pytest.mark.parametrize("before", [RECEIVED, REFUSED])
async def test_decision_after_a_withdrawal_returns_or_is_counted(desk, basis, before):
    await desk.start(request_basis=basis)
    await desk.clinic.link(FIRST)
    await desk.submit()
    if before == REFUSED:
        await desk.decide(REFUSED)
    await desk.withdraw()
    assert await desk.stores_values() is (bool(basis) and before == RECEIVED)
    assert await desk.tasks() == ([] if basis or before == REFUSED else UNLINKED)
    await desk.decide(GRANTED)
    assert (desk.shown(), await desk.tasks()) == ((GRANTED, []) if basis else (before, UNLINKED))
    assert len(desk.requests()) == 1


@pytest.mark.parametrize("basis", [BASIS, ""])
async def test_erased_patients_requests_stay_out(desk, basis):
    await desk.start(request_basis=basis)
    await desk.submit()
    await erase_person(desk.app, ErasePerson(FIRST, actor="officer"))
    await desk.submit()
    if basis:
        await desk.decide(GRANTED)
    assert (desk.shown(), len(desk.requests())) == (RECEIVED, int(bool(basis)))
    assert (await desk.tasks(), await desk.env.states("request")) == ([], {})


async def test_horizon_of_a_forwarded_request_starts_at_its_final_status(desk):
    await desk.start(request_basis=BASIS, horizons=horizons_of({"request": 30}, mappings()))
    await desk.submit()
    desk.clock.at += 20 * DAY_SECONDS
    await desk.decide(GRANTED)
    for is_stored in (True, False):
        desk.clock.at += 20 * DAY_SECONDS
        await desk.env.database.write(partial(prune_batch, context=desk.env.context, kind="request"))
        assert await desk.stores_values() is is_stored


async def test_forwarded_request_that_both_systems_deleted_keeps_no_values(desk):
    await desk.start(request_basis=BASIS)
    await desk.submit()
    for system in desk.env.systems.values():
        system.remove("request", system.refs("request")[0])
    await desk.wait()
    assert not await desk.stores_values()


async def test_clinic_is_told_whose_account_has_applied(desk):
    await desk.start()
    await desk.clinic.link(FIRST, account=str(ACCOUNT))
    for owner in (ACCOUNT, 7, None, {"unreadable": 1}, *[ACCOUNT] * 8):
        await desk.submit(owner=owner)
    assert [(doc.get("applicantAccount"), doc["applicantRelation"]) for doc in desk.requests()[:4]] == [
        (str(ACCOUNT), "linked"),
        ("7", "other"),
        (None, "unknown"),
        (None, "unknown"),
    ]
    assert (await desk.env.states("request"), await desk.findings()) == ({"level": 12}, [])
    assert await desk.env.database.read(drift.active) == []


@pytest.mark.parametrize(("owner", "tasks"), [(ACCOUNT, []), (7, [("unnamed_applicant", 1)])])
async def test_strict_api_gets_the_request_without_the_applicant(desk, owner, tasks):
    await desk.start()
    await desk.clinic.link(FIRST, account=str(ACCOUNT))
    desk.env.emias.reject_writes("request", when=lambda doc: "applicantRelation" in doc)
    await desk.submit(owner=owner)
    await desk.decide(GRANTED)
    assert (desk.shown(), await desk.tasks()) == (GRANTED, tasks)
    assert not any(name.startswith("applicant") for name in desk.requests()[0])
    if tasks:
        await desk.dismiss("serious")
        assert await desk.tasks() == []


async def test_strict_api_gets_no_request_without_a_link_or_its_applicant(desk):
    await desk.start(request_basis=BASIS)
    desk.env.emias.reject_writes("request", when=lambda doc: "applicantRelation" in doc)
    await desk.submit()
    assert (desk.requests(), await desk.tasks()) == ([], [("refused", 1)])
    await desk.clinic.link(FIRST, account=str(ACCOUNT))
    await desk.clinic.release("request", "refused")
    await desk.wait()
    assert (len(desk.requests()), await desk.tasks()) == (1, [])


async def test_request_that_was_rejected_for_another_reason_names_the_applicant(desk):
    await desk.start()
    await desk.clinic.link(FIRST, account=str(ACCOUNT))
    desk.env.emias.reject_writes("request", times=2)
    await desk.submit()
    assert await desk.env.states("request") == {"refused": 1}
    await desk.clinic.release("request", "refused")
    assert desk.requests()[0]["applicantAccount"] == str(ACCOUNT)


async def test_overlay_can_omit_the_applicant(desk, tmp_path):
    (overlay := tmp_path / "kinds").mkdir()
    fields = "[{name: applicant_account, emias: null}, {name: applicant_relation, emias: null}]"
    (overlay / "request.yaml").write_text(f"extends: request\nfields: {fields}")
    await desk.start(overlay=overlay, request_basis=BASIS)
    await desk.submit()
    assert not any(name.startswith("applicant") for name in desk.requests()[0])


async def test_upgrade_counts_open_requests_and_writes_nothing(desk):
    rule = mappings()["request"].rule
    fields = tuple(field for field in rule.fields if field.name not in LATER_FIELDS["request"])
    await desk.start(compiled=mappings() | {"request": KindMapping(replace(rule, fields=fields))})
    await desk.clinic.link(FIRST)
    await desk.submit()
    await desk.submit(number=SECOND)

    def store_as_released(tx):
        work = UnitOfWork(tx, desk.env.context, "test")
        for row in work.open_pairs(pairs.ids_in_states(tx, ["request"], ["no_consent"], 9)):
            row.pair.gosuslugi.summary = None
            work.dirty.add(row.pair.id)
        finish(work)

    await desk.env.database.write(store_as_released)
    writes = [len(system.written()) for system in desk.env.systems.values()]
    await desk.start()
    assert await desk.tasks() == []
    await run_step(desk.env, "upgrade.unlinked_requests")
    await desk.env.engine.pollers[Side.GOSUSLUGI].read_records(
        [("request", desk.env.gosuslugi.refs("request")[0])]
    )
    await desk.wait()
    assert (await desk.tasks(), await desk.findings(), await stops(desk.env)) == (UNLINKED, [], [])
    assert await desk.env.states("request") == {"level": 1, "no_consent": 1}
    assert [len(system.written()) for system in desk.env.systems.values()] == writes
    await desk.decide(GRANTED)
    assert (desk.shown(), "applicantAccount" in desk.requests()[0]) == (GRANTED, False)


async def test_clinics_file_stays_and_has_a_task(desk):
    await desk.start()
    await desk.clinic.link(FIRST)
    await desk.submit()
    notice = {"fileName": "notice.pdf", "link": "files/1"}
    await desk.save(files=[notice])
    assert (await desk.tasks(), await desk.findings()) == ([("clinic_file", 1)], [])
    await desk.dismiss()
    (ref,) = desk.env.gosuslugi.refs("request")
    order = desk.env.gosuslugi.doc("request", ref)["order"]
    for files in ([{"fileName": "form.pdf"}], []):
        desk.env.gosuslugi.edit("request", ref, order=order | {"orderAttachmentFiles": files})
        await desk.wait()
        assert desk.requests()[0]["files"] == [notice, *files]
    assert (await desk.tasks(), await desk.env.states("request")) == ([], {"level": 1})


async def test_file_that_replaces_the_applicants_is_not_overwritten(desk):
    await desk.start(request_basis=BASIS)
    await desk.submit()
    (ref,) = desk.env.gosuslugi.refs("request")
    form = {"fileName": "form.pdf", "fileSize": 1}
    order = desk.env.gosuslugi.doc("request", ref)["order"]
    desk.env.gosuslugi.edit("request", ref, order=order | {"orderAttachmentFiles": [form]})
    await desk.wait()
    stamped = form | {"fileSize": 2, "link": "files/1"}
    await desk.save(files=[stamped])
    assert (desk.requests()[0]["files"], await desk.tasks()) == ([stamped, form], [("clinic_file", 1)])


def test_file_keeps_its_link_if_another_file_with_its_name_is_removed():
    mapping = mappings()["request"]
    form, stamped = ({"fileName": "form.pdf", "fileSize": size, "link": size} for size in (1, 2))
    kept = mapping.read(Side.EMIAS, {"files": [stamped]}).fields["files"]
    assert mapping.write(Side.EMIAS, {"files": kept}, {"files": [form, stamped]}) == {"files": [stamped]}


async def test_request_that_staff_entered_for_another_patient_is_not_answered(desk):
    await desk.start()
    await desk.clinic.register(SECOND, ZOYA)
    await desk.submit()
    row = {"id": "r", "statusId": REFUSED, "at": desk.now().isoformat(), "final": True}
    desk.env.emias.put("request", {"orderId": 100, "policyNumber": SECOND, "history": [row]})
    await desk.wait()
    await desk.start(request_basis=BASIS)
    await desk.env.database.write(
        lambda tx: rechecks.add(tx, pairs.ids_in_states(tx, ["request"], ["quarantined"], 1)[0], 0)
    )
    await desk.wait()
    assert (desk.shown(), await desk.stores_values()) == (RECEIVED, False)


async def test_account_of_a_suspended_link_is_not_called_the_patients(desk):
    await desk.start(request_basis=BASIS)
    await desk.clinic.link(FIRST, account=str(ACCOUNT))
    await desk.env.database.write(lambda tx: tx.execute("UPDATE link SET suspension = 'expired'"))
    await desk.submit()
    assert desk.requests()[0]["applicantRelation"] == "unknown"
