"""The invariants of the stepped simulation, which are checked after the systems have converged."""

from __future__ import annotations

from collections import Counter
from typing import Any

from medmost.domain import history
from medmost.domain.kinds import Owner, Style
from medmost.domain.merge import is_rejected_record
from medmost.domain.record import BOTH, Fields, Side
from medmost.domain.wait_reasons import WaitReason
from medmost.store.history import counters, journal
from medmost.store.records import pairs
from medmost.store.records import refs as record_refs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from simulation.stepped_users import KINDS, casefolded, synced_fields
from simulation.stepped_world import CIPHER, MAPPINGS, World, blocking_reasons
from support.console.conflicts import listed_conflicts

REVIEW_STATES = {"conflict", "invalid", "refused", "ambiguous", "quarantined", "no_consent", "foreign"}
"""Pair states in which the two systems may legitimately differ."""


def check_final_state(world: World) -> list[str]:
    rows = world.database.read_sync(
        lambda tx: pairs.by_ids(tx, CIPHER, [n for (n,) in tx.execute("SELECT id FROM pair")])
    )
    problems = list(world.ledger.problems)
    problems += _check_deliveries(world)
    recorded = _conflict_values(world)
    for row in rows.values():
        problems += _check_pair(world, row, recorded)
    problems += _check_lost_edits(world, rows, recorded)
    problems += _check_unpaired_records(world)
    problems += _check_duplicates(world, rows)
    problems += [
        f"journal: {message}" for message in world.database.read_sync(lambda tx: journal.verify(tx, CIPHER))
    ]
    problems += _check_counters(world)
    problems += _check_cached_counts(world)
    return problems


def _check_deliveries(world: World) -> list[str]:
    remaining = world.database.read_sync(
        lambda tx: tx.execute("SELECT pair, side, state, reason FROM delivery").fetchall()
    )
    blocked = world.database.read_sync(blocking_reasons)
    return [f"stuck: {row}" for row in remaining if row[3] not in blocked]


def _waits_for_policy(world: World, row: PairRow) -> bool:
    """Return whether the pair waits for a policy. `_check_deliveries` verifies that the wait is justified."""
    query = "SELECT 1 FROM delivery WHERE pair = ? AND reason LIKE ?"
    parameters = (row.pair.id, f"{WaitReason.PREVIOUS_HOLDER}:%")
    return world.database.read_sync(lambda tx: tx.execute(query, parameters).fetchone()) is not None


def remote_fields(world: World, kind: str, side: Side, ref: str | None) -> Fields | None:
    """Return the canonical fields of a record in a system, or None if it is missing or deleted."""
    stored = world.systems[side]._of(kind).get(ref or "")
    return (
        MAPPINGS[kind].read(side, stored.doc).fields
        if stored is not None and stored.doc is not None
        else None
    )


