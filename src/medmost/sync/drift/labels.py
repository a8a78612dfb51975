"""Make new records wait while the clinic is known to return no labels (rule: unreadable-labels).

A label is any field whose values can withhold a record. Doctors release a result by removing its restrictive
label, so only a rename or the loss of unrestricted labels shows that the field is unreadable.
"""

from collections.abc import Iterable

from medmost.domain.pair import Pair
from medmost.domain.reads.pair_part import FieldKey
from medmost.domain.record import Side
from medmost.domain.wait_reasons import WaitReason
from medmost.mapping.drift.classify import MIN_RUN
from medmost.mapping.restrictions import label_fields, withholds
from medmost.store.controls import drift
from medmost.store.records.outbox import wakeups
from medmost.sync.drift.lost_values import LostValue
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.organizations.owning_clinics import owning_clinic
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet


def is_label(context: Context, key: FieldKey) -> bool:
    mapping = context.mappings.get(key.kind)
    return key.side is Side.EMIAS and mapping is not None and key.field in label_fields(mapping.rule)


def is_unrestricted(context: Context, key: FieldKey, pair: Pair) -> bool:
    """Return whether the stored label of a pair does not withhold it."""
    value = (pair.emias.current or {}).get(key.field)
    return value is not None and not withholds(context.mappings[key.kind].rule, {key.field: value})


def show_total_loss(context: Context, key: FieldKey, items: Iterable[LostValue]) -> bool:
    """Return whether enough unrestricted labels have vanished without new versions."""
    vanished = (item.row.pair for item in items if item.edit)
    return is_label(context, key) and sum(is_unrestricted(context, key, pair) for pair in vanished) >= MIN_RUN


def set_unreadable(work: UnitOfWork, key: FieldKey, *, is_unreadable: bool) -> None:
    """Start or end the wait of new records for a held label."""
    if drift.set_hides_labels(work.tx, key, hides=is_unreadable):
        work.add_journal_note("labels", f"{key.kind} {key.field} {'un' * is_unreadable}readable")
        if not is_unreadable:
            resume_deliveries(work)


def resume_deliveries(work: UnitOfWork) -> None:
    wakeups.release(work.tx, Side.GOSUSLUGI.value, [WaitReason.HELD_FIELD])
    work.due_sides.add(Side.GOSUSLUGI)


def missing_labels(context: Context, pair: Pair) -> set[str]:
    """Return the labels that a record of the clinic lacks. A booking that the portal has had needs none."""
    was_at_portal = bool(pair.gosuslugi.incarnation or pair.gosuslugi.ref or pair.emias.origin)
    is_booking = was_at_portal and context.declared_kind(pair.kind).is_appointment
    if pair.emias.current is None or is_booking:
        return set()
    names = label_fields(context.mappings[pair.kind].rule)
    return {name for name in names if pair.emias.current.get(name) is None}


def awaits_label(work: WorkingSet, pair: Pair) -> bool:
    """Return whether a new copy of a record must wait, because it may be restricted."""
    held = work.context.schema_watch.held_at((Side.EMIAS, pair.kind), owning_clinic(pair))
    if not held or not (names := held & missing_labels(work.context, pair)):
        return False
    findings = (finding for finding in drift.active(work.tx) if finding.hides_labels)
    return any(finding.kind == pair.kind and finding.field in names for finding in findings)
