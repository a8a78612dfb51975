"""Asks a register, such as РЭМД, whether it has what it has confirmed, and nothing else in our name."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial

from medmost.domain.record import Side
from medmost.features.runs.audit.known_state import standings
from medmost.features.runs.audit.schemas import Finding
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import identifying_fields
from medmost.systems.channels import Channelled, RegisterDifference, Registering
from medmost.systems.contract import System

G = Side.GOSUSLUGI
PLANS = {"document_lost": f"{G} create", "document_unknown": "person"}
"""What a repair does: a lost document is handed in once more."""


def register_of(systems: Mapping[Side, System], kind: str) -> Registering | None:
    """Returns the register that confirms the records of a kind; None where there is none."""
    system = systems.get(G)
    return system.register_of(kind) if isinstance(system, Channelled) else None


async def document_findings(
    context: Context, database: Database, systems: Mapping[Side, System], kind: str
) -> list[Finding]:
    """Returns what the register has lost, and what it has in our name without us. Raises as it does."""
    register = register_of(systems, kind)
    differences = await register.compare_with_register(kind) if register is not None else []
    return await database.read(partial(_findings, context=context, kind=kind, differences=differences))


def _findings(
    tx: Transaction, context: Context, kind: str, differences: Sequence[RegisterDifference]
) -> list[Finding]:
    places = [(G, one.ref) for one in differences if one.what == "document_lost"]
    known = standings(tx, kind, places)
    rows = pairs.by_ids(tx, context.cipher, {one.pair for one in known.values()})
    findings = []
    for difference in differences:
        owner = known.get((G, difference.ref))
        fields = (
            identifying_fields(rows[owner.pair].pair) if owner is not None and owner.pair in rows else None
        )
        finding = Finding(
            kind=kind,
            what=difference.what,
            refs={G.value: difference.ref, G.other.value: owner.refs[G.other] if owner else None},
            key=context.kind(kind).masked_key(fields) if fields else "",
            plan=PLANS[difference.what],
        )
        findings.append(finding)
    return findings


async def hand_in_again(systems: Mapping[Side, System], finding: Finding) -> bool:
    """Has a lost document registered once more. Returns False where that is for a person to mend."""
    register, ref = register_of(systems, finding.kind), finding.refs.get(G.value)
    if finding.what != "document_lost" or register is None or not ref:
        return False
    return await register.register_again(finding.kind, ref)
