"""Audit of a document registry such as РЭМД.

The registry should contain every document that it confirmed to medmost, and no other documents under the same
sender.
"""

from collections.abc import Mapping, Sequence
from functools import partial

from medmost.domain.record import Side
from medmost.features.reconciliation.audit.known_state import find_known_pairs, withdrawn_documents
from medmost.features.reconciliation.audit.schemas import LETTER, AuditFinding
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import identifying_fields
from medmost.systems.channels import ChannelRouter, RegistryChannel, RegistryDifference
from medmost.systems.contract import System

PLANS = {"document_lost": f"{Side.GOSUSLUGI} create", "document_unknown": LETTER, "document_erased": ""}
"""The repair plan for each type of finding. A lost document is submitted again."""


def registry_for(systems: Mapping[Side, System], kind: str) -> RegistryChannel | None:
    """Return the registry that confirms the records of a kind, or None if there is none."""
    system = systems.get(Side.GOSUSLUGI)
    return system.registry_channel(kind) if isinstance(system, ChannelRouter) else None


async def document_findings(
    context: Context, database: Database, systems: Mapping[Side, System], kind: str
) -> list[AuditFinding]:
    """Return findings for documents that the registry has lost or that medmost did not submit.

    Errors from the registry are propagated.
    """
    registry = registry_for(systems, kind)
    differences = await registry.compare_with_register(kind) if registry is not None else []
    return await database.read(partial(_findings, context=context, kind=kind, differences=differences))


def _findings(
    tx: Transaction, context: Context, kind: str, differences: Sequence[RegistryDifference]
) -> list[AuditFinding]:
    lost = [difference.ref for difference in differences if difference.what == "document_lost"]
    withdrawn = withdrawn_documents(tx, context, lost)
    known = find_known_pairs(tx, kind, [(Side.GOSUSLUGI, ref) for ref in lost])
    rows = pairs.by_ids(tx, context.cipher, {owner.pair for owner in known.values()})
    findings = []
    for difference in differences:
        if difference.ref in withdrawn:
            continue
        owner = known.get((Side.GOSUSLUGI, difference.ref))
        fields = (
            identifying_fields(rows[owner.pair].pair) if owner is not None and owner.pair in rows else None
        )
        finding = AuditFinding(
            kind=kind,
            what=difference.what,
            refs={
                Side.GOSUSLUGI.value: difference.ref,
                Side.GOSUSLUGI.other.value: owner.refs[Side.GOSUSLUGI.other] if owner else None,
            },
            key=context.kind(kind).masked_key(fields) if fields else "",
            plan=PLANS[difference.what],
        )
        findings.append(finding)
    return findings


async def resubmit_document(systems: Mapping[Side, System], finding: AuditFinding) -> bool:
    """Submit a lost document again. Return False if an operator has to fix the finding instead."""
    registry = registry_for(systems, finding.kind)
    ref = finding.refs.get(Side.GOSUSLUGI.value)
    if finding.what != "document_lost" or registry is None or not ref:
        return False
    return await registry.register_again(finding.kind, ref)
