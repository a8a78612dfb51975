"""The pages about one record or patient claim only what medmost knows."""

import pytest

from medmost.dispatch import run
from medmost.features.citizens.citizen import history
from medmost.features.citizens.citizen.presenters import record_of
from medmost.features.daily_work.patients.cli import print_patient
from medmost.features.daily_work.patients.schemas import ShowPatient
from medmost.features.records.conflicts.views import field_comparisons
from medmost.features.records.pairs.schemas import ShowCard, ShowPairs
from medmost.store.records import pairs
from support.memory.clinic import FIRST, Clinic
from support.memory.patients import result
from support.memory.tasks import NORTH, clinic, deliver, edit_result, fail_results, hold

__all__ = ["clinic"]


async def pair_of(clinic: Clinic, ref: str) -> int:
    (card,) = await run(clinic.app, ShowPairs(ref))
    return card.pair


async def test_citizen_learns_that_a_copy_is_outdated(clinic: Clinic) -> None:
    for ref in ("current", "corrected"):
        await deliver(clinic, ref, NORTH)
    fail_results(clinic, "Проба")
    await hold(clinic, "new", NORTH, {})
    await edit_result(clinic, "corrected", conclusion="Исправлено")
    context = clinic.env.context
    records = await clinic.env.database.read(
        lambda tx: history.describe(
            tx, context, context.load_pairs(tx, pairs.latest_ids(tx, "result", 3)).values()
        )
    )
    views = [record_of(record, "en", {}) for record in records]
    assert {view.what: bool(view.warning) for view in views} == {
        "Проба current": False,
        "Проба corrected": True,
        "Проба new": False,
    }


async def test_only_synchronized_fields_are_highlighted(clinic: Clinic) -> None:
    clinic.env.emias.put("result", result(FIRST, "a", doctor_snils="11223344595", conclusion="Норма"), "a")
    await clinic.sync()
    fail_results(clinic, "Исправлено")
    await edit_result(clinic, "a", conclusion="Исправлено")
    rows = field_comparisons(await run(clinic.app, ShowCard(await pair_of(clinic, "a"), values=True)), "en")
    marks = {name: any(differs for _, differs in emias) for name, _, _, emias in rows}
    assert (marks["conclusion"], marks["doctor_snils"]) == (True, False)


async def test_patient_show_tells_records_apart(
    clinic: Clinic, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "en")
    for ref in ("LAB-000001", "LAB-000002"):
        await deliver(clinic, ref, NORTH)
    fail_results(clinic, "Исправлено")
    await edit_result(clinic, "LAB-000002", conclusion="Исправлено")
    patient = await run(clinic.app, ShowPatient(await pair_of(clinic, "LAB-000001")))
    print_patient(patient)
    output = capsys.readouterr().out
    keys = {item.record.key for item in patient.records}
    assert (len(keys), [key for key in keys if key not in output]) == (2, [])
    assert output.count("(matches") == 1
    assert "delivered" not in output  # medmost may never have sent the version on display
