"""Read a few records at intervals while a field is held as lost (rules: guards-end, unreadable-labels).

A field can return without new versions, as when a permission is restored, so polling would not notice it. If
the field is a restriction label, a sample also shows whether the clinic returns any labels at all.
"""

from collections.abc import Collection
from enum import Enum, auto
from functools import partial
from random import Random
from typing import Final

import structlog

from medmost.domain.errors import MedmostError, Unusable
from medmost.domain.pair import Pair
from medmost.domain.reads.pair_part import FieldKey
from medmost.domain.record import Observation, Side
from medmost.domain.states import Missing
from medmost.mapping.drift.classify import MIN_RUN
from medmost.store.controls import drift
from medmost.store.controls.drift import DriftRow
from medmost.store.controls.hold_scopes import EVERY_CLINIC
from medmost.store.records import pairs
from medmost.store.records.indexes import missing_values
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.drift import labels
from medmost.sync.drift.hold_scopes import extend_scope
from medmost.sync.drift.lost_values import shows_field
from medmost.sync.drift.missing_values import MAX_TRACKED_RECORDS
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.organizations.owning_clinics import owning_clinic
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.field_samples import has_field, pairs_with_field
from medmost.systems.isolation import attempt

INTERVAL_SECONDS: Final = 600.0
SAMPLE_SIZE: Final = 8
"""The number of sampled records with unrestricted labels, and that with restrictive ones."""
_ANY_CLINIC: Final = ""
log = structlog.get_logger()


async def probe_holds(poller: Poller) -> int:
    """Run the probes that are due, and return their number."""
    context = poller.context
    if not context.schema_watch.held:
        return 0
    count = 0
    for finding in await poller.database.read(drift.active):
        key = FieldKey(Side(finding.system), finding.kind, finding.field)
        is_held = finding.risk == "breaking" and key.field in context.schema_watch.held.get(key[:2], ())
        if not is_held or key.side is not poller.side:
            continue
        evidence = context.schema_watch.evidence[key]
        if 0 <= context.clock.now() - evidence.probed_at < INTERVAL_SECONDS:  # a clock can be set back
            continue
        evidence.probed_at = context.clock.now()
        count += 1
        try:
            await _probe(poller, key, finding)
        except Unusable:
            raise
        except MedmostError as error:
            log.warning("reading a sample failed, will retry", system=poller.side.value, code=error.code)
    return count


async def _probe(poller: Poller, key: FieldKey, finding: DriftRow) -> None:
    context = poller.context
    if finding.what == "lost" and labels.is_label(context, key):
        await _check_labels(poller, key, finding)
    # Reading the records that lost the field ends its hold if it is back. Verification reads some anyway.
    is_verified = key.side is Side.EMIAS and key.kind in context.stated_times.kinds
    if not is_verified and context.clock.now() - finding.found_at >= INTERVAL_SECONDS:
        refs = await poller.database.read(partial(missing_values.refs, key=key))
        await poller.read_records([(key.kind, ref) for ref in refs[:MAX_TRACKED_RECORDS]])


class _Labels(Enum):
    """What a sample shows. Records that have changed or cannot be read decide nothing."""

    READABLE = auto()
    UNREADABLE = auto()
    UNDECIDED = auto()
    TOO_FEW = auto()  # records had unrestricted labels


