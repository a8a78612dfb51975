"""Decides from unencrypted columns whether Gosuslugi displays the current version of a clinic's record.

The overview, the metric and the task list count with this rule, so their figures agree.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from operator import attrgetter
from typing import Any, Final, NamedTuple

from medmost.domain.kinds import Kind
from medmost.domain.reasons import Reason
from medmost.store.records import audit_findings
from medmost.store.records.outbox import set_aside
from medmost.store.transaction import Transaction, query_in

_QUERY: Final = (
    "SELECT kind, state, behind, g_presence, id, e_presence, patient_index, cause, outdated, "
    f"EXISTS (SELECT 1 FROM {audit_findings.WITHOUT_CURRENT_COPY} AND audit_finding.pair = chosen.id), "
    "(SELECT edition FROM document WHERE document.pair = chosen.id "
    "AND document.state || '' = 'registered' ORDER BY version DESC LIMIT 1) "
    "FROM (SELECT kind, state, behind, g_presence, id, e_presence, patient_index, "
    "(SELECT cause FROM pair_cause WHERE pair_cause.pair = pair.id) AS cause, "
    "(SELECT exposed + outdated FROM pair_cause WHERE pair_cause.pair = pair.id) AS outdated "
    "FROM pair WHERE {condition}) AS chosen"
)


class Record(NamedTuple):
    """`copy` and `source` are the presences in Gosuslugi and EMIAS. `edition` is that of the document."""

    kind: str
    state: str
    behind: str
    copy: str
    id: int
    source: str
    patient: bytes | None
    cause: str | None
    outdated: int | None
    has_finding: bool
    edition: str | None


class Counted(NamedTuple):
    """`total` includes the `invisible` records, but not the `withheld` ones. Similar records are adjacent."""

    total: int
    invisible: list[Record]
    withheld: list[int]


class VisibleRecords(NamedTuple):
    """The rule for the personal `kinds`. `is_shown` returns whether Gosuslugi displays an edition."""

    kinds: Mapping[str, Kind]
    is_shown: Callable[[str], bool | None]

    def of_patients(self, tx: Transaction, numbers: Collection[bytes]) -> Counted:
        query = _QUERY.format(condition="patient_index IN (?…)")
        return self._count(tx, query_in(tx, query, (), sorted(numbers)))

    def of_pairs(self, tx: Transaction, ids: Collection[int]) -> Counted:
        query = _QUERY.format(condition=f"id IN ({_listed(ids)})")
        return self._count(tx, tx.execute(query) if ids else ())

    def of_policy_holders(self, tx: Transaction, policies: Collection[int]) -> Counted:
        """Count the records under the current and previous numbers of these policies."""
        ids = _listed(policies)
        query = _QUERY.format(
            condition=f"patient_index IN (SELECT patient_index FROM pair WHERE id IN ({ids}) "
            f"UNION SELECT patient_index FROM former_patient WHERE pair IN ({ids}))"
        )
        return self._count(tx, tx.execute(query) if policies else ())

    def _count(self, tx: Transaction, rows: Iterable[Any]) -> Counted:
        """Count the clinic's records, except those that are withheld or never sent."""
        records = [Record(*row) for row in rows if row[0] in self.kinds]
        ignored = set_aside.among(tx, [row.id for row in records if "G" in row.behind and row.copy == "here"])
        total = 0
        invisible = []
        withheld = []
        for row in sorted(records, key=attrgetter("kind", "state", "behind", "copy", "id")):
            is_unsent = self.kinds[row.kind].has_unsent_records and row.copy == "never"
            if row.source != "here" or row.state == "closed":
                continue
            if is_unsent and row.cause != Reason.LOST_BOOKING:
                continue
            if row.state == "withheld":
                withheld.append(row.id)
                continue
            total += 1
            awaits_update = row.id not in ignored and ("G" in row.behind or row.state == "conflict")
            is_outdated = awaits_update or row.outdated or row.has_finding or row.cause == "correction_held"
            if row.copy != "here" or is_outdated or (row.edition and self.is_shown(row.edition) is False):
                invisible.append(row)
        return Counted(total, invisible, withheld)


def _listed(ids: Iterable[int]) -> str:
    return ", ".join(f"{id_:d}" for id_ in sorted(ids))
