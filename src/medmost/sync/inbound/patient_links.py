"""Read a patient's records when a policy is linked, and purge them when unlinked (rule: linked-only).

The module also runs the other background reads of single records: missing bodies, quarantined records, and
probes that check whether a system still returns a field.
"""

from __future__ import annotations

from typing import Final

from medmost.domain.record import Side
from medmost.domain.states import PairState, Presence
from medmost.store.controls import comparisons
from medmost.store.database import Database
from medmost.store.records import erased_records, links, pairs, wakeups
from medmost.store.transaction import Transaction
from medmost.sync.guards import held_releases, missing_fields
from medmost.sync.inbound import quarantine
from medmost.sync.inbound.policy_changes import compare_linked, compare_policies, search_next_batch
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.link_review import review_next_batch
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

MAX_SEARCH_BATCHES: Final = 50
"""The maximum number of policy batches that the post-upgrade search processes before other work runs."""


def personal_kinds(context: Context) -> list[str]:
    return [name for name, mapping in context.mappings.items() if mapping.kind.personal]


def close_link(tx: Transaction, context: Context, link_id: int, actor: str) -> bool:
    """Revoke a link, and delete the patient's deliveries and record bodies in the same transaction."""
    patient = links.revoke(tx, link_id, context.clock.now())
    if patient is None:
        return False
    work = UnitOfWork(tx, context, "link.revoke")
    for patient_index in work.group(patient):
        work.load(pairs.ids_of_patient(tx, patient_index, personal_kinds(context)))
    for row in list(work.rows.values()):
        replan(work, row)
    comparisons.delete_values(tx, work.group(patient))
    work.commit(link=link_id, actor=actor)
    compare_linked(tx, context, patient)
    return True


def waiting_refs(
    tx: Transaction, context: Context, patients: list[bytes]
) -> dict[Side, list[tuple[str, str]]]:
    """Return the kind and ID of each record of newly linked patients that has no body yet, by side."""
    return _refs_without_body(
        tx,
        context,
        [id_ for patient in patients for id_ in pairs.ids_of_patient(tx, patient, personal_kinds(context))],
    )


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


async def read_backlog(
    context: Context, database: Database, pollers: dict[Side, Poller], patients: list[bytes]
) -> int:
    """Read the records that accumulated before the link. They are then delivered like other changes."""
    refs = await database.read(lambda tx: waiting_refs(tx, context, patients))
    count = sum([await pollers[side].read_records(refs[side]) for side in Side])
    if context.cipher.has_erasures:
        count += sum([await _read_erased_records(context, database, pollers[side], set()) for side in Side])
    return count


async def _read_erased_records(
    context: Context, database: Database, poller: Poller, requested: set[tuple[str, str]]
) -> int:
    """Read a batch of the records of erased patients who were linked again, and return their number.

    The records in `requested` are skipped, and the others are added to it.
    """
    side = poller.side.value
    pending = await database.read(lambda tx: erased_records.pending_reads(tx, side, context.mappings))
    refs = [ref for ref in pending if ref not in requested]
    if refs:
        requested.update(refs)
        await poller.read_records(refs)
        await database.write(lambda tx: erased_records.finish_reads(tx, side, refs))
        requested.difference_update(refs)  # they are read again only if they are requested again
    return len(refs)


