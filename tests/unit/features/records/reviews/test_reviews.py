"""A doubt holds a record until a reviewer decides, and withdraws no copy that is still true."""

import html
import re
import sqlite3
import tomllib
from contextlib import closing
from datetime import timedelta
from itertools import pairwise, product

import pytest

from medmost.dispatch import run
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.domain.results.findings import digest
from medmost.domain.results.hiv_names import ASSIGNED_HIV_CODES, HIV_CODES, sentence_key
from medmost.features.daily_work.status.unreported_values import count_unreported
from medmost.features.daily_work.tasks import snapshot
from medmost.features.daily_work.tasks.causes import advice_for
from medmost.features.daily_work.tasks.schemas import ListTasks, ShowTask
from medmost.features.federal.documents.disclosed_service import list_disclosed
from medmost.features.federal.documents.schemas import ListDisclosed
from medmost.features.records.reviews.schemas import DecideReview, ListReviews
from medmost.features.setup.checks.service import _missing_reviewer
from medmost.mapping import restrictions
from medmost.mapping.load import with_in_person_services
from medmost.operations.base import decode
from medmost.operations.rights import Right
from medmost.operations.viewer import Viewer, viewed_by
from medmost.store import settings
from medmost.store.channels import documents
from medmost.store.controls import result_review, safety_stops
from medmost.store.recovery_files import RecoveryFiles
from medmost.sync.commit import finish
from medmost.sync.engine.recovery import recover
from medmost.sync.pairs import replan as planner
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from medmost.sync.rereads.due_pairs import recheck_next_batch
from medmost.sync.rereads.held_records import HeldRereads
from medmost.systems.fhir.identifiers import CLINICS, SNILS
from medmost.upgrades.result_scan import scan_page
from support.console.server import app_of, console_env
from support.console.server import policy as card
from support.documents.clinic import (
    CHANNELS,
    deliver,
    load_dictionaries,
    send_documents,
    sign,
    sign_all,
    signature,
    waiting,
)
from support.documents.fhir_laboratory import NSI, hemoglobin, laboratory, signed_report
from support.fakes.remd import Register
from support.memory.fhir_clinic import (
    CLINIC,
    MAPPINGS,
    OTHER_POLICY,
    FhirClinic,
    coded,
    immunization,
    observation,
    patient,
    policy,
    ref,
)
from support.memory.fhir_upgrade import verify
from support.memory.patients import result
from support.memory.results import differences, withdraw_consent

pytestmark = pytest.mark.slow

FOOTER = "Результат теста на ВИЧ сообщает врач."
FINDING = "Антитела к ВИЧ обнаружены."
WITH_CODES = with_in_person_services(MAPPINGS, [*HIV_CODES, *ASSIGNED_HIV_CODES])
ORDERED = {"basedOn": [ref("ServiceRequest/s")]}
DURING = {"encounter": ref("Encounter/e")}
HIV_ORDER = {"resourceType": "ServiceRequest", "id": "s", "code": {"text": "ОАК, ВИЧ, RW"}}
ENCOUNTER = {"resourceType": "Encounter", "id": "e", "subject": ref("Patient/p")}


def put(
    clinic: FhirClinic, name: str, conclusion: str | None = None, row: dict | None = None, **members
) -> None:
    if row or name not in clinic.server.records["Observation"]:
        clinic.put((row or hemoglobin(141)) | {"id": name})
    clinic.put(signed_report(f"Observation/{name}", id=name, conclusion=conclusion, **members))


def copies(env) -> set[str]:
    return {env.gosuslugi.doc("result", id_)["Номер документа"] for id_ in env.gosuslugi.refs("result")} - {
        "r"
    }


class Reviewer:
    def __init__(self, env, folder) -> None:
        self.env = env
        self.app = app_of(env, folder)

    async def records(self, state: str = "open") -> dict:
        """Return the first page of a list, by each record's first field, which is its number."""
        page = await run(self.app, ListReviews(state))
        return {record.fields[0].lines[0][0]: record for record in page.records}

    async def decide(self, act: str, *names: str, state: str = "open") -> None:
        records = await self.records(state)
        await run(self.app, DecideReview([records[name].version for name in names], act))
        await self.settle()

    async def run(self, request):
        with viewed_by(Viewer("anna", frozenset({Right.VALUES}))):
            return await run(self.app, request)

    async def tasks(self) -> list:
        return [task for task in await self.run(ListTasks()) if task.cause.startswith("review")]

    async def settle(self) -> None:
        await self.env.database.write(lambda tx: recheck_next_batch(tx, self.env.context))
        await self.env.synchronize()
        assert not await self.env.database.read(safety_stops.active)


