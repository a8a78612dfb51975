"""What Gosuslugi displays of a personal record now, and why a copy is outdated."""

from collections.abc import Sequence
from typing import Final

from medmost.app import App
from medmost.domain.pair import Pair
from medmost.domain.reasons import Reason, reasons_of
from medmost.domain.record import Side
from medmost.domain.states import DeliveryState, PairState, Presence
from medmost.domain.visibility import has_delivered_source, shows_wrong_copy
from medmost.domain.wait_reasons import WaitReason, explain
from medmost.features.records.pairs import store
from medmost.features.records.pairs.error_texts import failure_text
from medmost.features.records.pairs.schemas import OutdatedCopy
from medmost.i18n.labels import Label
from medmost.store import settings
from medmost.store.channels import documents
from medmost.store.controls import held_changes, stages
from medmost.store.records import audit_findings
from medmost.store.records.audit_findings import StoredFinding
from medmost.store.records.indexes import causes
from medmost.store.records.outbox import deliveries
from medmost.store.records.outbox.deliveries import Delivery, behind_since
from medmost.store.records.pairs import PairRow
from medmost.store.records.visible_records import VisibleRecords
from medmost.store.transaction import Transaction
from medmost.sync.pairs.appointments.forwarded_bookings import is_copy_outdated
from medmost.sync.pairs.outbox.trial_holds import counts_as_in_sync
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.rereads.patient_links import personal_kinds

_CAUSES: Final = {
    "held": Label("the record is held for review"),
    "conflict": Label("a conflict awaits a decision"),
    "finding": Label("an audit found a difference"),
    "paused": Label("sending is paused"),
    "safety_stop": Label("a safety stop holds the change"),
    "stage": Label("the rollout stage or a mapping change holds the change"),
    "dead": Label("the delivery has failed"),
    "outage": Label("Gosuslugi is not responding"),
    "failing": Label("Gosuslugi responds with an error"),
    "queued": Label("queued for sending"),
}
"""The cause `waiting` has the text of its delivery's reason instead."""
_RETRIED: Final = ("failing", "outage")


def visibility_rule(tx: Transaction, app: App) -> VisibleRecords:
    """Return the counterpart of `on_display` that counts many records without decrypting them."""
    kinds = {name: app.context.declared_kind(name) for name in personal_kinds(app.context)}
    return VisibleRecords(kinds, app.drafts.catalog(tx).is_shown)


def on_display(app: App, work: WorkingSet, row: PairRow, finding: StoredFinding | None) -> str:
    """Return what the citizen sees: `yes`, `no`, `previous`, `notice` or `wrong`."""
    pair = row.pair
    reasons = reasons_of(pair)
    if finding is not None and finding.exposed:
        return "wrong" if finding.what == "misplaced_copy" else "previous"
    if finding is not None and finding.what in audit_findings.MISSING_COPIES:
        return "no"
    if pair.gosuslugi.presence != Presence.HERE or Reason.WITHDRAWN_BY_HAND in reasons:
        return "no"
    edition = app.context.kind(pair.kind).sole_writer_sides and documents.registered_edition(work.tx, pair.id)
    if edition and app.drafts.catalog(work.tx).is_shown(edition) is False:
        return "no"
    if shows_wrong_copy(pair, app.context.kind(pair.kind), row.state, row.behind):
        return "wrong"
    if Reason.CORRECTION_HELD in reasons:
        return "notice"
    if counts_as_in_sync(work, row):
        return "yes"
    # Without a consent, medmost does not follow every change, so it cannot vouch for the copy.
    is_unknown = row.state == PairState.NO_CONSENT and not has_delivered_source(pair)
    is_outdated = is_copy_outdated(work, row)
    return "previous" if is_outdated or is_unknown else "yes"


class _Sending:
    """The pending deliveries of some pairs, and the controls that block them."""

    def __init__(self, tx: Transaction, app: App, ids: Sequence[int]) -> None:
        self.deliveries = {(row.pair, row.side): row for row in deliveries.of_pairs(tx, ids).values()}
        self._is_reachable = app.engine.reachable
        self._stages = stages.stages(tx) if self.deliveries else stages.Stages()
        self._paused_systems = settings.paused_systems(tx) if self.deliveries else ()
        self._stopped = {
            id_
            for stop in self._stages.stops
            for id_ in held_changes.among(
                tx, held_changes.held_by(stop, app.context.mappings)._replace(unreleased=True), ids
            )
        }

    def cause(self, delivery: Delivery, pair: Pair) -> str:
        """Return why a delivery is pending: a key of `_CAUSES`, or `waiting`."""
        if delivery.state == DeliveryState.FAILED:
            return "dead"
        if delivery.side in self._paused_systems or self._stages[delivery.kind].paused:
            return "paused"
        if f"{delivery.pair}.{delivery.side}" in self._stopped:
            return "safety_stop"
        is_written = self._stages.open_kinds([delivery.kind]) or self._stages.stopped_kinds([delivery.kind])
        if not is_written or delivery.reason == WaitReason.STAGE:
            return "stage"
        if not self._is_reachable[Side(delivery.side)] or delivery.reason == WaitReason.UNREACHABLE:
            return "outage"
        if delivery.is_failed or delivery.side in pair.delivery.failures or delivery.reason.startswith("MM-"):
            return "failing"
        return "waiting" if delivery.reason else "queued"


def describe_outdated(
    tx: Transaction, app: App, rows: Sequence[PairRow], values: bool
) -> dict[int, OutdatedCopy]:
    """Return the cause and age of outdated copies by pair ID, without those that have no known cause."""
    ids = [row.pair.id for row in rows]
    sending = _Sending(tx, app, ids)
    held = causes.of_pairs(tx, ids)
    findings = audit_findings.of_pairs(tx, ids)
    conflicts = store.conflict_starts(tx, [row.pair.id for row in rows if row.state == PairState.CONFLICT])
    now = app.context.clock.now()
    described = {}
    for row in rows:
        id_ = row.pair.id
        starts: dict[str, float | None] = {}  # by cause; the first cause is the one to remove
        if delivery := sending.deliveries.get((id_, Side.GOSUSLUGI)):
            starts[sending.cause(delivery, row.pair)] = behind_since(delivery, row.pair)
        if id_ in held and held[id_].outdated:
            starts["held"] = held[id_].since
        if id_ in conflicts:
            starts["conflict"] = conflicts[id_]
        if id_ in findings and findings[id_][0].exposed:
            starts["finding"] = findings[id_][0].found_at
        if not starts:
            continue
        cause = next(iter(starts))
        label = explain(delivery.reason) if delivery and cause == "waiting" else _CAUSES[cause]
        since = min((start for start in starts.values() if start is not None), default=None)
        error_code = delivery.reason if delivery and delivery.reason.startswith("MM-") else None
        described[id_] = OutdatedCopy(
            cause=cause,
            why={"ru": label.text("ru"), "en": label.text("en")},
            since=since,
            age_seconds=None if since is None else max(0, round(now - since)),
            last_error=failure_text(row.pair, Side.GOSUSLUGI, values) or error_code,
            next_attempt=max(delivery.not_before, now) if delivery and cause in _RETRIED else None,
        )
    return described
