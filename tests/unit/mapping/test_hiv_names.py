"""If the list of in-person services covers HIV tests, they are withheld by their names too."""

from __future__ import annotations

import re

import pytest

from medmost.domain.record import Side
from medmost.features.federal.documents.dictionaries.readers import read_dictionaries
from medmost.mapping.hiv_names import HIV_CODES, names_hiv
from medmost.mapping.load import with_in_person_services
from medmost.mapping.restrictions import ASSIGNING_DICTIONARIES, CodeList, assigned_codes
from support.memory.app import mappings
from support.memory.fhir_clinic import MAPPINGS, FhirClinic, observation, patient, ref, report
from support.memory.patients import result
from support.paths import ROOT, SHARED

HIV_ROW = {"name": "Антитела к ВИЧ 1/2 и антиген p24", "value": "обнаружены"}
POLICY = "7756410834123459"


@pytest.mark.parametrize(
    "name",
    [
        *("антиВИЧ", "АТ_ВИЧ", "ВИЧ1/2", "anti-HIV", "HIVAb", "HIVAg", "Без ВИЧ", "вич-инфекция", "(ВИЧ)"),
        *(
            "AntiHIV1+2",
            "ATВИЧ",
            "АгАтВИЧ",
            "РНКВИЧ",
            "HIV_RNA",
            "HIVcombi",
            "HIVI/II",
            "p24HIV",
            "ВИЧинфекция",
        ),
        *("АТкВИЧ", "HIVp24", "aHIV 1/2", "ВИЧскрининг", "HIVcombiPT", "скринингВИЧ"),
        "\N{LATIN CAPITAL LETTER B}ИЧ",
        "\N{CYRILLIC CAPITAL LETTER EN}IV",
        "H\N{CYRILLIC CAPITAL LETTER BYELORUSSIAN-UKRAINIAN I}V",
        "\N{CYRILLIC SMALL LETTER A}nti\N{CYRILLIC CAPITAL LETTER EN}IV",
        "Антитела\N{ZERO WIDTH SPACE}ВИЧ",
        "Вирус иммунодефицита\N{NO-BREAK SPACE}человека",
        "АТ_К_ВИРУСУ_ИММУНОДЕФИЦИТА",
        "Human\N{THIN SPACE} immunodeficiency\tvirus",
    ],
)
def test_name_of_an_hiv_test(name: str) -> None:
    assert names_hiv([None, "Глюкоза", name])


@pytest.mark.parametrize(
    "names",
    [
        *(
            ["первичный"],
            ["Иванович"],
            ["пер\N{SOFT HYPHEN}вич\N{SOFT HYPHEN}ный"],
            ["Вичуга"],
            ["Археология"],
        ),
        *(["hives"], ["archive"], ["Chives IgE"], ["ВПЧ 16"], ["Первичный иммунодефицит"]),
        ["Первичные иммунодефициты человека"],
        ["Скрининг иммунодефицита", "Человеческий лейкоцитарный антиген"],
    ],
)
def test_other_names(names: list[str]) -> None:
    assert not names_hiv(names)


def reading(services: list[str], **fields):
    mapping = with_in_person_services(mappings(), services)["result"]
    return mapping.read(Side.EMIAS, result(POLICY, "d", **fields))


@pytest.mark.parametrize(
    ("services", "is_withheld"),
    [
        *((entries, True) for entries in (["A26.06.049"], ["А26.06"], ["A26.06.049.001"], ["1170307"])),
        *((entries, True) for entries in (["HIV1/2"], ["ВИЧ"], ["*|HIV-AB"])),
        *((entries, False) for entries in ([], ["A26.06.041"], ["S-068"], ["A26.06.0490"])),
    ],
)
def test_names_count_only_if_the_list_covers_hiv(services: list[str], is_withheld: bool) -> None:
    for fields in ({"observations": [HIV_ROW]}, {"title": "ВИЧ, скрининг"}):
        found = reading(services, **fields)
        assert (found.restricted, found.is_restricted_by_name) == (is_withheld, is_withheld)


def test_conclusions_and_values_are_not_names() -> None:
    row = {"name": "Комментарий", "value": "сдать кровь на ВИЧ"}
    assert not reading(["A26.06.049"], conclusion="Раздел: ВИЧ", observations=[row]).restricted


