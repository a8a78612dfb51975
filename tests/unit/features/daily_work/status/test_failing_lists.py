"""The overview does not call the records in sync while a list cannot be read."""

from pathlib import Path

import pytest

from medmost.dispatch import run
from medmost.features.daily_work.status.schemas import ShowStatus
from medmost.features.daily_work.status.views import overview
from medmost.server.run import console_ports
from medmost.store.controls import stages
from medmost.store.history import events
from support.memory.connections import open_city


@pytest.mark.parametrize("end", ["read", "stopped"])
async def test_failing_list_is_a_warning_until_it_is_read_or_stopped(tmp_path: Path, end: str) -> None:
    async with open_city(tmp_path) as city:
        await city.sync()
        ports = console_ports(city.app)
        assert (await overview(ports, "en", None)).is_in_sync
        await city.env.database.write(
            lambda tx: events.add_event(
                tx, city.clock.at, "page", system="emias", kind="result", code="MM-SYS-DENIED"
            )
        )
        view = await overview(ports, "en", None)
        assert not view.is_in_sync
        assert [concern.label for concern in view.concerns] == ["a list cannot be read"]
        assert ShowStatus().exit_code(await run(city.app, ShowStatus())) == 0
        city.clock.at += 60
        if end == "read":
            await city.sync()
        else:
            await city.env.database.write(lambda tx: stages.set_stage(tx, "result", "stopped"))
        assert (await overview(ports, "en", None)).concerns == []
