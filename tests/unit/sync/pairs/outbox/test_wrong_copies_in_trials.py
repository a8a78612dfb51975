"""A trial or a percentage limits new data, but keeps no wrong copy on display (rule: trials-withdraw)."""

import pytest

from medmost.config.system_files import with_channels
from medmost.domain.merge import PlannedWrite
from medmost.domain.pair import Pair
from medmost.domain.reasons import Reason
from medmost.domain.record import Side
from medmost.domain.rollout.wrong_copies import plan_withdrawal
from medmost.domain.states import Presence
from medmost.domain.visibility import Display, Visibility
from medmost.domain.wait_reasons import WaitReason
from medmost.features.records.pairs.schemas import ListPairs
from medmost.features.records.pairs.service import list_pairs
from medmost.store import settings
from medmost.store.controls import safety_stops, stages
from medmost.store.records import pairs
from medmost.store.records.outbox import wakeups
from medmost.sync.commit import finish
from medmost.sync.pairs.remap import remap_pair
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.corrections import CANCELED_COPY, without_correction_mark
from support.engine.blocks import BLOCKS, block
from support.memory.app import mappings
from support.memory.clinic import ANNA, FIRST, SECOND, ZOYA
from support.memory.double_entry import DEMO, Clerks
from support.memory.patients import records, result, visit, visits

pytestmark = pytest.mark.slow

LIMITED = ["shadow", "roll-out:1"]


async def set_stage(clinic, kind, stage):
    def apply(tx):
        stages.set_stage(tx, kind, stage)
        wakeups.release(tx, "gosuslugi", [WaitReason.STAGE])

    await clinic.env.database.write(apply)
    await clinic.sync()


async def change(clinic, kind="result", **members):
    """Edit the clinic's only record of a kind, or delete it if there are no `members`."""
    emias = clinic.env.emias
    (emias.edit if members else emias.remove)(kind, *emias.refs(kind), **members)
    await clinic.sync()


def shown(clinic):
    return records(clinic.env, Side.GOSUSLUGI, "result")


@pytest.mark.parametrize("stage", LIMITED)
@pytest.mark.parametrize("members", [{}, {"confidentialityCode": "R"}, {"policyNumber": SECOND}])
async def test_wrong_copy_is_withdrawn_and_nothing_new_is_sent(clinic, card, stage, members):
    await clinic.register(SECOND, ZOYA)
    await clinic.link(SECOND, "2")
    await set_stage(clinic, "result", stage)
    await change(clinic, **members)
    assert not await clinic.sends(FIRST, "new")
    assert shown(clinic) == []


@pytest.mark.parametrize("stage", LIMITED)
async def test_corrected_result_is_withdrawn_until_writes_resume(clinic, card, stage):
    await set_stage(clinic, "result", stage)
    await change(clinic, conclusion="исправлено")
    assert shown(clinic) == []
    await set_stage(clinic, "result", "full")
    (copy,) = shown(clinic)
    assert copy["conclusion"] != without_correction_mark(copy["conclusion"]) == "исправлено"
    assert await clinic.env.states("result") == {"level": 1}


@pytest.mark.parametrize(("channel", "write"), [("exchange", PlannedWrite("delete", {})), ("remd", None)])
def test_corrected_document_waits_for_its_next_version(channel, write):
    kind = with_channels(mappings(), {"result": channel})["result"].kind
    pair = Pair(id=1, kind="result")
    for state in (pair.gosuslugi, pair.emias):
        state.presence = Presence.HERE
    outdated = Visibility(Display.CORRECTING, frozenset({Reason.OUTDATED}))
    assert plan_withdrawal(pair, kind, outdated, PlannedWrite("put", {}), lambda _: True) == write


@pytest.mark.parametrize("cause", [None, *BLOCKS])
async def test_cancellation_passes_without_new_data(clinic, card, cause):
    (before,) = shown(clinic)
    await set_stage(clinic, "result", "shadow")
    await change(clinic, status="CANCELLED", conclusion="новое", **await block(clinic, cause))
    await clinic.wait_minutes(2)
    assert shown(clinic) == [before | CANCELED_COPY]
    assert len(clinic.env.gosuslugi.written("result")) == 2


@pytest.mark.parametrize("cause", BLOCKS)
async def test_held_correction_is_withdrawn(clinic, card, cause):
    await set_stage(clinic, "result", "shadow")
    await change(clinic, conclusion="исправлено", **await block(clinic, cause))
    assert shown(clinic) == []


async def test_change_without_clinical_content_waits_but_delays_no_withdrawal(clinic, card):
    before = shown(clinic)
    await set_stage(clinic, "result", "shadow")
    await change(clinic, **result(FIRST, "old", title="old", doctor_name="Лесина В. П."))
    assert (shown(clinic), await clinic.env.states("result")) == (before, {"behind": 1})
    assert await clinic.env.engine.wait_until_idle()
    await change(clinic, conclusion="исправлено")
    assert shown(clinic) == []


@pytest.mark.parametrize(
    ("status", "members", "copies"),
    [
        ("PRELIMINARY", {"status": "FINAL"}, 1),
        ("PRELIMINARY", {"status": "FINAL", "conclusion": "исправлено"}, 0),
        ("FINAL", {"status": "PRELIMINARY"}, 0),
    ],
)
async def test_confirmation_of_the_same_values_is_no_correction(clinic, card, status, members, copies):
    await change(clinic, status=status)
    await set_stage(clinic, "result", "shadow")
    await change(clinic, **members)
    assert len(shown(clinic)) == copies


