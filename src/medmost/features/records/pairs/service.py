"""Operations that list, search for and display pairs."""

import json
from collections.abc import Sequence
from typing import Any

import orjson
from msgspec import UNSET, structs

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.kinds import Kind, Style
from medmost.domain.pair import Pair
from medmost.domain.patients.insurance import DIFFERENCES
from medmost.domain.reasons import Reason, reasons_of, review_reason, review_reasons
from medmost.domain.record import BOTH, POLICY, Problem, Side, SideState
from medmost.domain.requests import history
from medmost.domain.states import DeliveryState, PairState, View
from medmost.domain.visibility import is_never_sent, opens_no_task
from medmost.domain.wait_reasons import explain
from medmost.features.common.service import (
    build_record_filter,
    coded_value_labels,
    field_title,
    kind_title,
    masked_key,
    parse_record_key,
    resolve_kinds,
)
from medmost.features.records.pairs import suspended
from medmost.features.records.pairs.display import describe_outdated, on_display
from medmost.features.records.pairs.error_texts import declined_text, failure_text, rejection_text
from medmost.features.records.pairs.schemas import (
    GAP,
    INSURANCE,
    MANUAL_REVIEW_STATES,
    OUTDATED,
    Card,
    CardSide,
    FindPairs,
    InsuranceCheck,
    InvalidField,
    ListPairs,
    PairCard,
    PairDelivery,
    PairSummary,
    ReleasePair,
    SentRow,
    ShowCard,
    ShowPairs,
    SideSummary,
)
from medmost.features.records.pairs.search import find_pair_ids
from medmost.mapping.invalid_values import wire_value
from medmost.operations.viewer import disclose
from medmost.store.channels import policy_checks
from medmost.store.history import journal
from medmost.store.records import audit_findings, outdated_copies, pairs
from medmost.store.records.conflicts import get_open
from medmost.store.records.indexes import causes, gaps
from medmost.store.records.outbox import deliveries
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.appointments.forwarded_bookings import forwarded_kinds
from medmost.sync.pairs.consents.authorization import visibility_of
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.registered_documents import registry_numbers
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.waits.postpone import PARENT_REASON_PREFIX
from medmost.systems.channels import EXCHANGE
from medmost.translation import gettext as _

DEFAULT_PAGE_SIZE = 200


async def list_pairs(app: App, request: ListPairs) -> list[PairSummary]:
    """Return the pairs in the requested state. By default, return the pairs that need review."""
    kinds = resolve_kinds(app, request.kind or None)
    states = [request.state] if request.state else list(MANUAL_REVIEW_STATES)

    def read(tx: Transaction) -> list[PairSummary]:
        record_filter = build_record_filter(app, request.clinic, request.assigned_to)
        limit = request.limit or DEFAULT_PAGE_SIZE
        after = request.after or 0
        if request.state == INSURANCE:
            ids = policy_checks.differing(tx, after, limit, record_filter) if POLICY in kinds else []
        elif request.state == GAP:
            ids = gaps.pair_ids(tx, kinds, limit, after, record_filter)
        elif request.state == OUTDATED:
            ids = outdated_copies.page(
                tx,
                [kind for kind in kinds if app.context.kind(kind).personal],
                app.context.clock.now(),
                record_filter,
                is_reachable=app.engine.reachable[Side.GOSUSLUGI],
                forwarded_kinds=forwarded_kinds(app.context),
                after=after,
                limit=limit,
            )
        elif causes.STATES.issuperset(states):
            ids = causes.page(tx, kinds, states, record_filter, after=after, limit=limit)
        else:
            ids = pairs.ids_in_states(tx, kinds, states, limit, after=after, record_filter=record_filter)
        withheld = (
            set()
            if request.state
            else suspended.withheld_ids(tx, app, kinds, record_filter, after=after, limit=limit)
        )
        rows = pairs.by_ids(tx, app.context.cipher, sorted({*ids, *withheld})[:limit])
        ordered = [rows[id_] for id_ in sorted(rows)]  # the last is the cursor
        lines = pair_lines(tx, app, ordered, request.values)
        if request.state == OUTDATED:
            described = describe_outdated(tx, app, ordered, request.values)
            return [structs.replace(line, outdated=described.get(line.pair)) for line in lines]
        return [
            structs.replace(line, hold=suspended.REASON) if line.pair in withheld else line for line in lines
        ]

    return await app.database.read(read)


