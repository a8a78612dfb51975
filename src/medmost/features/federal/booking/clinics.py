"""The clinics that have open schedules. Listing them reads every schedule, so a city's list is cached."""

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Final

import msgspec

from medmost.domain.record import Fields
from medmost.domain.states import Presence
from medmost.features.federal.booking.posts import DISTRICT_POSTS, Posts, is_general_polyclinic
from medmost.store.channels import availability
from medmost.store.channels.availability import Offer
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.appointments.booking_terms import closed_organizations
from medmost.sync.pairs.context import Context

CACHE_SECONDS: Final = 10.0
MIN_CACHED_SCHEDULES: Final = 500
"""With fewer open schedules, the list of clinics is cheap enough to be read for each request."""
MAX_CACHED_RECORDS: Final = 80_000
"""The cache size limit for decrypted schedules and organizations. An entry is reloaded when it changes."""
_BRANCH_OID: Final = re.compile(r"^(1\.2\.643\.5\.1\.13\.13\.12\.2\.\d+\.\d+)\.0\.\d+$")


class DirectoryOrganization(msgspec.Struct, frozen=True):
    oid: str
    name: str
    address: str
    phone: str


class ClinicList(msgspec.Struct, frozen=True, kw_only=True):
    """Clinics with their open schedules and parents.

    Attributes:
        specialities: The bookable specialties of each clinic that has open schedules for any.
        organizations: The active ones of these clinics, ordered by name.
        chains: Each clinic followed by its parents.
        families: The clinics with open schedules, by their topmost parent.
        closed: The clinics that are known to be closed or deleted.
        district: The clinics that have district doctors or are general polyclinics, with their branches.
    """

    specialities: Mapping[str, Collection[str]]
    organizations: list[DirectoryOrganization]
    chains: Mapping[str, list[str]]
    families: Mapping[str, list[str]]
    closed: frozenset[str]
    district: frozenset[str]


