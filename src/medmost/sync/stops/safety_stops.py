"""Safety stops for polling cycles and verification passes with too many changes (rule: stops-count-others).

`domain.safety_stops` evaluates the thresholds, and this module supplies the counts. A safety stop is
committed in the same transaction as the page that triggered it, so the deliveries planned for that page wait
in the outbox.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import NamedTuple

from medmost.domain import safety_stops as rules
from medmost.domain.record import BOTH, Side
from medmost.domain.safety_stops import Limit, SafetyStopVerdict, Suspect
from medmost.domain.wait_reasons import WaitReason
from medmost.store import rollback, settings
from medmost.store.controls import safety_stops
from medmost.store.history import events, journal
from medmost.store.records import counts, cursors, pairs, wakeups
from medmost.store.records.cursors import CycleCounters
from medmost.store.records.pair_queries import count_at_side
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork

VERSIONS = "MM-BRAKE-VERSIONS"
ROLLBACK = "MM-BRAKE-ROLLBACK"
RULES = "MM-BRAKE-RULES"
CANARY = "MM-BRAKE-CANARY"
NEW_IDS = "MM-BRAKE-IDS"
RELOAD_ACCEPTED_AT = "reload.accepted_at"
"""The setting with the time at which the stop `NEW_IDS` was last released (`sync.rereads.reloads`)."""
OLDER = "older"
REVIEWED_RULES_SETTING = "rules.looked_at"
CURRENT_RULES_SETTING = "rules.present"
THRESHOLD_CODES = ("MM-BRAKE-DELETES", "MM-BRAKE-CHANGES", "MM-BRAKE-EMPTY", VERSIONS)
"""Codes of the threshold-based safety stops. Setting a kind's stage counts as reviewing them."""


class PassCount(NamedTuple):
    """The verification pass that has its own count, and a limit that replaces the one for deletions."""

    started_at: float
    max_deletes: Limit | None = None


def check_safety_stops(work: UnitOfWork) -> None:
    """Add a page's counts to those of its polling cycle or pass, and trigger a stop if a limit is exceeded.

    Kinds that expire are skipped, because their records are removed automatically.
    """
    writes = _suspect_writes(work)
    limits = work.context.limits
    for side, kind in sorted({*work.older_versions, *((side, kind) for side, kind, _ in writes)}):
        if work.context.kind(kind).expires:
            continue
        deletes = writes[side, kind, Suspect.DELETES]
        changes = writes[side, kind, Suspect.CHANGES]
        totals = _add_counts(work, side, kind, deletes, changes)
        for suspect, by_clinic, total, limit, rule in (
            (Suspect.DELETES, deletes, totals.deletes, work.max_deletes or limits.deletes, rules.deletes),
            (Suspect.CHANGES, changes, totals.changes, limits.changes, rules.mass_change),
        ):
            if by_clinic and total > limit.least:  # otherwise, skip the database count
                pair_count = count_pairs(work.tx, kind)
                if (verdict := rule(total, pair_count, limit)).stops:
                    _hold_suspects(work, verdict, side, kind, suspect, allowed=limit.of(pair_count))
        if work.older_versions[side, kind] and totals.older > limits.deletes.least:
            verdict = rules.deletes(totals.older, count_pairs(work.tx, kind), limits.deletes)
            if verdict.stops:
                why = verdict.why.replace("deletes", "versions")
                hold(work, SafetyStopVerdict(VERSIONS, why), side, kind)


def _counter_name(work: UnitOfWork, side: Side) -> str:
    if work.max_deletes is not None:  # one loss of access can last for many passes
        return safety_stops.UNWITNESSED
    return safety_stops.pass_counter(work.pass_started_at, work.now) if work.pass_started_at else side.value


