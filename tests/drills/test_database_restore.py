"""*Restore* (docs/en/backup.md): polling and audits continue from the backup, and miss no later change.

Each case is the counterexample of one part of the rule `resume-from-cursors`, on SQLite and on PostgreSQL.
"""

import asyncio

import pytest

from drills.database_backups import SqliteBackups
from drills.harness import DAY, HOUR, IS_FULL, MINUTE
from drills.restore_day import POLICY
from drills.restore_site import RestoreSite
from medmost.features.reconciliation.audit import sliced
from simulation.lasting_gateway import count_rows

pytestmark = pytest.mark.slow


@pytest.fixture
def restorable(tmp_path, backups_of):
    """Return a function that runs a scenario on a synchronized installation that has a backup."""

    def run(clinic, scenario):
        (tmp_path / "medmost").mkdir()
        with RestoreSite.create(tmp_path, clinic) as site:
            backups = backups_of(site)
            site.go_live(backups.take)
            site.loop.jump(HOUR)
            scenario(site, backups)

    return run


def back_up_during(site, backups, page, operation, **arguments):
    """Run an operation, and take a backup before it requests this page of the clinic's results."""
    gateway = site.gateways["emias"]
    upstream = gateway._upstream
    pages = []

    async def intercept(request):
        if "/results?" in request.url:
            pages.append(request)
            if len(pages) == page:
                await backups.take()
        return await upstream(request)

    gateway._upstream = intercept
    site.run(lambda: site.succeed(operation, **arguments))
    gateway._upstream = upstream
    assert len(pages) >= page


def test_cycle_that_the_backup_caught_halfway_does_not_count(restorable):
    """That cycle ends before the restriction, which one `sync` must still apply."""

    def scenario(site, backups):
        site.clinic.system.rules.max_page_size = 1
        for title in ("one", "two", "three"):
            site.clinic.add_result(POLICY["new result"], title, "first")
        back_up_during(site, backups, 2, "sync")
        for title in ("four", "five", "six"):
            site.loop.jump(HOUR)
            site.clinic.add_result(POLICY["bystander"], title, "first")
        site.loop.jump(HOUR)
        site.clinic.restrict("restricted")
        site.loop.jump(HOUR)
        assert "restricted" in site.citizens.views()
        backups.restore()
        site.run(lambda: site.succeed("sync"))
        assert "restricted" not in site.citizens.views()

    restorable("emias", scenario)


def test_unannounced_correction_is_not_overwritten(restorable):
    corrected = ["result corrected: second"]

    def scenario(site, backups):
        site.clinic._result("corrected")["conclusion"] = "second"
        site.serve(lambda: site.until(lambda: site.citizens.views()["corrected"] == corrected, 2 * HOUR))
        site.published.clear()
        backups.restore()
        site.serve(lambda: asyncio.sleep(20 * MINUTE))
        assert site.citizens.views()["corrected"] == corrected
        assert ("corrected", "result corrected: first") not in site.published

    restorable("fhir", scenario)


@pytest.mark.parametrize("scope", ["nightly", "sliced"] if IS_FULL else ["nightly"])
def test_audit_that_the_backup_caught_halfway_is_not_resumed(restorable, monkeypatch, scope):
    """The slices of that audit end before the lost period, in which a copy became wrong."""
    monkeypatch.setattr(sliced, "MAX_SMALL_KIND_PAIRS", 0)

    def scenario(site, backups):
        back_up_during(site, backups, 1, "audit", scope=scope)
        site.loop.jump(HOUR)
        site.clinic.add_result(POLICY["new result"], "new", "first")
        site.run(lambda: site.succeed("sync"))
        site.loop.jump(HOUR)
        site.clinic.add_result(POLICY["bystander"], "later", "first")
        site.run(lambda: site.succeed("sync"))
        site.loop.jump(HOUR)
        backups.restore()
        site.run(lambda: site.succeed("sync"))
        ref = site.clinic._find("results", title="new")
        site.clinic.system.doc("results", ref)["conclusion"] = "second"  # polling cannot see this change
        code, audit = site.command("audit", scope=scope)
        assert (code, [finding["refs"]["emias"] for finding in audit["findings"]]) == (1, [ref])

    restorable("emias", scenario)


def count_listed_after_a_restore(directory, clinic, history):
    """Return the number of records that both systems list during the first `sync` after a restore."""
    (directory / "medmost").mkdir()
    with RestoreSite.create(directory, clinic) as site:
        backups = SqliteBackups(site, directory)
        site.go_live(backups.take)
        for number in range(history):
            site.clinic.add_result(POLICY["bystander"], f"old {number}", "first")
        site.run(lambda: site.succeed("sync"))
        site.loop.jump(31 * DAY)  # verification lists a FHIR server's last 30 days, also without a restore
        for title in ("older", "newest"):  # the overlap before each cursor has the same records in every run
            site.run(lambda: site.succeed("sync"))
            site.loop.jump(HOUR)
            site.clinic.add_result(POLICY["bystander"], title, "first")
        site.run(lambda: site.succeed("sync"))
        site.run(lambda: site.succeed("sync"))
        site.run(backups.take)
        site.loop.jump(HOUR)
        site.clinic.add_result(POLICY["new result"], "new", "first")
        site.run(lambda: site.succeed("sync"))
        backups.restore()
        listed = []

        def counting(upstream):
            async def send(request):
                response = await upstream(request)
                listed.append(count_rows(request, response) or 0)
                return response

            return send

        for gateway in site.gateways.values():
            gateway._upstream = counting(gateway._upstream)
        site.run(lambda: site.succeed("sync"))
        views = site.citizens.views()
        assert views["new result"] == ["result new: first"]
        assert sum(line.startswith("result old ") for line in views["bystander"]) == history
        return sum(listed)


@pytest.mark.parametrize("clinic", ["emias", "fhir"] if IS_FULL else ["emias"])
def test_ten_times_the_history_lists_no_more_records(tmp_path_factory, clinic):
    short, long = (
        count_listed_after_a_restore(tmp_path_factory.mktemp("site"), clinic, history)
        for history in (15, 150)
    )
    assert 0 < long <= short
