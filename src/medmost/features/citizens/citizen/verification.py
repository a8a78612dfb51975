"""The comparison of a signed-in citizen with the clinic's card, before a policy is linked.

A policy that ЕСИА has verified is evidence that its number is the holder's. Any citizen can enter any other
number, so the account alone must then identify the patient, and a rejection must reveal nothing about a card.
"""

from __future__ import annotations

from typing import Final

import structlog

from medmost.domain.errors import MedmostError, Transient, Unusable
from medmost.domain.identity import IdentityVerdict, compare_with_consenter
from medmost.domain.record import Side
from medmost.features.citizens.links.matching import matches, matches_by_identity, person_of_holder, policy_at
from medmost.store.records import links, patients
from medmost.store.transaction import Transaction
from medmost.sync.engine.engine import Engine
from medmost.sync.pairs.context import Context
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder, Policy
from medmost.systems.http.repeats import without_repeats

log = structlog.get_logger("medmost.linking")
_UNASSIGNED_NUMBER: Final = "0" * 16


async def is_holder(engine: Engine, holder: EsiaPolicyHolder, policy: Policy) -> bool:
    """Return whether the clinic's card with the policy's number certainly describes the holder.

    The reasons for a mismatch are only logged. Raises Transient if EMIAS is unavailable.
    """
    with without_repeats():
        verdict = await (_compare if policy.verified else _compare_unverified)(engine, holder, policy)
    if verdict.answer != "same":
        log.info("a policy was not confirmed", answer=verdict.answer, reasons=list(verdict.reasons))
    return verdict.answer == "same"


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


async def _compare_unverified(engine: Engine, holder: EsiaPolicyHolder, policy: Policy) -> IdentityVerdict:
    """Compare like `_compare`, but treat an error as a mismatch, because it would show that a card exists."""
    if holder.child:  # the parent has entered the child's details too
        return IdentityVerdict("ambiguous", ("unverified",))
    try:
        return await _compare(engine, holder, policy)
    except Unusable:
        raise
    except MedmostError as error:
        if isinstance(error, Transient):
            await _raise_if_unavailable(engine)
        return IdentityVerdict("ambiguous", (error.code,))


async def _raise_if_unavailable(engine: Engine) -> None:
    """Raise Transient if a search fails without any card being involved."""
    try:
        await policy_at(engine.context, engine.database, engine.systems[Side.EMIAS], _UNASSIGNED_NUMBER)
    except (Transient, Unusable):
        raise
    except MedmostError:
        return  # EMIAS has responded
