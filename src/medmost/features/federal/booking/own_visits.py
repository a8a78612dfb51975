"""Compare a booking with the patient's other visits (`domain.appointments.bookable.find_clash`)."""

import asyncio
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import NamedTuple

from medmost.domain.appointments.bookable import SCHEDULE, Clash, Visit, find_clash
from medmost.domain.appointments.slot_log import MAX_VISIT
from medmost.domain.appointments.specialties import specialty_key
from medmost.domain.errors import MedmostError, Refused
from medmost.domain.horizon import parse_time
from medmost.domain.record import POLICY, Doc, Fields, Side
from medmost.domain.states import Presence
from medmost.features.federal.booking.citizen_visits import VISIT
from medmost.features.federal.booking.directory import Directory
from medmost.store.database import Database
from medmost.store.records import pair_queries, pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction, lock_keys
from medmost.sync.pairs.appointments.booking_terms import last_known
from medmost.sync.pairs.consents.authorization import visibility_of
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.working_set import WorkingSet
from medmost.systems.contract import FindsVisits, System
from medmost.systems.error_mapping import RemoteError, rejection_error
from medmost.translation import gettext as _


class StoredVisits(NamedTuple):
    """What the database knows about a patient's visits.

    Attributes:
        judged: The clinic's and the origin IDs of the visits that a search need not return.
        cards: The clinic's IDs of the patient's cards.
        settled: The clinic's IDs of the visits that count and have no pending write.
    """

    clash: Clash | None
    judged: frozenset[str]
    cards: list[str]
    settled: tuple[str, ...]


class OwnVisits:
    def __init__(self, context: Context, database: Database, directory: Directory, system: System) -> None:
        self._system = system
        self._finder = system if isinstance(system, FindsVisits) else None
        self._context = context
        self._database = database
        self._directory = directory

    def stored(
        self, tx: Transaction, policy: PairRow, booking: Fields, reread: Mapping[str, Fields | None]
    ) -> StoredVisits:
        """Compare a booking with the stored visits. The patient's other bookings wait for the transaction."""
        work = WorkingSet(tx, self._context)
        numbers = work.group(policy.patient_index or b"")
        lock_keys(tx, numbers)
        visits = []
        settled = []
        judged = set[str | None]()
        ids = pair_queries.possibly_upcoming(tx, numbers, VISIT)
        for row in pairs.without_locks(tx, self._context.cipher, ids):
            clinic, copy = row.pair.emias, row.pair.gosuslugi
            # A booking in progress has no record at the clinic yet.
            fields = copy.current if clinic.presence == Presence.NEVER else clinic.current
            fields = reread.get(clinic.ref or "", fields)
            is_being_undone = (copy.current or {}).get("status") == "rejected" and bool(row.behind)
            if is_being_undone or (clinic.ref in reread and fields is None):
                judged |= {clinic.ref, self._context.cipher.origin_id(row.pair.id, clinic.incarnation)}
            elif fields and self._is_due(fields) and visibility_of(work, row, requested=True).may_disclose:
                judged.add(clinic.ref)
                visits.append(fields)
                settled += [clinic.ref] if clinic.ref and not row.behind else []
        policies = pairs.ids_of_patients(tx, numbers, (POLICY,)) if self._finder else []
        cards = pair_queries.emias_refs(tx, policies)
        clash = self._clash(tx, booking, visits)
        return StoredVisits(clash, frozenset(filter(None, judged)), list(cards), tuple(settled))

    async def reread(self, refs: Iterable[str], until: float) -> dict[str, Fields | None]:
        """Read stored visits again. Return their fields, or None for those that no longer count.

        Most of the time before `until` is left for the booking.
        """
        reread = {}
        with suppress(MedmostError, TimeoutError):  # the stored state then decides
            async with asyncio.timeout((until - time.monotonic()) / 4):
                for ref in refs:
                    if (record := await self._system.read(VISIT, ref)) is not None:
                        reread[ref] = self._counted(record.doc)
        return reread

    async def check_clinic(self, booking: Fields, stored: StoredVisits) -> None:
        """Compare a booking with the visits that only the clinic has, and store none of them.

        Raises:
            Refused: With a `Clash` as the system's code.
        """
        if self._finder is None:
            return
        since = self._context.clock.now() - MAX_VISIT.total_seconds()
        records = await self._finder.visits_of(VISIT, stored.cards, since, stored.judged)
        visits = [fields for record in records if (fields := self._counted(record.doc))]
        if visits and (clash := await self._database.read(lambda tx: self._clash(tx, booking, visits))):
            raise rejection_error(Side.EMIAS, RemoteError(clash.value, _("The patient has another visit").ru))

    def _counted(self, doc: Doc | None) -> Fields | None:
        """Return the fields of a clinic's visit if it counts. One that cannot be read may be restricted."""
        reading = self._context.mappings[VISIT].read(Side.EMIAS, doc) if doc else None
        if (
            reading is None
            or reading.restricted
            or any(item.reason != "missing" for item in reading.problems)
        ):
            return None
        return reading.fields if self._is_due(reading.fields) else None

    def _is_due(self, visit: Fields) -> bool:
        end = parse_time(visit.get("ends_at") or visit.get("starts_at")) or 0
        return visit.get("status") in ("booked", "arrived") and end > self._context.clock.now()

    def _clash(self, tx: Transaction, booking: Fields, visits: list[Fields]) -> Clash | None:
        # The clinic's record of this very visit is paired with the booking, which confirms it.
        key = ("organization_oid", "doctor_snils", "starts_at")
        others = [visit for visit in visits if any(visit.get(name) != booking[name] for name in key)]
        if not others:
            return None
        names = {str(visit.get("schedule_id") or "") for visit in (booking, *others)}
        schedules = last_known(tx, self._context, SCHEDULE, names)

        def describe(visit: Fields) -> Visit:
            start = parse_time(visit.get("starts_at")) or 0
            clinic = str(visit.get("organization_oid") or "")
            schedule = schedules.get(str(visit.get("schedule_id"))) or self._directory.schedule_of(
                tx, clinic, str(visit.get("doctor_snils") or ""), int(start)
            )
            position = self._directory.limited_position(tx, clinic, specialty_key(schedule or visit))
            return Visit(start, parse_time(visit.get("ends_at")) or start, position)

        return find_clash(describe(booking), list(map(describe, others)), self._context.clock.now())


def clash_of(error: object) -> Clash | None:
    """Return the reason for which `check_clinic` has raised an error, or None for any other error."""
    return Clash(error.said) if isinstance(error, Refused) and error.said in Clash else None
