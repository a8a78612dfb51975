"""Look up the stored terms on which a schedule takes bookings (`domain.appointments.bookable`).

The lookups lock no rows, so that bookings and pages of slots never queue for one schedule.
"""

from collections.abc import Iterable
from typing import Final

from medmost.domain.appointments.bookable import (
    CLOSED_PERIODS,
    ORGANIZATION,
    SCHEDULE,
    Obstacle,
    Period,
    Terms,
    find_obstacle,
    format_periods,
    local_time,
    terms_of,
)
from medmost.domain.horizon import parse_time
from medmost.domain.pair import Pair
from medmost.domain.record import Fields
from medmost.domain.states import Presence
from medmost.mapping.time_zones import is_other_zone
from medmost.store.records import pairs
from medmost.store.transaction import Transaction, query_in
from medmost.sync.pairs.context import Context

KEY_FIELDS: Final = {ORGANIZATION: "oid", SCHEDULE: "schedule_id"}
_DECISIVE_FIELDS: Final = ("oid", "active", "schedule_id", "organization_oid", "to_date", CLOSED_PERIODS)


class TermsCache:
    """The terms of the schedules that one transaction has looked up."""

    def __init__(self, tx: Transaction, context: Context) -> None:
        self._tx = tx
        self._context = context
        self._terms: dict[str, Terms] = {}
        self._is_closed: dict[str, bool] = {}

    def obstacle(self, record: Fields, others: Iterable[Fields] = ()) -> Obstacle | None:
        """Return why the time of a slot or a visit cannot be booked, or None if it can.

        The schedules of `others` are loaded in the same queries, if a query is needed.
        """
        name = str(record.get("schedule_id") or "")
        start = parse_time(record.get("starts_at"))
        if start is None:
            return None
        if not name:
            oid = str(record.get("organization_oid") or "")
            self._load_organizations({oid})
            return find_obstacle(Terms(self._is_closed[oid]), local_time(start))
        if name not in self._terms:
            self._load({name, *(str(other.get("schedule_id") or "") for other in others)})
        return find_obstacle(self._terms[name], local_time(start))

    def _load(self, names: set[str]) -> None:
        names -= self._terms.keys()
        schedules = last_known(self._tx, self._context, SCHEDULE, names)
        oids = {name: str(schedules.get(name, {}).get("organization_oid") or "") for name in names}
        self._load_organizations(set(oids.values()))
        for name, oid in oids.items():
            self._terms[name] = terms_of(schedules.get(name, {}), is_clinic_closed=self._is_closed[oid])

    def _load_organizations(self, oids: set[str]) -> None:
        oids -= self._is_closed.keys()
        closed = closed_organizations(self._tx, self._context, oids)
        self._is_closed |= {oid: oid in closed for oid in oids}


def closed_organizations(tx: Transaction, context: Context, oids: Iterable[str]) -> frozenset[str]:
    """Return those of the organizations that are known to be closed or deleted."""
    units = last_known(tx, context, ORGANIZATION, oids)
    return frozenset(oid for oid, fields in units.items() if fields.get("active") is False)


def last_known(tx: Transaction, context: Context, kind: str, names: Iterable[str]) -> dict[str, Fields]:
    """Return the last known fields of organizations by OID, or of schedules by ID."""
    if kind not in context.mappings:
        return {}
    keys = {
        key: name
        for name in names
        if name and (key := context.key_index(context.kind(kind), {KEY_FIELDS[kind]: name}))
    }
    ids = _keys_by_pair(tx, kind, sorted(keys))
    records: dict[str, Fields] = {}
    for row in pairs.without_locks(tx, context.cipher, ids):
        name = keys[ids[row.pair.id]]
        if row.pair.emias.presence == Presence.GONE:
            records.setdefault(name, last_fields(row.pair))
        else:
            records[name] = last_fields(row.pair)
    return records


def last_fields(pair: Pair) -> Fields:
    """Return the clinic's last readable fields. A deleted record is not `active`."""
    fields = pair.emias.current or pair.emias.baseline or {}
    if is_other_zone(pair.emias.problems):  # its slots must not be offered for the wrong hour
        fields = fields | {CLOSED_PERIODS: format_periods([Period()])}
    return fields | {"active": False} if pair.emias.presence == Presence.GONE else fields


def decisive_fields(pair: Pair) -> Fields:
    """Return the values of a schedule or an organization on which the state of its slots depends."""
    fields = last_fields(pair)
    return {name: fields[name] for name in _DECISIVE_FIELDS if fields.get(name) is not None}


def _keys_by_pair(tx: Transaction, kind: str, keys: list[bytes]) -> dict[int, bytes]:
    """Return the pairs with these keys, including closed pairs. Live keys have a separate index."""
    query = "SELECT id, key_index FROM pair WHERE kind = ? AND key_index IN (?…) AND key_live = "
    return {id_: key for live in "10" for id_, key in query_in(tx, query + live, (kind,), keys)}
