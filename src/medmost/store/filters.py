"""Filters that apply to any list of records, regardless of the table it is read from."""

from typing import Any

import msgspec

from medmost.store.transaction import Transaction


class RecordFilter(msgspec.Struct, frozen=True, kw_only=True):
    """Filter criteria for a list of records.

    Attributes:
        clinic: The OID of an organization.
        assigned_to: The user that the records are assigned to. An empty string selects unassigned records,
            and None disables this filter.
        older: Select only records that have been waiting since this Unix time or earlier.
        now: The current Unix time, used to ignore expired assignments.
        owned: A query for the pairs in the assignee's tasks, or in anyone's, and its parameters.
    """

    clinic: str = ""
    assigned_to: str | None = None
    older: float | None = None
    now: float = 0.0
    owned: tuple[str, tuple[Any, ...]] = ("", ())

    @property
    def matches_all(self) -> bool:
        return not self.clinic and self.assigned_to is None and self.older is None

    def candidates(self, tx: Transaction, first: int, limit: int) -> list[int] | None:
        """Return the next pair IDs that can match, from `first`. Return None if no index lists them."""
        if self.assigned_to:
            owned = f" UNION {self.owned[0]}" if self.owned[0] else ""
            query = (
                f"SELECT pair FROM (SELECT pair FROM assignment WHERE person = ?{owned}) AS assigned "
                "WHERE pair >= ? ORDER BY pair"
            )
            values = [self.assigned_to, *self.owned[1], first]
        elif self.clinic:
            query = (  # see `pairs.state_query` for the list
                "SELECT pair FROM record_clinic WHERE organization IN (?) AND pair >= ? "
                "ORDER BY organization, pair"
            )
            values = [self.clinic, first]
        else:
            return None
        return [id_ for (id_,) in tx.execute(f"{query} LIMIT {limit:d}", values)]

    def where(self, pair: str, since: str = "") -> tuple[str, list[Any]]:
        """Return SQL conditions to append to a WHERE clause, each prefixed with AND, and their parameters.

        Args:
            pair: The column that contains the pair ID.
            since: The column that contains the time at which the record started waiting.
        """
        conditions: list[tuple[str, list[Any]]] = []
        if self.clinic:
            clinic = f"{pair} IN (SELECT pair FROM record_clinic WHERE organization = ?)"
            conditions.append((clinic, [self.clinic]))
        owned = f" UNION ALL {self.owned[0]}" if self.owned[0] else ""
        owned_values = self.owned[1]
        if self.assigned_to:
            assigned = f"{pair} IN (SELECT pair FROM assignment WHERE person = ? AND until > ?{owned})"
            conditions.append((assigned, [self.assigned_to, self.now, *owned_values]))
        elif self.assigned_to is not None:
            unassigned = f"{pair} NOT IN (SELECT pair FROM assignment WHERE until > ?{owned})"
            conditions.append((unassigned, [self.now, *owned_values]))
        if self.older is not None and since:
            conditions.append((f"{since} <= ?", [self.older]))
        text = "".join(f"AND {condition} " for condition, _ in conditions)
        return text, [value for _, values in conditions for value in values]


NO_FILTER = RecordFilter()
