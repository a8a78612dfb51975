"""A proposal or a page from before the upgrade releases no value that had changed since."""

from pathlib import Path

import pytest
from alembic import command
from alembic.config import Config
from sqlalchemy import NullPool, create_engine, make_url, select

from medmost.store.schema import tables, upgrade
from support.databases import recreate

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("backend", ["sqlite", "postgresql"])
def test_held_delivery_keeps_the_time_at_which_its_source_changed(
    request: pytest.FixtureRequest, tmp_path: Path, backend: str
) -> None:
    url = make_url(f"sqlite:///{tmp_path / 'state.db'}")
    if backend == "postgresql":
        address = recreate(request.getfixturevalue("fresh_postgresql")())
        url = make_url(address).set(drivername="postgresql+psycopg")
    config = Config()
    config.set_main_option("script_location", str(upgrade.MIGRATIONS))
    delivery = {"pair": 1, "kind": "policy", "rank": 0, "state": "waiting", "first_at": 1.0}
    pair = {"id": 1, "kind": "policy", "state": "behind", "g_seen_at": 20.0, "e_seen_at": 30.0}
    with create_engine(url, poolclass=NullPool).connect() as connection:
        config.attributes["connection"] = connection
        command.upgrade(config, "0064")
        connection.execute(
            tables.metadata.tables["brake"].insert(), {"code": "MM-BRAKE-CANARY", "opened_at": 1.0}
        )
        connection.execute(tables.pair.insert(), pair)
        for side in ("gosuslugi", "emias"):
            connection.execute(tables.delivery.insert(), delivery | {"side": side})
        connection.commit()
        command.upgrade(config, "head")
        rows = connection.execute(select(tables.delivery.c.side, tables.delivery.c.changed_at))
        assert dict(rows.all()) == {"gosuslugi": 30.0, "emias": 20.0}
        rechecks = connection.execute(select(tables.metadata.tables["pair_recheck"]))
        assert rechecks.all() == [(1, "", 0)], "planning gives the deliveries their digests"
