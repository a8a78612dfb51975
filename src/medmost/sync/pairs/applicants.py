"""Forward the booking or request of a patient without a link, and tell the clinic who has applied."""

from typing import Final

from medmost.domain.horizon import DAY_SECONDS
from medmost.domain.pair import Pair
from medmost.domain.reasons import BLOCKING, UNLINKED_REQUEST, Reason
from medmost.domain.record import BOTH, Fields, Sent, Side
from medmost.domain.requests.pair_part import Applicant
from medmost.domain.requests.progress import REQUEST, is_unfinished
from medmost.domain.states import Presence
from medmost.store.records.pairs import PairRow
from medmost.store.records.reads import rechecks
from medmost.store.transaction import Transaction
from medmost.sync.pairs.appointments.portal_bookings import is_patient_identified
from medmost.sync.pairs.consents.authorization import visibility_of
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet

MIN_RECHECK_SECONDS: Final = 60.0
RECHECK_SHARE: Final = 0.25
"""The delay before the next identity check, as a share of the time for which a request has waited."""


def forward(work: UnitOfWork, row: PairRow, basis: str) -> None:
    """Synchronize this one record without a link. The values that were not stored are read again."""
    pair = row.pair
    pair.requested = True
    work.add_journal_note("basis", basis)
    for side in BOTH:
        if pair.side(side).is_unread:
            work.request_read(pair.kind, side, pair.side(side).ref or "")


def forward_request(work: UnitOfWork, row: PairRow) -> None:
    """Synchronize an unfinished request without a link, if `legal.request_basis` permits it.

    A request that fails the checks is checked again later, because its patient's card may be on its way.
    """
    pair = row.pair
    context = work.context
    if pair.requested or not (context.request_basis and context.answers_requests and is_unfinished(pair)):
        return
    blocks = visibility_of(work, row).reasons & BLOCKING
    can_reach_clinic = Side.EMIAS in context.kind(REQUEST).creates or pair.emias.presence == Presence.HERE
    if Reason.NO_CONSENT not in blocks or not can_reach_clinic:
        return
    is_in_stage = work.stages[REQUEST].stage.writes(row.bucket)
    if blocks == {Reason.NO_CONSENT} and is_in_stage and is_patient_identified(work, row):
        forward(work, row, context.request_basis)
        return
    waited_seconds = work.now - row.observed_at.get(Side.GOSUSLUGI.value, work.now)
    delay_seconds = min(max(waited_seconds * RECHECK_SHARE, MIN_RECHECK_SECONDS), DAY_SECONDS)
    rechecks.add(work.tx, pair.id, work.now + delay_seconds)


def recheck_unlinked_requests(tx: Transaction, context: Context) -> None:
    """Plan the requests of the task again, because the settings may have changed."""
    if REQUEST in context.mappings and (context.request_basis or not context.answers_requests):
        rechecks.add_with_cause(tx, REQUEST, UNLINKED_REQUEST)


def applicant_fields(work: WorkingSet, row: PairRow) -> Fields:
    """Return the applicant's account and its relation to the patient, for a new request at the clinic."""
    if row.pair.kind != REQUEST or row.pair.request.applicant is not Applicant.NAMED:
        return {}
    # An earlier release has stored the document without this field.
    order = work.context.mappings[REQUEST].read(Side.GOSUSLUGI, row.pair.gosuslugi.doc or {}).fields
    account = order.get("order_owner")
    link = work.link(row.patient_index)
    if account is None or link is None or link.suspension is not None or not link.listed_account:
        relation = "unknown"
    else:
        relation = "linked" if link.account == account else "other"
    return {"applicant_account": account, "applicant_relation": relation}


def omit_applicant(context: Context, pair: Pair, sent: Sent) -> bool:
    """Return whether a rejected create is repeated without the applicant, whom a strict API does not know.

    If that is rejected too, the cause was another one, and the next attempt names the applicant again.
    A request without a link is never repeated, because only the clerk can check who has applied.
    """
    if pair.kind != REQUEST or sent.op != "create":
        return False
    fields = context.mappings[REQUEST].read(Side.EMIAS, sent.doc or {}).fields
    relation = fields.get("applicant_relation")
    has_link = not pair.requested or relation in ("linked", "other")  # the patient may have linked since
    if not (has_link and (fields.get("applicant_account") or relation)):
        pair.request.applicant = Applicant.NAMED
        return False
    pair.request.applicant = Applicant.OMITTED if relation == "linked" else Applicant.OMITTED_UNVERIFIED
    return True
