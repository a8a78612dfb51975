"""The limits that the settings give each deliverer."""

from benchmarks.city.installation import installed
from benchmarks.city.population import DAY, Population

from medmost.bootstrap import open_app
from medmost.config import load_config


async def test_each_deliverer_gets_the_limits_of_its_own_system(tmp_path):
    overrides = {"MEDMOST_SYSTEMS__GOSUSLUGI__IN_FLIGHT": "100", "MEDMOST_SYSTEMS__EMIAS__IN_FLIGHT": "8"}
    async with (
        installed(tmp_path, Population(10, 20_000 * DAY), f"sqlite:///{tmp_path}/state.db") as city,
        open_app(load_config(city.folder, city.environ | overrides)) as app,
    ):
        slots = {side.value: deliverer._slots for side, deliverer in app.engine.deliverers.items()}
    limits = {side: (each.slot_count, each._max_per_slot) for side, each in slots.items()}
    assert limits == {"gosuslugi": (64, 4), "emias": (8, 32)}
