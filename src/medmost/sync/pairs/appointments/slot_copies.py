"""Show a free slot as closed while its time cannot be booked (rule: offered-is-bookable).

The clinic's slot does not change when its schedule or organization closes. The copy's status is therefore
derived from all three records, and the slots are planned again when one of the other two changes.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from medmost.domain.appointments.bookable import ORGANIZATION, SLOT
from medmost.domain.kinds import Kind
from medmost.domain.merge import MergeResult
from medmost.domain.pair import Pair
from medmost.domain.record import Fields, Side
from medmost.domain.summaries import STATUS
from medmost.store.channels import availability
from medmost.store.records.pairs import PairRow
from medmost.store.records.reads import rechecks
from medmost.sync.pairs.appointments.availability import OPEN_END, open_until
from medmost.sync.pairs.appointments.booking_terms import KEY_FIELDS, decisive_fields
from medmost.sync.pairs.working_set import WorkingSet

FREE: Final = "free"
CLOSED: Final = "closed"


def plan_slot_status(work: WorkingSet, pair: Pair, kind: Kind, merged: MergeResult) -> None:
    """Adjust the write to Gosuslugi if it concerns a slot that the clinic lists as free."""
    source = pair.emias.current
    if kind.name != SLOT or source is None or source.get(STATUS) != FREE:
        return
    write = merged.writes.get(Side.GOSUSLUGI)
    if write is not None and write.op == "create":
        write.fields[STATUS] = shown_status(work, source)
        return
    copy = pair.gosuslugi
    is_merged = bool(merged.in_sync) and STATUS not in merged.conflicts and kind.field(STATUS).only is None
    if copy.current is None or copy.sent is not None or not is_merged or (write and write.op == "delete"):
        return
    status = shown_status(work, source)
    if CLOSED not in (status, copy.current.get(STATUS)):
        return
    if status == copy.current.get(STATUS):
        merged.cancel_write(Side.GOSUSLUGI, STATUS)
        merged.in_sync.append(STATUS)
        return
    merged.in_sync = [name for name in merged.in_sync if name != STATUS]
    if STATUS in pair.review_fields:  # the portal has ignored the write
        merged.conflicts[STATUS] = (copy.current.get(STATUS), status)
    else:
        merged.add_write(Side.GOSUSLUGI, STATUS, status)


def shown_status(work: WorkingSet, slot: Fields) -> str:
    """Return the status that the copy of the clinic's slot must have."""
    status = str(slot.get(STATUS))
    return CLOSED if status == FREE and work.terms.obstacle(slot, _other_slots(work)) else status


def _other_slots(work: WorkingSet) -> Iterator[Fields]:
    """Yield the slots that this transaction is likely to plan too."""
    yield from (row.pair.emias.current or {} for row in work.rows.values() if row.pair.kind == SLOT)
    yield from (record.reading.fields for record in work.batch if record.reading)


def recheck_affected_slots(work: WorkingSet, rows: Iterable[PairRow]) -> None:
    """Schedule a new plan for the upcoming free slots of the schedules and organizations that changed."""
    changed = [row.pair for row in rows if row.pair.kind in KEY_FIELDS]
    if not changed or SLOT not in work.context.mappings:
        return
    if Side.GOSUSLUGI in work.context.declared_kind(SLOT).on_demand_sides:
        return  # the booking hub asks for each offer, so slots have no copies
    now = int(work.now)
    spans: list[tuple[str, int, int]] = []
    clinics: set[str] = set()
    for pair in changed:
        before = work.terms_at_load.get(pair.id, {})
        after = work.terms_at_load[pair.id] = decisive_fields(pair)
        if before == after:
            continue
        names = {str(name) for fields in (before, after) if (name := fields.get(KEY_FIELDS[pair.kind]))}
        if pair.kind == ORGANIZATION:
            clinics |= names
        elif before | {"to_date": None} == after | {"to_date": None}:  # a horizon can move every night
            since, until = sorted((open_until(before), open_until(after)))
            spans += [(name, max(since, now), until) for name in names]
        else:
            spans += [(name, now, OPEN_END) for name in names]
    spans += [(name, now, OPEN_END) for name in availability.schedule_names(work.tx, clinics)]
    if spans:
        rechecks.add_free_slots(work.tx, sorted(spans))
        work.context.schema_watch.to_read.add(Side.EMIAS)  # wakes the job that plans them
