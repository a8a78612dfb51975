"""What lists of records can be narrowed by, whatever table they are made of."""

from __future__ import annotations

from typing import Any

import msgspec


class Narrowing(msgspec.Struct, frozen=True, kw_only=True):
    """`clinic`: the OID of one organization.

    `assigned_to`: whoever has the records in hand; empty: those that nobody has.
    `older`: only what has waited since before that moment (UTC seconds).
    """

    clinic: str = ""
    assigned_to: str | None = None
    older: float | None = None
    now: float = 0.0

    @property
    def is_everything(self) -> bool:
        return not self.clinic and self.assigned_to is None and self.older is None

    def where(self, pair: str, since: str = "") -> tuple[str, list[Any]]:
        """Returns conditions for the end of a WHERE, each after AND, and their values.

        `pair`, `since`: the columns with the number of the pair and the moment.
        """
        conditions: list[tuple[str, list[Any]]] = []
        if self.clinic:
            clinic = f"{pair} IN (SELECT pair FROM record_clinic WHERE organization = ?)"  # noqa: S608  # a column
            conditions.append((clinic, [self.clinic]))
        if self.assigned_to:
            theirs = f"{pair} IN (SELECT pair FROM assignment WHERE person = ? AND until > ?)"  # noqa: S608  # the same
            conditions.append((theirs, [self.assigned_to, self.now]))
        elif self.assigned_to is not None:
            conditions.append((f"{pair} NOT IN (SELECT pair FROM assignment WHERE until > ?)", [self.now]))  # noqa: S608  # the same
        if self.older is not None and since:
            conditions.append((f"{since} <= ?", [self.older]))
        text = "".join(f"AND {condition} " for condition, _ in conditions)
        return text, [value for _, values in conditions for value in values]


EVERYTHING = Narrowing()
