"""Explains whether the citizen sees each record on Gosuslugi, and why not."""

from typing import Final

from medmost.app import App
from medmost.domain.reasons import Reason
from medmost.domain.record import Side
from medmost.domain.wait_reasons import WaitReason
from medmost.features.citizens.citizen import history
from medmost.features.common.service import coded_value_labels
from medmost.features.daily_work.patients.choices import (
    BY_NAME,
    CORRECTION_ADVICE,
    IN_REVIEW,
    explanation,
    restricted_for,
)
from medmost.features.daily_work.patients.schemas import Explanation, PatientRecord
from medmost.features.daily_work.status.schemas import Status
from medmost.features.daily_work.tasks import snapshot
from medmost.features.daily_work.tasks.causes import (
    REMD_ADVICE,
    administrator_rejection,
    is_group_visit,
    is_other_zone,
)
from medmost.features.daily_work.tasks.grouping import ids_of_held, party_of
from medmost.features.daily_work.tasks.store import Problem
from medmost.features.records.pairs.display import on_display
from medmost.features.records.pairs.error_texts import declined_text
from medmost.features.records.pairs.service import pair_lines
from medmost.i18n.labels import Label
from medmost.store.records import audit_findings
from medmost.store.records.indexes import causes
from medmost.store.records.indexes.causes import PairCause
from medmost.store.records.outbox import deliveries
from medmost.store.records.outbox.deliveries import Delivery, behind_since
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.consents.authorization import visibility_of
from medmost.sync.pairs.results.reviews import case_of
from medmost.sync.pairs.working_set import WorkingSet

_DELIVERED: Final = ("both", "registered", "portal_only")
_BY_CITIZEN_STATE: Final = {"signature": "unsigned", "checked": "conflict", "correcting": "correction_held"}


def explain_records(
    app: App,
    work: WorkingSet,
    rows: list[PairRow],
    status: Status,
    *,
    obstacle: Explanation | None,
    values: bool,
) -> list[PatientRecord]:
    """Describe records with the titles, dates and states of the citizen's own page."""
    found = explain_causes(app, work, rows, status, obstacle)
    findings = {pair: items[0] for pair, items in audit_findings.of_pairs(work.tx, list(found)).items()}
    held = {
        pair: PairCause(
            pair, item.kind, "", audit_findings.CAUSE, item.what, "", item.exposed, item.opened_at
        )
        for pair, item in findings.items()
    } | causes.of_pairs(work.tx, list(found))
    last_held_at = max((cause.since or 0.0 for cause in held.values()), default=0.0)
    all_tasks = snapshot.recent(work.tx, app.engine, after=last_held_at).tasks if held else []
    tasks = ids_of_held(work.tx, all_tasks, held.values())
    records = []
    for row, line in zip(rows, pair_lines(work.tx, app, rows, values), strict=True):
        cause = found[row.pair.id]
        # Only HIV tests are recognized by name, so this reason is a value. `pair_lines` journals the view.
        if values and cause and cause.code == Reason.RESTRICTED and (label := _restriction(work, row)):
            cause = restricted_for(label, cause.since)
        reasons = visibility_of(work, row).reasons
        is_named = values and reasons.isdisjoint({Reason.RESTRICTED, Reason.NO_CONSENT})
        fields = history.readable_fields(app.context, row) if is_named else {}
        title, date = history.title_and_date(app.context, row.pair.kind, fields)
        records.append(
            PatientRecord(
                record=line,
                title=title,
                date=date,
                visible=on_display(app, work, row, findings.get(row.pair.id)),
                cause=cause,
                task=tasks.get(row.pair.id),
                booking_status=_booking_status(app, row) if is_named else "",
                declined=declined_text(row.pair, values) if is_named else None,
            )
        )
    return records