async def read_pending_records(
    context: Context,
    database: Database,
    pollers: dict[Side, Poller],
    requested: set[tuple[str, str]] | None = None,
) -> int:
    """Read a batch of record bodies that may be stored but are missing.

    Probes for missing fields run first (`read_probe_records`). A body is missing if the read that follows a
    new link was interrupted, or if the record must be checked again (`sync.guards.missing_fields`,
    `sync.guards.held_fields`). `requested` contains the kinds and IDs that were already read, and is updated
    in place.

    Return the number of items processed, or 0 if no work remains.
    """
    while await database.write(
        lambda tx: held_releases.process_next_batch(tx, context) or wakeups.release_next_batch(tx)
    ):
        continue
    searching = True
    for _ in range(MAX_SEARCH_BATCHES):
        searching = searching and await database.write(
            lambda tx: (
                _review_next_links(tx, context) or search_next_batch(tx, context) or links.mark_read(tx)
            )
        )
    probe_count = sum([await read_probe_records(context, database, poller) for poller in pollers.values()])
    refs = await database.read(lambda tx: _refs_without_body(tx, context, pairs.ids_unread(tx)))
    requested = set() if requested is None else requested
    pending = {side: [ref for ref in refs[side] if ref not in requested] for side in pollers}
    requested.update(*pending.values())
    backlog_count = sum([await poller.read_records(pending[side]) for side, poller in pollers.items()])
    if context.cipher.has_erasures:
        for poller in pollers.values():
            backlog_count += await _read_erased_records(context, database, poller, requested)
    quarantine_count = sum(
        [await quarantine.read_legacy_quarantined(context, database, poller) for poller in pollers.values()]
    )
    return probe_count + backlog_count + quarantine_count + int(searching)


def _review_next_links(tx: Transaction, context: Context) -> bool:
    """Review a batch of links, and return whether more may remain."""
    more, dropped = review_next_batch(tx, context)
    if dropped:
        compare_policies(tx, context, dropped)  # asks an operator about the doubtful ones
    return more


# ---------------------------------------------------------------- probes for missing fields
PROBE_COUNT = 3
"""The number of records read per probe. Some of them may have been updated or deleted since the last read."""
PROBE_SCAN_BATCH_SIZE, MAX_PROBE_SCAN_PAIRS = 200, 10_000
"""The batch size and the maximum number of pairs to scan for records that have a field."""

FieldProbe = tuple[Side, str, str]


async def read_probe_records(context: Context, database: Database, poller: Poller) -> int:
    """Read probe records to check whether a system still returns a field, and return their number.

    If a field disappears from a record, either a user cleared it or the system no longer returns it. Reading
    other records that had the field distinguishes the two cases. The responses are checked like any other
    page (`sync.guards.schema_drift`).
    """
    side, watch = poller.side, context.schema_watch
    questions = {probe: refs for probe, refs in watch.sample_requests.items() if probe[0] is side}
    if not questions:
        return 0
    probe_refs = {
        probe: refs or await database.read(lambda tx, probe=probe: find_refs_with_field(tx, context, probe))  # type: ignore[misc]  # lambda defaults are untyped
        for probe, refs in questions.items()
    }
    to_read = sorted({(probe[1], ref) for probe, refs in probe_refs.items() for ref in refs})
    await poller.read_records(to_read)
    for probe, refs in probe_refs.items():
        watch.sample_requests.pop(probe, None)
        if not refs:  # no other record has the field, so assume that a user cleared it
            await database.write(lambda tx, probe=probe: _accept_cleared_field(tx, context, probe))  # type: ignore[misc]  # as above
    return len(to_read)


def find_refs_with_field(tx: Transaction, context: Context, probe: FieldProbe) -> frozenset[str]:
    """Return the IDs of a few records that had the field when last read and are not suspect themselves."""
    side, kind, field = probe
    suspect_refs, refs, after = context.schema_watch.suspect_refs.get(probe, set()), set[str](), 0
    for _ in range(MAX_PROBE_SCAN_PAIRS // PROBE_SCAN_BATCH_SIZE):
        ids = pairs.ids_in_states(tx, [kind], [PairState.LEVEL], PROBE_SCAN_BATCH_SIZE, after)
        for row in pairs.by_ids(tx, context.cipher, ids).values():
            state = row.pair.side(side)
            if state.ref and state.ref not in suspect_refs and (state.current or {}).get(field) is not None:
                refs.add(state.ref)
        if len(refs) >= PROBE_COUNT or len(ids) < PROBE_SCAN_BATCH_SIZE:
            break
        after = ids[-1]
    return frozenset(sorted(refs)[:PROBE_COUNT])


def _accept_cleared_field(tx: Transaction, context: Context, probe: FieldProbe) -> None:
    side, kind, field = probe
    work = UnitOfWork(tx, context, "drift.believed")
    context.schema_watch.missing_refs.pop(probe, None)
    missing_fields.accept_missing(work, (side, kind), field)
    work.commit()
