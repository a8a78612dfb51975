"""The values of closed pairs and comparisons, error texts, journaled views and callers' reports."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.errors import Unusable
from medmost.domain.pair import Pair, Rejection
from medmost.domain.record import Side
from medmost.features.federal.documents.remd.error_table import load_error_actions
from medmost.features.records.pairs.error_texts import rejection_text
from medmost.store import retention
from medmost.sync.matching.link_checks import report_death
from medmost.sync.pairs import replan
from medmost.upgrades import leftover_values
from support.console.server import app_of, console_env
from support.memory.app import memory_env
from support.memory.patients import document, records, result
from support.memory.upgrades import run_step
from support.privacy.marked_patients import DAYS_LATER, NUMBERS, MarkedPatients, mark
from support.privacy.search import stored_marks

pytestmark = pytest.mark.slow

HOUR = 3601


@pytest.fixture
async def site(tmp_path: Path) -> AsyncIterator[MarkedPatients]:
    async with console_env(tmp_path) as server:
        patients = MarkedPatients(server)
        await patients.register()
        yield patients


async def run(site: MarkedPatients, operation: str, **arguments: Any) -> Any:
    return (await site.server.operate(operation, **arguments))[1]


async def get(site: MarkedPatients, role: str, path: str) -> Any:
    async with site.server.browser(role) as client:
        status, body = await client.request("GET", path)
    assert status == 200
    return body.decode() if isinstance(body, bytes) else body


async def deliver(site: MarkedPatients, patient: str = "current", state: str = "synced") -> tuple[str, int]:
    ref = site.add_result(patient, state)
    await site.synchronize()
    return ref, await site.env.database.read(lambda tx: tx.execute("SELECT MAX(id) FROM pair").fetchone()[0])


async def medical_marks(site: MarkedPatients) -> set[str]:
    return {text for text in await stored_marks(site.env) if not text.endswith("-card")}


@pytest.mark.parametrize("end", ["decision", "withdrawal"])
async def test_open_report_keeps_the_values_of_a_deleted_record(site: MarkedPatients, end: str) -> None:
    ref, pair = await deliver(site)
    report = await run(site, "report.file", pair=pair)
    await site.close_records([(Side.EMIAS, "result", ref, "delete")])
    site.skip(HOUR)
    await site.run_background_work()
    assert await site.env.states("result") == {}
    assert mark("current", "synced") in await get(site, "operator", f"/pairs/{pair}")
    if end == "decision":
        await run(site, "report.decide", id=report["id"], confirmed=True, reply="Удалена")
    else:
        await run(site, "link.revoke", id=site.links["current"])
    assert await medical_marks(site) == set()


async def test_closed_pair_loses_its_values_after_the_review(site: MarkedPatients) -> None:
    ref = site.book(Side.GOSUSLUGI, "current", "unbooked")
    await site.synchronize()
    await site.stage("visit", "double-entry")
    site.change(Side.GOSUSLUGI, "visit", ref, comment="other")
    await site.read()
    site.change(Side.EMIAS, "visit", site.env.emias.refs("visit")[0], comment="mistyped")
    for seconds in (site.env.context.entry_grace_seconds + 1, 0):
        await site.read()
        site.skip(seconds)
    await site.trials.check()
    (comparison,) = await site.comparisons()
    await site.close_records(
        [(side, "visit", site.env.systems[side].refs("visit")[0], "delete") for side in Side]
    )
    for is_kept in (True, False):
        site.skip(HOUR)
        await site.run_background_work()
        card = await run(site, "pairs.card", pair=comparison.pair, values=True)
        assert (card["state"], mark("current", "unbooked") in str(card)) == ("closed", is_kept)
        await site.record_verdict(comparison, "both-fine")


async def test_refiled_result_leaves_no_sample(site: MarkedPatients) -> None:
    await site.run_trials(("current",))
    await site.close_records([(Side.EMIAS, "result", site.env.emias.refs("result")[0], "refile")])
    assert mark("current", "sampled") not in await medical_marks(site)
    assert [comparison.kind for comparison in await site.comparisons()] == ["visit"]


async def test_result_entered_again_after_a_new_link_is_marked_as_corrected(site: MarkedPatients) -> None:
    ref, _ = await deliver(site)
    await site.close_records([(Side.EMIAS, "result", ref, "delete")])
    assert await medical_marks(site) == set()
    await run(site, "link.revoke", id=site.links["current"])
    await site.env.link(NUMBERS["current"])
    site.env.emias.put("result", result(NUMBERS["current"], "current-synced", conclusion="Другое"))
    await site.synchronize()
    (copy,) = records(site.env, Side.GOSUSLUGI, "result")
    assert "исправлен" in copy["conclusion"]


async def test_cleanup_spares_consents_that_last(
    site: MarkedPatients, monkeypatch: pytest.MonkeyPatch
) -> None:
    env = site.env
    cases = [("withdrawn", "delete"), ("expired", "delete"), ("current", "delete"), ("current", "refile")]
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(replan, "erase_closed", lambda *_: None)
        for patient, action in cases:
            ref, _ = await deliver(site, patient, action)
            await site.close_records([(Side.EMIAS, "result", ref, action)])
        await run(site, "link.revoke", id=site.links["withdrawn"])
    await env.database.write(lambda tx: report_death(tx, env.context, site.links["current"]))
    assert len(await medical_marks(site)) == len(cases)
    monkeypatch.setattr(leftover_values, "BATCH_SIZE", 1)
    await run_step(env, "values.cleaned")
    await site.run_background_work()
    assert await medical_marks(site) == {mark("expired", "delete"), mark("current", "delete")}
    site.skip(DAYS_LATER * 86_400)
    await site.run_background_work()
    assert await medical_marks(site) == {mark("current", "delete")}


async def test_cleanup_spares_a_new_link_and_a_previous_number(
    site: MarkedPatients, monkeypatch: pytest.MonkeyPatch
) -> None:
    env = site.env
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(replan, "erase_closed", lambda *_: None)
        for patient in ("withdrawn", "current"):
            ref, _ = await deliver(site, patient, "deleted")
            await site.close_records([(Side.EMIAS, "result", ref, "delete")])
        await run(site, "link.revoke", id=site.links["withdrawn"])
        await env.link(NUMBERS["withdrawn"])
        card = env.emias.refs("policy")[list(NUMBERS).index("current")]
        site.change(Side.EMIAS, "policy", card, policy_number="7700000000000031")
        await site.synchronize()
    await run_step(env, "values.cleaned")
    await site.run_background_work()
    assert await medical_marks(site) == {mark("withdrawn", "deleted"), mark("current", "deleted")}
    await run(site, "link.revoke", id=site.links["current"])
    assert await medical_marks(site) == {mark("withdrawn", "deleted")}


async def test_consent_also_expires_during_another_suspension(site: MarkedPatients) -> None:
    await site.run_background_work()
    await site.run_trials(("expired",))
    await site.env.database.write(lambda tx: report_death(tx, site.env.context, site.links["expired"]))
    assert len(await site.comparisons()) == len(await medical_marks(site)) == 2
    await site.end_consents()
    assert (await site.comparisons(), await medical_marks(site)) == ([], set())


async def test_ended_consents_leave_nothing_to_review_or_fix(site: MarkedPatients) -> None:
    await site.run_background_work()
    await site.run_trials(("withdrawn", "erased", "adult"))
    await site.record_verdict((await site.comparisons("undecided"))[-1], "emias")
    assert len((await run(site, "entries.corrections"))["rows"]) == 1
    await site.end_consents()
    assert await site.comparisons() == (await run(site, "entries.corrections"))["rows"] == []
    (counts,) = await get(site, "operator", "/api/v1/entries/numbers?kind=visit")
    assert (counts["compared"], counts["undecided"], counts["emias"]) == (1, 0, 1)
    await run(site, "stage.cancel", kind="visit")


async def test_clerk_loses_a_difference_when_its_record_is_restricted(site: MarkedPatients) -> None:
    await site.run_trials(("current",))
    (row,) = (await get(site, "clerk", "/api/v1/entries"))["rows"]
    path = f"/api/v1/entries/{row['id']}"
    assert "mark-" in str(await get(site, "clerk", path))
    site.change(Side.EMIAS, "visit", site.env.emias.refs("visit")[0], access_label="restricted")
    await site.read()
    assert "mark-" not in str(await get(site, "clerk", path))
    assert "mark-" in str(await get(site, "operator", path))


@pytest.mark.parametrize("is_reused", [False, True])
async def test_erasure_covers_a_deleted_card_but_not_its_numbers_next_holder(
    site: MarkedPatients, is_reused: bool
) -> None:
    async def add_card(number: str, name: str, **person: Any) -> str:
        doc = document(
            "policy", Side.EMIAS, policy_number=number, email=f"mark-{name}-email@example.org", **person
        )
        ref = site.env.emias.put("policy", doc)
        await site.synchronize()
        return ref

    await add_card("7700000000000021", "first")
    await site.close_records([(Side.EMIAS, "policy", await add_card("7700000000000022", "second"), "delete")])
    if is_reused:
        await add_card(
            "7700000000000022", "next", last_name="Лесина", snils="20000000119", birth_date="1991-11-21"
        )
    assert "mark-second-email" in await stored_marks(site.env)
    await run(site, "person.erase", policy="7700000000000021")
    assert await medical_marks(site) == ({"mark-next-email"} if is_reused else set())


async def test_error_without_values_has_the_code_and_the_advice(tmp_path: Path) -> None:
    async with memory_env(tmp_path, channels={"result": "remd"}) as env:
        app = app_of(env, tmp_path)
    advice = load_error_actions()["PATIENT_MPI_MISMATCH"].ru
    for stored, expected in {
        f"PATIENT_MPI_MISMATCH: {advice}. РЭМД: Рыбова": f"PATIENT_MPI_MISMATCH: {advice}",
        "invalid: Рыбова. РЭМД: нет": "invalid",
        "invalid Рыбова: нет": "invalid",
        "HTTP 400: Рыбова": "HTTP 400",
        "MM-DOC-FIELD: в справочнике нет «Вакцина «А»»": "MM-DOC-FIELD: в справочнике нет «…»",
    }.items():
        pair = Pair(id=1, kind="result", rejection=Rejection.parse(f"gosuslugi {stored}"))
        assert rejection_text(app, pair, values=False) == f"gosuslugi {expected}"
        assert rejection_text(app, pair, values=True) == f"gosuslugi {stored}"


async def test_operators_keep_error_texts_in_lists(site: MarkedPatients) -> None:
    site.env.gosuslugi.reject_writes("result", reason="quoted-name")
    await deliver(site)
    for path in ("/api/v1/waiting", "/print/waiting"):
        assert "quoted-name" in str(await get(site, "operator", path))
        assert "quoted-name" not in str(await get(site, "viewer", path))
    assert "quoted-name" not in str(await run(site, "pairs.list"))


async def test_views_are_journaled_once_an_hour_and_listed_by_patient(site: MarkedPatients) -> None:
    _, pair = await deliver(site)
    _, other = await deliver(site, "adult")
    history = (await run(site, "pairs.card", pair=pair))["story"]

    async def views() -> list[tuple[str, str, list[int]]]:
        rows = (await get(site, "security", f"/api/v1/journal?patient={pair}"))["rows"]
        return [(row["actor"], row["act"], row["viewed"]) for row in reversed(rows)]

    for role in ("operator", "viewer", "senior", "operator"):
        for path in (f"/pairs/{pair}", f"/api/v1/pairs/{pair}", f"/pairs/{other}"):
            await get(site, role, path)
    first = [("operator", "record.view", [pair]), ("senior", "record.view", [pair])]
    assert await views() == first
    site.skip(HOUR)
    await run(site, "pairs.name", pairs=[pair, other])
    await run(site, "pairs.card", pair=pair, values=True)
    assert await views() == [*first, ("operator", "record.list", [pair]), first[0]]
    assert (await run(site, "pairs.card", pair=pair))["story"] == history
    assert f'href="/journal?patient={pair}"' in await get(site, "security", f"/patients/{pair}")
    page = await get(site, "security", f"/journal?patient={pair}")
    assert (page.count(f'href="/pairs/{pair}"'), f'/pairs/{other}"' in page) == (4, False)

    await site.env.database.write(lambda tx: retention.purge_journal(tx, site.env.context.cipher, 1e12))
    assert await site.env.database.read(lambda tx: tx.execute("SELECT * FROM journal_way").fetchall()) == []


@pytest.mark.parametrize("is_withdrawn", [False, True])
async def test_operator_files_a_callers_report(site: MarkedPatients, is_withdrawn: bool) -> None:
    _, pair = await deliver(site)
    if is_withdrawn:
        await run(site, "link.revoke", id=site.links["current"])
    action = f"/pairs/{pair}/report"
    assert action in await get(site, "operator", f"/pairs/{pair}")
    assert action not in await get(site, "security", f"/pairs/{pair}")
    async with site.server.browser("senior") as client:
        assert (await client.request("POST", action, data={"text": "Не сдавала"}))[0] == 200
        _, report = await client.request("POST", f"/api/v1/pairs/{pair}/reports", {})
        _, error = await client.request("POST", f"/api/v1/pairs/{pair - 1}/reports", {})
    assert (report["text"], report["filed_by"], error["code"]) == ("Не сдавала", "senior", "MM-REPORT-RECORD")
    assert [row["actor"] for row in (await run(site, "journal.page", act="report.not_mine"))["rows"]] == [
        "senior"
    ]
    (task,) = await run(site, "tasks.list")
    assert task["severity"] == "critical"
    assert "Gosuslugi still shows this record" in await get(site, "operator", f"/tasks/{task['id']}?lang=en")
    assert "All systems operational" not in await get(site, "operator", "/?lang=en")
    await run(site, "report.decide", id=report["id"], confirmed=True, reply="Удалена")
    assert site.env.gosuslugi.refs("result") == []
    assert "still shows" not in await get(site, "operator", f"/pairs/{pair}?lang=en")


async def test_samples_of_results_are_the_operators_work(site: MarkedPatients) -> None:
    await site.run_trials(("current",))
    (sample,) = await site.comparisons("asked")
    outcomes = {}
    for role in ("clerk", "operator"):
        async with site.server.browser(role) as client:
            _, counts = await client.request("GET", "/counts")
            await client.request("POST", f"/api/v1/entries/{sample.id}", {"verdict": "right"})
        outcomes[role] = (counts["/tasks"], counts["/entries"], await site.comparisons("asked"))
    assert outcomes == {"clerk": (1, 1, [sample]), "operator": (2, 2, [])}


async def test_only_values_need_a_writable_database(site: MarkedPatients) -> None:
    _, pair = await deliver(site)
    site.env.database._writer.execute("PRAGMA query_only = on")
    assert (await run(site, "pairs.card", pair=pair))["pair"] == pair
    with pytest.raises(Unusable):
        await run(site, "pairs.card", pair=pair, values=True)
    site.env.database._writer.execute("PRAGMA query_only = off")
