"""Bulk actions, which one user proposes and a second user reviews and executes."""

from collections.abc import Collection, Iterable
from typing import Any, Final

import msgspec
import orjson

from medmost.crypto import multi_patient
from medmost.crypto.cipher import Cipher
from medmost.crypto.multi_patient import SharedText
from medmost.store.rows import insert_returning_id
from medmost.store.transaction import Transaction, query_in

PROPOSED = "proposed"
DONE = "done"
WITHDRAWN = "withdrawn"
RELEASE_ACTION: Final = "brakes.release"
"""The action of a proposal to release a safety stop."""
FREE_TEXT_KEYS: Final = ("value", "reason")
"""The keys of `BulkProposal.how` that contain free text entered by users, which may identify a patient."""


class BulkProposal(msgspec.Struct, kw_only=True):
    """A proposed action on many records.

    Attributes:
        items: The IDs of the affected objects. Their type depends on the action.
        how: The decision and its reason, in the form that the single-record action accepts.
        sums: The number of items by kind and field.
        result: The number of items that succeeded, and the failed items with their error codes.
        words: The free text from `how` in its stored form. It becomes unreadable if one of the affected
            patients is erased.
        damage: For each item that deleted or withdrew a record when it was proposed: the actions, systems and
            kinds. None in a proposal of an earlier release.
    """

    id: int = 0
    act: str
    state: str = PROPOSED
    number: int
    proposed_by: str
    proposed_at: float
    decided_by: str | None = None
    decided_at: float | None = None
    items: list[Any]
    how: dict[str, Any]
    sums: dict[str, int]
    result: dict[str, Any] | None = None
    words: SharedText | None = None
    damage: dict[str, list[Any]] | None = None


_COLUMNS = "id, act, state, number, proposed_by, proposed_at, decided_by, decided_at, body"


def propose(tx: Transaction, cipher: Cipher, proposal: BulkProposal) -> int:
    _encrypt_free_text(tx, cipher, proposal)
    return insert_returning_id(
        tx,
        "bulk",
        act=proposal.act,
        state=proposal.state,
        number=proposal.number,
        proposed_by=proposal.proposed_by,
        proposed_at=proposal.proposed_at,
        body=_encrypt_body(cipher, proposal),
    )


def decide(tx: Transaction, cipher: Cipher, proposal: BulkProposal) -> bool:
    """Store the decision on a proposal and its result. Return False if it has already been decided."""
    updated = tx.execute(
        "UPDATE bulk SET state = ?, decided_by = ?, decided_at = ?, "
        "body = ? WHERE id = ? AND state = 'proposed'",
        (
            proposal.state,
            proposal.decided_by,
            proposal.decided_at,
            _encrypt_body(cipher, proposal),
            proposal.id,
        ),
    )
    return updated.rowcount == 1


def update_body(tx: Transaction, cipher: Cipher, proposal: BulkProposal) -> None:
    """Update the stored body of a proposal, for example when its result becomes available."""
    tx.execute("UPDATE bulk SET body = ? WHERE id = ?", (_encrypt_body(cipher, proposal), proposal.id))


def by_id(tx: Transaction, cipher: Cipher, id_: int) -> BulkProposal | None:
    row = tx.execute(f"SELECT {_COLUMNS} FROM bulk WHERE id = ?", (id_,)).fetchone()
    return _from_row(cipher, row) if row else None


def newest(tx: Transaction, cipher: Cipher, limit: int = 50) -> list[BulkProposal]:
    """Return the most recent proposals, newest first."""
    query = f"SELECT {_COLUMNS} FROM bulk ORDER BY id DESC LIMIT ?"
    return [_from_row(cipher, row) for row in tx.execute(query, (limit,)).fetchall()]


def pending(tx: Transaction, cipher: Cipher, action: str) -> list[BulkProposal]:
    """Return the proposals of one action that await approval, oldest first."""
    query = f"SELECT {_COLUMNS} FROM bulk WHERE state = 'proposed' AND act = ? ORDER BY id"
    return [_from_row(cipher, row) for row in tx.execute(query, (action,)).fetchall()]


def find_same(tx: Transaction, cipher: Cipher, proposal: BulkProposal) -> BulkProposal | None:
    """Return a pending proposal of the same action on the same items, regardless of its reason and time."""

    def essence(of: BulkProposal) -> tuple[object, ...]:
        return of.items, {name: value for name, value in of.how.items() if name not in ("reason", "as_of")}

    return next(
        (other for other in pending(tx, cipher, proposal.act) if essence(other) == essence(proposal)), None
    )


