"""Planted faults that each disable one rule of the exchange. Importing this module adds them to `FAULTS`."""

from functools import partial
from typing import Any

from msgspec.structs import replace

from medmost.domain import merge, pairing
from medmost.domain.pair import Pair
from medmost.domain.record import BOTH, Observation, Side
from medmost.domain.requests import current_status, history
from medmost.store.records.reads import cursors
from medmost.sync.inbound import ingest, poll, single_record
from medmost.sync.matching import find_pair
from medmost.sync.outbound import deferrals, requests, send, write_errors
from medmost.sync.outbound.deliver import Deliverer
from medmost.sync.pairs import planning, replan
from medmost.sync.pairs.consents import authorization
from medmost.sync.pairs.unit_of_work import UnitOfWork
from simulation.planted import BOTH_EDIT, Patch, violates, wrap

BUSY_POLICY = {"patients": 3, "actions": 150, "actions_per_second": 20.0, "convergence_timeout": 120.0}
"""Users edit a record again while medmost is still writing their previous edit."""


# ---------------------------------------------------------------- creates
@violates(
    "duplicate",
    "visits",
    (*4 * ("webhook lost",), "entered twice", "writes unavailable"),
    rules=("doubles",),
    busy=True,
    actions_per_second=0.3,
    poll_interval=(300.0, 900.0),
    convergence_timeout=2000.0,
)
def create_sent_without_search(patch: Patch) -> None:
    async def find_nothing(*_: Any) -> None:
        return None

    patch(send, "_find_existing", find_nothing)


@violates(
    "out-of-sync",
    "visits",
    ("entered twice", "moved", "key changed", "typo corrected", "webhook lost"),
    busy=True,
    patients=2,
    actions=120,
)
def any_key_match_adopted(patch: Patch) -> None:
    async def own(*_: Any) -> str:
        return "own"

    patch(Deliverer, "_classify_match", own)


@violates("lost", "visits")
def new_visit_dropped(patch: Patch) -> None:
    def match(original: Any, work: Any, record: Any, origin: Any) -> Any:
        return None if record.observation.kind == "visit" else original(work, record, origin)

    patch(ingest, "is_new_record", lambda *_: False)
    wrap(patch, find_pair, "match", match)


# The unique index rejects the second pair, and an exception ends the run.
@violates("raised", "visits", ("entered twice",), busy=True, rules=("doubles",))
def key_collision_ignored(patch: Patch) -> None:
    patch(find_pair, "match", lambda work, record, origin: origin or work.new_pair(record.observation.kind))
    patch(replan, "_handle_key_collision", lambda *_: False)


@violates("idempotency", "results", ("deleted while edited",), busy=True)
def incarnation_not_incremented(patch: Patch) -> None:
    def recreate(original: Any, pair: Pair, target: Side) -> None:
        before = pair.side(target).incarnation
        original(pair, target)
        pair.side(target).incarnation = before

    def confirm(original: Any, pair: Pair, kind: Any, target: Side, *arguments: Any) -> None:
        before = pair.side(target).incarnation
        original(pair, kind, target, *arguments)
        pair.side(target).incarnation = before

    wrap(patch, pairing, "recreate_side", recreate)
    wrap(patch, replan, "recreate_side", recreate)
    wrap(patch, pairing, "apply_write_response", confirm)


# ---------------------------------------------------------------- baselines
@violates("out-of-sync", forced=(*BOTH_EDIT, "slow"))
def baseline_updated_for_all_fields(patch: Patch) -> None:
    def faulty(original: Any, pair: Pair, *arguments: Any) -> None:
        original(pair, *arguments)
        for side in BOTH:
            pair.side(side).baseline = dict(pair.side(side).current or {})

    wrap(patch, pairing, "apply_write_response", faulty)


@violates("conflict", forced=(), **BUSY_POLICY)
def baseline_not_updated_after_write(patch: Patch) -> None:
    def faulty(original: Any, pair: Pair, *arguments: Any) -> None:
        baselines = {side: dict(pair.side(side).baseline or {}) for side in BOTH}
        original(pair, *arguments)
        for side in BOTH:
            pair.side(side).baseline = baselines[side]

    wrap(patch, pairing, "apply_write_response", faulty)


@violates("conflict", forced=(), **BUSY_POLICY)
def own_write_treated_as_change(patch: Patch) -> None:
    def faulty(original: Any, pair: Pair, kind: Any, target: Side, *arguments: Any) -> None:
        names = list(pair.side(target).sent.fields)
        original(pair, kind, target, *arguments)
        for name in names:
            pair.side(target).baseline.pop(name, None)

    wrap(patch, pairing, "apply_write_response", faulty)


@violates("lost", forced=3 * ("request lost",))
def timeout_treated_as_success(patch: Patch) -> None:
    def faulty(original: Any, attempt: Any, *arguments: Any) -> None:
        target = attempt.target
        source = attempt.pair.side(attempt.side.other)
        if attempt.request.op == "put":
            target.baseline = (target.baseline or {}) | target.sent.fields
            source.baseline = (source.baseline or {}) | target.sent.source
            target.sent = None
        original(attempt, *arguments)

    wrap(patch, write_errors, "_handle_transient_error", faulty)


