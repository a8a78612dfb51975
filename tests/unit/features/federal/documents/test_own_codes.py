"""A clinic's own codes and spellings: the setting, `documents check`, `check` and restrictions."""

import re
import tomllib
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest
from lxml import etree

from medmost.config import load_config
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.federal.documents.cda.render import DataProblem
from medmost.features.federal.documents.cli import show_missing_data
from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.features.federal.documents.dictionaries.own_codes import OwnCodes
from medmost.features.federal.documents.drafts import DraftBuilder, missing_data_error
from medmost.features.federal.documents.schemas import CheckDocuments
from medmost.features.federal.documents.service import check_documents
from medmost.features.setup.checks.federal_services import _check_own_codes
from medmost.mapping.load import with_in_person_services
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from medmost.systems.fhir.terminology import LOINC
from support.config_files import ENVIRON, MAIN, SYSTEMS, write_config
from support.console.server import CONFIG, app_of
from support.documents.clinic import (
    CHANNELS,
    DRAFTS,
    clinic,
    deliver,
    load_dictionaries,
    record,
    send_documents,
    sign,
    sign_all,
    signature,
    waiting,
)
from support.documents.fhir_laboratory import hemoglobin, laboratory, signed_report
from support.documents.samples import NSI, codes_in, example, samples
from support.fakes.remd import Register
from support.memory.app import mappings
from support.memory.fhir_clinic import CLINIC, MAPPINGS, coded, observation, ref

pytestmark = pytest.mark.slow

BRANCH = f"{CLINIC}.0.77"
OTHER = f"{CLINIC}1"
TESTS, UNITS, STUDIES, SPECIMENS = (NSI + oid for oid in ("11.1080", "11.1358", "11.1471", "99.2.1019"))
HEMOGLOBIN, ERYTHROCYTES, HIV_TEST, HIV_SERVICE = "1017128", "1017375", "1047125", "A26.06.049"
ROW = example("result")["observations"][0]
WITH_HIV = {
    TESTS: Dictionary(
        TESTS,
        "1",
        "Тесты",
        ["ID", "FULLNAME", "NMU"],
        [[HEMOGLOBIN, "Гемоглобин", ""], [ERYTHROCYTES, "Эритроциты", ""], [HIV_TEST, "ВИЧ", HIV_SERVICE]],
    )
}


def put(env, name: str, oid: str = CLINIC, *rows: dict, **fields) -> None:
    """Add a result whose conclusion is `name`."""
    fields |= {"document_id": name, "conclusion": name, "organization_oid": oid}
    env.emias.put("result", record("result", observations=[ROW | row for row in rows or [{}]], **fields))


def add_other_clinic(env) -> None:
    fields = example("organization", oid=OTHER, parent_oid=None)
    env.emias.put("organization", mappings()["organization"].write(Side.EMIAS, fields, None))


async def codes_by_result(env, dictionary: str) -> dict[str, set[str]]:
    await deliver(env)
    files = [document.contents.file for document in await waiting(env)]
    return {
        re.findall(r"<paragraph>(?!К результату приложен)([^<]*)", file.decode())[-1]: codes_in(
            file, dictionary
        )
        for file in files
    }


def configured(env, folder: Path, codes: dict, listed: tuple[str, ...] = ()):
    gosuslugi = CONFIG.systems.gosuslugi
    gosuslugi = msgspec.structs.replace(gosuslugi, remd=msgspec.structs.replace(gosuslugi.remd, codes=codes))
    config = msgspec.structs.replace(
        CONFIG,
        systems=msgspec.structs.replace(CONFIG.systems, gosuslugi=gosuslugi),
        legal=msgspec.structs.replace(CONFIG.legal, in_person_services=listed),
    )
    return app_of(env, folder, config)


async def check(env, folder: Path):
    app = app_of(env, folder)
    app.drafts = DRAFTS[env.engine]
    return await check_documents(app, CheckDocuments())


async def restart_with(env, folder: Path, codes: dict, listed: tuple[str, ...] = ()) -> None:
    """Apply the settings as the start of the service does."""
    DRAFTS[env.engine].own_codes = OwnCodes(codes)
    await configured(env, folder, codes, listed).amended_mappings.check()
    assert await check_mapping_versions(env.context, env.database) == []