def to_remd(register: Register, folder):
    async def prepare(env) -> None:
        send_documents(env, folder, remd=register.at(folder))
        register.connect(env)
        await load_dictionaries(env)

    return prepare


TEXTS = (
    None,
    "Норма.",
    "Анамнез: ВИЧ, гепатиты, туберкулёз отрицает. Заключение: язва желудка.",
    "Рекомендовано обследование на ВИЧ и сифилис.",
    "Лицензия на работу с ВИЧ № 77-01.",
    "Направлен центром СПИД.",
    f"Гемолиз.\n{FOOTER}",
)
ORDERS = (
    {"text": "Общий анализ крови"},
    {"text": "Госпитальный комплекс: ОАК, биохимия, ВИЧ, RW, HBsAg"},
    {"text": "Перед операцией, форма 50"},
    coded("A26.06.049", NSI + "11.1070"),
)


async def test_ordinary_results_arrive_or_can_be_released(tmp_path) -> None:
    clinic = laboratory()
    uncoded = observation(valueString="4,1")
    names, harmless = set(), set()
    for number, (text, order, row) in enumerate(product(TEXTS, ORDERS, (hemoglobin(120), uncoded))):
        name = f"n{number}"
        clinic.put(HIV_ORDER | {"id": name, "code": order})
        put(clinic, name, text, row, basedOn=[ref(f"ServiceRequest/{name}")])
        names.add(name)
        is_exempt = text is None and row is not uncoded
        harmless |= {name} if is_exempt or (text in TEXTS[:2] and order is ORDERS[0]) else set()
    put(clinic, "by-title", code={"text": "Антитела к ВИЧ"})
    put(clinic, "by-row", row=observation(code={"text": "ВИЧ 1/2"}, valueString="обнаружены"))
    put(clinic, "by-code", row=hemoglobin(1) | {"code": coded("1126390", NSI + "11.1080") | {"text": "Ат"}})
    async with clinic.synchronized(tmp_path, load_dictionaries, compiled=WITH_CODES) as env:
        reviewer = Reviewer(env, tmp_path)
        assert (len(names), copies(env)) == (56, harmless)
        assert sorted(task.count for task in await reviewer.tasks()) == [10, 39]
        while records := await reviewer.records():
            for record in records.values():
                await run(reviewer.app, DecideReview([record.version], "release"))
        await reviewer.settle()
        assert (copies(env), await reviewer.tasks(), await differences(env)) == (names, [], [])


@pytest.mark.parametrize(
    "members",
    [
        {"conclusionCode": [{"text": "положительно"}]},
        {"presentedForm": [{"url": "https://lk.example/1", "contentType": "application/pdf"}]},
        {"extension": [{"url": "urn:DiagnosticReport.note", "valueString": "положительно"}]},
        {"row": hemoglobin(1) | {"note": [{"text": "положительно"}]}},
        {"row": hemoglobin(1) | {"component": [{"code": {"text": "Ат"}, "valueString": "есть"}]}},
        {"row": hemoglobin(1) | {"code": coded("999", NSI + "11.1080") | {"text": "Ат"}}},
        {"row": hemoglobin(1) | {"code": coded("1017128", "urn:lab") | {"text": "Ат"}}},
    ],
)
async def test_exemption_needs_known_codes_and_no_text(tmp_path, members) -> None:
    clinic = laboratory()
    clinic.put(HIV_ORDER)
    put(clinic, "exempt", **ORDERED)
    put(clinic, "held", **ORDERED | members)
    async with clinic.synchronized(tmp_path, load_dictionaries) as env:
        assert (copies(env), set(await Reviewer(env, tmp_path).records())) == ({"exempt"}, {"held"})


@pytest.mark.parametrize(
    "members",
    [
        {"presentedForm": [{"url": "https://lk.example/1", "title": "Антитела к ВИЧ"}]},
        {"presentedForm": [{"url": "https://lk.example/hiv.pdf"}]},
        {"media": [{"comment": FINDING, "link": {"display": "Блот"}}]},
        {"category": [coded("LAB"), {"text": "Диагностика ВИЧ"}]},
        {"result": [ref("Observation/a") | {"display": "Антитела к ВИЧ"}]},
        {"row": observation(valueString="есть", method={"text": "ИФА ВИЧ"})},
        {"row": observation(valueCodeableConcept={"text": "есть", "coding": [{"display": FINDING}]})},
    ],
)
async def test_mention_that_no_field_shows_is_a_doubt(members) -> None:
    clinic = laboratory()
    put(clinic, "a", **members)
    doc = (await clinic.record("result", "a")).doc
    (doubt,) = MAPPINGS["result"].read(Side.EMIAS, doc).doubts
    listed = with_in_person_services(MAPPINGS, [], [doubt.subject])
    assert (doubt.cause, listed["result"].read(Side.EMIAS, doc).doubts) == ("mention", ())


