"""Normalization and validation of the rows in a consent list."""

import hashlib
from datetime import date
from typing import Any

import msgspec
import orjson

from medmost.app import App
from medmost.domain.consents.consent import AgeLimits, Suspension, age, age_suspension, moscow_date
from medmost.domain.consents.consent_papers import paper_consented_at
from medmost.domain.errors import MedmostError, Refused, Unusable
from medmost.domain.patients.identity import person_of
from medmost.domain.record import POLICY, Side
from medmost.domain.states import Presence
from medmost.domain.values import parse
from medmost.features.citizens.links.create import LinkRequest, rejection, validate_link_request
from medmost.features.citizens.links.matching import card_of_one_person, cards_at
from medmost.features.citizens.links.row_dates import (
    NOT_IN_EFFECT,
    OUTSIDE_PERIOD,
    account_of,
    cell,
    listed_consent,
    misread_terms,
)
from medmost.i18n.system_titles import apply_system_titles
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.store.records.consents.ended_consents import Paper
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.translation import gettext as _
from medmost.translation import verbatim


class ConsentRow(msgspec.Struct, frozen=True, kw_only=True):
    """A normalized import row. `row_number` starts at 1."""

    row_number: int
    link_request: LinkRequest
    birth_date: str | None
    """The birth date as YYYY-MM-DD, if the row has one or its policy is stored."""
    earlier_birth_date: str | None = None
    """The other reading of a two-digit year. The policy decides between the two."""
    explicit: bool = False
    is_child: bool = False
    has_ended: bool = False
    """The patient had outgrown the consent when it was entered."""
    misread: dict[str, Any] = {}
    """The wrong terms that an earlier import of this row may have stored in its consent."""
    starts_on: date | None = None
    """The first day of the consent, if it is after today."""
    start_field: str | None = None

    @property
    def paper(self) -> Paper:
        request = self.link_request
        born = request.holder.birth_date if request.holder else self.birth_date
        return Paper(request.account, request.policy_number, born, request.consent, self.is_child)


def read_row(row_number: int, row: dict[str, Any], today: date, *, needs_account: bool = True) -> ConsentRow:
    """Parse and normalize a row of user input.

    Raises Refused (MM-LINK-POLICY, MM-LINK-ACCOUNT, MM-LINK-CONSENT or MM-LINK-BORN) with the invalid field.
    """
    request = listed_request(row)
    validate_link_request(request)
    listed = listed_consent(row, today)
    # The hash omits the date columns, so a list to which they are added still matches its links.
    request = msgspec.structs.replace(request, consent=listed.consent)
    birth_dates = _birth_dates(cell(row, "birth_date"), today)
    if needs_account and not request.account:
        raise rejection(
            "MM-LINK-ACCOUNT", _("enter the ESIA account number, which the exchange API needs"), "oid"
        )
    if not birth_dates and (not request.account or (needs_account and row.get("from_form"))):
        raise rejection("MM-LINK-BORN", _("enter the birth date as DD.MM.YYYY"), "birth_date")
    return ConsentRow(
        row_number=row_number,
        link_request=request,
        birth_date=max(birth_dates, default=None),
        earlier_birth_date=birth_dates[0] if len(birth_dates) > 1 else None,
        explicit=row.get("explicit") is True,
        misread=misread_terms(row, request.consent),
        starts_on=listed.starts_on,
        start_field=listed.start_field,
    )


def listed_request(row: dict[str, Any]) -> LinkRequest:
    """Return the request of a row, without validating it or reading its dates."""
    consent = dict(row.get("consent") or {})
    return LinkRequest(
        account=account_of(row),
        policy_number=_policy_number(cell(row, "policy_number")),
        consent=consent,
        consent_hash=hashlib.sha256(orjson.dumps(consent, option=orjson.OPT_SORT_KEYS)).hexdigest(),
    )


def age_error(consent: dict[str, Any], born: str | None, at: float, limits: AgeLimits) -> Refused | None:
    """Return the error for a paper that the patient had outgrown when it was entered at the time `at`."""
    if born is None:
        return None
    age_at_consent = age(born, paper_consented_at(consent, born, at))
    suspension = age_suspension(consent, age_at_consent, age(born, at), limits)
    if suspension is Suspension.REPRESENTATION_ENDED:
        message = _(
            "the consent was signed for a minor who has since turned {age}: enter the patient's own consent"
        )
        return rejection("MM-LINK-AGE", message.format(age=limits.representation_ends), "signed_on")
    return (
        rejection(NOT_IN_EFFECT, OUTSIDE_PERIOD, "expires_on") if suspension is Suspension.EXPIRED else None
    )


