"""The comparison of a signed-in citizen with the clinic's card, before a policy is linked.

A policy that ЕСИА has verified is evidence that its number is the holder's. Any citizen can enter any other
number, so the account alone must then identify the patient, and a rejection must reveal nothing about a card.
"""

from typing import Final, NamedTuple

import structlog

from medmost.domain.errors import Fatal, MedmostError, Transient, Unusable
from medmost.domain.patients.identity import IdentityVerdict, compare_with_consenter
from medmost.domain.record import POLICY, Side
from medmost.domain.routes import CARD_LOOKUP
from medmost.domain.values import normalize
from medmost.features.citizens.citizen.sign_in_failures import MISMATCH, MISSING_NAME, WRONG_NUMBER, Failure
from medmost.features.citizens.links.matching import matches, matches_by_identity, person_of_holder, policy_at
from medmost.store.history import incidents
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.engine.engine import Engine
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.patients.policy_identity import person_on
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder, Policy
from medmost.systems.http.repeats import without_repeats
from medmost.translation import gettext as _

log = structlog.get_logger("medmost.linking")
_UNASSIGNED_NUMBER: Final = "0" * 16
_NOT_CONFIRMED: Final = "a policy was not confirmed"


class Verification(NamedTuple):
    """Whether a card certainly describes the holder. `failure` is None for a mistake of the citizen's own."""

    is_confirmed: bool
    failure: Failure | None = None


async def verify(engine: Engine, holder: EsiaPolicyHolder, policy: Policy, name_claim: str) -> Verification:
    """Compare the holder with the clinic's card that has the policy's number.

    `name_claim` is the claim for the first name. For an unverified number, an error counts as a mismatch,
    because it would show that a card exists.

    Raises:
        MedmostError: A verified policy could not be read, or EMIAS is unavailable for every number.
    """
    if holder.child and not policy.verified:  # the parent has entered the child's details too
        log.info(_NOT_CONFIRMED, answer="ambiguous", reasons=["unverified"])
        return Verification(is_confirmed=False)
    with without_repeats():
        try:
            verdict = await _compare(engine, holder, policy)
        except MedmostError as error:
            if policy.verified or isinstance(error, Unusable):
                raise
            await _raise_if_unavailable(engine)
            failure = Failure.of(CARD_LOOKUP, error)
            log.info(_NOT_CONFIRMED, answer="ambiguous", reasons=[error.code], why=failure.reason.en)
            return Verification(is_confirmed=False, failure=failure)
    if verdict.answer == "same":
        return Verification(is_confirmed=True)
    cause = _cause(verdict, holder, policy, name_claim)
    why = cause.reason.en if cause else "the number may be mistyped"
    log.info(_NOT_CONFIRMED, answer=verdict.answer, reasons=list(verdict.reasons), why=why)
    return Verification(is_confirmed=False, failure=cause)


def is_linked_to_other_person(
    tx: Transaction, context: Context, holder: EsiaPolicyHolder, number: str
) -> bool:
    """Return whether another person has consented under this number, even if the link is suspended."""
    person = person_of_holder(holder, number)
    group = patients.group(tx, links.patient_index(context.cipher, number))
    return any(
        link.holder is not None and compare_with_consenter(link.holder, person).answer != "same"
        for link in links.of_patients(tx, context.cipher, group)
    )


async def _compare(engine: Engine, holder: EsiaPolicyHolder, policy: Policy) -> IdentityVerdict:
    card = await policy_at(engine.context, engine.database, engine.systems[Side.EMIAS], policy.number)
    if card is not None and card.get("status") == "closed":
        return IdentityVerdict("ambiguous", ("status",))
    compare = matches if policy.verified else matches_by_identity
    return compare(card, person_of_holder(holder, policy.number))


def _cause(
    verdict: IdentityVerdict, holder: EsiaPolicyHolder, policy: Policy, name_claim: str
) -> Failure | None:
    """Return why a card was not confirmed, or None if the number's check digit suggests a typing error."""
    code = "MM-LINK-NOT-CONFIRMED"
    if holder.first_name is None and not holder.child:
        return Failure(MISSING_NAME, code, _(t"the account lacks the claim {name_claim}"))
    if verdict.answer == "ambiguous" and verdict.reasons not in (("policy",), ("status",)):
        reason = _("the card and the account differ in, or lack: {fields}")
        return Failure(MISMATCH, code, reason.format(fields=", ".join(verdict.reasons)))
    if policy.verified or normalize.enp_warning(policy.number) != "check_digit":
        return Failure(WRONG_NUMBER, code, _("the number has no card in force, or another person's"))
    return None


async def _raise_if_unavailable(engine: Engine) -> None:
    """Raise the error of a search for another number, if it shows that every search fails."""
    try:
        await policy_at(engine.context, engine.database, engine.systems[Side.EMIAS], _UNASSIGNED_NUMBER)
    except Unusable:
        raise
    except Transient as error:  # a server may fail for unknown numbers only
        if error.http_status is None or not await _finds_known_card(engine):
            raise
    except Fatal:  # a server may deny access to unknown numbers only
        if Side.EMIAS in await engine.database.read(incidents.unavailable_systems):
            raise
    except MedmostError:
        return  # EMIAS has responded


async def _finds_known_card(engine: Engine) -> bool:
    """Return whether EMIAS responds to a search for the newest stored policy."""
    context = engine.context

    def known_number(tx: Transaction) -> str | None:
        rows = context.load_pairs(tx, pairs.latest_ids(tx, POLICY, 1)).values()
        person = next((person_on(context, row) for row in rows), None)
        return person.policy_number if person else None

    if not (number := await engine.database.read(known_number)):
        return False
    try:
        await policy_at(context, engine.database, engine.systems[Side.EMIAS], number)
    except Unusable:
        raise
    except MedmostError:
        return False
    return True
