"""The dates and withdrawals that a consent list states, in a row itself or in another row of the patient."""

from __future__ import annotations

import calendar
import re
import unicodedata
from datetime import date
from typing import Any, Final, NamedTuple

from medmost.domain.consent import LAST_DAY, SIGNING_DAY
from medmost.domain.consent_papers import dates_in, paper_key, signing_day, stated_dates, wording
from medmost.domain.errors import Refused
from medmost.domain.values import parse
from medmost.features.links.consent_wording import (
    is_affirmative_status,
    is_denial,
    is_outside_its_period,
    is_withdrawal,
    states_no_date,
)
from medmost.translation import gettext as _

NOT_IN_EFFECT: Final = "MM-LINK-CONSENT"
_SLASHED_DATE: Final = re.compile(r"(?<![\d/])(\d\d?)/(\d\d?)/\d")
_TERM: Final = re.compile(
    r"(?:сроком )?(?:на |в течение |for )?(?P<count>\d{1,3}|[а-яё]+)?(?: \(\w+\))? ?"
    r"(?:(?P<years>года?|лет|г|years?)|(?P<months>месяц(?:а|ев)?|мес|months?)|день|дня|дней|дн|days?)\.?"
    r"(?: (?:с|со|от) (?:даты|дня|момента) (?:подписания|подписи)| from signing)?"
)
_NUMERALS: Final = {None: 1, "один": 1, "два": 2, "три": 3, "четыре": 4, "пять": 5, "шесть": 6, "десять": 10}
Row = dict[str, Any]


def cell(row: Row, name: str) -> str:
    value = row.get(name)
    return "" if value is None else unicodedata.normalize("NFC", str(value)).strip()


def account_of(row: Row) -> str:
    return "".join(parse.plain_number(cell(row, "oid")).split())


def consent_in_effect(row: Row, today: date) -> dict[str, Any]:
    """Return the row's consent with its dates. Raises Refused if it is not in effect or a date is invalid."""
    if not states_no_date(cell(row, "withdrawn_on")):
        raise Refused(NOT_IN_EFFECT, _("the list shows this consent as withdrawn"), field="withdrawn_on")
    if (status := cell(row, "status")) and (
        is_denial(status) or is_outside_its_period({"text": status}, today)
    ):
        raise Refused(NOT_IN_EFFECT, _("the status shows that the consent is not in effect"), field="status")
    if status and not is_affirmative_status(status):
        message = _('the status is unknown: if the consent is in effect, change the status to "active"')
        raise Refused(NOT_IN_EFFECT, message, field="status")
    if line := row.get("withdrawn_in"):
        raise withdrawn_in_line(line)
    consent = dict(row.get("consent") or {})
    signed = _required_date(row, "signed_on")
    expires = _end_of_term(row, signed or signing_day(consent)) or _required_date(row, "expires_on")
    for field, is_outside in (
        ("consent", is_outside_its_period(consent, today)),
        ("signed_on", (signed or today) > today),
        ("expires_on", (expires or today) < today),
    ):
        if is_outside:
            raise Refused(NOT_IN_EFFECT, _("the consent has expired or has not started yet"), field=field)
    last_day = min(filter(None, (expires, stated_dates(wording(consent)).last_day)), default=None)
    return consent | {
        key: day.isoformat() for key, day in ((SIGNING_DAY, signed), (LAST_DAY, last_day)) if day
    }


def withdrawn_in_line(line: str) -> Refused:
    message = _("line {line} shows that this patient withdrew, and this consent is not newer")
    return Refused(NOT_IN_EFFECT, message.format(line=line), field="consent")


