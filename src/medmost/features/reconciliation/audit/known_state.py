"""Lookup of stored pairs, to determine whether their state explains a difference that the audit found.

A difference is *known* if it is already waiting for an operator, for example as an open conflict, a rejected
write or an invalid record.
"""

from collections.abc import Iterable, Mapping, Sequence

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.domain.kinds import Ending, Kind
from medmost.domain.merge import WHOLE_RECORD
from medmost.domain.reasons import Reason
from medmost.domain.record import BOTH, Doc, Side
from medmost.domain.requests.progress import REQUEST
from medmost.domain.states import Loss, PairState, Presence
from medmost.domain.visibility import is_on_display
from medmost.domain.wait_reasons import (
    BOOKED_SLOT_WAIT_REASONS,
    CONSENT_WAIT_REASONS,
    DOCUMENT_WAIT_REASONS,
    WaitReason,
)
from medmost.features.reconciliation.audit.schemas import MISSING_AT, UNSENT
from medmost.store.records import conflicts, pair_queries, pairs
from medmost.store.records import refs as record_refs
from medmost.store.records.indexes import causes, gaps, reviews
from medmost.store.records.outbox import deliveries
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.pairs.consents.stored_values import has_values
from medmost.sync.pairs.context import Context

OPEN_STATES = frozenset(
    ("invalid", "foreign", "refused", "ambiguous", "quarantined", "no_consent", "withheld")
)
"""The pair states that explain a difference in any field, because the pair is waiting for a user."""

DOCUMENT = "document"
"""The explanation for a record that reaches Gosuslugi only after its document is signed and registered."""
SECOND_ENTRY = "second_entry"
"""The explanation for a booked slot that stays free until staff enter its visit in Gosuslugi."""


class KnownPair(msgspec.Struct, frozen=True):
    """The stored state of a pair."""

    pair: int
    state: str
    refs: dict[Side, str | None]
    versions: dict[Side, int]
    conflicts: frozenset[str]
    delivering: bool  # the pair has a pending delivery
    reasons: frozenset[str] = frozenset()  # the wait reasons of its deliveries
    gaps: frozenset[str] = frozenset()  # the fields whose values are omitted
    has_deletion: bool = False  # one of the two records was deleted
    cause: str = ""  # why the pair needs an operator
    detail: str = ""  # of the cause

    @property
    def awaits_repair(self) -> bool:
        """Whether the pair's task asks for a repair, which sends the change that the clinic has lost."""
        return self.cause == Reason.WRITE_NOT_SHOWN or (self.cause, self.detail) == (
            Reason.WENT_BACK,
            Loss.CHANGE,
        )

    def is_newer_than(self, versions: Mapping[Side, int | None]) -> bool:
        """Return whether the stored version of the clinic's record is later than one that was read."""
        version = versions.get(Side.EMIAS)
        return version is not None and version < self.versions[Side.EMIAS]


RecordLocation = tuple[Side, str]
"""The location of a record: its side and reference."""


def find_known_pairs(
    tx: Transaction, kind: str, locations: Iterable[RecordLocation]
) -> dict[RecordLocation, KnownPair]:
    """Return the pair of each record, keyed by location. Records that belong to no pair are omitted."""
    unique = list(dict.fromkeys(locations))
    owners: dict[RecordLocation, int] = {}
    for side in BOTH:
        refs = [ref for ref_side, ref in unique if ref_side is side]
        for ref, (pair, _) in record_refs.find(tx, kind, side.value, refs).items():
            if pair is not None:
                owners[side, ref] = pair
    known_pairs = _load_pairs(tx, sorted(set(owners.values())))
    return {location: known_pairs[pair] for location, pair in owners.items() if pair in known_pairs}


def forwarded_requests(
    tx: Transaction, context: Context, kind: str, locations: Iterable[RecordLocation]
) -> set[RecordLocation]:
    """Return the requests among these records that are synchronized without a link."""
    if kind != REQUEST or not context.request_basis:
        return set()
    known = find_known_pairs(tx, kind, locations)
    ids = {pair.pair for pair in known.values() if pair.state != PairState.NO_CONSENT}
    rows = context.load_pairs(tx, sorted(ids))
    forwarded = {id_ for id_, row in rows.items() if row.pair.requested and has_values(row.pair)}
    return {location for location, pair in known.items() if pair.pair in forwarded}


