"""What the state knows of an object, and whether that accounts for a difference that the audit saw.

A difference that a person has on the list already
(an open conflict, a refusal, an invalid record) is *known*.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.domain.kinds import Kind
from medmost.domain.merge import WHOLE_RECORD
from medmost.domain.record import BOTH, Doc, Side
from medmost.domain.states import PairState
from medmost.domain.wait_reasons import DOCUMENT_WAIT_REASONS, WaitReason
from medmost.store.records import conflicts, deliveries, pairs
from medmost.store.records import refs as record_refs
from medmost.store.transaction import Transaction, ask_of

OPEN_STATES = frozenset(("invalid", "foreign", "refused", "ambiguous", "quarantined", "no_consent"))
"""States of a pair that wait for a person, whatever its fields are."""

DOCUMENT = "document"
"""The record is at Gosuslugi once its document is signed and registered."""


class KnownPair(msgspec.Struct, frozen=True):
    """A pair as it stands in the state."""

    pair: int
    state: str
    refs: dict[Side, str | None]
    versions: dict[Side, int]
    conflicts: frozenset[str]
    delivering: bool  # a delivery is due or under way
    reasons: frozenset[str] = frozenset()  # why deliveries wait


Place = tuple[Side, str]
"""Side and reference of a record."""


def standings(tx: Transaction, kind: str, places: Iterable[Place]) -> dict[Place, KnownPair]:
    """The pairs that these records belong to; records that the state has not met are left out."""
    wanted = list(dict.fromkeys(places))
    owners: dict[Place, int] = {}
    for side in BOTH:
        refs = [ref for at, ref in wanted if at is side]
        for ref, (pair, _) in record_refs.find(tx, kind, side.value, refs).items():
            if pair is not None:
                owners[side, ref] = pair
    found = _by_id(tx, sorted(set(owners.values())))
    return {place: found[pair] for place, pair in owners.items() if pair in found}


def _by_id(tx: Transaction, ids: Sequence[int]) -> dict[int, KnownPair]:
    found: dict[int, KnownPair] = {}
    fields = conflicts.query_open(tx, ids)()
    owed: dict[int, set[str]] = {}
    for (pair, _), delivery in deliveries.of_pairs(tx, ids).items():
        owed.setdefault(pair, set()).add(delivery.reason)
    for start in range(0, len(ids), 500):
        part = ids[start : start + 500]
        query = (
            "SELECT id, state, g_ref, e_ref, g_version, e_version FROM pair "  # noqa: S608  # only marks
            f"WHERE id IN ({','.join('?' * len(part))})"
        )
        for id_, state, g_ref, e_ref, g_version, e_version in tx.execute(query, part):
            found[id_] = KnownPair(
                pair=id_,
                state=state,
                refs={Side.GOSUSLUGI: g_ref, Side.EMIAS: e_ref},
                versions={Side.GOSUSLUGI: g_version, Side.EMIAS: e_version},
                conflicts=frozenset(fields.get(id_, {})),
                delivering=id_ in owed,
                reasons=frozenset(owed.get(id_, ())),
            )
    return found


def bound_refs(tx: Transaction, kind: str, after: int, limit: int) -> tuple[list[tuple[str, str]], int]:
    """References (gosuslugi, emias) of the next pairs with both sides, and where to go on; 0 at the end."""
    ids = pairs.open_ids(tx, kind, after, limit)
    rows = ask_of(tx, "SELECT g_ref, e_ref FROM pair WHERE id IN (?…)", (), ids)
    return [(g, e) for g, e in rows if g and e], ids[-1] if ids else 0


def held_documents(
    tx: Transaction, cipher: Cipher, kind: str, side: Side, refs: Sequence[str]
) -> dict[str, Doc]:
    """Returns the documents of these records, by ref, as last shown; none where no body is kept."""
    rows = pairs.by_ids(tx, cipher, record_refs.pair_ids(tx, kind, side.value, refs).values())
    states = (row.pair.side(side) for row in rows.values())
    shown = ((state.ref, state.doc) for state in states)
    return {ref: doc for ref, doc in shown if ref is not None and doc is not None}


def excuse(
    kind: Kind, what: str, fields: Sequence[str], standing: KnownPair | None
) -> tuple[str | None, list[str]]:
    """The open state that accounts for a difference, or None and the fields that nothing accounts for."""
    if standing is None:
        return None, list(fields)
    if standing.state == PairState.INVALID and (what == "differing" or what.startswith("missing")):
        # it can be read now, under the very version that could not: nobody else would notice
        return None, list(fields)
    if standing.state in OPEN_STATES:
        return standing.state, []
    if kind.ours and not standing.reasons.isdisjoint((*DOCUMENT_WAIT_REASONS, WaitReason.ACCEPTED)):
        return DOCUMENT, []
    if what in ("differing", "neither_changed"):
        whole = WHOLE_RECORD in standing.conflicts or (kind.clinical and bool(standing.conflicts))
        left = [] if whole else [name for name in fields if name not in standing.conflicts]
        return (None, left) if left else ("conflict", [])
    if what.startswith("missing") and standing.conflicts:
        return "conflict", []
    return None, list(fields)


def is_former(kind: Kind, side: Side, ref: str, standing: KnownPair | None) -> bool:
    """Did another record take this one's place in its pair (a visit that EMIAS moved)?"""
    return (
        standing is not None
        and bool(kind.releases_key)
        and standing.state != PairState.CLOSED
        and standing.refs[side] not in (None, ref)
    )


def belongs_nowhere(kind: Kind, missing_at: Side) -> bool:
    """May no record be made at the side that lacks it? Then an object at the other side only is foreign."""
    return kind.source is missing_at or missing_at not in kind.creates


def lone_account(kind: Kind) -> str:
    """Returns the account of records that are level at one side only.

    Where a side asks for records, that is usual.
    """
    return "level" if kind.asks else "rejected"


def named(judged: str, versions: Mapping[Side, int | None], standing: KnownPair | None) -> str:
    """A difference by its right name: records that differ though neither has changed since they were level.

    The merge writes nothing there (rule: change-per-field), so nobody but the audit can know.
    """
    if judged != "differing" or standing is None or standing.state != PairState.LEVEL or standing.delivering:
        return judged
    known = all(versions.get(side) == standing.versions[side] for side in BOTH)
    return "neither_changed" if known else judged
