"""The single check of whether a patient's record may be sent or shown now (rule: linked-only).

Deliveries, РЭМД files, the booking endpoint, the citizen's pages and the citizen's export all call
`authorize`. It relies on the state of the link, which `sync.pairs.link_review` updates in the transaction
that changes a policy.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import TYPE_CHECKING

from medmost.domain.consent import AGE_SUSPENSIONS, AgeLimits, Suspension, age, age_suspension
from medmost.domain.identity import Person, compare_with_consenter, person_of, same_person
from medmost.domain.record import BOTH, Pair
from medmost.domain.states import Hold, Presence
from medmost.store.records import links, patients
from medmost.store.records.links import StoredLink

if TYPE_CHECKING:
    from medmost.sync.pairs.working_set import WorkingSet


class Access(Enum):
    """The result of `authorize`. Only `ALLOWED` permits a disclosure."""

    ALLOWED = auto()
    HELD = auto()  # the patient has consented, but this record awaits a review
    SUSPENDED = auto()  # the link awaits a review: stored records are retained, but no new ones are stored
    NO_CONSENT = auto()  # stored records must be deleted

    @property
    def consented(self) -> bool:
        """Whether the engine may store the record and plan its deliveries. A hold stops those separately."""
        return self is Access.ALLOWED or self is Access.HELD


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
    if pair is not None and viewer is not None and pair.kind == "policy":
        return Access.ALLOWED if _is_policy_of(pair, viewer) else Access.HELD
    if pair is not None and not work.context.mappings[pair.kind].kind.personal:
        return Access.ALLOWED
    if viewer is None and (requested or (pair is not None and pair.requested)):
        numbers = () if patient is None else work.group(patient)
        quarantined = any(patients.is_quarantined(work.tx, number) for number in numbers)
        access = Access.SUSPENDED if quarantined else Access.ALLOWED
    else:
        access = _access_by_link(work, patient, viewer)
    if access is Access.ALLOWED and pair is not None and pair.hold not in (None, Hold.REASSIGNED):
        return Access.HELD
    if access is Access.ALLOWED and pair is not None and (pair.disputed or pair.emias.restricted):
        return Access.HELD
    return access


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


def _access_by_link(work: WorkingSet, patient: bytes | None, viewer: Person | None) -> Access:
    status = work.link_status(patient)
    if status is None or status.suspension in AGE_SUSPENSIONS:
        return Access.NO_CONSENT
    # A birthday takes effect at midnight, before the daily review has recorded it.
    if status.age_limited is not None and expiry_of(status.age_limited, work.context.ages, work.now):
        return Access.NO_CONSENT
    if status.suspension is not None:
        return Access.SUSPENDED
    if viewer is not None:
        link = links.by_id(work.tx, work.context.cipher, status.id)
        if link and link.holder and compare_with_consenter(link.holder, viewer).answer != "same":
            return Access.SUSPENDED
    return Access.ALLOWED


def expiry_of(link: StoredLink, limits: AgeLimits, now: float) -> Suspension | None:
    """Return why the patient's age invalidates the consent of a link, or None."""
    if link.holder is None or link.holder.birth_date is None:
        return None
    born = link.holder.birth_date
    return age_suspension(link.consent, age(born, link.created_at), age(link.birth_date or born, now), limits)
