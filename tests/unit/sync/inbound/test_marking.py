"""Critical values, specimens and corrections are marked, and new wording is not a correction."""

import re
from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from medmost.domain.reads.read_purposes import READ, REPAIR
from medmost.domain.record import Side
from medmost.features.citizens.citizen.history import describe
from medmost.features.citizens.citizen.presenters import record_of
from medmost.features.reconciliation.audit.marked_results import has_signed_wording
from medmost.mapping import remarks
from medmost.mapping.drift.classify import LEARNED
from medmost.store.controls import stages
from medmost.store.records import pairs
from medmost.sync.commit import finish
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.pairs.remap import remap_pair
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.results.rewording import is_rewording
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.memory.app import MemoryEnv, mappings, memory_env
from support.memory.fhir_clinic import FhirClinic, coded, observation, patient, ref, report
from support.memory.results import differences, repair, withdraw_consent
from support.memory.samples import POLICY_NUMBER, document

pytestmark = pytest.mark.slow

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
    canceled = mappings()["result"].read(Side.EMIAS, doc | {"status": "CANCELLED"}).fields
    assert canceled["conclusion"].splitlines()[0] == "Текст"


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


def sign_results(env: MemoryEnv) -> None:
    env.context.mappings["result"] = env.context.mappings["result"].with_kind(
        sole_writer_sides=(Side.GOSUSLUGI,)
    )


async def pair_of(env: MemoryEnv):
    ids = partial(pairs.ids_in_states, kinds=["result"], states=pairs.OPEN, limit=9)
    (row,) = (await env.database.read(lambda tx: env.context.load_pairs(tx, ids(tx)))).values()
    return row


@pytest.mark.parametrize(("is_signed", "found", "writes"), [(False, ["neither_changed"], 2), (True, [], 1)])
async def test_new_marks_reach_a_copy_unless_it_is_signed(
    tmp_path, monkeypatch, is_signed, found, writes
) -> None:
    async with memory_env(tmp_path) as env:
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(remarks.marks, "CRITICAL", "no remark starts with this")
            result = await deliver_result(env, observations=[potassium(7.0, "HH")])
        assert (await copy_of(env))["Заключение"] == "Калий: критически высокое значение"
        if is_signed:
            sign_results(env)
        assert await differences(env) == found
        await repair(env, result)
        await env.synchronize()
        await withdraw_consent(env)
        await env.link(POLICY_NUMBER)
        env.emias.edit("result", result, ehrId="1")
        assert "Результат" not in (await copy_of(env))["Заключение"]
        assert (len(env.gosuslugi.written("result")), await differences(env)) == (writes, [])


@pytest.mark.parametrize(
    ("earlier", "line"),
    [
        ({"observations": [potassium(21)]}, CORRECTED),
        ({"observations": [potassium(2.1) | {"unit": None}]}, None),
    ],
)
async def test_repaired_mapping_is_a_correction_only_if_a_finding_was_wrong(tmp_path, earlier, line) -> None:
    async with memory_env(tmp_path) as env:
        await deliver_result(env, **earlier)
        pair = (await pair_of(env)).pair
        pair.emias.doc = pair.emias.doc | {"observations": [potassium(2.1)]}  # as the new mapping reads it
        assert remap_pair(pair, env.context.mappings["result"], marks=env.context.marks("result"), now=1.8e9)
        conclusion = pair.emias.current["conclusion"]
        assert re.fullmatch(line, conclusion) if line else conclusion is None


@pytest.mark.parametrize(("value", "writes"), [(7.0, 2), (70, 1)])
async def test_new_mapping_replaces_a_document_in_an_earlier_wording_only_for_a_finding(
    tmp_path, monkeypatch, value, writes
) -> None:
    async with memory_env(tmp_path) as env:
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(remarks.marks, "CRITICAL", "no remark starts with this")
            result = await deliver_result(env, observations=[potassium(70, "HH")])
        sign_results(env)
        await repair(env, result)
        pair_id = (await pair_of(env)).pair.id
        monkeypatch.setattr(remarks.marks, "HEADLINE", "Внимание, критическое значение показателя: ")

        def apply_mapping(tx) -> None:
            work = UnitOfWork(tx, env.context, "mapping.reread")
            work.load([pair_id])
            pair = work.rows[pair_id].pair
            pair.emias.doc = pair.emias.doc | {"observations": [potassium(value, "HH")]}
            remap_pair(pair, env.context.mappings["result"], marks=env.context.marks("result"), now=1.8e9)
            replan(work, work.rows[pair_id])
            finish(work)

        await env.database.write(apply_mapping)
        await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(1.0)
        assert len(env.gosuslugi.written("result")) == writes


