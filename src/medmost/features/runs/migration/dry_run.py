"""The dry run of a migration: the real thing on a copy of the state, which is thrown away.

What it says is what the rules of pairing and merging did with every record of both systems, read now. Nothing
is written to either system, nor to the state.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, get_args

import msgspec

from medmost.domain.kinds import Kind
from medmost.domain.merge import MergeResult, merge
from medmost.domain.record import BOTH, Side
from medmost.domain.states import PairState, Presence
from medmost.features.runs.migration.scratch_copy import copy_for_trial
from medmost.features.runs.schemas import Example, Fate, Group
from medmost.files.tempdir import PrivateFolder
from medmost.queue.embedded import Doorbell
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.context import Context
from medmost.systems.contract import System

WRITES: tuple[Fate, ...] = ("create", "update", "delete")
EXAMPLES = 10
PAGE = 500
HELD = {"ambiguous": "refuse", "quarantined": "refuse", "refused": "refuse", "invalid": "invalid",
        "foreign": "foreign", "no_consent": "no_consent", "conflict": "differ"}  # fmt: skip

Progress = Callable[[str, int, int | None], None]


class Plan(msgspec.Struct, kw_only=True):
    """`read`: records per system.

    `errors`: "kind system" -> code, where a system could not be read to its end.
    """

    read: dict[str, int] = {}
    errors: dict[str, str] = {}
    groups: list[Group] = []

    def counts(self) -> dict[str, dict[str, int]]:
        """kind -> what -> objects."""
        counts: dict[str, dict[str, int]] = {}
        for group in self.groups:
            numbers = counts.setdefault(group.kind, dict.fromkeys(get_args(Fate), 0))
            numbers[group.what] += group.count
        return counts

    def writes(self) -> dict[str, int]:
        """System -> writes."""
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
    """Reads both systems whole. Raises Fatal where no copy of the state can be made."""
    with PrivateFolder() as folder:
        path = Path(folder) / "state.db"
        await copy_for_trial(database, path)
        trial = await SqliteDatabase(path).open()
        try:
            return await _tried(
                replace(context, watch=copy.deepcopy(context.watch)), trial, systems, kinds, progress
            )
        finally:
            await trial.close()


async def _tried(
    context: Context,
    trial: SqliteDatabase,
    systems: Mapping[Side, System],
    kinds: Sequence[str],
    progress: Progress,
) -> Plan:
    plan, first = Plan(read=dict.fromkeys(BOTH, 0)), await trial.read(pairs.next_id)
    for kind in kinds:
        for side in BOTH:
            poller = Poller(context, trial, systems[side], Doorbell())

            def told(done: int, total: int | None, step: str = f"{kind} {side}") -> None:
                progress(step, done, total)

            passed = await poller.poll_once(kind, "everything", told=told)
            plan.read[side.value] += passed.read
            if passed.error is not None:
                plan.errors[f"{kind} {side}"] = passed.error.code
    for kind in kinds:
        sorter = _Sorter(context.kind(kind), first)
        after: int | None = 0
        while after is not None:
            rows, after = await trial.read(partial(_page, context=context, kind=kind, after=after))
            for row in rows:
                sorter.sort(row)
        plan.groups += sorter.groups.values()
    return plan


def _page(tx: Transaction, context: Context, kind: str, after: int) -> tuple[list[PairRow], int | None]:
    ids = pairs.open_ids(tx, kind, after, PAGE)
    return list(context.stored(tx, ids).values()), ids[-1] if ids else None


class _Sorter:
    """`first`: the id from which on pairs are new."""

    def __init__(self, kind: Kind, first: int) -> None:
        self._kind, self._first = kind, first
        self.groups: dict[tuple[Fate, Side | None], Group] = {}

    def sort(self, row: PairRow) -> None:
        merged = merge(row.pair, self._kind)
        if row.state in HELD and not (row.state == PairState.CONFLICT and merged.writes):
            what: Fate = HELD[row.state]  # type: ignore[assignment]  # words of Fate, all of them
            self._enter(row, merged, what, None, merged.conflicts)
        elif merged.writes:
            for side, planned in merged.writes.items():
                done: Fate = "update" if planned.op == "put" else planned.op
                self._enter(row, merged, done, side, planned.fields if planned.op == "put" else ())
        else:
            self._enter(row, merged, self._settled(row), None, ())

    def _settled(self, row: PairRow) -> Fate:
        here = [side for side in BOTH if row.pair.side(side).presence == Presence.HERE]
        if any(row.pair.side(side).now is None for side in here):
            return "unread"
        if len(here) < 2:
            return "alone"
        return "link" if row.pair.id >= self._first else "level"

    def _enter(self, row: PairRow, merged: MergeResult, what: Fate, side: Side | None, fields: Any) -> None:
        group = self.groups.setdefault(
            (what, side), Group(kind=self._kind.name, what=what, side=side, fields={})
        )
        group.count += 1
        group.decided += any(one.field in fields for one in merged.decided)
        for name in fields:
            group.fields[name] = group.fields.get(name, 0) + 1
        if len(group.examples) < EXAMPLES:
            group.examples.append(self._example(row, sorted(fields)))

    def _example(self, row: PairRow, fields: Sequence[str]) -> Example:
        g, e = row.pair.gosuslugi, row.pair.emias
        shown = e.now or g.now or {}
        values = [
            (name, value_shape((g.now or {}).get(name)), value_shape((e.now or {}).get(name)))
            for name in fields
        ]
        return Example(self._kind.masked_key(shown), g.ref, e.ref, values)


def value_shape(value: Any) -> str:
    """Enough to see what kind of a difference it is, and too little to know the value."""
    if value is None:
        return "–"
    if isinstance(value, str):
        return f"{value[:1]}… ({len(value)})" if len(value) > 2 else "…"
    return f"[{len(value)}]" if isinstance(value, list) else "…"