@pytest.mark.parametrize("listed", [[], ["A26.06.049"]])
async def test_code_that_the_clinic_has_listed_withholds_on_an_order(tmp_path, listed) -> None:
    clinic = laboratory()
    clinic.put(HIV_ORDER | {"code": coded("A26.06.049.001")})
    put(clinic, "a", "Норма.", **ORDERED)
    compiled = with_in_person_services(WITH_CODES, [], listed=listed)
    async with clinic.synchronized(tmp_path, compiled=compiled) as env:
        assert (copies(env), bool(await Reviewer(env, tmp_path).tasks())) == (set(), not listed)


@pytest.mark.parametrize("edit", ["text", "row", "order", "label"])
async def test_decision_binds_to_the_version_that_was_shown(tmp_path, edit) -> None:
    clinic = laboratory()
    put(clinic, "a", FOOTER)
    clinic.put(HIV_ORDER)
    edits = {
        "text": {"conclusion": f"{FOOTER} Положительно."},
        "row": {"conclusion": FOOTER, "row": hemoglobin(70)},
        "order": {"conclusion": FOOTER} | ORDERED,
        "label": {"conclusion": FOOTER, "meta": {"security": [{"code": "HIV"}]}},
    }
    async with clinic.synchronized(tmp_path) as env:
        reviewer = Reviewer(env, tmp_path)
        shown = (await reviewer.records())["a"].version
        await reviewer.decide("release", "a")
        put(clinic, "a", FOOTER, issued="2026-09-01T14:30:00+03:00")
        await reviewer.settle()
        assert (copies(env), await reviewer.tasks()) == ({"a"}, [])
        writes = len(clinic.sent)
        put(clinic, "a", **edits[edit])
        await reviewer.settle()
        with pytest.raises(Fatal, match="MM-ACTION-STALE"):
            await run(reviewer.app, DecideReview([shown], "release"))
        assert (copies(env), any(clinic.sent[writes:])) == ({"a"} if edit == "order" else set(), False)
        assert len(await reviewer.records()) == (edit != "label")


async def test_decisions_can_be_reversed_and_the_journal_names_no_record(tmp_path) -> None:
    clinic = laboratory()
    put(clinic, "a", FINDING)
    async with clinic.synchronized(tmp_path) as env:
        reviewer = Reviewer(env, tmp_path)
        record = (await reviewer.records())["a"]
        lines = [line for field in record.fields for line in field.lines]
        assert (FINDING, True) in lines
        assert any("Гемоглобин · 141 · г/л" in line for line, _ in lines)
        with pytest.raises(Fatal, match="MM-ACTION-STALE"):
            await run(reviewer.app, DecideReview([str(record.pair)], "release"))
        for act, state in (("withhold", "open"), ("release", "withheld"), ("withhold", "released")):
            await reviewer.decide(act, "a", state=state)
            assert (bool(copies(env)), await reviewer.tasks()) == (act == "release", [])
        put(clinic, "a", "Обнаружены.")
        await reviewer.settle()
        assert (copies(env), set(await reviewer.records())) == (set(), {"a"})
        entries = await env.database.read(
            lambda tx: [str(row[0]) for row in tx.execute("SELECT entry FROM journal")]
        )
        decisions = [entry for entry in entries if re.search(r"review\.(release|withhold)", entry)]
        assert [record.reference in entry and "pair" not in entry for entry in decisions] == [True] * 3


async def test_only_one_shared_sentence_is_released_together(tmp_path) -> None:
    clinic = laboratory()
    identifier = [{"system": CLINICS, "value": "1.2.643.5.1.13.13.12.2.77.99001"}]
    clinic.put(
        HIV_ORDER, {"resourceType": "Organization", "id": "other", "name": "ГКБ", "identifier": identifier}
    )
    for name in "abc":
        put(clinic, name, f"Норма. {FOOTER}")
    put(clinic, "positive", f"{FINDING} {FOOTER}")
    put(clinic, "another", FINDING)
    put(clinic, "ordered", FOOTER, **ORDERED)
    put(clinic, "elsewhere", FOOTER, performer=[ref("Organization/other")])
    async with clinic.synchronized(tmp_path) as env:
        reviewer = Reviewer(env, tmp_path)
        assert sorted(task.count for task in await reviewer.tasks()) == [1, 1, 5]
        others = [("release", "a", name) for name in ("positive", "another", "ordered", "elsewhere")]
        for decision in (*others, ("withhold", "a", "b")):
            with pytest.raises(Fatal, match="MM-TASK-INPUT"):
                await reviewer.decide(*decision)
        await reviewer.decide("release", "a", "b")
        put(clinic, "later", FOOTER)
        await reviewer.settle()
        assert copies(env) == {"a", "b"}
        assert {"c", "later"} < set(await reviewer.records())


