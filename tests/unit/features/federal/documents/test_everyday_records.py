"""Everyday records, as laboratories spell them, become valid documents with the official dictionaries.

The records are fictional, and their expected codes are model-labelled.
"""

import re
from pathlib import Path
from typing import NamedTuple

import pytest
from lxml import etree

from medmost.features.federal.documents.cda.preview import read_preview
from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.systems.fhir.terminology import LOINC
from support.documents.clinic import (
    CHANNELS,
    clinic,
    deliver,
    load_dictionaries,
    record,
    send_documents,
    waiting,
)
from support.documents.fhir_laboratory import laboratory, signed_report
from support.documents.samples import NSI, codes_in, samples
from support.documents.schematron import official_dictionaries, schema, validation_errors
from support.memory.fhir_clinic import coded, observation

pytestmark = pytest.mark.slow


class Row(NamedTuple):
    """A row of a result. EMIAS sends `code`, and FHIR sends `loinc`. `unit_code` is empty for text."""

    code: str
    loinc: str
    name: str
    value: str
    unit: str = ""
    unit_code: str = ""
    low: str = ""
    high: str = ""
    flag: str = ""


class Result(NamedTuple):
    title: str
    specimen: str
    specimen_code: str
    device: str
    rows: tuple[Row, ...]
    study: str = ""


def lab(title: str, specimen: tuple[str, str], device: str, *rows: str) -> Result:
    return Result(title, *specimen, device, tuple(Row(*row.split("|")) for row in rows))


SERUM = ("Сыворотка крови", "208")
BLOOD = ("кровь венозная (ЭДТА)", "108")
RESULTS = (
    lab(
        "Почечные пробы",
        SERUM,
        "Cobas c501",
        "1006477|14682-9|Креатинин|96|мкмоль/л|198|62|106|N",
        "1007210|22664-7|Мочевина|8.9|Ммоль/л||2.8|7.2|H",
        "1016195|62238-1|СКФ (CKD-EPI)|71|мл/мин/1,73 кв.м||60",
    ),
    lab("Гликированный гемоглобин", BLOOD, "D-10", "1003847|4548-4|HbA1c|6.8|%|53|4|6|H"),
    lab(
        "Электролиты",
        SERUM,
        "",
        "1005495|2823-3|K+|6.7|ммоль / л|195|3.5|5.1|HH",
        "1005628|2951-2|Na+|139|мэкв/л||136|145|N",
    ),
    lab(
        "Обмен железа",
        SERUM,
        "AU480",
        "1005131|14798-3|Железо|7.2|мкмоль/л|198|10.7|32.2|L",
        "ОЖСС-1||ОЖСС|81|мкмоль/л||45|77|H",
    ),
    lab(
        "Коагулограмма",
        ("Плазма крови, бедная тромбоцитами", "178"),
        "ACL TOP 300",
        "1000017|14979-9|АЧТВ|31.4|c||25.1|36.5|N",  # a Latin letter, as in °C
        "1000140|3255-7|Фибриноген|3.1|г/л|60|2|4|N",
        "||АЧТВ, отношение|1.04|||0.8|1.2",
    ),
    lab("Д-димер", ("Плазма крови", "177"), "STA Compact", "1001197|48065-7|D-димер|412|нг/мл FEU|||500|N"),
    lab(
        "Клинический анализ крови",
        BLOOD,
        "MEK-7300",
        "1017979|6690-2|WBC|7.4|Г/л||4|9|N",  # giga, not grams
        "1017862|777-3|PLT|512|х10*9/л|322|180|320|H",
        "1017375|789-8|RBC|4.4|*10^12/л|328|3.9|4.7|N",
        "1017128|718-7|HGB|13.1|г/дл|572|12|14|N",
    ),
    lab("Ретикулоциты", ("Кровь капиллярная", "133"), "", "1017631|17848-3|Ретикулоциты|8|‰|54|2|12|N"),
    lab(
        "Витамины",
        SERUM,
        "Alinity i",
        "1011832|1989-3|25-OH витамин D|17.5|нг/мл|70|30|100|L",
        "1015528|2132-9|Витамин B12|>2000|пг/мл|75|187|883|H",
    ),
    lab("ПСА общий", SERUM, "Access 2", "1015742|2857-1|ПСА|0.84|ng/ml|||4|N"),
    lab(
        "Гормоны",
        SERUM,
        "Immulite 2000",
        "1013838|3016-3|ТТГ|5.6|мЕ/л||0.4|4|H",  # a thousandth of МЕ/л
        "1041409|8099-4|Анти-ТПО|210|МЕ/мл|152||35|H",
        "1014737|21198-7|β-ХГЧ|<1.2|мМЕ/мл|160||5",
    ),
    lab(
        "Группа крови и резус-фактор",
        BLOOD,
        "",
        "1038611|883-9|Группа крови|A (II)",
        "1038637|10331-7|Резус-фактор|Rh(+) положительный",
    ),
    lab(
        "Гепатит B",
        SERUM,
        "Лазурит",
        "1046614|5196-1|HBsAg|отрицательно",
        "КП||Коэффициент позитивности|0.21|S/CO",
    ),
    lab("Кал на скрытую кровь", ("КАЛ", "127"), "", "1022284|29771-3|Скрытая кровь|положительно (++)|||||A"),
    lab(
        "Анализ мочи по Нечипоренко",
        ("Моча (средняя порция)", "145"),
        "",
        "1021526|5808-1|Эритроциты|250|/мл|||1000|N",  # a count, not a volume
        "1020247|51487-7|Лейкоциты|3-5|в п/зр",
        "||Цилиндры||в 1 мл|||20",
    ),
    lab(
        "Белок в суточной моче",
        ("Моча (суточная)", "145"),
        "Белур 600",
        "1003177|2889-4|Белок|0|г/сут|106||0.15",
    ),
    Result("Спирометрия", "", "", "", (Row("", "", "ОФВ1", "84", "% от должного"),), "7013626"),
    Result("УЗИ щитовидной железы", "", "", "Logiq P9", (Row("", "", "Объём", "11.2", "см3"),), "7005416"),
)
VACCINATIONS = (
    {
        "vaccine": "Регевак B",
        "infection": "Гепатит B",
        "vaccine_code": "10211",
        "group_code": "6",
        "dose": "V2",
    },
    {"vaccine": "Превенар-13", "infection": "Пневмококк", "vaccine_code": "11126", "group_code": "10"},
)
FLAG_WORDS = {"N": "норма", "L": "ниже нормы", "H": "выше нормы", "HH": "выше нормы", "A": "отклонение"}
CONCLUSION = "Требуется консультация врача"