# ---------------------------------------------------------------- merging
@violates("out-of-sync", "requests", busy=True)
def history_merged_as_scalar(patch: Patch) -> None:
    def faulty(original: Any, pair: Pair, kind: Any, field: Any, result: merge.MergeResult) -> None:
        original(pair, kind, replace(field, style="replace"), result)

    wrap(patch, merge, "_merge_change", faulty)


@violates("status", "requests", ("status changed",), busy=True)
def latest_row_is_current(patch: Patch) -> None:
    def exchange_rows(histories: current_status.Histories) -> current_status.StatusPlan:
        portal, clinic = histories.portal, histories.clinic
        latest = history.merge_rows(portal, clinic)[-1]
        unsent, unseen = history.missing_rows(portal, clinic), history.missing_rows(clinic, portal)
        return current_status.StatusPlan(latest, unsent, unseen, is_shown=True)

    patch(current_status, "plan_status", exchange_rows)


@violates("status", "requests", ("status changed",), busy=True)
def status_is_not_repeated(patch: Patch) -> None:
    patch(merge, "_repeat_status", lambda *_: None)


@violates("conflict")
def decided_conflicts_not_recorded(patch: Patch) -> None:
    patch(requests, "_record_decisions", lambda *_: None)


@violates("out-of-sync", forced=20 * ("slow",), actions=2, patients=1, convergence_timeout=30.0)
def synced_fields_written_again(patch: Patch) -> None:
    def faulty(original: Any, pair: Pair, *arguments: Any) -> merge.MergeResult:
        result = original(pair, *arguments)
        for name in result.in_sync:
            result.add_write(Side.EMIAS, name, (pair.emias.current or {}).get(name))
        return result

    wrap(patch, planning, "merge", faulty)


# ---------------------------------------------------------------- writing
@violates("lost", forced=(*BOTH_EDIT, "webhook lost", "webhook lost"))
def writes_are_unconditional(patch: Patch) -> None:
    async def faulty(original: Any, request: Any, system: Any) -> Any:
        if request.ref is not None and (current := await system.read(request.kind, request.ref)):
            request = replace(request, expected=current.version)
        return await original(request, system)

    wrap(patch, send, "_write", faulty)


@violates("conflict", forced=(), **BUSY_POLICY)
def sent_request_not_stored(patch: Patch) -> None:
    def faulty(original: Any, claim: deferrals.Claim, *arguments: Any, **keywords: Any) -> Any:
        request = original(claim, *arguments, **keywords)
        claim.row.pair.side(claim.side).sent = None
        return request

    wrap(patch, requests, "_build_request", faulty)


@violates("no-consent", "visits")
def consent_not_checked(patch: Patch) -> None:
    patch(authorization, "_consent_by_link", lambda *_: authorization.Consent.GIVEN)


# ---------------------------------------------------------------- reading
@violates("order", forced=("webhook late", "webhook duplicated", "webhook late"))
def older_version_replaces_newer(patch: Patch) -> None:
    def faulty(original: Any, work: UnitOfWork, record: Any) -> Any:
        row = original(work, record)
        observation = record.observation
        if row is not None and (state := row.pair.side(observation.side)).ref == observation.ref:
            state.version = min(state.version, observation.version - 1)
        return row

    wrap(patch, single_record, "find_or_create_pair", faulty)


@violates(
    "lost",
    forced=(*20 * ("killed at a commit",), "webhook lost"),
    poll_interval=(300.0, 900.0),
    actions=30,
    actions_per_second=0.02,
    patients=12,
    convergence_timeout=2000.0,
)
def cursor_saved_before_page(patch: Patch) -> None:
    async def faulty(
        original: Any, self: poll.Poller, kind: str, pages: Any, *arguments: Any, **keywords: Any
    ) -> None:
        async def cursor_first() -> Any:
            async for page in pages:
                await self.database.write(partial(_move_cursor, self.side, kind, dict(page.cursor)))
                yield page

        await original(self, kind, cursor_first(), *arguments, **keywords)

    wrap(patch, poll.Poller, "_ingest_pages", faulty)


def _move_cursor(side: Side, kind: str, position: dict[str, Any], tx: Any) -> None:
    cursors.move_cursor(tx, side.value, kind, position)


@violates("deleted")
def missing_record_treated_as_deleted(patch: Patch) -> None:
    def faulty(original: Any, tx: Any, context: Any, page: Any, **keywords: Any) -> Any:
        ingested = original(tx, context, page, **keywords)
        if cursor := keywords.get("cursor"):
            system, kind, _ = cursor
            listed = {observation.ref for observation in page}
            query = "SELECT X_ref, X_version FROM pair WHERE kind = ? AND X_presence = 'here'"
            deleted = [
                Observation(side=Side(system), kind=kind, ref=ref, version=version + 1, doc=None)
                for ref, version in tx.execute(query.replace("X", system[0]), (kind,)).fetchall()
                if ref not in listed
            ]
            original(tx, context, deleted, action="absence")
        return ingested

    wrap(patch, poll, "ingest_list_page", faulty)


@violates("lost")
def unchanged_records_not_counted(patch: Patch) -> None:
    def faulty(
        original: Any, self: UnitOfWork, system: str, kind: str, account: str, number: int = 1
    ) -> None:
        if account != "unchanged":
            original(self, system, kind, account, number)

    wrap(patch, UnitOfWork, "count", faulty)