def _add_counts(
    work: UnitOfWork, side: Side, kind: str, deletes: Counter[str], changes: Counter[str]
) -> CycleCounters:
    """Add the counts by clinic, and return the totals of the polling cycle or the pass."""
    tx = work.tx
    name = _counter_name(work, side)
    older = work.older_versions[side, kind]
    by_suspect = {Suspect.DELETES.value: deletes, Suspect.CHANGES.value: changes}
    if work.pass_started_at:
        by_suspect[OLDER] = Counter({"": older})
        for suspect, by_clinic in by_suspect.items():
            safety_stops.add_clinic_counts(tx, (name, kind, suspect), +by_clinic, restart=False)
        stored = (_stored_counts(work, side, kind, suspect) for suspect in by_suspect)
        return CycleCounters(*(sum(by_clinic.values()) for by_clinic in stored))
    totals = cursors.add_to_counters(tx, name, kind, CycleCounters(deletes.total(), changes.total(), older))
    for (suspect, by_clinic), total in zip(by_suspect.items(), totals, strict=False):
        if by_clinic:
            is_first = total == by_clinic.total()
            safety_stops.add_clinic_counts(tx, (name, kind, suspect), by_clinic, restart=is_first)
    return totals


def _stored_counts(work: UnitOfWork, side: Side, kind: str, suspect: str) -> dict[str, int]:
    """Return the counts by clinic of the polling cycle or the pass.

    A pass includes what others count while it runs, because it would have found that itself. Reads between
    two passes can find a part of a mass deletion, so their deletions count for both passes.
    """
    if not work.pass_started_at or work.max_deletes is not None:
        return safety_stops.clinic_counts(work.tx, (_counter_name(work, side), kind, suspect))
    interval = work.context.stated_times.pass_interval(work.context.declared_kind(kind))
    return safety_stops.pass_counts(
        work.tx,
        kind,
        suspect,
        started_at=work.pass_started_at,
        now=work.now,
        nearby_seconds=interval if suspect == Suspect.DELETES.value else 0.0,
        max_age_seconds=2 * work.context.stated_times.any_record,  # errors can prolong a pass without limit
    )


def _suspect_writes(work: UnitOfWork) -> defaultdict[tuple[Side, str, Suspect], Counter[str]]:
    """Count the external deletes and changes that cause a write, by clinic."""
    writes: defaultdict[tuple[Side, str, Suspect], Counter[str]] = defaultdict(Counter)
    for pair, side, suspect in work.suspects:
        pending = filter(None, (work.delivery(pair, target) for target in BOTH))
        if delivery := next((item for item in pending if suspect.at(side) in item.triggers), None):
            writes[side, delivery.kind, suspect][delivery.clinic] += 1
    return writes


def _hold_suspects(
    work: UnitOfWork, verdict: SafetyStopVerdict, side: Side, kind: str, suspect: Suspect, *, allowed: int
) -> None:
    """Trigger a threshold stop, or extend it to more clinics (rule: stops-hold-suspects)."""
    system = side.value
    is_new = safety_stops.hold(
        work.tx, verdict.code, system=system, kind=kind, detail=verdict.why, at=work.now
    )
    identity = (verdict.code, system, kind)
    (stop,) = (
        stop for stop in safety_stops.active(work.tx) if (stop.code, stop.system, stop.kind) == identity
    )
    if not is_new and not stop.held_clinics:
        return  # it already holds all clinics
    clinics = rules.suspect_clinics(
        _stored_counts(work, side, kind, suspect.value), allowed, stop.held_clinics
    )
    if is_new or clinics != stop.held_clinics:
        safety_stops.set_scope(work.tx, stop, suspect, clinics, verdict.why)
        _report(work, verdict, system, kind)


def count_pairs(tx: Transaction, kind: str) -> int:
    """Return the number of open pairs of a kind."""
    return counts.count(tx, "pair", pairs.OPEN, [kind])


def hold(work: UnitOfWork, verdict: SafetyStopVerdict, side: Side | None, kind: str) -> None:
    """Stop a kind within a unit of work. For a new stop, notify operators and record it in the journal."""
    system = side.value if side is not None else ""
    if safety_stops.hold(work.tx, verdict.code, system=system, kind=kind, detail=verdict.why, at=work.now):
        _report(work, verdict, system, kind)