async def test_new_mapping_retracts_nothing_until_the_clinic_corrects_the_field(clinic, card):
    env = clinic.env
    await change(clinic, title="доставленное исправление")
    before = shown(clinic)
    await set_stage(clinic, "result", "shadow")

    def apply_mapping(tx):
        work = UnitOfWork(tx, env.context, "mapping.reread")
        (row,) = work.open_pairs(pairs.ids_in_states(tx, ["result"], ["level"], 1))
        row.pair.emias.doc |= {"title": "как читает новая таблица"}
        assert remap_pair(row.pair, env.context.mappings["result"], marks=env.context.marks("result"))
        replan(work, row)
        finish(work)

    await env.database.write(apply_mapping)
    await change(clinic, title="как читает новая таблица")
    assert (shown(clinic), await env.states("result")) == (before, {"behind": 1})
    await change(clinic, title="новое исправление")
    assert shown(clinic) == []


@pytest.mark.parametrize(
    "control",
    [
        lambda tx: stages.set_stage(tx, "result", "observe"),
        lambda tx: stages.set_paused(tx, "result", True),
        lambda tx: settings.pause_system(tx, "gosuslugi", True),
        lambda tx: safety_stops.hold(tx, "environment", at=0),
    ],
    ids=["observe", "paused kind", "paused system", "safety stop"],
)
async def test_other_controls_still_stop_every_write(clinic, card, control):
    await set_stage(clinic, "result", "shadow")
    await clinic.env.database.write(control)
    await change(clinic, confidentialityCode="R")
    assert shown(clinic)


async def test_rejected_retraction_is_listed_and_does_not_block_the_record(clinic, card):
    await set_stage(clinic, "result", "shadow")
    clinic.env.gosuslugi.reject_writes("result", "forbidden", times=1)
    await change(clinic, status="CANCELLED")
    await clinic.wait_minutes(2)
    assert [line.hold for line in await list_pairs(clinic.app, ListPairs())] == ["not_withdrawn"]
    await set_stage(clinic, "result", "full")
    assert [copy["status"] for copy in shown(clinic)] == ["cancelled"]
    assert await clinic.env.states("result") == {"level": 1}


@pytest.mark.parametrize("members", [{}, {"confidentialityCode": "R"}, {"conclusion": "исправлено"}])
async def test_entry_that_was_only_matched_stays(clinic, members):
    env = clinic.env
    await clinic.register(FIRST, ANNA)
    await clinic.link(FIRST)
    await set_stage(clinic, "result", "shadow")
    mapping = mappings()["result"]
    entry = result(FIRST, "by staff")
    env.emias.put("result", entry)
    env.gosuslugi.put("result", mapping.write(Side.GOSUSLUGI, mapping.read(Side.EMIAS, entry).fields, None))
    await clinic.sync()
    assert await env.states("result") == {"level": 1}
    await change(clinic, **members)
    assert len(shown(clinic)) == 1


@pytest.mark.parametrize(
    ("origin", "members", "statuses"),
    [
        (Side.EMIAS, {}, ["cancelled"]),
        (Side.EMIAS, {"confidentialityCode": "R"}, []),
        (Side.EMIAS, {"policyNumber": SECOND}, []),
        (Side.EMIAS, {"status": "CANCELLED"}, ["booked"]),
        (Side.EMIAS, visit(Side.EMIAS, FIRST, 12), ["booked"]),
        (Side.GOSUSLUGI, {}, ["booked"]),
        (Side.GOSUSLUGI, {"confidentialityCode": "R"}, []),
    ],
)
async def test_double_entry_leaves_ordinary_changes_to_staff(clinic, card, origin, members, statuses):
    env = clinic.env
    await clinic.register(SECOND, ZOYA)
    env.systems[origin].put("visit", visit(origin, FIRST, 10))
    await clinic.sync()
    await set_stage(clinic, "visit", "double-entry")
    writes = len(env.emias.written("visit"))
    await change(clinic, "visit", **members)
    await clinic.wait_minutes(2)
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 10, status) for status in statuses]
    assert len(env.emias.written("visit")) == writes


async def test_copy_that_the_citizen_has_moved_is_not_declined(clinic, card):
    env = clinic.env
    env.emias.put("visit", visit(Side.EMIAS, FIRST, 10))
    await clinic.sync()
    await set_stage(clinic, "visit", "double-entry")
    env.gosuslugi.edit("visit", *env.gosuslugi.refs("visit"), **visit(Side.GOSUSLUGI, FIRST, 12))
    await clinic.sync()
    await change(clinic, "visit")
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 12, "booked")]


@pytest.mark.parametrize(("origin", "expected"), [(Side.EMIAS, 0), (Side.GOSUSLUGI, 1)])
async def test_only_a_deletion_that_staff_must_repeat_is_compared(clinic, card, origin, expected):
    env = clinic.env
    env.systems[origin].put("visit", visit(origin, FIRST, 10))
    await clinic.sync()
    clerks = Clerks(env, DEMO)
    await clerks.stage("visit", "double-entry")
    await env.database.write(lambda tx: tx.execute("UPDATE trial SET began_at = 0"))
    await change(clinic, "visit")
    assert len(await clerks.comparisons("waiting", "equal")) == expected