def withdraw_releases(tx: Transaction, cipher: Cipher, stops: Collection[int], by: str, at: float) -> None:
    """Withdraw the proposals to release safety stops that have ended."""
    for proposal in pending(tx, cipher, RELEASE_ACTION) if stops else ():
        if not set(stops).isdisjoint(proposal.how["ids"]):
            decide(
                tx, cipher, msgspec.structs.replace(proposal, state=WITHDRAWN, decided_by=by, decided_at=at)
            )


def waiting(tx: Transaction) -> list[tuple[str, float]]:
    """Return the author and the creation time of each proposal that awaits approval."""
    return tx.execute(
        "SELECT proposed_by, proposed_at FROM bulk WHERE state = 'proposed' ORDER BY id"
    ).fetchall()


def migrate_free_text(tx: Transaction, cipher: Cipher) -> None:
    """Encrypt the free text of proposals that were created before per-patient keys existed."""
    for row in tx.execute(f"SELECT {_COLUMNS} FROM bulk ORDER BY id").fetchall():
        proposal = _from_row(cipher, row)
        if proposal.words is None or (
            proposal.how.keys() & set(FREE_TEXT_KEYS) and not proposal.words.key_paths
        ):
            _encrypt_free_text(tx, cipher, proposal)
            update_body(tx, cipher, proposal)


def delete_free_text(tx: Transaction, cipher: Cipher, patients: Collection[bytes]) -> None:
    """Delete the free text from every proposal that affects one of the patients."""
    query = f"SELECT {_COLUMNS} FROM bulk WHERE id > ? ORDER BY id LIMIT 1"  # a proposal can be large
    after = 0
    while patients and (row := tx.execute(query, (after,)).fetchone()):
        proposal = _from_row(cipher, row)
        after = proposal.id
        if not set(patients).isdisjoint(_affected_patients(tx, proposal)):
            proposal.words = multi_patient.encrypt(cipher, (), {})
            update_body(tx, cipher, proposal)


def _encrypt_free_text(tx: Transaction, cipher: Cipher, proposal: BulkProposal) -> None:
    free_text: dict[str, Any] = {name: proposal.how[name] for name in FREE_TEXT_KEYS if name in proposal.how}
    proposal.words = multi_patient.encrypt(
        cipher, _affected_patients(tx, proposal) if free_text else (), free_text
    )


def _affected_patients(tx: Transaction, proposal: BulkProposal) -> Iterable[bytes]:
    """Return the blind indexes of the patients that the proposal affects."""
    table = "conflict" if proposal.act.startswith("conflicts.") else "pair"
    # A delivery ID starts with the pair ID.
    ids = sorted({int(str(id_).partition(".")[0]) for id_ in proposal.items})
    query = f"SELECT DISTINCT patient_index FROM {table} WHERE patient_index IS NOT NULL AND id IN (?…)"
    return (row[0] for row in query_in(tx, query, (), ids))


def _encrypt_body(cipher: Cipher, proposal: BulkProposal) -> bytes:
    how = {name: value for name, value in proposal.how.items() if name not in FREE_TEXT_KEYS}
    return cipher.encrypt(
        "bulk",
        proposal.act,
        None,
        msgspec.json.encode(
            [proposal.items, how, proposal.sums, proposal.result, proposal.words, proposal.damage]
        ),
    )


def _from_row(cipher: Cipher, row: tuple[Any, ...]) -> BulkProposal:
    items, how, sums, result, *rest = orjson.loads(cipher.decrypt("bulk", row[1], None, row[8]))
    words = SharedText(*rest[0]) if rest and rest[0] else None
    if words is not None:
        how |= multi_patient.decrypt(cipher, words)
    id_, act, state, number, proposed_by, proposed_at, decided_by, decided_at = row[:8]
    return BulkProposal(
        id=id_,
        act=act,
        state=state,
        number=number,
        proposed_by=proposed_by,
        proposed_at=proposed_at,
        decided_by=decided_by,
        decided_at=decided_at,
        items=items,
        how=how,
        sums=sums,
        result=result,
        words=words,
        damage=rest[1] if len(rest) > 1 else None,
    )