def test_name_is_not_the_reason_if_a_code_is_listed_and_gives_no_code() -> None:
    coded = reading(["1126390"], observations=[HIV_ROW | {"code": "1126390"}])
    assert (coded.restricted, coded.is_restricted_by_name) == (True, False)
    assert reading(["1126390"], observations=[HIV_ROW]).fields["observations"][0]["code"] is None


@pytest.mark.parametrize(("panel", "is_withheld"), [("Скрининг ВИЧ", True), ("Серология", False)])
async def test_name_of_a_fhir_panel_that_has_no_row(panel: str, is_withheld: bool) -> None:
    clinic = FhirClinic(
        patient(),
        observation("panel", code={"text": panel}, hasMember=[ref("Observation/o")]),
        observation(
            code={"text": "Антитела"}, valueString="обнаружены", note=[{"text": "ВИЧ не исследован"}]
        ),
        report("Observation/panel"),
    )
    mapping = with_in_person_services(MAPPINGS, ["A26.06.049"])["result"]
    assert mapping.read(Side.EMIAS, (await clinic.record("result", "r")).doc).restricted is is_withheld


@pytest.mark.parametrize("name", ["HIV 1+2 Ab", "HCV Ab"])
@pytest.mark.parametrize("place", ["coding", "other report"])
async def test_fhir_value_is_also_named_by_its_code_and_its_other_reports(
    tmp_path, place: str, name: str
) -> None:
    code = {"text": "Антитела"} | (
        {"coding": [{"code": "7918-6", "display": name}]} if place == "coding" else {}
    )
    other = report("Observation/o", id="other", code={"text": name if place == "other report" else "Сводка"})
    clinic = FhirClinic(
        patient(), observation(code=code, valueString="обнаружены"), other, report("Observation/o")
    )
    async with clinic.synchronized(
        tmp_path, compiled=with_in_person_services(MAPPINGS, ["A26.06.049"])
    ) as app:
        assert await app.states("result") == {"withheld" if "HIV" in name else "level": 2}


@pytest.mark.parametrize("hiv_row", ["Observation/hiv", "#hiv"])
async def test_title_of_a_larger_report_does_not_withhold_one_of_its_values(tmp_path, hiv_row: str) -> None:
    hiv = observation("hiv", code={"text": "Антитела"}, valueString="обнаружены")
    contained = {"contained": [hiv]} if hiv_row == "#hiv" else {}
    larger = report("Observation/o", hiv_row, id="all", code={"text": "Биохимия, ВИЧ, RW"}, **contained)
    alt = observation(code={"text": "АЛТ"}, valueString="24")
    clinic = FhirClinic(patient(), alt, *([] if contained else [hiv]), larger, report("Observation/o"))
    async with clinic.synchronized(
        tmp_path, compiled=with_in_person_services(MAPPINGS, ["A26.06.049"])
    ) as app:
        assert await app.states("result") == {"withheld": 1, "level": 1}


@pytest.mark.parametrize("page", ["docs/en/going-live.md", "docs/ru/going-live.md"])
def test_codes_are_those_of_the_manual(page: str) -> None:
    listed = re.search(r"in_person_services = \[\n(.*?)\]", (ROOT / page).read_text(), re.DOTALL)[1]
    assert tuple(re.findall(r'"(.+?)"', listed)) == HIV_CODES


@pytest.mark.slow
@pytest.mark.skipif(not (SHARED / "nsi").is_dir(), reason="needs the official dictionaries")
def test_official_names_match_exactly_for_the_tests_that_the_list_withholds() -> None:
    files = [SHARED / "nsi" / f"{oid}.csv" for oid in ASSIGNING_DICTIONARIES]
    tables = {table.oid: table for table in read_dictionaries(files)}
    withheld = CodeList([*HIV_CODES, *assigned_codes(HIV_CODES, tables)])
    for table in tables.values():
        columns = ("FULLNAME", "SHORTNAME", "ENGLISHNAME", "NAME", "SYNONYMS")
        named = {code for code in table.codes if names_hiv(table.value(code, name) for name in columns)}
        assert named == set(filter(withheld.includes, table.codes))