@pytest.mark.parametrize("returns", [True, False])
@pytest.mark.parametrize(
    ("name", "specimen"), [("conclusion", "Кровь"), ("conclusion", "Моча"), ("observations", "Кровь")]
)
async def test_omitted_field_is_a_correction_only_when_it_is_removed(
    tmp_path, name, specimen, returns
) -> None:
    async with memory_env(tmp_path) as env:
        result = await deliver_result(env, conclusion="Текст", specimen=specimen)
        shown = partial(env.gosuslugi.doc, "result", *env.gosuslugi.refs("result"))
        for number in range(LEARNED):
            other = env.emias.put("result", document("result", Side.EMIAS) | {"documentId": f"d{number}"})
        await env.synchronize()
        before = shown()
        whole = env.emias.doc("result", result)
        env.emias.put("result", {key: value for key, value in whole.items() if key != name}, result)
        await env.engine.pollers[Side.EMIAS].poll_once("result")  # no sample is read yet
        await env.engine.run_until_idle()
        assert shown() == before
        if returns:
            env.emias.put("result", whole, result)
        env.emias.edit("result", other, doctorFio="Другой Д. Д.")
        await env.synchronize()
        if returns:
            assert shown() == before
        else:
            assert re.match(CORRECTED, shown()["Заключение"])
            assert not (shown().get("Показатели") and "Текст" in shown()["Заключение"])


@pytest.mark.parametrize(
    ("change", "remark"),
    [
        (
            {"observations": [potassium(7.0, "HH")]},
            r"Final, contains a critical value, changed by the clinic on [\d.]+",
        ),
        ({}, "Final"),
    ],
)
async def test_citizens_page_takes_no_mark_from_the_clinics_text(tmp_path, change, remark) -> None:
    async with memory_env(tmp_path) as env:
        text = "Внимание, критическое значение: нет\nРезультат исправлен 03.11.2026 09:30"
        result = await deliver_result(env, conclusion=text)
        env.emias.edit("result", result, **change)
        await env.synchronize()
        row = await pair_of(env)
        (record,) = await env.database.read(lambda tx: describe(tx, env.context, [row]))
        assert re.fullmatch(remark, record_of(record, "en", {"result": {"ru": "", "en": ""}}).remark)


@pytest.mark.parametrize("change", [{"conclusion": "Другой текст"}, {"doctorFio": "Другой Д. Д."}])
async def test_document_that_is_replaced_gets_the_whole_new_wording(tmp_path, monkeypatch, change) -> None:
    async with memory_env(tmp_path) as env:
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(remarks.marks, "CRITICAL", "no remark starts with this")
            result = await deliver_result(env, observations=[potassium(7.0, "HH")])
        sign_results(env)
        await repair(env, result)
        env.emias.edit("result", result, **change)
        await env.synchronize()
        pair = (await pair_of(env)).pair
        for name in ("conclusion", "observations", "doctor_name"):
            assert pair.gosuslugi.current[name] == pair.emias.current[name]
        assert len(env.gosuslugi.written("result")) == 2


async def test_signed_document_gets_a_flag_that_was_added_without_a_version(tmp_path) -> None:
    async with memory_env(tmp_path) as env:
        result = await deliver_result(env, observations=[potassium(7, None)])
        sign_results(env)
        stored = await env.emias.read("result", result)
        edited = replace(stored, doc=stored.doc | {"observations": [potassium(7, "H")]})
        record = env.context.map_observation(edited)
        row = await pair_of(env)
        assert not has_signed_wording(env.context.kind("result"), row, {Side.EMIAS: record.reading.fields})
        await env.database.write(lambda tx: ingest_mapped(tx, env.context, [record], purpose=REPAIR))
        assert re.fullmatch(CORRECTED, (await copy_of(env))["Заключение"])