async def test_entry_applies_to_its_clinic_and_branches_and_the_narrowest_wins(tmp_path: Path) -> None:
    codes = {
        f"{CLINIC}.0.9": {TESTS: {"101": "1017979"}},
        CLINIC: {TESTS: {"101": HEMOGLOBIN, "102": HEMOGLOBIN, "103": ""}},
        "all": {TESTS: {"101": ERYTHROCYTES, "103": ERYTHROCYTES}},
    }
    async with clinic(tmp_path, own_codes=OwnCodes(codes)) as env:
        add_other_clinic(env)
        for name, oid in {"own": CLINIC, "branch": BRANCH, "ninth": f"{CLINIC}.0.9", "other": OTHER}.items():
            put(env, name, oid, {"code": "101"})
        put(env, "not shared", OTHER, {"code": "102"})
        put(env, "not filled in", CLINIC, {"code": "103"})
        assert await codes_by_result(env, "11.1080") == {
            "own": {HEMOGLOBIN},
            "branch": {HEMOGLOBIN},
            "ninth": {"1017979"},
            "other": {ERYTHROCYTES},
            "not filled in": {ERYTHROCYTES},
        }


async def test_entry_does_not_change_the_constants_of_a_template(tmp_path: Path) -> None:
    codes = {"all": {NSI + "11.1008": {"1": "2"}, STUDIES: {"ЭКГ": "7014145"}}}
    async with clinic(tmp_path, own_codes=OwnCodes(codes)) as env:
        put(env, "ecg", category="diagnostic", study_code="ЭКГ")
        assert await codes_by_result(env, "11.1008") == {"ecg": {"1"}}


async def test_lines_that_the_check_prints_release_the_rejected_records(tmp_path: Path, capsys) -> None:
    serum = 'Кровь "сыворотка"'
    async with clinic(tmp_path) as env:
        add_other_clinic(env)
        put(env, "a", CLINIC, specimen=serum)
        put(env, "b", BRANCH, specimen=serum)
        put(env, "c", OTHER, specimen=serum)
        put(env, "d", BRANCH, {"unit": "Г/л"}, {"code": "RBC", "name": "Эритроциты"})
        put(env, "e", CLINIC, {"code": None, "name": "Индекс"}, {"code": "RBC", "name": "Эр."}, {})
        assert set(await codes_by_result(env, "11.1080")) == {"d", "e"}
        checked = await check(env, tmp_path)
        assert (checked.whole, checked.lacking, [row.records for row in checked.lacks]) == (2, 3, [3])
        assert [(row.clinic, row.records) for row in checked.lacks_by_clinic] == [(CLINIC, 2), (OTHER, 1)]
        assert [
            (row.clinic, row.dictionary, row.value or row.name, row.records) for row in checked.as_text
        ] == [
            (CLINIC, TESTS, "RBC", 2),
            (CLINIC, TESTS, "Индекс", 1),
            (CLINIC, UNITS, "Г/л", 1),
        ]
        show_missing_data(checked)
        output = capsys.readouterr().out
        assert all(text in output for text in (f"«{serum}»", "Индекс", '"RBC" = ""  # Эр'))
        codes = tomllib.loads(output[output.index("[gosuslugi.remd.codes") :])["gosuslugi"]["remd"]["codes"]
        assert codes == {
            CLINIC: {TESTS: {"RBC": ""}, UNITS: {"Г/л": ""}, SPECIMENS: {serum: ""}},
            OTHER: {SPECIMENS: {serum: ""}},
        }
        codes[CLINIC] = {TESTS: {"RBC": ERYTHROCYTES}, UNITS: {"Г/л": "322"}, SPECIMENS: {serum: "108"}}
        await restart_with(env, tmp_path, codes)
        assert set(await codes_by_result(env, "99.2.1019")) == {"a", "b", "d", "e"}
        checked = await check(env, tmp_path)
        assert (checked.lacking, [row.name for row in checked.as_text], checked.codes) == (1, ["Индекс"], "")


async def test_check_reports_entries_that_have_no_effect_or_replace_an_official_code(tmp_path: Path) -> None:
    tables = {
        TESTS: {"HGB": HEMOGLOBIN, "RBC": "999", "PLT": "", ERYTHROCYTES: HEMOGLOBIN},
        UNITS: {"Г/л": "322", "г/л": "322"},
        NSI + "11.9999": {"x": "1"},
    }
    async with clinic(tmp_path) as env:
        (finding,) = await _check_own_codes(configured(env, tmp_path, {CLINIC: tables}))
    expected = (
        "«RBC»: the dictionary has no code 999",
        "«PLT»: the official code is not filled in",
        f"«{ERYTHROCYTES}»: the key is itself the official code of «Эритроциты",
        "«г/л»: the key is itself the official name of code 60",
        "«x»: the dictionary is not loaded",
    )
    for line, text in zip(finding.en.splitlines(), expected, strict=True):
        assert (finding.severity, text in line) == ("warning", True)


