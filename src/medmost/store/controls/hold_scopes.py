"""The clinics whose records have shown the change behind a field hold (rule: holds-by-clinic).

Each clinic is a setting of its own, so workers can add clinics without a lock.
"""

from collections import defaultdict
from collections.abc import Iterable
from typing import Final, NamedTuple

from medmost.domain.safety_stops import MAX_HELD_CLINICS
from medmost.store import settings
from medmost.store.controls.drift import DriftRow
from medmost.store.transaction import Transaction

EVERY_CLINIC: Final = "*"
"""In place of an OID, this extends a hold to all clinics. The other OIDs remain its only witnesses."""
_NO_CLINIC: Final = ""
"""The OID of records without one. They can be any clinic's, so all clinics are held and are witnesses."""
_PREFIX: Final = "hold.clinics."


class HoldScope(NamedTuple):
    """The clinics that have shown a change. A hold without any concerns all, and takes evidence from all."""

    clinics: frozenset[str] = frozenset()

    @property
    def held_clinics(self) -> list[str]:
        """The clinics that the hold covers. An empty list means all."""
        is_limited = len(self.clinics) <= MAX_HELD_CLINICS and self.clinics.isdisjoint(
            (_NO_CLINIC, EVERY_CLINIC)
        )
        return sorted(self.clinics) if is_limited else []

    @property
    def witnesses(self) -> list[str]:
        """The clinics whose records can show that the field has returned. An empty list means all."""
        return [] if _NO_CLINIC in self.clinics else sorted(self.clinics - {EVERY_CLINIC})

    def covers(self, clinic: str) -> bool:
        return clinic == _NO_CLINIC or clinic in self.clinics or not self.held_clinics

    def is_witness(self, clinic: str) -> bool:
        return clinic in self.clinics or _NO_CLINIC in self.clinics or self.clinics <= {EVERY_CLINIC}


def load(tx: Transaction) -> defaultdict[int, HoldScope]:
    """Return the scopes by the ID of their finding."""
    clinics: defaultdict[int, set[str]] = defaultdict(set)
    for name, clinic in tx.execute("SELECT name, value FROM setting WHERE name LIKE ?", (f"{_PREFIX}%",)):
        clinics[int(name.removeprefix(_PREFIX).partition(".")[0])].add(clinic)
    return defaultdict(HoldScope, {id_: HoldScope(frozenset(oids)) for id_, oids in clinics.items()})


def held_clinics(tx: Transaction, findings: Iterable[DriftRow]) -> list[str]:
    """Return the clinics that the holds among these findings cover. An empty list means all."""
    scopes = load(tx)
    lists = [scopes[finding.id].held_clinics for finding in findings if finding.risk == "breaking"]
    return sorted({clinic for clinics in lists for clinic in clinics}) if all(lists) else []


def add(tx: Transaction, finding_id: int, clinics: Iterable[str]) -> None:
    for clinic in sorted(clinics):
        settings.set_setting(tx, f"{_PREFIX}{finding_id}.{clinic}", clinic)


def delete(tx: Transaction, finding_id: int) -> None:
    settings.delete_with_prefix(tx, f"{_PREFIX}{finding_id}.")
