"""The operations that name patients to a clerk. Each disclosure is recorded in the journal."""

from typing import Final

from medmost.app import App
from medmost.domain.kinds import DOUBLE_ENTRY_KINDS
from medmost.domain.record import Fields
from medmost.domain.rollout.double_entry import organization
from medmost.domain.states import View
from medmost.features.common.clinic_names import clinic_names
from medmost.features.common.service import available_fields, resolve_kinds
from medmost.features.records.pairs.labels_service import name_rows
from medmost.features.records.pairs.schemas import RecordName
from medmost.features.rollout.double_entry import store
from medmost.features.rollout.double_entry.pending import pending_requests, portal_values
from medmost.features.rollout.double_entry.schemas import ListPending, NameEntries, PendingEntry, PendingPage
from medmost.operations.viewer import disclose
from medmost.store.transaction import Transaction
from medmost.sync.pairs.consents.authorization import Access, authorize
from medmost.sync.pairs.working_set import WorkingSet

SLOT_SUMMARY: Final = ("speciality_name", "doctor_name", "starts_at")


async def list_pending(app: App, request: ListPending) -> PendingPage:
    """Return a page of the citizens' requests that await an entry in EMIAS."""
    kinds = resolve_kinds(app, request.kind or None)
    clinic = request.organization or ""
    start = request.after or 0
    end = start + request.limit

    def read(tx: Transaction) -> PendingPage:
        requests = pending_requests(WorkingSet(tx, app.context), kinds, clinic)
        shown = requests[start:end]
        people = {name.pair: name.person for name in name_rows(tx, app, [item.row for item in shown])}
        clinics = clinic_names(tx, app, {organization(item.slot) for item in shown})
        rows = [
            PendingEntry(
                pair=row.pair.id,
                action=action,
                person=people.get(row.pair.id, ""),
                about=_summary(slot, clinic),
                clinic=clinics.get(organization(slot), ""),
                moved_from=_summary(moved_from, clinic) if moved_from else [],
                values=portal_values(app.context.mappings[row.pair.kind], row.pair),
            )
            for row, action, slot, __, moved_from in shown
        ]
        return PendingPage(rows, len(requests), end if end < len(requests) else None)

    page = await app.database.read(read)
    disclose(View.DOUBLE_ENTRY, *(row.pair for row in page.rows))
    return page


def _summary(slot: Fields, clinic: str) -> list[str]:
    """Describe an appointment. If it is outside the user's clinic, only its time is disclosed."""
    names = SLOT_SUMMARY if _is_within(clinic, slot) else ("starts_at",)
    return [str(slot[name]) for name in names if slot.get(name)]


def _is_within(clinic: str, fields: Fields) -> bool:
    return clinic in ("", organization(fields))


async def name_entries(app: App, request: NameEntries) -> list[RecordName]:
    """Return the labels of the records that staff enter twice, except those that must not be disclosed."""
    clinic = request.organization or ""

    def read(tx: Transaction) -> list[RecordName]:
        work = WorkingSet(tx, app.context)
        ids = store.pairs_with_differences(tx, request.pairs, clinic)
        rows = [
            row
            for row in app.context.load_pairs(tx, ids).values()
            if row.pair.kind in DOUBLE_ENTRY_KINDS
            if authorize(work, row.patient_index, row.pair) is Access.ALLOWED
        ]
        # A difference stays with its clinic, but a label has the values of the record's current clinic.
        own = {row.pair.id for row in rows if _is_within(clinic, available_fields(app, row))}
        return [
            name if name.pair in own else RecordName(name.pair, name.person, [])
            for name in name_rows(tx, app, rows)
            if name.pair in own or name.person
        ]

    names = await app.database.read(read)
    disclose(View.DOUBLE_ENTRY, *(name.pair for name in names))
    return names
