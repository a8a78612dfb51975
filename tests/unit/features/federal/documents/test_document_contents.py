"""A document contains only data from its record, and its registration request matches it."""

from typing import Any

import pytest
from lxml import etree

from medmost.features.federal.documents.cda.parse import DocumentCard, card_values, read_header
from medmost.features.federal.documents.cda.template_data import DocumentNumber
from medmost.features.federal.documents.cda.times import parse_timestamp
from medmost.systems.soap.envelope import Templates
from support.documents.samples import example, make

CLINIC = "1.2.643.5.1.13.13.12.2.77.10425"


def render(number: str, kind: str = "result", **fields: Any) -> etree._Element:
    _, document = make(kind, example(kind, **fields), among=(number,))
    assert document.problems == ()
    return etree.fromstring(document.body)


def hemoglobin(**fields: Any) -> list[dict[str, Any]]:
    row = {
        "code": "1017128",
        "name": "Гемоглобин",
        "value": "248",
        "unit": "г/л",
        "low": "120",
        "high": "160",
    }
    return [row | {"flag": None} | fields]


def values_for_request(file: bytes) -> dict[str, Any]:
    card = DocumentCard(
        uid="1",
        edition="1",
        editions_version="1",
        roles_version="1",
        file=file,
        by_doctor=b"",
        by_organization=b"",
    )
    return card_values(card)


def request(file: bytes, system: str = "") -> etree._Element:
    return etree.fromstring(str(Templates().fill("remd-register", system=system, **values_for_request(file))))


def test_request_template_gets_the_file_the_version_and_the_organizations_name() -> None:
    _, document = make("result", example("result"), number=DocumentNumber("7", 3))
    values = values_for_request(document.body)
    assert (values["file"], values["version"]) == (document.body, "3")
    assert values["organization_name"] == example("organization")["full_name"]


def test_signer_is_the_author_only_if_there_is_no_legal_authenticator() -> None:
    root = render("186")
    root.find("{*}author//{*}family").text = "Авторов"
    assert read_header(etree.tostring(root)).doctor_name == "Зверев Артём Дмитриевич"
    root.remove(root.find("{*}legalAuthenticator"))
    file = etree.tostring(root)
    doctor = values_for_request(file)["doctor"]
    assert (doctor["surname"], doctor["snils"]) == ("Авторов", example("result")["doctor_snils"])
    assert read_header(file).doctor == doctor["snils"]


@pytest.mark.parametrize("number", ["186", "75"])
@pytest.mark.parametrize(("flag", "code"), [(None, None), ("normal", "N"), ("high", "H"), ("low", "L")])
def test_interpretation_comes_only_from_the_record(number: str, flag: str | None, code: str | None) -> None:
    (element,) = render(number, observations=hemoglobin(flag=flag)).iter("{*}interpretationCode")
    assert (element.get("code"), element.get("nullFlavor")) == (code, None if code else "NI")


def test_flag_without_a_code_blocks_the_document() -> None:
    _, document = make("result", example("result", observations=hemoglobin(flag="resistant")))
    assert (document.body, [missing.field for missing in document.problems]) == (
        b"",
        ["observations[0].flag"],
    )


@pytest.mark.parametrize(
    ("fields", "text", "limits"),
    [
        ({"flag": "high"}, "Гемоглобин: 248 г/л, референсный интервал 120–160, выше нормы", ["120", "160"]),
        ({"low": None}, "Гемоглобин: 248 г/л, референсный интервал до 160", [None, "160"]),
        ({"high": None, "low": "0"}, "Гемоглобин: 248 г/л, референсный интервал от 0", ["0", None]),
        ({"low": None, "high": None, "value": "<20"}, "Гемоглобин: <20 г/л", []),
    ],
)
def test_readable_part_shows_ranges_and_flags(fields: dict, text: str, limits: list) -> None:
    root = render("186", observations=hemoglobin(**fields))
    assert text in [paragraph.text for paragraph in root.iter("{*}paragraph")]
    assert [limit.get("value") for limit in root.iterfind(".//{*}observationRange/{*}value/*")] == limits


@pytest.mark.parametrize(("dose", "booster"), [("RV1", "true"), ("V2", "false"), ("3", None)])
def test_booster_is_stated_only_if_the_dose_specifies_it(dose: str, booster: str | None) -> None:
    root = render("170", "vaccination", dose=dose)
    stated = [code.getnext().get("value") for code in root.iterfind(".//{*}code[@code='9026']")]
    assert stated == ([booster] if booster else [])


@pytest.mark.parametrize("department", [None, f"{CLINIC}.0.77"])
def test_department_is_in_the_file_and_the_request(department: str | None) -> None:
    root = render("186", organization_oid=department or CLINIC)
    assert root.find(".//{*}providerOrganization/{*}id").get("extension") == department
    card = request(etree.tostring(root), "emdr-rmis-42")
    paths = ("{*}organization", "{*}department/{*}localId", "{*}system")
    assert [card.findtext(path) for path in paths] == [CLINIC, department, "emdr-rmis-42"]


def test_old_vaccination_is_dated_by_creation_and_keeps_its_own_date() -> None:
    root = render("170", "vaccination", date="2015-06-15")
    assert request(etree.tostring(root)).findtext("{*}creationDateTime") == "2026-12-01T10:15:00+03:00"
    assert root.find(".//{*}substanceAdministration/{*}effectiveTime").get("value") == "20150615"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("202612011100+04", "2026-12-01T11:00:00+04:00"),
        ("20261201110059.25-0330", "2026-12-01T11:00:59-03:30"),
        ("202612011100Z", "2026-12-01T11:00:00+00:00"),
        ("20261201", None),
        ("202612011100", None),
        ("202613011100+0300", None),
        ("202612011100+9900", None),
    ],
)
def test_timestamp_needs_a_time_and_a_zone(text: str, expected: str | None) -> None:
    timestamp = parse_timestamp(text)
    assert (timestamp and timestamp.isoformat()) == expected


@pytest.mark.parametrize("number", ["186", "174"])
@pytest.mark.parametrize(
    ("unit", "text"),
    [("1", "МНО: 3"), ("{INR}", "МНО: 3"), ("1/л", "МНО: 3 1/л"), ("{кл}/л", "МНО: 3 {кл}/л")],
)
def test_dimensionless_unit_is_omitted_from_the_text(number: str, unit: str, text: str) -> None:
    rows = hemoglobin(name="МНО", value="3", unit=unit, low=None, high=None)
    category = "laboratory" if number == "186" else "diagnostic"
    root = render(number, observations=rows, category=category, study_code="7014145")
    assert text in [paragraph.text for paragraph in root.iter("{*}paragraph")]
    if number == "186":
        assert root.find(".//{*}observation/{*}value").text == text.removeprefix("МНО: ")


@pytest.mark.parametrize(("number", "category"), [("186", "laboratory"), ("174", "diagnostic")])
def test_each_line_of_a_conclusion_is_a_paragraph(number: str, category: str) -> None:
    conclusion = "Критическое значение\r\n\nКалий <2"
    root = render(number, conclusion=conclusion, document_url=None, category=category, study_code="7014145")
    paragraphs = [paragraph.text for paragraph in root.iter("{*}paragraph")]
    assert paragraphs[-2:] == ["Критическое значение", "Калий <2"]
