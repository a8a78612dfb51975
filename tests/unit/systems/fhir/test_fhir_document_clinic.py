"""A document belongs to its signer's employer, and a doctor is preferred to another performer."""

import pytest

from medmost.domain.states import DocumentState
from medmost.features.federal.documents.cda.preview import read_preview
from medmost.files.cda_patient import clinic_in
from medmost.store.channels import documents
from medmost.store.records import pairs
from medmost.sync.pairs.indexes.clinics import clinic_of
from medmost.systems.fhir.identifiers import SNILS
from medmost.systems.fhir.normalize import participants
from support.documents.clinic import CHANNELS, DRAFTS, deliver, load_dictionaries, restart, sign_all, waiting
from support.documents.fhir_laboratory import NSI, documents_in, hemoglobin, laboratory, signed_report
from support.documents.samples import samples
from support.fakes.remd import Register
from support.memory.fhir_clinic import CLINIC, CLINICS, DOCTOR, coded, ref
from support.memory.fhir_upgrade import verify

pytestmark = pytest.mark.slow
OUTSIDE = CLINIC + "1"
BRANCH = f"{CLINIC}.0.7"
NURSE = "11223344595"
POSTS = "1.2.643.5.1.13.13.11.1002"


def organization(id_: str, oid: str | None, **members) -> dict:
    ogrn = {"system": "https://fhir.ru/ig/core/systems/ogrn", "value": "1027700229193"}
    identifiers = [{"system": CLINICS, "value": oid}, ogrn] if oid else []
    usual = {"name": f"Организация {id_}", "address": [{"text": "г. Москва"}], "identifier": identifiers}
    return {"resourceType": "Organization", "id": id_, **usual, **members}


def role(id_: str, employer: str | None, person: str = "doctor", post: str = "35") -> dict:
    members = {"practitioner": ref(f"Practitioner/{person}"), "code": [coded(post, NSI + "11.1002")]}
    members |= {"organization": ref(f"Organization/{employer}")} if employer else {}
    return {"resourceType": "PractitionerRole", "id": id_, **members}


def clinic_with(performers: list[str], *resources: dict, people=("doctor",)):
    clinic = laboratory()
    name = [{"family": "Сестрина", "given": ["Анна"]}]
    identifier = [{"system": SNILS, "value": NURSE}]
    clinic.put(
        organization("outside", OUTSIDE),
        organization("third", CLINIC + "2"),
        organization("branch", BRANCH),
        organization("private", None),
        organization("ward", None, partOf=ref("Organization/clinic")),
        {"resourceType": "Practitioner", "id": "nurse", "identifier": identifier, "name": name},
        role("assistant", "clinic", "nurse", "9001"),
        *resources,
    )
    actors = [*(f"Organization/{id_}" for id_ in performers), *(f"Practitioner/{id_}" for id_ in people)]
    clinic.put(signed_report("Observation/o", performer=[*map(ref, actors)], resultsInterpreter=[]))
    return clinic


def synchronized(clinic, folder):
    async def prepare(app) -> None:
        await documents_in(folder)(app)
        posts = samples()[POSTS]
        row = [{"ID": "9001"}.get(column.upper(), "Лаборант") for column in posts.columns]
        await load_dictionaries(app, {POSTS: posts.__replace__(version="0.2", rows=[*posts.rows, row])})

    return clinic.synchronized(folder, prepare, channels=CHANNELS)


async def latest(app, read):
    return await app.database.read(lambda tx: read(tx, pairs.latest_ids(tx, "result", 1)))


@pytest.mark.parametrize(
    ("performers", "roles", "expected", "own", "named"),
    [
        ([], [], CLINIC, CLINIC, None),
        (["outside"], [], CLINIC, OUTSIDE, "outside"),
        (["private"], [], CLINIC, CLINIC, "private"),
        (["private", "clinic"], [], CLINIC, CLINIC, "private"),
        (["outside", "clinic"], [role("second", "third", post="110")], CLINIC, OUTSIDE, "outside"),
        (["outside"], [role("role", "ward")], CLINIC, OUTSIDE, "outside"),
        (["outside"], [role("second", "outside")], OUTSIDE, OUTSIDE, None),
        (["outside"], [role("role", None)], OUTSIDE, OUTSIDE, None),
        (["branch"], [], BRANCH, BRANCH, None),
        ([], [role("second", "branch")], CLINIC, CLINIC, None),
        (["outside"], [role("second", "third")], None, OUTSIDE, None),
    ],
)
async def test_document_belongs_to_the_employer(tmp_path, *, performers, roles, expected, own, named) -> None:
    async with synchronized(clinic_with(performers, *roles), tmp_path) as app:
        (draft,) = (await latest(app, DRAFTS[app.engine].previews)).values()
        (row,) = (await latest(app, app.context.load_pairs)).values()
    assert (draft.clinic, clinic_of(row)) == (own, own)
    if expected is None:
        assert ["several clinics" in problem.en for problem in draft.problems] == [True]
        return
    assert (draft.problems, clinic_in(draft.body)) == ((), expected)
    lines = [line for line in read_preview(draft.body).lines if line.startswith("Исполнитель")]
    assert lines == ([f"Исполнитель: Организация {named}"] if named else [])


@pytest.mark.parametrize(("people", "signer"), [(("nurse", "doctor"), DOCTOR), (("nurse",), NURSE)])
async def test_doctor_is_preferred(tmp_path, people, signer) -> None:
    async with synchronized(clinic_with(["clinic"], people=people), tmp_path) as app:
        await deliver(app)
        assert [document.contents.doctor for document in await waiting(app)] == [signer]


@pytest.mark.parametrize("is_registered", [False, True])
async def test_upgrade_keeps_the_signer_and_the_clinic_of_a_document(tmp_path, is_registered) -> None:
    clinic = clinic_with(["outside"], people=("nurse", "doctor"))
    register = Register()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(participants, "add_document_facts", lambda *_, **__: None)
        async with synchronized(clinic, tmp_path) as app:
            register.connect(app)
            await deliver(app)
            (first,) = await waiting(app)
            assert (first.contents.doctor, clinic_in(first.contents.file)) == (NURSE, OUTSIDE)
            await sign_all(app, tmp_path)
            if is_registered:
                await restart(app, tmp_path, remd=register.at(tmp_path))
                await register.work()
            patch.undo()
            assert await verify(clinic, app, "result") == 0
            await restart(app, tmp_path, remd=register.at(tmp_path))
            await deliver(app)
            await register.work()
            assert await app.database.read(documents.count) == {DocumentState.REGISTERED: 1}
            assert list(register.registered.values()) == [first.contents.file]

            clinic.put(hemoglobin(99))
            await app.synchronize()
            await deliver(app)
            (second,) = await waiting(app)
    assert (second.version, second.contents.doctor, clinic_in(second.contents.file)) == (2, DOCTOR, OUTSIDE)
