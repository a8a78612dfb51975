"""Changes of mappings without their files: what a code means, a field's new name or format.

One person proposes, another agrees. Then the change holds in every process, and stored records are read
again.
"""

from __future__ import annotations

from typing import Literal

from msgspec import structs

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.common.service import deliver, known_kinds, note
from medmost.features.mappings.drift import end_drift
from medmost.features.mappings.schemas import AmendMapping, Applied, ApplyMappings, EndDrift, RejectMapping
from medmost.mapping.amendments import Amendment, amended
from medmost.mapping.compiler import KindMapping
from medmost.store.controls import drift
from medmost.store.transaction import Transaction
from medmost.sync.engine.mapping_amendments import amendments, store_amendments
from medmost.sync.engine.mapping_versions import check_mapping_versions


async def amend_mapping(app: App, request: AmendMapping) -> Applied:
    """Proposes a change of a mapping to a second person; it takes the place of one about the same.

    Raises:
        Fatal: MM-CLI-KIND: there is no such kind. MM-MAP-AMEND: the mapping cannot change so.
    """
    (kind,) = known_kinds(app, request.kind)
    what: Literal["code", "place", "format"] = "format" if request.format else "place"
    one = Amendment(
        what="code" if request.means else what, kind=kind, field=request.field, side=Side(request.side),
        value=request.value, means=request.means, after=request.after, by=request.actor,
        at=app.context.clock.now(),
    )  # fmt: skip
    amended(app.context.mappings[kind], [one])

    def write(tx: Transaction) -> None:
        others = [other for other in amendments(tx) if other.holds or about(other) != about(one)]
        store_amendments(tx, [*others, one])
        entry = {"act": "mapping.amend", "kind": kind, "field": one.field, "system": one.side.value}
        note(tx, app, entry | {"actor": one.by, "code": one.value if one.means else ""})

    await app.database.write(write)
    return Applied([])


def about(one: Amendment) -> tuple[str, ...]:
    """Returns what a change is about: a code of a field, or where and how the field stands."""
    return (one.what, one.kind, one.field, one.side.value, one.value if one.what == "code" else "")


async def _heed(app: App) -> None:
    """Reads the stored records again by the mappings as they are now."""
    await app.amended.look()
    await check_mapping_versions(app.context, app.database)
    await deliver(app)


async def _end_findings(app: App, one: Amendment) -> None:
    """Has a field carried again that was held for the code that is known now."""

    def settle(tx: Transaction) -> list[int]:
        drift.forget_code(tx, one.side.value, one.kind, one.field, one.value)
        drift.forget_code(tx, one.side.other.value, one.kind, one.field, one.means)
        unknown = {(code.system, code.kind, code.field) for code in drift.unknown_codes(tx)}
        return [
            finding.id
            for finding in drift.standing(tx)
            if finding.what == "code" and (finding.kind, finding.field) == (one.kind, one.field)
            and (finding.system, finding.kind, finding.field) not in unknown
        ]  # fmt: skip

    if ids := await app.database.write(settle):
        await end_drift(app, EndDrift(ids, actor=one.approved_by))


# ---------------------------------------------------------------- by a second person
def proposed_mappings(tx: Transaction, app: App) -> dict[str, KindMapping]:
    """Returns the mappings as proposed changes would make them; kinds without one are left out."""
    proposed = [one for one in amendments(tx) if not one.holds and one.kind in app.context.mappings]
    kinds = dict.fromkeys(one.kind for one in proposed)
    return {
        kind: amended(app.context.mappings[kind], [one for one in proposed if one.kind == kind])
        for kind in kinds
    }


async def accept_changes(app: App, kinds: list[str], request: ApplyMappings) -> list[str]:
    """Puts changes that were proposed for these kinds to work, and returns those of the kinds that had one.

    The caller agrees with their mappings then; until then nothing of the kind is sent.

    Raises:
        Fatal MM-MAP-SAME: the same person has proposed one.
    """

    def accept(tx: Transaction) -> list[Amendment]:
        changes = amendments(tx)
        proposed = [one for one in changes if one.kind in kinds and not one.holds]
        if not request.alone and any(one.by == request.actor for one in proposed):
            raise Fatal(
                "MM-MAP-SAME",
                "Это изменение предложили вы: согласиться должен другой человек",
                "you have proposed this change yourself: another person has to agree",
            )
        approved = [structs.replace(one, approved_by=request.actor) for one in proposed]
        store_amendments(tx, [*(one for one in changes if one not in proposed), *approved])
        return approved

    approved = await app.database.write(accept)
    if approved:
        await _heed(app)
    for one in approved:
        if one.what == "code":
            await _end_findings(app, one)
    return list(dict.fromkeys(one.kind for one in approved))


async def reject_mapping(app: App, request: RejectMapping) -> Applied:
    """Drops the changes that wait for a second person. Raises Fatal MM-MAP-NONE where there is none."""
    (kind,) = known_kinds(app, request.kind)

    def write(tx: Transaction) -> None:
        changes = amendments(tx)
        rest = [one for one in changes if one.kind != kind or one.holds]
        if len(rest) == len(changes):
            raise Fatal("MM-MAP-NONE", "Здесь нечего отклонять: изменение сделано в файле",
                        "there is nothing to reject: the change stands in a file")  # fmt: skip
        store_amendments(tx, rest)
        note(tx, app, {"act": "mapping.reject", "kind": kind, "actor": request.actor})

    await app.database.write(write)
    return Applied([kind])