@pytest.mark.parametrize(
    ("conclusion", "row", "outcome"),
    [
        ("Исследование на ВИЧ. Обнаружено.", {}, "Обнаружено."),
        ("ИФА: положительный.\nТест-система «КомбиБест ВИЧ-1,2».", {}, "ИФА: положительный."),
        (FOOTER, {"valueString": "+++"}, "p24: +++"),
        (None, {"valueString": "положительный", "method": {"text": "HIV Combo"}}, "p24: положительный"),
        (FOOTER, {"valueQuantity": {"value": 12.5, "unit": "S/CO"}}, "p24: 12.5 S/CO"),
    ],
)
async def test_release_of_a_group_shows_each_outcome(tmp_path, conclusion, row, outcome) -> None:
    clinic = laboratory()
    plain = {name: value for name, value in hemoglobin(141).items() if not name.startswith(("value", "ref"))}
    put(clinic, "a", conclusion, row and plain | {"code": {"text": "p24"}} | row)
    async with clinic.synchronized(tmp_path) as env:
        record = (await Reviewer(env, tmp_path).records())["a"]
        assert record.sentence is not None
        assert outcome in [": ".join(filter(None, statement)) for statement in record.statements]


@pytest.mark.parametrize("cause", ["mention", "order"])
async def test_withheld_file_stays_unserved_when_its_doubt_disappears(tmp_path, cause) -> None:
    register, clinic, outcome = Register(), laboratory(), "Результат ИФА положительный."
    clinic.put(HIV_ORDER)
    put(
        clinic,
        "a",
        *([outcome] if cause == "order" else [f"{outcome} {FINDING}"]),
        **(ORDERED if cause == "order" else {}),
    )
    async with clinic.synchronized(tmp_path, to_remd(register, tmp_path), channels=CHANNELS) as env:
        reviewer = Reviewer(env, tmp_path)
        await reviewer.decide("release", "a")
        await sign_all(env, tmp_path)
        await register.work()
        shown = await served(env, register)
        await reviewer.decide("withhold", "a", state="released")
        withheld = await served(env, register)
        put(clinic, "a", outcome, hemoglobin(141))
        for _ in range(2):
            await reviewer.settle()
        assert await served(env, register) == withheld != shown
        assert "not_withdrawn" in [task.cause for task in await reviewer.run(ListTasks())]


async def test_task_names_the_doubt_and_needs_a_consent(tmp_path) -> None:
    clinic = laboratory()
    put(clinic, "a", FINDING)
    async with clinic.synchronized(tmp_path) as env:
        reviewer = Reviewer(env, tmp_path)
        (task,) = await reviewer.tasks()
        assert (task.severity, "HIV" in task.title["en"]) == ("serious", True)
        assert (await reviewer.run(ShowTask(task.id))).records == []
        await withdraw_consent(env)
        assert (await reviewer.tasks(), await reviewer.records()) == ([], {})


async def test_deleted_order_does_not_end_a_review(tmp_path) -> None:
    clinic = laboratory()
    clinic.put(HIV_ORDER)
    put(clinic, "a", "Обнаружены.", **ORDERED)
    async with clinic.synchronized(tmp_path) as env:
        reviewer = Reviewer(env, tmp_path)
        clinic.server.remove("ServiceRequest", "s")
        for _ in range(2):
            await verify(clinic, env, "result")
            assert copies(env) == set()
        await reviewer.decide("release", "a")
        await verify(clinic, env, "result")
        assert copies(env) == {"a"}


async def test_deleted_order_counts_when_an_exempt_result_gains_a_conclusion(tmp_path) -> None:
    clinic = laboratory()
    clinic.put(HIV_ORDER)
    put(clinic, "a", **ORDERED)
    async with clinic.synchronized(tmp_path, load_dictionaries) as env:
        reviewer = Reviewer(env, tmp_path)
        clinic.server.remove("ServiceRequest", "s")
        await verify(clinic, env, "result")
        assert (copies(env), await reviewer.tasks()) == ({"a"}, [])
        put(clinic, "a", "Обнаружены.", **ORDERED)
        await env.synchronize()
        await verify(clinic, env, "result")
        assert ("Обнаружены" in str(clinic.sent), set(await reviewer.records())) == (False, {"a"})


