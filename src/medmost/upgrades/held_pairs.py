"""Pass the links and pairs that an earlier release has held to the current rules."""

from itertools import product
from typing import Final

import msgspec

from medmost.domain.appointments.pair_part import Decline
from medmost.domain.appointments.table import Phase
from medmost.domain.appointments.values import value_of
from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.patients.reassignment import end_quarantine
from medmost.domain.reads.pair_part import FieldKey
from medmost.domain.reads.read_purposes import READ
from medmost.domain.record import BOTH, Side
from medmost.domain.states import Hold, Missing, PairState, Presence
from medmost.mapping.drift.lost_values import mapped_paths, value_at
from medmost.store import settings
from medmost.store.controls import drift
from medmost.store.records import pairs
from medmost.store.records.indexes.missing_values import MissingValue
from medmost.store.transaction import Transaction
from medmost.sync.commit import compare_policies, finish, review_links
from medmost.sync.drift.missing_values import identifies_patient
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.retained_values import retain
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.waits import swaps

BATCH_SIZE: Final = 200


def review_unchecked_links(tx: Transaction, context: Context, _after: int) -> int | None:
    """Review the links that migration 0037 has suspended. The suspension is the guard."""
    query = (
        "SELECT id FROM link WHERE suspension != '' AND suspension = 'unchecked' AND state = 'active' LIMIT ?"
    )
    if not (ids := [id_ for (id_,) in tx.execute(query, (BATCH_SIZE,))]):
        return None
    if dropped := review_links(tx, context, ids):
        compare_policies(tx, context, dropped)  # asks an operator about the doubtful ones
    return 0


def reread_quarantined(tx: Transaction, context: Context, after: int) -> int | None:
    """Queue a read of each quarantined record, and release the pairs whose record was deleted.

    Release 0.1.0 quarantined every change of patient, including valid corrections.
    """
    # Releases up to 0.11.0 stored one position for each side.
    if all(settings.setting(tx, f"quarantine_read.{side}") == "done" for side in BOTH):
        return None
    ids = pairs.ids_in_states(tx, list(context.mappings), [PairState.QUARANTINED], BATCH_SIZE, after=after)
    work = UnitOfWork(tx, context, READ.action)
    for row, side in product(work.open_pairs(ids), BOTH):
        state = row.pair.side(side)
        if state.presence != Presence.GONE:
            if state.ref:
                work.request_read(row.pair.kind, side, state.ref)
        elif row.pair.hold == Hold.QUARANTINED:
            end_quarantine(row.pair, side, known=state.baseline is not None)
            replan(work, row)
    finish(work)
    return ids[-1] if len(ids) == BATCH_SIZE else None


def release_different_records(tx: Transaction, context: Context, after: int) -> int | None:
    """Deliver the visits and doses that were held as duplicates, although their details differ."""
    query = (
        "SELECT pair FROM pair_cause WHERE cause = 'duplicate' AND kind IN ('visit', 'vaccination') "
        "AND pair > ? ORDER BY pair LIMIT ?"
    )
    ids = [id_ for (id_,) in tx.execute(query, (after, BATCH_SIZE))]
    work = UnitOfWork(tx, context, READ.action)
    swaps.release_different_records(
        work, [row for row in work.open_pairs(ids) if row.pair.kind in context.mappings]
    )
    finish(work)
    return ids[-1] if len(ids) == BATCH_SIZE else None


def reopen_rejections(tx: Transaction, context: Context, after: int) -> int | None:
    """End the rejections of the appointments that migration 0055 has queued. Their recheck plans them."""
    query = "SELECT pair FROM pair_recheck WHERE due_at = 0 AND side = '' AND pair > ? ORDER BY pair LIMIT ?"
    ids = [id_ for (id_,) in tx.execute(query, (after, BATCH_SIZE))]
    work = UnitOfWork(tx, context, READ.action)
    for row in work.open_pairs(ids):
        if row.pair.kind in context.mappings and _reopen_rejection(row.pair, context.kind(row.pair.kind)):
            work.dirty.add(row.pair.id)
    finish(work)
    return ids[-1] if len(ids) == BATCH_SIZE else None


def _reopen_rejection(pair: Pair, kind: Kind) -> bool:
    """Return whether the rejection has ended. The request is not repeated."""
    rejection = pair.rejection
    copy = pair.gosuslugi
    if rejection is None or not kind.is_appointment:
        return False
    portal = value_of(kind, copy)
    if pair.is_rejected_by(Side.EMIAS):
        if portal is None or portal.phase is Phase.ATTENDED or portal == value_of(kind, pair.emias):
            return False  # the rejected write was not a request about the appointment
        pair.booking.declined = Decline(
            ref=copy.ref, version=copy.version, code=rejection.code, detail=rejection.detail
        )
    pair.rejection = None
    return True


def adopt_missing_values(tx: Transaction, context: Context, _after: int) -> None:
    """Take over the missing values that releases up to 0.6.0 stored in the learned schemas."""
    work = UnitOfWork(tx, context, "drift.start")
    for (kind, mapping), side in product(context.mappings.items(), BOTH):
        refs, sampled = _take_suspects(tx, side, kind)
        for rule in (rule for rule in mapping.rule.fields if rule.name in refs and rule.location(side)):
            key = FieldKey(side, kind, rule.name)
            is_strict = side is Side.GOSUSLUGI or identifies_patient(work, key)
            status = (
                Missing.AWAITS_RECORD if is_strict and rule.name not in sampled else Missing.AWAITS_SAMPLE
            )
            for row in work.open_pairs({work.alias(kind, side, ref)[0] or 0 for ref in refs[rule.name]}):
                path = mapped_paths(rule, side)[0]
                is_unedited = value_at(row.pair.side(side).doc, path) is not None
                retain(work, row.pair, key, MissingValue(row.pair.id, path, status.value, int(is_unedited)))
                replan(work, row)
    finish(work)


def _take_suspects(tx: Transaction, side: Side, kind: str) -> tuple[dict[str, list[str]], list[str]]:
    """Remove and return the IDs by missing field, and return the sampled fields."""
    stored = msgspec.json.decode(drift.load_profile(tx, side.value, kind) or b"{}")
    if refs := stored.pop("doubts", {}):
        drift.save_profile(tx, side.value, kind, msgspec.json.encode(stored))
    return refs, stored.get("asked", [])
