"""A sentence that mentions HIV withdraws a copy, unless its clinic repeats it and nobody has confirmed it."""

import pytest

from medmost.dispatch import run
from medmost.domain.errors import Fatal
from medmost.features.daily_work.tasks.schemas import ConfirmSentence, ListTasks, ShowTask
from medmost.features.daily_work.tasks.service import list_tasks
from medmost.features.federal.documents.disclosed_service import list_disclosed
from medmost.features.federal.documents.schemas import ListDisclosed
from medmost.mapping import restrictions
from medmost.mapping.load import with_in_person_services
from medmost.operations.rights import Right
from medmost.operations.viewer import Viewer, viewed_by
from medmost.store import settings
from medmost.store.channels import documents
from medmost.store.controls import result_review, safety_stops
from medmost.sync.engine import repeated_sentences
from medmost.sync.engine.repeated_sentences import RepeatedSentences
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from medmost.systems.fhir.identifiers import CLINICS
from medmost.upgrades.result_scan import scan_page
from support.console.server import app_of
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
from support.documents.fhir_laboratory import hemoglobin, laboratory, signed_report
from support.fakes.remd import Register
from support.memory.fhir_clinic import MAPPINGS, OTHER_POLICY, FhirClinic, patient, policy, ref
from support.memory.fhir_upgrade import verify
from support.memory.results import differences, withdraw_consent

pytestmark = pytest.mark.slow

FOOTER = "Результат теста на ВИЧ сообщает врач."
FINDING = "Антитела к ВИЧ обнаружены."
FOOTERS = {"f0", "f1", "f2"}


@pytest.fixture(autouse=True)
def small_numbers(monkeypatch) -> None:
    monkeypatch.setattr(repeated_sentences, "MIN_REPEATS", 3)
    monkeypatch.setattr(repeated_sentences, "PAGE_SIZE", 2)
    monkeypatch.setattr(result_review, "PAGE_SIZE", 2)


def put(clinic: FhirClinic, names, conclusion: str) -> None:
    for name in names:
        if name not in clinic.server.records["Observation"]:
            clinic.put(clinic.server.records["Observation"]["o"] | {"id": name})
        clinic.put(signed_report(f"Observation/{name}", id=name, conclusion=conclusion))


def clinic_with_footers(count: int = 3) -> FhirClinic:
    """Return a clinic with the ordinary result `r`, and results with the footer."""
    clinic = laboratory()
    put(clinic, sorted(FOOTERS)[:count], f"Норма. {FOOTER}")
    return clinic


def copies(env) -> set[str]:
    return {env.gosuslugi.doc("result", id_)["Номер документа"] for id_ in env.gosuslugi.refs("result")}


async def settle(env) -> None:
    await env.synchronize()
    await RepeatedSentences(env.context, env.database).review(waits=False)
    await env.synchronize()
    assert not await env.database.read(safety_stops.active)


async def upgrade(env, patch: pytest.MonkeyPatch) -> None:
    """Run the pass over stored results, and the count after each of its pages."""
    patch.undo()
    await env.database.write(lambda tx: settings.set_setting(tx, result_review.SETTING, "{}"))
    job = RepeatedSentences(env.context, env.database)
    while await env.database.read(result_review.position):
        await env.database.write(lambda tx: scan_page(tx, env.context))
        await job.review(waits=False)
        await env.engine.run_until_idle(0)
    await settle(env)


