"""A mistake in the engine ends a simulated run at once, and runs do not affect each other."""

import re
import sqlite3
import sys
from contextlib import closing
from dataclasses import replace

from medmost.sync.identity import filing
from medmost.sync.outbound.deliver import Deliverer
from simulation import runaway
from simulation.runner import Plan, Simulation, run_plan

PLAN = Plan(3, actions=40, patients=3, collections=("policies", "visits"), fault_free=True)


def test_exception_ends_the_run_and_is_printed(tmp_path, monkeypatch):
    def misspelled(work, record):
        return record.misspelled

    monkeypatch.setattr(filing, "record_reference", misspelled)
    result = run_plan(PLAN, tmp_path)
    assert result.category == "raised"
    assert "misspelled" in result.problems[0]
    assert result.seconds < 60


def test_endless_transactions_end_the_run_and_name_the_pair(tmp_path, monkeypatch):
    commit_and_dispatch = Deliverer._commit_and_dispatch

    async def commit_while_a_delivery_exists(self):
        while await self.database.write(lambda tx: tx.execute("SELECT 1 FROM delivery").fetchone()):
            pass
        return await commit_and_dispatch(self)

    monkeypatch.setattr(Deliverer, "_commit_and_dispatch", commit_while_a_delivery_exists)
    monkeypatch.setattr(runaway, "MAX_COMMITS_AT_ONE_TIME", 200)
    result = run_plan(PLAN, tmp_path)
    assert re.search(r"without advancing the clock; active deliveries: pair \d+ to", result.problems[0])


def test_endless_function_ends_the_run_and_is_named(tmp_path, monkeypatch):
    def never_returns(work, record):
        while True:
            pass

    monkeypatch.setattr(filing, "record_reference", never_returns)
    monkeypatch.setattr(runaway, "MAX_STEP_SECONDS", 0.5)
    assert "in never_returns" in run_plan(PLAN, tmp_path).problems[0]


def test_run_stores_the_same_after_another_run(tmp_path):
    def stored_settings(name):
        (tmp_path / name).mkdir()
        simulation = Simulation(replace(PLAN, idle_seconds=0.0), tmp_path / name)
        assert not simulation.run().problems
        with closing(sqlite3.connect(simulation.path)) as database:
            return sorted(name for (name,) in database.execute("SELECT name FROM setting"))

    first = stored_settings("first")
    assert any(name.startswith("referenced.") for name in first)
    assert stored_settings("second") == first


def test_pytest_orders_sets_as_the_command_does():
    assert not sys.flags.hash_randomization, "run pytest without PYTHONHASHSEED, or set it to 0"
