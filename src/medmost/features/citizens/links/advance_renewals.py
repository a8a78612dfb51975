"""Papers whose first day is still ahead. They never create a link, and renew one only without a gap."""

from datetime import date, datetime, time, timedelta

from medmost.domain.consents.consent import has_expired, moscow_date
from medmost.domain.consents.consent_papers import PREVIOUS, papers_of, same_paper, stated_signing_day
from medmost.domain.errors import Refused
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.citizens.links.create import LinkRequest
from medmost.features.citizens.links.earlier_consents import withdrawn_error
from medmost.features.citizens.links.renewals import is_later, link_to_renew
from medmost.features.citizens.links.row_dates import NOT_IN_EFFECT
from medmost.features.citizens.links.row_validation import ConsentRow, age_error
from medmost.store.records.consents.ended_consents import ConsentHistory
from medmost.store.records.consents.links import StoredLink
from medmost.store.transaction import Transaction
from medmost.sync.pairs.consents.authorization import expiry_of
from medmost.sync.pairs.context import Context
from medmost.translation import gettext as _


def has_renewed(link: StoredLink | None, row: ConsentRow) -> bool:
    """Return whether the row's paper has already been entered as a renewal of this link."""
    if link is None or not link.is_listed_under(row.link_request.account):
        return False
    renewals = (paper for paper in papers_of(link.consent) if PREVIOUS in paper)
    return any(same_paper(paper, row.link_request.consent) for paper in renewals)


def advance_error(
    tx: Transaction, context: Context, row: ConsentRow, first_day: date, foreseen: LinkRequest | None
) -> Refused | None:
    """Return why a paper cannot be entered before its first day, or None if it can.

    Args:
        foreseen: In a dry run, the patient's latest paper among the other rows.
    """
    if not row.explicit and ConsentHistory(tx, context.cipher, [row.paper]).is_outdated(row.paper):
        return withdrawn_error()
    request = row.link_request
    now = context.clock.now()
    eve = datetime.combine(first_day - timedelta(1), time(12), MOSCOW).timestamp()
    signed = stated_signing_day(request.consent)
    if signed is not None and signed <= moscow_date(now):
        link = link_to_renew(tx, context, request)
        if link is not None and not expiry_of(link, context.ages, eve):
            return None
        if foreseen is not None and foreseen.account == request.account:
            leaves_gap = has_expired(foreseen.consent, eve) or age_error(
                foreseen.consent, row.paper.birth_date, eve, context.ages
            )
            if not leaves_gap and is_later(request.consent, foreseen.consent, now):
                return None
    message = _(
        "the consent has not started yet: import it on {day}. Before that day, it is accepted only if it has "
        "a date of signing and renews a link without a gap"
    )
    return Refused(NOT_IN_EFFECT, message.format(day=f"{first_day:%d.%m.%Y}"), field=row.start_field)
