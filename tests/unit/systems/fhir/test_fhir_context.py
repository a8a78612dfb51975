"""A value reaches the citizen with its organism, heading, specimen and date, and in plain Russian."""

import pytest

from medmost.systems.fhir.terminology import LOINC, SNOMED
from support.memory.fhir import Resource
from support.memory.fhir_clinic import FhirClinic, coded, observation, patient, ref, report

FLAGS = "http://terminology.hl7.org/CodeSystem/v3-ObservationInterpretation"
ABSENT = "http://terminology.hl7.org/CodeSystem/data-absent-reason"
RESISTANT = {"interpretation": [coded("R", FLAGS)]}
MONDAY = "2026-11-02T08:00:00+03:00"
TUESDAY = "2026-11-03T09:30:00+03:00"


def row(id_: str, name: str, *members: str, **more) -> Resource:
    links = {"hasMember": [ref(f"#{member}") for member in members]} if members else {}
    value = {} if members or more.keys() & {"component", "interpretation"} else {"valueInteger": 1}
    value = {} if any(key.startswith(("value", "data")) for key in more) else value
    return observation(id_, code={"text": name}, **links | value | more)


def specimen(id_: str, name: str, **more) -> Resource:
    return {"resourceType": "Specimen", "id": id_, "type": {"text": name}} | more


async def read(*contained: Resource, **members) -> dict:
    """Return the fields of a report that includes every Observation that is in no panel."""
    inner = {link["reference"] for entry in contained for link in entry.get("hasMember", ())}
    top = [f"#{entry['id']}" for entry in contained if entry["resourceType"] == "Observation"]
    resource = report(*(link for link in top if link not in inner), contained=list(contained), **members)
    fields = await FhirClinic(patient(), resource).fields("result", "r")
    return fields | {"names": [entry["name"] for entry in fields["observations"]]}


@pytest.mark.parametrize(
    ("isolate", "expected"),
    [
        ([row("i", "E. coli", "d", valueQuantity={"value": 100000, "unit": "КОЕ/мл"})], "E. coli"),
        ([row("i", "E. coli", "d", valueString="10^5 КОЕ/мл")], "E. coli"),
        ([row("i", "E. coli, посев", "d", valueCodeableConcept={"text": "Heavy growth"})], "E. coli, посев"),
        ([row("i", "E. coli", "d", valueString="см. бланк")], "E. coli (см. бланк)"),
        ([row("i", "Посев E. coli", "d", valueString="сплошной")], "Посев E. coli (сплошной)"),
        ([row("i", "Bacteria identified", "d", valueString="Gram-positive cocci")], "Gram-positive cocci"),
        ([row("i", "E. coli", "d")], "E. coli"),
        ([row("i", "Микроорганизм", "p", valueString="E. coli"), row("p", "Панель", "d")], "E. coli"),
        ([row("i", "Рост", "o", "d"), row("o", "Посев на грибы", valueString="Candida albicans")], "Рост"),
        (
            [row("i", "Рост", "d", component=[{"code": {"text": "Organism"}, "valueString": "E. coli"}])],
            "Рост",
        ),
        ([row("i", "Находка", valueString="E. coli")], "Находка (E. coli)"),
    ],
)
async def test_susceptibility_names_its_organism(isolate: list[Resource], expected: str) -> None:
    drug = row("d", "Ампициллин", derivedFrom=[ref("#i")], **RESISTANT)
    fields = await read(*isolate, drug, row("x", "Лейкоциты"))
    assert f"{expected}: Ампициллин — устойчив" in fields["names"]
    assert f"{expected}: Ампициллин: устойчив" in fields["conclusion"].splitlines()


async def test_susceptibilities_in_components_name_their_organism() -> None:
    drug = {"code": {"text": "Ампициллин"}, **RESISTANT}
    fields = await read(row("i", "Изолят", valueString="E. coli", component=[drug]))
    assert fields["names"] == ["Изолят", "E. coli: Ампициллин — устойчив"]


async def test_flat_antibiogram_keeps_its_order_and_has_each_finding_in_its_row() -> None:
    susceptible = {"interpretation": [coded("S", FLAGS)]}
    fields = await read(
        *(
            row("1", "Микроорганизм", valueString="E. coli"),
            row("2", "Ампициллин", valueInteger=32, **RESISTANT),
        ),
        *(
            row("3", "Микроорганизм", valueString="E. faecalis"),
            row("4", "Ампициллин", valueInteger=1, **susceptible),
        ),
    )
    assert fields["names"] == [
        "Микроорганизм",
        "Ампициллин — устойчив",
        "Микроорганизм",
        "Ампициллин — чувствителен",
    ]
    assert fields["conclusion"] is None