async def test_number_of_a_deleted_result_carries_no_mark_to_another_patient(tmp_path) -> None:
    async with memory_env(tmp_path) as env:
        env.emias.remove("result", await deliver_result(env))
        await env.synchronize()
        other = {"policyNumber": "7790000000000017"}
        env.emias.put("policy", document("policy", Side.EMIAS) | other | {"lastName": "Иная", "snils": None})
        await env.link(other["policyNumber"])
        env.emias.put("result", document("result", Side.EMIAS) | other)
        assert "Результат" not in (await copy_of(env))["Заключение"]


async def deliver_in_earlier_wording(clinic: FhirClinic, env: MemoryEnv) -> None:
    """Store and deliver a report as release 0.4.0 worded it: without its specimen."""
    urine = {"resourceType": "Specimen", "id": "u", "type": {"text": "Моча"}}
    clinic.put(urine, observation(valueInteger=5), report("Observation/o", specimen=[ref("Specimen/u")]))
    old = await clinic.record("result", "r")
    del old.doc["medmost"], old.doc["conclusion"], old.doc["specimen"]
    record = env.context.map_observation(old)
    await env.database.write(lambda tx: ingest_mapped(tx, env.context, [record], purpose=READ))
    assert (await copy_of(env)).get("Заключение") is None


async def test_new_wording_of_a_connector_is_not_a_correction(tmp_path: Path) -> None:
    clinic = FhirClinic(patient())
    async with clinic.synchronized(tmp_path) as env:
        await deliver_in_earlier_wording(clinic, env)
        await repair(env, "r")
        assert await counted_changes(env) == 0
        assert (await copy_of(env))["Заключение"] == "Биоматериал: Моча"
        clinic.put(observation(valueInteger=5, interpretation=[coded("H")]))
        assert re.fullmatch(f"{CORRECTED}\nБиоматериал: Моча", (await copy_of(env))["Заключение"])


async def test_new_wording_does_not_replace_a_signed_document(tmp_path: Path) -> None:
    clinic = FhirClinic(patient())
    async with clinic.synchronized(tmp_path) as env:
        await deliver_in_earlier_wording(clinic, env)
        sign_results(env)
        await repair(env, "r")
        await env.synchronize()
        assert (len(env.gosuslugi.written("result")), await differences(env)) == (1, [])


AMOUNT = {"value": 5.1, "unit": "ммоль/л"}
UCUM = {"system": "http://unitsofmeasure.org", "code": "mmol/L"}
BLOOD = {"resourceType": "Specimen", "id": "u", "type": {"text": "Кровь"}}
NEXT_DAY = observation("n", code={"text": "Калий"}, valueInteger=4, effectiveDateTime="2026-11-03")


def glucose(**members):
    return observation(**{"valueQuantity": AMOUNT, "effectiveDateTime": "2026-11-02"} | members)


def glucose_report(*others):
    return report("Observation/o", *others, specimen=[ref("Specimen/u")])


@pytest.mark.parametrize(
    ("resources", "word"),
    [
        ([glucose(code={"text": "Глюкоза"} | coded("14749-6", "http://loinc.org"))], None),
        ([glucose(valueQuantity=AMOUNT | UCUM)], None),
        ([glucose(valueQuantity=AMOUNT | {"value": 15.1})], "исправлен"),
        ([glucose(valueQuantity=AMOUNT | {"unit": "мг/дл"})], "исправлен"),
        ([glucose(referenceRange=[{"high": {"value": 5}}])], "исправлен"),
        ([glucose(note=[{"text": "Гемолиз"}])], "дополнен"),
        ([BLOOD | {"type": {"text": "Моча"}}], "исправлен"),
        ([NEXT_DAY, glucose_report("Observation/n")], "дополнен"),
    ],
)
async def test_fhir_report_is_marked_only_for_its_findings(tmp_path, resources, word) -> None:
    clinic = FhirClinic(patient(), BLOOD, glucose(), glucose_report())
    async with clinic.synchronized(tmp_path) as env:
        clinic.put(*resources)
        await env.synchronize()
        await repair(env, "r")
        assert re.findall(r"Результат (\w+)", (await copy_of(env))["Заключение"]) == ([word] if word else [])
        assert await differences(env) == []


