"""No value outlives its consent, and each role sees only the values that `users.md` grants it."""

import os
import pickle
import subprocess
import sys
from pathlib import Path

import pytest

from medmost.auth.roles import Role
from medmost.store import settings
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.upgrades import leftover_values
from medmost.upgrades.runner import Upgrade
from support.console.server import console_env
from support.memory.systems import both_systems
from support.paths import ROOT
from support.privacy import marked_patients
from support.privacy.marked_patients import (
    CLOSED_STATES,
    DAYS_LATER,
    LINKED,
    NUMBERS,
    OPEN_STATES,
    MarkedPatients,
    mark,
)
from support.privacy.search import displayed_marks, stored_marks

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
RELEASE_0_8_0 = "4dbd03c0"
CARDS = {mark(patient, "card") for patient in NUMBERS if patient != "erased"}
REMAINING = CARDS | {mark("current", state) for state in OPEN_STATES}


async def assert_only(patients: MarkedPatients, expected: set[str]) -> None:
    assert await stored_marks(patients.env) == expected
    assert len(await patients.comparisons()) == 2, "only the current patient's sample and difference are open"
    with_values = expected | {mark("current", "audited")}
    granted = {
        Role.OPERATOR: with_values,
        Role.SENIOR: with_values,
        Role.CLERK: {mark("current", "differing")},
    }
    for role, found in (await displayed_marks(patients.server)).items():
        assert found.keys() == granted.get(role, set()), (role, found)


@pytest.mark.parametrize("backend", ["sqlite", pytest.param("postgresql", marks=pytest.mark.release)])
async def test_values_are_only_where_the_manual_says(
    tmp_path: Path, backend: str, request: pytest.FixtureRequest
) -> None:
    database = None
    if backend == "postgresql":
        database = await PostgresqlDatabase(request.getfixturevalue("fresh_postgresql")()).open()
    async with console_env(tmp_path, database=database) as server:
        patients = MarkedPatients(server)
        await patients.register()
        await patients.run_background_work()  # the cleanup after an upgrade must not hide a fault
        closing = await patients.enter_records()
        closed = {mark(patient, state) for patient in LINKED for state in CLOSED_STATES}
        assert closed <= await stored_marks(patients.env)
        await patients.close_records(closing)
        await patients.run_trials()
        opened = {mark(patient, state) for patient in LINKED for state in (*OPEN_STATES, "card")}
        assert await stored_marks(patients.env) == opened | CARDS
        await patients.end_consents()
        await assert_only(patients, REMAINING)


@pytest.fixture
def released_folder(tmp_path: Path) -> Path:
    """Play the scenario with the source of release 0.8.0, and return the directory with its database."""
    source = tmp_path / "source"
    source.mkdir()
    archive = subprocess.check_output(["git", "archive", RELEASE_0_8_0], cwd=ROOT)
    subprocess.run(["tar", "-x"], input=archive, cwd=source, check=True)
    environ = os.environ | {
        "PYTHONPATH": os.pathsep.join(str(source / name) for name in ("src", "tests", ""))
    }
    for arguments in (["-m", "tools.translations"], [marked_patients.__file__, tmp_path]):
        subprocess.run([sys.executable, *arguments], cwd=source, env=environ, check=True)
    return tmp_path


@pytest.mark.release
async def test_upgrade_deletes_only_what_has_no_basis(
    released_folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(leftover_values, "BATCH_SIZE", 4)
    systems = both_systems()
    records = pickle.loads((released_folder / "systems.pickle").read_bytes())  # noqa: S301  # our own file
    for side, system in systems.items():
        system._records = records[side.value]
    async with console_env(released_folder, systems=systems) as server:
        env = server.backend
        left = {mark("withdrawn", "deleted"), mark("adult", "sampled"), mark("current", "refiled")}
        assert left <= await stored_marks(env)
        upgrade = Upgrade(env.context, env.database)
        while await env.database.read(lambda tx: settings.setting(tx, "values.cleaned")) is None:
            assert await upgrade.run_next_batch()
    async with console_env(released_folder, systems=systems) as server:
        patients = MarkedPatients(server)
        patients.skip((DAYS_LATER + 1) * 86_400)
        await Upgrade(patients.env.context, patients.env.database).run_all()
        await patients.run_background_work()
        unchanged = {mark("current", state) for state in CLOSED_STATES if state != "refiled"}
        await assert_only(patients, REMAINING | unchanged)
        await server.operate("link.revoke", id=LINKED.index("current") + 1)
        assert await stored_marks(patients.env) == CARDS
