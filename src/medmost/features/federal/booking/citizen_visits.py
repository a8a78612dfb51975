"""Record visits as the citizen sees them. Each response to the hub becomes the current Gosuslugi record."""

from datetime import UTC, datetime
from typing import Any, Final

import msgspec

from medmost.domain.appointments.values import MOVED
from medmost.domain.reads.read_purposes import CITIZEN_REQUEST
from medmost.domain.record import Doc, Fields, Observation, Side
from medmost.domain.values.moscow_time import MOSCOW
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.pairs.context import Context

VISIT: Final = "visit"


class CitizenVisits:
    """A writer that ingests these visits like any other observation from Gosuslugi."""

    def __init__(self, context: Context) -> None:
        self._context = context

    def visit(self, tx: Transaction, person: Fields, schedule: Fields, at: int, slot: int | None) -> Fields:
        """Return the fields of a new visit for a policy holder, a schedule and a start time.

        `slot` is the pair ID of the free slot at that time, if there is one.
        """
        names = [str(schedule[f"doctor_{part}"] or "") for part in ("last_name", "first_name", "patronymic")]
        initials = " ".join(f"{name[0]}." for name in names[1:] if name)
        rows = [] if slot is None else pairs.without_locks(tx, self._context.cipher, [slot])
        slot_fields = (rows[0].pair.emias.current or {}) if rows else {}
        return {
            "policy_number": person["policy_number"],
            "organization_oid": schedule["organization_oid"],
            "doctor_snils": schedule["doctor_snils"],
            "starts_at": datetime.fromtimestamp(at, UTC).astimezone(MOSCOW).isoformat(),
            "ends_at": slot_fields.get("ends_at"),
            "schedule_id": schedule["schedule_id"],
            "room": schedule["room"],
            "doctor_name": f"{names[0]} {initials}".strip(),
            "speciality_name": schedule["speciality_name"],
            "status": "booked",
            "booked_by": "patient",
        }

    def show(self, tx: Transaction, ref: str, fields: Fields) -> None:
        """Add a visit to the Gosuslugi side. `ref` is the booking ID that the hub uses."""
        self._ingest(tx, ref, self._context.mappings[VISIT].write(Side.GOSUSLUGI, fields, None), -1)

    def change(self, tx: Transaction, row: PairRow, **changes: Any) -> None:
        """Update fields of a visit on the Gosuslugi side."""
        state = row.pair.gosuslugi
        doc = self._context.mappings[VISIT].write(Side.GOSUSLUGI, (state.current or {}) | changes, state.doc)
        self._ingest(tx, state.ref or "", doc, state.version)

    def confirm_again(self, tx: Transaction, row: PairRow) -> bool:
        """Record that the citizen sees an existing visit again, so that its statuses are reported.

        Return False if a move has yet to be reported, because that report would cancel the booking.
        """
        state = row.pair.gosuslugi
        shown = state.current or {}
        actual = row.pair.emias.current or {}
        if any(shown.get(name) != actual.get(name) for name in ("starts_at", "organization_oid")):
            return False
        doc = dict(state.doc or {})
        if doc.pop(MOVED, None):
            if state.sent is not None:  # the result of the write in flight would restore the marker
                return False
            self._ingest(tx, state.ref or "", doc, state.version)
        return True

    def _ingest(self, tx: Transaction, ref: str, doc: Doc, version: int) -> None:
        now = self._context.clock.now()
        observation = Observation(
            side=Side.GOSUSLUGI,
            kind=VISIT,
            ref=ref,
            version=max(version + 1, int(now * 1e6)),
            doc=doc,
            stamp=datetime.fromtimestamp(now, UTC),
        )
        mapped = msgspec.structs.replace(self._context.map_observation(observation), requested=True)
        ingest_mapped(
            tx,
            self._context,
            [mapped],
            purpose=CITIZEN_REQUEST,
            correlation=self._context.new_correlation_id(),
        )