@pytest.mark.parametrize(
    ("code", "words"),
    [
        ({"text": "Мазок из правой ноздри"}, ["исправлен"]),
        ({"text": "Мазок из левой ноздри и зева"}, ["дополнен"]),
        ({"text": "мазок  из ЛЕВОЙ ноздри."}, []),
        ({"text": "Мазок из левой ноздри"} | coded("6463-4", "http://loinc.org"), []),
    ],
)
async def test_words_of_a_fhir_title_are_findings(tmp_path, code, words) -> None:
    before = glucose_report() | {"code": {"text": "Мазок из левой ноздри"}}
    clinic = FhirClinic(patient(), BLOOD, glucose(), before)
    async with clinic.synchronized(tmp_path) as env:
        clinic.put(before | {"code": code})
        assert await marks_of(env) == words


async def deliver_as_released(clinic: FhirClinic, env: MemoryEnv, reword=lambda _: None) -> None:
    """Store and deliver a report as release 0.5.0 did: with its version, and without stated findings."""
    old = await clinic.record("result", "r")
    old.doc["medmost"] = {"findings": "digest"}
    reword(old.doc)
    record = env.context.map_observation(replace(old, version=old.own_version or old.version))
    await env.database.write(lambda tx: ingest_mapped(tx, env.context, [record], purpose=READ))
    await env.engine.deliverers[Side.GOSUSLUGI].run_until_idle(1.0)


@pytest.mark.parametrize("is_signed", [False, True])
@pytest.mark.parametrize("is_saved_again", [False, True])
async def test_trial_withdraws_only_a_correction_by_the_clinic(tmp_path, is_saved_again, is_signed) -> None:
    clinic = FhirClinic(patient())
    async with clinic.synchronized(tmp_path) as env:
        clinic.put(glucose(), report("Observation/o"))
        await deliver_as_released(
            clinic, env, lambda doc: doc["contained"][0]["code"].update(text="Глюкоза (02.11.2026)")
        )
        if is_signed:
            sign_results(env)
        await env.database.write(lambda tx: stages.set_stage(tx, "result", "shadow"))
        if is_saved_again:
            clinic.put(report("Observation/o"))
        await repair(env, "r")
        await env.synchronize()
        assert len(env.gosuslugi.refs("result")) == 1
        clinic.put(report("Observation/o", conclusion="Гемолиз"))
        await env.synchronize()
        assert len(env.gosuslugi.refs("result")) == (1 if is_signed else 0)


@pytest.mark.parametrize("has_consent", [True, False])
async def test_version_that_only_adds_the_order_is_not_a_change(tmp_path, has_consent) -> None:
    clinic = FhirClinic(patient())
    async with clinic.synchronized(tmp_path) as env:
        order = {"resourceType": "ServiceRequest", "id": "s", "status": "completed"}
        clinic.put(glucose(), report("Observation/o", basedOn=[ref("ServiceRequest/s")]), order)
        await deliver_as_released(
            clinic, env, lambda doc: doc["contained"][0]["code"].update(text="Глюкоза (02.11.2026)")
        )
        sign_results(env)
        if not has_consent:
            await withdraw_consent(env)
        await env.synchronize()
        await repair(env, "r")
        await env.synchronize()
        assert (len(env.gosuslugi.written("result")), await differences(env)) == (1, [])


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (observation(interpretation=[coded("S")]), observation(interpretation=[coded("R")])),
        (observation(note=[{"text": "Доброкачественное"}]), observation(note=[{"text": "Злокачественное"}])),
        (observation(note=[{"text": "Рак выявлен"}]), observation(note=[{"text": "Рак не выявлен"}])),
        (observation(valueInteger=5), observation(valueInteger=5, interpretation=[coded("H")])),
    ],
)
async def test_change_of_a_copy_from_an_earlier_release_is_marked(tmp_path, before, after) -> None:
    clinic = FhirClinic(patient())
    async with clinic.synchronized(tmp_path) as env:
        clinic.put(before, report("Observation/o"))
        await deliver_as_released(clinic, env)
        clinic.put(after)
        assert re.match(CORRECTED, (await copy_of(env))["Заключение"])