def dictionaries() -> dict[str, Dictionary]:
    """Return the official dictionaries that documents use. 11.1081 stands in for 99.2.1019."""
    official = official_dictionaries()
    specimens = official[NSI + "11.1081"]
    rows = [[code, specimens.name_of(code)] for code in specimens.codes]
    stand_in = Dictionary(NSI + "99.2.1019", "1.0", "Типы образцов", ["ID", "MATTER"], rows)
    return {oid: official.get(oid, sample) for oid, sample in samples().items()} | {stand_in.oid: stand_in}


def present(**members) -> dict:
    return {name: value for name, value in members.items() if value not in ("", None, [], {})}


def number(text: str) -> float | str:
    if not re.fullmatch(r"\d+(\.\d+)?", text):
        return text
    return float(text) if "." in text else int(text)


def emias_result(result: Result) -> dict:
    doc = record("result", document_id=result.title, title=result.title, conclusion=CONCLUSION)
    rows = [
        present(code=row.code, name=row.name, unit=row.unit, interpretation=row.flag)
        | present(value=number(row.value), low=number(row.low), high=number(row.high))
        for row in result.rows
    ]
    stated = {"specimen": result.specimen, "device": result.device, "studyCode": result.study}
    return present(**doc | stated | {"type": "DIAG" if result.study else "LAB", "observations": rows})


def fhir_row(index: int, row: Row, device: str) -> dict:
    unit = present(unit=row.unit)
    comparator, amount = re.fullmatch(r"([<>]?)(.*)", row.value).groups()
    value = present(valueString=f"{row.value} {row.unit}".strip() if row.value else "")
    if not isinstance(number(amount), str):
        value = {"valueQuantity": present(comparator=comparator, value=number(amount)) | unit}
    bounds = {name: {"value": number(text)} for name, text in present(low=row.low, high=row.high).items()}
    concept = coded(row.loinc, LOINC) if row.loinc else coded(row.code, "urn:lab") if row.code else {}
    flag = coded(row.flag, "http://terminology.hl7.org/CodeSystem/v3-ObservationInterpretation")
    details = present(
        referenceRange=bounds and [bounds], interpretation=row.flag and [flag], device=present(display=device)
    )
    return observation(f"o{index}", code=concept | {"text": row.name}, **value, **details)


