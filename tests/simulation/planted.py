"""Planted faults, which prove that each invariant of the whole-engine simulation can fail.

A fault is a function that receives `patch(owner, name, value)` and installs a faulty implementation.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from dataclasses import replace as replace_fields
from itertools import count
from typing import Any

import structlog
from msgspec.structs import replace

from medmost.domain import merge, safety_stops
from medmost.domain.appointments import plans as appointment_plans
from medmost.domain.appointments import values as appointment_values
from medmost.domain.appointments.table import Action, Flow, Phase
from medmost.domain.errors import MedmostError, Refused
from medmost.domain.record import Observation, Side
from medmost.domain.results import canceled_results
from medmost.domain.states import DeliveryState
from medmost.features.records.conflicts import service as conflict_service
from medmost.store import erasure
from medmost.store.history import journal
from medmost.store.records.consents import links
from medmost.store.records.consents.ended_consents import ConsentHistory
from medmost.store.records.outbox import deliveries
from medmost.sync.inbound import unstored_versions, webhooks
from medmost.sync.matching import erased_patients
from medmost.sync.outbound import final_rejections, read_backs, send
from medmost.sync.outbound.attempt import Attempt
from medmost.sync.pairs import planning
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.contract import Write
from medmost.systems.http.limits import CallLimits
from simulation.effect_log import UNMAPPED_FIELD
from simulation.faults import FAILING_WRITES
from simulation.runner import Plan
from simulation.transport import SimTransport

Patch = Callable[[Any, str, Any], None]


@dataclass(frozen=True)
class PlantedFault:
    name: str
    install: Callable[[Patch], None]
    invariant: str  # the prefix of the expected violation
    plan: Plan


FAULTS: list[PlantedFault] = []
BASE_PLAN = Plan(
    seed=0,
    actions=60,
    actions_per_second=2.0,
    patients=5,
    idle_seconds=0.0,
    fault_free=True,
    forced_rate=5.0,
    initial_age=900.0,
    convergence_timeout=300.0,
)
"""A short run without random faults, which would often stop the engine before it reaches the planted one."""
BOTH_EDIT = ("both edit one field",)


def violates(
    invariant: str, collection: str = "", forced: tuple[str, ...] = BOTH_EDIT, **overrides: Any
) -> Callable[[Callable[[Patch], None]], None]:
    """Return a decorator that adds a function to `FAULTS`.

    Args:
        invariant: The prefix of the expected violation.
        collection: The collection that the runs need in addition to policies.
        forced: The events that expose the fault.
        overrides: Other differences from `BASE_PLAN`.
    """
    collections = ("policies", collection) if collection else ("policies",)
    plan = replace_fields(BASE_PLAN, collections=collections, forced_faults=forced, **overrides)
    return lambda install: FAULTS.append(PlantedFault(install.__name__, install, invariant, plan))


def wrap(patch: Patch, owner: Any, name: str, faulty: Callable[..., Any]) -> None:
    """Replace a function with `faulty`, which receives the original function and then its arguments."""
    original = getattr(owner, name)
    patch(owner, name, lambda *arguments, **keywords: faulty(original, *arguments, **keywords))


def _alter_writes(patch: Patch, alter: Callable[[Any], Any]) -> None:
    wrap(
        patch,
        DeclarativeSystem,
        "write",
        lambda original, self, write, *rest: original(self, alter(write), *rest),
    )


def _omit_header(patch: Patch, name: str) -> None:
    def faulty(original: Any, self: SimTransport, request: Any) -> Any:
        headers = {key: value for key, value in request.headers.items() if key != name}
        return original(self, replace(request, headers=headers))

    wrap(patch, SimTransport, "__call__", faulty)


# ---------------------------------------------------------------- merging
@violates("lost")
def change_reverted_in_its_source(patch: Patch) -> None:
    def faulty(original: Any, pair: Any, kind: Any, field: Any, result: merge.MergeResult) -> None:
        if merge.changed(pair.gosuslugi, field.name) and not merge.changed(pair.emias, field.name):
            result.add_write(Side.GOSUSLUGI, field.name, pair.emias.current.get(field.name))
        else:
            original(pair, kind, field, result)

    wrap(patch, merge, "_merge_change", faulty)


@violates("out-of-sync")
def changes_ignored(patch: Patch) -> None:
    patch(merge, "_merge_change", lambda *_: None)


@violates("conflict")
def manual_field_overwritten(patch: Patch) -> None:
    def faulty(original: Any, *arguments: Any, **keywords: Any) -> merge.MergeResult:
        result = original(*arguments, **keywords)
        if values := result.conflicts.pop("last_name", None):
            result.add_write(Side.EMIAS, "last_name", values[0])
        return result

    wrap(patch, planning, "merge", faulty)


def _replace_action(patch: Patch, wrong: Callable[..., Action | None]) -> None:
    """Override the decision table of appointments in the cases for which `wrong` returns an action."""

    def faulty(original: Any, clinic: Any, portal: Any, agreed: Any, flow: Flow, **facts: bool) -> Action:
        action: Action = original(clinic, portal, agreed, flow, **facts)
        return wrong(action, clinic, portal != agreed and portal.stands) or action

    wrap(patch, appointment_values, "decide", faulty)


@violates("order", "visits", busy=True)
def cancellation_overruled(patch: Patch) -> None:
    _replace_action(patch, lambda action, *_: Action.SHOW if action is Action.CANCEL else None)


@violates("order", "visits", ("changed at both",) * 8, busy=True, actions=30, patients=48)
def cancellation_declined_after_the_clinics_move(patch: Patch) -> None:
    def faulty(original: Any, clinic: Any, portal: Any, agreed: Any, flow: Flow, **facts: bool) -> Action:
        action: Action = original(clinic, portal, agreed, flow, **facts)
        return Action.SHOW if action is Action.CANCEL and clinic != agreed else action

    wrap(patch, appointment_values, "decide", faulty)


@violates("no-reason", "visits", busy=True)
def move_declined_without_a_reason(patch: Patch) -> None:
    patch(appointment_plans, "_note", lambda *_: None)


@violates("history", "visits", busy=True)
def attended_visit_moved(patch: Patch) -> None:
    def wrong(action: Action, clinic: Any, has_request: bool) -> Action | None:
        return (
            Action.SEND if action is Action.SHOW and clinic.phase is Phase.ATTENDED and has_request else None
        )

    _replace_action(patch, wrong)
    patch(
        appointment_plans,
        "_differs",
        lambda pair, _, name: name != "status" and merge.changed(pair.gosuslugi, name),
    )


@violates("operator", "visits", busy=True)
def ended_visit_needs_operator(patch: Patch) -> None:
    patch(appointment_plans, "_plan_clinic_record", lambda *_: None)


@violates("not-booked", "visits", busy=True, convergence_timeout=120.0)
def unlinked_booking_ignored(patch: Patch) -> None:
    patch(unstored_versions, "_is_handled_without_link", lambda *_: False)


@violates("deleted", "visits", ("deleted while edited",), busy=True)
def delete_ignores_edits(patch: Patch) -> None:
    def faulty(
        original: Any, pair: Any, kind: Any, target: Side, result: merge.MergeResult, now: float
    ) -> None:
        original(pair, kind, target, result, now)
        if result.conflicts.pop(merge.WHOLE_RECORD, None):
            result.writes[target] = merge.PlannedWrite("delete", {})

    wrap(patch, merge, "_merge_delete", faulty)


@violates("decided-twice", forced=(*BOTH_EDIT, "two operators decide"), busy=True)
def outdated_decision_accepted(patch: Patch) -> None:
    def faulty(original: Any, *arguments: Any) -> None:
        with suppress(MedmostError):
            original(*arguments)

    wrap(patch, conflict_service, "decide", faulty)


# ---------------------------------------------------------------- writing
@violates("duplicate", "visits", (*3 * ("response lost",), "webhook lost"), rules=("doubles",), busy=True)
def create_retried_as_new(patch: Patch) -> None:
    async def find_nothing(*_: Any) -> None:
        return None

    numbers = count()
    patch(send, "_find_existing", find_nothing)
    _alter_writes(patch, lambda write: replace(write, key=f"{write.key}-{next(numbers)}"))


@violates("blind-write")
def expected_version_omitted(patch: Patch) -> None:
    _omit_header(patch, "If-Match")


@violates("idempotency")
def idempotency_key_omitted(patch: Patch) -> None:
    _omit_header(patch, "Idempotency-Key")


@violates("field-lost", forced=("unmapped field",))
def unmapped_fields_dropped(patch: Patch) -> None:
    _alter_writes(patch, lambda write: replace(write, doc=write.doc | {UNMAPPED_FIELD: None}))


@violates("echo", idle_seconds=130.0)
def last_write_repeated_after_polling(patch: Patch) -> None:
    written: dict[Side, Any] = {}

    async def remember(original: Any, self: DeclarativeSystem, *arguments: Any) -> Any:
        response = await original(self, *arguments)
        if isinstance(response, Observation):
            written[self.side] = response
        return response

    async def repeat(original: Any, self: DeclarativeSystem, *arguments: Any) -> Any:
        async for page in original(self, *arguments):
            yield page
        with suppress(MedmostError):
            last = written.get(self.side)
            if last and (record := await self.read(last.kind, last.ref)) and record.doc:
                key = f"repeat-{record.ref}-{record.version}"
                await self.write(
                    Write(
                        kind=record.kind,
                        ref=record.ref,
                        doc=record.doc,
                        base=record.doc,
                        expected=record.version,
                        key=key,
                        origin=None,
                    )
                )

    wrap(patch, DeclarativeSystem, "write", remember)
    wrap(patch, DeclarativeSystem, "changes", repeat)


@violates("too-early", forced=("429 with seconds", "429 with a date"))
def retry_after_ignored(patch: Patch) -> None:
    patch(CallLimits, "back_off", lambda *_: None)


@violates(
    "deletes",
    "visits",
    ("mass deletion",),
    forced_rate=500.0,
    actions=8,
    patients=40,
    busy=True,
    in_sync_share=1.0,
)
def mass_deletion_propagated(patch: Patch) -> None:
    patch(safety_stops, "deletes", lambda *_: safety_stops.PASSED)


# ---------------------------------------------------------------- reading
@violates("stale", forced=("webhook lost",))
def polled_updates_skipped(patch: Patch) -> None:
    async def faulty(original: Any, *arguments: Any) -> Any:
        async for page in original(*arguments):
            yield replace(page, observations=[record for record in page.observations if record.version == 1])

    wrap(patch, DeclarativeSystem, "changes", faulty)


@violates("invalid-webhook", forced=("webhook forged",))
def webhook_signature_not_checked(patch: Patch) -> None:
    patch(webhooks.Receiver, "_is_signed", lambda *_: True)


# ---------------------------------------------------------------- patients
@violates("no-consent", "visits", 2 * ("unlinked",), actions_per_second=0.3, busy=True)
def revocation_not_stored(patch: Patch) -> None:
    patch(links, "revoke", lambda tx, id_, at: b"no such patient")


@violates("wrong-patient", "results", busy=True)
def update_mixed_up_with_previous_write(patch: Patch) -> None:
    previous: dict[tuple[Side, str], Any] = {}

    def faulty(original: Any, self: DeclarativeSystem, write: Write, *rest: Any) -> Any:
        doc = previous.get((self.side, write.kind), write.doc) if write.ref else write.doc
        previous[self.side, write.kind] = write.doc
        return original(self, replace(write, doc=doc), *rest)

    wrap(patch, DeclarativeSystem, "write", faulty)


@violates("double-link")
def account_linked_repeatedly(patch: Patch) -> None:
    def faulty(original: Any, tx: Any, *arguments: Any, **keywords: Any) -> int | None:
        link_id = original(tx, *arguments, **keywords)
        tx.execute("DROP INDEX IF EXISTS link_account")
        tx.execute("UPDATE link SET account_index = (SELECT MIN(account_index) FROM link)")
        return link_id

    wrap(patch, links, "add", faulty)


@violates("no-consent", "visits", 2 * ("unlinked",), actions_per_second=0.3, busy=True)
def repeated_import_undoes_withdrawal(patch: Patch) -> None:
    patch(ConsentHistory, "is_outdated", lambda *_: False)


@violates("not-erased", idle_seconds=130.0)
def erased_key_retained(patch: Patch) -> None:
    patch(erasure, "key_path_of", lambda *_: "")


@violates("not-booked", "visits", busy=True, idle_seconds=30.0)
def erased_citizens_booking_ignored(patch: Patch) -> None:
    patch(erased_patients, "_must_stay_true", lambda *_: False)


@violates("leaked")
def record_contents_logged(patch: Patch) -> None:
    def log(write: Write) -> Write:
        structlog.get_logger().warning("writing a record", doc=write.doc)
        return write

    _alter_writes(patch, log)


# ---------------------------------------------------------------- the outcome for the citizen
@violates("outdated", "results", (*5 * ("unlinked",), "deleted while edited"), busy=True, in_sync_share=1.0)
def hold_blocks_retraction(patch: Patch) -> None:
    patch(planning, "plan_retractions", lambda *_: {})


@violates("outdated", "results", busy=True)
def canceled_copy_keeps_values(patch: Patch) -> None:
    patch(canceled_results, "CLEARED", ("conclusion",))


@violates("not-booked", "visits", ("schedule shortened",), busy=True)
def rejected_booking_only_held(patch: Patch) -> None:
    patch(appointment_plans, "ANY_REJECTION", "no such entry")


@violates("not-booked", "visits", ("schedule shortened",), busy=True)
def rejected_move_only_held(patch: Patch) -> None:
    patch(final_rejections, "writes_appointment", lambda _, sent: sent.op == "create")
    patch(planning, "plan_retractions", lambda *_: {})


@violates("history", "visits", 4 * ("history removed",), busy=True, in_sync_share=1.0)
def portal_deletion_not_reviewed(patch: Patch) -> None:
    patch(merge, "_delete_needs_review", lambda *_: False)


@violates("not-shown", "results")
def results_never_created(patch: Patch) -> None:
    def faulty(work: Any, pair: Any, merged: merge.MergeResult) -> None:
        if pair.kind == "result":
            merged.writes.clear()

    patch(planning, "drop_past_creates", faulty)


@violates("unexplained", "results")
def results_held_without_cause(patch: Patch) -> None:
    def faulty(write: Write) -> Write:
        if write.kind == "result":
            raise Refused("MM-SYS-REFUSED", "отказ", "rejected")
        return write

    _alter_writes(patch, faulty)


# ---------------------------------------------------------------- storage
@violates("journal")
def hash_chain_broken(patch: Patch) -> None:
    calls = count()
    wrap(
        patch,
        journal,
        "chain",
        lambda original, previous, text: original(previous, text if next(calls) else b""),
    )


@violates("unpaired")
def failed_delivery_saved_without_pair(patch: Patch) -> None:
    def faulty(original: Any, tx: Any, rows: Any) -> None:
        rows = list(rows)
        original(
            tx, rows + [replace(row, pair=-1, state=DeliveryState.FAILED, reason="test") for row in rows[:1]]
        )

    wrap(patch, deliveries, "save", faulty)


@violates("unexplained", forced=("response lost",))
def retry_abandoned_silently(patch: Patch) -> None:
    def abandon(row: deliveries.Delivery) -> deliveries.Delivery:
        return (
            replace(row, state=DeliveryState.FAILED, reason="") if row.state == DeliveryState.WAITING else row
        )

    wrap(patch, deliveries, "save", lambda original, tx, rows: original(tx, [abandon(row) for row in rows]))


@violates("unnoticed", "results", forced=(FAILING_WRITES,))
def read_back_restarts_the_age(patch: Patch) -> None:
    def faulty(attempt: Attempt) -> None:
        attempt.work.drop_delivery(attempt.pair.id, attempt.side)
        attempt.finish()

    patch(read_backs, "_continue_after_read", faulty)


@violates("not-healed", "results", forced=(FAILING_WRITES,))
def failed_correction_is_abandoned(patch: Patch) -> None:
    def abandon(row: deliveries.Delivery) -> deliveries.Delivery:
        return replace(row, state=DeliveryState.FAILED) if row.keeps_failing else row

    wrap(patch, deliveries, "save", lambda original, tx, rows: original(tx, [abandon(row) for row in rows]))