async def _check_labels(poller: Poller, key: FieldKey, finding: DriftRow) -> None:
    """Decide whether labels are unreadable at a clinic that has shown the change, or at the others.

    Clinics with too few labels are sampled with the others. An unreadable label covers all clinics unless
    one of the others shows a label.
    """
    context = poller.context
    scope = context.schema_watch.scope(key)
    # First the witnesses, which are the clinics that have shown the change. Without any, all are one sample.
    judged_alone = set(scope.witnesses)
    outcomes = set()
    for clinic in scope.witnesses or [_ANY_CLINIC]:
        outcome = await _read_labels(poller, key, finding, clinic)
        if outcome is _Labels.TOO_FEW:  # a small clinic
            judged_alone.discard(clinic)
        else:
            outcomes.add(outcome)
        if outcome is _Labels.UNREADABLE:
            break
    is_unreadable = _Labels.UNREADABLE in outcomes
    # Then the rest, because one server can have lost the labels of all its clinics.
    is_limited = bool(scope.held_clinics)
    is_still_undecided = bool(scope.witnesses) and not is_unreadable
    has_spread = False
    if is_limited or is_still_undecided:
        others = await _read_labels(poller, key, finding, _ANY_CLINIC, without=judged_alone)
        has_spread = others is _Labels.UNREADABLE or (is_unreadable and others is _Labels.TOO_FEW)

    def store(tx: Transaction) -> None:
        work = UnitOfWork(tx, context, "drift.believed")
        extend_scope(work, key, [EVERY_CLINIC] if has_spread else [])
        labels.set_unreadable(work, key, is_unreadable=is_unreadable or has_spread)
        finish(work)

    is_readable_everywhere = outcomes == {_Labels.READABLE}
    if is_unreadable or has_spread or is_readable_everywhere:
        await poller.database.write(store)


async def _read_labels(
    poller: Poller, key: FieldKey, finding: DriftRow, clinic: str, without: Collection[str] = ()
) -> _Labels:
    """Read a sample. The rest of the clinics is read even if it is small, because one label is enough."""
    context = poller.context
    choose = partial(_sample, context=context, key=key, finding=finding, clinic=clinic, without=without)
    sample = await poller.database.read(choose)
    has_too_few = sum(labels.is_unrestricted(context, key, pair) for pair in sample) < MIN_RUN
    if has_too_few and not without:
        return _Labels.TOO_FEW
    vanished = 0
    for pair in sample:
        record = await attempt(partial(poller.system.read, key.kind), pair.emias.ref or "")
        if not isinstance(record, Observation) or record.gone or record.version != pair.emias.version:
            continue  # a doctor may have removed the label in an edit
        if shows_field(context, key, finding.at, record.doc):
            return _Labels.READABLE
        # Doctors release a result by removing a restrictive label, so only the others count.
        vanished += labels.is_unrestricted(context, key, pair)
    if has_too_few:
        return _Labels.TOO_FEW
    return _Labels.UNREADABLE if vanished >= MIN_RUN else _Labels.UNDECIDED


def _sample(
    tx: Transaction,
    context: Context,
    key: FieldKey,
    finding: DriftRow,
    *,
    clinic: str,
    without: Collection[str],
) -> list[Pair]:
    """Return records that had labels before the hold. Those known to have lost them come last.

    For `_ANY_CLINIC`, they come from all clinics except those in `without`.
    """

    def is_wanted(row: PairRow) -> bool:
        own = owning_clinic(row.pair)
        return own == clinic if clinic else own not in without

    # The records that are known to have lost the field.
    tracked = {value.pair for value in missing_values.of_field(tx, key, [*Missing])}
    rows = filter(is_wanted, pairs.by_ids(tx, context.cipher, sorted(tracked)).values())
    found = {row.pair.id: row.pair for row in rows if has_field(context, key, finding.at, row)}
    is_unrestricted = partial(labels.is_unrestricted, context, key)
    # The records that have not been read since the hold began, so they are an independent sample.
    untracked_count = 0
    for batch in pairs_with_field(tx, context, key, finding.at, clinic):
        earlier = (row for row in batch if row.observed_at.get(key.side.value, 0.0) < finding.found_at)
        untracked = [row.pair for row in earlier if row.pair.id not in tracked and is_wanted(row)]
        found |= {pair.id: pair for pair in untracked}
        untracked_count += sum(map(is_unrestricted, untracked))
        if untracked_count >= SAMPLE_SIZE:
            break
    chance = Random(context.clock.now())  # noqa: S311  # not for security
    ordered = sorted(found.values(), key=lambda pair: (pair.id in tracked, chance.random()))
    unrestricted = [pair for pair in ordered if is_unrestricted(pair)]
    restrictive = [pair for pair in ordered if not is_unrestricted(pair)]
    return unrestricted[:SAMPLE_SIZE] + restrictive[:SAMPLE_SIZE]