def fhir_result(id_: int, result: Result) -> dict:
    rows = [fhir_row(index, row, result.device) for index, row in enumerate(result.rows)]
    return signed_report(
        *(f"#{row['id']}" for row in rows),
        id=f"r{id_}",
        contained=rows,
        category=[coded("RAD" if result.study else "LAB", "http://terminology.hl7.org/CodeSystem/v2-0074")],
        code=(coded(result.study, f"urn:oid:{NSI}11.1471") if result.study else {}) | {"text": result.title},
        specimen=[{"display": result.specimen}] if result.specimen else None,
        conclusion=CONCLUSION,
    )


def assert_valid(edition: str, file: bytes) -> None:
    if edition == "75":  # it has no public Schematron
        schema(edition).assertValid(etree.fromstring(file))
    else:
        assert validation_errors(edition, file)[0] == []


def assert_right(result: Result, edition: str, file: bytes) -> None:
    lines = [line for _, section in read_preview(file).sections for line in section]
    assert any(CONCLUSION in line for line in lines)
    for row in result.rows:
        named = [line for line in lines if re.match(rf"{re.escape(row.name)}(:|,| —)", line)]
        assert named, lines
        line = named[0]
        unit = row.unit if row.value else ""  # FHIR has no unit without a value
        assert all(
            part in line for part in (row.value, unit, row.low, row.high, FLAG_WORDS.get(row.flag, ""))
        )
        assert row.flag != "HH" or any("критически высокое" in line for line in lines)
    if result.study:
        assert codes_in(file, "11.1471") == {result.study}
        return
    assert codes_in(file, "11.1081" if edition == "75" else "99.2.1019") == {result.specimen_code}
    units_by_test = {
        entry.find("{*}code").get("code"): codes_in(etree.tostring(entry), "11.1358")
        for entry in etree.fromstring(file).iter("{*}observation")
    }
    assert units_by_test == {row.code: {row.unit_code} - {""} for row in result.rows if row.loinc}


async def assert_right_results(env, editions: tuple[str, str]) -> None:
    documents = [document for document in await waiting(env, 50) if document.kind == "result"]
    assert len(documents) == len(RESULTS), await env.states("result")
    for result in RESULTS:
        first_row = f"<paragraph>{result.rows[0].name}".encode()
        candidates = [document for document in documents if first_row in document.contents.file]
        (document,) = [item for item in candidates if result.specimen.encode() in item.contents.file]
        assert document.edition == editions[bool(result.study)]
        assert_valid(document.edition, document.contents.file)
        assert_right(result, document.edition, document.contents.file)


@pytest.mark.parametrize("editions", [("186", "174"), ("75", "110")])
@pytest.mark.ci_variants(first=1)
async def test_records_from_emias_get_right_documents(tmp_path: Path, editions: tuple[str, str]) -> None:
    async with clinic(tmp_path, editions={"result": editions, "vaccination": ("170",)}) as env:
        await load_dictionaries(env, dictionaries())
        for result in RESULTS:
            env.emias.put("result", emias_result(result))
        for fields in VACCINATIONS:
            env.emias.put("vaccination", record("vaccination", **fields))
        await deliver(env)
        await assert_right_results(env, editions)
        files = [item.contents.file for item in await waiting(env, 50) if item.kind == "vaccination"]
        assert {(*codes_in(file, "11.1078"), *codes_in(file, "99.2.848")) for file in files} == {
            (fields["vaccine_code"], fields["group_code"]) for fields in VACCINATIONS
        }
        for file in files:
            assert_valid("170", file)


async def test_results_from_fhir_get_right_documents(tmp_path: Path) -> None:
    server = laboratory()
    server.server.remove("DiagnosticReport", "r")
    server.server.remove("Observation", "o")
    server.put(*(fhir_result(id_, result) for id_, result in enumerate(RESULTS)))

    async def prepare(env) -> None:
        send_documents(env, tmp_path)
        await load_dictionaries(env, dictionaries())

    async with server.synchronized(tmp_path, prepare, channels=CHANNELS) as env:
        await assert_right_results(env, ("186", "174"))
