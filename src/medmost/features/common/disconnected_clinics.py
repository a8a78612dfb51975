"""Count the clinics that are not connected and their waiting records, for display only.

Every open overview repeats this, so a large count is reused for a while. The connections are always current.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from typing import TYPE_CHECKING, Final, NamedTuple
from weakref import WeakKeyDictionary

from medmost.app import App
from medmost.domain.states import PairState
from medmost.features.common.clinic_names import MAX_CLINICS
from medmost.features.setup.acceptance.schemas import TEST_CLINIC_PREFIX
from medmost.operations.results import DisconnectedClinics, WaitingRecords
from medmost.store.controls import clinic_connections
from medmost.store.controls.clinic_connections import OTHERS, KindConnections
from medmost.store.history import clinic_activity
from medmost.store.records.estimates import ClinicSample, Count, extrapolate, sample_clinics
from medmost.store.records.indexes import clinics
from medmost.store.transaction import Transaction

if TYPE_CHECKING:
    from medmost.sync.engine.engine import Engine

RECORDS_PER_SECOND = 1000
"""A count is reused for one second per this many records. With fewer records, it is never reused."""
MAX_AGE_SECONDS: Final = 60


class KindBacklog:
    """The withheld records of one kind, by the clinics that they wait for."""

    def __init__(self, table: KindConnections, sample: ClinicSample) -> None:
        self._table = table
        self._sample = sample
        self._sample_size = sample.by_clinic.total()
        self._with_departments = Counter[str]()
        for oid, number in sample.by_clinic.items():
            clinic = oid
            while clinic:
                self._with_departments[clinic] += number
                clinic = "" if clinic in table.entries else clinic.rpartition(".")[0]
        self.total = sample.count_where(lambda oid: not table.is_connected(oid))

    def of_clinic(self, oid: str) -> Count:
        """Count the records of a clinic, and of its departments that have no entry of their own."""
        if self._table.is_connected(oid):
            return Count(0)
        return extrapolate(self._with_departments[oid], self._sample_size, self._sample.total)

    def without_departments(self, oid: str) -> Count:
        """Count the records that name exactly this OID."""
        if self._table.is_connected(oid):
            return Count(0)
        return extrapolate(self._sample.by_clinic[oid], self._sample_size, self._sample.total)

    def released_by(self, oids: Collection[str]) -> Count:
        """Count the records that would stop waiting if these entries were connected."""
        before = self._table
        after = before.with_connected(oids)
        return self._sample.count_where(lambda oid: after.is_connected(oid) and not before.is_connected(oid))


class _Snapshot(NamedTuple):
    tables: dict[str, KindConnections]
    backlogs: dict[str, KindBacklog]
    summary: DisconnectedClinics
    taken_at: float
    expires_at: float


_latest: WeakKeyDictionary[Engine, _Snapshot] = WeakKeyDictionary()


def summarize(tx: Transaction, app: App) -> DisconnectedClinics | None:
    """Return the totals, or None if every clinic is connected. That distinction is never estimated."""
    snapshot = _recent(tx, app)
    return snapshot.summary if snapshot else None


def backlogs(tx: Transaction, app: App) -> dict[str, KindBacklog]:
    """Return the waiting records of each kind for which a clinic is not connected."""
    snapshot = _recent(tx, app)
    return snapshot.backlogs if snapshot else {}


def add_up(counts: Collection[Count]) -> WaitingRecords:
    return WaitingRecords(sum(count.value for count in counts), sum(count.margin for count in counts))


def clinic_kinds(app: App) -> list[str]:
    """Return the kinds that can be connected and disconnected."""
    return [name for name in app.context.mappings if app.context.declared_kind(name).belongs_to_clinic]


def connection_tables(tx: Transaction, app: App) -> dict[str, KindConnections]:
    connections = clinic_connections.load(tx)
    return {kind: connections[kind] for kind in clinic_kinds(app)}


def clinics_in_records(tx: Transaction, active: Iterable[str]) -> set[str]:
    """Return the clinics that have indexed records or are `active`, except those of acceptance tests."""
    oids = (*active, *clinics.organizations(tx, MAX_CLINICS))
    return {oid for oid in oids if oid and not oid.startswith(TEST_CLINIC_PREFIX)}


def clinics_in_tables(tables: Mapping[str, KindConnections]) -> set[str]:
    """Return the clinics that have an entry or a proposal."""
    return {oid for table in tables.values() for oid in (*table.entries, *table.proposals)} - {OTHERS}


def _recent(tx: Transaction, app: App) -> _Snapshot | None:
    tables = connection_tables(tx, app)
    if not any(table.has_disconnected for table in tables.values()):
        return None
    now = app.context.clock.now()
    latest = _latest.get(app.engine)
    if latest is None or latest.tables != tables or not latest.taken_at <= now < latest.expires_at:
        latest = _take(tx, tables, now)
        _latest[app.engine] = latest
    return latest


def _take(tx: Transaction, tables: dict[str, KindConnections], now: float) -> _Snapshot:
    kinds = [kind for kind, table in tables.items() if table.has_disconnected]
    samples = {kind: sample_clinics(tx, kind, PairState.WITHHELD.value) for kind in kinds}
    by_kind = {kind: KindBacklog(tables[kind], samples[kind]) for kind in kinds}
    known = clinics_in_records(tx, clinic_activity.totals(tx, now)) | clinics_in_tables(tables)

    def is_disconnected(oid: str) -> bool:
        return not all(table.is_connected(oid) for table in tables.values())

    summary = DisconnectedClinics(
        clinics=sum(map(is_disconnected, known)),
        others=is_disconnected(OTHERS),
        kinds=kinds,
        waiting=add_up([backlog.total for backlog in by_kind.values()]),
    )
    record_count = sum(sample.total for sample in samples.values())
    expires_at = now + min(record_count // RECORDS_PER_SECOND, MAX_AGE_SECONDS)
    return _Snapshot(tables, by_kind, summary, now, expires_at)
