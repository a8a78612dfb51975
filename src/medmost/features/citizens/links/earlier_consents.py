"""Comparison of imported rows with the patients' current and ended consents (rule: withdrawal-stays)."""

from collections.abc import Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from medmost.crypto.cipher import Cipher
from medmost.domain.consents.consent import LAST_DAY, SIGNING_DAY, WITHDRAWAL_DAY, has_term, moscow_date
from medmost.domain.consents.consent_papers import EXPLICIT, PREVIOUS, paper_key, without_added_keys
from medmost.domain.errors import Refused
from medmost.features.citizens.links.create import has_paper
from medmost.features.citizens.links.import_outcomes import links_of_rows
from medmost.features.citizens.links.renewals import is_later, renewed
from medmost.features.citizens.links.row_dates import NOT_IN_EFFECT
from medmost.features.citizens.links.row_validation import ConsentRow
from medmost.store.records.consents import link_queries, links
from medmost.store.records.consents.ended_consents import ConsentHistory, Paper
from medmost.store.records.consents.links import StoredLink
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.translation import gettext as _

_NO_LAST_DAY: Final = "9999-12-31"


class Screened(msgspec.Struct):
    """A batch of rows, divided by their relation to earlier consents."""

    new: list[ConsentRow] = []
    present: list[ConsentRow] = []
    redated: dict[int, StoredLink] = {}
    """The links of present rows that have new dates and must be saved, by ID."""
    accounts: list[tuple[StoredLink, str]] = []
    """The links without an account for which present rows name one."""
    rejected: dict[int, Refused] = {}


def withdrawn_error() -> Refused:
    return Refused(
        "MM-LINK-WITHDRAWN",
        _(
            "the patient's consent was withdrawn or their data was erased, and this consent is not newer: "
            "enter the number and date of a new consent, or use medmost link add"
        ),
        field="consent",
    )


def existing_links(tx: Transaction, context: Context, rows: Sequence[ConsentRow]) -> dict[int, StoredLink]:
    """Return the active link with the same account, policy and consent as each row, by row number."""
    found = links_of_rows(tx, context, rows)
    return {
        row.row_number: link
        for row in rows
        if (link := found.get(row.row_number))
        if link.is_listed_under(row.link_request.account) and has_paper(context, link, row.link_request)
    }


def screen(tx: Transaction, context: Context, rows: Sequence[ConsentRow], *, again: bool) -> Screened:
    """Decide which rows may create a link, without changing anything. See `ImportLinks` for `again`."""
    result = Screened()
    existing = existing_links(tx, context, [row for row in rows if again or row.link_request.account])
    if not again:  # only a row that adds the account may repeat a link
        existing = {number: link for number, link in existing.items() if not link.listed_account}
    history = ConsentHistory(
        tx, context.cipher, [row.paper for row in rows if row.row_number not in existing]
    )
    for row in rows:
        request = row.link_request
        if link := existing.get(row.row_number):
            try:
                consent = with_listed_dates(link, row)
            except Refused as error:
                result.rejected[row.row_number] = error
                continue
            result.present.append(row)
            if request.account and not link.listed_account:
                result.accounts.append((link, request.account))
            if consent != link.consent:
                link.consent = consent
                link.age_limited = link.age_limited or has_term(consent)
                result.redated[link.id] = link
        elif not history.is_outdated(row.paper):
            result.new.append(row)
        elif row.explicit:
            request = replace(request, consent=request.consent | {EXPLICIT: True})
            result.new.append(replace(row, link_request=request))
        else:
            result.rejected[row.row_number] = withdrawn_error()
    return result


def with_listed_dates(link: StoredLink, row: ConsentRow) -> dict[str, Any]:
    """Return a link's consent with the dates of a repeated row.

    Only a newer signature extends its term, unless the stored term is a misreading of this row.
    """
    stored = link.consent
    listed = row.link_request.consent
    signed = listed.get(SIGNING_DAY, "")
    signed_before = stored.get(SIGNING_DAY, "")
    if stored.get("by") == "esia" or "" < signed < signed_before:
        return stored  # a newer consent has replaced the listed one
    if WITHDRAWAL_DAY in stored:  # an older copy of the list must not restore the consent
        return renewed(stored, listed) if signed > stored[WITHDRAWAL_DAY] else stored
    if PREVIOUS in stored and without_added_keys(stored) != without_added_keys(listed):
        return renewed(stored, listed) if is_later(listed, stored, link.created_at) else stored
    stored = {key: value for key, value in stored.items() if (key, value) not in row.misread.items()}
    if signed <= signed_before and listed.get(LAST_DAY, "") > stored.get(LAST_DAY, _NO_LAST_DAY):
        message = _("only a consent with a later date of signing can extend the term of a link")
        raise Refused(NOT_IN_EFFECT, message, field="signed_on")
    if _may_be_older(link, row):
        return link.consent
    return renewed(stored, listed) if "" < signed_before < signed else stored | listed


def _may_be_older(link: StoredLink, row: ConsentRow) -> bool:
    """Return whether a row may be an earlier paper with the same text, if no dates of signing decide that.

    A text without a number or a date, such as «да», is the same on all papers of a patient.
    """
    stored = link.consent
    listed = row.link_request.consent
    last_day = listed.get(LAST_DAY, _NO_LAST_DAY)
    key = paper_key({name: value for name, value in listed.items() if name != SIGNING_DAY})
    may_differ = has_term(stored) or not any(map(str.isdigit, key))
    if SIGNING_DAY in stored:
        return SIGNING_DAY not in listed and (may_differ or last_day < stored[SIGNING_DAY])
    return may_differ and (row.has_ended or last_day < moscow_date(link.created_at).isoformat())


def recreated_links(tx: Transaction, cipher: Cipher) -> list[int]:
    """Return the active links that an import created from a consent which had already ended."""
    found = []
    for id_ in sorted(link_queries.ids_linked_again(tx, cipher)):
        link = links.by_id(tx, cipher, id_)
        # `medmost link add` stores the name of a file.
        if link is None or link.consent.get("by") == "esia" or link.consent.keys() & {"file", EXPLICIT}:
            continue
        paper = Paper.of(link)
        if ConsentHistory(tx, cipher, [paper], before=link.created_at).is_outdated(paper):
            found.append(id_)
    return found
