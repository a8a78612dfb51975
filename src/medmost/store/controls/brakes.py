"""Holds: a kind, a system or everything waits for a person to look.

One standing row per code, system and kind.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from medmost.store.rows import ask_rows
from medmost.store.transaction import Asked, Transaction

EVERYTHING = ""
"""In place of a kind: all of them; in place of a system: it is about both, or about neither."""


class Brake(msgspec.Struct, frozen=True, kw_only=True):
    """`code`: one of `domain.brake_texts.REASONS`; `detail`: numbers and codes, no record's value."""

    id: int
    code: str
    system: str
    kind: str
    detail: str
    opened_at: float
    released_at: float | None = None
    released_by: str | None = None
    open_kinds: str = ""  # of a stop of all kinds: those that a person lets go on

    def holds(self, kind: str) -> bool:
        """Tells whether nothing of this kind is sent."""
        return self.kind == kind or (self.kind == EVERYTHING and kind not in self.open_kinds.split())


def hold(
    tx: Transaction, code: str, *, system: str = "", kind: str = EVERYTHING, detail: str = "", at: float
) -> bool:
    """From this commit on nothing of `kind` is sent. False where the same hold stands already."""
    row = tx.execute(
        "INSERT INTO brake (code, system, kind, detail, opened_at) SELECT ?,?,?,?,? WHERE NOT EXISTS "
        "(SELECT 1 FROM brake WHERE released_at IS NULL AND code = ? AND system = ? AND kind = ?)",
        (code, system, kind, detail, at, code, system, kind),
    )
    return row.rowcount == 1


def ask_standing(tx: Transaction) -> Asked[list[Brake]]:
    return ask_rows(tx, Brake, "brake", "WHERE released_at IS NULL ORDER BY id")


def standing(tx: Transaction) -> list[Brake]:
    return ask_standing(tx)()


def by_ids(tx: Transaction, ids: Iterable[int]) -> list[Brake]:
    wanted = set(ids)
    return [one for one in standing(tx) if one.id in wanted]


def release(tx: Transaction, brakes: Iterable[Brake], by: str, at: float) -> None:
    tx.executemany(
        "UPDATE brake SET released_at = ?, released_by = ? WHERE id = ? AND released_at IS NULL",
        [(at, by, one.id) for one in brakes],
    )


def open_kind(tx: Transaction, brake: Brake, kind: str) -> None:
    """Lets one kind go on while a stop of all kinds holds the others."""
    kinds = " ".join(sorted({*brake.open_kinds.split(), kind}))
    tx.execute("UPDATE brake SET open_kinds = ? WHERE id = ?", (kinds, brake.id))
