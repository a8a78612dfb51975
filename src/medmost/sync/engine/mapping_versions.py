"""A mapping that has changed: taken note of at start, tried on the stored records,
and held until a person agrees.

Until then nothing of the kind is sent (`MM-BRAKE-MAPPING`); everything else goes on: records are read,
compared and planned by the new version, so that `medmost mapping diff` and `medmost status` tell what would
happen.
"""

from __future__ import annotations

from medmost.mapping.version import encoded, kind_hash
from medmost.store.controls import brakes, mapping_versions
from medmost.store.controls.mapping_versions import Version
from medmost.store.database import Database
from medmost.store.history import events, journal
from medmost.store.transaction import Transaction
from medmost.sync.engine import remap
from medmost.sync.guards import missing_fields
from medmost.sync.guards.held_fields import load_watch
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork

CODE = "MM-BRAKE-MAPPING"


def _recall(work: UnitOfWork) -> None:
    missing_fields.restore(work)
    load_watch(work)


async def recognise_versions(context: Context, database: Database, *, reads: bool = True) -> list[str]:
    """Takes note of every kind's version. Returns the kinds that are held.

    `reads`: stored records are read again before it returns, where a version has changed. Otherwise the
    caller sees to that (`rereading.go_on`); until then nothing of these kinds is sent.
    """
    await database.write(lambda tx: _recall(UnitOfWork(tx, context, "drift.start")))
    held = await database.write(lambda tx: _take_note(tx, context))
    await database.write(lambda tx: _let_go_returned(tx, context))
    if reads:
        await remap.finish(context, database)
    return held


def _take_note(tx: Transaction, context: Context) -> list[str]:
    approved, waiting, now = (
        mapping_versions.known(tx, "approved"),
        mapping_versions.known(tx, "waiting"),
        context.clock.now(),
    )
    first: dict[str, str] = {}
    held = []
    for kind in context.mappings:
        seen = _version(context, kind, "approved", now)
        known = approved.get(kind)
        if known is None:
            mapping_versions.keep(tx, seen)
            mapping_versions.set_read_by(tx, kind, seen.hash, None)
            first[kind] = seen.hash[:12]
        elif known.hash == seen.hash:
            mapping_versions.retire(tx, kind, "waiting")
        elif remap.only_widens(known.rule, seen.rule):
            mapping_versions.retire(tx, kind, "waiting")
            mapping_versions.retire(tx, kind, "approved")
            mapping_versions.keep(tx, seen)
            step = f"{known.hash[:12]} → {seen.hash[:12]}"
            journal.append(
                tx, context.writer, now, {"act": "mapping.widened", "kind": kind, "step": step}, []
            )
        else:
            held.append(kind)
            if kind not in waiting or waiting[kind].hash != seen.hash:
                _hold(tx, context, known, seen, now)
        remap.begin(tx, context, kind)
    if first:
        journal.append(tx, context.writer, now, {"act": "mapping.first", "versions": first}, [])
    return held


def _version(context: Context, kind: str, state: mapping_versions.State, now: float, by: str = "") -> Version:
    rule = context.mappings[kind].rule
    return Version(kind, kind_hash(rule), encoded(rule), state, now, by)


def _hold(tx: Transaction, context: Context, known: Version, seen: Version, now: float) -> None:
    mapping_versions.keep(tx, Version(seen.kind, seen.hash, seen.rule, "waiting", now, ""))
    step = f"{known.hash[:12]} → {seen.hash[:12]}"
    if brakes.hold(tx, CODE, kind=seen.kind, detail=f"mapping {step}", at=now):
        events.add_event(tx, now, "brake", "", seen.kind, CODE)
    journal.append(tx, context.writer, now, {"act": "mapping.changed", "kind": seen.kind, "step": step}, [])


def _let_go_returned(tx: Transaction, context: Context) -> None:
    """A mapping that is again as it was approved needs nobody's word."""
    approved, now = mapping_versions.known(tx, "approved"), context.clock.now()
    for one in brakes.standing(tx):
        known = approved.get(one.kind)
        if one.code != CODE or one.kind not in context.mappings or known is None:
            continue
        if known.hash == kind_hash(context.mappings[one.kind].rule):
            brakes.release(tx, [one], "", now)
            events.add_event(tx, now, "brake-ok", "", one.kind, CODE)
            journal.append(tx, context.writer, now, {"act": "mapping.returned", "kind": one.kind}, [])


def approve(tx: Transaction, context: Context, kinds: list[str], actor: str) -> list[str]:
    """A person agrees with the present versions: what they planned is sent. The kinds that were waiting."""
    now, waiting = context.clock.now(), mapping_versions.known(tx, "waiting")
    agreed = [kind for kind in kinds if kind in waiting]
    for kind in agreed:
        mapping_versions.retire(tx, kind, "approved")
        mapping_versions.keep(tx, _version(context, kind, "approved", now, actor))
    standing = [one for one in brakes.standing(tx) if one.code == CODE and one.kind in agreed]
    brakes.release(tx, standing, actor, now)
    for kind in agreed:
        events.add_event(tx, now, "brake-ok", "", kind, CODE)
        entry = {"act": "mapping.apply", "kind": kind, "to": waiting[kind].hash[:12], "actor": actor}
        journal.append(tx, context.writer, now, entry, [])
    return agreed
