"""The single check of whether a patient's record may be sent or shown now (rule: linked-only).

Deliveries, РЭМД files, the booking endpoint, the console and the citizen's pages all reach
`domain.visibility` through this module. It relies on the state of the link, which `sync.identity.link_review`
updates in the transaction that changes a policy.
"""

from enum import Enum, auto

from medmost.domain.consents.consent import (
    AGE_SUSPENSIONS,
    ENDING_SUSPENSIONS,
    WITHDRAWAL_DAY,
    AgeLimits,
    Suspension,
    age,
    age_suspension,
    has_expired,
)
from medmost.domain.pair import Pair
from medmost.domain.patients.identity import Person, compare_with_consenter, person_of, same_person
from medmost.domain.reasons import Reason
from medmost.domain.record import BOTH, Side
from medmost.domain.states import Presence
from medmost.domain.visibility import Consent, Visibility, visibility
from medmost.store.controls import safety_stops
from medmost.store.records.consents.links import StoredLink
from medmost.store.records.outbox import deliveries
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.working_set import WorkingSet


class Access(Enum):
    """The result of `authorize`. Only `ALLOWED` permits a disclosure."""

    ALLOWED = auto()
    HELD = auto()  # the patient has consented, but this record awaits a review
    SUSPENDED = auto()
    NO_CONSENT = auto()


def authorize(
    work: WorkingSet,
    patient: bytes | None,
    pair: Pair | None = None,
    *,
    requested: bool = False,
    viewer: Person | None = None,
) -> Access:
    """Decide whether a patient's data may be sent or shown now.

    Args:
        work: The working set of the transaction in which the data is read.
        patient: The blind index of the policy number that the data is filed under.
        pair: The record, if the question is about a single record.
        requested: The patient is booking or cancelling a visit, which needs no link.
        viewer: The person for whom a citizen has logged in. It must be the person who consented,
            and a policy must describe this person.
    """
    if pair is not None and viewer is not None and pair.is_policy:
        return Access.ALLOWED if _is_policy_of(pair, viewer) else Access.HELD
    consent = consent_of(work, patient, pair, requested=requested, viewer=viewer)
    if consent is not Consent.GIVEN:
        return Access.SUSPENDED if consent is Consent.SUSPENDED else Access.NO_CONSENT
    if pair is None or not (kind := work.context.declared_kind(pair.kind)).personal:
        return Access.ALLOWED
    return Access.HELD if visibility(pair, kind, consent).is_withheld else Access.ALLOWED


def visibility_of(
    work: WorkingSet, row: PairRow, *, requested: bool = False, viewer: Person | None = None
) -> Visibility:
    """Return what the citizen should see of a personal record. See `authorize` for the options."""
    consent = consent_of(work, row.patient_index, row.pair, requested=requested, viewer=viewer)
    return visibility_under(work, row.pair, consent)


def visibility_under(work: WorkingSet, pair: Pair, consent: Consent) -> Visibility:
    """Return `visibility_of` for a caller that has already called `consent_of`."""
    context = work.context
    is_old = pair.kind in context.horizons and context.is_past(pair.kind, pair.emias.current or {}, work.now)
    return visibility(pair, context.declared_kind(pair.kind), consent, beyond_horizon=is_old)


def served_visibility(work: WorkingSet, row: PairRow, *, viewer: Person | None = None) -> Visibility:
    """Return the visibility for medmost's own files and pages, which do not wait for a retraction's write.

    The copy of an appointment is not retracted in this way, because it stays to give the reason.
    """
    visible = visibility_of(work, row, viewer=viewer)
    is_current = visible.reasons.isdisjoint((Reason.DELETED, Reason.OUTDATED))
    if is_current or work.context.declared_kind(row.pair.kind).is_appointment:
        return visible
    return visible._replace(is_retraction_due=not _is_stopped(work, row.pair))


def _is_stopped(work: WorkingSet, pair: Pair) -> bool:
    """Return whether a safety stop holds the pair's delivery to Gosuslugi."""
    delivery = deliveries.of_pairs(work.tx, [pair.id]).get((pair.id, Side.GOSUSLUGI))
    return delivery is not None and any(
        stop.holds_delivery(delivery) if stop.change_type else stop.holds(pair.kind)
        for stop in safety_stops.active(work.tx)
    )


def consent_of(
    work: WorkingSet,
    patient: bytes | None,
    pair: Pair | None = None,
    *,
    requested: bool = False,
    viewer: Person | None = None,
) -> Consent:
    """Return whether a patient's record may be stored and planned. The arguments are those of `authorize`."""
    if pair is not None and not work.context.declared_kind(pair.kind).personal:
        return Consent.GIVEN
    if viewer is None and (requested or (pair is not None and pair.requested)):
        numbers = () if patient is None else work.group(patient)
        quarantined = any(patients.is_quarantined(work.tx, number) for number in numbers)
        return Consent.SUSPENDED if quarantined else Consent.GIVEN
    return _consent_by_link(work, patient, viewer)


def needs_account(context: Context) -> bool:
    """Return whether a link needs an ESIA account. The federal services find a citizen by SNILS instead."""
    kinds = (mapping.kind for mapping in context.mappings.values())
    return any(kind.belongs_to_clinic and kind.channel == "exchange" for kind in kinds)


def is_without_consent(work: WorkingSet, patient: bytes | None) -> bool:
    """Return whether a patient's consent has ended or was never given. A doubt about it does not count."""
    status = work.link_status(patient)
    if status is None or status.suspension in ENDING_SUSPENSIONS:
        return True
    link = status.age_limited
    return link is not None and expiry_of(link, work.context.ages, work.now) in ENDING_SUSPENSIONS


def _is_policy_of(policy: Pair, viewer: Person) -> bool:
    """Return whether every stored copy of a policy certainly describes the viewer."""
    copies = [policy.side(side) for side in BOTH if policy.side(side).presence == Presence.HERE]
    numbers = (viewer.policy_number or "",)
    return (
        bool(copies)
        and policy.hold is None
        and all(
            copy.current is not None
            and same_person(person_of(copy.current, former=numbers), viewer).answer == "same"
            for copy in copies
        )
    )


def _consent_by_link(work: WorkingSet, patient: bytes | None, viewer: Person | None) -> Consent:
    status = work.link_status(patient)
    if status is None or status.suspension in AGE_SUSPENSIONS:
        return Consent.MISSING
    # A birthday takes effect at midnight, before the daily review has recorded it.
    if status.age_limited is not None and expiry_of(status.age_limited, work.context.ages, work.now):
        return Consent.MISSING
    if status.suspension is not None:
        return Consent.SUSPENDED
    if viewer is not None:
        link = work.link(patient)
        if link and link.holder and compare_with_consenter(link.holder, viewer).answer != "same":
            return Consent.SUSPENDED
    return Consent.GIVEN


def expiry_of(link: StoredLink, limits: AgeLimits, now: float) -> Suspension | None:
    """Return why a listed withdrawal, its term or the patient's age invalidates a link's consent, or None."""
    if WITHDRAWAL_DAY in link.consent:
        return Suspension.WITHDRAWN
    if has_expired(link.consent, now):
        return Suspension.EXPIRED
    if link.holder is None or link.holder.birth_date is None:
        return None
    born = link.holder.birth_date
    return age_suspension(
        link.consent, age(born, link.consented_at), age(link.birth_date or born, now), limits
    )