@pytest.mark.parametrize("is_whole_type", [True, False])
async def test_unreadable_encounter_holds_new_records_until_it_can_be_read(tmp_path, is_whole_type) -> None:
    clinic = laboratory()
    server = clinic.server
    clinic.put(ENCOUNTER)
    put(clinic, "old", **DURING)
    async with clinic.synchronized(tmp_path) as env:
        reviewer = Reviewer(env, tmp_path)
        if is_whole_type:
            server.before = lambda request: server.reject(403, "no") if "/Encounter" in request.url else None
        else:
            del server.records["Encounter"]["e"], server.versions["Encounter", "e"]
        await verify(clinic, env, "result")
        assert (copies(env), await reviewer.run(ListTasks())) == ({"old"}, [])
        put(clinic, "new", **DURING)
        clinic.put(immunization(location=ref("Organization/clinic"), **DURING))
        await reviewer.settle()
        (task,) = await reviewer.tasks()
        assert (task.count, copies(env), env.gosuslugi.refs("vaccination")) == (2, {"old"}, [])
        assert ("unavailable: [Encounter]" in " ".join(advice_for(task, "en"))) == is_whole_type
        server.before = lambda _: None
        clinic.put(ENCOUNTER)
        clinic.system._reader.loader._refused_until.clear()
        for kind in ("result", "vaccination"):
            await HeldRereads(env.engine.pollers[Side.EMIAS], clinic.system).read_batch(kind)
        await env.engine.run_until_idle(0)
        assert (copies(env), await reviewer.tasks()) == ({"old", "new"}, [])
        assert env.gosuslugi.refs("vaccination")


@pytest.mark.parametrize("edit", [{"resultsInterpreter": None}, {"status": "cancelled"}])
async def test_change_that_waits_for_an_unreadable_encounter_has_a_task(tmp_path, edit) -> None:
    register, clinic = Register(), laboratory()
    clinic.put(ENCOUNTER)
    put(clinic, "a", **DURING)
    async with clinic.synchronized(tmp_path, to_remd(register, tmp_path), channels=CHANNELS) as env:
        await sign_all(env, tmp_path)
        await register.work()
        reviewer = Reviewer(env, tmp_path)
        del clinic.server.records["Encounter"]["e"], clinic.server.versions["Encounter", "e"]
        await verify(clinic, env, "result")
        assert await reviewer.records() == {}
        put(clinic, "a", **DURING | edit)
        await reviewer.settle()
        assert set(await reviewer.records()) == {"a"}


OTHER_SNILS = {"system": SNILS, "value": "08765430300"}


@pytest.mark.parametrize("type_", ["ServiceRequest", "Encounter", "Specimen"])
@pytest.mark.parametrize(
    ("card", "is_other"),
    [
        ({"identifier": [policy(OTHER_POLICY)], "birthDate": "1950-01-01"}, True),
        ({"identifier": [policy(OTHER_POLICY), OTHER_SNILS]}, True),  # a namesake
        ({"birthDate": "2026-01-01"}, True),  # a newborn with the mother's number
        (None, True),
        ({"name": [{"family": "Девичья", "given": ["Вера"]}]}, False),
        ({"identifier": None}, False),
        ({"name": None, "link": [{"type": "replaced-by", "other": ref("Patient/p")}]}, False),
    ],
)
async def test_context_that_names_another_patient_is_a_doubt(type_, card, is_other) -> None:
    clinic = laboratory()
    clinic.put(*([patient("second", **card)] if card else []))
    clinic.put({"resourceType": type_, "id": "x", "subject": ref("Patient/second")})
    link = ref(f"{type_}/x")
    links = {"ServiceRequest": {"basedOn": [link]}, "Encounter": {"encounter": link}}
    put(clinic, "a", **links.get(type_, {"specimen": [link]}))
    assert await clinic.held_for("result", "a") == ["other_patient"] * is_other


@pytest.mark.parametrize("has_consent", [True, False])
@pytest.mark.parametrize(
    ("edit", "stays"),
    [
        ({"conclusion": f"Норма. {FOOTER}"}, True),
        ({"conclusion": f"Гемолиз. {FOOTER}"}, False),
        ({"row": hemoglobin(70)}, False),
        ({"code": {"text": "Биохимия"}}, False),
        ({"status": "entered-in-error"}, False),
        ({"subject": ref("Patient/other")}, False),
        ({"meta": {"security": [{"code": "R"}]}}, False),
    ],
)
async def test_new_footer_withdraws_only_a_copy_that_becomes_wrong(
    tmp_path, edit, stays, has_consent
) -> None:
    clinic = laboratory()
    clinic.put(patient("other", identifier=[policy(OTHER_POLICY)], birthDate="1950-01-01"))
    put(clinic, "a", "Норма.")
    async with clinic.synchronized(tmp_path) as env:
        reviewer = Reviewer(env, tmp_path)
        put(clinic, "a", f"Норма. {FOOTER}")
        await reviewer.settle()
        assert [task.severity for task in await reviewer.tasks()] == ["critical"]
        assert (copies(env), await differences(env)) == ({"a"}, [])
        if not has_consent:
            await withdraw_consent(env)
        put(clinic, "a", **{"conclusion": f"Норма. {FOOTER}"} | edit)
        await reviewer.settle()
        await verify(clinic, env, "result")
        assert (bool(copies(env)), "ВИЧ" in str(clinic.sent)) == (stays, False)


