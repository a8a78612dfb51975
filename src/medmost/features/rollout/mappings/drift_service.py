"""Operations on schema drift findings, proposed overlays and unknown codes."""

from collections.abc import Iterator

import msgspec

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH, Side
from medmost.features.common.clinic_names import clinic_names
from medmost.features.common.service import deliver, field_title
from medmost.features.rollout.mappings.propose_overlay import propose
from medmost.features.rollout.mappings.schemas import (
    CodeTable,
    Crosswalk,
    DriftFinding,
    DriftReport,
    EndDrift,
    ListCrosswalks,
    ShowCrosswalk,
    ShowDrift,
)
from medmost.i18n.names import system_label
from medmost.mapping.drift.classify import SchemaChange
from medmost.mapping.language import KindRule, RowField
from medmost.mapping.restrictions import label_fields
from medmost.operations.effects import Effect, Loss
from medmost.store.controls import drift, hold_scopes
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.drift.held_fields import release_fields
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.translation import Message
from medmost.translation import gettext as _


async def show_drift(app: App, _: ShowDrift) -> DriftReport:
    """Return the open findings, the proposed overlay for each kind and the unknown codes."""
    found = await app.database.read(drift.active)
    clinics = await app.database.read(lambda tx: {row.id: _held_clinics(tx, app, row) for row in found})
    findings = [
        DriftFinding(
            id=finding.id,
            system=finding.system,
            kind=finding.kind,
            field=finding.field,
            at=finding.at,
            what=finding.what,
            risk=finding.risk,
            moved_to=finding.moved_to,
            formats=finding.formats,
            since=finding.found_at,
            title=field_title(app, finding.kind, finding.field) if finding.field else None,
            clinics=clinics[finding.id],
        )
        for finding in found
    ]
    return DriftReport(findings, _patches(app, found), await app.database.read(drift.unknown_codes))


def _held_clinics(tx: Transaction, app: App, finding: drift.DriftRow) -> dict[str, str]:
    oids = hold_scopes.held_clinics(tx, [finding]) if finding.risk == "breaking" else []
    names = clinic_names(tx, app, oids) if oids else {}
    return {oid: names.get(oid, oid) for oid in oids}


async def show_crosswalk(app: App, request: ShowCrosswalk) -> Crosswalk:
    """Return the fields that use a crosswalk, and the codes received in them that it does not contain."""
    used = {
        (mapping.rule.kind, field): rule
        for mapping in app.context.mappings.values()
        for field, rule in _fields_of(mapping.rule)
        if rule.crosswalk == request.name
    }
    unknown = []
    for received in await app.database.read(drift.unknown_codes):
        rule = used.get((received.kind, received.field))
        side = Side(received.system)
        if rule and received.code not in {
            str(wire) for code in rule.codes.values() for wire in code.wire(side)
        }:
            unknown.append(received)
    return Crosswalk([f"{kind}.{field}" for kind, field in used], unknown)


async def list_crosswalks(app: App, _: ListCrosswalks) -> list[CodeTable]:
    """Return every crosswalk with its codes in both systems."""
    named: dict[str, RowField] = {}
    for mapping in app.context.mappings.values():
        named |= {rule.crosswalk: rule for _field, rule in _fields_of(mapping.rule) if rule.crosswalk}
    crosswalks = []
    for name, rule in sorted(named.items()):
        usage = await show_crosswalk(app, ShowCrosswalk(name))
        codes = [
            [code, *(", ".join(map(str, code_rule.wire(side))) for side in BOTH)]
            for code, code_rule in rule.codes.items()
        ]
        crosswalks.append(CodeTable(name, codes, usage.fields, usage.unknown))
    return crosswalks


def _fields_of(rule: KindRule) -> list[tuple[str, RowField]]:
    """Return each field with its name. Fields of list rows are named ``list[].row``."""
    rows = [(f"{field.name}[].{row.name}", row) for field in rule.fields for row in field.rows]
    return [*((field.name, field) for field in rule.fields), *rows]


def _patches(app: App, found: list[drift.DriftRow]) -> dict[str, str]:
    """Return an overlay for each kind whose drift can be fixed by a mapping change."""
    patches = {}
    for kind in dict.fromkeys(finding.kind for finding in found):
        if kind in app.context.mappings:
            findings = [
                (Side(finding.system), _finding(finding)) for finding in found if finding.kind == kind
            ]
            text = propose(app.context.mappings[kind].rule, findings)
            if text is not None:
                patches[kind] = text
    return patches


def _finding(row: drift.DriftRow) -> SchemaChange:
    members = {"what": row.what, "risk": row.risk, "field": row.field, "at": row.at, "to": row.moved_to}
    return msgspec.convert(
        {**members, "formats": [name for name in row.formats.split(",") if name]}, SchemaChange
    )


def _open_findings(tx: Transaction, ids: list[int]) -> list[drift.DriftRow]:
    found = [finding for finding in drift.active(tx) if finding.id in ids]
    for id_ in ids:
        if id_ not in {finding.id for finding in found}:
            raise Fatal("MM-CLI-DRIFT", _(t"finding {id_} does not exist: see medmost mapping drift"))
    return found


def end_drift_effect(tx: Transaction, app: App, request: EndDrift) -> Effect:
    """Return the effect of closing findings. Raise the same errors as `end_drift`."""
    found = _open_findings(tx, request.ids)
    return Effect(
        targets=tuple(f"end finding {finding.id}" for finding in found),
        losses=tuple(
            loss for finding in found if finding.risk == "breaking" for loss in _ended_hold(app, finding)
        ),
    )


def _ended_hold(app: App, finding: drift.DriftRow) -> Iterator[Loss]:
    side = Side(finding.system)
    text = _("Ends the hold on “{field}”. Its values in {system}, even empty ones, replace those in {other}.")
    title = Message.from_dict(field_title(app, finding.kind, finding.field))
    yield Loss(
        f"hold {finding.id}",
        text.format(field=title, system=system_label(side), other=system_label(side.other)),
    )
    mapping = app.context.mappings.get(finding.kind)
    if side is Side.EMIAS and mapping is not None and label_fields(mapping.rule):
        text = _(
            "Releasing a confidentiality label or a service code publishes the records that lost it and the "
            "new records that wait for it."
        )
        yield Loss(f"label {finding.id}", text)


async def end_drift(app: App, request: EndDrift) -> dict[str, list[int]]:
    """Close these findings and resume synchronizing their fields.

    Raises:
        Fatal: MM-CLI-DRIFT if an ID does not belong to an open finding.
    """
    ids = request.ids
    actor = request.actor

    def close(tx: Transaction) -> None:
        request.confirm(end_drift_effect(tx, app, request))
        found = _open_findings(tx, ids)
        work = UnitOfWork(tx, app.context, "drift.end")
        release_fields(work, found, actor)
        finish(work, actor=actor)

    await app.database.write(close)
    await deliver(app)
    return {"ended": ids}
