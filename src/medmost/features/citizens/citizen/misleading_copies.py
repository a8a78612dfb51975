"""What Gosuslugi shows a citizen although it is wrong, for the warnings on their pages."""

from collections.abc import Iterable
from typing import Final

import msgspec

from medmost.domain.kinds import Ending
from medmost.domain.reasons import BLOCKING, RESTRICTING, WRONG_COPY, Reason
from medmost.domain.states import Presence
from medmost.domain.visibility import Visibility, is_ended_document, is_outdated, shows_wrong_copy
from medmost.features.citizens.citizen import history
from medmost.features.citizens.citizen.policies import PolicyChoice
from medmost.features.citizens.citizen.receipts import Receipt
from medmost.features.citizens.links.matching import person_of_holder
from medmost.features.federal.documents.visibility import portal_catalog
from medmost.store.records import pair_queries
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.appointments.forwarded_bookings import is_copy_outdated
from medmost.sync.pairs.consents.authorization import served_visibility
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.registered_documents import registry_numbers
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.rereads.patient_links import personal_kinds

_UNTRUE: Final = WRONG_COPY - RESTRICTING
"""A restricted record is true, and the citizen is not told about it."""


class WrongCopy(msgspec.Struct, frozen=True):
    """A copy whose record may be another person's, so only its data type and its delivery are described."""

    kind: str
    sent_at: float | None
    number: str = ""  # a document's number in РЭМД, which the portal shows


class MisleadingCopies(msgspec.Struct, frozen=True):
    """The wrong copies of a policy, and the number of its listed records that have a warning.

    `moved` has the new start of each moved visit that is not listed, because the policy has no link.
    """

    wrong: list[WrongCopy] = []
    differing: int = 0
    moved: list[float] = []


def misleading_copies(
    tx: Transaction, context: Context, choice: PolicyChoice, receipts: Iterable[Receipt]
) -> MisleadingCopies:
    """Return the misleading copies of a policy. They outlast its link, and so does the warning."""
    number = _own_number(choice, receipts)
    if not number:
        return MisleadingCopies()
    work = WorkingSet(tx, context)
    viewer = person_of_holder(choice.holder, number)
    is_listed = choice.link is not None and not choice.obstacle
    catalog = portal_catalog(tx, context)
    wrong = []
    listed = []
    moved = []
    patient = links.patient_index(context.cipher, number)
    for row in _candidates(work, patient):
        kind = context.declared_kind(row.pair.kind)
        differs = is_copy_outdated(work, row)
        move = row.pair.booking.move
        if not (differs or move or history.is_shown_as_canceled(kind, row.pair)):
            continue
        decision = served_visibility(work, row, viewer=viewer)
        if is_listed and decision.may_disclose:
            listed.append(row)
        elif move and decision.reasons & BLOCKING == {Reason.NO_CONSENT}:
            moved += [move.start] if history.own_policies(work, patient, viewer) else []
        elif _is_untrue(context, row, decision) and history.may_be_seen(tx, row.pair, catalog):
            sent_at = history.last_sent_at(tx, context, row.pair)
            wrong.append(WrongCopy(row.pair.kind, sent_at, *registry_numbers(work, row)[-1:]))
    differing = sum(
        record.warning not in ("", "canceling") for record in history.describe(tx, context, listed)
    )
    wrong.sort(key=lambda copy: copy.sent_at or 0.0, reverse=True)
    return MisleadingCopies(wrong, differing, sorted(moved))


def _candidates(work: WorkingSet, patient: bytes) -> list[PairRow]:
    """Return the medical records that can mislead, without decrypting the rest of a long history."""
    kinds = personal_kinds(work.context)
    appointments = [kind for kind in kinds if work.context.declared_kind(kind).is_appointment]
    ids = pair_queries.possibly_misleading(work.tx, sorted(work.group(patient)), appointments)
    return [row for row in work.context.load_pairs(work.tx, ids).values() if row.pair.kind in kinds]


def _own_number(choice: PolicyChoice, receipts: Iterable[Receipt]) -> str:
    """Return the number that is known to be the holder's, or an empty string."""
    if choice.concealed or (choice.holder.child and not choice.of_age):
        return ""
    if choice.link is not None or choice.verified:
        return choice.number
    own = (
        receipt.number
        for receipt in receipts
        if receipt.holder.oid == choice.holder.oid and receipt.number == receipt.link.policy_number
    )
    return next((number for number in own if choice.number in ("", number)), "")


def _is_untrue(context: Context, row: PairRow, decision: Visibility) -> bool:
    pair = row.pair
    reasons = decision.reasons
    kind = context.declared_kind(pair.kind)
    if (kind.is_appointment and history.shows_cancellation(kind, pair)) or is_ended_document(pair, kind):
        return False
    if reasons & _UNTRUE:
        return True
    if reasons & RESTRICTING and not reasons & {Reason.DELETED, Reason.CANCELLED}:
        # A correction that awaits a review leaves an old value on display, like any other that is held.
        return pair.emias.is_doubted and pair.result.review is None and is_outdated(pair, kind)
    # The old values of a deleted result stay on display until its doctor has signed the canceling version.
    if kind.ending is Ending.VERSION and decision.is_copy_retracted:
        return True
    is_copy = pair.emias.presence != Presence.NEVER  # otherwise, it is the citizen's own booking
    return is_copy and shows_wrong_copy(pair, kind, row.state, row.behind)