def pair_lines(tx: Transaction, app: App, rows: Sequence[PairRow], values: bool = False) -> list[PairSummary]:
    """Build the list entries for pairs, with the findings of audits."""
    found = audit_findings.of_pairs(tx, [row.pair.id for row in rows])
    lines = [pair_line(app, row, values) for row in rows]
    for line in lines:
        line.findings = [finding.what for finding in found.get(line.pair, ())]
    return lines


def pair_line(app: App, row: PairRow, values: bool = False) -> PairSummary:
    """Build the list entry for a pair. If `values` is true, include the invalid values."""
    kind = row.pair.kind
    pair = row.pair
    gosuslugi, emias = (SideSummary(pair.side(side).ref, pair.side(side).presence) for side in BOTH)
    if values:
        disclose(View.LIST, pair.id)
    return PairSummary(
        pair=pair.id,
        kind=kind,
        key=masked_key(app, row),
        state=row.state,
        hold=review_reason(pair),
        refused=rejection_text(app, pair, values),
        problems=invalid_fields(app, pair, values),
        gaps=_gaps(app, pair, values),
        gosuslugi=gosuslugi,
        emias=emias,
        kind_title=kind_title(app, kind),
        withheld_for=_withheld_for(app, row),
    )


def _withheld_for(app: App, row: PairRow) -> str | None:
    kind = app.context.declared_kind(row.pair.kind)
    is_held_without_task = row.state in causes.STATES and opens_no_task(row.pair, kind)
    if is_held_without_task or (row.state == PairState.IN_SYNC and is_never_sent(row.pair, kind)):
        return Reason.CHANNEL.value
    if row.state == PairState.REFUSED and Reason.DISCARDED in review_reasons(row.pair):
        return Reason.DISCARDED.value
    if row.state != PairState.WITHHELD:
        return None
    reasons = reasons_of(row.pair)
    possible = (Reason.RESTRICTED, Reason.RECALLED, Reason.NOT_CONNECTED)
    return next((cause for cause in possible if cause in reasons), Reason.RESTRICTED).value


def invalid_fields(app: App, pair: Pair, values: bool) -> list[InvalidField]:
    return [
        _invalid_field(app, pair, side, item, values) for side in BOTH for item in pair.side(side).problems
    ]


def _gaps(app: App, pair: Pair, values: bool) -> list[InvalidField]:
    sides = [side for side in BOTH if pair.side(side).current is not None]
    return [_invalid_field(app, pair, side, gap, values) for side in sides for gap in pair.side(side).gaps]


def _invalid_field(app: App, pair: Pair, side: Side, problem: Problem, values: bool) -> InvalidField:
    mapping = app.context.mappings[pair.kind]
    return InvalidField(
        side=side.value,
        title=field_title(app, pair.kind, problem.field),
        **structs.asdict(problem),
        value=wire_value(mapping, side, problem.field, pair.side(side).doc) if values else UNSET,
    )


async def find_pairs(app: App, request: FindPairs) -> list[PairSummary]:
    """Return all records of a patient, or a single record by its identifier.

    Raises:
        Fatal: See `find_pair_ids`.
    """

    def read(tx: Transaction) -> list[PairSummary]:
        ids = find_pair_ids(tx, app, request.policy_number)
        return pair_lines(tx, app, list(pairs.by_ids(tx, app.context.cipher, ids).values()))

    return await app.database.read(read)


