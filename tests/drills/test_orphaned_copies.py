"""*Restore* (docs/en/backup.md): a copy whose record the clinic deletes during the outage gets a task."""

import pytest

from drills.harness import DAY, HOUR, IS_FULL
from drills.restore_day import POLICY
from drills.restore_site import RestoreSite
from medmost.domain.record import Side
from medmost.sync.pairs.consents.stored_values import has_values

pytestmark = pytest.mark.slow
CITIZENS = ("bystander", "new patient", "corrected", "annulled")
LINKED, LOST_LINK, WITHDRAWN, ERASED = CITIZENS


@pytest.fixture
def live(request, tmp_path, backups_of):
    """Yield a synchronized installation that has a backup, and its backups."""
    (tmp_path / "medmost").mkdir()
    with RestoreSite.create(tmp_path, getattr(request, "param", "emias")) as site:
        backups = backups_of(site)
        site.go_live(backups.take)
        site.loop.jump(HOUR)
        yield site, backups


async def revoke(site, name):
    (link,) = (link for link in await site.succeed("link.list") if link["oid"] == f"1{POLICY[name][-9:]}")
    await site.succeed("link.revoke", id=link["id"])


def copy_of(site, title):
    portal = site.portal
    (ref,) = (
        ref for ref in portal.live_refs("results") if portal.doc("results", ref)["Наименование"] == title
    )
    return ref


async def orphans(site):
    """Return the pairs that the tasks list, by the portal's ID. No other task may be open."""
    tasks = (await site.operate("tasks.list"))[1]
    assert all((task["causes"], task["severity"]) == (["orphaned"], "critical") for task in tasks), tasks
    details = [await site.succeed("tasks.show", task=task["id"]) for task in tasks]
    return {record["gosuslugi"]["ref"]: record["pair"] for task in details for record in task["records"]}


@pytest.mark.parametrize("live", ["emias", "file", "fhir"] if IS_FULL else ["emias"], indirect=True)
def test_task_lists_the_copy_with_or_without_a_link(live):
    site, backups = live

    async def lost_period():
        site.clinic.register(POLICY[LOST_LINK])
        await site.succeed("sync")
        await site.link(LOST_LINK)
        for name in CITIZENS:
            site.clinic.add_result(POLICY[name], f"deleted {name}", "first")
            site.clinic.add_result(POLICY[name], f"kept {name}", "first")
        await site.succeed("sync")
        await revoke(site, WITHDRAWN)
        await site.succeed("person.erase", policy=POLICY[ERASED])

    async def recover():
        await site.app.engine.pollers[Side.GOSUSLUGI].poll_once("result")
        assert await orphans(site) == {}  # the clinic's list has not been read yet
        await site.operate("sync")
        listed = await orphans(site)
        assert set(listed) == {copy_of(site, f"deleted {name}") for name in (LINKED, LOST_LINK, WITHDRAWN)}
        rows = await site.app.database.read(lambda tx: site.app.context.load_pairs(tx, listed.values()))
        with_values = [row.pair.gosuslugi.ref for row in rows.values() if has_values(row.pair)]
        assert with_values == [copy_of(site, f"deleted {LINKED}")]
        assert site.citizens.views() == shown

        await revoke(site, LINKED)
        await site.link(LOST_LINK)
        await site.operate("sync")
        assert await orphans(site) == listed
        await site.succeed("person.erase", policy=POLICY[LINKED])
        site.portal.user_delete("results", copy_of(site, f"deleted {LOST_LINK}"))
        await site.operate("sync")
        (pair,) = (await orphans(site)).values()
        await site.succeed("pairs.release", pair=pair)
        assert await orphans(site) == {}

    site.run(lost_period)
    shown = site.citizens.views()
    site.loop.jump(HOUR)
    for name in CITIZENS:
        site.clinic.delete_result(f"deleted {name}")
    site.loop.jump(HOUR)
    backups.restore()
    site.run(recover)


@pytest.mark.parametrize("first", list(Side))
def test_copy_of_a_record_from_the_backup_is_withdrawn_or_listed(live, first):
    """The link is lost, so the backup has the record but not its copy."""
    site, backups = live

    async def lost_period():
        site.clinic.register(POLICY[LOST_LINK])
        site.clinic.add_result(POLICY[LOST_LINK], "history", "first")
        await site.succeed("sync")
        await backups.take()
        await site.link(LOST_LINK)
        await site.succeed("sync")

    async def recover():
        await site.app.engine.pollers[first].poll_once("result")
        await site.operate("sync")
        assert list(await orphans(site)) == ([copy] if first is Side.EMIAS else [])
        if first is Side.EMIAS:
            await site.operate("audit", repair=True)
        assert (LOST_LINK in site.citizens.views(), await orphans(site)) == (False, {})

    site.run(lost_period)
    copy = copy_of(site, "history")
    site.loop.jump(HOUR)
    site.clinic.delete_result("history")
    site.loop.jump(HOUR)
    backups.restore()
    site.run(recover)


def test_copy_beyond_the_horizon_gets_no_task(live):
    site, backups = live
    site.clinic.vaccinate(POLICY[LINKED], "old", 2)
    site.run(lambda: site.succeed("sync"))
    site.clinic.delete_vaccination("old")
    site.configure("medmost.toml", "[horizon]\nvaccination = 30")
    site.loop.jump(60 * DAY)
    backups.restore()
    site.command("sync")
    assert "vaccination old" in site.citizens.views()[LINKED]
    assert site.run(lambda: orphans(site)) == {}
