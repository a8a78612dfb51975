"""Review links for a cause other than a changed policy: a date, a register or an operator's confirmation."""

from datetime import datetime
from typing import Final

from medmost.domain.consents.consent import AGE_SUSPENSIONS
from medmost.domain.values.moscow_time import MOSCOW
from medmost.store import settings
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish, review_links
from medmost.sync.identity.link_review import LinkReview, load_active
from medmost.sync.pairs.consents.authorization import expiry_of
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork

BATCH_SIZE: Final = 200
AGES_CHECKED: Final = "links.ages_checked"
"""The setting that stores the day and the limits of the last age check, and how far the check has come."""


def review_next_batch(tx: Transaction, context: Context) -> tuple[bool, list[PairRow]]:
    """Review the links that have had no review and, once a day, the ages of minors.

    Return whether more links may remain, and the policies that the reviewed links no longer cover.
    """
    if ids := links.ids_unreviewed(tx, BATCH_SIZE):
        return True, review_links(tx, context, ids)
    now = context.clock.now()
    limits = context.ages
    check = f"{datetime.fromtimestamp(now, MOSCOW):%F} {limits.own_consent} {limits.representation_ends}"
    last_check, _, position = (settings.setting(tx, AGES_CHECKED) or "").rpartition(" ")
    after = position if last_check == check else "0"
    if after == "done":
        return False, []
    batch = links.age_limited(tx, context.cipher, int(after), BATCH_SIZE)
    more = len(batch) == BATCH_SIZE
    if batch or after != "0":
        settings.set_setting(tx, AGES_CHECKED, f"{check} {batch[-1].id if more else 'done'}")
    due = [
        link.id
        for link in batch
        if expiry_of(link, limits, now) != (link.suspension if link.suspension in AGE_SUSPENSIONS else None)
    ]
    return more, review_links(tx, context, due) if due else []


def report_death(tx: Transaction, context: Context, link_id: int) -> None:
    """Suspend a link because an external register reports that the patient has died."""
    review = LinkReview(UnitOfWork(tx, context, "link.review"), death_reported=True)
    review.apply(load_active(tx, context, [link_id]), set())
    finish(review.work)


def confirm_link(tx: Transaction, context: Context, link_id: int, actor: str) -> list[PairRow]:
    """Apply an operator's confirmation of the holder's identity or birth date, or that the holder is alive.

    The link stays suspended if another cause remains. Return the policies that it no longer covers.
    """
    review = LinkReview(UnitOfWork(tx, context, "link.confirm"), confirmed=True)
    review.work.journal_fields |= {"link": link_id, "actor": actor}
    review.apply(load_active(tx, context, [link_id]), set())
    finish(review.work)
    return review.dropped