def _report(work: UnitOfWork, verdict: SafetyStopVerdict, system: str, kind: str) -> None:
    work.emit_event("brake", system, kind, verdict.code)
    work.journal_fields["brake"] = f"{verdict.code} {system} {kind} {verdict.why}".strip()


def check_unknown_origin(work: UnitOfWork, pair_id: int) -> bool:
    """Stop all sending if a remote record was created for a pair that only a lost commit can have contained.

    This detects a rollback that left no other evidence, such as a restored snapshot of the whole machine
    (rule: rollback-stops-sending). Return whether it was detected.
    """
    if not rollback.was_skipped(work.tx, pair_id):
        return False
    rollback.renew_identifiers(work.tx, work.now)
    cursors.rewind_all(work.tx)
    hold(work, SafetyStopVerdict(ROLLBACK, "origin:unknown"), None, safety_stops.ALL)
    return True


def trigger_safety_stop(
    tx: Transaction, context: Context, verdict: SafetyStopVerdict, side: Side | None, kind: str = ""
) -> bool:
    """Trigger a safety stop without a unit of work. Return False if the stop was already active."""
    system = side.value if side is not None else ""
    now = context.clock.now()
    if not safety_stops.hold(tx, verdict.code, system=system, kind=kind, detail=verdict.why, at=now):
        return False
    events.add_event(tx, now, "brake", system=system, kind=kind, code=verdict.code)
    entry = {"act": "brake", "code": verdict.code, "system": system, "kind": kind, "why": verdict.why}
    journal.append(tx, context.writer, now, entry, [])
    return True


def release(
    tx: Transaction, context: Context, held: list[safety_stops.SafetyStopRow], actor: str, reason: str = ""
) -> None:
    """Release safety stops after an operator's review, and reset their counters."""
    now = context.clock.now()
    if any(safety_stop.suspect for safety_stop in held):
        lock_exclusive(tx)  # a concurrent claim must not postpone a delivery after this
        for side in BOTH:
            wakeups.release(tx, side.value, [WaitReason.STOP])
    safety_stops.release(tx, held, actor, now)
    for safety_stop in held:
        events.add_event(
            tx, now, "brake-ok", system=safety_stop.system, kind=safety_stop.kind, code=safety_stop.code
        )
        cursors.reset_counters(tx, safety_stop.system, safety_stop.kind)
        safety_stops.delete_pass_counts(tx, safety_stop.kind, before=now + 1)
        safety_stops.delete_unwitnessed_count(tx, safety_stop.kind)
        if safety_stop.code == NEW_IDS:
            settings.set_setting(tx, RELOAD_ACCEPTED_AT, str(now))
        elif safety_stop.code == RULES:
            accept_rules(tx)
        elif safety_stop.code == CANARY:
            _accept_canaries(tx, safety_stop.system)
        entry = {
            "act": "brakes.release",
            "code": safety_stop.code,
            "system": safety_stop.system,
            "kind": safety_stop.kind,
            "actor": actor,
        }
        entry |= {"reason": reason} if reason else {}
        journal.append(tx, context.writer, now, entry, [])


def accept_rules(tx: Transaction) -> None:
    """Record the current settings as reviewed."""
    current = settings.setting(tx, CURRENT_RULES_SETTING)
    if current is not None:
        settings.set_setting(tx, REVIEWED_RULES_SETTING, current)


def _accept_canaries(tx: Transaction, system: str) -> None:
    """Delete the stored canary digests of a system, so that the next read becomes the reference."""
    settings.delete_with_prefix(tx, f"canary.{system}.")


def check_emptied(
    tx: Transaction, context: Context, side: Side, *, kind: str, listed: int, known: int
) -> None:
    """Trigger a safety stop if a full scan listed far fewer live records than expected.

    `known` is the count from before the scan started, because records that medmost created during the scan
    may be missing from its pages.
    """
    if not rules.emptied(listed, known).stops:
        return
    # Count again to exclude the records whose tombstones the scan returned.
    verdict = rules.emptied(listed, min(known, count_at_side(tx, side, kind)))
    if verdict.stops and not context.kind(kind).expires:
        trigger_safety_stop(tx, context, verdict, side, kind)
