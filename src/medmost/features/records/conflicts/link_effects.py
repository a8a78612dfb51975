"""Predict whether a decision on a policy's conflict suspends the citizen's link."""

from copy import deepcopy
from typing import Any

from msgspec import structs

from medmost.domain import decisions
from medmost.domain.patients.identity import ATTRIBUTES, compare_with_consenter, person_of
from medmost.domain.record import BOTH, Side
from medmost.features.records.conflicts.schemas import Consequence
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.patients.owners import would_expose_records
from medmost.sync.pairs.working_set import WorkingSet


def consequences_of(work: WorkingSet, row: PairRow, field: str, value: Any) -> list[Consequence]:
    """Return what follows if both systems get `value` (see `sync.identity.link_review`)."""
    if not row.pair.is_policy or field not in ATTRIBUTES:
        return []
    decided = deepcopy(row.pair)
    decisions.decide(decided, field, value)
    is_held = would_expose_records(work, structs.replace(row, pair=decided))
    status = work.link_status(row.patient_index)
    link = status and links.by_id(work.tx, work.context.cipher, status.id)
    holder = link and (link.confirmed.get(row.pair.id) or link.holder)
    cards = {side: person_of((row.pair.side(side).current or {}) | {field: value}) for side in BOTH}
    verdicts = {side: compare_with_consenter(holder, card).answer for side, card in cards.items() if holder}
    # At Gosuslugi, a small difference is only a field conflict.
    suspends = is_held or "different" in verdicts.values() or verdicts.get(Side.EMIAS) == "ambiguous"
    result: list[Consequence] = ["suspends_link"] if link and suspends and not link.suspension else []
    return [*result, "holds_policy"] if is_held else result
