"""Applies the end of a paper consent to the link that an earlier import created from the same row."""

from contextlib import suppress

from medmost.app import App
from medmost.domain.consents.consent import AGE_SUSPENSIONS
from medmost.domain.errors import Refused
from medmost.features.citizens.links.earlier_consents import existing_links, with_listed_dates
from medmost.features.citizens.links.row_validation import ConsentRow
from medmost.features.citizens.links.schemas import ImportLinks
from medmost.features.common.service import append_journal_entry
from medmost.store.records.consents import links
from medmost.store.records.consents.links import StoredLink
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.commit import review_links
from medmost.sync.pairs.consents.authorization import expiry_of
from medmost.translation import Message
from medmost.translation import gettext as _


class SuspendsLink(Refused):
    """The rejection of a row that withdraws or ends the consent of a link."""

    link: int


def suspension_error(link: int, code: str, message: Message, field: str | None) -> SuspendsLink:
    error = SuspendsLink(code, message, field=field)
    error.link = link
    return error


def end_links(
    tx: Transaction, app: App, rows: list[ConsentRow], errors: dict[int, Refused], request: ImportLinks
) -> dict[int, Refused]:
    """Date and suspend the links of rejected rows, unless they have a newer consent.

    Return the errors of these rows, extended with the ID of the link. A dry run changes nothing.
    """
    context = app.context
    if not request.dry_run:
        lock_exclusive(tx)
    existing = existing_links(tx, context, rows)
    ended: dict[int, StoredLink] = {}
    extended: dict[int, Refused] = {}
    message = _("{error}. Link {id} was created from this row, so the import suspends it")
    for row in rows:
        link = existing.get(row.row_number)
        if link is None or link.suspension in AGE_SUSPENSIONS:
            continue
        with suppress(Refused):  # the link ends earlier than the row
            link.consent = with_listed_dates(link, row)
        if expiry_of(link, context.ages, context.clock.now()):
            link.age_limited = True
            ended[link.id] = link
            error = errors[row.row_number]
            extended[row.row_number] = suspension_error(
                link.id, error.code, message.format(error=error, id=link.id), error.field
            )
    if ended and not request.dry_run:
        links.save(tx, context.cipher, list(ended.values()))
        review_links(tx, context, ended)
        append_journal_entry(tx, app, {"act": "link.renew", "links": sorted(ended), "actor": request.actor})
    return extended