@pytest.mark.parametrize(
    ("listed", "sources", "names", "conclusion"),
    [
        ("sc", "sc", ["a (Сыворотка)", "b"], None),
        ("s", "-c", ["a (Сыворотка)", "b"], None),
        ("sc", "--", ["a", "b"], None),
        ("sut", "su", ["a (Сыворотка)", "b (Моча)"], None),
        ("su", "s-", ["a (Сыворотка)", "b"], None),
        ("su", "--", ["a", "b"], "Биоматериал: Сыворотка; Моча"),
        ("su", "ss", ["a", "b"], "Биоматериал: Сыворотка"),
        ("u", "--", ["a", "b"], "Биоматериал: Моча"),
    ],
)
async def test_specimen_comes_only_from_a_reference(listed, sources, names, conclusion) -> None:
    tubes = [
        specimen("s", "Сыворотка"),
        specimen("u", "Моча"),
        specimen("t", "Плазма"),
        specimen("c", "", type=coded("12", "urn:x")),
    ]
    rows = [
        row(id_, id_, specimen=None if to == "-" else ref(f"#{to}"))
        for id_, to in zip("ab", sources, strict=True)
    ]
    fields = await read(*tubes, *rows, specimen=[ref(f"#{id_}") for id_ in listed])
    assert (fields["names"], fields["conclusion"]) == (names, conclusion)


async def test_comment_does_not_make_the_other_rows_repeat_their_context() -> None:
    values = [row(id_, id_, specimen=ref("#u"), effectiveDateTime=MONDAY) for id_ in "ab"]
    comment = row("c", "Комментарий", valueString="Проба доставлена вовремя")
    fields = await read(
        specimen("u", "Моча"), row("h", "Биохимия", "a", "b"), *values, comment, effectiveDateTime=TUESDAY
    )
    assert fields["names"] == ["a", "b", "Комментарий"]
    assert fields["conclusion"] == "Раздел: Биохимия\nБиоматериал: Моча\nДата исследования: 02.11.2026"


async def test_canceled_report_has_no_warning() -> None:
    fields = await read(
        row("a", "Калий", valueInteger=7, interpretation=[coded("HH", FLAGS)]), status="cancelled"
    )
    assert fields["conclusion"] == "Калий: критически высокое значение"


async def test_context_of_the_whole_report_is_stated_once() -> None:
    urine = specimen("u", "Моча", collection={"collectedDateTime": MONDAY})
    values = [row(id_, id_, specimen=ref("#u"), effectiveDateTime=TUESDAY) for id_ in "ab"]
    fields = await read(urine, row("h", "Биохимия", "a", "b"), *values, code={"text": "Мочевина"})
    assert (fields["names"], fields["taken_at"]) == (["a", "b"], MONDAY)
    assert fields["conclusion"] == "Раздел: Биохимия\nБиоматериал: Моча\nДата исследования: 03.11.2026"
    fields = await read(urine, *values, code={"text": "Анализ мочи"}, effectiveDateTime=TUESDAY)
    assert fields["conclusion"] is None


async def test_heading_with_a_note_is_not_repeated_on_every_row() -> None:
    heading = row("h", "Биохимия", "a", note=[{"text": "Натощак"}])
    fields = await read(specimen("u", "Моча"), heading, row("a", "Калий", specimen=ref("#u")))
    assert fields["names"] == ["Биохимия", "Калий"]


async def test_rows_name_the_context_in_which_they_differ() -> None:
    fluid = specimen("f", "", type=coded("258450006", SNOMED))
    fields = await read(
        *(specimen("u", "Моча"), fluid),
        *(row("1", "Моча", "2", specimen=ref("#u"), effectiveDateTime=MONDAY), row("2", "Осадок", "3")),
        *(row("3", "Эритроциты"), row("4", "Эритроциты", specimen=ref("#f"), effectiveDateTime=TUESDAY)),
        code=coded("x", LOINC),
    )
    assert fields["names"] == [
        "Моча: Осадок: Эритроциты (02.11.2026)",
        "Эритроциты (спинномозговая жидкость) (03.11.2026)",
    ]
    assert (fields["title"], fields["taken_at"]) == ("Лабораторное исследование", MONDAY)


async def test_malformed_date_of_a_row_does_not_hold_its_report() -> None:
    assert (await read(row("a", "Калий", effectiveDateTime="2026-02-30")))["taken_at"] is None