async def test_doubted_copy_follows_a_cancellation(tmp_path) -> None:
    clinic = laboratory()
    put(clinic, "a", "Норма.")
    async with clinic.synchronized(tmp_path) as env:
        for status in ("final", "cancelled"):
            put(clinic, "a", f"Норма. {FOOTER}", status=status)
            await env.synchronize()
        assert (copies(env), "ВИЧ" in str(clinic.sent), "141" in str(clinic.sent[-1].values())) == (
            {"a"},
            False,
            False,
        )


async def served(env, register: Register) -> int:
    await deliver(env)
    return sum([bool(await register.file(uid)) for uid in register.registered])


async def disclosed(env, folder) -> list[str]:
    return [row.reason for row in (await list_disclosed(app_of(env, folder), ListDisclosed())).rows]


async def test_file_that_lacks_only_a_new_footer_is_served(tmp_path) -> None:
    register, clinic = Register(), laboratory()
    put(clinic, "a", "Норма.")
    async with clinic.synchronized(tmp_path, to_remd(register, tmp_path), channels=CHANNELS) as env:
        await sign_all(env, tmp_path)
        await register.work()
        put(clinic, "a", f"Норма. {FOOTER}")
        await env.synchronize()
        assert (await served(env, register), await waiting(env), await disclosed(env, tmp_path)) == (
            2,
            [],
            [],
        )
        put(clinic, "a", f"Анемия. {FOOTER}")
        await env.synchronize()
        assert (await served(env, register), await waiting(env)) == (1, [])


@pytest.mark.parametrize("act", ["release", "withhold"])
async def test_doubt_in_the_last_read_stops_a_signed_document(tmp_path, act) -> None:
    register, clinic = Register(), laboratory()
    clinic.put(ENCOUNTER, signed_report("Observation/o", **DURING))
    async with clinic.synchronized(tmp_path, to_remd(register, tmp_path), channels=CHANNELS) as env:
        clinic.put(ENCOUNTER | {"subject": ref("Patient/unknown")})
        for document in await waiting(env):
            await sign(env, document, await signature(tmp_path, document.contents.file))
        await deliver(env)
        assert register.received == []
        await Reviewer(env, tmp_path).decide(act, "r")
        await deliver(env)
        await register.work()
        stored = await env.database.read(lambda tx: documents.page(tx, env.context.cipher, after=0, limit=9))
        assert [document.state for document in stored] == ["registered"] * (act == "release")


async def test_upgrade_serves_no_file_that_was_withheld(tmp_path) -> None:
    register, clinic = Register(), laboratory()
    confirmed = "ВИЧ не обнаружен."
    for name, text in {"kept": FOOTER, "rare": FINDING, "confirmed": confirmed}.items():
        put(clinic, name, text)

    def store_as_0_12(tx) -> None:
        work = UnitOfWork(tx, env.context, "read")
        for row in work.open_pairs(
            [id_ for (id_,) in tx.execute("SELECT id FROM pair WHERE kind = 'result'")]
        ):
            row.pair.emias.restricted = row.pair.emias.ref != "r"
            row.pair.result.keeps_copy = row.pair.emias.ref == "kept"
            planner.replan(work, row)
        finish(work)
        sentence = env.context.cipher.tag("sentence", digest([CLINIC, sentence_key(confirmed)]).hex())
        tx.execute("INSERT INTO revealing_sentence VALUES (?)", (sentence,))
        settings.set_setting(tx, result_review.SETTING, "{}")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(restrictions, "names_hiv", lambda _: False)
        patch.setattr(planner, "update_review", lambda *_: False)
        async with clinic.synchronized(tmp_path, to_remd(register, tmp_path), channels=CHANNELS) as env:
            await sign_all(env, tmp_path)
            await register.work()
            await env.database.write(store_as_0_12)
            patch.undo()
            assert await served(env, register) == 2
            while await env.database.read(result_review.position):
                await env.database.write(lambda tx: scan_page(tx, env.context))
            await verify(clinic, env, "result")
            reviewer = Reviewer(env, tmp_path)
            assert (await served(env, register), set(await reviewer.records())) == (2, {"kept", "rare"})
            assert sorted(await disclosed(env, tmp_path)) == ["test", "undecided", "undecided"]
            await reviewer.decide("release", "rare")
            await reviewer.decide("withhold", "kept")
            assert (await served(env, register), await disclosed(env, tmp_path)) == (2, ["test", "test"])