def _end_of_term(row: Row, signed: date | None) -> date | None:
    """Return the last day of a term such as «5 лет», or None if the cell contains no term."""
    term = _TERM.fullmatch(" ".join(cell(row, "expires_on").casefold().split()))
    if term is None or not (term["count"] in _NUMERALS or term["count"].isdecimal()):
        return None
    if signed is None:
        raise Refused(NOT_IN_EFFECT, _("a term needs the date of signing"), field="signed_on")
    count = _NUMERALS.get(term["count"]) or int(term["count"])
    if not (term["years"] or term["months"]):
        return date.fromordinal(min((signed.toordinal() + count), date.max.toordinal()))
    year, month = divmod(signed.year * 12 + signed.month - 1 + count * (12 if term["years"] else 1), 12)
    year = min(year, date.max.year)
    return date(year, month + 1, min(signed.day, calendar.monthrange(year, month + 1)[1]))


def _last_date(text: str) -> date | None:
    """Return the latest date in a cell. Return None for 03/04/2026, in which the month may come first."""
    if any(int(day) <= 12 and int(day) != int(month) for day, month in _SLASHED_DATE.findall(text)):
        return None
    return (parse.document_date(text, serial=True) or max(dates_in(text), default=None)) if text else None


def _required_date(row: Row, name: str) -> date | None:
    text = cell(row, name)
    day = _last_date(text)
    if day is None and not states_no_date(text):
        message = _("the date in the column {name} must have the format DD.MM.YYYY").format(name=name)
        raise Refused(NOT_IN_EFFECT, message, field=name)
    return day


class _Withdrawal(NamedTuple):
    row: int
    line: str
    day: date | None
    key: str
    policy_number: str | None


class ListedWithdrawals:
    """The withdrawals in one list. Each also cancels the patient's other rows, unless they are newer."""

    def __init__(self) -> None:
        self._by_patient: dict[tuple[str, str], list[_Withdrawal]] = {}

    def collect(self, row: Row, *, withdrawn: bool = False) -> None:
        """Record the row if it states a withdrawal, or if `withdrawn` is true."""
        consent = row.get("consent") or {}
        column = cell(row, "withdrawn_on")
        texts = [text for text in (cell(row, "status"), wording(consent)) if is_withdrawal(text)]
        if not (withdrawn or texts) and states_no_date(column):
            return
        column = "" if states_no_date(column) else column
        day = _last_date(column) or _last_date(" ".join(texts))
        if not column and day == signing_day(consent):
            day = None  # the text dates only the consent
        line = f"{row.get('line') or row['row']}" + (f" ({row['sheet']})" if "sheet" in row else "")
        for patient in _identifiers(row):
            self._by_patient.setdefault(patient, []).append(
                _Withdrawal(row["row"], line, day, paper_key(consent), _policy_number(row))
            )

    def apply(self, row: Row) -> Row:
        """Return the row, with the line of a withdrawal that cancels it in `withdrawn_in`.

        A family can share an account, so the account's withdrawals for other policies are listed separately,
        in `account_withdrawn_in`. The import decides whose they are.
        """
        of_account = []
        for patient in _identifiers(row) if self._by_patient else ():
            for withdrawal in self._by_patient.get(patient, ()):
                if _is_newer(row, withdrawal):
                    continue
                if withdrawal.policy_number in (None, _policy_number(row)):
                    return row | {"withdrawn_in": withdrawal.line}
                of_account.append((withdrawal.line, withdrawal.policy_number))
        return row | {"account_withdrawn_in": of_account} if of_account else row


def _policy_number(row: Row) -> str | None:
    return parse.policy_number(cell(row, "policy_number"))


def _identifiers(row: Row) -> list[tuple[str, str]]:
    values = {"account": account_of(row), "policy": _policy_number(row)}
    return [(name, value) for name, value in values.items() if value]


def _is_newer(row: Row, withdrawal: _Withdrawal) -> bool:
    """Compare the dates. If they do not decide, a newer row is further down and names another document."""
    consent = row.get("consent") or {}
    signed = _last_date(cell(row, "signed_on")) or signing_day(consent)
    if signed and withdrawal.day and signed != withdrawal.day:
        return signed > withdrawal.day
    return row["row"] > withdrawal.row and not set(paper_key(consent).split()) <= set(withdrawal.key.split())
