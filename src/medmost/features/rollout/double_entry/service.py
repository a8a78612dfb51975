"""Handlers for the `entries.*` operations: comparisons, verdicts, corrections and statistics."""

import asyncio
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.kinds import DOUBLE_ENTRY_KINDS
from medmost.domain.rollout.criteria import ComparisonVerdict
from medmost.domain.rollout.stages import bucket_of
from medmost.domain.values import parse
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.common.service import coded_value_labels, field_title, resolve_kinds
from medmost.features.federal.documents.cda.preview import read_preview
from medmost.features.records.assignments import store as assignments
from medmost.features.records.assignments.service import check_not_assigned_to_other
from medmost.features.rollout.double_entry import review
from medmost.features.rollout.double_entry.access import may_review
from medmost.features.rollout.double_entry.corrections_sheet import check_sheet, write_sheet
from medmost.features.rollout.double_entry.schemas import (
    Corrections,
    CountEntries,
    Entry,
    EntryCounts,
    EntryPage,
    Judged,
    JudgeEntries,
    ListCorrections,
    ListEntries,
    ShowEntry,
    ShowNeeded,
)
from medmost.operations.effects import Effect, Loss
from medmost.store.controls import comparisons, stages
from medmost.store.controls import stages as kind_stages
from medmost.store.records.consents.links import patient_index
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.translation import gettext as _

GROUPING_KEYS = ("kind", "day", "operation", "organization", "field")


async def list_entries(app: App, request: ListEntries) -> EntryPage:
    """Return the comparisons after `after`, oldest first. By default, only those without a verdict."""
    kinds = [kind for kind in resolve_kinds(app, request.kind or None) if may_review(app.context, kind)]
    if not kinds:
        return EntryPage([], None, {})
    verdicts = (request.verdict,) if request.verdict else review.OPEN_VERDICTS
    limit = request.limit
    organization = request.organization or ""

    def read(tx: Transaction) -> EntryPage:
        page = comparisons.page(
            tx, verdicts, kinds, organization=organization, after=request.after or 0, limit=limit + 1
        )
        rows = [review.entry_line(tx, app.context, comparison) for comparison in page[:limit]]
        counts = comparisons.count_by_verdict(tx, kinds, organization)
        return EntryPage(rows, rows[-1].id if len(page) > limit else None, counts)

    return await app.database.read(read)


async def show_entry(app: App, request: ShowEntry) -> Entry:
    """Return a comparison. Raise `Fatal` (MM-ENTRY-NONE) if it is missing or in another organization."""

    def read(tx: Transaction) -> Entry:
        comparison = comparisons.by_id(tx, request.id)
        if comparison is None or (request.organization or "") not in ("", comparison.organization):
            raise Fatal("MM-ENTRY-NONE", _(t"comparison {request.id} does not exist"))
        kind = comparison.kind
        entry = review.entry_details(tx, app.context, comparison, values=request.values)
        entry.codes = coded_value_labels(app, kind)
        entry.titles = {name: field_title(app, kind, name) for name in entry.would_write or ()} | entry.titles
        if entry.would_write and kind in app.context.document_kinds:
            draft = app.drafts.previews(tx, [comparison.pair]).get(comparison.pair)
            entry.document = read_preview(draft.body).sections if draft and draft.body else []
        return entry

    return await app.database.read(read)


def judge_entries_effect(tx: Transaction, app: App, request: JudgeEntries) -> Effect:
    """Return the verdicts that change. An error by medmost can end a rollout."""
    targets = []
    losses = {}
    for id_ in request.ids:
        old = review.reviewable_comparison(tx, app.context, id_, request.verdict, request.organization)
        if old.verdict == review.stored_verdict(request.verdict) and old.judged_by and not request.reason:
            continue
        targets.append(f"comparison {id_} in {old.differing}: {old.verdict} -> {request.verdict}")
        if request.verdict == ComparisonVerdict.MEDMOST and stages.stages(tx)[old.kind].stage.share:
            warning = _(
                "An error by medmost can stop the sending of this data type and return it to its trial. "
                "Changing the verdict later does not undo that."
            )
            losses[old.kind] = Loss(f"rollout {old.kind}", warning)
    return Effect(tuple(targets), losses=tuple(losses.values()))


