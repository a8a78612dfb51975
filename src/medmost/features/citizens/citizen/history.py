"""A citizen's view of the records synchronized for a policy, and the reasons why some may be missing."""

from collections.abc import Iterable
from typing import Final

import msgspec

from medmost.domain.appointments.values import is_reported_move
from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.patients.identity import Person
from medmost.domain.reasons import NO_FIRST_COPY, Reason, reasons_of, rejection_of
from medmost.domain.record import POLICY, Fields, Side
from medmost.domain.results.canceled_results import as_shown, is_canceled_result
from medmost.domain.rollout.stages import Stage
from medmost.domain.states import DocumentState, PairState, Presence
from medmost.domain.summaries import is_cancelled
from medmost.domain.values.moscow_time import moscow_time
from medmost.domain.visibility import is_on_display, opens_no_task
from medmost.domain.wait_reasons import WaitReason
from medmost.features.citizens.citizen.policies import PolicyChoice
from medmost.features.citizens.links.matching import person_of_holder
from medmost.features.daily_work.status.schemas import Status
from medmost.features.federal.documents.edition_choice import EditionCatalog
from medmost.features.federal.documents.visibility import portal_catalog
from medmost.store.channels import documents
from medmost.store.records import audit_findings, pairs
from medmost.store.records.consents import links
from medmost.store.records.outbox import deliveries
from medmost.store.records.outbox.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.appointments.forwarded_bookings import is_copy_outdated
from medmost.sync.pairs.consents.authorization import Access, authorize, served_visibility
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.outbox.trial_holds import counts_as_in_sync
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.rereads.patient_links import personal_kinds

MAX_PAGE_RECORDS: Final = 100  # records on the page, newest first; the export includes all
_WHEN: Final = {
    "visit": ("starts_at",),
    "result": ("issued_at", "taken_at"),
    "vaccination": ("date",),
    "request": ("submitted_at",),
}
_WHAT: Final = {
    "visit": ("speciality_name", "doctor_name"),
    "result": ("title",),
    "vaccination": ("infection", "vaccine"),
    "request": ("service_name",),
}
_HELD: Final = (
    PairState.CONFLICT,
    PairState.INVALID,
    PairState.AMBIGUOUS,
    PairState.QUARANTINED,
    PairState.REFUSED,
)
_BY_REASON: Final = {
    Reason.CORRECTION_HELD: "correcting",
    Reason.NOT_WITHDRAWN: "not_withdrawn",
    Reason.WITHDRAWN_BY_HAND: "clinic_only",
}
_BY_PAIR_STATE: Final = {
    PairState.CONFLICT: "checked",
    PairState.AMBIGUOUS: "checked",
    PairState.QUARANTINED: "checked",
    PairState.INVALID: "invalid",
    PairState.REFUSED: "refused",
    PairState.FOREIGN: "portal_only",
}
_BY_WAIT_REASON: Final[dict[str, str]] = {
    WaitReason.SIGNATURE: "signature",
    WaitReason.FINAL: "not_final",
    WaitReason.DEFAULTS: "waiting",
    WaitReason.RULES: "waiting",
    WaitReason.REGISTRY: "registry",
    WaitReason.ORGANIZATION: "registry",
    WaitReason.CONSENT: "uncovered",
    WaitReason.PAPER_CONSENT: "uncovered",
    WaitReason.ACCOUNT: "uncovered",
    WaitReason.STAGE: "waiting",
    WaitReason.DRAFT: "waiting",
    WaitReason.HELD_FIELD: "paused",
    WaitReason.UNREACHABLE: "delayed",
    WaitReason.LAST_READ: "delayed",
    WaitReason.RATE_LIMIT: "delayed",
}


class SentRecord(msgspec.Struct, frozen=True, kw_only=True):
    """One record as the citizen sees it.

    Attributes:
        when: A canonical date or time, or an empty string if it could not be read.
        state: The delivery status, which selects the message `record_<state>`.
        sent_at: The time of the last confirmed write, or None if there was none or it was not recorded.
        fields: All values that could be read.
        correction: The line that states the latest correction of a result.
        is_copy_outdated: Whether Gosuslugi displays an earlier version.
        warning: How Gosuslugi misleads about the record, if it does: a key of `RECORD_WARNING_LABELS`.
        is_edition_shown: Whether Gosuslugi is known to display the type of the registered document.
    """

    id: int
    kind: str
    when: str
    what: str
    state: str
    sent_at: float | None
    fields: Fields
    is_critical: bool = False
    correction: str = ""
    is_copy_outdated: bool = False
    warning: str = ""
    is_edition_shown: bool = False


