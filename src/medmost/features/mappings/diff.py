"""Plan before apply: what another version of the mappings would change in the stored pairs.

Nothing is written.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping as Mapped

from medmost.crypto.cipher import Cipher
from medmost.domain.kinds import Kind
from medmost.domain.merge import MergeResult, merge
from medmost.domain.record import BOTH, Pair
from medmost.features.mappings.schemas import ChangedRecord, KindDifference
from medmost.logging import mask
from medmost.mapping.compiler import KindMapping
from medmost.mapping.version import changes, kind_hash, meaning
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.remap import remap_pair
from medmost.sync.pairs.replan import identifying_fields

BATCH, EXAMPLES = 500, 5


def rule_differences(old: Mapped[str, KindMapping], new: Mapped[str, KindMapping]) -> list[KindDifference]:
    """The kinds whose mappings mean something else, with what differs."""
    found = []
    for kind in [*old, *(kind for kind in new if kind not in old)]:
        was, now = old.get(kind), new.get(kind)
        one = KindDifference(
            kind=kind, was=kind_hash(was.rule) if was else "", now=kind_hash(now.rule) if now else ""
        )
        if one.was != one.now:
            one.rules = changes(meaning(was.rule) if was else {}, meaning(now.rule) if now else {})
            found.append(one)
    return found


def count_effects(
    tx: Transaction, cipher: Cipher, old: KindMapping, new: KindMapping, found: KindDifference
) -> KindDifference:
    """Adds to `found` what becomes of every stored pair of its kind."""
    after, outcomes = 0, Counter[str]()
    while ids := pairs.open_ids(tx, found.kind, after, BATCH):
        after = ids[-1]
        for row in pairs.by_ids(tx, cipher, ids).values():
            found.pairs += 1
            words = outcomes_of(row.pair, old.kind, new)
            if not words:
                continue
            found.changed += 1
            outcomes.update(words)
            if len(found.examples) < EXAMPLES:
                key = mask(new.kind.masked_key(identifying_fields(row.pair) or {}))
                found.examples.append(ChangedRecord(row.pair.id, key, words))
    found.outcomes = dict(sorted(outcomes.items()))
    return found


def outcomes_of(pair: Pair, old: Kind, new: KindMapping) -> list[str]:
    """What the new version does to one pair, in stable words.

    Changes the pair, which is thrown away after.
    """
    before = {side: (pair.side(side).now, bool(pair.side(side).problems)) for side in BOTH}
    planned = merge(pair, old)
    if not remap_pair(pair, new):
        return []
    words: list[str] = []
    for side in BOTH:
        state, (now, broken) = pair.side(side), before[side]
        if state.problems and not broken:
            words += [f"unreadable {side.value} {problem.field}" for problem in state.problems]
        elif broken and not state.problems:
            words.append(f"readable {side.value}")
        elif now is not None and state.now is not None:
            names = [name for name, value in state.now.items() if value != now.get(name)]
            words += [f"value {side.value} {name}" for name in names]
    return words + _plans(planned, merge(pair, new.kind))


def _plans(old: MergeResult, new: MergeResult) -> list[str]:
    words = []
    for side, plan in new.writes.items():
        before = old.writes.get(side)
        if before is None or before.op != plan.op:
            words.append(f"{plan.op} {side.value}")
        carried = plan.fields if plan.op == "put" else {}
        words += [
            f"carry {side.value} {name}" for name in carried if before is None or name not in before.fields
        ]
    return words + [f"conflict {name}" for name in new.conflicts if name not in old.conflicts]
