"""Reads stored records again by a mapping that has changed, while everything else goes on.

There may be a million. A transaction reads a part of them, so that others can write in between; the state
keeps where to go on, also after a restart. A record that is worked with before its turn is read at that
moment (`Context.read_again`): its old values are not to be compared with new ones (rule: present-reading).
Until the last one is read nothing of the kind is sent (`store.kind_stages`): what looks new may belong to a
record that still lies under the key of the old reading.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from functools import partial

import msgspec
import structlog

from medmost.domain.record import Reading, Side
from medmost.domain.states import PairState
from medmost.mapping.version import encoded, kind_hash, widens
from medmost.store.controls import drift, mapping_versions
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.guards.held_fields import withheld
from medmost.sync.pairs.context import Context, Rereading
from medmost.sync.pairs.remap import reread
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

log = structlog.get_logger()
LOOKS_SECONDS = 2.0
PART = 500
"""Pairs in a transaction: others who write wait so long, less than a second on a busy machine."""
UNFIT = " unfit"
"""Stands after a version's name while only records that did not fit are read by it."""


def begin(tx: Transaction, context: Context, kind: str) -> None:
    """Notes that all stored records of a kind are to be read by the present mapping, unless they have been.

    Where that only takes more than the version before, records that did not fit are all that it reads
    otherwise.
    """
    rule = context.mappings[kind].rule
    version, (by, upto) = kind_hash(rule), mapping_versions.read_by(tx, kind)
    if by.removesuffix(UNFIT) != version:
        before = mapping_versions.of_hash(tx, kind, by.removesuffix(UNFIT))
        all_read = upto is None or by.endswith(UNFIT)
        only_unfit = all_read and before is not None and only_widens(before.rule, encoded(rule))
        mapping_versions.set_read_by(tx, kind, version + UNFIT * only_unfit, 0)
    elif upto is None:
        context.rereading.pop(kind, None)
        return
    heed(context, kind)


def only_widens(old: bytes, new: bytes) -> bool:
    """Tells whether a version, as it is kept, reads all that the old one reads, and as the same."""
    return widens(msgspec.json.decode(old), msgspec.json.decode(new))


def heed(context: Context, kind: str) -> None:
    """Has this process read records of a kind by the present mapping before it works with them."""
    version = kind_hash(context.mappings[kind].rule)
    context.rereading[kind] = Rereading(version, partial(_read, context=context, kind=kind, version=version))


async def run(context: Context, database: Database, stop: asyncio.Event) -> None:
    """Reads what is left, and what people's changes of mappings add to it, until told to stop."""
    while not stop.is_set():
        if not await go_on(context, database):
            with suppress(TimeoutError):
                await asyncio.wait_for(stop.wait(), LOOKS_SECONDS)


async def finish(context: Context, database: Database) -> None:
    """Reads all that is left."""
    while await go_on(context, database):
        continue


async def go_on(context: Context, database: Database) -> bool:
    """Reads the next part. Returns whether there was one. Processes that share a state take turns."""
    for kind, rereading in tuple(context.rereading.items()):
        by, upto = await database.read(partial(mapping_versions.read_by, kind=kind))
        if by.removesuffix(UNFIT) != rereading.version:
            continue  # another process has changed the mapping and is about to note it
        if upto is not None:
            await database.write(partial(_read_part, context=context, kind=kind))
            return True
        context.rereading.pop(kind, None)
        log.info("all stored records are read by the changed mapping", kind=kind)
    return False


def _read_part(tx: Transaction, context: Context, kind: str) -> None:
    by, upto = mapping_versions.read_by(tx, kind, locks=True)
    version = context.rereading[kind].version
    if upto is None or by.removesuffix(UNFIT) != version:
        return  # another process was first
    work = UnitOfWork(tx, context, "mapping.reread")
    states = [PairState.INVALID] if by.endswith(UNFIT) else pairs.OPEN
    ids = pairs.ids_in_states(tx, [kind], states, PART, upto)
    work.load(ids)
    # one that was read before its turn may have been saved without a new plan
    changed = [row for id_ in ids if (row := work.rows[id_]).read_by == version or id_ in work.read_anew]
    for row in changed:
        replan(work, row)
    work.commit(**({"kind": kind, "reread": len(changed)} if changed else {}))
    if len(ids) < PART:
        mapping_versions.set_read_by(tx, kind, version, None)
    else:
        mapping_versions.set_read_by(tx, kind, by, ids[-1])


def _read(tx: Transaction, rows: Sequence[PairRow], context: Context, kind: str, version: str) -> set[int]:
    """Reads those of the rows that were not read by this version yet. Returns the pairs that have changed."""
    by, upto = mapping_versions.read_by(tx, kind)
    if by.removesuffix(UNFIT) == version:
        rows = [row for row in rows if upto is not None and row.pair.id > upto]
        if by.endswith(UNFIT):
            rows = [row for row in rows if row.state == PairState.INVALID]
    rows = [row for row in rows if row.read_by != version and not row.pair.closed]
    if not rows:
        return set()
    was_held = drift.ended_by_mapping(tx, kind, mapping_versions.former_seen_at(tx, kind, version))
    mapping = context.mappings[kind]
    return {
        row.pair.id
        for row in rows
        if reread(row.pair, mapping, partial(_without_held, context, row), was_held)
    }


def _without_held(context: Context, row: PairRow, side: Side, reading: Reading) -> Reading:
    return withheld(context, (side, row.pair.kind), reading, row)
