"""Keep past slots and records beyond the history horizon out of the database.

Only records without a pair are skipped. A pair is synchronized as usual until housekeeping prunes it, and
it is restored if the clinic changes its record afterward, because the horizon limits only new copies.
"""

from collections.abc import Sequence

from medmost.domain.record import BOTH, Observation, Side
from medmost.store import settings
from medmost.store.records import counterparts, horizon
from medmost.store.records.counterparts import Counterpart
from medmost.sync.matching import previous_pairs
from medmost.sync.matching.erased_patients import recall_counterparts
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.systems.channels import EXCHANGE_CHANNELS


def skip(work: UnitOfWork, kind: str, page: Sequence[MappedObservation]) -> list[MappedObservation]:
    """Return the records of a preloaded page that are too old to be ingested.

    Records that need their previous pair get it back first, so they are not skipped.
    """
    unbound = [record for record in page if not _has_pair(work, record)]
    # Other channels cannot read a pruned counterpart, so its pair would stay unread forever.
    if not work.context.kind(kind).expires and work.context.kind(kind).channel in EXCHANGE_CHANNELS:
        recall_counterparts(work, unbound)
        for side in BOTH:
            _restore_pairs(
                work, kind, side, [record for record in unbound if record.observation.side is side]
            )
    skipped = [record for record in unbound if _is_too_old(work, record) and not _has_pair(work, record)]
    for side in BOTH:
        if count := sum(record.observation.side is side for record in skipped):
            work.count(side, kind, "detected", count)
            work.count(side, kind, "unchanged", count)
            if kind in work.context.horizons:
                horizon.mark_incomplete(work.tx, kind, side)
    return skipped


def save_days(work: UnitOfWork, records: Sequence[MappedObservation]) -> None:
    """Store the dates of ingested records, including those whose bodies may not be stored."""
    for kind, limit in work.context.horizons.items():
        days: dict[int, int] = {}
        for record in records:
            observation = record.observation
            if observation.kind != kind or record.reading is None:
                continue
            pair_id = work.alias(kind, observation.side, observation.ref)[0]
            day = limit.day_of(record.reading.fields)
            if pair_id is not None and day is not None:
                days[pair_id] = max(day, days.get(pair_id, day))
        if days:
            horizon.save_days(work.tx, kind, days)


def _has_pair(work: UnitOfWork, record: MappedObservation) -> bool:
    observation = record.observation
    return work.alias(observation.kind, observation.side, observation.ref)[0] is not None


def _is_too_old(work: UnitOfWork, record: MappedObservation) -> bool:
    """Return whether a record without a pair is past its end of life and cannot belong to any pair."""
    kind = record.observation.kind
    side = record.observation.side
    if record.reading is None or record.requested or not work.is_past(kind, record.reading.fields):
        return False
    origin = work.context.cipher.parse_origin_id(record.observation.origin)
    return not (
        (origin is not None and origin[0] in work.rows)
        or work.with_key(kind, record.key_index)
        or work.with_previous_key(kind, record.key_index)
        or any(ref and work.alias(kind, side, ref)[0] for ref in (record.moved_from, record.moved_to))
    )


def _restore_pairs(work: UnitOfWork, kind: str, side: Side, records: Sequence[MappedObservation]) -> None:
    refs = [ref for record in records for ref in (record.observation.ref, record.moved_from) if ref]
    previous = counterparts.find(work.tx, kind, side, refs)
    for record in records if previous else ():
        ref = record.observation.ref if record.observation.ref in previous else record.moved_from or ""
        if ref in previous and (ref != record.observation.ref or _needs_pair(work, record, previous[ref])):
            previous_pairs.restore(work, record, ref, previous[ref])


def _needs_pair(work: UnitOfWork, record: MappedObservation, previous: Counterpart) -> bool:
    """Return whether a record is within the horizon, is being repaired, or was changed by the clinic."""
    observation = record.observation
    if record.read_at or not (observation.gone or _is_too_old(work, record)):
        return True
    return observation.side is Side.EMIAS and was_changed_after_pruning(work, observation, previous)


def was_changed_after_pruning(work: WorkingSet, observation: Observation, previous: Counterpart) -> bool:
    if observation.doc is None:
        return True
    if previous.version is not None:
        return observation.version > previous.version
    # Without a stored version, any change after the earliest possible time of pruning counts.
    limit = work.context.horizons.get(observation.kind)
    mapping = work.context.mappings[observation.kind]
    ends_at = limit.ends_at(mapping.read(observation.side, observation.doc).fields) if limit else None
    since = float(settings.setting(work.tx, f"horizon.since.{observation.kind}") or 0)
    return observation.stamp is None or observation.stamp.timestamp() >= max(ends_at or 0, since)
