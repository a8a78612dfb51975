"""For the overview: what is paused, waits for a second person, or is a policy to be looked at."""

from __future__ import annotations

from medmost.domain.record import Side
from medmost.features.insurance.results import DIFFERS
from medmost.features.stages import pause_store
from medmost.features.stages.pause_store import pause_told
from medmost.i18n.names import iso
from medmost.operations.base import Attention
from medmost.store.channels import policy_checks
from medmost.store.controls import bulk_proposals, mapping_versions, trials
from medmost.store.transaction import Transaction
from medmost.sync.engine.mapping_amendments import amendments


def standing_acts(tx: Transaction) -> list[Attention]:
    """One item for each (console.ports.Attention). `by` whom, `since` when; `page`: where it waits."""
    found: list[Attention] = []
    for one in pause_store.standing(tx).values():
        place: Attention = {"system": one.of} if one.of in tuple(Side) else {"kind": one.of}
        found.append({"what": "paused", **place, **pause_told(one)})  # type: ignore[typeddict-item]  # its own keys
    proposed = [("/bulk", by, at) for by, at in bulk_proposals.waiting(tx)]
    proposed += [("/stages", one.proposed_by, one.proposed_at) for one in trials.proposals(tx).values()]
    proposed += [("/mappings", "", one.seen_at) for one in mapping_versions.known(tx, "waiting").values()]
    proposed += [("/mappings", one.by, one.at) for one in amendments(tx) if not one.holds]
    if differing := policy_checks.count_differing(tx):
        found.append({"what": "insurance", "code": DIFFERS, "kind": "policy", "count": differing})
    return found + [
        {"what": "approval", "page": page, "by": by, "since": iso(at)} for page, by, at in proposed
    ]