async def show_pairs(app: App, request: ShowPairs) -> list[PairCard]:
    """Return every pair that matches the key or identifier.

    Raises:
        Fatal: MM-CLI-NOPAIR if no pair matches.
    """
    if request.key:
        __, ids = await resolve_pairs(app, request)
    else:
        ids = await app.database.read(lambda tx: find_pair_ids(tx, app, request.kind))

    def read(tx: Transaction) -> list[PairCard]:
        rows = pairs.by_ids(tx, app.context.cipher, ids).values()
        if request.titles:
            return [_build_card(tx, app, row, request.values) for row in rows]
        return [PairCard(**_card_fields(tx, app, row, request.values)) for row in rows]

    cards = await app.database.read(read)
    if not cards:
        raise Fatal("MM-CLI-NOPAIR", _("there is no pair with this key"))
    return cards


async def show_card(app: App, request: ShowCard) -> Card:
    """Return the data for the detail page of a pair.

    Raises:
        Fatal: MM-CLI-NOPAIR if the pair does not exist.
    """
    return await app.database.read(
        lambda tx: _build_card(tx, app, _get_pair(tx, app, request.pair), request.values)
    )


def _build_card(tx: Transaction, app: App, row: PairRow, include_values: bool) -> Card:
    kind_name = row.pair.kind
    card_fields = _card_fields(tx, app, row, include_values)
    fields = [field.name for field in app.context.kind(kind_name).fields]
    conflicts = [get_open(tx, app.context.cipher, row.pair.id, field) for field in card_fields["conflicts"]]
    work = WorkingSet(tx, app.context)
    is_personal = app.context.kind(kind_name).personal
    findings = audit_findings.of_pairs(tx, [row.pair.id] if card_fields["findings"] else [])
    visible = (
        on_display(app, work, row, next(iter(findings.get(row.pair.id, ())), None)) if is_personal else ""
    )
    outdated = describe_outdated(tx, app, [row], include_values) if visible in ("previous", "wrong") else {}
    return Card(
        **card_fields,
        kind_title=kind_title(app, kind_name),
        key=masked_key(app, row),
        fields=fields,
        unfit=invalid_fields(app, row.pair, include_values),
        titles={field: field_title(app, kind_name, field) for field in fields},
        codes=coded_value_labels(app, kind_name),
        open={conflict.field: conflict.id for conflict in conflicts if conflict is not None},
        insurance=_insurance(tx, row),
        display=visibility_of(work, row).display if is_personal else "",
        visible=visible,
        outdated=outdated.get(row.pair.id),
        remd_numbers=registry_numbers(WorkingSet(tx, app.context), row),
        reasons=list(review_reasons(row.pair)),
        withheld_for=_withheld_for(app, row),
        unsynchronized=[field.name for field in app.context.kind(kind_name).fields if field.only],
        has_patient=row.patient_index is not None,
        incoming={
            side.value: json.dumps(state.doc, ensure_ascii=False, indent=2, default=str)
            for side in BOTH
            if include_values and (state := row.pair.side(side)).problems and state.has_doc
        },
    )


def _insurance(tx: Transaction, row: PairRow) -> InsuranceCheck | None:
    if not row.pair.is_policy:
        return None
    check = policy_checks.of_pairs(tx, [row.pair.id]).get(row.pair.id)
    if check is None or check.answered_at is None:
        return None
    since = check.since or check.answered_at
    return InsuranceCheck(check.finding, check.answered_at, since, check.finding in DIFFERENCES)


