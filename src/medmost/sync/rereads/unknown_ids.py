"""List the records that the clinic's system no longer knows or fails to return (rule: absence-is-no-delete).

Without `read.gone`, such a response is no deletion, so the copy stays. But medmost cannot vouch for it.
"""

from collections.abc import Collection, Mapping

from msgspec.structs import replace

from medmost.domain.reads import rereads
from medmost.domain.reads.read_purposes import VERIFY
from medmost.domain.reads.rereads import UNKNOWN, Reread
from medmost.domain.record import Side
from medmost.domain.states import Presence
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.inbound.suspicions import end_suspicion, suspect
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork


def record_unknown_ids(
    tx: Transaction, context: Context, kind: str, requested_at: Mapping[str, float], failed: Collection[str]
) -> None:
    """Suspect the records with these IDs, and list those that an earlier read did not find either."""
    work = UnitOfWork(tx, context, VERIFY.action)
    work.preload_refs(kind, Side.EMIAS, list(requested_at))
    for ref, at in requested_at.items():
        pair_id, _ = work.alias(kind, Side.EMIAS, ref)
        row = work.rows.get(pair_id or 0)
        if row is None or row.pair.emias.ref != ref or at < row.observed_at.get("emias", 0.0) <= work.now:
            continue
        _record(work, row, Reread(row.pair.emias.version, UNKNOWN, at), has_failed=ref in failed)
    finish(work)


def _record(work: UnitOfWork, row: PairRow, read: Reread, *, has_failed: bool) -> None:
    pair = row.pair
    suspicion = pair.reads.suspicion
    has_copy = pair.emias.presence == Presence.HERE and pair.gosuslugi.presence == Presence.HERE
    is_unsettled = has_failed and suspicion is not None and pair.emias.presence == Presence.HERE
    if not (has_copy or is_unsettled or pair.emias.was_deleted):
        if suspicion is not None:
            end_suspicion(work, row)
    elif suspicion is None or not rereads.repeats(read, suspicion):
        suspect(work, row, read)
    elif not suspicion.opened_at <= read.requested_at < suspicion.due_at:
        pair.reads.suspicion = replace(
            suspicion,
            due_at=work.now + suspicion.stated_seconds,
            opened_at=min(suspicion.opened_at, work.now),
            is_listed=True,
        )
        replan(work, row)