@pytest.mark.parametrize(
    ("at_backup", "later"),
    [
        ("plain", ["withhold"]),
        ("open", ["withhold"]),
        ("release", ["withhold"]),
        ("withhold", ["release"]),
        ("open", ["withhold", "release"]),
    ],
)
async def test_restore_repeats_the_later_decisions(tmp_path, at_backup, later) -> None:
    register, clinic, files = Register(), laboratory(), RecoveryFiles(tmp_path / "state.db")
    lists = {"plain": "open", "open": "open", "release": "released", "withhold": "withheld"}

    async def decide(env, act: str, after: str) -> None:
        await Reviewer(env, tmp_path).decide(act, "a", state=lists[after])

    put(clinic, "a", "Норма.")
    async with clinic.synchronized(tmp_path, to_remd(register, tmp_path), channels=CHANNELS) as env:
        env.database.recovery_files = files
        await sign_all(env, tmp_path)
        await register.work()
        backup = sqlite3.connect(":memory:")
        with closing(backup), closing(sqlite3.connect(tmp_path / "state.db")) as live:
            live.backup(backup)
            put(clinic, "a", f"Норма. {FINDING}")
            await env.synchronize()
            if at_backup in ("release", "withhold"):
                await decide(env, at_backup, "open")
            if at_backup != "plain":
                live.backup(backup)
            for previous, act in pairwise([at_backup, *later]):
                await decide(env, act, previous)
            backup.backup(live)
        for _ in range(2):  # another host can repeat the log
            await env.database.write(lambda tx: recover(tx, env.context, files))
            if later[-1] == "withhold":
                assert await served(env, register) == 1
            await env.synchronize()
            await env.synchronize()  # after a recovery, a record is read again before it is sent
            reviewer = Reviewer(env, tmp_path)
            assert (set(await reviewer.records(lists[later[-1]])), await reviewer.tasks()) == ({"a"}, [])
        query = "SELECT entry FROM journal WHERE act = 'review.restore'"
        entries = await env.database.read(lambda tx: tx.execute(query).fetchall())
        assert ["pair" in str(entry) for entry in entries] == [False]


async def test_restore_repeats_no_decision_that_has_ended(tmp_path) -> None:
    clinic, files = laboratory(), RecoveryFiles(tmp_path / "state.db")
    for name in "ab":
        put(clinic, name, FOOTER)
    async with clinic.synchronized(tmp_path) as env:
        env.database.recovery_files = files
        reviewer = Reviewer(env, tmp_path)
        await reviewer.decide("withhold", "a")
        await reviewer.decide("release", "a", state="withheld")
        await reviewer.decide("release", "b")
        put(clinic, "a", "Норма.")
        put(clinic, "b", f"{FOOTER} Обнаружено.")
        await reviewer.settle()
        await env.database.write(lambda tx: recover(tx, env.context, files))
        await reviewer.settle()
        assert (copies(env), set(await reviewer.records())) == ({"a"}, {"b"})


async def test_check_warns_if_nobody_can_review(tmp_path) -> None:
    async with laboratory().synchronized(tmp_path) as env:
        findings = await env.database.read(lambda tx: _missing_reviewer(tx, app_of(env, tmp_path)))
        assert [finding.code for finding in findings] == ["MM-CHECK-REVIEWER"]
    (tmp_path / "console").mkdir()
    async with console_env(tmp_path / "console") as server:
        app = app_of(server.backend, tmp_path)
        assert await app.database.read(lambda tx: _missing_reviewer(tx, app)) == []


async def test_sentence_in_the_settings_releases_its_results(tmp_path) -> None:
    clinic = laboratory()
    put(clinic, "a", FOOTER)
    put(clinic, "positive", f"{FINDING} {FOOTER}")
    async with clinic.synchronized(tmp_path) as env:
        reviewer = Reviewer(env, tmp_path)
        await check_mapping_versions(env.context, env.database)
        env.context.mappings.update(with_in_person_services(MAPPINGS, [], [FOOTER]))
        await check_mapping_versions(env.context, env.database)
        await reviewer.settle()
        assert (copies(env), [task.count for task in await reviewer.tasks()]) == ({"a"}, [1])


async def test_values_without_a_report_are_counted_in_one_task(tmp_path) -> None:
    clinic = laboratory()
    clinic.put(*(hemoglobin(1) | {"id": name, "category": [coded("laboratory")]} for name in "ab"))
    clinic.server.now += timedelta(days=2)
    async with clinic.synchronized(tmp_path) as env:
        app = app_of(env, tmp_path)
        await count_unreported(app)
        (task,) = await run(app, ListTasks())
        assert (task.count, "standalone_observations: true" in advice_for(task, "en")[0]) == (2, True)
        clinic.put(signed_report("Observation/a", "Observation/b", id="late"))
        await count_unreported(app)
        assert await run(app, ListTasks()) == []