class MissingReason(msgspec.Struct, frozen=True):
    """The reason why records of a kind may be missing: a message key, and a time or a count."""

    kind: str
    code: str
    detail: str = ""
    count: int = 0


class PolicyHistory(msgspec.Struct, frozen=True):
    flowed: list[SentRecord]
    more: int  # the number of records that are not listed
    why: list[MissingReason]
    policy: SentRecord | None = None


def policy_history(
    tx: Transaction, context: Context, choice: PolicyChoice, sync_status: Status, lang: str
) -> PolicyHistory:
    """Return a policy's history."""
    rows, withheld = visible_rows(tx, context, choice)
    flowed = describe(tx, context, rows, sync_status)
    why = [
        _missing_reason(context, kind, flowed, withheld=withheld, status=sync_status, lang=lang)
        for kind in personal_kinds(context)
    ]
    policy = describe(tx, context, policy_rows(tx, context, choice), sync_status)
    return PolicyHistory(
        flowed[:MAX_PAGE_RECORDS], max(0, len(flowed) - MAX_PAGE_RECORDS), why, next(iter(policy), None)
    )


def visible_rows(
    tx: Transaction, context: Context, choice: PolicyChoice
) -> tuple[list[PairRow], list[PairRow]]:
    """Return the records that the citizen may see, and those that are under review and only counted."""
    if choice.concealed:
        return [], []
    work = WorkingSet(tx, context)
    viewer = person_of_holder(choice.holder, choice.number)
    index = links.patient_index(context.cipher, choice.number)
    status = work.link_status(index)
    if status is None or choice.link is None or status.id != choice.link.id:
        return [], []  # the link has changed since the page was requested
    visible = list[PairRow]()
    held = list[PairRow]()
    for row in _medical_rows(work, index):
        decision = served_visibility(work, row, viewer=viewer)
        if not decision.is_concealed:
            (visible if decision.may_disclose else held).append(row)
    return visible, held


def _medical_rows(work: WorkingSet, patient: bytes) -> list[PairRow]:
    """Return the medical records under all of a patient's numbers, whether or not they may be disclosed."""
    kinds = personal_kinds(work.context)
    numbers = sorted(work.group(patient))
    ids = [id_ for number in numbers for id_ in pairs.ids_of_patient(work.tx, number, kinds)]
    return list(work.context.load_pairs(work.tx, ids).values())


def policy_rows(tx: Transaction, context: Context, choice: PolicyChoice) -> list[PairRow]:
    """Return the citizen's own policy records, which are stored and synchronized without a link."""
    if choice.obstacle or not (choice.verified or choice.link):
        return []
    index = links.patient_index(context.cipher, choice.number)
    return own_policies(WorkingSet(tx, context), index, person_of_holder(choice.holder, choice.number))


def own_policies(work: WorkingSet, index: bytes, viewer: Person) -> list[PairRow]:
    """Return the policies with a number that certainly describe the viewer."""
    numbers = sorted(work.group(index))
    ids = [id_ for number in numbers for id_ in pairs.ids_of_patient(work.tx, number, [POLICY])]
    rows = sorted(work.context.load_pairs(work.tx, ids).values(), key=lambda row: row.patient_index != index)
    return [row for row in rows if authorize(work, index, row.pair, viewer=viewer) is Access.ALLOWED]