def point(id_, hour, value, **members):
    usual = {
        "valueQuantity": value and AMOUNT | {"value": value},
        "referenceRange": [{"high": {"value": 6}}],
        "effectiveDateTime": f"2026-11-02T{hour}:00:00+03:00",
        "specimen": ref("Specimen/u"),
    }
    return observation(id_, **usual | members)


POINTS = ("Observation/a", "Observation/b", "Observation/c")
CURVE = (
    BLOOD,
    point("a", 10, 7.4),
    point("b", 12, 5.1, note=[{"text": "Хилез"}]),
    point("c", 14, None, status="registered"),
    report(*POINTS),
)
CURVE_IN_0_6 = {
    "findings": [["X9dsMDL8", "hZ4CX817", "rVvQyrll"], []],
    "headlines": 0,
    "context": ["Биоматериал: Кровь"],
    "correction": "",
}
"""The findings that release 0.6.0 stored for `CURVE`."""


async def marks_of(env: MemoryEnv) -> list[str]:
    return re.findall(r"Результат (\w+)", (await copy_of(env))["Заключение"])


@pytest.mark.parametrize(
    ("resources", "words"),
    [
        ([point("a", 10, 5.1, note=[{"text": "Хилез"}]), point("b", 12, 7.4)], ["исправлен"]),
        ([point("b", 12, 5.1)], ["исправлен"]),
        ([point("c", 14, 4.9)], ["дополнен"]),
        ([point("a", 10, 7.4, effectiveDateTime="2026-11-02T07:00:00Z")], []),
        ([report(*reversed(POINTS))], []),
        ([report(*POINTS, specimen=[ref("Specimen/u")])], []),
    ],
)
async def test_rows_with_one_name_are_compared_by_their_time(tmp_path, resources, words) -> None:
    clinic = FhirClinic(patient(), *CURVE)
    async with clinic.synchronized(tmp_path) as env:
        clinic.put(*resources)
        assert await marks_of(env) == words


@pytest.mark.parametrize(
    ("status", "reason", "word"),
    [
        ("registered", "unknown", "дополнен"),
        ("preliminary", "temp-unknown", "дополнен"),
        ("final", "not-performed", "исправлен"),
    ],
)
async def test_value_is_an_addition_only_if_it_was_pending(tmp_path, status, reason, word) -> None:
    absent = point("c", 14, None, status=status, dataAbsentReason=coded(reason))
    clinic = FhirClinic(patient(), *CURVE, absent)
    async with clinic.synchronized(tmp_path) as env:
        clinic.put(point("c", 14, 4.9))
        assert await marks_of(env) == [word]


@pytest.mark.parametrize("state", ["plain", "signed", "without consent"])
@pytest.mark.parametrize("is_saved_again", [False, True])
async def test_findings_stored_by_0_6_cause_no_mark_or_signature(tmp_path, state, is_saved_again) -> None:
    clinic = FhirClinic(patient())
    async with clinic.synchronized(tmp_path) as env:
        clinic.put(*CURVE)
        await deliver_as_released(clinic, env, lambda doc: doc.update(medmost={"stated": CURVE_IN_0_6}))
        if state == "signed":
            sign_results(env)
        elif state == "without consent":
            await withdraw_consent(env)
        if is_saved_again:
            clinic.put(*CURVE)
        await env.synchronize()
        await repair(env, "r")
        assert (await marks_of(env), len(env.gosuslugi.written("result")), await differences(env)) == (
            [],
            1,
            [],
        )
        if state != "without consent":
            clinic.put(point("a", 10, 8.4))
            assert await marks_of(env) == ["исправлен"]


