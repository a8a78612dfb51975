"""Overview items for pauses and pending approvals."""

from medmost.domain.record import Side
from medmost.features.rollout.stages import pause_store
from medmost.features.rollout.stages.pause_store import pause_details
from medmost.i18n.names import iso
from medmost.operations.base import Attention
from medmost.store.controls import bulk_proposals, clinic_connections, mapping_versions, trials
from medmost.store.transaction import Transaction
from medmost.sync.remapping.mapping_amendments import amendments


def pending_attention_items(tx: Transaction) -> list[Attention]:
    """Return an `Attention` item for each pause and pending approval.

    In an approval, `by` is the proposer, `since` is the time of the proposal, and `page` is the console page
    that lists it.
    """
    items: list[Attention] = []
    for pause in pause_store.active(tx).values():
        scope: Attention = {"system": pause.of} if pause.of in tuple(Side) else {"kind": pause.of}
        items.append({"what": "paused", **scope, **pause_details(pause)})  # type: ignore[typeddict-item]  # all keys are valid
    proposed = [("/bulk", by, at) for by, at in bulk_proposals.waiting(tx)]
    proposed += sorted(  # one item for each request, however many clinics and kinds it names
        {
            ("/clinics", proposal.by, proposal.at)
            for kind, table in clinic_connections.load(tx).items()
            if kind != clinic_connections.LATER_KINDS
            for proposal in table.proposals.values()
        }
    )
    proposed += [
        ("/stages", proposal.proposed_by, proposal.proposed_at) for proposal in trials.proposals(tx).values()
    ]
    proposed += [
        ("/mappings", "", version.seen_at) for version in mapping_versions.in_state(tx, "waiting").values()
    ]
    proposed += [
        ("/mappings", amendment.by, amendment.at) for amendment in amendments(tx) if not amendment.holds
    ]
    return items + [
        {"what": "approval", "page": page, "by": by, "since": iso(at)} for page, by, at in proposed
    ]