@pytest.fixture
def released():
    """Recognize no name until `upgrade` is called."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(restrictions, "names_hiv", lambda _: False)
        yield patch


async def tasks_of(env, folder):
    return [task for task in await run(app_of(env, folder), ListTasks()) if task.cause == "sentence"]


@pytest.mark.parametrize(
    ("footers", "others", "stay"), [(3, 0, True), (2, 0, False), (3, 25, True), (3, 26, False)]
)
@pytest.mark.parametrize("prefix", ["a", "z"])
async def test_count_decides_in_any_order(tmp_path, released, footers, others, stay, prefix) -> None:
    clinic = clinic_with_footers(footers if prefix == "z" else 0)
    put(clinic, [f"{prefix}{number}" for number in range(others)], "Норма")
    if prefix == "a":
        put(clinic, sorted(FOOTERS)[:footers], f"Норма. {FOOTER}")
    async with clinic.synchronized(tmp_path) as env:
        writes = len(clinic.sent)
        await upgrade(env, released)
        assert copies(env) & FOOTERS == (FOOTERS if stay else set())
        assert len(await tasks_of(env, tmp_path)) == stay
        assert not stay or len(clinic.sent) == writes


@pytest.mark.parametrize("is_listed", [True, False])
async def test_copies_stay_and_new_results_wait_for_a_decision(tmp_path, released, is_listed) -> None:
    clinic = clinic_with_footers()
    put(clinic, ["positive"], f"{FINDING} {FOOTER}")
    async with clinic.synchronized(tmp_path) as env:
        await upgrade(env, released)
        put(clinic, ["new"], FOOTER)
        await settle(env)
        assert copies(env) == {"r", *FOOTERS}
        assert await env.states("result") == {"level": 4, "withheld": 2}
        assert await differences(env) == []
        app = app_of(env, tmp_path)
        (task,) = await tasks_of(env, tmp_path)
        assert (task.severity, FOOTER in task.title["ru"]) == ("critical", True)
        assert (await run(app, ShowTask(task.id))).records == []
        with viewed_by(Viewer("observer", frozenset({Right.RECORDS}))):
            assert FOOTER not in str(await list_tasks(app, ListTasks()))

        if is_listed:
            await check_mapping_versions(env.context, env.database)
            env.context.mappings.update(with_in_person_services(MAPPINGS, [], [FOOTER]))
            await check_mapping_versions(env.context, env.database)
        else:
            await run(app, ConfirmSentence(task.id))
            with pytest.raises(Fatal, match="MM-TASK-NONE"):
                await run(app, ConfirmSentence(task.id))
        put(clinic, ["later"], FOOTER)
        await settle(env)
        assert copies(env) == ({"r", "new", "later", *FOOTERS} if is_listed else {"r"})
        assert await tasks_of(env, tmp_path) == []


@pytest.mark.parametrize("has_consent", [True, False])
@pytest.mark.parametrize(
    "edit",
    [
        {"conclusion": f"Гемолиз. {FOOTER}"},
        {"conclusion": f"Норма. {FOOTER} {FINDING}"},
        {"code": {"text": "Биохимия"}},
        {"status": "cancelled"},
        {"status": "entered-in-error"},
        {"meta": {"security": [{"code": "R"}]}},
    ],
)
async def test_kept_copy_is_withdrawn_if_it_becomes_wrong(tmp_path, released, edit, has_consent) -> None:
    clinic = clinic_with_footers()
    async with clinic.synchronized(tmp_path) as env:
        await upgrade(env, released)
        if not has_consent:
            await withdraw_consent(env)
        clinic.put(signed_report("Observation/f0", id="f0", conclusion=f"Норма. {FOOTER}") | edit)
        await settle(env)
        assert copies(env) == {"r", "f1", "f2"}


async def test_footer_that_is_added_to_old_results_withdraws_nothing(tmp_path) -> None:
    clinic = laboratory()
    put(clinic, FOOTERS, "Норма.")
    async with clinic.synchronized(tmp_path) as env:
        job = RepeatedSentences(env.context, env.database)
        for name in sorted(FOOTERS):
            put(clinic, [name], f"Норма.\n{FOOTER}")
            await env.synchronize()
            await job.review()
        put(clinic, ["r"], FINDING)
        await settle(env)
        assert copies(env) == FOOTERS
        assert "ВИЧ" not in str(clinic.sent)
        assert len(await tasks_of(env, tmp_path)) == 1


async def test_documents_are_served_and_not_listed_until_the_confirmation(tmp_path, released) -> None:
    register = Register()

    async def prepare(env) -> None:
        send_documents(env, tmp_path, remd=register.at(tmp_path))
        register.connect(env)
        await load_dictionaries(env)

    async def served_and_listed() -> tuple[int, int]:
        await deliver(env)
        files = [await register.file(uid) for uid in register.registered]
        return sum(map(bool, files)), len((await list_disclosed(app_of(env, tmp_path), ListDisclosed())).rows)

    clinic = clinic_with_footers()
    put(clinic, ["positive"], f"{FINDING} {FOOTER}")
    async with clinic.synchronized(tmp_path, prepare, channels=CHANNELS) as env:
        await sign_all(env, tmp_path)
        await register.work()
        assert await served_and_listed() == (5, 0)
        await upgrade(env, released)
        assert await served_and_listed() == (4, 1)
        (task,) = await tasks_of(env, tmp_path)
        await run(app_of(env, tmp_path), ConfirmSentence(task.id))
        assert await served_and_listed() == (1, 4)


async def test_footer_is_counted_while_its_results_wait_for_a_scope(tmp_path, released) -> None:
    clinic = clinic_with_footers()
    server = clinic.server
    clinic.put({"resourceType": "Encounter", "id": "e"})
    for name in FOOTERS:
        clinic.put(server.records["DiagnosticReport"][name] | {"encounter": ref("Encounter/e")})
    async with clinic.synchronized(tmp_path) as env:
        server.before = lambda request: server.reject(403, "no") if "/Encounter" in request.url else None
        await verify(clinic, env, "result")
        assert await env.states("result") == {"level": 1, "invalid": 3}
        await upgrade(env, released)
        assert copies(env) == {"r", *FOOTERS}
        assert len(await tasks_of(env, tmp_path)) == 1


async def test_finding_is_rare_although_its_last_result_was_never_valid(tmp_path, released) -> None:
    clinic = laboratory()
    server = clinic.server
    put(clinic, [f"n{number}" for number in range(30)], "Норма.")
    put(clinic, ["h0", "h1"], FINDING)
    async with clinic.synchronized(tmp_path) as env:
        server.before = lambda request: server.reject(403, "no") if "/Encounter" in request.url else None
        put(clinic, ["h2"], FINDING)
        clinic.put(server.records["DiagnosticReport"]["h2"] | {"encounter": ref("Encounter/e")})
        await env.synchronize()
        assert await env.states("result") == {"level": 33, "invalid": 1}
        await upgrade(env, released)
        assert (copies(env) & {"h0", "h1"}, await tasks_of(env, tmp_path)) == (set(), [])


@pytest.mark.parametrize("verdict", ["listed", "confirmed", "rare"])
async def test_signature_is_kept_until_the_sentence_is_decided(tmp_path, released, verdict) -> None:
    register = Register()

    async def prepare(env) -> None:
        send_documents(env, tmp_path, remd=register.at(tmp_path))
        register.connect(env)
        await load_dictionaries(env)

    clinic = clinic_with_footers(2 if verdict == "rare" else 3)
    async with clinic.synchronized(tmp_path, prepare, channels=CHANNELS) as env:
        for document in await waiting(env):
            await sign(env, document, await signature(tmp_path, document.contents.file))
        await upgrade(env, released)
        await register.work()
        assert len(register.received) == 1
        if verdict == "listed":
            await check_mapping_versions(env.context, env.database)
            env.context.mappings.update(with_in_person_services(MAPPINGS, [], [FOOTER]))
            await check_mapping_versions(env.context, env.database)
        elif verdict == "confirmed":
            (task,) = await tasks_of(env, tmp_path)
            await run(app_of(env, tmp_path), ConfirmSentence(task.id))
        await settle(env)
        await register.work()
        stored = await env.database.read(lambda tx: documents.page(tx, env.context.cipher, after=0, limit=9))
        assert [document.state for document in stored] == ["registered"] * (4 if verdict == "listed" else 1)


@pytest.mark.parametrize("change", ["patient", "value", "encounter"])
async def test_kept_copy_is_withdrawn_if_a_related_resource_makes_it_wrong(
    tmp_path, released, change
) -> None:
    clinic = clinic_with_footers()
    records = clinic.server.records
    clinic.put(patient("other", identifier=[policy(OTHER_POLICY)], birthDate="1950-01-01"))
    clinic.put(records["DiagnosticReport"]["f0"] | {"encounter": ref("Encounter/e")})
    async with clinic.synchronized(tmp_path) as env:
        await upgrade(env, released)
        assert copies(env) == {"r", *FOOTERS}
        edits = {
            "patient": records["DiagnosticReport"]["f0"] | {"subject": ref("Patient/other")},
            "value": hemoglobin(70) | {"id": "f0"},
            "encounter": {"resourceType": "Encounter", "id": "e", "meta": {"security": [{"code": "V"}]}},
        }
        clinic.put(edits[change])
        await verify(clinic, env, "result")
        await settle(env)
        assert copies(env) == {"r", "f1", "f2"}


async def test_each_clinic_is_counted_separately(tmp_path, released) -> None:
    clinic = clinic_with_footers()
    identifier = [{"system": CLINICS, "value": "1.2.643.5.1.13.13.12.2.77.99001"}]
    clinic.put({"resourceType": "Organization", "id": "large", "name": "ГКБ", "identifier": identifier})
    names = [f"large{number}" for number in range(30)]
    put(clinic, names[1:], "Норма")
    put(clinic, names[:1], FOOTER)
    for name in names:
        stored = clinic.server.records["DiagnosticReport"][name]
        clinic.put(stored | {"performer": [ref("Organization/large")]})
    async with clinic.synchronized(tmp_path) as env:
        await upgrade(env, released)
        assert copies(env) == {"r", *FOOTERS, *names[1:]}