@pytest.mark.parametrize("is_signed", [False, True])
@pytest.mark.parametrize(
    ("named", "other", "words"),
    [
        ("Escherichia coli", ("Количество колоний", "10^5 КОЕ/мл"), []),
        ("Escherichia coli", ("Комментарий", "Повторить через месяц"), []),
        ("Escherichia coli", ("Стафилококк золотистый", "10^5 КОЕ/мл"), ["исправлен"]),
        ("Escherichia coli", ("Комментарий", "Также Proteus mirabilis"), ["исправлен"]),
        ("Candida albicans", ("Количество колоний", "10^5 КОЕ/мл"), ["исправлен"]),
    ],
)
async def test_removed_prefix_is_a_correction_unless_it_named_the_only_organism(
    tmp_path, named, other, words, is_signed
) -> None:
    def add_prefix(doc):
        doc["contained"][1]["code"]["text"] = f"{named}: Ампициллин"
        doc["conclusion"] = doc["conclusion"].replace("Ампициллин", f"{named}: Ампициллин")

    clinic = FhirClinic(patient())
    async with clinic.synchronized(tmp_path) as env:
        clinic.put(
            observation("a", code={"text": "Микроорганизм"}, valueString="Escherichia coli"),
            observation("b", code={"text": "Ампициллин"}, valueString="R", note=[{"text": "БЛРС"}]),
            observation("c", code={"text": other[0]}, valueString=other[1]),
            observation(code={"text": "Посев"}, hasMember=[ref(member) for member in POINTS]),
            report("Observation/o"),
        )
        await deliver_as_released(clinic, env, add_prefix)
        if is_signed:
            sign_results(env)
        await repair(env, "r")
        assert await marks_of(env) == words
        assert len(env.gosuslugi.written("result")) == (1 if is_signed and not words else 2)


async def test_signed_copy_with_a_guessed_specimen_is_corrected(tmp_path) -> None:
    clinic = FhirClinic(patient())
    async with clinic.synchronized(tmp_path) as env:
        clinic.put(glucose(), report("Observation/o"))
        await deliver_as_released(clinic, env, lambda doc: doc.update(conclusion="Биоматериал: Сыворотка"))
        sign_results(env)
        await repair(env, "r")
        assert re.fullmatch(CORRECTED, (await copy_of(env))["Заключение"])


async def test_new_wording_does_not_withdraw_the_copy_of_a_patient_without_consent(tmp_path) -> None:
    clinic = FhirClinic(patient())
    async with clinic.synchronized(tmp_path) as env:
        await deliver_in_earlier_wording(clinic, env)
        await withdraw_consent(env)
        await repair(env, "r")
        assert ((await copy_of(env)).get("Заключение"), await differences(env)) == (None, [])
        clinic.put(observation(valueInteger=6))
        await env.synchronize()
        assert env.gosuslugi.refs("result") == []


async def test_restriction_without_a_version_is_not_new_wording(tmp_path) -> None:
    clinic = FhirClinic(patient())
    async with clinic.synchronized(tmp_path) as env:
        await deliver_in_earlier_wording(clinic, env)
        pair = (await pair_of(env)).pair
        record = env.context.map_observation(await clinic.record("result", "r"))
        assert is_rewording(env.context, pair, record)
        record.reading = replace(record.reading, restricted=True)
        assert not is_rewording(env.context, pair, record)


async def test_signed_copy_without_the_mark_does_not_keep_its_wording(tmp_path) -> None:
    async with memory_env(tmp_path) as env:
        result = await deliver_result(env)
        env.emias.edit("result", result, observations=[potassium(12.1)])
        await env.synchronize()
        sign_results(env)
        pair = (await pair_of(env)).pair
        pair.gosuslugi.current = pair.gosuslugi.current | {"conclusion": None}
        pair.gosuslugi.baseline = None
        pair.emias.baseline = None
        env.context.marks("result").match_copy(pair)
        assert (pair.emias.baseline, pair.gosuslugi.baseline) == (None, None)
