"""One user disconnects a clinic, two users connect it, and its records are not faults in between."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from medmost.config.settings import GateSettings
from medmost.dispatch import run
from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH, Side
from medmost.domain.states import DocumentState
from medmost.features.administration.journal.schemas import ListJournal
from medmost.features.daily_work.clinics.cli import print_change, print_clinics
from medmost.features.daily_work.clinics.schemas import ListClinicActivity, ListClinicConnections
from medmost.features.daily_work.patients.schemas import ShowPatient
from medmost.features.daily_work.status.cli import print_status
from medmost.features.daily_work.status.schemas import ShowStatus
from medmost.features.reconciliation.audit.compare import Classifier, audit
from medmost.features.reconciliation.audit.verify_range import RangeVerifier
from medmost.features.reconciliation.runs.slices.store import Slice
from medmost.features.records.pairs.schemas import ListPairs
from medmost.i18n.journal_entries import format_entry
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.channels import documents
from medmost.store.controls import clinic_connections
from medmost.store.controls.comparisons import WAITING
from medmost.store.records import pairs
from support.documents import clinic as remd
from support.fakes.remd import Register
from support.memory.app import ManualClock
from support.memory.citizen import citizen_pages, session_of
from support.memory.clinic import FIRST
from support.memory.connections import LATER, PILOT, City, open_city
from support.memory.double_entry import clerks
from support.memory.patients import ANNA, document, register_patients, result, visit

pytestmark = pytest.mark.slow

both_databases = pytest.mark.parametrize("city", ["sqlite", "postgresql"], indirect=True)


@pytest.fixture
async def city(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[City]:
    database = None
    if getattr(request, "param", "") == "postgresql":
        database = await PostgresqlDatabase(request.getfixturevalue("fresh_postgresql")()).open()
    async with open_city(tmp_path, database=database) as city:
        yield city


@pytest.fixture(autouse=True)
def english(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "en")


async def results_connection(city: City) -> dict[str, tuple[bool, str | None]]:
    rows = await run(city.app, ListClinicConnections())
    return {row.oid: (row.kinds["result"].connected, row.kinds["result"].proposed_by) for row in rows}


@both_databases
async def test_pilot_publishes_each_wave_after_a_second_user_approves(city: City) -> None:
    await city.disconnect("others")
    city.enter("pilot", PILOT)
    city.enter("department", f"{PILOT}.0.5")
    city.enter("later", LATER)
    city.enter("nowhere", None)
    await city.propose(PILOT)
    await city.propose(PILOT)
    await city.sync()
    assert city.published == []
    await city.propose(PILOT, actor="petr")
    await city.sync()
    assert city.published == ["department", "pilot"]
    await city.connect("others")
    assert city.published == ["department", "later", "nowhere", "pilot"]


async def test_disconnecting_withdraws_a_proposal_and_is_recorded(city: City) -> None:
    assert await results_connection(city) == {"others": (True, None)}
    await city.disconnect("others", kind="result")
    await city.propose(PILOT, kind="result")
    assert await results_connection(city) == {"others": (False, None), PILOT: (False, "olga")}
    await city.disconnect(PILOT, kind="result")
    await city.propose(PILOT, kind="result", actor="petr")
    assert (await results_connection(city))[PILOT] == (False, "petr")
    await city.propose(PILOT, kind="result")
    assert (await results_connection(city))[PILOT] == (True, None)
    entries = (await run(city.app, ListJournal(by_people=True))).rows
    assert [(entry["act"], entry["actor"]) for entry in reversed(entries) if "clinics" in entry] == [
        ("clinics.disconnect", "olga"),
        ("clinics.proposed", "olga"),
        ("clinics.disconnect", "olga"),
        ("clinics.proposed", "petr"),
        ("clinics.connect", "olga"),
    ]
    assert PILOT in format_entry(entries[0], "en", lambda _, name: name, {})


async def test_one_user_connects_if_stages_need_only_one(city: City) -> None:
    city.app.config = replace(city.app.config, gate=GateSettings(people=1))
    await city.disconnect(PILOT)
    await city.propose(PILOT)
    assert (await results_connection(city))[PILOT] == (True, None)


async def test_department_keeps_its_own_entry_and_the_output_shows_it(
    city: City, capsys: pytest.CaptureFixture[str]
) -> None:
    department = f"{PILOT}.0.5"
    await city.disconnect("others")
    city.enter("department", department)
    await city.sync()
    await city.connect(department)
    print_change(await city.disconnect(PILOT, kind="result"))
    *_, clinic_line, department_line = (
        line for line in capsys.readouterr().out.splitlines() if PILOT in line
    )
    assert "not connected" in clinic_line
    assert department in department_line
    assert "not connected" not in department_line
    city.enter("later", department)
    await city.sync()
    assert city.published == ["department", "later"]


async def test_commands_show_a_pending_proposal(city: City, capsys: pytest.CaptureFixture[str]) -> None:
    await city.disconnect(PILOT, kind="result")
    print_change(await city.propose(PILOT, kind="result"))
    assert "Proposed by olga" in capsys.readouterr().out
    (row,) = await run(city.app, ListClinicActivity(PILOT))
    assert (row.disconnected_kinds, row.proposed_kinds) == (["result"], ["result"])
    print_clinics([row])
    assert "awaits approval" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("clinics", "kind", "code"),
    [
        ([PILOT, f"{PILOT}7"], None, "MM-CLI-CLINIC"),
        ([f"{PILOT}.0.99"], None, "MM-CLI-CLINIC"),
        ([PILOT.rpartition(".")[0]], None, "MM-CLI-CLINIC"),  # it would cover the whole region
        ([""], None, "MM-CLI-CLINIC"),
        ([], None, "MM-CLI-CLINIC"),
        ([PILOT], "policy", "MM-CLI-KIND"),
        ([PILOT], "request", "MM-CLI-KIND"),
    ],
)
async def test_invalid_request_changes_nothing(
    city: City, clinics: list[str], kind: str | None, code: str
) -> None:
    for change in (city.disconnect, city.propose):
        with pytest.raises(Fatal) as error:
            await change(*clinics, kind=kind)
        assert error.value.code == code
    assert await results_connection(city) == {"others": (True, None)}


async def test_clinic_outside_the_directory_is_known_from_a_departments_record(city: City) -> None:
    clinic = "1.2.643.5.1.13.13.12.2.77.55"
    city.enter("first", f"{clinic}.0.1")
    await city.sync()
    await city.disconnect(clinic)
    city.enter("second", f"{clinic}.0.2")
    await city.sync()
    assert city.published == ["first"]


async def test_data_type_that_is_added_later_follows_the_entries_for_all_types(city: City) -> None:
    await city.disconnect("others")
    await city.connect(PILOT)
    await city.connect(LATER, kind="result")
    added = (await city.env.database.read(clinic_connections.load))["prescription"]
    assert (added.is_connected(PILOT), added.is_connected(LATER)) == (True, False)


async def test_mapping_without_a_clinic_is_reported_and_follows_others(tmp_path: Path) -> None:
    overlay = tmp_path / "kinds"
    overlay.mkdir()
    (overlay / "result.yaml").write_text("extends: result\nfields: [{name: organization_oid, emias: null}]\n")
    async with open_city(tmp_path, overlay=overlay) as city:
        (warning,) = (await city.disconnect("others")).warnings
        assert "The mapping of result does not read the clinic" in warning["en"]
        city.enter("new", PILOT)
        await city.connect(PILOT)
        assert city.published == []


@both_databases
async def test_records_are_no_faults_in_the_status_or_an_audit_until_the_connection(
    city: City, capsys: pytest.CaptureFixture[str]
) -> None:
    env = city.env

    async def findings() -> set[str]:
        report = await audit(env.context, env.database, env.systems, ["result"], lambda *_: None, pauses=(0,))
        classifier = Classifier(env.context, env.database, env.systems)
        for side in BOTH:
            part = Slice(task="verify", kind="result", side=side.value, since_ms=0, until_ms=2**42)
            await RangeVerifier(env.context, env.database, env.systems[side], classifier, part).verify(0)
        return {item.what for item in (*report.findings, *(await classifier.confirm((0,))).findings)}

    env.emias.put("result", result(FIRST, "invalid", organization_oid=LATER) | {"status": "?"})
    await city.sync()
    await city.disconnect(LATER)
    city.enter("valid", LATER)
    env.emias.put("result", result(FIRST, "gap", organization_oid=LATER) | {"type": "?"})
    for _ in range(2):
        env.emias.put("result", result(FIRST, "twice", organization_oid=LATER))
    env.emias.put("result", result(FIRST, "secret", organization_oid=PILOT) | {"confidentialityCode": "R"})
    await env.synchronize()
    city.clock.at += 600
    await env.synchronize()
    status = await run(city.app, ShowStatus())
    assert (ShowStatus().exit_code(status), status.tasks.open, await findings()) == (0, 0, set())
    assert await run(city.app, ListPairs(state="gap")) == []
    print_status(status)
    output = capsys.readouterr().out
    assert "their clinic is not connected: 5" in output
    assert "withheld from the patient: 1" in output
    await city.connect(LATER)
    assert await env.states("result") == {"level": 3, "invalid": 1, "ambiguous": 1, "withheld": 1}
    causes = (await run(city.app, ShowStatus())).tasks.causes
    assert {row.cause for row in causes} == {"invalid", "duplicate"}
    assert len(await run(city.app, ListPairs(state="gap"))) == 1


async def test_citizen_and_operator_see_the_true_reason(city: City) -> None:
    env = city.env
    await city.disconnect(LATER)
    city.enter("new", LATER)
    env.emias.put("result", result(FIRST, "secret", organization_oid=LATER) | {"confidentialityCode": "R"})
    await env.synchronize()
    history = await citizen_pages(env).policy_history(session_of(env, FIRST, "1"), 0, "en")
    assert [record.state for record in history.flowed] == ["not_connected"]
    assert [(why.code, why.count) for why in history.why if why.kind == "result"] == [("not_connected", 1)]
    (pair,) = await env.database.read(lambda tx: pairs.latest_ids(tx, "result", 1))
    records = (await run(city.app, ShowPatient(pair=pair))).records
    causes = {record.cause.code for record in records if record.record.kind == "result" and record.cause}
    assert causes == {"not_connected", "restricted"}


async def test_remd_gets_new_versions_but_no_first_documents(tmp_path: Path) -> None:
    register = Register()
    clock = ManualClock()
    async with remd.clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        city = City(env, clock, tmp_path)
        registered = env.emias.put("result", remd.record("result"))
        await remd.deliver(env)
        await remd.sign_all(env, tmp_path)
        await register.work()
        for name in ("signed", "unsigned"):
            env.emias.put("result", remd.record("result", document_id=name))
        await remd.deliver(env)
        signed, _ = await remd.waiting(env)
        await remd.sign(env, signed, await remd.signature(tmp_path, signed.contents.file))
        await city.disconnect("others")
        assert await env.database.read(documents.count) == {DocumentState.REGISTERED: 1}
        env.emias.put("result", remd.record("result", document_id="later"))
        env.emias.edit("result", registered, conclusion="Исправлено")
        await remd.deliver(env)
        assert [document.version for document in await remd.waiting(env)] == [2]
        await remd.sign_all(env, tmp_path)
        await register.work()
        assert len(register.received) == 2
        await city.connect("others")
        assert [document.version for document in await remd.waiting(env)] == [1, 1, 1]


@pytest.mark.parametrize(
    ("side", "waiting", "overdue"), [(Side.EMIAS, 2, [PILOT]), (Side.GOSUSLUGI, 3, [PILOT, LATER, LATER])]
)
async def test_double_entry_expects_only_citizens_requests_from_a_disconnected_clinic(
    tmp_path: Path, side: Side, waiting: int, overdue: list[str]
) -> None:
    async with clerks(tmp_path) as staff:
        env = staff.env
        await register_patients(env)
        await staff.stage("visit", "double-entry")
        for hour, clinic in ((9, PILOT), (10, LATER)):
            env.systems[side].put("visit", visit(side, ANNA, hour, organization_oid=clinic))
        env.emias.put("organization", document("organization", Side.EMIAS, oid=LATER, parent_oid=None))
        await staff.read()
        await City(env, ManualClock(), tmp_path).disconnect(LATER)
        env.systems[side].put("visit", visit(side, ANNA, 11, organization_oid=LATER))
        await staff.read()
        assert len(await staff.comparisons(WAITING)) == waiting
        await staff.expire_grace_period()
        assert sorted(comparison.organization for comparison in await staff.comparisons()) == overdue


async def test_double_entry_expects_a_disconnected_clinics_changes_of_bookings(tmp_path: Path) -> None:
    async with clerks(tmp_path) as staff:
        env = staff.env
        await register_patients(env)
        await staff.stage("visit", "double-entry")
        await City(env, ManualClock(), tmp_path).disconnect("others")
        for side in (Side.GOSUSLUGI, Side.EMIAS):
            for hour in (9, 10, 11):
                env.systems[side].put("visit", visit(side, ANNA, hour, organization_oid=LATER))
            await staff.read()
        canceled, moved, deleted = env.emias.refs("visit")
        env.emias.edit("visit", canceled, status="CANCELLED")
        later = visit(Side.EMIAS, ANNA, 15)
        env.emias.edit(
            "visit", moved, **{name: later[name] for name in later if name.startswith(("start", "end"))}
        )
        env.emias.remove("visit", deleted)
        await staff.read()
        await staff.expire_grace_period()
        assert sorted(entry.operation for entry in await staff.comparisons()) == [
            "delete",
            "update",
            "update",
        ]
