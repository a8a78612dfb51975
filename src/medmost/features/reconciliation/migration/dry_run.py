"""The dry run of a migration, which ingests both systems into a temporary copy of the database.

The plan reports the result of applying the real pairing and planning rules to every current record. Nothing
is written to either system or to the real database.
"""

import copy
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, get_args

import msgspec

from medmost.domain.kinds import Kind
from medmost.domain.merge import MergeResult
from medmost.domain.record import BOTH, SYSTEM_NAMES, Side
from medmost.domain.states import Presence
from medmost.domain.visibility import is_never_sent, opens_no_task
from medmost.features.reconciliation.migration.schemas import Fate, OutcomeGroup, SampleObject
from medmost.features.rollout.mappings.coverage import Sample, absence_warning, coverage_of
from medmost.files.tempdir import PrivateDirectory
from medmost.queue.embedded import Wakeup
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.indexes import causes
from medmost.store.records.pairs import PairRow
from medmost.store.scratch_copy import copy_for_dry_run
from medmost.store.transaction import Transaction
from medmost.sync.inbound.linked_patients import LinkedPatients
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.rereads import connections
from medmost.systems.adapter.patients import DIRECTORY
from medmost.systems.contract import System
from medmost.systems.http.context_vars import set_temporarily
from medmost.translation import join

WRITES: tuple[Fate, ...] = ("create", "update", "delete")
MAX_EXAMPLES = 10
PAGE = 500
OUTCOME_BY_STATE = {
    "ambiguous": "refuse",
    "quarantined": "refuse",
    "refused": "refuse",
    "invalid": "invalid",
    "foreign": "foreign",
    "no_consent": "no_consent",
    "withheld": "withheld",
    "conflict": "differ",
}

Progress = Callable[[str, int, int | None], None]


class Plan(msgspec.Struct, kw_only=True):
    """The planned outcomes of a migration.

    `read` is the number of records read from each system. `errors` maps "kind system" to an error code if the
    system could not be read completely.
    """

    read: dict[str, int] = {}
    errors: dict[str, str] = {}
    groups: list[OutcomeGroup] = []
    warnings: list[dict[str, str]] = []  # by language

    def counts(self) -> dict[str, dict[str, int]]:
        """Return the number of objects by kind and outcome."""
        counts: dict[str, dict[str, int]] = {}
        for group in self.groups:
            by_outcome = counts.setdefault(group.kind, dict.fromkeys(get_args(Fate), 0))
            by_outcome[group.what] += group.count
        return counts

    def writes(self) -> dict[str, int]:
        """Return the number of planned writes to each system."""
        return {
            side.value: sum(
                group.count for group in self.groups if group.side is side and group.what in WRITES
            )
            for side in BOTH
        }


async def plan_migration(
    context: Context,
    database: Database,
    systems: Mapping[Side, System],
    kinds: Sequence[str],
    progress: Progress,
) -> Plan:
    """Read both systems in full and return the plan. Raise `Fatal` if the database cannot be copied."""
    with PrivateDirectory() as folder:
        path = Path(folder) / "state.db"
        await copy_for_dry_run(database, path)
        scratch = await SqliteDatabase(path).open()
        try:
            return await _build_plan(
                replace(context, schema_watch=copy.deepcopy(context.schema_watch)),
                scratch,
                systems,
                kinds,
                progress,
            )
        finally:
            await scratch.close()


async def _build_plan(
    context: Context,
    scratch: SqliteDatabase,
    systems: Mapping[Side, System],
    kinds: Sequence[str],
    progress: Progress,
) -> Plan:
    plan = Plan(read=dict.fromkeys(BOTH, 0))
    await connections.plan_all(context, scratch)
    first_new_id = await scratch.read(pairs.next_id)
    for kind in kinds:
        for side in BOTH:
            poller = Poller(context, scratch, systems[side], Wakeup())
            sample = Sample(context.mappings[kind], side)
            poller.on_records = sample.add if context.kind(kind).is_remote(side) else None

            def on_progress(done: int, total: int | None, step: str = f"{kind} {side}") -> None:
                progress(step, done, total)

            with set_temporarily(DIRECTORY, LinkedPatients(context, scratch)):
                result = await poller.poll_once(kind, "everything", on_progress=on_progress)
            plan.read[side.value] += result.read
            if result.error is not None:
                plan.errors[f"{kind} {side}"] = result.error.code
            coverage = coverage_of(context.mappings[kind], side, sample.docs, context.own_members[side])
            if warning := absence_warning(coverage):
                parts = [SYSTEM_NAMES[side], context.kind(kind).title, warning]
                plan.warnings.append(join(": ", parts).as_dict())
    for kind in kinds:
        classifier = _OutcomeClassifier(context, context.kind(kind), first_new_id)
        after: int | None = 0
        while after is not None:
            after = await scratch.read(partial(classifier.classify_page, after=after))
        plan.groups += classifier.groups.values()
    return plan


