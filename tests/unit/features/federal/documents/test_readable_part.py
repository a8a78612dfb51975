"""The readable part of a document has everything that a citizen needs to understand the result."""

import pytest
from lxml import etree

from medmost.domain.states import DocumentState
from medmost.features.federal.documents.cda.preview import read_preview
from medmost.features.federal.documents.drafts import DraftBuilder, Wording
from medmost.store.channels import documents
from medmost.systems.fhir.identifiers import SNILS
from medmost.systems.fhir.normalize import participants, report
from support.documents.clinic import CHANNELS, DOCTOR, deliver, restart, sign_all, waiting
from support.documents.fhir_laboratory import BLOOD, NSI, documents_in, hemoglobin, laboratory, signed_report
from support.documents.samples import MAPPINGS, example, make
from support.documents.schematron import FOLDER, MISSING, schema, validation_errors
from support.fakes.remd import Register
from support.memory.fhir_clinic import coded, ref
from support.memory.fhir_upgrade import verify
from support.memory.upgrades import run_step

pytestmark = pytest.mark.slow
IN_HEADER = "the header states it, and a viewer shows the header above the sections"
CODE = "a code means nothing to a reader, who gets its name"
OMITTED = {
    "document_id": "the clinic's internal number; the document has its own",
    "category": "it selects the document's own title",
    "status": "only final results are sent, and a canceled one says so",
    "cancel_reason": "only a canceling version states it",
    "access_label": "a restricted result is not sent",
    **dict.fromkeys(("code", "study_code", "observations.code"), CODE),
    **dict.fromkeys(("policy_number", "organization_oid", "taken_at", "issued_at"), IN_HEADER),
    **dict.fromkeys(("doctor_name", "doctor_snils", "doctor_post"), IN_HEADER),
    **dict.fromkeys(("doctor_last_name", "doctor_first_name", "doctor_patronymic"), IN_HEADER),
}
OMITTED_IN_STUDIES = {
    "specimen": "a diagnostic study has none",
    "device": "the scanner's model does not change the meaning of a conclusion",
}
EDITIONS = {"186": "laboratory", "75": "laboratory", "174": "diagnostic", "110": "diagnostic"}
URINE = {"resourceType": "Specimen", "id": "urine", "type": {"text": "Моча"}}
SALIVA = {"resourceType": "Specimen", "id": "saliva", "type": {"text": "Слюна"}}  # it has no code


def readable(number: str, record: dict) -> list[str]:
    _, document = make("result", record, among=(number,))
    assert document.problems == ()
    return read_preview(document.body).lines


@pytest.mark.parametrize("number", EDITIONS)
def test_every_field_is_readable_or_omitted_for_a_reason(number: str) -> None:
    record = example("result", category=EDITIONS[number], study_code="7014145")
    (row,) = record["observations"]
    others = {"specimen": "Моча", "document_url": None, "flag": "high"}
    omitted = OMITTED | (OMITTED_IN_STUDIES if EDITIONS[number] == "diagnostic" else {})
    edits = {}
    for field in MAPPINGS["result"].rule.fields:
        for column in field.rows:
            edited = row | {column.name: others.get(column.name, "77")}
            edits[f"{field.name}.{column.name}"] = {field.name: [edited]}
        if not field.rows:
            edits[field.name] = {field.name: others.get(field.name, "другое")}
    lines = readable(number, record)
    assert omitted.keys() <= edits.keys()
    unread = [name for name in edits.keys() - omitted if readable(number, record | edits[name]) == lines]
    assert unread == []


@pytest.mark.skipif(not FOLDER.is_dir(), reason=MISSING)
@pytest.mark.parametrize("number", EDITIONS)
def test_title_file_text_range_and_several_specimens_pass_the_rules(number: str) -> None:
    (row,) = example("result")["observations"]
    rows = [row, row | {"low": "отрицательно", "high": None}, row | {"low": None, "high": "<5"}, row]
    record = example("result", category=EDITIONS[number], study_code="7014145", observations=rows)
    names = ["Кровь венозная", "Моча", "Слюна"]
    facts = {"specimens": [*names, ""], "listed_specimens": names}
    _, document = make("result", record, among=(number,), facts=facts)
    assert document.problems == ()
    schema(number).assertValid(etree.fromstring(document.body))
    if number != "75":  # it has no public Schematron
        assert validation_errors(number, document.body)[0] == []
    lines = read_preview(document.body).lines
    assert record["title"] in lines
    assert "медицинской организации" in lines[-1]


