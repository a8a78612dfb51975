"""Safety stops (brakes), which block writes until an operator has reviewed them.

A stop applies to one kind or to all kinds. At most one stop is active for each combination of code, system
and kind.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from medmost.store.rows import defer_rows
from medmost.store.transaction import Deferred, Transaction

ALL = ""
"""As a kind, this means all kinds. As a system, it means that the stop concerns both systems or neither."""


class BrakeRow(msgspec.Struct, frozen=True, kw_only=True):
    """A safety stop.

    Attributes:
        code: The reason for the stop, a key of `i18n.brakes.REASONS`.
        detail: Numbers and codes only. It never contains field values.
    """

    id: int
    code: str
    system: str
    kind: str
    detail: str
    opened_at: float
    released_at: float | None = None
    released_by: str | None = None
    open_kinds: str = ""  # if the stop applies to all kinds: the kinds that an operator has exempted

    def holds(self, kind: str) -> bool:
        """Return whether this stop blocks writes of `kind`."""
        return self.kind == kind or (self.kind == ALL and kind not in self.open_kinds.split())


def hold(
    tx: Transaction, code: str, *, system: str = "", kind: str = ALL, detail: str = "", at: float
) -> bool:
    """Activate a safety stop, which blocks writes of `kind` once the transaction commits.

    Return False if the same stop is already active.
    """
    result = tx.execute(
        "INSERT INTO brake (code, system, kind, detail, opened_at) SELECT ?,?,?,?,? WHERE NOT EXISTS "
        "(SELECT 1 FROM brake WHERE released_at IS NULL AND code = ? AND system = ? AND kind = ?)",
        (code, system, kind, detail, at, code, system, kind),
    )
    return result.rowcount == 1


def defer_active(tx: Transaction) -> Deferred[list[BrakeRow]]:
    return defer_rows(tx, BrakeRow, "brake", "WHERE released_at IS NULL ORDER BY id")


def active(tx: Transaction) -> list[BrakeRow]:
    return defer_active(tx)()


def by_ids(tx: Transaction, ids: Iterable[int]) -> list[BrakeRow]:
    wanted_ids = set(ids)
    return [brake for brake in active(tx) if brake.id in wanted_ids]


def release(tx: Transaction, brakes: Iterable[BrakeRow], by: str, at: float) -> None:
    tx.executemany(
        "UPDATE brake SET released_at = ?, released_by = ? WHERE id = ? AND released_at IS NULL",
        [(at, by, brake.id) for brake in brakes],
    )


def exempt_kind(tx: Transaction, brake: BrakeRow, kind: str) -> None:
    """Exempt `kind` from a stop that applies to all kinds."""
    kinds = " ".join(sorted({*brake.open_kinds.split(), kind}))
    tx.execute("UPDATE brake SET open_kinds = ? WHERE id = ?", (kinds, brake.id))
