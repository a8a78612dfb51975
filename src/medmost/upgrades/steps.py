"""The ordered list of upgrade steps. See "Add an upgrade step" in docs/dev/recipes.md."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from medmost.store import settings
from medmost.store.records.consents import link_counts
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.indexes import clinics
from medmost.upgrades import (
    acknowledgments,
    document_people,
    held_pairs,
    indexes,
    leftover_values,
    offered_slots,
    route_streaks,
    slot_rows,
    specialty_systems,
    unlinked_requests,
)

DONE: Final = clinics.DONE


@dataclass(frozen=True, slots=True)
class Step:
    """A conversion that runs once, in batches, and needs no request."""

    setting: str
    """The setting with the position, or `DONE`. Its name starts with `upgrade.`, and never changes."""
    convert: Callable[[Transaction, Context, int], int | None]
    """Convert one batch after a position, which starts at 0. Return the next position, or None at the end.

    The position is the last pair ID. It stays 0 if a query finds the remaining data without one.
    """
    delays_start: bool = False
    """Whether the main path relies on the step. A step that reads every pair must not delay the start."""


def _store_reader_time(tx: Transaction, context: Context, _after: int) -> None:
    """Have each stored FHIR record read again before it is sent (rule: read-after-upgrade)."""
    settings.set_setting(tx, settings.READER_CHANGED_AT, str(context.clock.now()))


def _count_linked_citizens(tx: Transaction, _context: Context, _after: int) -> int | None:
    """Count the linked citizens once, because releases up to 0.11.0 did not store their number."""
    return 0 if link_counts.count_next_batch(tx) else None


STEPS: Final = (
    Step("upgrade.route_streaks", route_streaks.convert, delays_start=True),
    Step("upgrade.causes", indexes.classify_causes, delays_start=True),
    Step("upgrade.missing_values", held_pairs.adopt_missing_values, delays_start=True),
    Step("upgrade.rejections", held_pairs.reopen_rejections, delays_start=True),
    Step("upgrade.episodes", _store_reader_time, delays_start=True),
    Step("upgrade.acknowledgments", acknowledgments.convert, delays_start=True),
    Step("upgrade.linked_citizens", _count_linked_citizens),
    Step("upgrade.schedule_index", offered_slots.index_schedules),
    Step("upgrade.specialty_systems", specialty_systems.convert),
    Step("upgrade.links", held_pairs.review_unchecked_links),
    Step("upgrade.quarantine", held_pairs.reread_quarantined),
    Step("upgrade.different_records", held_pairs.release_different_records),
    Step("upgrade.unlinked_requests", unlinked_requests.schedule_reads),
    Step("upgrade.unsent_records", indexes.unlist_unsent),
    Step("upgrade.suspicions", indexes.delete_stale_suspicions),
    Step("upgrade.listed_clinics", indexes.index_listed_clinics),
    Step("values.cleaned", leftover_values.clean),
    Step("upgrade.slot_rows", slot_rows.convert),
    Step(clinics.POSITION_SETTING, indexes.index_owning_clinics),
    Step("upgrade.offered_slots", offered_slots.close),
    Step("upgrade.other_zones", offered_slots.hold_other_zones),
    Step("upgrade.booked_schedules", offered_slots.index_bookings),
    Step("upgrade.document_people", document_people.convert),
)
"""The steps that delay the start run first, and then the others, each group in this order."""


def pending(tx: Transaction) -> list[Step]:
    stored = settings.by_names(tx, [step.setting for step in STEPS])
    return [step for step in STEPS if stored.get(step.setting) != DONE]


def skip_all(tx: Transaction) -> None:
    """Mark every step as done, because a new database has no data to convert."""
    for step in STEPS:
        settings.set_setting(tx, step.setting, DONE)


def run_batch(tx: Transaction, context: Context, step: Step) -> int | None:
    """Run a step's next batch, and store the position in the same transaction. Return None at the end."""
    stored = settings.setting(tx, step.setting)
    if stored == DONE:
        return None
    position = step.convert(tx, context, int(stored or 0))
    settings.set_setting(tx, step.setting, DONE if position is None else str(position))
    return position
