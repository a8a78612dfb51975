"""Remap stored records in the background after a mapping has changed.

There may be a million records, so each transaction remaps one batch and other writers can run in between.
Progress is stored in the database and survives a restart. A record that is needed before its batch is
remapped on demand (`Context.remap_rows`), because its old values must not be compared with new values
(rule: present-reading).

No writes are sent for the kind until all of its records are remapped (`store.controls.stages`). A record that
appears to be new may match a record that is still stored under a key from the old mapping. If the
change only accepts or withholds more, writes wait only for the invalid records, and the others are rechecked
afterward.
"""

import asyncio
from functools import partial

import msgspec
import structlog

from medmost.domain.reads.read_purposes import READ
from medmost.domain.results.marks import RESULT
from medmost.domain.states import PairState
from medmost.mapping.version import changes_restrictions, encoded, kind_hash, widens
from medmost.sleep import sleep_unless_stopped
from medmost.store.controls import mapping_versions
from medmost.store.controls.mapping_versions import RECHECK_SUFFIX
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.indexes import gaps
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.remap import (
    INVALID_FIRST_SUFFIX,
    INVALID_ONLY_SUFFIX,
    discard_invalid_document,
    without_suffix,
)
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

log = structlog.get_logger()
POLL_SECONDS = 2.0
BATCH_SIZE = 500
"""Pairs per transaction. A batch blocks other writers for under a second, even under load."""


def schedule_remap(tx: Transaction, context: Context, kind: str) -> None:
    """Schedule the stored records of a kind for remapping, unless they already use the current mapping."""
    rule = context.mappings[kind].rule
    version = kind_hash(rule)
    (stored_version, last_id) = mapping_versions.remap_progress(tx, kind)
    if without_suffix(stored_version) != version:
        suffix = _first_pass(tx, kind, encoded(rule), stored_version, is_finished=last_id is None)
        mapping_versions.set_remap_progress(tx, kind, version + suffix, 0)
    elif last_id is None:
        context.active_remaps.pop(kind, None)
        return
    enable_lazy_remap(context, kind)


def only_widens(old: bytes, new: bytes) -> bool:
    """Return whether the serialized mapping `new` accepts all input that `old` does, with equal results."""
    return widens(msgspec.json.decode(old), msgspec.json.decode(new))


def _first_pass(tx: Transaction, kind: str, rule: bytes, stored_version: str, *, is_finished: bool) -> str:
    """Return the suffix of the pass that applies a new version. Without one, it remaps every record."""
    previous = mapping_versions.by_hash(tx, kind, without_suffix(stored_version))
    has_outdated_keys = not is_finished and stored_version == without_suffix(stored_version)
    if previous is None or has_outdated_keys or not only_widens(previous.rule, rule):
        return ""
    affects_valid = (
        not (is_finished or stored_version.endswith(INVALID_ONLY_SUFFIX))
        or changes_restrictions(msgspec.json.decode(previous.rule), msgspec.json.decode(rule))
        or gaps.pair_ids(tx, [kind], 1)  # an omitted value may now be valid
    )
    return INVALID_FIRST_SUFFIX if affects_valid else INVALID_ONLY_SUFFIX


def enable_lazy_remap(context: Context, kind: str) -> None:
    """Make this process remap the records of a kind with the current mapping before it uses them."""
    context.active_remaps[kind] = kind_hash(context.mappings[kind].rule)


async def run(context: Context, database: Database, stop: asyncio.Event) -> None:
    """Remap pending records, including those affected by later amendments, until `stop` is set."""
    while not stop.is_set():
        if not await remap_next_batch(context, database):
            await sleep_unless_stopped(stop, POLL_SECONDS)


async def remap_all(context: Context, database: Database) -> None:
    """Remap all pending records."""
    while await remap_next_batch(context, database):
        continue


async def remap_next_batch(context: Context, database: Database) -> bool:
    """Remap the next batch, and return False if none is pending.

    Processes that share a database take turns.
    """
    for kind, version in tuple(context.active_remaps.items()):
        stored_version, last_id = await database.read(partial(mapping_versions.remap_progress, kind=kind))
        if without_suffix(stored_version) != version:
            continue  # another process has changed the mapping and is about to record it
        if last_id is not None:
            await database.write(partial(_remap_batch, context=context, kind=kind))
            return True
        context.active_remaps.pop(kind, None)
        log.info("finished remapping stored records", kind=kind)
    return False


def _remap_batch(tx: Transaction, context: Context, kind: str) -> None:
    stored_version, last_id = mapping_versions.remap_progress(tx, kind, locks=True)
    version = context.active_remaps.get(kind)
    if version is None or last_id is None or without_suffix(stored_version) != version:
        return  # another task or process has already done this work
    # An action of its own would tell the journal's readers which results a code or a name withholds.
    is_discreet = kind == RESULT and stored_version.endswith(RECHECK_SUFFIX)
    work = UnitOfWork(tx, context, READ.action if is_discreet else "mapping.reread")
    only_invalid = stored_version.endswith((INVALID_ONLY_SUFFIX, INVALID_FIRST_SUFFIX))
    states = [PairState.INVALID] if only_invalid else pairs.OPEN
    ids = pairs.ids_in_states(tx, [kind], states, BATCH_SIZE, after=last_id)
    work.load(ids)
    # A pair that was remapped on demand may have been saved without being replanned.
    changed = [row for id_ in ids if (row := work.rows[id_]).read_by == version or id_ in work.remapped_ids]
    for row in changed:
        replan(work, row)
    finish(work, **({"kind": kind, "reread": len(changed)} if changed and not is_discreet else {}))
    if len(ids) == BATCH_SIZE:
        mapping_versions.set_remap_progress(tx, kind, stored_version, ids[-1])
    elif stored_version.endswith(INVALID_FIRST_SUFFIX):
        mapping_versions.set_remap_progress(tx, kind, version + RECHECK_SUFFIX, 0)
    else:
        mapping_versions.set_remap_progress(tx, kind, version, None)


async def reread_invalid(context: Context, database: Database) -> None:
    """Schedule new reads of the invalid records whose normalization depends on the dictionaries."""

    def next_batch(tx: Transaction, after: int) -> int:
        work = UnitOfWork(tx, context, "mapping.reread")
        ids = pairs.ids_in_states(
            tx, sorted(context.normalized_kinds), [PairState.INVALID], BATCH_SIZE, after=after
        )
        work.load(ids)
        for id_ in ids:
            if discard_invalid_document(work.rows[id_].pair):
                replan(work, work.rows[id_])
        finish(work)
        return max(ids, default=0)

    last_id = 0
    while context.normalized_kinds and (last_id := await database.write(partial(next_batch, after=last_id))):
        continue
