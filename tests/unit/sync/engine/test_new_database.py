"""A new database needs none of the passes that convert the data of an earlier release."""

from benchmarks.city.installation import installed
from benchmarks.city.population import DAY, Population

from medmost.bootstrap import open_app
from medmost.config import load_config
from medmost.features.federal.documents.wrong_units import wrong_units
from medmost.store.channels import documents
from medmost.store.leader import SoleProcess
from medmost.store.records import pairs
from medmost.store.records.indexes import clinics
from medmost.sync.engine.housekeeping import run_housekeeping
from medmost.upgrades import steps


async def test_new_database_lists_no_records_for_an_upgrade(tmp_path, monkeypatch):
    async with (
        installed(tmp_path, Population(10, 20_000 * DAY), f"sqlite:///{tmp_path}/state.db") as city,
        open_app(load_config(city.folder, city.environ | {"MEDMOST_HORIZON__RESULT": "400"})) as app,
    ):
        context = app.context
        assert "result" in context.horizons
        monkeypatch.delattr(pairs, "ids_in_states")
        monkeypatch.delattr(clinics, "listed_pairs")
        monkeypatch.delattr(documents, "page")
        assert not await run_housekeeping(context, app.database, SoleProcess())
        assert await app.database.read(steps.pending) == []
        assert await wrong_units(app.database, context.cipher, app.drafts.own_codes, ["result"]) == []
