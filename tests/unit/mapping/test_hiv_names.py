"""HIV tests are always withheld: by their codes, their names and the sentences that mention them."""

import pytest

from medmost.config import load_config
from medmost.domain.record import Side
from medmost.domain.results.hiv_names import ASSIGNED_HIV_CODES, HIV_CODES, names_hiv
from medmost.features.federal.documents.dictionaries.own_codes import OwnCodes
from medmost.features.federal.documents.dictionaries.readers import read_dictionaries
from medmost.mapping.load import with_in_person_services
from medmost.mapping.restrictions import ASSIGNING_DICTIONARIES, CodeList, assigned_codes
from support.config_files import ENVIRON, write_config
from support.memory.app import mappings
from support.memory.fhir_clinic import MAPPINGS, FhirClinic, observation, patient, ref, report
from support.memory.patients import result
from support.paths import SHARED

HIV_ROW = {"name": "Антитела к ВИЧ 1/2 и антиген p24", "value": "обнаружены"}
FOOTER = "Результат теста на ВИЧ сообщает только врач."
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
        *(
            "Ф-50",
            "ф50",
            "Ф. 50",
            "Кровь на форму 50",
            "форма № 50",
            "Ф\N{EN DASH}50, RW",
            "результат формы 50",
        ),
        *("Анализ на СПИД", "Центр СПИДа", "антиСПИД", "В\N{SOFT HYPHEN}ИЧ"),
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
        *(["CH50"], ["СА-50"], ["ГФ-50"], ["Ф-500"], ["трикуспидальный"], ["спидометр"], ["Вичугская ЦРБ"]),
        *(["формула 50 клеток"], ["овальной формы 50 на 30"], ["Незрелые формы 50"], ["форма 50 %"]),
        *(["форма 50х30"], ["ф 50 мм"], ["Ф", "50"]),
        ["Первичные иммунодефициты человека"],
        ["Скрининг иммунодефицита", "Человеческий лейкоцитарный антиген"],
    ],
)
def test_other_names(names: list[str]) -> None:
    assert not names_hiv(names)


def reading(services: list[str], standard: tuple[str, ...] = (), **fields):
    mapping = with_in_person_services(mappings(), services, standard)["result"]
    return mapping.read(Side.EMIAS, result(POLICY, "d", **fields))


@pytest.mark.parametrize("value", [None, "[]", "A26.06.041"])
def test_setting_only_adds_to_the_hiv_codes(tmp_path, value: str | None) -> None:
    write_config(tmp_path)
    legal = load_config(
        tmp_path, ENVIRON | ({"MEDMOST_LEGAL__IN_PERSON_SERVICES": value} if value else {})
    ).legal
    assert set(legal.withheld_services) == {*HIV_CODES, *legal.in_person_services}
    assert reading(list(legal.withheld_services), code="A26.06.049.001").restricted


@pytest.mark.parametrize(
    ("fields", "sentences"),
    [
        ({"observations": [HIV_ROW], "conclusion": FOOTER}, ()),
        ({"title": "ВИЧ, скрининг"}, ()),
        ({"conclusion": "Гемолиза нет. ИФА на ВИЧ положительный\nПовторить"}, ("ИФА на ВИЧ положительный",)),
        ({"conclusion": "Найден вирус\nиммунодефицита"}, ("Найден вирус иммунодефицита",)),
        (
            {"conclusion": f"{FOOTER}\nВИРУС\nИММУНОДЕФИЦИТА", "specimen": None, "device": None},
            (FOOTER, "ВИРУС ИММУНОДЕФИЦИТА"),
        ),
        ({"specimen": "Кровь на ВИЧ"}, ("Кровь на ВИЧ",)),
        ({"observations": [{"name": "Комментарий", "value": "ВИЧ обнаружен"}]}, ("ВИЧ обнаружен",)),
        ({"cancel_reason": "Повторить Ф-50"}, ("Повторить Ф-50",)),
    ],
)
def test_names_withhold_and_texts_hold_without_a_list(fields: dict, sentences: tuple[str, ...]) -> None:
    found = reading([], **fields)
    assert found.restricted == found.is_restricted_by_name == (not sentences)
    assert tuple(doubt.subject for doubt in found.doubts) == sentences


