"""Applies the withdrawals in a consent list to the links that the withdrawn papers have created."""

import re
from datetime import date, datetime, time
from typing import Any, Final

from medmost.app import App
from medmost.domain.consents.consent import AGE_SUSPENSIONS, WITHDRAWAL_DAY, Suspension, moscow_date
from medmost.domain.consents.consent_dates import latest_date
from medmost.domain.consents.consent_papers import (
    TEXT_KEYS,
    paper_day,
    paper_key,
    papers_of,
    signing_day,
    wording,
)
from medmost.domain.values import parse
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.citizens.links.families import is_childs_paper
from medmost.features.citizens.links.row_dates import Row, account_of, cell, states_withdrawal, withdrawal_day
from medmost.features.citizens.links.schemas import ImportLinks
from medmost.features.common.service import append_journal_entry
from medmost.files.spreadsheets import is_error_value
from medmost.store.records.consents import ended_consents, link_counts, links
from medmost.store.records.consents.links import StoredLink
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.commit import review_links
from medmost.sync.pairs.consents.authorization import expiry_of
from medmost.sync.pairs.context import Context

_MAX_NOTICE_DAYS: Final = 366
_STATEMENT: Final = re.compile(
    r"\b(отозв\w+|отзыв)\W+(?:по )?(?:заявлени\w+|вх\w*)\W*№\s*\d+(?: от\b)?", re.IGNORECASE
)


def withdraw_links(tx: Transaction, app: App, rows: dict[int, Row], request: ImportLinks) -> dict[int, int]:
    """Suspend the links whose papers these rows withdraw, and return their IDs by row number.

    A link that waits for its verification is canceled. A dry run changes nothing.
    """
    context = app.context
    now = context.clock.now()
    if not request.dry_run:
        lock_exclusive(tx)
    ids = {}
    withdrawn: dict[int, StoredLink] = {}
    for number, listed in rows.items():
        row = _without_statement(_without_placeholder(listed, moscow_date(now)))
        if not states_withdrawal(row):
            continue
        known = _links_of_patient(tx, context, row)
        for link in known:
            if _is_in_effect(context, link, row) and _is_withdrawn(link, row, known):
                # A paper that was signed after this day is a new consent, even if it is imported later.
                day = min(withdrawal_day(row) or moscow_date(link.consented_at), moscow_date(now))
                link.consent = link.consent | {WITHDRAWAL_DAY: day.isoformat()}
                link.age_limited = True
                withdrawn[link.id] = link
                ids[number] = link.id
    if withdrawn and not request.dry_run:
        link_counts.add_withdrawals(tx, "id", sorted(withdrawn), now)
        for link in withdrawn.values():
            noon = datetime.combine(date.fromisoformat(link.consent[WITHDRAWAL_DAY]), time(12), MOSCOW)
            ended_consents.add(
                tx, ended_consents.link_marks(context.cipher, link), min(noon.timestamp(), now)
            )
            if link.state == "waiting":
                links.revoke(tx, link.id, now)
        links.save(tx, context.cipher, [link for link in withdrawn.values() if link.state == "active"])
        review_links(tx, context, withdrawn)
        append_journal_entry(
            tx, app, {"act": "link.withdrawn", "links": sorted(withdrawn), "actor": request.actor}
        )
    return ids


def _without_placeholder(row: Row, today: date) -> Row:
    """Clear a date of withdrawal that means "never", such as 31.12.9999 or the error of a lookup formula."""
    column = cell(row, "withdrawn_on")
    is_distant = ((latest_date(column) or today) - today).days > _MAX_NOTICE_DAYS
    return row | {"withdrawn_on": ""} if is_distant or is_error_value(column) else row


def _without_statement(row: Row) -> Row:
    """Shorten «отозвано, заявление № 5 от 01.11.2026», because that number and date are not a paper's."""
    consent = row.get("consent") or {}
    texts = {key: _STATEMENT.sub(r"\1", str(consent[key])) for key in TEXT_KEYS if consent.get(key)}
    return row | {"consent": consent | texts}


def _links_of_patient(tx: Transaction, context: Context, row: Row) -> list[StoredLink]:
    """Return all links of the row's policy or, if it names none, the account holder's own."""
    cipher = context.cipher
    if number := parse.policy_number(cell(row, "policy_number")):
        return links.all_for_patients(tx, cipher, patients.group(tx, links.patient_index(cipher, number)))
    of_account = links.all_for_account(tx, cipher, account_of(row))
    return [link for link in of_account if not is_childs_paper(link, context.ages)]


def _is_in_effect(context: Context, link: StoredLink, row: Row) -> bool:
    """Return whether a link rests on a paper of the row's account that has not ended yet."""
    return (
        link.state in ("active", "waiting")
        and link.consent.get("by") != "esia"
        and link.is_listed_under(account_of(row))
        and not expiry_of(link, context.ages, context.clock.now())
    )


def _is_withdrawn(link: StoredLink, row: Row, known: list[StoredLink]) -> bool:
    """Return whether a row withdraws the link's paper, and not an earlier one of the same patient.

    The dates decide, then the numbers of the documents. A withdrawal can also replace the whole consent cell.
    """
    listed = row.get("consent") or {}
    day = withdrawal_day(row)
    listed_signed = latest_date(cell(row, "signed_on")) or signing_day(listed)
    signed = paper_day(link.consent)
    if signed and signed > min(day or date.max, listed_signed or date.max):
        return False
    if wording(link.consent) in row.get("newer_consents", ()):
        return False
    numbers = _document_numbers(link.consent)
    listed_numbers = _document_numbers(listed)
    if numbers and numbers <= listed_numbers:
        return True
    if signed and listed_signed:
        return signed < listed_signed or not (numbers and listed_numbers)
    if day and (signed or moscow_date(link.created_at)) < day:
        return True
    # A list keeps its old withdrawals, so this one may have ended an earlier link.
    is_entered_later = day is not None and not signed and day < moscow_date(link.created_at)
    # The console stores a `paper`. The report names a link that stays, but only for an imported row.
    may_precede_entry = "paper" in link.consent.keys() - listed and not (day or row.get("only_withdraws"))
    is_other_document = bool(listed_numbers) or "file" in link.consent or may_precede_entry
    is_same_text = wording(listed) == wording(link.consent)
    return not _has_withdrawn_before(known) and (is_same_text or not (is_entered_later or is_other_document))


def _document_numbers(consent: dict[str, Any]) -> set[str]:
    return {token for token in paper_key(consent, with_dates=False).split() if token.isdigit()}


def _has_withdrawn_before(known: list[StoredLink]) -> bool:
    expiries = AGE_SUSPENSIONS - {Suspension.WITHDRAWN}
    return any(
        (link.state == "revoked" and link.suspension not in expiries)
        or any(WITHDRAWAL_DAY in paper for paper in papers_of(link.consent))
        for link in known
    )
