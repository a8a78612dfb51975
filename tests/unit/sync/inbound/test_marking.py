"""Critical values, specimens and corrections are marked, and new wording is not a correction."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from medmost.domain.record import Side
from medmost.features.audit.compare import audit
from medmost.features.citizen.history import SentRecord
from medmost.features.citizen.presenters import record_of
from medmost.mapping import remarks
from medmost.store.records import pairs
from medmost.sync.inbound.ingest import REPAIR, ingest_mapped
from medmost.sync.pairs.remap import remap_pair
from support.memory.app import MemoryEnv, mappings, memory_env
from support.memory.fhir_clinic import Clinic, coded, observation, patient, ref, report
from support.memory.samples import POLICY_NUMBER, document

CORRECTED = r"Результат исправлен \d\d\.\d\d\.\d{4} \d\d:\d\d"


def potassium(value, flag: str = "N") -> dict:
    return {"name": "Калий", "value": value, "unit": "ммоль/л", "interpretation": flag}


async def deliver_result(env: MemoryEnv, **members) -> str:
    env.emias.put("policy", document("policy", Side.EMIAS))
    await env.link(POLICY_NUMBER)
    usual = {"conclusion": None, "observations": [potassium(2.1)]}
    result = env.emias.put("result", document("result", Side.EMIAS) | usual | members)
    await env.synchronize()
    return result


async def copy_of(env: MemoryEnv) -> dict:
    await env.synchronize()
    (copy,) = env.gosuslugi.refs("result")
    return env.gosuslugi.doc("result", copy)


async def differences(env: MemoryEnv) -> list[str]:
    report = await audit(env.context, env.database, env.systems, ["result"], lambda *_: None, pauses=[0])
    return [finding.what for finding in report.findings]


async def repair(env: MemoryEnv, id_: str) -> None:
    record = env.context.map_observation(await env.systems[Side.EMIAS].read("result", id_))
    await env.database.write(lambda tx: ingest_mapped(tx, env.context, [record], action=REPAIR))


async def counted_changes(env: MemoryEnv) -> int:
    query = "SELECT changes FROM cursor WHERE system = 'emias' AND kind = 'result'"
    return await env.database.read(lambda tx: tx.execute(query).fetchone()[0])


def test_critical_value_is_marked_in_its_row_and_first_in_the_conclusion() -> None:
    doc = document("result", Side.EMIAS) | {
        "observations": [potassium(4), potassium(7.0, "HH")],
        "conclusion": "Текст",
    }
    fields = mappings()["result"].read(Side.EMIAS, doc).fields
    assert [row["name"] for row in fields["observations"]] == ["Калий", "Калий — критически высокое значение"]
    assert fields["conclusion"].splitlines()[:2] == [
        "Внимание, критическое значение: Калий 7,0 ммоль/л",
        "Текст",
    ]
    fields["conclusion"] += "\nРезультат исправлен 03.11.2026 09:30"
    record = SentRecord(id=1, kind="result", when="", what="", state="both", sent_at=None, fields=fields)
    remark = record_of(record, "en", {"result": {"ru": "", "en": ""}}).remark
    assert remark == "Final, contains a critical value, changed by the clinic on 03.11.2026"


@pytest.mark.parametrize(
    ("title", "specimen", "conclusion"),
    [
        ("Мочевина", "Моча", "Биоматериал: Моча"),
        ("Анализ мочи", "Моча", None),
        ("ТТГ", "Кровь венозная", None),
    ],
)
def test_specimen_is_named_unless_it_is_evident(title: str, specimen: str, conclusion: str | None) -> None:
    doc = document("result", Side.EMIAS) | {"title": title, "specimen": specimen, "conclusion": None}
    assert mappings()["result"].read(Side.EMIAS, doc).fields["conclusion"] == conclusion


@pytest.mark.parametrize(
    ("status", "change", "expected"),
    [
        ("FINAL", {"observations": [potassium(12.1)]}, CORRECTED),
        ("FINAL", {"observations": []}, CORRECTED),
        (
            "FINAL",
            {"conclusion": "Гипокалиемия"},
            CORRECTED.replace("исправлен", "дополнен") + "\nГипокалиемия",
        ),
        ("FINAL", {"observations": [potassium("2,10")], "doctorFio": "Другой Д. Д."}, ""),
        ("PRELIMINARY", {"observations": [potassium(12.1)], "status": "FINAL"}, ""),
    ],
)
async def test_change_of_a_final_result_is_marked(tmp_path: Path, status: str, change, expected: str) -> None:
    async with memory_env(tmp_path) as env:
        result = await deliver_result(env, status=status)
        env.emias.edit("result", result, **change)
        conclusion = (await copy_of(env)).get("Заключение") or ""
        assert re.fullmatch(expected, conclusion)
        env.emias.edit("result", result, title="Калий крови")
        await repair(env, result)
        assert ((await copy_of(env)).get("Заключение") or "") == conclusion
        assert (await differences(env), await env.states("result")) == ([], {"level": 1})


async def test_correction_that_was_held_is_marked_when_it_arrives(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        result = await deliver_result(env)
        env.emias.edit("result", result, observations=[potassium(12.1, "?")])
        await env.synchronize()
        assert env.gosuslugi.refs("result") == []
        env.emias.edit("result", result, observations=[potassium(12.1)])
        assert re.fullmatch(CORRECTED, (await copy_of(env))["Заключение"])


async def test_new_marks_do_not_rewrite_a_copy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with memory_env(tmp_path) as env:
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(remarks.marks, "CRITICAL", "no remark starts with this")
            result = await deliver_result(env, observations=[potassium(7.0, "HH")])
        assert (await copy_of(env))["Заключение"] == "Калий: критически высокое значение"
        rows = await env.database.read(
            lambda tx: env.context.load_pairs(tx, pairs.ids_in_states(tx, ["result"], ["level"], 9))
        )
        assert [remap_pair(row.pair, env.context.mappings["result"]) for row in rows.values()] == [False]
        await repair(env, result)
        env.emias.edit("result", result, ehrId="1")
        await env.synchronize()
        assert (len(env.gosuslugi.written("result")), await differences(env)) == (1, [])


async def deliver_in_earlier_wording(clinic: Clinic, env: MemoryEnv) -> None:
    """Store and deliver a report as release 0.4.0 worded it: without its specimen."""
    urine = {"resourceType": "Specimen", "id": "u", "type": {"text": "Моча"}}
    clinic.put(urine, observation(valueInteger=5), report("Observation/o", specimen=[ref("Specimen/u")]))
    old = await clinic.record("result", "r")
    del old.doc["medmost"], old.doc["conclusion"], old.doc["specimen"]
    record = env.context.map_observation(old)
    await env.database.write(lambda tx: ingest_mapped(tx, env.context, [record], action="read"))
    assert (await copy_of(env)).get("Заключение") is None


async def test_new_wording_of_a_connector_is_not_a_correction(tmp_path: Path) -> None:
    clinic = Clinic(patient())
    async with clinic.synchronized(tmp_path) as env:
        await deliver_in_earlier_wording(clinic, env)
        await repair(env, "r")
        assert await counted_changes(env) == 0
        assert (await copy_of(env))["Заключение"] == "Биоматериал: Моча"
        clinic.put(observation(valueInteger=5, interpretation=[coded("H")]))
        assert re.fullmatch(f"{CORRECTED}\nБиоматериал: Моча", (await copy_of(env))["Заключение"])


async def test_new_wording_does_not_replace_a_signed_document(tmp_path: Path) -> None:
    clinic = Clinic(patient())
    async with clinic.synchronized(tmp_path) as env:
        await deliver_in_earlier_wording(clinic, env)
        env.context.mappings["result"] = env.context.mappings["result"].with_kind(
            sole_writer_sides=(Side.GOSUSLUGI,)
        )
        await repair(env, "r")
        await env.synchronize()
        assert (len(env.gosuslugi.written("result")), await differences(env)) == (1, [])
