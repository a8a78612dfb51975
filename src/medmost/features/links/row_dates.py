"""The dates and withdrawals that a consent list states, in a row itself or in another row of the patient."""

from __future__ import annotations

import re
from datetime import date
from typing import Any, Final, NamedTuple

from medmost.domain.consent import LAST_DAY, SIGNING_DAY
from medmost.domain.consent_papers import dates_in, paper_key, signing_day, stated_dates, wording
from medmost.domain.errors import Refused
from medmost.domain.values import parse
from medmost.features.links.consent_wording import (
    is_denial,
    is_outside_its_period,
    is_withdrawal,
    states_no_date,
)
from medmost.translation import gettext as _

NOT_IN_EFFECT: Final = "MM-LINK-CONSENT"
_SLASHED_DATE: Final = re.compile(r"(?<![\d/])(\d\d?)/(\d\d?)/\d")
Row = dict[str, Any]


def cell(row: Row, name: str) -> str:
    value = row.get(name)
    return "" if value is None else str(value).strip()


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
    if line := row.get("withdrawn_in"):
        message = _("line {line} shows that this patient withdrew, and this consent is not newer")
        raise Refused(NOT_IN_EFFECT, message.format(line=line), field="consent")
    consent = dict(row.get("consent") or {})
    signed, expires = _required_date(row, "signed_on"), _required_date(row, "expires_on")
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


class ListedWithdrawals:
    """The withdrawals in one list. Each also cancels the patient's other rows, unless they are newer."""

    def __init__(self) -> None:
        self._by_patient: dict[tuple[str, str], list[_Withdrawal]] = {}

    def collect(self, row: Row, *, withdrawn: bool = False) -> None:
        """Record the row if it states a withdrawal, or if `withdrawn` is true."""
        consent, column = row.get("consent") or {}, cell(row, "withdrawn_on")
        texts = [text for text in (cell(row, "status"), wording(consent)) if is_withdrawal(text)]
        if not (withdrawn or texts) and states_no_date(column):
            return
        day = _last_date(column) or _last_date(" ".join(texts))
        if not column and day == signing_day(consent):
            day = None  # the text dates only the consent
        line = f"{row.get('line') or row['row']}" + (f" ({row['sheet']})" if "sheet" in row else "")
        for patient in _identifiers(row):
            self._by_patient.setdefault(patient, []).append(
                _Withdrawal(row["row"], line, day, paper_key(consent))
            )

    def apply(self, row: Row) -> Row:
        """Return the row, with the line of a withdrawal that cancels it in `withdrawn_in`."""
        for patient in _identifiers(row) if self._by_patient else ():
            for withdrawal in self._by_patient.get(patient, ()):
                if not _is_newer(row, withdrawal):
                    return row | {"withdrawn_in": withdrawal.line}
        return row


def _identifiers(row: Row) -> list[tuple[str, str]]:
    values = {"account": account_of(row), "policy": parse.policy_number(cell(row, "policy_number"))}
    return [(name, value) for name, value in values.items() if value]


def _is_newer(row: Row, withdrawal: _Withdrawal) -> bool:
    """Compare the dates. If they do not decide, a newer row is further down and names another document."""
    consent = row.get("consent") or {}
    signed = _last_date(cell(row, "signed_on")) or signing_day(consent)
    if signed and withdrawal.day and signed != withdrawal.day:
        return signed > withdrawal.day
    return row["row"] > withdrawal.row and not set(paper_key(consent).split()) <= set(withdrawal.key.split())