def describe(
    tx: Transaction, context: Context, rows: Iterable[PairRow], sync_status: Status | None = None
) -> list[SentRecord]:
    """Return the existing records among `rows` with their delivery status, newest first."""
    existing = [row for row in rows if row.state not in (PairState.CLOSED, PairState.NO_CONSENT)]
    pending = {
        item.pair: item for item in deliveries.of_pairs(tx, [row.pair.id for row in existing]).values()
    }
    findings = audit_findings.of_pairs(tx, [row.pair.id for row in existing])
    records = []
    catalog = portal_catalog(tx, context)
    work = WorkingSet(tx, context)
    for row in existing:
        kind = row.pair.kind
        fields = as_shown(kind, readable_fields(context, row))
        definition = context.declared_kind(kind)
        if definition.is_appointment and row.pair.emias.presence == Presence.GONE:
            # The details may be another patient's, and the stored copy of a FER booking is never cleared.
            fields = fields | dict.fromkeys(definition.detail_fields)
        state, sent_at = _delivery_status(tx, context, row, pending.get(row.pair.id), catalog)
        if counts_as_in_sync(work, row):
            state = "both"
        elif state == "coming" and sync_status is not None:
            state = _obstacle_to_sending(kind, sync_status)[0] or state
        finding = next(iter(findings.get(row.pair.id, ())), None)
        if finding is not None and finding.what != "orphan" and state in ("both", "registered"):
            state = "checked"
        is_outdated = state != "both" and _is_copy_outdated(work, row, catalog)
        is_outdated |= bool(finding and finding.exposed)
        is_moved = is_reported_move(row.pair.gosuslugi) and is_shown_as_canceled(definition, row.pair)
        # An erasure deletes a moved booking, and leaves only its visit.
        if (state == "both" and is_moved) or (state == "not_booked" and row.pair.booking.move):
            state = "moved"
        warning = _warning(definition, row, is_outdated=is_outdated)
        edition = documents.registered_edition(tx, row.pair.id) if state == "registered" else None
        what, when = title_and_date(context, kind, fields)
        is_held = Reason.CORRECTION_HELD in reasons_of(row.pair)
        has_marks = not (is_held or is_canceled_result(kind, fields))
        statement = context.marks(kind).statement(row.pair.emias.doc) if has_marks else None
        correction = row.pair.result.correction.line if row.pair.result.correction and has_marks else ""
        records.append(
            SentRecord(
                id=row.pair.id,
                kind=kind,
                when=when,
                what=what,
                state=state,
                sent_at=sent_at,
                fields={} if is_held else fields,
                is_critical=statement is not None and statement.headlines > 0,
                correction=correction or (statement.correction if statement else ""),
                is_copy_outdated=is_outdated,
                warning=warning,
                is_edition_shown=bool(edition and catalog.is_shown(edition)),
            )
        )
    return sorted(records, key=lambda record: record.when, reverse=True)


def _is_copy_outdated(work: WorkingSet, row: PairRow, catalog: EditionCatalog) -> bool:
    if not work.context.kind_for(row.pair).personal or not is_copy_outdated(work, row):
        return False
    return may_be_seen(work.tx, row.pair, catalog)


def may_be_seen(tx: Transaction, pair: Pair, catalog: EditionCatalog) -> bool:
    """Return whether Gosuslugi has a copy that it is not known to hide."""
    edition = documents.registered_edition(tx, pair.id)
    return is_on_display(pair) and (not edition or catalog.is_shown(edition) is not False)


def shows_cancellation(kind: Kind, pair: Pair) -> bool:
    """Return whether Gosuslugi displays a record as canceled. FER reports a moved visit in this way too."""
    return is_cancelled(kind, pair.gosuslugi) or is_reported_move(pair.gosuslugi)


def is_shown_as_canceled(kind: Kind, pair: Pair) -> bool:
    """Return whether Gosuslugi displays a visit as canceled, although the clinic has not canceled it."""
    stands = pair.emias.presence == Presence.HERE and not is_cancelled(kind, pair.emias)
    return kind.is_appointment and stands and is_on_display(pair) and shows_cancellation(kind, pair)


def _warning(kind: Kind, row: PairRow, *, is_outdated: bool) -> str:
    pair = row.pair
    if is_shown_as_canceled(kind, pair):
        if is_cancelled(kind, pair.gosuslugi):
            return "canceling" if "E" in row.behind else "shown_canceled"
        return "moved" if kind.has_initial_status(pair.emias.current or {}) else ""
    if not is_outdated:
        return "moved" if pair.booking.move else ""
    return "canceled" if is_cancelled(kind, pair.emias) and not shows_cancellation(kind, pair) else "outdated"


def title_and_date(context: Context, kind: str, fields: Fields) -> tuple[str, str]:
    """Return the title and the date under which the citizen sees a record. Either can be empty."""
    definition = context.declared_kind(kind)
    summary = _WHAT.get(kind) or [
        name for name in definition.key if name != context.patient_field(definition)
    ]
    return (
        " · ".join(str(fields[name]) for name in summary if fields.get(name)),
        next((str(fields[name]) for name in _WHEN.get(kind, ()) if fields.get(name)), ""),
    )


def readable_fields(context: Context, row: PairRow) -> Fields:
    """Return the values from EMIAS, or else from Gosuslugi. Of an invalid record, return the valid values."""
    for side in (Side.EMIAS, Side.GOSUSLUGI):
        state = row.pair.side(side)
        if state.current:
            return state.current
        if (doc := state.doc) is not None:
            return context.mappings[row.pair.kind].read(side, doc).fields
    return {}


def last_sent_at(tx: Transaction, context: Context, pair: Pair) -> float | None:
    if context.declared_kind(pair.kind).channel == "remd":
        return _submitted_at(documents.of_pair(tx, context.cipher, pair.id))
    return _written_at(pair)


