"""Compare a policy in EMIAS with the response from FERZL (ФЕРЗЛ), the register of insured persons.

The register is used only for validation. A discrepancy triggers a check or a notification, but never changes
a value. All functions are pure.
"""

from enum import StrEnum

import msgspec

from medmost.domain.record import Fields


class RegisterFinding(StrEnum):
    """The result of comparing a policy with the register."""

    AGREES = "agrees"
    OTHER_POLICY = "other_policy"  # the patient has a different active policy
    ENDED = "ended"  # active in EMIAS but not in the register
    IN_FORCE = "in_force"  # active in the register but not in EMIAS
    OTHER_CLINIC = "other_clinic"
    NOBODY = "nobody"  # the register has no policy for this patient
    UNCLEAR = "unclear"  # the response is inconsistent
    UNKNOWN_STATUS = "unknown_status"  # the policy's status is not in the status table


DIFFERENCES = frozenset(
    (
        RegisterFinding.OTHER_POLICY,
        RegisterFinding.ENDED,
        RegisterFinding.IN_FORCE,
        RegisterFinding.OTHER_CLINIC,
        RegisterFinding.UNKNOWN_STATUS,
    )
)
"""Findings that trigger a notification if they persist."""


class RegisteredPolicy(msgspec.Struct, frozen=True):
    """A policy in the register. `in_force` is None if its status is unknown."""

    number: str
    in_force: bool | None


class RegisteredPerson(msgspec.Struct, frozen=True):
    """A patient's entry in the register.

    `clinics` contains the OIDs of the organizations and branches that the patient is currently attached to.
    """

    policies: tuple[RegisteredPolicy, ...] = ()
    clinics: frozenset[str] = frozenset()
    deceased: bool = False


class Comparison(msgspec.Struct, frozen=True):
    """A finding and, in `other`, the number of the active policy that replaces the compared one."""

    finding: RegisterFinding
    other: str = ""


def compare_policy(policy: Fields, person: RegisteredPerson) -> Comparison:
    """Compare an EMIAS policy with the register's response, first by number and then by clinic.

    A reissued policy retains its number, so the register may list several entries for one number.
    """
    number = policy.get("policy_number")
    valid = policy.get("status") != "closed"
    if not person.policies:
        return Comparison(RegisterFinding.NOBODY)
    statuses = {entry.in_force for entry in person.policies if entry.number == number}
    other_numbers = sorted(
        {entry.number for entry in person.policies if entry.in_force and entry.number != number}
    )
    if True not in statuses:
        if None in statuses:
            return Comparison(RegisterFinding.UNKNOWN_STATUS)
        if len(other_numbers) > 1:
            return Comparison(RegisterFinding.UNCLEAR)
        if other_numbers:
            return Comparison(RegisterFinding.OTHER_POLICY, other_numbers[0])
        if valid:
            return Comparison(RegisterFinding.ENDED if statuses else RegisterFinding.UNCLEAR)
        return Comparison(RegisterFinding.AGREES)
    if not valid:
        return Comparison(RegisterFinding.IN_FORCE)
    clinic = policy.get("clinic_oid")
    moved = clinic and person.clinics and clinic not in person.clinics
    return Comparison(RegisterFinding.OTHER_CLINIC if moved else RegisterFinding.AGREES)
