"""Read the records that decide about missing values, and apply the decisions to the pairs."""

from collections import Counter
from functools import partial
from math import inf
from random import Random
from typing import NamedTuple

import structlog

from medmost.domain.errors import MedmostError, Unusable
from medmost.domain.reads.pair_part import FieldKey
from medmost.domain.record import Side
from medmost.domain.states import ABSENT, UNDECIDED, Missing
from medmost.domain.summaries import can_mislead
from medmost.mapping.drift.classify import MIN_RUN
from medmost.mapping.drift.cleared_fields import MIN_CLEARED
from medmost.store.controls import drift
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.indexes import missing_values
from medmost.store.records.indexes.missing_values import MissingValue
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.commit import finish
from medmost.sync.drift.clinic_evidence import clinic_of_pair, clinics_by_pair
from medmost.sync.drift.held_fields import hold_field
from medmost.sync.drift.labels import is_label
from medmost.sync.drift.missing_values import accept_loss
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.retained_values import retain
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.rereads.field_samples import pairs_with_field, random_sample
from medmost.sync.rereads.hold_probes import probe_holds

PROBE_COUNT = 3
"""The number of records read per probe. Some of them may have been updated or deleted since the last read."""
PROBE_INTERVAL_SECONDS = 30.0
MIN_CANDIDATES = 12
"""The number of records from which a sample is chosen, if that many have the field."""
log = structlog.get_logger()


class _Probe(NamedTuple):
    """The records to read for the missing values of one clinic.

    `is_borrowed` means that the clinic has no such records. Those of other clinics can then show that the
    field is lost, but not that this clinic still has it (rule: evidence-by-clinic).
    """

    clinic: str
    refs: list[str]
    is_borrowed: bool = False


async def read_probe_records(context: Context, database: Database, poller: Poller) -> int:
    """Read the probes that are due, and return their number. The responses are checked like any page."""
    statuses = (*UNDECIDED, Missing.CLEARED, Missing.MAY_BE_BACK)
    fields = await database.read(partial(missing_values.fields, side=poller.side, statuses=statuses))
    count = 0
    for key in (key for key in fields if key.kind in context.mappings):
        for clinic in await database.read(partial(_due_clinics, context=context, key=key)):
            count += await _probe(poller, key, clinic)
        while await database.write(partial(_apply_next_batch, context=context, key=key)):
            continue
    return count + await probe_holds(poller)


async def _probe(poller: Poller, key: FieldKey, clinic: str) -> bool:
    """Read a clinic's probe and decide. Return False if an earlier probe has made it unnecessary."""
    context = poller.context
    probe = await poller.database.read(partial(_due_probe, context=context, key=key, clinic=clinic))
    if probe is None:
        return False
    context.schema_watch.evidence[key].is_in_sample = False
    try:
        await poller.read_records([(key.kind, ref) for ref in probe.refs])
    except Unusable:
        raise
    except MedmostError as error:  # the other pending reads must continue
        log.warning("reading a sample failed, will retry", system=poller.side.value, code=error.code)
    await poller.database.write(partial(_conclude_probe, context=context, key=key, probe=probe))
    return True


def _is_due(context: Context, value: MissingValue) -> bool:
    """Return whether a value needs a probe now. A clock that was set back delays none."""
    now = context.clock.now()
    return not now < value.due_at <= now + PROBE_INTERVAL_SECONDS


def _due_clinics(tx: Transaction, context: Context, key: FieldKey) -> list[str]:
    """Return the clinics whose values need a probe. A held field has one probe for all of them."""
    if drift.is_field_held(tx, *key):
        return [""]
    values = missing_values.of_field(tx, key, [Missing.AWAITS_SAMPLE])
    due = (value.pair for value in values if _is_due(context, value))
    counts = Counter(clinics_by_pair(WorkingSet(tx, context), key, due).values())
    return [clinic for clinic, _ in counts.most_common()]


def _due_probe(tx: Transaction, context: Context, key: FieldKey, clinic: str) -> _Probe | None:
    """Return the records to read, or None if no probe is due."""
    if drift.is_field_held(tx, *key):
        values = missing_values.of_field(tx, key, [Missing.MAY_BE_BACK])
        is_due = any(_is_due(context, value) for value in values)
        return _Probe("", random_sample(context, missing_values.refs(tx, key))) if is_due else None
    values = missing_values.of_field(tx, key, [Missing.AWAITS_SAMPLE])
    clinics = clinics_by_pair(WorkingSet(tx, context), key, (value.pair for value in values))
    if not any(_is_due(context, value) for value in values if clinics[value.pair] == clinic):
        return None
    refs = _refs_with_field(tx, context, key, values, clinic)
    if refs or not clinic:
        return _Probe(clinic, refs)
    return _Probe(clinic, _refs_with_field(tx, context, key, values, ""), is_borrowed=True)