def _written_at(pair: Pair) -> float | None:
    return max(pair.gosuslugi.sent_at, pair.emias.sent_at) or None


def _submitted_at(stored: Iterable[documents.StoredDocument]) -> float | None:
    submitted = (DocumentState.SENT, DocumentState.REGISTERED)
    return max((item.changed_at for item in stored if item.state in submitted), default=None)


def _delivery_status(
    tx: Transaction, context: Context, row: PairRow, delivery: Delivery | None, catalog: EditionCatalog
) -> tuple[str, float | None]:
    """Return a record's status and the time at which it was last sent."""
    pair = row.pair
    sent_at = _written_at(pair)
    latest = None
    is_hidden = False
    channel = context.declared_kind(pair.kind).channel
    if channel == "remd":
        stored = documents.of_pair(tx, context.cipher, pair.id)
        latest = stored[-1].state if stored else None
        is_hidden = latest is DocumentState.REGISTERED and catalog.is_shown(stored[-1].edition) is False
        sent_at = _submitted_at(stored)
    reasons = reasons_of(pair)
    for reason, state in _BY_REASON.items():
        if reason in reasons:
            return state, sent_at
    has_no_copy = row.state == PairState.IN_SYNC and pair.gosuslugi.presence != Presence.HERE
    if has_no_copy or opens_no_task(pair, context.declared_kind(pair.kind)):
        return "not_booked" if channel == "fer" else "clinic_only", sent_at
    if row.state in _BY_PAIR_STATE or reasons & NO_FIRST_COPY:
        unsent = "recalled" if Reason.RECALLED in reasons else "not_connected"
        held = _BY_PAIR_STATE.get(row.state, unsent)
        # medmost's own check has stopped the document, so REMD has not seen it.
        rejection = rejection_of(pair) if held == "refused" else None
        is_stopped = rejection is not None and rejection.code.startswith("MM-DOC-")
        return "invalid" if is_stopped else held, sent_at
    if row.state == PairState.IN_SYNC:
        if pair.emias.presence != Presence.HERE:
            return "portal_only", sent_at
        return (
            "hidden" if is_hidden else "registered" if latest is DocumentState.REGISTERED else "both",
            sent_at,
        )
    if latest is DocumentState.SENT:
        return "registry", sent_at
    if delivery is None:
        return "coming", sent_at
    if delivery.is_failed or delivery.reason.startswith("MM-"):
        return "delayed", sent_at
    return _BY_WAIT_REASON.get(delivery.reason, "coming"), sent_at


def _obstacle_to_sending(kind: str, status: Status) -> tuple[str, str]:
    """Return the record status and the message key for a cause that stops a whole kind, or empty strings."""
    stats = status.kinds[kind]
    if (
        any(safety_stop.kind in ("", kind) for safety_stop in status.brakes)
        or stats.paused
        or any(system.paused for system in status.systems.values())
    ):
        return "paused", "held"
    if not Stage(stats.stage).share:
        return "waiting", "stage"
    unreachable = [side for side in Side if not status.systems[side.value].reachable]
    return ("delayed", f"silent_{unreachable[0].value}") if unreachable else ("", "")


def _missing_reason(
    context: Context,
    kind: str,
    records: list[SentRecord],
    *,
    withheld: list[PairRow],
    status: Status,
    lang: str,
) -> MissingReason:
    """Return the most severe reason that applies."""
    definition = context.declared_kind(kind)
    channel = definition.channel
    if channel == "none":
        return MissingReason(kind, "not_sent")
    if cause := _obstacle_to_sending(kind, status)[1]:
        return MissingReason(kind, cause)
    states = [record.state for record in records if record.kind == kind]
    undecided = [
        row
        for row in withheld
        if Reason.DISOWNED not in reasons_of(row.pair) and not opens_no_task(row.pair, definition)
    ]
    held = sum(row.pair.kind == kind and row.state in _HELD for row in undecided)
    if held := held + sum(state in ("checked", "correcting", "invalid", "refused") for state in states):
        return MissingReason(kind, "checked", count=held)
    for code, matching in (
        ("uncovered", ("uncovered",)),
        ("signature", ("signature",)),
        ("coming", ("coming", "registry", "delayed", "paused", "waiting")),
        ("hidden", ("hidden",)),
        ("not_connected", ("not_connected",)),
        ("not_final", ("not_final",)),
    ):
        if count := sum(state in matching for state in states):
            return MissingReason(kind, code, count=count)
    if channel == "fer":
        return MissingReason(kind, "booked_only")
    age = status.kinds[kind].freshness_seconds
    return MissingReason(kind, "all", "" if age is None else moscow_time(context.clock.now() - age, lang))