async def doubted_result(server, *conclusions: str) -> None:
    backend, number = server.backend, card(0)["policyNumber"]
    backend.emias.put("policy", card(0))
    await backend.synchronize()
    await backend.link(number)
    for name, text in zip("abc", conclusions or [FINDING], strict=False):
        backend.emias.put("result", result(number, name, conclusion=text))
    await backend.synchronize()


async def test_role_without_values_sees_no_review_task_or_count(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(snapshot, "ITEMS_PER_SECOND", 0.01)  # each snapshot is reused
    async with console_env(tmp_path) as server:
        await doubted_result(server)
        (task,) = (await server.operate("tasks.list"))[1]
        for role, count in (("operator", 1), ("viewer", 0), ("security", 0), ("senior", 1)):
            async with server.browser(role) as client:
                overview = (await client.request("GET", "/?lang=en"))[1].decode()
                assert re.search(r"(?s)Open tasks.*?>\s*(\d+)\s*<", overview)[1] == str(count)
                assert (await client.request("GET", "/api/v1/status"))[1]["tasks"]["open"] == 0
                assert (task["id"] in str(await client.request("GET", "/api/v1/tasks"))) == bool(count)
                assert ((await client.request("GET", f"/api/v1/tasks/{task['id']}"))[0] == 200) == bool(count)


async def test_journal_and_shift_report_show_no_decision_to_a_role_without_values(tmp_path) -> None:
    async with console_env(tmp_path) as server:
        await doubted_result(server)
        reviewer = Reviewer(server.backend, tmp_path)
        (record,) = (await reviewer.run(ListReviews())).records
        await reviewer.run(DecideReview([record.version], "withhold"))
        assert "review.withhold" in str(await server.operate("journal.page"))
        async with server.browser("security") as client:
            for path in ("/api/v1/journal", "/api/v1/journal?act=review.withhold", "/api/v1/shift"):
                status, body = await client.request("GET", path)
                assert (status, re.findall(r"review\.|record\.view", str(body))) == (200, [])


async def test_signature_does_not_register_a_result_whose_release_is_reversed(tmp_path) -> None:
    register, clinic = Register(), laboratory()
    for name in "ab":
        put(clinic, name, FOOTER)
    async with clinic.synchronized(tmp_path, to_remd(register, tmp_path), channels=CHANNELS) as env:
        reviewer = Reviewer(env, tmp_path)
        await reviewer.decide("release", "a", "b")
        unsigned = await waiting(env)
        await reviewer.run(DecideReview([(await reviewer.records("released"))["a"].version], "withhold"))
        for document in await waiting(env):
            await sign(env, document, await signature(tmp_path, document.contents.file))
        await deliver(env)
        assert (len(unsigned), len(register.received)) == (3, 2)


async def test_reviewer_cannot_release_later_results_with_a_sentence(tmp_path) -> None:
    sentence = "Исследование на ВИЧ."
    async with console_env(tmp_path) as server:
        await doubted_result(server, sentence, sentence)
        reviewer = Reviewer(server.backend, tmp_path)
        versions = [record.version for record in (await reviewer.run(ListReviews())).records]
        with pytest.raises(Fatal):
            decode(DecideReview, {"versions": versions, "act": "standard"})
        await reviewer.run(DecideReview(versions, "release"))
        later = result(card(0)["policyNumber"], "later", conclusion=f"{sentence} Обнаружено.")
        server.backend.emias.put("result", later)
        await reviewer.settle()
        assert len(server.backend.gosuslugi.refs("result")) == 2
        assert [task.count for task in await reviewer.tasks()] == [1]


@pytest.mark.parametrize("sentence", [FOOTER, 'Центр "СПИД" & <лаборатория>, C:\\new\\t, д\'Арк #1.'])
async def test_page_gives_the_setting_that_releases_the_results_with_a_sentence(tmp_path, sentence) -> None:
    async with console_env(tmp_path) as server:
        env = server.backend
        await doubted_result(server, sentence, f"Норма.\n{sentence}", f"{FINDING} {sentence}")
        await check_mapping_versions(env.context, env.database)
        async with server.browser("senior") as client:
            page = (await client.request("GET", "/reviews"))[1].decode()
        (line,) = re.findall(r"<code>(standard_sentences = .*)</code>", page)
        listed = tomllib.loads(html.unescape(line))["standard_sentences"]
        assert listed == [sentence]
        env.context.mappings.update(with_in_person_services(env.context.mappings, [], listed))
        await check_mapping_versions(env.context, env.database)
        reviewer = Reviewer(env, tmp_path)
        await reviewer.settle()
        assert (len(env.gosuslugi.refs("result")), [task.count for task in await reviewer.tasks()]) == (
            2,
            [1],
        )
