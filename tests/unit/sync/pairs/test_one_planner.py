"""Whatever tells an operator about future writes agrees with what medmost then writes."""

import pytest

from medmost.domain.record import Side
from medmost.features.reconciliation.migration.dry_run import plan_migration
from support.engine.blocks import BLOCKS, block


@pytest.mark.parametrize("cause", BLOCKS)
@pytest.mark.parametrize(
    ("change", "write"), [({"conclusion": "исправлено"}, "delete"), ({"status": "CANCELLED"}, "update")]
)
async def test_dry_run_lists_the_retraction_of_a_blocked_record(clinic, card, cause, change, write):
    env = clinic.env
    env.emias.edit("result", *env.emias.refs("result"), **change, **await block(clinic, cause))
    written = len(env.gosuslugi.written("result"))
    systems = {Side.GOSUSLUGI: env.gosuslugi, Side.EMIAS: env.emias}
    plan = await plan_migration(env.context, env.database, systems, ["result"], lambda *_: None)
    assert [(group.what, group.side, group.count) for group in plan.groups] == [(write, Side.GOSUSLUGI, 1)]
    assert len(env.gosuslugi.written("result")) == written
    await clinic.wait_minutes(2)
    assert len(env.gosuslugi.written("result")) - written == plan.writes()["gosuslugi"]
