"""Read a patient's records when a policy is linked, and purge them when unlinked (rule: linked-only).

The module also runs the other background reads of single records: missing bodies, quarantined records, and
`field_probes`.
"""

from functools import partial
from typing import Final

from medmost.domain.errors import Transient
from medmost.domain.reads.read_purposes import READ
from medmost.domain.record import Side
from medmost.domain.states import Presence
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.consents import backlog, link_counts, links
from medmost.store.records.indexes import gaps
from medmost.store.records.outbox import wakeups
from medmost.store.records.outbox.deliveries import advance_history
from medmost.store.records.patients.patients import group
from medmost.store.records.reads import pending_reads
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.commit import compare_policies, finish
from medmost.sync.drift import held_releases
from medmost.sync.identity.consent_end import delete_medical_values
from medmost.sync.inbound.poll import Poller
from medmost.sync.matching import previous_pairs
from medmost.sync.matching.link_checks import review_next_batch
from medmost.sync.matching.link_extension import compare_linked, search_next_batch
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.document_cards import request_comparison
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads import quarantine
from medmost.sync.rereads.due_pairs import recheck_next_batch
from medmost.sync.rereads.field_probes import read_probe_records
from medmost.sync.waits.optional_parents import restore_references

MAX_UNPACED_REREADS: Final = 50
"""A larger batch of missing bodies takes history's turns."""
MAX_SEARCH_BATCHES: Final = 50
"""The maximum number of policy batches that the post-upgrade search processes before other work runs."""


def personal_kinds(context: Context) -> list[str]:
    return [name for name, mapping in context.mappings.items() if mapping.kind.personal]


def close_link(
    tx: Transaction, context: Context, link_id: int, actor: str, *, is_replaced: bool = False
) -> bool:
    """Revoke a link, and delete the patient's deliveries and record bodies in the same transaction.

    Unless the link `is_replaced` by a new one, this counts as a withdrawal.
    """
    lock_exclusive(tx)
    if not is_replaced:
        link_counts.add_withdrawals(tx, "id", [link_id], context.clock.now())
    patient = links.revoke(tx, link_id, context.clock.now())
    if patient is None:
        return False
    work = UnitOfWork(tx, context, "link.revoke")
    request_comparison(work, set(work.group(patient)))  # a corrected card may still have awaited its review
    for row in work.personal_records(work.group(patient)):
        replan(work, row)
    delete_medical_values(work, work.group(patient))
    finish(work, link=link_id, actor=actor)
    compare_linked(tx, context, patient)
    return True


def waiting_refs(
    tx: Transaction, context: Context, patients: list[bytes]
) -> dict[Side, list[tuple[str, str]]]:
    """Return the kind and ID of each record of newly linked patients that has no body yet, by side."""
    return _refs_without_body(tx, context, pairs.ids_of_patients(tx, patients, personal_kinds(context)))


def _refs_without_body(
    tx: Transaction, context: Context, ids: list[int]
) -> dict[Side, list[tuple[str, str]]]:
    refs: dict[Side, list[tuple[str, str]]] = {side: [] for side in Side}
    for row in pairs.by_ids(tx, context.cipher, ids).values():
        for side in Side:
            state = row.pair.side(side)
            if state.presence == Presence.HERE and not state.has_doc and state.ref:
                refs[side].append((row.pair.kind, state.ref))
    return refs


def is_one_patient(tx: Transaction, patients: list[bytes]) -> bool:
    return bool(patients) and group(tx, patients[0]).issuperset(patients)


async def read_backlog(
    context: Context, database: Database, pollers: dict[Side, Poller], patients: list[bytes]
) -> int:
    """Read the records that accumulated before the link. They are then delivered like other changes.

    A single patient is probably waiting for these records, so they overtake the history of a migration.
    """
    refs = await database.read(lambda tx: waiting_refs(tx, context, patients))
    if not any(refs.values()) and not context.cipher.has_erasures:
        return 0
    is_one = await database.read(lambda tx: is_one_patient(tx, patients))
    count = 0
    try:
        for side in Side:
            pollers[side].claimed.update(refs[side])
        for side in Side:
            count += await pollers[side].read_records(refs[side], is_history=not is_one)
    except Transient:
        if is_one:
            await database.write(partial(_queue_unread, context=context, patients=patients))
        raise
    finally:
        for side in Side:
            pollers[side].claimed.difference_update(refs[side])
    if context.cipher.has_erasures:
        count += sum([await _read_queued(context, database, pollers[side], set()) for side in Side])
    if count and is_one:
        await database.write(lambda tx: advance_history(tx, patients, context.clock.now()))
    return count


def _queue_unread(tx: Transaction, context: Context, patients: list[bytes]) -> None:
    """Queue the remaining reads of a patient, so that their retry does not wait for an import."""
    refs = waiting_refs(tx, context, patients)
    pending_reads.add(tx, [(kind, side.value, ref) for side in Side for kind, ref in refs[side]])


