"""Smoke tests that run each benchmark at a tiny size. They check the output, never the speed."""

import os
import re
import secrets
import shutil
import subprocess
import sys
from pathlib import Path

import orjson
import pytest

from support.paths import ROOT

ROW_KEYS = {"name", "value", "unit", "ceiling", "peer", "ratio"}
KINDS = "organization policy schedule slot visit result vaccination request".split()
ROWS = {f"mapping.read.{kind}" for kind in KINDS} | {
    "merge.level",
    "merge.changed",
    "cipher.seal",
    "cipher.open",
    "absorb.fresh",
    "absorb.changed",
    "absorb.unchanged",
    "mapping.policy.gosuslugi",
    "mapping.policy.emias",
    "mapping.page",
    "mapping.policy.core",
    "mapping.write.new",
    "mapping.write.field",
    "pull",
    "audit",
    "deliver",
    "start.help",
    "start.status",
    "world.stream",
    "world.memory",
    "compare",
    "compare.memory",
    "booking.times",
    "booking.doctors",
    "rotate.clock",
    "rotate.processor",
    "visible",
    "reread",
    "document.gost",
    "large.changed",
    "large.claim",
    "large.memory",
    "create.calls",
    "create.cpu",
    "migrate.cpu",
    "migrate.storage",
    "growth.sqlite.idle",
    "growth.sqlite.status",
    "growth.sqlite.erase",
    "growth.sqlite.relink",
}
UNITS = {
    "records/s",
    "bodies/s",
    "PUT/s",
    "objects/s",
    "turns/s",
    "s",
    "ms",
    "MB",
    "KB",
    "calls",
    "statements",
    "rows",
    "%",
}
MAY_BE_ZERO = ("growth.sqlite.idle", "workers.2.locked")
TIMEOUT_SECONDS = 1200  # the run needs two CPU minutes, and shares two cores with the other tests

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(TIMEOUT_SECONDS + 60),  # each subprocess has its own timeout
]


def smoke_test(folder: Path, *arguments: str) -> set[str]:
    """Run benchmarks without the servers of this test run, check their rows and return the row names."""
    file = folder / "rows.json"
    command = [sys.executable, "-m", "benchmarks", "--quick", "--json", str(file), *arguments]
    environ = {
        name: value for name, value in os.environ.items() if not re.fullmatch(r"MEDMOST_\w+_URL", name)
    }
    result = subprocess.run(
        command,
        cwd=ROOT,
        env=environ | {"COLUMNS": "120"},
        capture_output=True,
        text=True,
        timeout=TIMEOUT_SECONDS,
        check=False,
    )
    assert result.returncode == 0, result.stderr
    rows = orjson.loads(file.read_bytes())
    for row in rows:
        assert set(row) == ROW_KEYS
        assert row["value"] > 0 or (row["value"] == 0 and row["name"] in MAY_BE_ZERO), row
        assert row["unit"] in UNITS
        assert (row["ceiling"] is None and row["peer"] is None) == (row["ratio"] is None)
        assert row["name"] in result.stdout
    return {row["name"] for row in rows}


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.release
def test_each_benchmark_produces_complete_rows(tmp_path: Path) -> None:
    assert smoke_test(tmp_path) == ROWS


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.release
@pytest.mark.usefixtures("fresh_postgresql")  # skips the test if PostgreSQL is not installed
@pytest.mark.parametrize(
    ("group", "rows"),
    [
        ("postgresql", ("absorb", "absorb.rows", "deliver", "workers")),
        ("workers.2", ("creates", "locked")),
        ("patients.erasures", ("status", "erase")),
    ],
)
def test_selected_benchmark_starts_its_own_server(tmp_path: Path, group: str, rows: tuple[str, ...]) -> None:
    assert smoke_test(tmp_path, "--only", group) == {f"{group}.{row}" for row in rows}


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.release
@pytest.mark.usefixtures("fresh_postgresql")  # skips the test if PostgreSQL is not installed
def test_city_produces_the_results_that_the_sizing_needs(tmp_path: Path) -> None:
    file = tmp_path / "city.json"
    command = [
        sys.executable,
        "-m",
        "benchmarks.city",
        "--pairs",
        "1000",
        "--idle",
        "0.1",
        "--per-minute",
        "1200",
        "--verify",
        "--json",
        str(file),
    ]
    result = subprocess.run(
        command, cwd=ROOT, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
    )
    assert result.returncode == 0, result.stderr
    results = orjson.loads(file.read_bytes())
    assert (results["migration"]["slots_created"], results["migration"]["invalid_records"]) == (200, 1)
    assert all(
        results[step]["statements_per_record"] > 0 for step in ("link_import", "renumbering", "erasure")
    )
    assert results["rate_limit"]["records"] == results["migration"]["writes"]
    assert results["verification"]["records"] >= 900
    assert sizing("--results", str(file))["first migration, hours"] > 0


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.release
@pytest.mark.usefixtures("fresh_postgresql")  # skips the test if PostgreSQL is not installed
def test_bookings_report_their_rate_and_the_wait_for_the_global_lock(tmp_path: Path) -> None:
    file = tmp_path / "bookings.json"
    command = [sys.executable, "-m", "benchmarks.city.bookings", "--bookings", "10", "--json", str(file)]
    command += ["--schedules", "100", "--seconds", "4", "--pause", "0.1", "--multiples", "0.3"]
    subprocess.run(command, cwd=ROOT, timeout=TIMEOUT_SECONDS, check=True)
    results = orjson.loads(file.read_bytes())
    maximum = results["maximum"]
    assert (maximum["confirmed"], maximum["failed"]) == (10, 0)
    assert min(maximum["per_second"], maximum["per_core"]) > 0
    assert 0 < maximum["lock_wait_percent"] < 100
    assert min(results[name]["cpu_ms"] for name in ("clinics", "positions")) > 0
    [rush] = results["rush"]
    assert rush["arrivals_per_second"] == pytest.approx(0.3 * maximum["per_second"], abs=0.001)
    assert rush["failed"] == 0
    slow = results["slow_clinic"]
    assert (slow["arrivals_per_second"], slow["visits_for_rejected"]) == (6, 0)
    assert slow["confirmed_in_whole_phase"] > 0


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.release
@pytest.mark.usefixtures("fresh_postgresql")  # skips the test if PostgreSQL is not installed
def test_documents_are_signed_and_registered(tmp_path: Path) -> None:
    file = tmp_path / "documents.json"
    command = [sys.executable, "-m", "benchmarks.city.documents", "--documents", "5", "--json", str(file)]
    command += ["--people", "10", "--slow", "0", "--serial", "0", "--checks", "0"]
    subprocess.run(command, cwd=ROOT, timeout=TIMEOUT_SECONDS, check=True)
    small = orjson.loads(file.read_bytes())["current"]["small"]
    assert (small["documents"], small["signer_calls"], small["unsigned_percent"]) == (5, 4, 0)