def _load_pairs(tx: Transaction, ids: Sequence[int]) -> dict[int, KnownPair]:
    known_pairs: dict[int, KnownPair] = {}
    open_conflicts = conflicts.query_open(tx, ids)()
    listed = causes.of_pairs(tx, ids)
    in_review = reviews.with_copies(tx, ids)  # such a copy lacks the doubted sentences
    gap_fields = gaps.fields_of(tx, ids)
    wait_reasons: dict[int, set[str]] = {}
    for (pair, _), delivery in deliveries.of_pairs(tx, ids).items():
        wait_reasons.setdefault(pair, set()).add(delivery.reason)
    for id_, state, g_ref, e_ref, g_version, e_version, *presences in pair_queries.versions(tx, ids):
        known_pairs[id_] = KnownPair(
            pair=id_,
            state=PairState.WITHHELD if id_ in in_review and state == PairState.IN_SYNC else state,
            refs={Side.GOSUSLUGI: g_ref, Side.EMIAS: e_ref},
            versions={Side.GOSUSLUGI: g_version, Side.EMIAS: e_version},
            conflicts=frozenset(open_conflicts.get(id_, {})),
            gaps=frozenset(gap_fields.get(id_, ())),
            has_deletion=Presence.GONE in presences,
            cause=listed[id_].cause if id_ in listed else "",
            detail=listed[id_].detail if id_ in listed else "",
            delivering=id_ in wait_reasons,
            reasons=frozenset(wait_reasons.get(id_, ())),
        )
    return known_pairs


def under_previous_numbers(
    tx: Transaction, kind: str, versions: Mapping[RecordLocation, int | None]
) -> set[RecordLocation]:
    """Return the records that have a previous number of an open policy (rule: former-numbers-count).

    A record that is not stored at the listed version may have another number, so it is not returned.
    """
    unchanged = {
        location: known_pair.pair
        for location, known_pair in find_known_pairs(tx, kind, versions).items()
        if known_pair.refs[location[0]] == location[1]
        and known_pair.versions[location[0]] == versions[location]
    }
    numbers = pair_queries.patient_indexes(tx, sorted(set(unchanged.values())))
    previous = patients.renumbered(tx, numbers.values())
    return {location for location, pair in unchanged.items() if numbers.get(pair) in previous}


def withdrawn_documents(tx: Transaction, context: Context, refs: Iterable[str]) -> set[str]:
    """Return the documents that REMD's operator has withdrawn, which medmost's own list still contains.

    A document's reference is the ID of its pair.
    """
    rows = context.load_pairs(tx, sorted({int(ref) for ref in refs if ref.isdecimal()}))
    return {str(id_) for id_, row in rows.items() if not is_on_display(row.pair)}


def paired_refs(tx: Transaction, kind: str, after: int, limit: int) -> tuple[list[tuple[str, str]], int]:
    """Return a page of paired (Gosuslugi, EMIAS) references, and the next cursor (0 at the end)."""
    ids = pairs.open_ids(tx, kind, after, limit)
    return pair_queries.paired_refs(tx, ids), ids[-1] if ids else 0


def stored_documents(
    tx: Transaction, cipher: Cipher, kind: str, side: Side, refs: Sequence[str]
) -> dict[str, Doc]:
    """Return the stored documents of these records by reference. Records without one are omitted."""
    rows = pairs.by_ids(tx, cipher, record_refs.pair_ids(tx, kind, side.value, refs).values())
    states = (row.pair.side(side) for row in rows.values())
    documents = ((state.ref, state.doc) for state in states)
    return {ref: doc for ref, doc in documents if ref is not None and doc is not None}


def explain_difference(
    kind: Kind, what: str, fields: Sequence[str], known_pair: KnownPair | None, *, has_gone_back: bool = False
) -> tuple[str | None, list[str]]:
    """Return the open state that explains a difference, and the fields that remain unexplained.

    The state is None unless it explains the entire difference. `has_gone_back` specifies whether the clinic
    has an earlier version than the stored one, which may lack the stored restriction.
    """
    if known_pair is None:
        return None, list(fields)
    if known_pair.state == PairState.INVALID and (what == "differing" or what.startswith("missing")):
        # The record is now valid although its version is unchanged, which only an audit can detect.
        return None, list(fields)
    if known_pair.awaits_repair or (has_gone_back and known_pair.state == PairState.WITHHELD):
        return None, list(fields)
    # After a restore, a write to the lost copy fails. Only a repair creates the copy again.
    is_lost = known_pair.state == PairState.REFUSED and _has_lost_copy(kind, what, known_pair)
    if known_pair.state in OPEN_STATES and not is_lost:
        return open_state(kind, known_pair), []
    if waiting_for := _awaited_step(kind, known_pair):
        return waiting_for, []
    if what in ("differing", "neither_changed", "orphan") and fields and known_pair.gaps.issuperset(fields):
        return "gap", []
    if what in ("differing", "neither_changed"):
        covers_record = WHOLE_RECORD in known_pair.conflicts or (kind.clinical and bool(known_pair.conflicts))
        unexplained = [] if covers_record else [name for name in fields if name not in known_pair.conflicts]
        return (None, unexplained) if unexplained else ("conflict", [])
    if what.startswith("missing") and known_pair.conflicts:
        return "conflict", []
    return None, list(fields)


def _has_lost_copy(kind: Kind, what: str, known_pair: KnownPair) -> bool:
    """Return whether Gosuslugi lacks a copy that the pair has, and has reported no deletion."""
    has_copy = known_pair.refs[Side.GOSUSLUGI] is not None and not known_pair.has_deletion
    return what == MISSING_AT[Side.GOSUSLUGI] and kind.is_remote(Side.GOSUSLUGI) and has_copy


