"""Operations that check a held pair again, or accept its identity.

A check only reads the records again, and the pair stays held if the problem still exists. An acceptance also
decides whose record it is. Either ends only the pair's most urgent reason.
"""

from __future__ import annotations

from collections import Counter

from msgspec import structs

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.kinds import POLICY
from medmost.domain.pairing import confirm_delete
from medmost.domain.record import BOTH, Pair, Side
from medmost.domain.states import Hold, PairState, Presence
from medmost.features.assignments import store as assignments
from medmost.features.assignments.service import check_not_assigned_to_other
from medmost.features.common.service import (
    deliver,
)
from medmost.features.pairs import suspended
from medmost.features.pairs.identity import describe_identity
from medmost.features.pairs.schemas import (
    IdentityReview,
    Released,
    ReleasedPair,
    ReleasePair,
    ShowIdentity,
)
from medmost.features.pairs.service import resolve_pairs
from medmost.store.channels import citizen_reports
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import commit
from medmost.sync.identity import decisions
from medmost.sync.inbound.ingest import ingest_record
from medmost.sync.matching.link_extension import match_changed_policies
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.review_reasons import review_reason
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
            _end_reason(work, row, request, records)
        for record in records:
            ingest_record(work, record)
        for row in held:
            replan(work, row)
        assignments.end(tx, [row.pair.id for row in held])
        commit(work, actor=request.actor)
        match_changed_policies(work)
        updated = pairs.by_ids(tx, app.context.cipher, [row.pair.id for row in held])
        return [ReleasedPair(row.pair.id, row.state) for row in updated.values()]

    released = await app.database.write(release)
    await deliver(app)
    return Released(released)


async def show_identity(app: App, request: ShowIdentity) -> IdentityReview:
    """Read a held pair again, and return the people between whom an operator must decide."""
    kind, ids = await resolve_pairs(app, ReleasePair(pair=request.pair))
    records = await _fetch_held_records(app, kind.name, ids, accept=False)

    def read(tx: Transaction) -> IdentityReview:
        return describe_identity(
            WorkingSet(tx, app.context), app.context.load_pairs(tx, ids)[request.pair], records
        )

    return await app.database.read(read)


def _end_reason(
    work: UnitOfWork, row: PairRow, request: ReleasePair, records: list[MappedObservation]
) -> None:
    pair, reason = row.pair, review_reason(row.pair)
    if request.withdrawn:
        _confirm_withdrawal(work, pair)
        return
    pair.rejection = pair.retraction = None
    if pair.disputed:  # only a decision on the citizen's report ends this block
        reports = citizen_reports.of_pair(work.tx, work.context.cipher, pair.id)
        pair.disputed = any(report.blocks_record for report in reports)
    if reason in (Hold.SURPLUS, Hold.DUPLICATE) or (reason == Hold.ORPHANED and not request.check_only):
        pair.holds.discard(Hold(reason))
    elif reason == Hold.QUARANTINED and (not request.check_only or _was_read_again(pair, records)):
        pair.holds.discard(Hold.QUARANTINED)  # ingesting the records restores it if they are not accepted
        pair.gosuslugi.unstored_version = pair.emias.unstored_version = -1
    elif reason in (Hold.IDENTITY, "misplaced") and not request.check_only:
        pair.holds.discard(Hold.IDENTITY)
        if request.same_person:
            decisions.merge_card_holders(work, row)
        elif pair.kind != POLICY:
            decisions.assign_to_recipient(work, row)
        work.add_journal_note("reason", "same_person" if request.same_person else "identity")


def _confirm_withdrawal(work: UnitOfWork, pair: Pair) -> None:
    """Record that a copy which medmost could not retract has been withdrawn by other means."""
    if pair.retraction != "failed":
        raise Fatal("MM-CLI-NOTHELD", _("this record has no copy that awaits withdrawal"))
    pair.retraction = "confirmed"
    if pair.emias.presence == Presence.GONE:
        confirm_delete(pair, Side.GOSUSLUGI, pair.gosuslugi.version)
    work.add_journal_note("reason", "withdrawn")


def _was_read_again(pair: Pair, records: list[MappedObservation]) -> bool:
    """Return whether every record was returned, in the version that caused the quarantine or a later one."""
    versions = {(item.observation.side, item.observation.ref): item.observation.version for item in records}
    return all(
        versions.get((side, ref), -1) >= max(pair.side(side).version, pair.side(side).unstored_version, 0)
        for side, ref in _refs(pair)
    )


def _refs(pair: Pair) -> list[tuple[Side, str]]:
    return [
        (side, state.ref)
        for side in BOTH
        if (state := pair.side(side)).ref and state.presence != Presence.GONE
    ]


async def _fetch_held_records(
    app: App, kind: str, ids: list[int], *, accept: bool
) -> list[MappedObservation]:
    """Fetch the records of held pairs from both systems.

    `accept` confirms the new contents of a quarantined record, including a corrected patient.
    """
    rows = await app.database.read(lambda tx: pairs.by_ids(tx, app.context.cipher, ids))
    records = []
    for row in filter(_needs_review, rows.values()):
        confirmed = accept and review_reason(row.pair) == Hold.QUARANTINED
        for side, ref in _refs(row.pair) if row.pair.hold in (None, Hold.QUARANTINED, Hold.IDENTITY) else ():
            with request_purpose("interactive"):  # a user is waiting for the result
                record = await app.systems[side].read(kind, ref)
            if record is not None and record.ref == ref:
                records.append(
                    structs.replace(app.context.map_observation(record), identity_confirmed=confirmed)
                )
    return records


def _needs_review(row: PairRow) -> bool:
    return bool(
        review_reason(row.pair) not in (None, Hold.REASSIGNED)
        or row.pair.rejection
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
        raise Fatal(
            "MM-CLI-TWINS",
            _(
                "duplicate records still exist ({systems}): delete the extra record in that system first"
            ).format(systems=systems),
        )