@pytest.mark.parametrize(
    ("members", "value", "flag", "remark"),
    [
        ({"valueString": "<3", "interpretation": [coded("<", FLAGS)]}, "<3", None, "ниже предела измерения"),
        (
            {"valueString": ">9", "interpretation": [coded(">", "urn:x")]},
            ">9",
            None,
            "выше предела измерения",
        ),
        (
            {"valueCodeableConcept": coded("S", FLAGS), "interpretation": [coded("S")]},
            "чувствителен",
            None,
            None,
        ),
        ({"valueCodeableConcept": coded("260415000", SNOMED)}, "не обнаружено", None, None),
        ({"valueCodeableConcept": coded("LA6576-8", LOINC)}, "положительно", None, None),
        ({"valueCodeableConcept": {"text": "Negative"}}, "Negative", None, "отрицательно"),
        (
            {"valueCodeableConcept": coded("10828004", SNOMED) | {"text": "См. бланк"}},
            "См. бланк",
            None,
            None,
        ),
        ({"valueCodeableConcept": coded("masked", ABSENT)}, None, None, "значение скрыто"),
        ({"dataAbsentReason": coded("not-performed", ABSENT)}, None, None, "исследование не выполнено"),
        (
            {"dataAbsentReason": coded("not-applicable"), "interpretation": [coded("POS")]},
            None,
            None,
            "положительно",
        ),
    ],
)
async def test_standard_codes_read_as_russian(members: Resource, value, flag, remark) -> None:
    fields = await read(row("a", "Тест", **members))
    assert (fields["observations"][0]["value"], fields["observations"][0]["flag"]) == (value, flag)
    assert fields["conclusion"] == (remark and f"Тест: {remark}")


@pytest.mark.parametrize(
    ("query", "is_public"),
    [
        ("Expires=1&Key-Pair-Id=K&Signature=s", False),
        ("X-Amz-Expires=3600&X-Amz-Signature=s", False),
        ("sv=2024&se=2026-11-02&sig=s", False),
        ("t=eyJhbGciOiJ9.eyJleHAiOjF9.s", False),
        ("order=17&design=print", True),
    ],
)
async def test_signed_link_is_replaced_by_a_referral(query: str, is_public: bool) -> None:
    url = f"https://files.example/17?{query}"
    fields = await read(presentedForm=[{"contentType": "application/pdf", "url": url}])
    assert fields["document_url"] == (url if is_public else None)
    assert ("в медицинской организации" in (fields["conclusion"] or "")) != is_public


@pytest.mark.parametrize(
    ("methods", "names"),
    [
        (("ИФА", "иммуноблот"), ["Антитела (ИФА)", "Антитела (иммуноблот)"]),
        (("ИФА", None), ["Антитела (ИФА)", "Антитела"]),
        (("ИФА", "ИФА"), ["Антитела", "Антитела"]),
        (("ИФА", 7), ["Антитела (ИФА)", "Антитела"]),
    ],
)
async def test_rows_with_the_same_name_get_their_methods(methods, names) -> None:
    values = [
        observation(id_, code={"text": "Антитела"}, valueString=id_, method=method and {"text": method})
        for id_, method in zip("ab", methods, strict=True)
    ]
    single = observation(valueInteger=5, method={"text": "Гексокиназный"})
    clinic = FhirClinic(patient(), *values, single, report("Observation/a", "Observation/b", "Observation/o"))
    assert [row["name"] for row in (await clinic.fields("result", "r"))["observations"]] == [
        *names,
        "Глюкоза",
    ]


@pytest.mark.parametrize(
    ("status", "text"),
    [
        ({"fastingStatusCodeableConcept": {"coding": [{"code": "NF"}]}}, ["Биоматериал взят не натощак"]),
        ({"fastingStatusCodeableConcept": {"coding": [{"system": "urn:local", "code": "F"}]}}, []),
        ({"fastingStatusCodeableConcept": {"text": "Натощак"}}, ["Биоматериал взят натощак"]),
        ({"fastingStatusDuration": {"value": 12, "code": "h"}}, ["Биоматериал взят после 12 ч без еды"]),
        ({"fastingStatusCodeableConcept": {"coding": [{"code": "NG"}]}}, []),
        ({"fastingStatusCodeableConcept": {"text": "натощак, повтор ВИЧ"}}, []),
        ({"fastingStatusDuration": "12h"}, []),
    ],
)
async def test_fasting_status_is_stated_with_the_specimen(status, text) -> None:
    blood = {"resourceType": "Specimen", "id": "u", "type": {"text": "Кровь"}, "collection": status}
    clinic = FhirClinic(
        patient(), blood, observation(valueInteger=9), report("Observation/o", specimen=[ref("Specimen/u")])
    )
    fields = await clinic.fields("result", "r")
    assert (fields["conclusion"].splitlines(), fields["specimen"]) == (["Биоматериал: Кровь", *text], "Кровь")


async def test_rows_get_their_own_fasting_status_if_their_specimens_differ() -> None:
    resources = []
    for code in ("F", "NF"):
        collection = {"fastingStatusCodeableConcept": {"coding": [{"code": code}]}}
        resources.append({"resourceType": "Specimen", "id": code, "collection": collection})
        resources.append(observation(code, valueInteger=5, specimen=ref(f"Specimen/{code}")))
    fields = await FhirClinic(patient(), *resources, report("Observation/F", "Observation/NF")).fields(
        "result", "r"
    )
    assert [row["name"] for row in fields["observations"]] == ["Глюкоза (натощак)", "Глюкоза (не натощак)"]
