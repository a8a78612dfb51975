"""A result states the laboratory's warnings about its specimens."""

import pytest

from support.memory.fhir_clinic import FhirClinic, coded, observation, patient, ref, report

CONDITIONS = "http://terminology.hl7.org/CodeSystem/v2-0493"
HEMOLYZED = {"condition": [coded("HEM", CONDITIONS)]}


def specimen(id_: str = "u", name: str = "Сыворотка", **members) -> dict:
    return {"resourceType": "Specimen", "id": id_, "type": {"text": name}} | members


async def warnings(*resources: dict) -> list[str]:
    conclusion = (await FhirClinic(patient(), *resources).fields("result", "r"))["conclusion"]
    prefix = "Состояние биоматериала"
    return [line.removeprefix(prefix) for line in conclusion.splitlines() if line.startswith(prefix)]


@pytest.mark.parametrize("is_on_report", [True, False])
@pytest.mark.parametrize(
    ("members", "expected"),
    [
        (
            {"status": "unsatisfactory", "condition": [{"text": "Гемолиз"}]},
            [": признан непригодным; Гемолиз"],
        ),
        (HEMOLYZED, [": гемолиз"]),
        (
            {"condition": [coded("17", "urn:local")]},
            [": есть замечание, полный результат можно получить в медицинской организации"],
        ),
        (
            {"status": "unsatisfactory", "condition": [coded("FROZ", CONDITIONS)]},
            [": признан непригодным; заморожен"],
        ),
        ({"status": "unavailable", "condition": [coded("FROZ", CONDITIONS)]}, []),
    ],
)
async def test_condition_is_stated(members: dict, expected: list[str], is_on_report: bool) -> None:
    value = observation(valueInteger=5, specimen=None if is_on_report else ref("Specimen/u"))
    result = report("Observation/o", specimen=[ref("Specimen/u")] if is_on_report else None)
    assert await warnings(specimen(**members), value, result) == expected


@pytest.mark.parametrize(("other", "subject"), [("Моча", "Сыворотка"), ("Сыворотка", "Калий")])
async def test_one_of_several_specimens_is_identified(other: str, subject: str) -> None:
    assert await warnings(
        specimen(**HEMOLYZED),
        specimen("v", other),
        observation("k", code={"text": "Калий"}, valueInteger=7, specimen=ref("Specimen/u")),
        observation(valueInteger=5, specimen=ref("Specimen/v")),
        report("Observation/k", "Observation/o"),
    ) == [f" ({subject}): гемолиз"]