def open_state(kind: Kind, known_pair: KnownPair) -> str:
    """Return a pair's state, or `UNSENT` if it has no task because its channel never sends it."""
    has_no_task = known_pair.state in causes.STATES and not known_pair.cause
    return UNSENT if kind.has_unsent_records and has_no_task else known_pair.state


def is_unsent(kind: Kind, known_pair: KnownPair | None) -> bool:
    """Return whether a record has no copy and its channel never creates one."""
    return kind.has_unsent_records and not (known_pair and known_pair.refs[Side.GOSUSLUGI])


def duplicate_owner(owners: Sequence[KnownPair]) -> KnownPair | None:
    """Return a pair that explains records with the same key, or None.

    They are listed for review, unless their clinic is not connected.
    """
    if len(owners) > 1 and all(owner.state == PairState.WITHHELD for owner in owners):
        return owners[0]
    held = [owner for owner in owners if owner.state == PairState.AMBIGUOUS]
    return max(held, key=lambda owner: bool(owner.cause), default=None)


def _awaited_step(kind: Kind, known_pair: KnownPair) -> str | None:
    if not known_pair.reasons.isdisjoint(BOOKED_SLOT_WAIT_REASONS):
        return SECOND_ENTRY
    if not known_pair.reasons.isdisjoint(CONSENT_WAIT_REASONS):
        return PairState.NO_CONSENT.value
    return DOCUMENT if awaits_document(kind, known_pair) else None


def awaits_document(kind: Kind, known_pair: KnownPair) -> bool:
    """Return whether a pair's delivery waits for its document to be signed or registered."""
    reasons = (*DOCUMENT_WAIT_REASONS, WaitReason.ACCEPTED)
    return bool(kind.sole_writer_sides) and not known_pair.reasons.isdisjoint(reasons)


def is_replaced(
    kind: Kind, side: Side, ref: str, known_pair: KnownPair | None, *, is_released: bool = True
) -> bool:
    """Return whether a visit needs no counterpart, because it was replaced or has ended in both systems.

    EMIAS replaces a record when it moves a visit. A visit ends in one system if it is deleted there.
    A replaced record in Gosuslugi was deleted, so it exists again only after a restore and is a finding.
    So is the copy of a deleted visit, unless it is canceled.
    """
    if known_pair is not None and kind.ending is Ending.VERSION:  # a deleted result has a canceling version
        return side is Side.GOSUSLUGI and known_pair.has_deletion and known_pair.state == PairState.IN_SYNC
    if known_pair is None or not kind.releases_key:
        return False
    is_deleted_record = known_pair.has_deletion and known_pair.refs[side] == ref
    is_portal_visit = kind.is_appointment and side is Side.GOSUSLUGI
    if is_deleted_record and is_portal_visit:
        return is_released and known_pair.state in (PairState.IN_SYNC, PairState.CLOSED)
    if is_deleted_record and known_pair.state == PairState.IN_SYNC:
        return True
    is_merged = known_pair.state == PairState.CLOSED and not any(known_pair.refs.values())
    if is_merged and kind.is_appointment and side is Side.EMIAS and not known_pair.has_deletion:
        return is_released  # the visit was moved to the time of a booking, and has joined that pair
    return (is_released or not kind.is_appointment) and is_previous_id(side, ref, known_pair)


def is_previous_id(side: Side, ref: str | None, known_pair: KnownPair) -> bool:
    return (
        side is Side.EMIAS
        and ref is not None
        and known_pair.state != PairState.CLOSED
        and known_pair.refs[side] != ref
    )


def cannot_be_created(kind: Kind, missing_at: Side) -> bool:
    """Return whether records cannot be created at `missing_at`, which makes an unmatched record foreign."""
    return kind.source is missing_at or missing_at not in kind.creates


def one_sided_category(kind: Kind, side: Side) -> str:
    """Return the report category for records that are valid although only `side` has them.

    This is normal if a side requests records on demand, so such records count as in sync. So does the
    inactive copy of a removed organization. A record that is never sent is not compared.
    """
    if kind.has_unsent_records and side is Side.EMIAS:
        return UNSENT
    return "level" if kind.on_demand_sides or kind.name == "organization" else "rejected"


def refine_finding_type(what: str, versions: Mapping[Side, int | None], known_pair: KnownPair | None) -> str:
    """Return `neither_changed` if the records differ but are unchanged since they were in sync, else `what`.

    The merge writes nothing in that case (rule: change-per-field), so only an audit can detect it.
    """
    if (
        what != "differing"
        or known_pair is None
        or known_pair.state != PairState.IN_SYNC
        or known_pair.delivering
    ):
        return what
    unchanged = all(versions.get(side) == known_pair.versions[side] for side in BOTH)
    return "neither_changed" if unchanged else what