async def judge_entries(app: App, request: JudgeEntries) -> Judged:
    """Record a verdict on several comparisons atomically. See `review.record_verdict` for the errors."""

    def write(tx: Transaction) -> None:
        if not request.confirm(judge_entries_effect(tx, app, request)):
            return
        for id_ in request.ids:
            if (comparison := comparisons.by_id(tx, id_)) is not None:
                check_not_assigned_to_other(tx, app, comparison.pair, request)
                assignments.end(tx, [comparison.pair])
            review.record_verdict(
                tx,
                app.context,
                id_,
                request.verdict,
                request.actor,
                reason=request.reason,
                organization=request.organization,
            )

    await app.database.write(write)
    return Judged(request.ids, request.verdict)


async def list_corrections(app: App, request: ListCorrections) -> Corrections:
    """Return the required corrections. If `file` is set, also write them to an owner-only workbook."""
    kinds = resolve_kinds(app, request.kind or None)
    organization = request.organization or ""
    target = check_sheet(Path(request.file)) if request.file else None
    after = request.after or 0
    limit = request.limit or review.MAX_CORRECTIONS
    read = app.database.read if request.limit else app.database.read_long
    rows, more = await read(
        lambda tx: review.corrections(
            tx, app.context, kinds, organization=organization, after=after, limit=limit
        )
    )
    if target is not None:
        await asyncio.to_thread(write_sheet, target, rows, request.lang)
    corrections = Corrections(rows, None if target is None else target.name)
    if request.limit and more is not None:
        corrections.more = more
    return corrections


async def show_needed(app: App, request: ShowNeeded) -> dict[str, str]:
    """Return, for each kind, whether users enter this patient's records `twice` or `once`.

    Raises:
        Fatal: MM-ENTRY-NUMBER if the policy number is invalid.
    """
    number = parse.policy_number(request.policy_number)
    if number is None:
        raise Fatal("MM-ENTRY-NUMBER", _("a policy number must have 16 or 9 digits"))
    return await app.database.read(lambda tx: needed(tx, app.context, number))


async def count_entries(app: App, request: CountEntries) -> list[EntryCounts]:
    """Return the number of comparisons and the error rates of medmost and of users.

    Raises:
        Fatal: MM-ENTRY-BY if `by` contains no valid grouping key.
    """
    kinds = resolve_kinds(app, request.kind or None)
    by = [name for name in GROUPING_KEYS if name in request.by]
    if not by:
        allowed = ", ".join(GROUPING_KEYS)
        raise Fatal("MM-ENTRY-BY", _(t"statistics can be grouped by: {allowed}"))
    now = datetime.fromtimestamp(app.context.clock.now(), MOSCOW)
    since = f"{now - timedelta(days=request.days - 1):%Y-%m-%d}" if request.days else ""
    rows = await app.database.read(lambda tx: comparisons.sum_counters(tx, kinds, by, since=since))
    return [
        EntryCounts(
            **row,
            medmost_rate=round((row["medmost"] + row["undecided"]) / max(row["compared"], 1), 6),
            people_rate=round((row["gosuslugi"] + row["emias"]) / max(row["compared"], 1), 6),
        )
        for row in rows
    ]


def needed(tx: Transaction, context: Context, policy_number: str) -> dict[str, Any]:
    """Return `twice` for each kind that users enter in both systems, and `once` if medmost synchronizes it.

    The policy number is not stored.
    """
    bucket = bucket_of(context.cipher.stable_index(patient_index(context.cipher, policy_number)))
    stages = kind_stages.stages(tx)
    return {
        kind: "once" if stages[kind].stage.writes(bucket) else "twice"
        for kind in DOUBLE_ENTRY_KINDS
        if kind in context.mappings
    }
