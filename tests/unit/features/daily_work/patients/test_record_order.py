"""A patient's page starts with the problems, however many records there are."""

from medmost.dispatch import run
from medmost.features.daily_work.patients import service
from medmost.features.daily_work.patients.schemas import ShowPatient
from medmost.features.daily_work.patients.store import problems
from medmost.store.records import audit_findings
from medmost.store.records.audit_findings import StoredFinding
from support.memory.clinic import FIRST
from support.memory.patients import result
from support.memory.tasks import clinic

__all__ = ["clinic"]  # fixtures


async def test_old_invalid_result_is_on_the_first_page_and_no_record_is_skipped(clinic, monkeypatch):
    monkeypatch.setattr(service, "PAGE_SIZE", 3)
    emias = clinic.env.emias
    invalid = emias.put("result", result(FIRST, "invalid") | {"status": "ODD"})
    await clinic.sync()
    newer = [emias.put("result", result(FIRST, f"new-{number}")) for number in range(7)]
    await clinic.sync()
    query = "SELECT patient_index FROM pair WHERE kind = 'result' AND e_ref = ?"
    (policy,) = await clinic.env.database.read(
        lambda tx: tx.execute(
            f"SELECT id FROM pair WHERE kind = 'policy' AND patient_index = ({query})",  # noqa: S608  # a constant
            (invalid,),
        ).fetchone()
    )

    pages = [await run(clinic.app, ShowPatient(policy))]
    emias.edit("result", invalid, status="FINAL")  # the operator solves it, and goes on to the next page
    await clinic.sync()
    while pages[-1].more:
        pages.append(await run(clinic.app, ShowPatient(policy, pages[-1].more)))
    refs = [item.record.emias.ref for page in pages for item in page.records]
    assert (refs[0], len(pages[0].records)) == (invalid, 4)
    assert set(refs) >= {invalid, *newer}


async def test_wrong_copy_precedes_newer_held_and_queued_records(clinic):
    for number in range(4):
        clinic.env.emias.put("result", result(FIRST, f"new-{number}"))
    await clinic.sync()

    def ranked(tx):
        ids = [id_ for (id_,) in tx.execute("SELECT id FROM pair WHERE kind = 'result' ORDER BY id")][-4:]
        wrong, held, queued, _in_sync = ids
        tx.execute("UPDATE pair SET state = 'behind' WHERE id = ?", (queued,))
        for pair, exposed in ((wrong, 1), (held, 0)):
            finding = StoredFinding(
                str(pair), "result", "differing", pair, "", "", "{}", "", exposed, "", 1, None, 1
            )
            audit_findings.save(tx, [finding._replace(basis=audit_findings.bases(tx, [pair])[pair])])
        return problems(tx, ids), [wrong, held, queued]

    found, expected = await clinic.env.database.write(ranked)
    assert found == expected