def coded_specimens(file: bytes) -> list[str | None]:
    """Return the name of the specimen under which each value is coded."""
    root = etree.fromstring(file)
    roles = root.iterfind(".//{*}procedure//{*}specimenRole")
    names = {
        role.find("{*}id").get("extension"): role.find(".//{*}code").get("displayName") for role in roles
    }
    return [names.get(row.find("{*}specimen//{*}id").get("extension")) for row in root.iter("{*}observation")]


def two_values(listed: list[str], *own: str | None, **members) -> list[dict]:
    rows = [
        hemoglobin(140 + index) | {"id": f"o{index}"} | ({"specimen": ref(f"Specimen/{id_}")} if id_ else {})
        for index, id_ in enumerate(own)
    ]
    specimens = [ref(f"Specimen/{id_}") for id_ in listed]
    result = signed_report(*(f"Observation/{row['id']}" for row in rows), specimen=specimens, **members)
    return [URINE, SALIVA, URINE | {"id": "void", "status": "entered-in-error"}, *rows, result]


@pytest.mark.parametrize(
    ("listed", "own", "expected"),
    [
        (["u", "urine"], ("u", "urine"), ["Кровь венозная", "Моча"]),
        ([], ("u", "urine"), ["Кровь венозная", "Моча"]),
        (["u"], (None, "urine"), ["Кровь венозная", "Моча"]),
        (["u"], ("urine", "urine"), ["Моча", "Моча"]),
        (["u", "saliva"], ("u", "saliva"), ["Кровь венозная", None]),
        (["saliva", "u"], ("u", "saliva"), ["Кровь венозная", None]),
        (["u", "urine"], (None, None), [None, None]),
        (["void", "u"], (None, None), ["Кровь венозная", "Кровь венозная"]),
    ],
)
async def test_value_is_coded_only_under_its_own_specimen(tmp_path, listed, own, expected) -> None:
    clinic = laboratory(BLOOD)
    clinic.put(*two_values(listed, *own))
    async with clinic.synchronized(tmp_path, documents_in(tmp_path), channels=CHANNELS) as app:
        await deliver(app)
        (document,) = await waiting(app)
    assert coded_specimens(document.contents.file) == expected
    assert "void" not in listed or "Моча" not in document.contents.file.decode()
    rows = [line for line in read_preview(document.contents.file).lines if line.startswith("Гемоглобин")]
    if len(set(own)) > 1:
        assert ["(Кровь венозная)" in line for line in rows] == [True, False]


@pytest.mark.parametrize("link", [{}, {"specimen": ref("Specimen/u")}])
async def test_each_date_has_its_own_name_and_the_time_of_issue_is_optional(tmp_path, link) -> None:
    clinic = laboratory(BLOOD | {"collection": {"collectedDateTime": "2026-08-30T08:00:00+03:00"}})
    clinic.put(hemoglobin(141) | link)
    clinic.put({name: value for name, value in signed_report("Observation/o").items() if name != "issued"})
    async with clinic.synchronized(tmp_path, documents_in(tmp_path), channels=CHANNELS) as app:
        await deliver(app)
        (document,) = await waiting(app)
    dates = [line for line in read_preview(document.contents.file).lines if line.startswith("Дата")]
    assert dates == ["Дата взятия биоматериала: 30.08.2026", "Дата исследования: 01.09.2026"]
    root = etree.fromstring(document.contents.file)
    times = [
        root.find(f".//{{*}}{name}/{{*}}effectiveTime").get("value") for name in ("procedure", "serviceEvent")
    ]
    assert times == ["202608300800+0300", "202609010810+0300"]


def write_without_explanations(patch: pytest.MonkeyPatch) -> None:
    """Read records, and render and store their documents, as release 0.12.0 did."""
    build = DraftBuilder.build

    def build_released(*arguments, **options):
        return build(*arguments, **options | {"wording": Wording.UNEXPLAINED})

    patch.setattr(DraftBuilder, "build", build_released)
    patch.setattr(report, "add_document_facts", lambda *_, **__: None)


