"""Mapping changes that need no file edit: the meaning of a code, or a field's new name or format.

One user proposes a change and another approves it. The change then applies in every process, and stored
records are mapped again.
"""

from __future__ import annotations

from typing import Literal

from msgspec import structs

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.common.service import append_journal_entry, deliver, resolve_kinds
from medmost.features.rollout.mappings.drift_service import end_drift
from medmost.features.rollout.mappings.schemas import (
    AmendMapping,
    Applied,
    ApplyMappings,
    EndDrift,
    RejectMapping,
)
from medmost.mapping.amendments import Amendment, amended
from medmost.mapping.compiler import KindMapping
from medmost.store.controls import drift
from medmost.store.transaction import Transaction
from medmost.sync.remapping.mapping_amendments import amendments, store_amendments
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from medmost.translation import gettext as _


async def amend_mapping(app: App, request: AmendMapping) -> Applied:
    """Propose a mapping change for approval, replacing any pending proposal with the same subject.

    Raises:
        Fatal: MM-CLI-KIND if the kind is unknown, or MM-MAP-AMEND if the change is invalid.
    """
    (kind,) = resolve_kinds(app, request.kind)
    what: Literal["code", "place", "format"] = "format" if request.format else "place"
    amendment = Amendment(
        what="code" if request.means else what,
        kind=kind,
        field=request.field,
        side=Side(request.side),
        value=request.value,
        means=request.means,
        after=request.after,
        by=request.actor,
        at=app.context.clock.now(),
    )
    amended(app.context.mappings[kind], [amendment])

    def write(tx: Transaction) -> None:
        others = [other for other in amendments(tx) if other.holds or about(other) != about(amendment)]
        store_amendments(tx, [*others, amendment])
        entry = {
            "act": "mapping.amend",
            "kind": kind,
            "field": amendment.field,
            "system": amendment.side.value,
        }
        append_journal_entry(
            tx, app, entry | {"actor": amendment.by, "code": amendment.value if amendment.means else ""}
        )

    await app.database.write(write)
    return Applied([])


def about(amendment: Amendment) -> tuple[str, ...]:
    """Return the subject of an amendment: one code of a field, or the field's path or format."""
    return (
        amendment.what,
        amendment.kind,
        amendment.field,
        amendment.side.value,
        amendment.value if amendment.what == "code" else "",
    )


async def _reload_and_remap(app: App) -> None:
    """Reload the amendments, remap the stored records and deliver the resulting changes."""
    await app.amended_mappings.check()
    await check_mapping_versions(app.context, app.database)
    await deliver(app)


async def _end_findings(app: App, amendment: Amendment) -> None:
    """Resume synchronizing a field that was held only because of a code that is now known."""

    def end_findings(tx: Transaction) -> list[int]:
        drift.delete_unknown_code(tx, amendment.side.value, amendment.kind, amendment.field, amendment.value)
        drift.delete_unknown_code(
            tx, amendment.side.other.value, amendment.kind, amendment.field, amendment.means
        )
        unknown = {(code.system, code.kind, code.field) for code in drift.unknown_codes(tx)}
        return [
            finding.id
            for finding in drift.active(tx)
            if finding.what == "code"
            and (finding.kind, finding.field) == (amendment.kind, amendment.field)
            and (finding.system, finding.kind, finding.field) not in unknown
        ]

    if ids := await app.database.write(end_findings):
        await end_drift(app, EndDrift(ids, actor=amendment.approved_by))


# ---------------------------------------------------------------- approval
def proposed_mappings(tx: Transaction, app: App) -> dict[str, KindMapping]:
    """Return the mappings with pending amendments applied, omitting kinds that have none."""
    proposed = [
        change for change in amendments(tx) if not change.holds and change.kind in app.context.mappings
    ]
    kinds = dict.fromkeys(change.kind for change in proposed)
    return {
        kind: amended(app.context.mappings[kind], [change for change in proposed if change.kind == kind])
        for kind in kinds
    }


async def accept_changes(app: App, kinds: list[str], request: ApplyMappings) -> list[str]:
    """Activate the pending amendments for these kinds, and return the kinds that had any.

    The caller must then approve the resulting mappings. No records of those kinds are sent until it does.

    Raises:
        Fatal: MM-MAP-SAME if the approving user proposed one of the amendments.
    """

    def accept(tx: Transaction) -> list[Amendment]:
        changes = amendments(tx)
        proposed = [change for change in changes if change.kind in kinds and not change.holds]
        if not request.from_cli and any(change.by == request.actor for change in proposed):
            raise Fatal("MM-MAP-SAME", _("you proposed this change, so another user must approve it"))
        approved = [structs.replace(change, approved_by=request.actor) for change in proposed]
        store_amendments(tx, [*(change for change in changes if change not in proposed), *approved])
        return approved

    approved = await app.database.write(accept)
    if approved:
        await _reload_and_remap(app)
    for change in approved:
        if change.what == "code":
            await _end_findings(app, change)
    return list(dict.fromkeys(change.kind for change in approved))


async def reject_mapping(app: App, request: RejectMapping) -> Applied:
    """Discard a kind's pending amendments. Raise Fatal (MM-MAP-NONE) if there are none."""
    (kind,) = resolve_kinds(app, request.kind)

    def write(tx: Transaction) -> None:
        changes = amendments(tx)
        remaining = [change for change in changes if change.kind != kind or change.holds]
        if len(remaining) == len(changes):
            raise Fatal("MM-MAP-NONE", _("there is nothing to reject: the change was made in a file"))
        store_amendments(tx, remaining)
        append_journal_entry(tx, app, {"act": "mapping.reject", "kind": kind, "actor": request.actor})

    await app.database.write(write)
    return Applied([kind])