async def read_unread_links(
    context: Context, database: Database, poller: Poller, requested: set[tuple[str, str]]
) -> int:
    """Read the backlog of the next batch of unread links as history, and return the number of new records.

    Appointments are read first. The records in `requested` are skipped, and the others are added to it.
    """
    if not (last_link := await database.read(backlog.end_of_batch)):
        return 0
    count = 0
    is_complete = True
    for kind in sorted(personal_kinds(context), key=lambda name: not context.kind(name).is_appointment):
        after = 0
        while ids := await database.read(partial(pairs.ids_newly_linked, after=after, kind=kind)):
            unread = await database.read(partial(_refs_without_body, context=context, ids=ids))
            skipped = poller.claimed | poller.read_backoff.active_refs()
            is_complete = is_complete and skipped.isdisjoint(unread[poller.side])
            refs = [ref for ref in unread[poller.side] if ref not in requested and ref not in skipped]
            requested.update(refs)
            poller.claimed.update(refs)
            try:
                count += await poller.read_records(refs, is_history=True)
            finally:
                poller.claimed.difference_update(refs)
            after = ids[-1]
    if is_complete:
        await database.write(partial(backlog.advance, side=poller.side, link=last_link))
    return count


async def _read_queued(
    context: Context, database: Database, poller: Poller, requested: set[tuple[str, str]]
) -> int:
    """Read a batch of the records in `pending_reads`, and return their number.

    The records in `requested` are skipped, and the others are added to it.
    """
    side = poller.side.value
    pending = await database.read(lambda tx: pending_reads.next_batch(tx, side, context.mappings))
    refs = [ref for ref in pending if ref not in requested]
    if refs:
        requested.update(refs)
        await poller.read_records(refs)
        await database.write(lambda tx: _finish_reads(tx, context, poller.side, refs))
        requested.difference_update(refs)  # they are read again only if they are requested again
    return len(refs)


def _finish_reads(tx: Transaction, context: Context, side: Side, refs: list[tuple[str, str]]) -> None:
    pending_reads.finish(tx, side.value, refs)
    work = UnitOfWork(tx, context, READ.action)
    previous_pairs.drop_missing(work, side, refs)
    finish(work)


async def read_pending_records(
    context: Context,
    database: Database,
    pollers: dict[Side, Poller],
    requested: set[tuple[str, str]] | None = None,
    *,
    with_links: bool = True,
) -> int:
    """Read a batch of record bodies that may be stored but are missing.

    Probes for missing fields run first (`read_probe_records`). A body is missing if the read that follows a
    new link was interrupted, or if the record must be checked again (`sync.drift.missing_values`,
    `sync.drift.held_fields`). `requested` contains the kinds and IDs that were already read, and is updated
    in place. Without `with_links`, the records of new links are left to `sync.engine.backlog`.

    Return the number of items processed, or 0 if no work remains.
    """
    while await database.write(
        lambda tx: (
            held_releases.process_next_batch(tx, context)
            or wakeups.release_next_batch(tx)
            or recheck_next_batch(tx, context)
        )
    ):
        continue
    searching = True
    for _ in range(MAX_SEARCH_BATCHES):
        searching = searching and await database.write(
            lambda tx: (
                _review_next_links(tx, context)
                or search_next_batch(tx, context)
                or links.mark_read(tx)
                or _restore_references(tx, context)
            )
        )
    probe_count = sum([await read_probe_records(context, database, poller) for poller in pollers.values()])
    requested = set() if requested is None else requested
    backlog_count = sum(
        [await _read_queued(context, database, poller, requested) for poller in pollers.values()]
    )
    refs = await database.read(lambda tx: _refs_without_body(tx, context, pairs.ids_to_reread(tx)))
    pending = {
        side: [ref for ref in refs[side] if ref not in requested and ref not in poller.claimed]
        for side, poller in pollers.items()
    }
    requested.update(*pending.values())
    for side, poller in pollers.items():
        is_history = len(refs[side]) > MAX_UNPACED_REREADS
        backlog_count += await poller.read_records(pending[side], is_history=is_history)
    for poller in pollers.values() if with_links else ():
        backlog_count += await read_unread_links(context, database, poller, requested)
    for poller in pollers.values():
        await quarantine.reread_quarantined(context, database, poller, requested)
    return probe_count + backlog_count + int(searching)


def _review_next_links(tx: Transaction, context: Context) -> bool:
    """Review a batch of links, and return whether more may remain."""
    more, dropped = review_next_batch(tx, context)
    if dropped:
        compare_policies(tx, context, dropped)  # asks an operator about the doubtful ones
    return more


def _restore_references(tx: Transaction, context: Context) -> bool:
    if not gaps.one_pair_per_parent(tx):
        return False  # a unit of work costs several statements
    work = UnitOfWork(tx, context, "read")
    if restored := restore_references(work):
        finish(work)
    return restored