@pytest.mark.parametrize(
    ("fields", "is_withheld"),
    [
        ({"conclusion": f"Норма. {FOOTER}"}, False),
        ({"conclusion": FOOTER.upper().replace(" ", "\n  ", 3).rstrip(".")}, False),
        ({"conclusion": f"Калий: {FOOTER}", "observations": [{"name": "Калий", "value": "4"}]}, False),
        ({"conclusion": f"Примечание к результату: {FOOTER}"}, False),
        ({"conclusion": "Врач сообщает: гепатиты; ВИЧ; сифилис."}, False),
        ({"conclusion": "ВИЧ; положительно"}, True),
        ({"conclusion": f"{FOOTER} Антитела к ВИЧ обнаружены."}, True),
        ({"conclusion": f"{FOOTER.rstrip('.')}: он положительный"}, True),
        ({"title": FOOTER}, True),
    ],
)
def test_listed_sentence_does_not_count(fields: dict, is_withheld: bool) -> None:
    found = reading([], (FOOTER, "Врач сообщает: гепатиты; ВИЧ; сифилис"), **fields)
    assert bool(found.strictness) is is_withheld


@pytest.mark.parametrize("name", ["Антитела к ВИЧ", "Калий"])
@pytest.mark.parametrize("place", ["order", "parent", "reference", "contained", "comment"])
async def test_fhir_result_is_named_by_its_orders_and_comments(place: str, name: str) -> None:
    def order(id_: str, **members) -> dict:
        code = {"text": name if place == id_ else "Серология"}
        return {"resourceType": "ServiceRequest", "id": id_, "status": "completed", "code": code} | members

    reference = ref("ServiceRequest/order") | ({"display": name} if place == "reference" else {})
    clinic = FhirClinic(
        patient(),
        order("parent"),
        order("order", basedOn=[ref("ServiceRequest/parent")]),
        observation(valueString="обнаружены", note=[{"text": name if place == "comment" else "Повторно"}]),
        report("Observation/o", basedOn=[reference, ref("#contained")], contained=[order("contained")]),
    )
    doc = (await clinic.record("result", "r")).doc
    found = MAPPINGS["result"].read(Side.EMIAS, doc)
    assert (found.restricted, bool(found.doubts)) == (False, "ВИЧ" in name)


def test_name_is_not_the_reason_if_a_code_is_listed_and_gives_no_code() -> None:
    coded = reading(["1126390"], observations=[HIV_ROW | {"code": "1126390"}])
    assert (coded.restricted, coded.is_restricted_by_name) == (True, False)
    assert reading(["1126390"], observations=[HIV_ROW]).fields["observations"][0]["code"] is None


@pytest.mark.parametrize(("panel", "is_withheld"), [("Скрининг ВИЧ", True), ("Серология", False)])
async def test_name_of_a_fhir_panel_that_has_no_row(panel: str, is_withheld: bool) -> None:
    clinic = FhirClinic(
        patient(),
        observation("panel", code={"text": panel}, hasMember=[ref("Observation/o")]),
        observation(code={"text": "Антитела"}, valueString="обнаружены"),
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


@pytest.mark.slow
@pytest.mark.skipif(not (SHARED / "nsi").is_dir(), reason="needs the official dictionaries")
def test_official_names_match_exactly_for_the_tests_that_the_list_withholds() -> None:
    files = [SHARED / "nsi" / f"{oid}.csv" for oid in ASSIGNING_DICTIONARIES]
    tables = {table.oid: table for table in read_dictionaries(files)}
    assert set(assigned_codes(HIV_CODES, tables)) <= {*HIV_CODES, *ASSIGNED_HIV_CODES}
    withheld = CodeList([*HIV_CODES, *ASSIGNED_HIV_CODES])
    for table in tables.values():
        columns = ("FULLNAME", "SHORTNAME", "ENGLISHNAME", "NAME", "SYNONYMS")
        named = {code for code in table.codes if names_hiv(table.value(code, name) for name in columns)}
        assert named == set(filter(withheld.includes, table.codes))


@pytest.mark.parametrize(
    ("code", "system"), [("1047125", "urn:oid:1.2.643.5.1.13.13.11.1080"), ("56888-1", "http://loinc.org")]
)
async def test_code_of_a_test_withholds_without_a_dictionary(code: str, system: str) -> None:
    test = {"coding": [{"system": system, "code": code}], "text": "Ag/Ab Combo"}
    clinic = FhirClinic(patient(), observation(code=test, valueString="обнаружены"), report("Observation/o"))
    doc = (await clinic.record("result", "r")).doc
    withheld = OwnCodes().withheld_codes(HIV_CODES, {})
    assert with_in_person_services(MAPPINGS, withheld)["result"].read(Side.EMIAS, doc).restricted
