"""Every row of the official dictionaries gets its own code in a document, and never that of another row."""

from collections.abc import Callable

import pytest

from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.systems.fhir.terminology import LOINC, SERVICES, UCUM, Terminology
from support.documents.samples import NSI, codes_in, example, make, samples
from support.documents.schematron import official_dictionaries

pytestmark = pytest.mark.slow
RESULT = example("result")
ROW = RESULT["observations"][0] | {"low": None, "high": None, "flag": None}
RECORDS = {
    "186": ("result", RESULT),
    "75": ("result", RESULT),
    "174": ("result", RESULT | {"category": "diagnostic"}),
    "170": ("vaccination", example("vaccination")),
}
PARENTS = (example("policy"), example("organization"))


def table(oid: str) -> Dictionary:
    return official_dictionaries()[NSI + oid]


def codes_by_text(oid: str, column: str, key: str = "ID") -> dict[str, set[str]]:
    """Return each value of a column with the codes of its rows. The product's lookups are not used."""
    dictionary = table(oid)
    found: dict[str, set[str]] = {}
    for cells in dictionary.rows:
        row = dict(zip(dictionary.columns, cells, strict=True))
        for text in {part.strip() for part in row[column].split(";")} - {"", "0"}:
            found.setdefault(text, set()).add(row[key])
    assert found
    return found


def written(oid: str, edition: str, **fields) -> set[str] | None:
    """Return the codes of one dictionary in a document, or None if the record is rejected."""
    kind, record = RECORDS[edition]
    dictionaries = samples() | official_dictionaries()
    _, document = make(kind, record | fields, *PARENTS, dictionaries=dictionaries, among=(edition,))
    return None if document.problems else codes_in(document.body, oid)


def unit_codes(unit: str) -> set[str]:
    codes = written("11.1358", "186", observations=[ROW | {"unit": unit}])
    assert codes is not None, f"a result in {unit} is rejected"
    return codes


def wrong(cases: dict[str, set[str]], find: Callable[[str], set[str] | None]) -> dict[str, set[str]]:
    return {text: found for text, right in cases.items() if (found := find(text)) and not found <= right}


def test_each_short_name_of_a_unit_gets_its_code_unless_two_units_share_it() -> None:
    names = codes_by_text("11.1358", "SHORTNAME")
    expected = {name: codes if len(codes) == 1 else set() for name, codes in names.items()}
    assert {name: unit_codes(name) for name in names} == expected


@pytest.mark.parametrize("column", ["PRINTNAME", "FULLNAME"])
def test_other_names_of_a_unit_get_no_wrong_code(column: str) -> None:
    short_names = codes_by_text("11.1358", "SHORTNAME")
    names = codes_by_text("11.1358", column)
    assert wrong({name: codes for name, codes in names.items() if name not in short_names}, unit_codes) == {}


def test_units_of_the_official_tests_get_no_wrong_code() -> None:
    short_names = codes_by_text("11.1358", "SHORTNAME")
    compact = {name.replace(" ", ""): codes for name, codes in short_names.items()}
    cases = {unit: compact.get(unit.replace(" ", ""), set()) for unit in codes_by_text("11.1080", "UNIT")}
    assert wrong(cases, unit_codes) == {}


def test_ucum_units_get_no_wrong_code() -> None:
    terms = Terminology(dict(official_dictionaries()))
    cases: dict[str, set[str]] = {}
    for ucum, codes in codes_by_text("11.1358", "UCUM").items():
        cases.setdefault(ucum.replace("L", "l"), set()).update(codes)

    def find(ucum: str) -> set[str]:
        quantity = terms.named({"valueQuantity": {"value": 1, "system": UCUM, "code": ucum}})["valueQuantity"]
        return unit_codes(quantity.get("unit", ucum))

    assert (wrong(cases, find), find("mmol/L")) == ({}, {"195"})


def test_each_test_gets_its_code() -> None:
    codes = list(codes_by_text("11.1080", "ID"))
    for start in range(0, len(codes), 500):
        batch = codes[start : start + 500]
        rows = [ROW | {"code": code, "value": "нет", "unit": None} for code in batch]
        assert written("11.1080", "186", observations=rows) == set(batch)


@pytest.mark.parametrize(
    ("oid", "system", "column"),
    [("11.1080", LOINC, "LOINC"), ("11.1471", LOINC, "LOINC"), ("11.1471", SERVICES, "NMU")],
)
def test_fhir_codings_get_no_wrong_code(oid: str, system: str, column: str) -> None:
    terms = Terminology(dict(official_dictionaries()))
    cases = codes_by_text(oid, column)
    found = {
        code: {terms.code({"coding": [{"system": system, "code": code}]}, NSI + oid)} - {""} for code in cases
    }
    assert (wrong(cases, found.get), any(found.values())) == ({}, True)


@pytest.mark.parametrize(
    ("oid", "edition", "field", "column", "pattern"),
    [
        ("11.1471", "174", "study_code", "ID", "{}"),
        ("11.1081", "75", "specimen", "SPECIMEN", "{}"),
        ("11.1002", "170", "doctor_post", "ID", "{}"),
        ("11.1078", "170", "vaccine_code", "ID", "{}"),
        ("99.2.848", "170", "group_code", "ID", "{}"),
        ("99.2.206", "170", "organization_oid", "ID", NSI + "12.2.{}.10425"),
    ],
)
def test_each_row_gets_its_required_code(
    oid: str, edition: str, field: str, column: str, pattern: str
) -> None:
    cases = codes_by_text(oid, column)
    assert {text: written(oid, edition, **{field: pattern.format(text)}) for text in cases} == cases


@pytest.mark.parametrize(
    "specimen", ["Моча (осадок)", "Кровь венозная (плазма)", "Плазма крови (бедная тромбоцитами)"]
)
def test_specimen_with_a_more_exact_code_does_not_get_the_general_one(specimen: str) -> None:
    assert written("11.1081", "75", specimen=specimen) is None


def test_simulator_uses_the_registry_column_names() -> None:
    official = official_dictionaries()
    for oid in samples().keys() & official.keys():
        assert set(samples()[oid].columns) <= set(official[oid].columns), oid
    for code in samples()[NSI + "11.1358"].codes:
        assert samples()[NSI + "11.1358"].name_of(code) == table("11.1358").name_of(code)
