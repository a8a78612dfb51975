"""Cases that no table of medmost lists: the start, traffic, rare housekeeping and the database commands."""

import asyncio
import os
from collections.abc import Iterator
from contextlib import redirect_stdout
from functools import partial
from io import StringIO
from typing import Any
from unittest.mock import patch

from benchmarks.scale.case import Case, Phase
from benchmarks.scale.installation import Installation
from benchmarks.scale.multiply import LAST_COPY
from benchmarks.scale.request_statuses import complete_requests
from benchmarks.scale.town import PILOT_KIND, UNSIGNED, register
from medmost.bootstrap import open_app
from medmost.features.administration.database import cli as database_commands
from medmost.features.administration.keys import rotation
from medmost.features.federal.documents import wrong_units
from medmost.mapping.version import kind_hash
from medmost.store.channels import bookings
from medmost.store.controls import mapping_versions
from medmost.store.leader import SoleProcess
from medmost.store.records.consents import link_counts
from medmost.sync.engine.housekeeping import run_housekeeping
from medmost.sync.remapping import remap
from medmost.upgrades import steps as upgrade_steps
from medmost_demo.channel_activity import book_visit, cancel_visit

_EXPIRE_SLOTS = (
    "UPDATE pair SET expires_at = 1 "
    "WHERE id IN (SELECT id FROM pair WHERE expires_at IS NOT NULL ORDER BY expires_at, id LIMIT 1000)"
)
_OUTDATE_VISITS = (
    "UPDATE pair_day SET day = 1 WHERE pair IN (SELECT pair FROM pair_day ORDER BY pair LIMIT 1000)"
)
_END_SIGNATURE_WAITS = "UPDATE delivery SET not_before = 0 WHERE state = 'waiting' AND reason = 'signature'"


async def _start(city: Installation) -> None:
    async with open_app(city.app.config, rereads=False):
        pass


async def _command(city: Installation, name: str) -> None:
    arguments = [name, "--config", str(city.app.config.folder)]
    with patch.dict(os.environ, city.environ), redirect_stdout(StringIO()):
        if code := await asyncio.to_thread(database_commands.app, arguments, standalone_mode=False):
            raise RuntimeError(f"the command exited with {code}")


async def _book_and_cancel(city: Installation) -> None:
    for citizen in await city.citizens():
        if booking := await book_visit(city.portal, citizen["policy_number"]):
            await cancel_visit(city.portal, booking)
            return
    raise RuntimeError("no citizen could book a visit")


async def _synchronize_changes(city: Installation) -> None:
    if not await complete_requests(city.emias, {person["policy_number"] for person in await city.citizens()}):
        raise RuntimeError("no request was open")
    await city.app.engine.poll_once()
    await city.app.engine.run_until_idle(0)


async def _register_document(city: Installation) -> None:
    id_ = city.sql(f"{UNSIGNED} DESC LIMIT 2")[1]  # the operations use the latest one
    await register(city, [id_])
    if city.sql(f"SELECT state FROM document WHERE id = {id_}") != ["registered"]:
        raise RuntimeError("the document was not registered")


async def _remap_one_batch(city: Installation, kind: str) -> None:
    context = city.app.context
    database = city.app.database
    version = kind_hash(context.mappings[kind].rule)
    await database.write(lambda tx: mapping_versions.set_remap_progress(tx, kind, version, 0))
    context.active_remaps.clear()
    remap.enable_lazy_remap(context, kind)
    await remap.remap_next_batch(context, database)
    await database.write(lambda tx: mapping_versions.set_remap_progress(tx, kind, version, None))
    context.active_remaps.clear()


def cases(city: Installation) -> Iterator[Case]:
    context = city.app.context
    database = city.app.database

    def case(name: str, phase: Phase, run: Any, setup: str = "SELECT") -> Case:
        async def prepare() -> dict[str, Any]:
            city.sql(setup)
            return {}

        return Case(f"procedure {name}", phase, run, prepare)

    housekeeping = partial(run_housekeeping, context, database, SoleProcess())
    yield case("start", Phase.READS, partial(_start, city))
    for name in ("size", "retention"):
        yield case(f"database {name}", Phase.READS, partial(_command, city, name))
    # These change little, and come first because the operations can stop or discard the deliveries.
    check = partial(city.app.engine.run_until_idle, 0)
    yield case("checks of unsigned documents", Phase.READS, check, _END_SIGNATURE_WAITS)
    yield case("signing and registration of a document", Phase.READS, partial(_register_document, city))
    yield case("booking and cancellation", Phase.CHANGES, partial(_book_and_cancel, city))
    yield case("changes", Phase.CHANGES, partial(_synchronize_changes, city))
    yield case("purge of 1,000 slots", Phase.BACKGROUND, housekeeping, _EXPIRE_SLOTS)
    yield case("pruning of 1,000 visits", Phase.BACKGROUND, housekeeping, _OUTDATE_VISITS)
    is_booked = partial(database.read, partial(bookings.is_booked_by_medmost, pair=LAST_COPY))
    yield case("search for a forwarded booking", Phase.READS, is_booked)
    upgrade_passes = {
        **{
            step.setting: partial(
                database.write, partial(upgrade_steps.run_batch, context=context, step=step)
            )
            for step in upgrade_steps.STEPS
            if step.setting != "upgrade.listed_clinics"  # it lists all documents, but only once after 0.1.0
        },
        wrong_units.SETTING: partial(city.operate, "documents.check", limit=1),
    }
    for name, run in upgrade_passes.items():
        yield case(f"upgrade pass {name}", Phase.REWRITES, run, f"DELETE FROM setting WHERE name = '{name}'")
    count_links = partial(database.write, link_counts.count_next_batch)
    restart = f"INSERT INTO setting VALUES ('{link_counts.POSITION_SETTING}', '0')"
    yield case("count of linked citizens", Phase.REWRITES, count_links, restart)
    for kind in ("slot", PILOT_KIND):
        yield case(f"remap of {kind}", Phase.REWRITES, partial(_remap_one_batch, city, kind))
    # `key.rotate` is canceled before it reaches this step.
    reencrypt = partial(
        rotation.reencrypt_all, database, context.cipher, lambda *_: None, rests=lambda: False
    )
    yield case("re-encryption", Phase.REWRITES, reencrypt)
    # Without its row, an erasure is repeated from the recovery log.
    lose_erasure = "DELETE FROM erasure WHERE at = (SELECT MIN(at) FROM erasure)"
    yield case("database restored", Phase.RESTORE, partial(_command, city, "restored"), lose_erasure)
    yield case("first poll after a restore", Phase.RESTORE, city.app.engine.poll_once)