@pytest.mark.parametrize(
    ("table", "error"),
    [
        (f'"{CLINIC}"."{TESTS}"', None),
        (f'all."{TESTS}"', None),
        (f'"{TESTS}"', "codes"),
        (f'"{TESTS}"."{CLINIC}"', "expected a clinic's OID"),
        (f'everyone."{TESTS}"', "expected a clinic's OID"),
        ('all."11.1080"', "expected a dictionary's full OID"),
    ],
)
def test_table_must_name_its_clinics_and_its_dictionary(
    tmp_path: Path, table: str, error: str | None
) -> None:
    write_config(tmp_path)
    (tmp_path / "medmost.toml").write_text(f'{MAIN}[legal]\nin_person_services = ["ВИЧ1/2", "{HIV_SERVICE}"]')
    (tmp_path / "systems.toml").write_text(
        f'{SYSTEMS}[gosuslugi.remd.codes.{table}]\n"HGB.1" = "{HEMOGLOBIN}"'
    )
    if error is None:
        (tables,) = load_config(tmp_path, ENVIRON).systems.gosuslugi.remd.codes.values()
        assert tables == {TESTS: {"HGB.1": HEMOGLOBIN}}
    else:
        with pytest.raises(Fatal, match=error):
            load_config(tmp_path, ENVIRON)


def fhir_documents(server, folder: Path, codes: dict, listed: tuple[str, ...] = (), register=None):
    async def prepare(env) -> None:
        send_documents(env, folder, remd=register and register.at(folder))
        if register:
            register.connect(env)
        await load_dictionaries(env, samples() | WITH_HIV)
        await restart_with(env, folder, codes, listed)

    return server.synchronized(folder, prepare, channels=CHANNELS)


@pytest.mark.parametrize(("code", "system"), [("59260-0", LOINC), (ERYTHROCYTES, "urn:lab")])
async def test_fhir_code_of_another_system_gets_a_code_only_from_an_entry(
    tmp_path: Path, code: str, system: str
) -> None:
    server = laboratory()
    server.put(hemoglobin(141) | {"code": coded(code, system) | {"text": "Гемоглобин"}})
    async with fhir_documents(server, tmp_path, {}) as env:
        checked = await check(env, tmp_path)
        assert (await waiting(env), checked.codes.splitlines()[1:]) == ([], [f'"{code}" = ""  # Гемоглобин'])
        await restart_with(env, tmp_path, {CLINIC: {TESTS: {code: HEMOGLOBIN}}})
        assert list((await codes_by_result(env, "11.1080")).values()) == [{HEMOGLOBIN}]


async def test_fhir_rows_with_one_name_keep_their_own_codes_after_a_correction(tmp_path: Path) -> None:
    def row(id_: str, value: int, **members) -> dict:
        return hemoglobin(value) | {"id": id_, "code": coded(id_, "urn:lab") | {"text": "Кровь"}} | members

    async def values(env) -> dict[str, str]:
        await deliver(env)
        (document,) = await waiting(env)
        entries = etree.fromstring(document.contents.file).iter("{*}observation")
        return {entry.find("{*}code").get("code"): entry.find("{*}value").get("value") for entry in entries}

    server = laboratory()
    server.put(row("a", 4), row("b", 141), signed_report("Observation/a", "Observation/b"))
    register = Register()
    codes = {CLINIC: {TESTS: {"a": ERYTHROCYTES, "b": HEMOGLOBIN}}}
    async with fhir_documents(server, tmp_path, codes, register=register) as env:
        assert await values(env) == {ERYTHROCYTES: "4", HEMOGLOBIN: "141"}
        await sign_all(env, tmp_path)
        await register.work()
        server.put(row("b", 41, status="corrected", interpretation=[coded("LL", NSI + "99.2.257")]))
        assert await values(env) == {ERYTHROCYTES: "4", HEMOGLOBIN: "41"}


