"""A dry run that shows how another version of the mappings would affect the stored pairs."""

from collections import Counter
from collections.abc import Mapping as Mapped
from dataclasses import replace

from medmost.domain.merge import MergeResult
from medmost.domain.pair import Pair
from medmost.domain.record import BOTH
from medmost.features.rollout.mappings.schemas import ChangedRecord, KindDifference
from medmost.logging import mask
from medmost.mapping.compiler import KindMapping
from medmost.mapping.version import changes, kind_hash, meaning
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.remap import remap_pair
from medmost.sync.pairs.replan import identifying_fields
from medmost.sync.pairs.working_set import WorkingSet

BATCH = 500
EXAMPLES = 5


def rule_differences(old: Mapped[str, KindMapping], new: Mapped[str, KindMapping]) -> list[KindDifference]:
    """Return the rule changes of each kind whose mapping differs semantically."""
    differences = []
    for kind in [*old, *(kind for kind in new if kind not in old)]:
        was = old.get(kind)
        now = new.get(kind)
        difference = KindDifference(
            kind=kind, was=kind_hash(was.rule) if was else "", now=kind_hash(now.rule) if now else ""
        )
        if difference.was != difference.now:
            difference.rules = changes(meaning(was.rule) if was else {}, meaning(now.rule) if now else {})
            differences.append(difference)
    return differences


def count_effects(
    tx: Transaction, context: Context, new: KindMapping, found: KindDifference
) -> KindDifference:
    """Add the effects of the new mapping on all open pairs of the kind to `found`, and return it."""
    remapped = replace(context, mappings=context.mappings | {found.kind: new}, active_remaps={})
    outcomes = Counter[str]()
    after = 0
    while ids := pairs.open_ids(tx, found.kind, after, BATCH):
        after = ids[-1]
        old_work = WorkingSet(tx, context)
        new_work = WorkingSet(tx, remapped)
        new_work.load(ids)
        for row in old_work.open_pairs(ids):
            found.pairs += 1
            effects = _outcomes_of(row, old_work, new_work)
            if not effects:
                continue
            found.changed += 1
            outcomes.update(effects)
            if len(found.examples) < EXAMPLES:
                key = mask(new.kind.masked_key(identifying_fields(row.pair) or {}))
                found.examples.append(ChangedRecord(row.pair.id, key, effects))
    found.outcomes = dict(sorted(outcomes.items()))
    return found


def _outcomes_of(row: PairRow, old_work: WorkingSet, new_work: WorkingSet) -> list[str]:
    """Return the effects of the new mapping on a pair, as stable identifiers.

    This modifies `row`, so the caller must discard it.
    """
    pair = row.pair
    before = {side: (pair.side(side).current, bool(pair.side(side).problems)) for side in BOTH}
    planned = plan_pair(old_work, row).merged
    if not remap_pair(pair, new_work.context.mappings[pair.kind]):
        return []
    effects: list[str] = []
    for side in BOTH:
        state = pair.side(side)
        (now, broken) = before[side]
        if state.problems and not broken:
            effects += [f"unreadable {side.value} {problem.field}" for problem in state.problems]
        elif broken and not state.problems:
            effects.append(f"readable {side.value}")
        elif now is not None and state.current is not None:
            names = [name for name, value in state.current.items() if value != now.get(name)]
            effects += [f"value {side.value} {name}" for name in names]
    return effects + _plans(planned, plan_pair(new_work, row).merged)


def read_outcomes(pair: Pair, changed_fields: set[str]) -> list[str]:
    """Return the effects on a pair whose documents the active mapping could not read."""
    effects = []
    for side in BOTH:
        state = pair.side(side)
        if state.is_unread and not state.has_doc:
            effects.append(f"reread {side.value}")
        # Without a baseline, it is unknown whether the previous mapping could read the record.
        verb = "unreadable" if state.baseline else "invalid"
        names = (problem.field.partition("[")[0] for problem in state.problems)
        effects += [f"{verb} {side.value} {name}" for name in names if name in changed_fields]
    return effects


def _plans(old: MergeResult, new: MergeResult) -> list[str]:
    effects = []
    for side, plan in new.writes.items():
        before = old.writes.get(side)
        if before is None or before.op != plan.op:
            effects.append(f"{plan.op} {side.value}")
        written = plan.fields if plan.op == "put" else {}
        effects += [
            f"carry {side.value} {name}" for name in written if before is None or name not in before.fields
        ]
    return effects + [f"conflict {name}" for name in new.conflicts if name not in old.conflicts]