def _booking_status(app: App, row: PairRow) -> str:
    kind = app.context.declared_kind(row.pair.kind)
    copy = row.pair.gosuslugi.current
    if not kind.is_appointment or copy is None:
        return ""
    status = str(copy.get(kind.status_field) or "")
    label = coded_value_labels(app, kind.name).get(kind.status_field, {}).get(status, status)
    reason = copy.get(kind.reason_field) if kind.reason_field else None
    return f"{label}: {reason}" if reason else label


def explain_causes(
    app: App, work: WorkingSet, rows: list[PairRow], status: Status, obstacle: Explanation | None = None
) -> dict[int, Explanation | None]:
    """Return why each record is not simply delivered, by pair ID. `obstacle` describes a missing consent."""
    ids = [row.pair.id for row in rows]
    described = {record.id: record for record in history.describe(work.tx, app.context, rows, status)}
    held = causes.of_pairs(work.tx, ids)
    findings = audit_findings.of_pairs(work.tx, ids)
    pending = {delivery.pair: delivery for delivery in deliveries.of_pairs(work.tx, ids).values()}

    def explain(row: PairRow) -> Explanation | None:
        own = described.get(row.pair.id)
        reasons = visibility_of(work, row).reasons
        if hold := held.get(row.pair.id):
            if is_other_zone(hold.detail):
                return explanation("other_zone", hold.since)
            if code := administrator_rejection(hold.cause, hold.detail):
                return explanation(hold.cause, hold.since, advice=REMD_ADVICE[code])
            if is_group_visit(hold.detail):
                return explanation("group_visit", hold.since)
            party = party_of(Problem(hold.cause, hold.kind, hold.detail))
            advice = CORRECTION_ADVICE.get(party) if hold.cause in ("invalid", "refused") else None
            return explanation(hold.cause, hold.since, advice=advice)
        if items := findings.get(row.pair.id):
            return explanation(audit_findings.CAUSE, items[0].found_at)
        if reasons & {Reason.NO_CONSENT, Reason.LINK_SUSPENDED}:
            return obstacle or explanation(
                "suspended" if Reason.LINK_SUSPENDED in reasons else "consent_ended"
            )
        if excluded := reasons & {Reason.RESTRICTED, Reason.HORIZON}:
            return explanation(max(excluded).value, row.observed_at.get("emias"))
        return _delivery_cause(row, own.state if own else "coming", pending.get(row.pair.id), status)

    return {row.pair.id: explain(row) for row in rows}


def _restriction(work: WorkingSet, row: PairRow) -> Label | None:
    if case_of(work.tx, work.context, row.pair):
        return IN_REVIEW
    doc = row.pair.emias.doc
    return (
        BY_NAME
        if doc and work.context.mappings[row.pair.kind].read(Side.EMIAS, doc).is_restricted_by_name
        else None
    )


def _delivery_cause(
    row: PairRow, state: str, delivery: Delivery | None, status: Status
) -> Explanation | None:
    if state in _DELIVERED:
        return None
    code = _BY_CITIZEN_STATE.get(state, state)
    if delivery is None:
        return explanation(code, row.observed_at.get("emias"))
    is_failing = delivery.side in row.pair.delivery.failures and status.systems[delivery.side].reachable
    if delivery.is_failed:
        code = "dead"
    elif delivery.reason in (WaitReason.DEFAULTS, WaitReason.RULES):
        code = delivery.reason
    elif delivery.reason == WaitReason.ORGANIZATION:
        code = "rejected_organization"
    elif code == "coming" and delivery.reason.startswith((WaitReason.PARENT, WaitReason.PREVIOUS_HOLDER)):
        code = "parent"
    elif code == "uncovered" and delivery.reason == WaitReason.PAPER_CONSENT:
        code = "paper_recipients"
    elif code in ("coming", "delayed") and is_failing:
        code = "failing"
    elif code == "registry" and "remd" in status.channels_without_address:
        code = "no_remd_address"
    return explanation(code, behind_since(delivery, row.pair))