def _check_pair(world: World, row: PairRow, recorded: set[str]) -> list[str]:
    pair, name = row.pair, f"{row.pair.kind} pair {row.pair.id}"
    g, e = (remote_fields(world, pair.kind, side, pair.side(side).ref) for side in BOTH)
    if pair.closed:
        return [f"closed but exists: {name}"] if g is not None or e is not None else []
    problems = [
        f"stale: {name} at {side}: stored {pair.side(side).version}, is {stored.version}"
        for side in BOTH
        if (stored := world.systems[side]._of(pair.kind).get(pair.side(side).ref or "")) is not None
        and stored.version != pair.side(side).version
    ]
    kind = MAPPINGS[pair.kind].kind
    problems += _check_own_delete(world, row)
    needs_review = row.state in REVIEW_STATES and not (row.state == "conflict" and kind.name == "policy")
    if needs_review or _waits_for_policy(world, row):
        return problems
    if g is None or e is None:
        existing = g or e
        if row.state == "conflict" or (existing is not None and is_rejected_record(kind, existing)):
            return problems
        return [
            *problems,
            f"missing side: {name} is {row.state}, {'in no system' if existing is None else 'in one system'}",
        ]
    open_conflicts = {
        field
        for (field,) in world.database.read_sync(
            lambda tx: tx.execute(
                "SELECT field FROM conflict WHERE pair = ? AND state = 'open'", (pair.id,)
            ).fetchall()
        )
    }
    if "*" in open_conflicts:
        return problems
    for field in synced_fields(kind):
        if field in open_conflicts:
            continue
        g_value, e_value = g.get(field), e.get(field)
        if _normalized(g_value) != _normalized(e_value):
            problems.append(f"differ: {name}.{field} {g_value!r} / {e_value!r}")
        elif (
            isinstance(g_value, str)
            and casefolded(g_value) in world.lineage.children
            and not world.is_resolved(pair, field)
        ):
            newer = {
                candidate
                for candidate in world.lineage.children[casefolded(g_value)]
                if world.value_exists(candidate)
            }
            baseline_reset = kind.personal and g.get("policy_number") in world.ledger.unlinked
            # Timestamps exist per record and not per field, so an older edit can win.
            by_stamp = kind.field(field).owner is Owner.LATEST
            if newer and not ((baseline_reset or by_stamp) and world.lineage.newest(newer) <= recorded):
                problems.append(
                    f"lost edit: {name}.{field} is {g_value!r} although users entered {sorted(newer)}"
                )
    for candidate in kind.fields:
        if candidate.style is Style.GROW and not history.in_sync(
            g.get(candidate.name), e.get(candidate.name)
        ):
            problems.append(
                f"differ: {name}.{candidate.name} {g.get(candidate.name)} / {e.get(candidate.name)}"
            )
        if (
            candidate.style is Style.FORWARD
            and candidate.name not in open_conflicts
            and not world.is_resolved(pair, candidate.name)
        ):
            problems += _check_status_order(world, row, str(g.get(candidate.name)), candidate.order, name)
    return problems


def _check_own_delete(world: World, row: PairRow) -> list[str]:
    """Check that medmost's own delete did not cause a conflict."""
    query = "SELECT 1 FROM conflict WHERE pair = ? AND field = '*' AND state = 'open'"
    if not world.database.read_sync(lambda tx: tx.execute(query, (row.pair.id,)).fetchone()):
        return []
    problems = []
    for side in BOTH:
        by_medmost = [
            effect.by == "medmost"
            for effect in world.systems[side].effects
            if (effect.kind, effect.ref, effect.op) == (row.pair.kind, row.pair.side(side).ref, "delete")
        ]
        if by_medmost and by_medmost[-1]:
            problems.append(f"own delete: {row.pair.kind} pair {row.pair.id} has a conflict about it")
    return problems


def _conflict_values(world: World) -> set[str]:
    """Return every value that is stored in a conflict of any state."""
    result = set()
    for state in ("open", "decided", "resolved", "void"):
        for conflict in world.database.read_sync(lambda tx, s=state: listed_conflicts(tx, CIPHER, s)):
            for value in (conflict.gosuslugi, conflict.emias):
                parts = value.values() if isinstance(value, dict) else [value]
                result |= {casefolded(part) for part in parts if isinstance(part, str)}
    return result


def _check_lost_edits(world: World, rows: dict[int, PairRow], recorded: set[str]) -> list[str]:
    """Check that each user's last edit is either present or stored in a conflict."""
    problems = []
    for side, kind, ref, name, value in world.lineage.entered:
        fields = remote_fields(world, kind, side, ref)
        if world.lineage.systems_by_value[value] == set(
            BOTH
        ):  # the value was synchronized and later replaced
            continue
        if (
            fields is None
            or world.lineage.children.get(value)
            or value in recorded
            or value in world.ledger.undone
            or casefolded(fields.get(name)) == value
        ):
            continue
        pair = world.database.read_sync(
            lambda tx, k=kind, s=side, r=ref: record_refs.find(tx, k, s.value, [r])
        )[ref][0]
        row = rows.get(pair or 0)
        if row is None or row.pair.hold or world.is_resolved(row.pair, name):
            continue
        problems.append(f"silent loss: {kind} pair {pair}.{name}: {value!r} of {side} is missing")
    return problems