def _card_fields(tx: Transaction, app: App, row: PairRow, include_values: bool) -> dict[str, Any]:
    """Return the fields of a `PairCard`: current and baseline values, planned writes and history."""
    merged = plan_pair(WorkingSet(tx, app.context), row).merged
    if include_values:
        disclose(View.RECORD, row.pair.id)
    # The step that has withheld a record shows whether a name, a code or a label was the reason.
    has_story = include_values or Reason.RESTRICTED not in reasons_of(row.pair)
    story = journal.pair_history(tx, row.pair.id, latest=True) if has_story else []
    return {
        "pair": row.pair.id,
        "kind": row.pair.kind,
        "state": row.state,
        "hold": review_reason(row.pair),
        "refused": rejection_text(app, row.pair, include_values),
        "declined": declined_text(row.pair, include_values),
        "sides": {side.value: _card_side(row.pair.side(side), include_values) for side in BOTH},
        "would_do": {side.value: (plan.op, sorted(plan.fields)) for side, plan in merged.writes.items()},
        "gaps": _gaps(app, row.pair, include_values),
        "waiting_records": deliveries.count_waiting_for(tx, f"{PARENT_REASON_PREFIX}{row.pair.id}"),
        "findings": [item.what for item in audit_findings.of_pairs(tx, [row.pair.id]).get(row.pair.id, ())],
        "conflicts": sorted(merged.conflicts),
        "deliveries": [
            _delivery(delivery, row.pair, include_values)
            for delivery in deliveries.of_pairs(tx, [row.pair.id]).values()
        ],
        "story": [orjson.loads(entry) for entry in story],
        "history": _history(row.pair, app.context.kind(row.pair.kind)) if include_values else [],
    }


def _history(pair: Pair, kind: Kind) -> list[SentRow]:
    """Return the statuses from both systems, oldest first, each with the channel that it was sent through."""
    rows = []
    for name in (field.name for field in kind.fields if field.style is Style.GROW):
        gosuslugi_rows, emias_rows = ((pair.side(side).current or {}).get(name) or [] for side in BOTH)
        for row in history.merge_rows(gosuslugi_rows, emias_rows):
            # A row with an origin ID was written through the exchange channel.
            default_channel = EXCHANGE if row in gosuslugi_rows and row.get("origin") else ""
            channel = pair.request.row_channels.get(history.row_identifier(row), default_channel)
            rows.append(SentRow(str(row.get("title") or row["status_id"]), str(row["at"]), channel))
    return rows


def _card_side(state: SideState, include_values: bool) -> CardSide:
    problems = [
        f"{problem.field}: {problem.reason} ({problem.value_class}"
        f"{f'; allowed: {problem.allowed}' if problem.allowed else ''})"
        for problem in state.problems
    ]
    unconfirmed_op = state.sent.op if state.sent else None
    value_fields = {"now": state.current, "settled": state.baseline} if include_values else {}
    return CardSide(
        ref=state.ref,
        version=state.version,
        presence=state.presence,
        unanswered=unconfirmed_op,
        problems=problems,
        **value_fields,
    )


def _delivery(row: deliveries.Delivery, pair: Pair, include_values: bool) -> PairDelivery:
    message = explain(row.reason)
    return PairDelivery(
        side=row.side,
        state=DeliveryState.FAILED if row.is_failed else row.state,
        attempts=row.attempts,
        since=deliveries.behind_since(row, pair),
        next=row.not_before,
        reason=row.reason,
        why=message.as_dict(),
        response=failure_text(pair, row.side, include_values),
        correlation=row.correlation,
    )


def _get_pair(tx: Transaction, app: App, id_: int) -> PairRow:
    row = pairs.by_ids(tx, app.context.cipher, [id_]).get(id_)
    if row is None:
        raise Fatal("MM-CLI-NOPAIR", _(t"pair {id_} does not exist"))
    return row


async def resolve_pairs(app: App, request: ReleasePair | ShowPairs) -> tuple[Kind, list[int]]:
    """Return the kind and the IDs of the pairs that a request specifies, by ID or by kind and key."""
    if isinstance(request, ReleasePair) and request.pair is not None:
        id_ = request.pair
        row = await app.database.read(lambda tx: _get_pair(tx, app, id_))
        return app.context.kind(row.pair.kind), [id_]
    kind = app.context.kind(resolve_kinds(app, request.kind or "")[0])
    key = parse_record_key(kind, request.key or "")

    def read(tx: Transaction) -> list[int]:
        index = app.context.cipher.blind(f"key {kind.name}", key)
        return pairs.ids_by_keys(tx, kind.name, [index]).get(index, [])

    return kind, await app.database.read(read)