def _policy_number(text: str) -> str:
    number = parse.policy_number(text)
    if number is not None:
        return number
    if parse.is_rounded(text):
        raise rejection(
            "MM-LINK-POLICY",
            _(
                "a spreadsheet has rounded the policy number: format the column as text and enter all 16 "
                "digits again"
            ),
            "policy_number",
        )
    return "".join(text.split())  # `validate_link_request` reports the expected format


def _birth_dates(text: str, today: date) -> list[str]:
    """Return the dates that a cell can mean, oldest first."""
    dates = parse.birth_dates(text, today) if text else []
    if text and not dates:
        raise rejection("MM-LINK-BORN", _("a birth date must have the format DD.MM.YYYY"), "birth_date")
    return [day.isoformat() for day in dates]


def today(app: App) -> date:
    return moscow_date(app.context.clock.now())


def known_policies(tx: Transaction, app: App, numbers: list[str]) -> dict[str, str | None]:
    """Return the holder's birth date for each number that has a stored policy which still exists in EMIAS."""
    cipher = app.context.cipher
    indexes = {links.patient_index(cipher, number): number for number in numbers}
    groups = patients.groups(tx, indexes)
    ids = pairs.ids_of_patients(tx, (index for group in groups.values() for index in group), (POLICY,))
    born = {
        row.patient_index: person_of(row.pair.emias.current or {}).birth_date
        for row in pairs.by_ids(tx, cipher, ids).values()
        if row.pair.emias.presence == Presence.HERE
    }
    return {
        indexes[listed]: born[index]
        for listed, group in groups.items()
        for index in sorted(group)
        if index in born
    }


async def verify_row(app: App, row: ConsentRow) -> ConsentRow | Refused:
    """Check that EMIAS has the policy and, if the row has a birth date, that it matches.

    Return the row with the verified holder, or the error. If EMIAS did not respond, its `means` is "wait".
    """
    try:
        cards = await cards_at(
            app.context, app.database, app.systems[Side.EMIAS], row.link_request.policy_number
        )
    except Unusable:
        raise
    except Refused as error:
        message = _("EMIAS rejected this policy number").map(apply_system_titles)
        return rejection(
            "MM-LINK-POLICY",
            verbatim("{reason}: {error}").format(reason=message, error=error),
            "policy_number",
        )
    except MedmostError as error:
        message = _(t"the policy was not linked because it could not be verified: {error}")
        return Refused(error.code, message, means="wait")
    policy = card_of_one_person(cards)
    if policy is None and any(card.get("policy_number") == row.link_request.policy_number for card in cards):
        message = _("a second card has this policy number and other details: have the clinic correct it")
        return rejection("MM-LINK-PERSON", message, "policy_number")
    if policy is None:
        message = _("EMIAS has no policy with this number").map(apply_system_titles)
        system = app.systems[Side.EMIAS]
        if isinstance(system, DeclarativeSystem) and not system.can_search("policy"):
            message = _(t"{message} among those read so far: run medmost sync first")
        elif parse.is_rounded(row.link_request.policy_number):
            message = _(t"{message}: a spreadsheet may have rounded its last digits")
        return rejection("MM-LINK-PERSON", message, "policy_number")
    if row.birth_date is None and policy.get("policy_number") != row.link_request.policy_number:
        # Either the policy has a new number, or the system ignored the search parameters.
        message = _("EMIAS returned a policy with a different number: enter the birth date as well").map(
            apply_system_titles
        )
        return rejection("MM-LINK-PERSON", message, "birth_date")
    if row.earlier_birth_date is not None and policy.get("birth_date") == row.earlier_birth_date:
        row = msgspec.structs.replace(row, birth_date=row.earlier_birth_date)
    if row.birth_date is not None and policy.get("birth_date") != row.birth_date:
        message = _("the birth date does not match the policy in EMIAS").map(apply_system_titles)
        return rejection("MM-LINK-PERSON", message, "birth_date")
    request = msgspec.structs.replace(
        row.link_request, holder=person_of(policy), birth_date_checked=row.birth_date is not None
    )
    return msgspec.structs.replace(row, link_request=request)