class _OutcomeClassifier:
    """A classifier that groups the pairs of one kind by outcome.

    Pairs with an ID of `first_new_id` or higher were created by the dry run.
    """

    def __init__(self, context: Context, kind: Kind, first_new_id: int) -> None:
        self._context = context
        self._kind = kind
        self._first_new_id = first_new_id
        self.groups: dict[tuple[Fate, Side | None], OutcomeGroup] = {}

    def classify_page(self, tx: Transaction, after: int) -> int | None:
        """Classify the next pairs. Return the ID of the last one, or None if there are no more."""
        ids = pairs.open_ids(tx, self._kind.name, after, PAGE)
        work = WorkingSet(tx, self._context)
        for row in work.open_pairs(ids):
            self._classify(row, plan_pair(work, row).merged)
        return ids[-1] if ids else None

    def _classify(self, row: PairRow, merged: MergeResult) -> None:
        if row.state in causes.STATES and opens_no_task(row.pair, self._kind):
            self._add_to_group(row, merged, "unsent", None, ())
        elif row.state in OUTCOME_BY_STATE and not merged.writes:
            what: Fate = OUTCOME_BY_STATE[row.state]  # type: ignore[assignment]  # every value is a valid Fate
            self._add_to_group(row, merged, what, None, merged.conflicts)
        elif merged.writes:
            for side, planned in merged.writes.items():
                outcome: Fate = "update" if planned.op == "put" else planned.op
                self._add_to_group(row, merged, outcome, side, planned.fields if planned.op == "put" else ())
        else:
            self._add_to_group(row, merged, self._outcome_without_writes(row), None, ())

    def _outcome_without_writes(self, row: PairRow) -> Fate:
        present_sides = [side for side in BOTH if row.pair.side(side).presence == Presence.HERE]
        if any(row.pair.side(side).current is None for side in present_sides):
            return "unread"
        if is_never_sent(row.pair, self._kind):
            return "unsent"
        if present_sides == [Side.EMIAS] and self._kind.on_demand_sides and not self._kind.personal:
            return "on_request"
        if len(present_sides) < 2:
            return "alone"
        return "link" if row.pair.id >= self._first_new_id else "level"

    def _add_to_group(
        self, row: PairRow, merged: MergeResult, what: Fate, side: Side | None, fields: Any
    ) -> None:
        group = self.groups.setdefault(
            (what, side), OutcomeGroup(kind=self._kind.name, what=what, side=side, fields={})
        )
        group.count += 1
        group.decided += any(decision.field in fields for decision in merged.decided)
        for name in fields:
            group.fields[name] = group.fields.get(name, 0) + 1
        if len(group.examples) < MAX_EXAMPLES:
            group.examples.append(self._example(row, sorted(fields)))

    def _example(self, row: PairRow, fields: Sequence[str]) -> SampleObject:
        gosuslugi = row.pair.gosuslugi
        emias = row.pair.emias
        current = emias.current or gosuslugi.current or {}
        values = [
            (
                name,
                mask_value((gosuslugi.current or {}).get(name)),
                mask_value((emias.current or {}).get(name)),
            )
            for name in fields
        ]
        return SampleObject(self._kind.masked_key(current), gosuslugi.ref, emias.ref, values)


def mask_value(value: Any) -> str:
    """Mask a value, leaving enough to recognize the type of difference but not the value itself."""
    if value is None:
        return "–"
    if isinstance(value, str):
        return f"{value[:1]}… ({len(value)})" if len(value) > 2 else "…"
    return f"[{len(value)}]" if isinstance(value, list) else "…"
