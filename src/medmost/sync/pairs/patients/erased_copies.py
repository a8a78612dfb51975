"""Rebuild the copies that no system can return after an erasure (rule: copy-outlasts-erasure).

A document's set and a booking's ID outlast the erasure. After a new link, the clinic's record supplies the
values again.
"""

from datetime import datetime

from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.record import BOTH, Fields, Side
from medmost.domain.results.pair_part import SetContent
from medmost.domain.summaries import CANCELLED, STATUS, summary_of
from medmost.domain.values.moscow_time import MOSCOW
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.unit_of_work import UnitOfWork


def rebuild_copy(work: UnitOfWork, row: PairRow, kind: Kind) -> None:
    """Give a linked patient's copy the values that Gosuslugi is known to show."""
    pair = row.pair
    copy = pair.gosuslugi
    is_erased_set = pair.result.erased_set is not None and not copy.sent_at
    is_erased_booking = kind.is_appointment and copy.is_unread and not copy.has_doc and copy.version >= 0
    if not (is_erased_set or is_erased_booking):
        return
    if not work.linked(row.patient_index) or (link := work.link(row.patient_index)) is None:
        return
    if not is_erased_set:
        if pair.emias.current is not None:
            _store(work, pair, _shown_booking(pair, kind, pair.emias.current))
            pair.requested = True
    elif copy.is_unread and not pair.emias.is_unread:
        _store(work, pair, {kind.patient or "": link.policy_number} | _shown_document(pair))


def _shown_booking(pair: Pair, kind: Kind, visit: Fields) -> Fields:
    """Return a booking as the hub was last told it, so that the clinic's later changes are reported."""
    summary = summary_of(kind, pair.gosuslugi)
    if summary is not None and summary.is_cancelled:
        return visit | {STATUS: CANCELLED}
    start = summary and summary.booked_until
    time = {kind.start_field or "": datetime.fromtimestamp(start, MOSCOW).isoformat()} if start else {}
    return visit | time | {STATUS: "booked"}


def _shown_document(pair: Pair) -> Fields:
    """Return the values of a destroyed file. They are unknown if the record has changed since."""
    erased = pair.result.erased_set
    assert erased is not None
    if erased.made_from == pair.emias.version and pair.emias.current is not None:
        return pair.emias.current
    return {STATUS: CANCELLED} if erased.content is SetContent.CANCELLATION else {}


def _store(work: UnitOfWork, pair: Pair, fields: Fields) -> None:
    mapping = work.context.mappings[pair.kind]
    copy = pair.gosuslugi
    copy.doc = doc = mapping.write(Side.GOSUSLUGI, fields, None)
    copy.current = mapping.read(Side.GOSUSLUGI, doc).fields
    copy.summary = None
    for side in BOTH:  # every difference is the clinic's change
        pair.side(side).baseline = dict(copy.current)
