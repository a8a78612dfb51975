"""Trials of the data types that go through КУ ФЭР and РЭМД, or through no channel."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from medmost.config.settings import GateSettings
from medmost.features.rollout.double_entry.schemas import ShowEntry
from medmost.features.rollout.double_entry.service import show_entry
from medmost.features.rollout.stages.monitor import draw_samples
from medmost.features.rollout.stages.warnings import stage_warnings
from medmost.store.controls import stages, trials
from medmost.store.controls.comparisons import WAITING
from medmost.systems.settings import FerSettings
from support.documents import clinic as documents
from support.fakes.fer_hub import ANNA, at, booking_env, record
from support.fakes.remd import Register
from support.memory.double_entry import DEMO, Clerks


@pytest.mark.parametrize(
    ("kind", "stage", "proposed", "forward", "expected"),
    [
        ("visit", "double-entry", [], "", ["cannot book", "nothing to compare"]),
        ("visit", "double-entry", [], "http://127.0.0.1/fer", []),
        ("visit", "stopped", [], "", ["cannot book"]),
        ("visit", "roll-out:5", [], "", ["nothing to compare"]),
        ("visit", "observe", ["full"], "", []),
        ("visit", "full", [], "", []),
        ("vaccination", "shadow", [], "", ["nothing to compare"]),
        ("vaccination", "full", [], "", []),
        ("result", "shadow", [], "", []),
    ],
)
def test_stage_warnings_follow_the_channel(kind, stage, proposed, forward, expected):
    channels = {"visit": "fer", "result": "remd", "vaccination": "none"}
    gosuslugi = SimpleNamespace(channels=channels, fer=FerSettings(forward=forward))
    warnings = stage_warnings(
        SimpleNamespace(systems=SimpleNamespace(gosuslugi=gosuslugi)), kind, stage, proposed
    )
    assert len(warnings) == len(expected)
    assert all(text in warning.en for text, warning in zip(expected, warnings, strict=True))


async def test_double_entry_asks_only_for_what_fer_can_do(tmp_path):
    async with booking_env(tmp_path) as (env, _):
        await env.link(ANNA)
        staff = Clerks(env, GateSettings(profile="production", people=1))
        await staff.stage("visit", "double-entry")

        def record_as_before(tx):
            trial = trials.all_trials(tx)["visit"]
            assert "create e->g" not in trial.profile
            profile = trial.profile.replace('"covered":[', '"covered":["create e->g",')
            trials.save(tx, replace(trial, profile=profile))
            tx.execute("UPDATE trial SET began_at = 0")  # EMIAS has its own clock
            tx.execute("UPDATE link SET created_at = 0")

        await env.database.write(record_as_before)
        env.emias.put(
            "visit", record("visit", policy_number=ANNA, starts_at=at(None, 24), ends_at=at(None, 25))
        )
        await env.synchronize()
        assert await staff.comparisons(WAITING) == []  # nobody can enter a front desk's visit in Gosuslugi
        conditions = (await staff.gate("visit")).conditions
    subjects = [item.subject for item in conditions if item.name in ("cover", "outages")]
    assert subjects == ["create g->e", "update g->e", "emias"]


async def test_shadow_review_shows_what_remd_would_get(tmp_path):
    async with documents.clinic(tmp_path, remd=Register().at(tmp_path)) as env:
        await env.database.write(lambda tx: stages.set_stage(tx, "result", "observe"))
        staff = Clerks(env, DEMO)
        await staff.stage("result", "shadow")
        env.emias.put("result", documents.record("result"))
        await documents.deliver(env)
        await env.database.write(lambda tx: draw_samples(tx, env.context, DEMO))
        (sample,) = await staff.comparisons()
        app = SimpleNamespace(context=env.context, database=env.database, drafts=documents.DRAFTS[env.engine])
        entry = await show_entry(app, ShowEntry(sample.id, values=True))
        assert entry.would_write["doctor_snils"] == documents.DOCTOR
        assert entry.would_write["specimen"]
        assert any("Гемоглобин" in line for _, lines in entry.document for line in lines)
        assert (await show_entry(app, ShowEntry(sample.id))).document == []
