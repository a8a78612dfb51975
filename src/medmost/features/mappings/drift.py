"""What has drifted at the systems, a proposal for the mapping, and codes that no dictionary has."""

from __future__ import annotations

import msgspec

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH, Side
from medmost.features.common.service import deliver, field_title
from medmost.features.mappings.propose_overlay import propose
from medmost.features.mappings.schemas import (
    CodeTable,
    Crosswalk,
    Drifted,
    DriftFinding,
    EndDrift,
    ListCrosswalks,
    ShowCrosswalk,
    ShowDrift,  # fmt: skip
)
from medmost.mapping.drift.classify import Finding
from medmost.mapping.language import KindRule, RowField
from medmost.store.controls import drift
from medmost.store.transaction import Transaction
from medmost.sync.guards import missing_fields
from medmost.sync.guards.held_fields import release_fields
from medmost.sync.pairs.unit_of_work import UnitOfWork


async def show_drift(app: App, _: ShowDrift) -> Drifted:
    """Returns standing findings, the patches they propose by kind, unknown codes."""
    found = await app.database.read(drift.standing)
    findings = [
        DriftFinding(
            id=one.id, system=one.system, kind=one.kind, field=one.field, at=one.at, what=one.what,
            risk=one.risk, moved_to=one.moved_to, formats=one.formats, since=one.found_at,
            title=field_title(app, one.kind, one.field) if one.field else None,
        )
        for one in found
    ]  # fmt: skip
    return Drifted(findings, _patches(app, found), await app.database.read(drift.unknown_codes))


async def show_crosswalk(app: App, request: ShowCrosswalk) -> Crosswalk:
    """Returns the fields that use a crosswalk, and the codes met there that it does not have."""
    used = {
        (mapping.rule.kind, field): rule
        for mapping in app.context.mappings.values()
        for field, rule in _fields_of(mapping.rule)
        if rule.crosswalk == request.name
    }
    unknown = []
    for met in await app.database.read(drift.unknown_codes):
        rule = used.get((met.kind, met.field))
        side = Side(met.system)
        if rule and met.code not in {str(wire) for code in rule.codes.values() for wire in code.wire(side)}:
            unknown.append(met)
    return Crosswalk([f"{kind}.{field}" for kind, field in used], unknown)


async def list_crosswalks(app: App, _: ListCrosswalks) -> list[CodeTable]:
    """Returns every crosswalk with its codes at both systems."""
    named: dict[str, RowField] = {}
    for mapping in app.context.mappings.values():
        named |= {rule.crosswalk: rule for _field, rule in _fields_of(mapping.rule) if rule.crosswalk}
    found = []
    for name, rule in sorted(named.items()):
        use = await show_crosswalk(app, ShowCrosswalk(name))
        codes = [
            [code, *(", ".join(map(str, one.wire(side))) for side in BOTH)]
            for code, one in rule.codes.items()
        ]
        found.append(CodeTable(name, codes, use.fields, use.unknown))
    return found


def _fields_of(rule: KindRule) -> list[tuple[str, RowField]]:
    """Fields by name, rows of lists as ``list[].row``."""
    rows = [(f"{field.name}[].{row.name}", row) for field in rule.fields for row in field.rows]
    return [*((field.name, field) for field in rule.fields), *rows]


def _patches(app: App, found: list[drift.Drifted]) -> dict[str, str]:
    """Kind -> an overlay, for the kinds that the mapping can follow."""
    patches = {}
    for kind in dict.fromkeys(one.kind for one in found):
        if kind in app.context.mappings:
            findings = [(Side(one.system), _finding(one)) for one in found if one.kind == kind]
            text = propose(app.context.mappings[kind].rule, findings)
            if text is not None:
                patches[kind] = text
    return patches


def _finding(one: drift.Drifted) -> Finding:
    members = {"what": one.what, "risk": one.risk, "field": one.field, "at": one.at, "to": one.moved_to}
    return msgspec.convert({**members, "formats": [name for name in one.formats.split(",") if name]}, Finding)


async def end_drift(app: App, request: EndDrift) -> dict[str, list[int]]:
    """Has the fields of these findings carried again.

    Raises Fatal MM-CLI-DRIFT for an id that stands nowhere.
    """
    ids, actor = request.ids, request.actor

    def close(tx: Transaction) -> None:
        found = [one for one in drift.standing(tx) if one.id in ids]
        for id_ in ids:
            if id_ not in {one.id for one in found}:
                raise Fatal("MM-CLI-DRIFT", f"Находки {id_} нет: см. medmost mapping drift",
                            f"there is no finding {id_}: see medmost mapping drift")  # fmt: skip
        work = UnitOfWork(tx, app.context, "drift.end")
        release_fields(work, found, actor)
        for one in found:
            missing_fields.accept_missing(work, (Side(one.system), one.kind), one.field)
        work.commit(actor=actor)

    await app.database.write(close)
    await deliver(app)
    return {"ended": ids}