class OfferedRecords:
    """A cache of decrypted schedules and organizations. It locks no rows, so that bookings never queue."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._cache: dict[int, tuple[int, Fields | None]] = {}  # the row version and fields of each pair

    def load(self, tx: Transaction, offers: Iterable[Offer]) -> dict[int, Fields]:
        """Return the current EMIAS fields of these records by pair ID."""
        if len(self._cache) > MAX_CACHED_RECORDS:
            self._cache = {}
        cache = self._cache
        ids = sorted({offer.pair for offer in offers})
        cached = {id_: cache[id_] for id_ in ids if id_ in cache}
        versions = pairs.row_versions(tx, list(cached))
        current = {id_: fields for id_, (version, fields) in cached.items() if versions.get(id_) == version}
        changed = [id_ for id_ in ids if id_ not in current]
        for start in range(0, len(changed), pairs.READ_BATCH_SIZE):
            batch = changed[start : start + pairs.READ_BATCH_SIZE]
            for row in pairs.without_locks(tx, self._context.cipher, batch):
                state = row.pair.emias
                current[row.pair.id] = state.current if state.presence == Presence.HERE else None
                cache[row.pair.id] = row.row_version, current[row.pair.id]
        return {id_: fields for id_ in ids if (fields := current.get(id_)) is not None}


class Clinics:
    """Queries for clinics."""

    def __init__(self, context: Context, posts: Posts, records: OfferedRecords) -> None:
        self._context = context
        self._posts = posts
        self._records = records
        self._cached_list: tuple[float, ClinicList] | None = None
        self._cached_doctors: tuple[float, dict[str, set[str]]] | None = None

    def all(self, tx: Transaction) -> ClinicList:
        """Return all clinics. A long list can be up to `CACHE_SECONDS` old."""
        now = self._context.clock.now()
        if (cached := self._cached_list) is not None and 0 <= now - cached[0] < CACHE_SECONDS:
            return cached[1]
        counts = availability.schedule_counts(tx, now)
        clinics = self._build(tx, counts, ())
        self._cached_list = (now, clinics) if sum(counts.values()) >= MIN_CACHED_SCHEDULES else None
        return clinics

    def only(self, tx: Transaction, oids: Collection[str]) -> ClinicList:
        """Return the current state of these clinics, even if they have no schedules."""
        return self._build(tx, availability.specialities_of(tx, oids, self._context.clock.now()), oids)

    def of_doctor(self, tx: Transaction, snils: str) -> set[str]:
        """Return the clinics in which a doctor has open schedules. The result is cached like `all`."""
        now = self._context.clock.now()
        if (cached := self._cached_doctors) is not None and 0 <= now - cached[0] < CACHE_SECONDS:
            return cached[1].get(snils, set())
        schedules = self._records.load(tx, availability.open_schedules(tx, now))
        doctors: dict[str, set[str]] = {}
        for fields in schedules.values():
            doctors.setdefault(str(fields["doctor_snils"]), set()).add(str(fields["organization_oid"]))
        self._cached_doctors = (now, doctors) if len(schedules) >= MIN_CACHED_SCHEDULES else None
        return doctors.get(snils, set())

    def active(self, tx: Transaction, oids: Iterable[str]) -> list[DirectoryOrganization]:
        """Return the active ones of these organizations, ordered by name."""
        chains, offices = self._chains(tx, set(oids))
        return _by_name(offices[oid] for oid in chains if oid in offices)

    def closed(self, tx: Transaction, oids: set[str]) -> frozenset[str]:
        """Return those of these organizations that are known to be closed or deleted."""
        active = {offer.name for offer in availability.by_names(tx, "organization", oids)}
        return closed_organizations(tx, self._context, oids - active)

    def chain(self, tx: Transaction, oid: str) -> list[str]:
        """Return an organization followed by its parents."""
        return self._chains(tx, {oid})[0][oid]

    def _build(
        self, tx: Transaction, schedules: Iterable[tuple[str, str]], oids: Collection[str]
    ) -> ClinicList:
        specialities: dict[str, set[str]] = {}
        for oid, code in schedules:
            if self._posts.get(code):
                specialities.setdefault(oid, set()).add(code)
        chains, offices = self._chains(tx, {*specialities, *oids})
        families: dict[str, list[str]] = {}
        for oid in specialities:
            families.setdefault(chains[oid][-1], []).append(oid)
        district = {
            oid
            for oid, codes in specialities.items()
            if not DISTRICT_POSTS.isdisjoint(map(self._posts.id_of, codes))
        }
        district |= {
            oid for oid, office in offices.items() if is_general_polyclinic(str(office.get("type") or ""))
        }
        return ClinicList(
            specialities=specialities,
            organizations=_by_name(offices[oid] for oid in specialities if oid in offices),
            chains=chains,
            families=families,
            closed=closed_organizations(tx, self._context, chains.keys() - offices.keys()),
            district=frozenset(oid for oid in specialities if district.intersection(chains[oid])),
        )

    def _offices(self, tx: Transaction, oids: Iterable[str]) -> dict[str, Fields]:
        records = self._records.load(tx, availability.by_names(tx, "organization", oids))
        return {str(fields["oid"]): fields for fields in records.values()}

    def _chains(self, tx: Transaction, oids: set[str]) -> tuple[dict[str, list[str]], dict[str, Fields]]:
        """Return each organization followed by its parents, and the fields of all that are active.

        A federal branch OID contains its parent's. A department without an address gets its parent's.
        """
        parents: dict[str, str] = {}
        offices: dict[str, Fields] = {}
        while missing := {*oids, *parents.values()} - parents.keys():
            offices |= self._offices(tx, missing)
            for oid in missing:
                parents[oid] = str(offices.get(oid, {}).get("parent_oid") or _BRANCH_OID.sub(r"\1", oid))
        chains = {}
        for oid in oids:
            chain = [oid]
            while (parent := parents[chain[-1]]) not in chain:
                chain.append(parent)
            chains[oid] = chain
        for oid, fields in offices.items():
            if not fields["address"] and (parent_fields := offices.get(str(fields.get("parent_oid")))):
                offices[oid] = fields | {"address": parent_fields["address"]}
        return chains, offices


def _by_name(offices: Iterable[Fields]) -> list[DirectoryOrganization]:
    organizations = (
        DirectoryOrganization(
            str(fields["oid"]),
            str(fields["short_name"] or fields["full_name"]),
            str(fields["address"] or ""),
            str(fields["phone"] or ""),
        )
        for fields in offices
    )
    return sorted(organizations, key=lambda item: (item.name, item.oid))