def test_rush_city_gives_each_person_an_internist_in_their_own_clinic() -> None:
    from benchmarks.city.bookings import RushPopulation  # slow to import

    city = RushPopulation(500, 0, schedules=500)
    doctors = set()
    for person in range(0, city.people, 7):
        number = int(city.fields("slot", 2 * person)["schedule_id"].removeprefix("sch-"))
        schedule = city.fields("schedule", number)
        assert number < city.count("schedule")
        assert schedule["speciality_code"] == "602"
        assert schedule["organization_oid"] == city.fields("policy", person)["clinic_oid"]
        doctors.add(schedule["doctor_snils"])
    assert len(doctors) == 42


@pytest.mark.parametrize(
    ("comparisons", "installed"),
    [(["medmost", "medmost service", "bare calls"], set()), (["medmost", "OpenFn"], {"openfn"})],
)
def test_only_the_named_programs_are_installed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, comparisons: list[str], installed: set[str]
) -> None:
    from benchmarks.peers.install import Peers

    commands: list[list[str]] = []
    monkeypatch.setattr(Peers, "run", lambda _, command, **__: commands.append(command))
    Peers(tmp_path).install(comparisons)
    assert {path.name for path in tmp_path.iterdir()} == installed
    assert len(commands) == len(installed)


def sizing(*arguments: str) -> dict[str, float]:
    """Return the estimates for 13 million people by label."""
    command = [sys.executable, "deploy/sizing.py", "--people", "13e6", *arguments]
    lines = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout.splitlines()
    return {
        label.strip(): float(value.replace(",", "")) for label, _, value in (s.rpartition(" ") for s in lines)
    }


def test_sizing_follows_the_history_the_horizon_and_the_rate_limit() -> None:
    default = sizing()
    hours = "first migration, hours"
    audit = "final audit by all processes, hours"
    assert default["of which unlinked patients, millions"] > 0
    assert sizing("--set", "results_a_year=60")[hours] > default[hours]
    assert sizing("--set", "calls_a_minute=600")[hours] > default[hours]
    serial = sizing(
        "--set",
        "link_import_ms=27",
        "--set",
        "policy_read_ms=3.6",
        "--set",
        "migration_processes=100",
        "--set=latency_ms=0",
    )
    assert serial[hours] == pytest.approx(
        13 + 58.5 + serial["migration calls at the rate limit, hours"] + serial[audit], abs=2
    )
    assert serial[audit] == pytest.approx(default[audit] / 25, rel=0.05)
    assert 13 + 58.5 < serial["until the last 90 days are visible, hours"] < serial[hours] - serial[audit]
    assert sizing("--set", "searched_visits=1")[hours] > default[hours]
    # A horizon does not shorten the read.
    assert (
        sizing("--set", "horizon_days=90", "--set", "years_kept=30")[hours]
        > 2 * sizing("--set", "horizon_days=90")[hours]
    )
    limited = sizing("--set", "horizon_days=365")
    assert all(limited[name] < default[name] for name in (hours, "state, GB", "nightly audit, process hours"))


def test_sizing_includes_the_journal_of_the_migration() -> None:
    estimates = sizing("--set=journal_kb_a_change=0", "--set=migration_journal_kb_a_pair=1")
    assert estimates["journal (included in state), GB"] == estimates["pairs, millions"]


