"""Says what an answer of ФЕРЗЛ leads to: a look, a link that follows its person, or a notice."""

from __future__ import annotations

from typing import Final

from medmost.domain.insurance import (
    DIFFERENCES,
    Comparison,
    RegisteredPerson,
    RegisterFinding,
    compare_policy,
)
from medmost.features.insurance.schedule import FETCHED_EVERY, POLICY, digest_of, note_policy
from medmost.store.channels import policy_checks
from medmost.store.channels.policy_checks import PolicyCheck
from medmost.store.history import events, journal
from medmost.store.records import pairs
from medmost.store.records.links import patient_index
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.inbound.policy_changes import extend_confirmed_link
from medmost.sync.pairs.context import Context

DIFFERS: Final = "MM-FERZL-DIFFERS"
STANDS: Final = 3 * 86_400.0
"""Seconds for which a difference has to stand before a person hears of it."""


def keep_token(tx: Transaction, context: Context, request: str, token: str) -> None:
    """Notes under which token the answer to a question is kept until it is ready."""
    check = policy_checks.waiting_for(tx, request)
    if check is not None:
        check.token, check.next_at = token, context.clock.now() + FETCHED_EVERY
        policy_checks.save(tx, [check])


def records_to_read(
    tx: Transaction, context: Context, request: str, person: RegisteredPerson
) -> list[tuple[str, str]]:
    """Returns the policies of EMIAS that have to be read anew before an answer can be judged."""
    found = _waiting(tx, context, request)
    if found is None:
        return []
    _, row = found
    comparison = compare_policy(row.pair.emias.now or {}, person)
    if comparison.finding not in DIFFERENCES:
        return []
    rows = [row, *_with_number(tx, context, comparison.other)]
    return [(POLICY, one.pair.emias.ref) for one in rows if one.pair.emias.ref]


def take_answer(
    tx: Transaction, context: Context, request: str, person: RegisteredPerson, every: float
) -> RegisterFinding | None:
    """Judges an answer by what EMIAS shows now. Returns None, and changes nothing, where nobody waits for it:
    it came too late, or twice, or the link has ended.

    `every`: seconds until the next question where nothing differs.
    """
    found = _waiting(tx, context, request)
    if found is None:
        return None
    check, row = found
    comparison = compare_policy(row.pair.emias.now or {}, person)
    if comparison.finding is RegisterFinding.OTHER_POLICY:
        new = extend_confirmed_link(tx, context, row.pair.id, comparison.other, "ferzl")
        if new is not None:
            note_policy(context, check, new)
            comparison = compare_policy(new.pair.emias.now or {}, person)
    _note(tx, context, check, comparison, person, every)
    entry = {"act": "policy.answer", "finding": comparison.finding.value}
    journal.append(tx, context.writer, context.clock.now(), entry, [row.pair.id])
    return comparison.finding


def _note(
    tx: Transaction,
    context: Context,
    check: PolicyCheck,
    comparison: Comparison,
    person: RegisteredPerson,
    every: float,
) -> None:
    """Keeps what an answer comes to, and tells a person where a difference has stood long enough.

    An answer that contradicts the one before begins anew.
    """
    now, finding = context.clock.now(), comparison.finding
    clinics = sorted(person.clinics) if finding is RegisterFinding.OTHER_CLINIC else ()
    digest = digest_of(context.cipher, "|".join((finding.value, comparison.other, *clinics)))
    if digest != check.digest:
        check.digest, check.since, check.told_at = digest, now, None
    differs = finding in DIFFERENCES
    unknown = bool(comparison.other) and not _with_number(tx, context, comparison.other)
    stood = now - (check.since or now) >= STANDS
    if differs and check.told_at is None and (stood or unknown):
        check.told_at = now
        events.add_event(tx, now, "insurance", "", POLICY, DIFFERS)
    check.request = check.token = None
    check.finding, check.answered_at = finding.value, now
    check.next_at = now + (STANDS if differs else every)
    policy_checks.save(tx, [check])


def _waiting(tx: Transaction, context: Context, request: str) -> tuple[PolicyCheck, PairRow] | None:
    """Returns the question that waits for an answer, with the policy that it was asked about."""
    check = policy_checks.waiting_for(tx, request)
    if check is None or check.pair is None:
        return None
    row = context.stored(tx, [check.pair]).get(check.pair)
    return None if row is None or row.pair.emias.now is None or row.pair.hold else (check, row)


def _with_number(tx: Transaction, context: Context, number: str) -> list[PairRow]:
    """Returns the policies with this number that EMIAS shows."""
    if not number:
        return []
    ids = pairs.ids_of_patient(tx, patient_index(context.cipher, number), [POLICY])
    return [row for row in context.stored(tx, ids).values() if row.pair.emias.now is not None]