def _check_status_order(
    world: World, row: PairRow, current: str, order: dict[str, tuple[str, ...]], name: str
) -> list[str]:
    """Check that every status that a user set is the current status or precedes it."""
    user_statuses = [
        state for side in BOTH for state in world.ledger.statuses.get(row.pair.side(side).ref or "", ())
    ]
    return [
        f"status order: {name} is {current} although a user set {state}"
        for state in user_statuses
        if state != current and current not in order.get(state, ())
    ]


def _normalized(value: Any) -> Any:
    return None if value in (None, "", []) else casefolded(value)


def _check_unpaired_records(world: World) -> list[str]:
    """Check that every existing record belongs to a pair."""
    problems = []
    for side in BOTH:
        for kind in KINDS:
            refs = world.systems[side].refs(kind)
            result = world.database.read_sync(
                lambda tx, k=kind, s=side, r=refs: record_refs.find(tx, k, s.value, r)
            )
            problems += [
                f"unpaired: {kind} {ref} at {side}"
                for ref in refs
                if result.get(ref, (None, None))[0] is None
            ]
    return problems


def _check_duplicates(world: World, rows: dict[int, PairRow]) -> list[str]:
    problems = []
    held = {
        (row.pair.kind, side, ref)
        for row in rows.values()
        # Duplicates are allowed if users created them and the pair awaits review.
        if row.pair.hold or row.state in REVIEW_STATES
        for side, ref in world.database.read_sync(
            lambda tx, id_=row.pair.id: tx.execute(
                "SELECT side, ref FROM alias WHERE pair = ?", (id_,)
            ).fetchall()
        )
    }
    for side in BOTH:
        system = world.systems[side]
        for kind in KINDS:
            origins = Counter(stored.origin for stored in system._of(kind).values() if stored.origin)
            problems += [f"duplicate: {kind} {origin} at {side}" for origin, n in origins.items() if n > 1]
            keys: dict[str, list[str]] = {}
            mapping = MAPPINGS[kind]
            for ref in system.refs(kind):
                fields = remote_fields(world, kind, side, ref) or {}
                key = mapping.kind.key_of(fields)
                if key is not None and not mapping.kind.key_released(fields):
                    keys.setdefault(key, []).append(ref)
            for refs in keys.values():
                if len(refs) > 1 and not any((kind, side.value, ref) in held for ref in refs):
                    problems.append(f"duplicate: {kind} {refs} at {side} share a key")
    return problems


def _check_counters(world: World) -> list[str]:
    """Check that every detected change is counted under exactly one outcome."""
    sums: Counter[str] = Counter()
    for (system, kind, counter), count in world.database.read_sync(counters.totals).items():
        if counter == "detected":
            sums[f"{system} {kind}"] += count
        elif counter not in ("delivered", "refusals"):
            sums[f"{system} {kind}"] -= count
    return [
        f"counters: {name} does not balance by {difference}"
        for name, difference in sums.items()
        if difference
    ]


def _check_cached_counts(world: World) -> list[str]:
    """Check that the cached counts of pairs and conflicts match the tables."""

    def differences(tx: Transaction) -> list[str]:
        cached = set(tx.execute("SELECT what, kind, state, number FROM tally WHERE number <> 0"))
        rows = {
            (table, *row)
            for table in ("pair", "conflict")
            for row in tx.execute(f"SELECT kind, state, COUNT(*) FROM {table} GROUP BY kind, state")  # noqa: S608  # constants
        }
        return [f"counts: {sorted(cached)}, but there are {sorted(rows)}"] if cached != rows else []

    return world.database.read_sync(differences)
