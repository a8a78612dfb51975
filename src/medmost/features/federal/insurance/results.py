"""Act on a ФЕРЗЛ response: reread a policy, extend a link to a new policy, or notify an operator."""

from typing import Final

from medmost.domain.patients.insurance import (
    DIFFERENCES,
    Comparison,
    RegisteredPerson,
    RegisterFinding,
    compare_policy,
)
from medmost.domain.reasons import is_held
from medmost.domain.record import POLICY
from medmost.domain.routes import RouteName
from medmost.features.federal.insurance.schedule import FETCH_INTERVAL_SECONDS, snapshot_policy
from medmost.store.channels import policy_checks
from medmost.store.channels.policy_checks import PolicyCheck
from medmost.store.history import channel_successes, events, journal
from medmost.store.records import pairs
from medmost.store.records.consents.links import patient_index
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.matching.link_checks import report_death
from medmost.sync.matching.link_extension import extend_confirmed_link
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.patients.policy_changes import digest_of, expedite_checks

DIFFERS: Final = "MM-FERZL-DIFFERS"
UNKNOWN_STATUS: Final = "MM-FERZL-STATUS"
NOTIFY_AFTER_SECONDS: Final = 3 * 86_400.0
"""Seconds that a discrepancy must persist before an operator is notified."""


def store_token(tx: Transaction, context: Context, request: str, token: str) -> None:
    """Store the token of a deferred response and schedule the next poll."""
    check = policy_checks.by_request_id(tx, request)
    if check is not None:
        check.token = token
        check.next_at = context.clock.now() + FETCH_INTERVAL_SECONDS
        policy_checks.save(tx, [check])


def records_to_read(
    tx: Transaction, context: Context, request: str, person: RegisteredPerson
) -> list[tuple[str, str]]:
    """Return the policies that must be reread from EMIAS before a response is evaluated."""
    pending = _pending_check(tx, context, request)
    if pending is None:
        return []
    _, row = pending
    comparison = compare_policy(row.pair.emias.current or {}, person)
    if comparison.finding not in DIFFERENCES:
        return []
    rows = [row, *_policies_with_number(tx, context, comparison.other)]
    return [(POLICY, policy.pair.emias.ref) for policy in rows if policy.pair.emias.ref]


def apply_response(
    tx: Transaction, context: Context, request: str, person: RegisteredPerson, every: float
) -> RegisterFinding | None:
    """Compare a response with the current policy in EMIAS and store the result.

    Args:
        every: Seconds until the next check if there is no discrepancy.

    Returns:
        The finding, or None if no check is waiting for the response because it is late, it is a duplicate or
        the link has ended. Nothing is changed in that case.
    """
    pending = _pending_check(tx, context, request)
    if pending is None:
        return None
    channel_successes.add(tx, RouteName.FERZL, context.clock.now())
    check, row = pending
    if person.deceased:
        report_death(tx, context, check.link)
    comparison = compare_policy(row.pair.emias.current or {}, person)
    if comparison.finding is RegisterFinding.OTHER_POLICY:
        new_policy = extend_confirmed_link(tx, context, row.pair.id, comparison.other, "ferzl")
        if new_policy is not None:
            snapshot_policy(context, check, new_policy)
            comparison = compare_policy(new_policy.pair.emias.current or {}, person)
    _store_finding(tx, context, check, comparison=comparison, person=person, interval_seconds=every)
    expedite_checks(tx, context.cipher, [row.pair])  # the policy may have changed during the query
    entry = {"act": "policy.answer", "finding": comparison.finding.value}
    journal.append(tx, context.writer, context.clock.now(), entry, [row.pair.id])
    return comparison.finding


def _store_finding(
    tx: Transaction,
    context: Context,
    check: PolicyCheck,
    *,
    comparison: Comparison,
    person: RegisteredPerson,
    interval_seconds: float,
) -> None:
    """Store a finding, and notify an operator if a discrepancy has persisted long enough.

    An unknown status, or a policy number that EMIAS does not have, is reported immediately. A finding that
    differs from the previous one restarts the waiting period.
    """
    now = context.clock.now()
    finding = comparison.finding
    clinics = sorted(person.clinics) if finding is RegisterFinding.OTHER_CLINIC else ()
    digest = digest_of(context.cipher, "|".join((finding.value, comparison.other, *clinics)))
    if digest != check.digest:
        check.digest = digest
        check.since = now
        check.told_at = None
    differs = finding in DIFFERENCES
    unknown = bool(comparison.other) and not _policies_with_number(tx, context, comparison.other)
    persisted = now - (check.since or now) >= NOTIFY_AFTER_SECONDS
    unknown_status = finding is RegisterFinding.UNKNOWN_STATUS
    if differs and check.told_at is None and (persisted or unknown or unknown_status):
        check.told_at = now
        events.add_event(
            tx, now, "insurance", system="", kind=POLICY, code=UNKNOWN_STATUS if unknown_status else DIFFERS
        )
    check.request = check.token = None
    check.finding = finding.value
    check.answered_at = now
    check.next_at = now + (NOTIFY_AFTER_SECONDS if differs else interval_seconds)
    policy_checks.save(tx, [check])


def _pending_check(tx: Transaction, context: Context, request_id: str) -> tuple[PolicyCheck, PairRow] | None:
    """Return the check that is waiting for this response and its policy, or None."""
    check = policy_checks.by_request_id(tx, request_id)
    if check is None or check.pair is None:
        return None
    row = context.load_pairs(tx, [check.pair]).get(check.pair)
    return None if row is None or row.pair.emias.current is None or is_held(row.pair) else (check, row)


def _policies_with_number(tx: Transaction, context: Context, number: str) -> list[PairRow]:
    """Return the policies in EMIAS that have this number."""
    if not number:
        return []
    ids = pairs.ids_of_patient(tx, patient_index(context.cipher, number), [POLICY])
    return [row for row in context.load_pairs(tx, ids).values() if row.pair.emias.current is not None]