async def test_fhir_study_gets_its_code_from_an_entry(tmp_path: Path) -> None:
    server = laboratory()
    study = {
        "category": [coded("DIAG")],
        "code": coded("77", "urn:lab") | {"text": "ЭКГ"},
        "conclusion": "ecg",
    }
    server.put(signed_report("Observation/o", **study))
    async with fhir_documents(server, tmp_path, {CLINIC: {STUDIES: {"77": "7014145"}}}) as env:
        assert list((await codes_by_result(env, "11.1471")).values()) == [{"7014145"}]


def restrictions(code: str) -> dict[str, tuple[dict, tuple[str, ...], bool]]:
    """Return the entries, the listed codes, and whether they restrict a test with the local `code`."""
    entry = {TESTS: {code: HIV_TEST}}
    return {
        "own code": ({}, (code,), True),
        "mapped own code": ({CLINIC: {TESTS: {code: ERYTHROCYTES}}}, (code,), True),
        "official test": ({CLINIC: entry}, (HIV_TEST,), True),
        "its service": ({"all": entry}, (HIV_SERVICE,), True),
        "other clinic": ({OTHER: entry, CLINIC: {TESTS: {code: ERYTHROCYTES}}}, (HIV_SERVICE,), False),
    }


CASES = [("ВИЧ-1", "own code"), ("ВИЧ-1", "official test"), ("5000101", "own code")]
CASES += [("101", case) for case in restrictions("")]


@pytest.mark.parametrize(("code", "case"), CASES)
async def test_locally_coded_hiv_test_in_an_emias_panel_is_restricted(tmp_path: Path, code, case) -> None:
    codes, listed, is_restricted = restrictions(code)[case]
    async with clinic(tmp_path) as env:
        await load_dictionaries(env, WITH_HIV)
        await restart_with(env, tmp_path, codes, listed)
        put(env, "panel", BRANCH, {}, {"code": code, "name": "Антитела", "value": "обнаружены"})
        put(env, "blood", BRANCH)
        assert set(await codes_by_result(env, "11.1080")) == (
            {"blood"} if is_restricted else {"blood", "panel"}
        )
        assert (await env.states("result")).get("withheld", 0) == is_restricted


def fhir_panel(code: str, *, on_heading: bool = False):
    local = coded(code, "https://lab.example/tests")
    test = observation("hiv", code=({} if on_heading else local) | {"text": "Антитела"}, valueString="есть")
    panel = observation(
        "panel",
        code=(local if on_heading else {}) | {"text": "Госпитальный комплекс"},
        hasMember=[ref("Observation/o"), ref("Observation/hiv")],
    )
    server = laboratory()
    server.put(test, panel, signed_report("Observation/panel"))
    return server


@pytest.mark.parametrize(("code", "case"), CASES)
async def test_locally_coded_hiv_test_in_a_fhir_panel_is_restricted(tmp_path: Path, code, case) -> None:
    codes, listed, is_restricted = restrictions(code)[case]
    async with fhir_documents(fhir_panel(code), tmp_path, codes, listed) as env:
        withheld = (await env.states("result")).get("withheld", 0)
        assert (withheld, len(await waiting(env))) == ((1, 0) if is_restricted else (0, 1))


async def test_local_number_of_a_fhir_panel_itself_is_restricted(tmp_path: Path) -> None:
    async with fhir_documents(fhir_panel("101", on_heading=True), tmp_path, {}, ("101",)) as env:
        assert await env.states("result") == {"withheld": 1}


async def test_local_number_is_not_mistaken_for_a_test_of_a_listed_service(tmp_path: Path) -> None:
    async with fhir_documents(fhir_panel(HIV_TEST), tmp_path, {}, (HIV_SERVICE,)) as env:
        assert len(await waiting(env)) == 1


def is_restricted_by(withheld: tuple[str, ...], code: str) -> bool:
    """Return whether a stored FHIR result is restricted if only its second coding has the local `code`."""
    stored = signed_report()
    stored["code"]["coding"] += coded(code, "https://lab.example/tests")["coding"]
    return with_in_person_services(MAPPINGS, withheld)["result"].read(Side.EMIAS, stored).restricted


@pytest.mark.parametrize("dictionaries", [{}, WITH_HIV, samples() | WITH_HIV], ids=["none", "tests", "all"])
@pytest.mark.parametrize("code", ["68", "5000101", ERYTHROCYTES, HIV_TEST])
def test_listed_number_restricts_a_local_code_with_any_dictionaries(code: str, dictionaries: dict) -> None:
    withheld = OwnCodes().withheld_codes([code], dictionaries)
    assert (is_restricted_by(withheld, code), is_restricted_by(withheld, f"{code}1")) == (True, False)


