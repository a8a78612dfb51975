"""A document has a code only if it is certain, and the laboratory's own words wherever text is allowed."""

import hashlib

import pytest
from lxml import etree

from medmost.features.federal.documents.cda.preview import read_preview
from medmost.features.federal.documents.cda.render import RenderedDocument
from support.documents.samples import NSI, codes_in, example, make, samples

ROW = example("result")["observations"][0]


def result(*rows: dict, edition: str = "186", **options) -> RenderedDocument:
    dictionaries = options.pop("dictionaries", None)
    record = example("result", observations=[ROW | row for row in rows or [{}]], **options)
    return make("result", record, among=(edition,), dictionaries=dictionaries)[1]


def texts(document: RenderedDocument) -> list[str]:
    return [value.text for value in etree.fromstring(document.body).iterfind(".//{*}observation/{*}value")]


@pytest.mark.parametrize(
    ("unit", "code"),
    [
        *{"%": "53", "‰": "54", "пг": "13", "пг%": "87", "Ед/л": "134", "ЕД/л": "425"}.items(),
        *((unit, "322") for unit in ("10^9/л", "10*9/л", "×10⁹/л", "х 10^9 / л", "*10*9/л")),
    ],
)
def test_official_short_name_gets_its_code(unit: str, code: str) -> None:
    document = result({"unit": unit})
    assert (codes_in(document.body, "11.1358"), document.uncoded) == ({code}, ())


@pytest.mark.parametrize("unit", ["/мкл", "Г/л", "мЕ/л", "c", "в п/з", "109/л", None])
def test_number_with_any_other_unit_is_sent_as_text(unit: str | None) -> None:
    document = result({"unit": unit})
    value = f"134.5 {unit or ''}".strip()
    assert (codes_in(document.body, "11.1358"), texts(document)) == (set(), [value])
    assert f"{value}, референсный интервал 120–160, норма" in read_preview(document.body).sections[-1][1][1]


def test_rows_without_a_code_or_a_value_stay_in_the_readable_part() -> None:
    document = result(
        {},
        {"code": "ФЕР", "name": "Ферритин", "flag": "high"},
        {"code": None, "name": "Индекс"},
        {"code": "1017375", "name": "Эритроциты", "value": None, "flag": "low"},
    )
    assert codes_in(document.body, "11.1080") == {ROW["code"]}
    assert read_preview(document.body).sections[-1][1][2:5] == [
        "Ферритин: 134.5 г/л, референсный интервал 120–160, выше нормы",
        "Индекс: 134.5 г/л, референсный интервал 120–160, норма",
        "Эритроциты, г/л, референсный интервал 120–160, ниже нормы",
    ]


def test_result_needs_one_row_with_a_code_and_a_value() -> None:
    document = result({"code": "ФЕР"}, {"value": None})
    fields = [problem.field for problem in document.problems]
    assert (document.body, fields) == (b"", ["observations[0].code", "observations[1].value"])
    assert "«ФЕР» (map it to an official code in gosuslugi.remd.codes)" in document.problems[0].en


@pytest.mark.parametrize(
    ("specimen", "codes"),
    [
        ("Моча (разовая)", {"145"}),
        ("КРОВЬ ВЕНОЗНАЯ", {"108"}),
        ("Сыворотка крови (венозная)", {"208"}),
        ("Кровь венозная (сыворотка)", set()),
    ],
)
def test_remark_that_names_another_specimen_is_not_ignored(specimen: str, codes: set[str]) -> None:
    document = result(edition="75", specimen=specimen)
    assert (codes_in(document.body, "11.1081"), bool(document.problems)) == (codes, not codes)


def test_flag_that_the_dictionary_does_not_have_stays_in_the_readable_part() -> None:
    flags = samples()[NSI + "99.2.257"]
    without_normal = type(flags)(flags.oid, flags.version, flags.name, flags.columns, flags.rows[1:])
    document = result(dictionaries=samples() | {flags.oid: without_normal})
    assert b'<interpretationCode nullFlavor="NI"/>' in document.body
    assert read_preview(document.body).sections[-1][1][1].endswith("норма")


def test_missing_dictionary_of_units_does_not_turn_numbers_into_text() -> None:
    dictionaries = {oid: table for oid, table in samples().items() if not oid.endswith("1358")}
    (problem,) = result(dictionaries=dictionaries).problems
    assert "11.1358 is not loaded" in problem.en
    assert result({"value": "нет", "unit": None}, dictionaries=dictionaries).problems == ()


def test_region_with_one_digit_is_read() -> None:
    regions = samples()[NSI + "99.2.206"]
    adygea = type(regions)(regions.oid, "1", regions.name, regions.columns, [["1", "Республика Адыгея"]])
    document = result(organization_oid=f"{NSI}12.2.1.15", dictionaries=samples() | {regions.oid: adygea})
    assert codes_in(document.body, "99.2.206") == {"1"}


RELEASED_ROWS = (
    {},
    {"value": "<5", "flag": None, "low": None},
    {"value": "0-1", "unit": "в п/з", "low": None, "high": None},
    {"value": "нет", "unit": None, "flag": "high"},
    {"unit": "10*9/л", "high": "до 9"},
)


@pytest.mark.parametrize(
    ("edition", "digest"),
    [
        ("186", "956ddda443df"),
        ("75", "e9578b787e2c"),
        ("174", "cb0f917ee3ab"),
        ("110", "f5cf4910a7dd"),
        ("170", "ceb2b7a68706"),
    ],
)
def test_right_document_of_release_0_9_is_reproduced_so_that_its_signature_stays_valid(
    edition: str, digest: str
) -> None:
    if edition == "170":
        document = make("vaccination", example("vaccination"))[1]
    else:
        category = "laboratory" if edition in ("186", "75") else "diagnostic"
        record = example("result", category=category, study_code="7014145")
        record["observations"] = [record["observations"][0] | row for row in RELEASED_ROWS]
        document = make("result", record, among=(edition,), facts=None)[1]
    assert hashlib.sha256(document.body).hexdigest()[:12] == digest


@pytest.mark.parametrize(
    ("position", "codes"),
    [
        ("110", {"110"}),
        ("врач-терапевт участковый", {"110"}),
        ("Врач-терапевт участковый (стажёр)", set()),
        ("Терапевт", set()),
    ],
)
def test_position_is_coded_by_its_exact_official_title(position: str, codes: set[str]) -> None:
    document = result(doctor_post=position)
    assert (codes_in(document.body, "11.1002"), bool(document.problems)) == (codes, not codes)
