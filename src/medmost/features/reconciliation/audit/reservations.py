"""Audit of the slots that medmost reserves separately from their visits, as on a FHIR server."""

from collections.abc import Mapping
from functools import partial

from medmost.domain.record import Side
from medmost.features.reconciliation.audit.schemas import AuditFinding
from medmost.store import settings
from medmost.store.controls import stages
from medmost.store.database import Database
from medmost.sync.pairs.context import Context
from medmost.systems.contract import ReservesSlots, System
from medmost.systems.retries import with_retries


def reserving_system(systems: Mapping[Side, System], kind: str = "slot") -> ReservesSlots | None:
    system = systems.get(Side.EMIAS)
    return system if kind == "slot" and isinstance(system, ReservesSlots) else None


async def leaked_slot_findings(systems: Mapping[Side, System], kind: str) -> list[AuditFinding]:
    """Return a finding for each slot that medmost has reserved and that no visit uses."""
    system = reserving_system(systems, kind)
    return [
        AuditFinding(
            kind=kind,
            what="slot_leaked",
            refs={Side.EMIAS.other.value: None, Side.EMIAS.value: ref},
            plan=f"{Side.EMIAS} put status",
        )
        for ref in (await with_retries(system.leaked_slots) if system is not None else ())
    ]


async def may_write_slots(context: Context, database: Database) -> bool:
    """Return whether no stage, pause or safety stop prevents sending visits, whose slots these are."""
    return "visit" in context.mappings and await database.read(
        lambda tx: (
            bool(stages.stages(tx).open_kinds(["visit"]))
            and Side.EMIAS.value not in settings.paused_systems(tx)
        )
    )


async def free_leaked_slot(
    context: Context, database: Database, systems: Mapping[Side, System], finding: AuditFinding
) -> bool:
    system = reserving_system(systems)
    ref = finding.refs.get(Side.EMIAS.value)
    if system is None or not ref or not await may_write_slots(context, database):
        return False
    return await with_retries(partial(system.free_slot, ref))  # each attempt reads the slot again