@pytest.mark.parametrize(
    ("dictionary", "official", "is_restricted"),
    [(NSI + "11.1070", HIV_SERVICE, True), (STUDIES, "7014145", True), (UNITS, "60", False)],
)
def test_entry_for_a_listed_service_or_study_restricts(dictionary, official, is_restricted) -> None:
    withheld = OwnCodes({CLINIC: {dictionary: {"101": official}}}).withheld_codes([official], {})
    assert is_restricted_by(withheld, "101") == is_restricted


async def test_check_does_not_count_a_restricted_result(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        await restart_with(env, tmp_path, {}, ("68",))
        put(env, "panel", CLINIC, {}, {"code": "68", "name": "Антитела", "value": "обнаружены"})
        put(env, "blood")
        await deliver(env)
        checked = await check(env, tmp_path)
        assert (checked.whole, checked.lacking, checked.as_text, checked.codes) == (1, 0, [], "")


def fhir_order(code: str):
    order = {"resourceType": "ServiceRequest", "id": "s", "status": "completed", "intent": "order"}
    order |= {"subject": ref("Patient/p"), "code": coded(code, "https://lab.example/tests")}
    server = laboratory()
    server.put(order, signed_report("Observation/o", basedOn=[ref("ServiceRequest/s")]))
    return server


def reject_every_document(patch: pytest.MonkeyPatch) -> None:
    def reject(*_):
        raise missing_data_error([DataProblem("", "нет кода", "no code")])

    patch.setattr(DraftBuilder, "build", reject)


@pytest.mark.parametrize(("place", "state"), [("heading", "refused"), ("order", "signed")])
async def test_result_that_was_stored_without_a_newly_listed_code_is_not_registered(
    tmp_path: Path, monkeypatch, place: str, state: str
) -> None:
    server = fhir_order("68") if place == "order" else fhir_panel("68", on_heading=True)
    register = Register()
    monkeypatch.setattr("medmost.systems.fhir.normalize.service_codes", lambda _: {})
    if state == "refused":
        reject_every_document(monkeypatch)
    async with fhir_documents(server, tmp_path, {}, (HIV_SERVICE,), register) as env:
        offered = await waiting(env)
        assert len(offered) == (state == "signed")
        for document in offered:
            await sign(env, document, await signature(tmp_path, document.contents.file))
        monkeypatch.undo()
        env.context.clock.skipped_seconds += 1
        await restart_with(env, tmp_path, {}, (HIV_SERVICE, "68"))
        await deliver(env)
        await env.synchronize()
        await register.work()
        assert (await env.states("result"), await waiting(env)) == ({"withheld": 1}, [])
        assert not register.registered


@pytest.mark.parametrize("is_signed_during_read", [False, True])
async def test_reading_a_result_again_costs_no_signature(tmp_path: Path, is_signed_during_read) -> None:
    register = Register()
    async with fhir_documents(fhir_order("69"), tmp_path, {}, (HIV_SERVICE,), register) as env:
        (document,) = await waiting(env)
        signed = await signature(tmp_path, document.contents.file)
        if not is_signed_during_read:
            await sign(env, document, signed)
        env.context.clock.skipped_seconds += 24 * 3600 if is_signed_during_read else 1
        await restart_with(env, tmp_path, {}, (HIV_SERVICE, "68"))
        await env.engine.deliverers[Side.GOSUSLUGI]._run_once()
        rows = await env.database.read(lambda tx: env.context.load_pairs(tx, [document.pair]))
        assert rows[document.pair].pair.emias.is_unread
        if is_signed_during_read:
            await sign(env, document, signed)
        await env.synchronize()
        await register.work()
        assert list(register.registered.values()) == [document.contents.file]


async def test_signed_correction_is_registered_after_it_is_read_again(tmp_path: Path, monkeypatch) -> None:
    server = laboratory()
    register = Register()
    async with fhir_documents(server, tmp_path, {}, (HIV_SERVICE,), register) as env:
        await sign_all(env, tmp_path)
        await register.work()
        server.put(hemoglobin(41))
        await deliver(env)
        (correction,) = await waiting(env)
        await sign(env, correction, await signature(tmp_path, correction.contents.file))
        counted = []
        monkeypatch.setattr(UnitOfWork, "count_change", lambda *arguments: counted.append(arguments))
        env.context.clock.skipped_seconds += 1
        await restart_with(env, tmp_path, {}, (HIV_SERVICE, "68"))
        await deliver(env)
        await env.synchronize()
        await register.work()
        assert correction.contents.file in register.registered.values()
        assert (await env.states("result"), await waiting(env), counted) == ({"level": 1}, [], [])


async def test_signed_document_keeps_its_edition_when_a_dictionary_allows_another(tmp_path: Path) -> None:
    register = Register()

    def showing(edition: str, version: str) -> dict:
        rows = [[number, number, number, str(number == edition).lower()] for number in ("75", "186")]
        oid = NSI + "99.2.1253"
        return {oid: Dictionary(oid, version, "Видимость", ["ID", "NAME", "doc_kind", "doc_visible"], rows)}

    async with clinic(tmp_path, remd=register.at(tmp_path), editions={}) as env:
        register.connect(env)
        await load_dictionaries(env, showing("186", "8"))
        put(env, "signed")
        await deliver(env)
        (document,) = await waiting(env)
        await sign(env, document, await signature(tmp_path, document.contents.file))
        await load_dictionaries(env, showing("75", "9"))
        put(env, "new")
        await deliver(env)
        await register.work()
        assert (document.edition, [later.edition for later in await waiting(env)]) == ("186", ["75"])
        assert list(register.registered.values()) == [document.contents.file]


async def test_new_entry_restricts_a_result_that_an_earlier_release_has_stored(tmp_path: Path) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("medmost.systems.fhir.normalize.service_codes", lambda _: {})
        async with fhir_documents(fhir_panel("101"), tmp_path, {}, (HIV_SERVICE,)) as env:
            assert len(await waiting(env)) == 1
            await restart_with(env, tmp_path, {CLINIC: {TESTS: {"101": HIV_TEST}}}, (HIV_SERVICE,))
            await deliver(env)
            assert (await env.states("result"), await waiting(env)) == ({"withheld": 1}, [])


def test_result_without_a_clinic_is_restricted_by_the_entries_of_every_clinic() -> None:
    withheld = OwnCodes({OTHER: {TESTS: {"101": HIV_TEST}}}).withheld_codes([HIV_TEST], {})
    mapping = with_in_person_services(mappings(), withheld)["result"]
    restricted = {
        (oid, code)
        for oid in (CLINIC, None)
        for code in ("101", "101.2")
        if mapping.read(
            Side.EMIAS, record("result", organization_oid=oid, observations=[ROW | {"code": code}])
        ).restricted
    }
    assert restricted == {(None, "101")}


@pytest.mark.parametrize(
    ("table", "entry", "offset", "error"),
    [
        (f'"{CLINIC}"."{TESTS}"', '"HGB.1" = 1017128', 2, "a quoted string"),
        (f'"{CLINIC}"."{TESTS}"', 'HGB.1 = "1017128"', 2, "in quotes"),
        (f'{CLINIC}."{TESTS}"', 'HGB = "1017128"', 1, "put the OID .* in quotes"),
        (f"all.{TESTS}", 'HGB = "1017128"', 1, "put the OID .* in quotes"),
        (f'everyone."{TESTS}"', 'HGB = "1017128"', 1, "a clinic's OID"),
        ('all."11.1080"', 'HGB = "1017128"', 1, "full OID"),
    ],
)
def test_mistake_is_reported_at_its_own_line(tmp_path, table, entry, offset, error) -> None:
    write_config(tmp_path)
    start = f"{SYSTEMS}[gosuslugi.remd]\ndefaults_confirmed = true\n"
    (tmp_path / "systems.toml").write_text(f"{start}[gosuslugi.remd.codes.{table}]\n{entry}")
    with pytest.raises(Fatal, match=f"systems.toml:{len(start.splitlines()) + offset}: .*{error}"):
        load_config(tmp_path, ENVIRON)


async def test_check_warns_about_a_clinic_that_does_not_exist(tmp_path) -> None:
    scopes = ("all", CLINIC, CLINIC + "1")
    own_codes = OwnCodes({scope: {TESTS: {"HGB": HEMOGLOBIN}} for scope in scopes})
    async with clinic(tmp_path, own_codes=own_codes) as env:
        app = SimpleNamespace(context=env.context, database=env.database, drafts=DRAFTS[env.engine])
        (finding,) = await _check_own_codes(app)
        assert f"no clinic has the OID {CLINIC}1," in str(finding)
