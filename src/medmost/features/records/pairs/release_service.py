"""Operations that check a held pair again, or accept its identity.

A check only reads the records again, and the pair stays held if the problem still exists. An acceptance also
decides whose record it is. Either ends only the pair's most urgent reason.
"""

from collections import Counter

from msgspec import structs

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.reasons import HOLDS, Reason, reasons_of, review_reason
from medmost.domain.record import BOTH
from medmost.domain.states import PairState, Presence, View
from medmost.features.common.service import (
    deliver,
)
from medmost.features.records.assignments import store as assignments
from medmost.features.records.assignments.service import check_not_assigned_to_other
from medmost.features.records.pairs import suspended
from medmost.features.records.pairs.identity import describe_identity
from medmost.features.records.pairs.schemas import (
    IdentityReview,
    Released,
    ReleasedPair,
    ReleasePair,
    ShowIdentity,
)
from medmost.features.records.pairs.service import resolve_pairs
from medmost.operations.viewer import disclose
from medmost.store.controls import task_items
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.identity import releases
from medmost.sync.inbound.single_record import ingest_record
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.systems.http.limits import request_purpose
from medmost.translation import gettext as _


async def release_pair(app: App, request: ReleasePair) -> Released:
    """Release the held pairs with a given key, or one pair by ID, and retry their deliveries.

    Raises:
        Fatal: If no pair with this key is held, if a system still has duplicate records for it, or if the
            identity is no longer the one that the user has seen.
    """
    kind, ids = await resolve_pairs(app, request)
    records = await _fetch_held_records(
        app, kind.name, [] if request.withdrawn else ids, accept=not request.check_only
    )

    def release(tx: Transaction) -> list[ReleasedPair]:
        work = UnitOfWork(tx, app.context, "pair.release", app.context.new_correlation_id())
        work.load(ids)
        rows = [work.rows[id_] for id_ in sorted(work.rows)]
        held = [row for row in rows if _needs_review(row)]
        if not held and suspended.withheld_ids(tx, app, [kind.name]).intersection(ids):
            raise Fatal(
                "MM-CLI-NOTHELD",
                _("the record is held until the patient's link is reviewed: confirm or revoke the link"),
            )
        if not held:
            raise Fatal("MM-CLI-NOTHELD", _("no pair with this key is held"))
        for row in held:
            check_not_assigned_to_other(tx, app, row.pair.id, request)
            if request.seen is not None and request.seen != describe_identity(work, row, records).seen:
                raise Fatal(
                    "MM-CLI-NOTHELD", _("the record has changed: compare the patient's details again")
                )
        _reject_duplicates(rows)
        work.preload(kind.name, records)
        for row in held:
            if request.withdrawn:
                releases.confirm_withdrawal(work, row.pair)
            else:
                releases.end_first_reason(
                    work, row, records, accept=not request.check_only, same_person=request.same_person
                )
        for record in records:
            ingest_record(work, record)
        for row in held:
            replan(work, row)
        assignments.end(tx, [row.pair.id for row in held])
        if not request.check_only:
            task_items.end_waits(tx, [row.pair.id for row in held])
        is_decision = not (request.check_only or request.withdrawn)
        finish(work, actor=request.actor, **({"accepted": True} if is_decision else {}))
        updated = pairs.by_ids(tx, app.context.cipher, [row.pair.id for row in held])
        return [ReleasedPair(row.pair.id, row.state) for row in updated.values()]

    released = await app.database.write(release)
    await deliver(app)
    return Released(released)


async def show_identity(app: App, request: ShowIdentity) -> IdentityReview:
    """Read a held pair again, and return the people between whom an operator must decide."""
    kind, ids = await resolve_pairs(app, ReleasePair(pair=request.pair))
    records = await _fetch_held_records(app, kind.name, ids, accept=False)
    disclose(View.RECORD, request.pair)

    def read(tx: Transaction) -> IdentityReview:
        return describe_identity(
            WorkingSet(tx, app.context), app.context.load_pairs(tx, ids)[request.pair], records
        )

    return await app.database.read(read)


async def _fetch_held_records(
    app: App, kind: str, ids: list[int], *, accept: bool
) -> list[MappedObservation]:
    """Fetch the records of held pairs from both systems.

    `accept` confirms the new contents of a quarantined record, including a corrected patient.
    """
    rows = await app.database.read(lambda tx: pairs.by_ids(tx, app.context.cipher, ids))
    records = []
    for row in filter(_needs_review, rows.values()):
        confirmed = accept and review_reason(row.pair) is Reason.QUARANTINED
        holds = reasons_of(row.pair) & HOLDS
        if holds and holds.isdisjoint({Reason.QUARANTINED, Reason.IDENTITY}):
            continue  # a new read cannot end the other holds
        for side, ref in releases.existing_refs(row.pair):
            with request_purpose("interactive"):  # a user is waiting for the result
                record = await app.systems[side].read(kind, ref)
            if record is not None and record.ref == ref:
                records.append(
                    structs.replace(app.context.map_observation(record), identity_confirmed=confirmed)
                )
    return records


def _needs_review(row: PairRow) -> bool:
    return bool(
        review_reason(row.pair) not in (None, Reason.REASSIGNED)
        or Reason.REJECTED in reasons_of(row.pair)
        or row.state == PairState.INVALID
    )


def _reject_duplicates(rows: list[PairRow]) -> None:
    """Raise `Fatal` if a system has duplicate records.

    medmost cannot determine which record is correct, so the extra one must be deleted first.
    """
    counts = Counter(side for row in rows for side in BOTH if row.pair.side(side).presence == Presence.HERE)
    duplicated_sides = [side.value for side, count in counts.items() if count > 1]
    if duplicated_sides:
        systems = ", ".join(duplicated_sides)
        if rows[0].pair.is_policy:
            message = _(
                "several cards still have this policy number ({systems}): give a newborn or another person "
                "their own number, or merge the cards of one person"
            )
            raise Fatal("MM-CLI-TWINS", message.format(systems=systems))
        raise Fatal(
            "MM-CLI-TWINS",
            _(t"duplicate records still exist ({systems}): delete the extra record in that system first"),
        )
