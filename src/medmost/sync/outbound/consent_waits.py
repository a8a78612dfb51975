"""Decide whether a record waits for a consent that covers it (rule: consent-covers-record).

Only a first copy waits. A copy that the recipient already has is still corrected and retracted.
"""

from functools import partial

from medmost.domain.consents.consent_scope import Scope
from medmost.domain.pair import Pair
from medmost.domain.record import Side
from medmost.domain.wait_reasons import WaitReason
from medmost.store.channels import documents
from medmost.store.records.outbox import deliveries, wakeups
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.consents.authorization import needs_account
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.organizations.first_copies import has_had_copy, replaces_copied_record
from medmost.sync.pairs.working_set import WorkingSet


def wait_for_consent(work: WorkingSet, row: PairRow) -> WaitReason | None:
    """Return a wait reason if the patient's consent does not cover the creation of a copy."""
    pair = row.pair
    context = work.context
    kind = context.declared_kind(pair.kind)
    if not kind.belongs_to_clinic or pair.requested:
        return None
    status = work.link_status(row.patient_index)
    if status is None:
        return None
    lacks_account = status.lacks_account and kind.channel == "exchange"
    if not lacks_account and (status.scope or Scope(context.paper_recipients)).covers(kind):
        return None
    if _has_reached_recipient(work, pair) or replaces_copied_record(
        work, row, partial(_has_reached_recipient, work)
    ):
        return None
    if lacks_account:
        return WaitReason.ACCOUNT
    return WaitReason.PAPER_CONSENT if status.scope is None else WaitReason.CONSENT


def _has_reached_recipient(work: WorkingSet, pair: Pair) -> bool:
    """Return whether a record has had a copy. A copy from before the change to REMD does not count."""
    if work.context.declared_kind(pair.kind).sole_writer_sides:
        return documents.registered_edition(work.tx, pair.id) is not None
    return has_had_copy(pair)


def release_paper_consents(tx: Transaction, context: Context) -> None:
    """End the waits for `legal.paper_recipients` and for accounts, if the settings no longer require them."""
    paper = Scope(context.paper_recipients)
    kinds = (mapping.kind for mapping in context.mappings.values())
    is_covered = all(paper.covers(kind) for kind in kinds if kind.belongs_to_clinic)
    if is_covered and deliveries.any_awaits(tx, deliveries.AWAITS_PAPER):
        wakeups.release(tx, Side.GOSUSLUGI.value, [WaitReason.PAPER_CONSENT])
    if not needs_account(context) and deliveries.any_awaits(tx, deliveries.AWAITS_ACCOUNT):
        wakeups.release(tx, Side.GOSUSLUGI.value, [WaitReason.ACCOUNT])
