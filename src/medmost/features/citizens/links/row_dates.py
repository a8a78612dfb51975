"""The dates and withdrawals that a consent list states, in a row itself or in another row of the patient."""

from __future__ import annotations

import unicodedata
from datetime import date
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from medmost.domain.consent import LAST_DAY, SIGNING_DAY, UNTIL_AGE
from medmost.domain.consent_dates import latest_date, states_no_date
from medmost.domain.consent_papers import paper_day, paper_key, signing_day, wording
from medmost.domain.errors import Refused
from medmost.domain.values import parse
from medmost.features.citizens.links.consent_wording import (
    is_affirmative_status,
    is_current,
    is_denial,
    is_withdrawal,
)
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.domain.consent_periods import Period

NOT_IN_EFFECT: Final = "MM-LINK-CONSENT"
OUTSIDE_PERIOD: Final = _("the consent has expired or has not started yet")
_UNREADABLE_TERM: Final = _(
    "the term cannot be read: write a last day as DD.MM.YYYY, a duration such as «5 лет» or "
    "«5 лет с 20.09.2026», «до совершеннолетия» or «бессрочно»"
)
AMBIGUOUS_COLUMN: Final = _(
    'The column "{header}" can refer to the consent or to the policy: rename it to «Срок действия согласия» '
    "or «Срок действия полиса»"
)
Row = dict[str, Any]


class ExpiredConsent(Refused):
    """The rejection of a row whose term has ended. `consent` has the dates for the row's existing link."""

    consent: dict[str, Any]


class ListedConsent(NamedTuple):
    """A row's consent with its dates. If it has not started yet, `start_field` states its first day."""

    consent: dict[str, Any]
    starts_on: date | None
    start_field: str | None


def cell(row: Row, name: str) -> str:
    value = row.get(name)
    return "" if value is None else unicodedata.normalize("NFC", str(value)).strip()


def account_of(row: Row) -> str:
    return "".join(parse.plain_number(cell(row, "oid")).split())


def listed_consent(row: Row, today: date) -> ListedConsent:
    """Return the row's consent. Raises Refused if it has ended or a date is invalid."""
    from medmost.domain.consent_periods import read_period  # slow to import

    if not states_no_date(cell(row, "withdrawn_on")):
        raise Refused(NOT_IN_EFFECT, _("the list shows this consent as withdrawn"), field="withdrawn_on")
    if (status := cell(row, "status")) and (is_denial(status) or not is_current(status, today)):
        raise Refused(NOT_IN_EFFECT, _("the status shows that the consent is not in effect"), field="status")
    if status and not is_affirmative_status(status):
        message = _('the status is unknown: if the consent is in effect, change the status to "active"')
        raise Refused(NOT_IN_EFFECT, message, field="status")
    if line := row.get("withdrawn_in"):
        raise withdrawn_in_line(line)
    consent = dict(row.get("consent") or {})
    if signed := _signing_date(row, today):
        consent[SIGNING_DAY] = signed.isoformat()
    text = read_period(wording(consent))
    start = paper_day(consent)
    periods = [("consent", text), ("expires_on", read_period(cell(row, "expires_on"), is_term=True))]
    periods += [("expires_on", period) for period in _other_terms(row, start, today)]
    periods.append(("status", read_period(status)))
    for field, period in periods:
        if error := _term_error(period, start, field):
            raise error
    starts = [(day, field) for field, period in periods if (day := period.starts_on) and day > today]
    starts_on, start_field = max(starts) if starts else (None, None)
    ends = [(day, field) for field, period in periods if (day := period.end(start))]
    if ages := [period.until_age for __, period in periods if period.until_age]:
        consent[UNTIL_AGE] = min(ages)
    if ends:
        last_day, field = min(ends)
        consent[LAST_DAY] = last_day.isoformat()
        if starts_on and last_day < starts_on:
            raise Refused(NOT_IN_EFFECT, OUTSIDE_PERIOD, field=start_field)
        if last_day < today:
            expired = ExpiredConsent(NOT_IN_EFFECT, OUTSIDE_PERIOD, field=field)
            expired.consent = consent
            raise expired
    return ListedConsent(consent, starts_on, start_field)


def misread_terms(row: Row, consent: dict[str, Any]) -> dict[str, Any]:
    """Return the last day and the age limit that result only from taking another period for the term."""
    from medmost.domain.consent_periods import misread_period  # slow to import

    columns = [cell(row, "expires_on"), *(row.get("terms") or ())]
    periods = [misread_period(text, is_term=True) for text in columns]
    ambiguous = (misread_period(text, is_term=True) for __, text in row.get("ambiguous_terms") or ())
    periods += [period for period in ambiguous if period.needs_start or period.until_age]
    periods.append(misread_period(wording(consent)))
    start = paper_day(consent)
    terms = {
        LAST_DAY: min((day.isoformat() for period in periods if (day := period.end(start))), default=None),
        UNTIL_AGE: min((period.until_age for period in periods if period.until_age), default=None),
    }
    return {key: value for key, value in terms.items() if value not in (None, consent.get(key))}


def _signing_date(row: Row, today: date) -> date | None:
    text = cell(row, "signed_on")
    if states_no_date(text):
        return None
    day = latest_date(text)
    if day is None:
        message = _("the date in the column {name} must have the format DD.MM.YYYY").format(name="signed_on")
        raise Refused(NOT_IN_EFFECT, message, field="signed_on")
    if day > today:
        raise Refused(NOT_IN_EFFECT, OUTSIDE_PERIOD, field="signed_on")
    return day


def _term_error(period: Period, start: date | None, field: str) -> Refused | None:
    if period.is_unreadable:
        return Refused(NOT_IN_EFFECT, _UNREADABLE_TERM, field=field)
    if period.needs_start and period.end(start) is None:
        return Refused(NOT_IN_EFFECT, _("a term needs the date of signing"), field="signed_on")
    return None


def _other_terms(row: Row, start: date | None, today: date) -> list[Period]:
    """Read the row's additional term columns.

    A date that may be the policy's never becomes the consent's last day, but it rejects the row if it has
    passed. A policy has no duration, so that is always the consent's.
    """
    from medmost.domain.consent_periods import read_period  # slow to import

    periods = [read_period(text, is_term=True) for text in row.get("terms") or ()]
    for header, text in row.get("ambiguous_terms") or ():
        period = read_period(text, is_term=True)
        if period.needs_start or period.until_age:
            periods.append(period)
        elif period.is_unreadable or not period.includes(today, start):
            reason = _UNREADABLE_TERM if period.is_unreadable else _("the term does not include today")
            raise Refused(NOT_IN_EFFECT, _with_advice(reason, header), field="expires_on")
    return periods


def _with_advice(reason: Message, header: str) -> Message:
    return verbatim("{reason}. {advice}").format(reason=reason, advice=AMBIGUOUS_COLUMN.format(header=header))


def withdrawn_in_line(line: str) -> Refused:
    message = _("line {line} shows that this patient withdrew, and this consent is not newer")
    return Refused(NOT_IN_EFFECT, message.format(line=line), field="consent")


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
        day = latest_date(column) or latest_date(" ".join(texts))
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
    signed = latest_date(cell(row, "signed_on")) or signing_day(consent)
    if signed and withdrawal.day and signed != withdrawal.day:
        return signed > withdrawal.day
    return row["row"] > withdrawal.row and not set(paper_key(consent).split()) <= set(withdrawal.key.split())