def test_sizing_includes_documents() -> None:
    default = sizing()
    assert default["REMD: signer calls per second"] == pytest.approx(4 * 7.1, rel=0.05)
    changed = sizing("--set=document_kb=20", "--set=remd_per_minute=60")
    assert changed["REMD: growth of the state, GB a year"] == 1560
    assert changed["REMD: delivery processes"] == 15
    assert changed["REMD: sending the history, hours"] > default["REMD: sending the history, hours"]


def test_sizing_names_verification_times_that_just_fit() -> None:
    load = "verification load (above 1, it is late)"
    cost = ("--set", "verify_ms_a_record=0.2", "--set", "latency_ms=0")
    default = sizing(*cost)
    load_of_all = default[load] - sizing(*cost, "--set", "verify_all=1e12")[load]
    assert load_of_all == pytest.approx(35 / 12, rel=0.03)  # a pass of 35 hours is due every 12
    names = ("verify_upcoming", "verify_recent", "verify_all")
    times = [f"--set={name}={default[f'shortest audit.{name}, seconds']}" for name in names]
    assert sizing(*cost, *times)[load] == 1
    # 60 calls of 1,000 records a minute are a fifth of what the thread can process.
    assert sizing(*cost, "--set", "calls_a_minute=600")[load] == pytest.approx(5 * default[load], rel=0.03)
    assert load not in sizing("--set", "verify_share=0")


def test_sizing_includes_latency_and_fhir_parts() -> None:
    load = "verification load (above 1, it is late)"
    hours = "first migration, hours"
    assert sizing("--set=latency_ms=900")[hours] > sizing()[hours]
    assert sizing("--set=records_in_flight=8")[hours] > sizing()[hours]
    assert sizing("--set=records_in_flight=63")[hours] == sizing("--set=records_in_flight=32")[hours]
    waiting = ("--set=verify_ms_a_record=0", "--set=linked=1", "--set=page_size=100")
    recent_results = (
        *waiting,
        "--set=vaccinations_a_year=0",
        "--set=verify_all=1e12",
        "--set=verify_upcoming=1e12",
    )
    # With patients, orders and specimens, a page has 1,800 parts. Their 38 requests add 4.8 round trips.
    with_parts = sizing(*recent_results, "--set=fhir_parts_a_result=15")
    assert with_parts[load] == pytest.approx(5.8 * sizing(*recent_results)[load], rel=0.03)


def test_sizing_uses_the_records_per_call_at_the_rate_limit(tmp_path: Path) -> None:
    results = orjson.loads((ROOT / "deploy/city.json").read_bytes())
    hours = []
    for records in (10, 40):
        file = tmp_path / f"{records}.json"
        file.write_bytes(orjson.dumps(results | {"rate_limit": {"records_per_writing_call": records}}))
        estimates = sizing("--results", str(file), "--set=searched_visits=0", "--set=requests_a_year=0")
        hours.append(estimates["migration calls at the rate limit, hours"])
    assert hours[0] == pytest.approx(4 * hours[1], rel=0.05)


def run_benchmarks(monkeypatch: pytest.MonkeyPatch, *arguments: str) -> None:
    """Run the benchmarks in this process, because a new process would take seconds to start.

    Logging and garbage collector settings are left unchanged.
    """
    from benchmarks import __main__ as program  # slow to import, and every worker collects this file

    monkeypatch.setattr(sys, "argv", ["benchmarks", *arguments])
    monkeypatch.setattr(program, "configure", lambda **_: None)
    monkeypatch.setattr(program, "tune_gc", lambda: None)
    program.main()


def test_single_row_can_be_selected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "rows.json"
    run_benchmarks(monkeypatch, "--quick", "--only", "cipher.open", "--json", str(file))
    assert [row["name"] for row in orjson.loads(file.read_bytes())] == ["cipher.open"]


def test_unknown_benchmark_is_a_usage_error(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as caught:
        run_benchmarks(monkeypatch, "--only", "nothing")
    assert caught.value.code == 2
    assert "mapping" in capsys.readouterr().err


def test_every_measured_table_is_written_to_its_pages(tmp_path: Path) -> None:
    from benchmarks import performance  # slow to import

    page = tmp_path / "benchmarks.md"
    shutil.copy(performance.PAGE, page)
    for name in performance.TABLES:
        table: performance.Table = [["name", name, "", ""], [20_020, 1234.5, 0.256, None]]
        performance.write_table(name, table, "caption", page)
    expected = "| 20,020 | 1,234 | 0.26 | – |\n\ncaption\n"
    assert page.read_text("utf-8").count(expected) == len(performance.TABLES)


def test_audit_reports_exactly_the_planted_differences() -> None:
    """Run a small version of the five-million-pair benchmark with a new random seed."""
    seed = str(secrets.randbelow(10**9))
    command = [
        sys.executable,
        "-m",
        "benchmarks.auditing",
        "--pairs",
        "20000",
        "--seed",
        seed,
        "--memory",
        "128",
    ]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 0, (seed, result.stdout, result.stderr)
    report = orjson.loads(result.stdout)
    assert report["planted"] == report["reported"]
    assert min(report["planted"].values()) > 0
