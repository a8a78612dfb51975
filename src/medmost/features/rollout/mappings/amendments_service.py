"""Mapping changes that need no file edit: the meaning of a code, or a field's new name or format.

One user proposes a change and another approves it. The change then applies in every process, and stored
records are mapped again.
"""

from typing import Final, Literal

from msgspec import structs

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.common.service import append_journal_entry, deliver, field_title, resolve_kinds
from medmost.features.rollout.mappings.drift_service import end_drift
from medmost.features.rollout.mappings.schemas import (
    AmendMapping,
    Applied,
    EndDrift,
    RejectMapping,
)
from medmost.i18n.names import system_label
from medmost.mapping.amendments import Amendment, amended
from medmost.mapping.compiler import KindMapping
from medmost.operations.effects import Effect, Loss
from medmost.store.controls import drift
from medmost.store.transaction import Transaction
from medmost.sync.remapping.mapping_amendments import amendments, store_amendments
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from medmost.translation import Message, join
from medmost.translation import gettext as _

_DESCRIPTIONS: Final = {
    "code": _("{field} in {system}: the code “{value}” means “{means}”"),
    "place": _("{field} in {system}: the new name is “{value}”"),
    "format": _("{field} in {system}: the new format is “{value}”"),
}


async def amend_mapping(app: App, request: AmendMapping) -> Applied:
    """Propose a mapping change for approval, replacing any pending proposal with the same subject.

    Raises:
        Fatal: MM-CLI-KIND if the kind is unknown, or MM-MAP-AMEND if the change is invalid.
    """
    amendment = _requested_amendment(app, request)
    kind = amendment.kind

    def write(tx: Transaction) -> None:
        if not request.confirm(amend_effect(tx, app, request)):
            return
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


def _requested_amendment(app: App, request: AmendMapping) -> Amendment:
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
    return amendment


def amend_effect(tx: Transaction, app: App, request: AmendMapping) -> Effect:
    """Return the effect of a proposal. It is empty if the same change is already pending or in effect."""
    amendment = _requested_amendment(app, request)
    earlier = [other for other in amendments(tx) if about(other) == about(amendment)]
    if earlier and _content(earlier[-1]) == _content(amendment):
        return Effect()
    replaces = _("Replaces the proposal of {user}: {change}.")
    return Effect(
        targets=(f"propose {_content(amendment)}",),
        losses=tuple(
            Loss(
                amendment_version(other),
                replaces.format(user=other.by, change=describe_amendment(app, other)),
            )
            for other in earlier
            if not other.holds
        ),
        summary=_(t"Proposes a mapping change: {describe_amendment(app, amendment)}."),
    )


def _content(amendment: Amendment) -> tuple[str, ...]:
    return (*about(amendment), amendment.value, amendment.means, amendment.after)


def amendment_version(amendment: Amendment) -> str:
    return f"{_content(amendment)} by {amendment.by} at {amendment.at}"


def describe_amendment(app: App, amendment: Amendment) -> Message:
    text = _DESCRIPTIONS[amendment.what].format(
        field=Message.from_dict(field_title(app, amendment.kind, amendment.field)),
        system=system_label(amendment.side),
        value=amendment.value,
        means=amendment.means,
    )
    return _(t"{text}, after “{amendment.after}”") if amendment.after else text


def pending_amendments(tx: Transaction, kind: str) -> list[Amendment]:
    return [change for change in amendments(tx) if change.kind == kind and not change.holds]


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


def accept_changes(tx: Transaction, kinds: list[str], actor: str) -> list[Amendment]:
    """Mark the pending amendments of these kinds as approved, and return them."""
    changes = amendments(tx)
    proposed = [change for change in changes if change.kind in kinds and not change.holds]
    approved = [structs.replace(change, approved_by=actor) for change in proposed]
    store_amendments(tx, [*(change for change in changes if change not in proposed), *approved])
    return approved


async def activate_changes(app: App, approved: list[Amendment]) -> None:
    """Apply accepted amendments. Their kinds send nothing until the caller approves the mappings."""
    if approved:
        await _reload_and_remap(app)
    for change in approved:
        if change.what == "code":
            await _end_findings(app, change)


def reject_effect(tx: Transaction, app: App, request: RejectMapping) -> Effect:
    """Return the effect of a rejection. Raise Fatal (MM-MAP-NONE) if the kind has no pending amendments."""
    (kind,) = resolve_kinds(app, request.kind)
    pending = pending_amendments(tx, kind)
    if not pending:
        raise Fatal(
            "MM-MAP-NONE", _("there is no proposal to reject; revert a change to a file in that file")
        )
    described = join("; ", (describe_amendment(app, change) for change in pending))
    return Effect(
        targets=tuple(f"reject {amendment_version(change)}" for change in pending),
        summary=_(t"Rejects these changes: {described}."),
    )


async def reject_mapping(app: App, request: RejectMapping) -> Applied:
    """Discard a kind's pending amendments. Raise the same errors as `reject_effect`."""
    (kind,) = resolve_kinds(app, request.kind)

    def write(tx: Transaction) -> None:
        request.confirm(reject_effect(tx, app, request))
        store_amendments(tx, [change for change in amendments(tx) if change.kind != kind or change.holds])
        append_journal_entry(tx, app, {"act": "mapping.reject", "kind": kind, "actor": request.actor})

    await app.database.write(write)
    return Applied([kind])
