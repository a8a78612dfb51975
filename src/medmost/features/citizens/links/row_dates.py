"""The dates and withdrawals that a consent list states, in a row itself or in another row of the patient."""

import unicodedata
from collections.abc import Iterable, Iterator
from datetime import date
from itertools import chain
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from medmost.domain.consents.consent import LAST_DAY, SIGNING_DAY, UNTIL_AGE
from medmost.domain.consents.consent_dates import has_impossible_signing_date, latest_date, states_no_date
from medmost.domain.consents.consent_papers import paper_day, paper_key, signing_day, wording
from medmost.domain.errors import Refused
from medmost.domain.values import parse
from medmost.features.citizens.links.consent_wording import (
    is_affirmative_status,
    is_current,
    is_denial,
    is_withdrawal,
)
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.domain.consents.consent_periods import Period

NOT_IN_EFFECT: Final = "MM-LINK-CONSENT"
OUTSIDE_PERIOD: Final = _("the consent has expired or has not started yet")
_UNREADABLE_TERM: Final = _(
    "the term cannot be read: write a last day as DD.MM.YYYY, a duration such as «5 лет» or "
    "«5 лет с 20.09.2026», «до совершеннолетия» or «бессрочно»"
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
    from medmost.domain.consents.consent_periods import read_period  # slow to import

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
    if has_impossible_signing_date(wording(consent)):
        raise Refused(NOT_IN_EFFECT, _("the date of signing does not exist"), field="consent")
    text = read_period(wording(consent))
    if text.signed and text.signed > today:
        raise Refused(NOT_IN_EFFECT, _("the date of signing is in the future"), field="consent")
    start = paper_day(consent)
    periods = [("consent", text), ("expires_on", read_period(cell(row, "expires_on"), is_term=True))]
    periods += [("expires_on", read_period(term, is_term=True)) for term in row.get("terms") or ()]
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
    from medmost.domain.consents.consent_periods import misread_period  # slow to import

    columns = [cell(row, "expires_on"), *(row.get("terms") or ())]
    periods = [misread_period(text, is_term=True) for text in columns]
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


def withdrawn_in_line(line: str) -> Refused:
    message = _("line {line} shows that this patient withdrew, and this consent is not newer")
    return Refused(NOT_IN_EFFECT, message.format(line=line), field="consent")


def states_withdrawal(row: Row) -> bool:
    """Return whether a row's date column, status, consent cell or sheet says that the patient withdrew."""
    texts = (cell(row, "status"), wording(row.get("consent") or {}))
    has_date = not states_no_date(cell(row, "withdrawn_on"))
    return has_date or row.get("on_withdrawal_sheet") is True or any(map(is_withdrawal, texts))


def withdrawal_day(row: Row) -> date | None:
    """Return the day of the withdrawal that a row states, or None if it is unknown."""
    consent = row.get("consent") or {}
    column = cell(row, "withdrawn_on")
    column = "" if states_no_date(column) else column
    texts = [text for text in (cell(row, "status"), wording(consent)) if is_withdrawal(text)]
    day = latest_date(column) or latest_date(" ".join(texts))
    return None if not column and day == signing_day(consent) else day  # the text may date only the consent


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
        self._outside_rows: list[Row] = []

    def collect(self, row: Row, *, is_imported: bool = True) -> None:
        """Record the row if it states a withdrawal. A hidden row, for example, is not imported."""
        if not (states_withdrawal(row) and _identifiers(row)):
            return
        if not is_imported:
            self._outside_rows.append(row | {"only_withdraws": True})
        consent = row.get("consent") or {}
        day = withdrawal_day(row)
        line = f"{row.get('line') or row['row']}" + (f" ({row['sheet']})" if "sheet" in row else "")
        for patient in _identifiers(row):
            self._by_patient.setdefault(patient, []).append(
                _Withdrawal(row["row"], line, day, paper_key(consent), _policy_number(row))
            )

    def import_rows(self, rows: Iterable[Row]) -> Iterator[Row]:
        """Yield the withdrawals outside `rows`, and then the rows. `rows` is iterated twice.

        Each withdrawal lists the texts of the patient's rows that it does not cancel, in `newer_consents`.
        """
        newer: dict[tuple[str, str], list[str]] = {}
        for row in rows if self._by_patient else ():
            withdrawn = [patient for patient in _identifiers(row) if patient in self._by_patient]
            if withdrawn and not states_withdrawal(row) and "withdrawn_in" not in self.apply(row):
                for patient in withdrawn:
                    newer.setdefault(patient, []).append(wording(row.get("consent") or {}))
        for row in chain(self._outside_rows, map(self.apply, rows)):
            texts = newer.get(_identifiers(row)[-1]) if newer and _identifiers(row) else None
            yield row | {"newer_consents": texts} if texts else row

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
