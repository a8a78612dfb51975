"""Detect changed mappings at startup, apply them to stored records and hold writes until approval.

Until an operator approves the change, no writes are sent for the kind (`MM-BRAKE-MAPPING`). Records are still
read, compared and planned with the new version, so `medmost mapping diff` and `medmost status` show the
effect that the change would have.
"""

from medmost.mapping.version import encoded, kind_hash
from medmost.store.controls import bulk_proposals, mapping_versions, safety_stops
from medmost.store.controls.mapping_versions import MappingVersion
from medmost.store.database import Database
from medmost.store.history import events, journal
from medmost.store.transaction import Transaction
from medmost.sync.drift.held_fields import reload_holds, restore_holds
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.remapping import remap

CODE = "MM-BRAKE-MAPPING"
DRAFT = "system draft"
"""The author of a first version that has unconfirmed guesses. Nothing was written with it."""


def _restore_drift_state(tx: Transaction, context: Context) -> None:
    reload_holds(tx, context)
    restore_holds(UnitOfWork(tx, context, "drift.start"))


async def check_mapping_versions(context: Context, database: Database, *, reads: bool = True) -> list[str]:
    """Record the mapping version of every kind, and return the kinds that are held.

    If `reads` is true, the stored records of changed kinds are remapped before this function returns.
    Otherwise, the caller must remap them (`remap.remap_all`). No writes are sent for those kinds until then.
    """
    await database.write(lambda tx: _restore_drift_state(tx, context))
    held = await database.write(lambda tx: _record_versions(tx, context))
    await database.write(lambda tx: _release_reverted(tx, context))
    if reads:
        await remap.remap_all(context, database)
    return held


def _record_versions(tx: Transaction, context: Context) -> list[str]:
    approved = mapping_versions.in_state(tx, "approved")
    waiting = mapping_versions.in_state(tx, "waiting")
    now = context.clock.now()
    initial_hashes: dict[str, str] = {}
    held = []
    for kind in context.mappings:
        current = _current_version(context, kind, "approved", now)
        approved_version = approved.get(kind)
        if approved_version is None or approved_version.decided_by == DRAFT:
            author = DRAFT if context.guesses else ""
            mapping_versions.save(tx, _current_version(context, kind, "approved", now, author))
            if approved_version is None:
                mapping_versions.set_remap_progress(tx, kind, current.hash, None)
            if approved_version is None or approved_version.hash != current.hash:
                initial_hashes[kind] = current.hash[:12]
        elif approved_version.hash == current.hash:
            mapping_versions.retire(tx, kind, "waiting")
        elif remap.only_widens(approved_version.rule, current.rule):
            mapping_versions.retire(tx, kind, "waiting")
            mapping_versions.retire(tx, kind, "approved")
            mapping_versions.save(tx, current)
            transition = f"{approved_version.hash[:12]} → {current.hash[:12]}"
            journal.append(
                tx, context.writer, now, {"act": "mapping.widened", "kind": kind, "step": transition}, []
            )
        else:
            held.append(kind)
            if kind not in waiting or waiting[kind].hash != current.hash:
                _hold_for_approval(tx, context, approved_version, current, now)
        remap.schedule_remap(tx, context, kind)
    if initial_hashes:
        journal.append(tx, context.writer, now, {"act": "mapping.first", "versions": initial_hashes}, [])
    return held


def _current_version(
    context: Context, kind: str, state: mapping_versions.State, now: float, by: str = ""
) -> MappingVersion:
    rule = context.mappings[kind].rule
    return MappingVersion(kind, kind_hash(rule), encoded(rule), state, now, by)


def _hold_for_approval(
    tx: Transaction, context: Context, approved_version: MappingVersion, current: MappingVersion, now: float
) -> None:
    mapping_versions.save(tx, MappingVersion(current.kind, current.hash, current.rule, "waiting", now, ""))
    transition = f"{approved_version.hash[:12]} → {current.hash[:12]}"
    if safety_stops.hold(tx, CODE, kind=current.kind, detail=f"mapping {transition}", at=now):
        events.add_event(tx, now, "brake", system="", kind=current.kind, code=CODE)
    journal.append(
        tx, context.writer, now, {"act": "mapping.changed", "kind": current.kind, "step": transition}, []
    )


def _release_reverted(tx: Transaction, context: Context) -> None:
    """Release the safety stop of each mapping that was reverted to its approved version."""
    approved = mapping_versions.in_state(tx, "approved")
    now = context.clock.now()
    for safety_stop in safety_stops.active(tx):
        approved_version = approved.get(safety_stop.kind)
        if safety_stop.code != CODE or safety_stop.kind not in context.mappings or approved_version is None:
            continue
        if approved_version.hash == kind_hash(context.mappings[safety_stop.kind].rule):
            safety_stops.release(tx, [safety_stop], "", now)
            bulk_proposals.withdraw_releases(tx, context.cipher, [safety_stop.id], "", now)
            events.add_event(tx, now, "brake-ok", system="", kind=safety_stop.kind, code=CODE)
            journal.append(tx, context.writer, now, {"act": "mapping.returned", "kind": safety_stop.kind}, [])


def approve(tx: Transaction, context: Context, kinds: list[str], actor: str) -> list[str]:
    """Approve the current mappings so that their planned writes are sent.

    Return the kinds that were awaiting approval.
    """
    now = context.clock.now()
    waiting = mapping_versions.in_state(tx, "waiting")
    approved_kinds = [kind for kind in kinds if kind in waiting]
    for kind in approved_kinds:
        mapping_versions.retire(tx, kind, "approved")
        mapping_versions.save(tx, _current_version(context, kind, "approved", now, actor))
    active_safety_stops = [
        safety_stop
        for safety_stop in safety_stops.active(tx)
        if safety_stop.code == CODE and safety_stop.kind in approved_kinds
    ]
    safety_stops.release(tx, active_safety_stops, actor, now)
    bulk_proposals.withdraw_releases(
        tx, context.cipher, [stop.id for stop in active_safety_stops], actor, now
    )
    for kind in approved_kinds:
        events.add_event(tx, now, "brake-ok", system="", kind=kind, code=CODE)
        entry = {"act": "mapping.apply", "kind": kind, "to": waiting[kind].hash[:12], "actor": actor}
        journal.append(tx, context.writer, now, entry, [])
    return approved_kinds
