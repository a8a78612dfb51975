"""`medmost restore` lists the decisions that were made after the backup."""

import pytest

from medmost.config import load_config
from medmost.dispatch import operate
from medmost.features.administration.database.cli import print_restored, restore_summary
from medmost.features.administration.database.restore import restore_state
from simulation.documents import CLINIC
from simulation.lasting_installation import PATIENTS, Installation, virtual_time
from support.documented_output import stale_examples
from support.e2e.guides import read_guide

pytestmark = pytest.mark.slow


@pytest.fixture
def site(tmp_path):
    with virtual_time() as (loop, patch):
        site = Installation(loop, tmp_path, "emias")
        site.connect(patch)
        site.environ["MEDMOST_GATE__PEOPLE"] = "1"
        yield site


def step(operation, **arguments):
    return operation, arguments


def clinics(action, oid, kind=None):
    return step(f"clinics.{action}", clinics=[oid], kind=kind)


def pause(target, minutes=None):
    return step("pause", kind=target, paused=True, minutes=minutes)


def decide(site, before, after):
    """Run operations before and after a backup."""

    async def run():
        backup = step("backup", file=str(site._directory / "backup.db"))
        for operation, arguments in (step("sync", kind="organization"), *before, backup, *after):
            code, response = await operate(site.app, operation, arguments)
            assert code == 0, response

    site.run(run)


def restore(site):
    return restore_state(load_config(site._directory, site.environ), site._directory / "backup.db")


CASES = {
    "unchanged": ([pause("emias"), clinics("disconnect", "others")], [], [], []),
    "stages": (
        [step("stage.set", kind="visit,request", stage="observe")],
        [step("stage.set", kind="visit", stage="full"), step("stage.set", kind="request", stage="stopped")],
        ["stage set request stopped"],
        ["stage set visit full"],
    ),
    "pauses": (
        [pause("emias"), pause("gosuslugi", 30)],
        [step("pause", kind="emias", paused=False), pause("gosuslugi"), pause("slot", 60), pause("visit", 5)],
        ["pause gosuslugi", "pause slot --minutes 50"],
        ["resume emias"],
    ),
    "the last wave omits a clinic": (
        [clinics("disconnect", "others")],
        [clinics("disconnect", CLINIC, "result"), clinics("connect", "others")],
        [f"clinics disconnect {CLINIC} --kind result"],
        ["clinics connect others"],
    ),
    "a pilot starts": (
        [],
        [clinics("disconnect", "others"), clinics("connect", CLINIC), clinics("connect", "others", "visit")],
        ["clinics disconnect others"],
        [f"clinics connect {CLINIC}", "clinics connect others --kind visit"],
    ),
}


@pytest.mark.parametrize(("before", "after", "restrictions", "others"), CASES.values(), ids=CASES)
def test_restrictions_are_listed_separately(site, before, after, restrictions, others):
    decide(site, before, after)
    site.loop.jump(610)
    assert restore_summary(restore(site))["lost_decisions"] == {
        "before_start": [f"medmost {command}" for command in restrictions],
        "after_sync": [f"medmost {command}" for command in others],
        "links": 0,
        "users": 0,
    }


@pytest.mark.parametrize("state", ["missing", "damaged", "created again"])
def test_lost_database_suggests_no_commands(site, tmp_path, state):
    decide(site, [pause("emias")], [])
    (tmp_path / "state.db").unlink()
    if state == "damaged":
        (tmp_path / "state.db").write_bytes(b"damaged" * 1000)
    elif state == "created again":
        site.command("stage.show")
    assert restore(site).lost is None


def test_manual_shows_the_output(site, monkeypatch, capsys):
    consent = {"oid": "1000000001", "policy_number": PATIENTS[0], "consent": {"text": "бланк № 17"}}
    user = step("user.add", name="vera", role="viewer", password="correct horse battery staple")
    later = [
        step("stage.set", kind="vaccination", stage="observe"),
        clinics("connect", CLINIC),
        step("link.import", rows=[consent]),
        step("user.disable", name="vera"),
    ]
    decide(site, [clinics("disconnect", "others"), user], later)
    result = restore(site)
    assert (result.lost.links, result.lost.users) == (1, 1)
    for lang in ("en", "ru"):
        monkeypatch.setenv("MEDMOST_LANG", lang)
        print_restored(restore_summary(result))
        outputs = {"medmost restore /srv/backup/state.db": capsys.readouterr().out}
        assert stale_examples(read_guide("backup", lang), outputs) == []