def _refs_with_field(
    tx: Transaction, context: Context, key: FieldKey, lost: list[MissingValue], clinic: str
) -> list[str]:
    """Return the IDs of a few records that had the field and have not lost it themselves.

    The choice varies with the time, so that unreadable records cannot make up every sample. It prefers
    different values, because one edit of a doctor removes the same value from all of their records.
    """
    values: dict[str, str] = {}
    earlier: dict[str, str] = {}
    rows_without = pairs.by_ids(tx, context.cipher, [value.pair for value in lost if value.edit]).values()
    intact_at = max((_saved_at(row, key.side) for row in rows_without), default=inf)
    verified_at = context.clock.now() - context.stated_times.any_record  # an earlier accident would be known
    for rows in pairs_with_field(tx, context, key, max(value.path for value in lost), clinic):
        for row in rows:
            state = row.pair.side(key.side)
            ref = state.ref or ""
            values[ref] = repr((state.current or {})[key.field])
            if (
                _saved_at(row, key.side) <= intact_at
                or row.observed_at.get(key.side.value, 0.0) < verified_at
            ):
                earlier[ref] = values[ref]
        if len(earlier) >= MIN_CANDIDATES and len(set(earlier.values())) > 1:
            break
    if len(earlier) >= PROBE_COUNT or _count_unannounced(lost) >= MIN_CLEARED:
        values = earlier  # the others may have been saved after an accident
    chance = Random(context.clock.now())  # noqa: S311  # not for security
    refs = chance.sample(sorted(values), len(values))
    distinct = {values[ref]: ref for ref in refs}
    return sorted([*dict.fromkeys([*distinct.values(), *refs])][:PROBE_COUNT])


def _saved_at(row: PairRow, side: Side) -> float:
    modified_ms = row.pair.side(side).modified_ms
    return row.observed_at.get(side.value, 0.0) if modified_ms is None else modified_ms / 1000


def _count_unannounced(values: list[MissingValue]) -> int:
    return len({value.edit for value in values if value.edit})


def _conclude_probe(tx: Transaction, context: Context, key: FieldKey, probe: _Probe) -> None:
    """Decide about the values that no probe has explained. An unreadable record decides nothing."""
    work = UnitOfWork(tx, context, "drift.believed")
    missing_values.postpone(tx, key, [Missing.MAY_BE_BACK, Missing.HELD], work.now + PROBE_INTERVAL_SECONDS)
    missing_values.advance(tx, key, [Missing.MAY_BE_BACK], Missing.HELD)
    if drift.is_field_held(tx, *key):
        return
    pending = missing_values.of_field(tx, key, ABSENT)
    clinics = clinics_by_pair(work, key, (value.pair for value in pending))
    if not (own := [value for value in pending if clinics[value.pair] == probe.clinic]):
        return
    are_others_intact = probe.is_borrowed and context.schema_watch.evidence[key].is_in_sample
    is_judged_alone = bool(probe.clinic) and (are_others_intact or not probe.is_borrowed)
    values = own if is_judged_alone else pending
    refs = [] if are_others_intact else probe.refs
    rows = work.open_pairs({work.alias(key.kind, key.side, ref)[0] or 0 for ref in refs})
    lost_too = {
        row.pair.id: row.pair for row in rows if key.field in row.pair.drift.retained_fields(key.side)
    }
    is_unedited = any(value.is_unedited for value in values if value.pair in lost_too)
    edits = len({value.edit or value.pair for value in values})
    has_no_label_left = not refs and is_label(context, key) and _count_unannounced(values) > 1
    if refs and not lost_too:
        missing_values.postpone_pairs(
            tx, key, [value.pair for value in own], work.now + PROBE_INTERVAL_SECONDS
        )
    elif edits >= MIN_RUN or (is_unedited and edits > 1) or has_no_label_left:
        lock_exclusive(tx)  # every worker may reach this conclusion at the same time
        shown = {clinic_of_pair(context, key, pair) for pair in lost_too.values()}
        shown = shown or {clinics[value.pair] for value in values}
        shown |= {clinic for clinic, count in Counter(clinics.values()).items() if count >= MIN_RUN}
        hold_field(work, key, shown, values[0].path)
    elif not refs:
        missing_values.clear(tx, key, [value.pair for value in own])
    finish(work)


def _apply_next_batch(tx: Transaction, context: Context, key: FieldKey) -> bool:
    """Apply a hold or an accepted loss to the pairs that retain a value. Return False if none is left."""
    is_held = drift.is_field_held(tx, *key)
    if not (values := missing_values.of_field(tx, key, [Missing.CLEARED, *(UNDECIDED if is_held else ())])):
        return False
    if is_held:
        context.schema_watch.hold(key[:2], key.field)  # another process may have just started the hold
    work = UnitOfWork(tx, context, "drift.believed")
    rows = {row.pair.id: row for row in work.open_pairs([value.pair for value in values])}
    kind = context.declared_kind(key.kind)
    for value in values:
        if (row := rows.get(value.pair)) is None:
            missing_values.delete(tx, value.pair, key.side, key.field)
            continue
        if is_held:
            retain(work, row.pair, key, value._replace(status=Missing.HELD.value))
            is_edited = key.side is Side.EMIAS and not value.is_unedited
            if is_edited and kind.personal and can_mislead(kind, key.field):
                row.pair.drift.unread_fields = tuple(sorted({*row.pair.drift.unread_fields, key.field}))
        else:
            accept_loss(work, key, row, is_unedited=bool(value.is_unedited))
        replan(work, row)
    finish(work)
    return True