@pytest.mark.parametrize("state", [DocumentState.SIGNED, DocumentState.REGISTERED, DocumentState.REFUSED])
async def test_upgrade_asks_for_no_second_signature(tmp_path, state) -> None:
    clinic = laboratory()
    link = [{"contentType": "application/pdf", "url": "https://clinic.example/17.pdf"}]
    clinic.put(*two_values(["u", "urine"], "u", "urine", presentedForm=link))
    register = Register()
    code = "PATIENT_MPI_MISMATCH" if state is DocumentState.REFUSED else ""
    with pytest.MonkeyPatch.context() as patch:
        write_without_explanations(patch)
        async with clinic.synchronized(tmp_path, documents_in(tmp_path), channels=CHANNELS) as app:
            register.connect(app)
            await deliver(app)
            (document,) = await waiting(app)
            assert "Общий анализ" not in document.contents.file.decode()
            await sign_all(app, tmp_path)
            if state is not DocumentState.SIGNED:
                await restart(app, tmp_path, remd=register.at(tmp_path))
                await register.work(code, "Ошибка")
            assert await app.database.read(documents.count) == {state: 1}
            patch.undo()
            assert await verify(clinic, app, "result") == 0
            await restart(app, tmp_path, remd=register.at(tmp_path))
            await deliver(app)
            await deliver(app)
            await register.work(code, "Ошибка")
            final = state if state is DocumentState.REFUSED else DocumentState.REGISTERED
            assert await app.database.read(documents.count) == {final: 1}
            assert set(register.registered.values()) <= {document.contents.file}


async def test_verification_corrects_an_unsigned_file_of_the_earlier_release(tmp_path) -> None:
    clinic = laboratory()
    clinic.put(*two_values(["u", "urine"], "u", "urine"))
    register = Register()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(report, "add_document_facts", lambda *_, **__: None)
        async with clinic.synchronized(tmp_path, documents_in(tmp_path), channels=CHANNELS) as app:
            await restart(app, tmp_path, remd=register.at(tmp_path))
            (document,) = await waiting(app)
            assert coded_specimens(document.contents.file) == ["Кровь венозная"] * 2
            patch.undo()
            assert await verify(clinic, app, "result") == 0
            await deliver(app)
            (document,) = await waiting(app)
    assert coded_specimens(document.contents.file) == ["Кровь венозная", "Моча"]


async def test_last_read_corrects_a_file_that_was_unsigned_at_the_upgrade(tmp_path) -> None:
    clinic = laboratory()
    clinic.put(*two_values(["u", "urine"], "u", "urine"))
    register = Register()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(report, "add_document_facts", lambda *_, **__: None)
        async with clinic.synchronized(tmp_path, documents_in(tmp_path), channels=CHANNELS) as app:
            await restart(app, tmp_path, remd=register.at(tmp_path))
            patch.undo()
            await sign_all(app, tmp_path)
            assert register.received == []
            (document,) = await waiting(app)
    assert coded_specimens(document.contents.file) == ["Кровь венозная", "Моча"]


async def test_record_is_read_again_before_its_doctor_gets_the_new_file(tmp_path) -> None:
    clinic = laboratory()
    clinic.put(*two_values(["u", "urine"], "u", "urine"))
    register = Register()
    with pytest.MonkeyPatch.context() as patch:
        write_without_explanations(patch)
        async with clinic.synchronized(tmp_path, documents_in(tmp_path), channels=CHANNELS) as app:
            register.connect(app)
            await deliver(app)
            patch.undo()
            await run_step(app, "upgrade.episodes")  # the migration repeats this step
            await restart(app, tmp_path, remd=register.at(tmp_path))
            await app.synchronize()
            await sign_all(app, tmp_path)
            await register.work()
    assert list(map(coded_specimens, register.registered.values())) == [["Кровь венозная", "Моча"]]


@pytest.mark.parametrize(
    ("code", "signers"), [("PATIENT_MPI_MISMATCH", []), ("POSITION_TO_ROLE_MISMATCH", [DOCTOR])]
)
async def test_preferred_doctor_signs_a_rejected_file_only_if_its_signer_was_the_cause(
    tmp_path, code, signers
) -> None:
    clinic = laboratory()
    stored = clinic.server.records
    nurse = {
        "id": "nurse",
        "practitioner": ref("Practitioner/nurse"),
        "code": [coded("171", NSI + "11.1002")],
    }
    clinic.put(
        stored["Practitioner"]["doctor"]
        | {"id": "nurse", "identifier": [{"system": SNILS, "value": "20030040149"}]},
        stored["PractitionerRole"]["role"] | nurse,
        signed_report(
            "Observation/o", resultsInterpreter=[ref("PractitionerRole/nurse"), ref("PractitionerRole/role")]
        ),
    )
    register = Register()
    with pytest.MonkeyPatch.context() as patch:
        write_without_explanations(patch)
        patch.setattr(participants, "add_document_facts", lambda *_, **__: None)
        async with clinic.synchronized(tmp_path, documents_in(tmp_path), channels=CHANNELS) as app:
            register.connect(app)
            await restart(app, tmp_path, remd=register.at(tmp_path))
            await sign_all(app, tmp_path)
            await register.work(code)
            patch.undo()
            await verify(clinic, app, "result")
            await deliver(app)
            await register.work(code)
            assert [document.contents.doctor for document in await waiting(app)] == signers
