"""Operations that compare, approve, display and test mapping versions."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

import msgspec

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.kinds import Kind
from medmost.domain.record import Side
from medmost.domain.states import PairState
from medmost.features.common.service import kind_heading, resolve_kinds
from medmost.features.rollout.mappings.amendments_service import (
    accept_changes,
    activate_changes,
    amendment_version,
    describe_amendment,
    pending_amendments,
    proposed_mappings,
)
from medmost.features.rollout.mappings.diff import BATCH, count_effects, read_outcomes, rule_differences
from medmost.features.rollout.mappings.diff_text import describe_changes, describe_outcome
from medmost.features.rollout.mappings.schemas import (
    Applied,
    ApplyMappings,
    DifferenceDescriptions,
    DiffMappings,
    KindDifference,
    KindTable,
    ShowTables,
    TryMapping,
)
from medmost.features.rollout.mappings.tables import tables
from medmost.mapping import load_mappings
from medmost.mapping.amendments import Amendment
from medmost.mapping.compiler import KindMapping
from medmost.mapping.load import with_in_person_services
from medmost.mapping.preview import trial_result, try_record
from medmost.mapping.version import changes
from medmost.operations.effects import Effect, combined
from medmost.operations.progress import Progress
from medmost.operations.results import Tried
from medmost.store.controls import mapping_versions
from medmost.store.records import pair_queries, pairs
from medmost.store.records.outbox import deliveries
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.remapping import remap
from medmost.sync.remapping.mapping_versions import approve
from medmost.translation import Message, join
from medmost.translation import gettext as _


async def diff_mappings(app: App, request: DiffMappings, progress: Progress) -> list[KindDifference]:
    """Compare the active mappings with those in the directory `request.other`.

    Without a directory, return the changes that await approval, both from files and from the console.

    Raises:
        Fatal: An MM-MAP code if a file cannot be loaded, or MM-CLI-FILE if the directory does not exist.
    """
    if not request.other:
        await remap.remap_all(app.context, app.database)  # so that all resulting writes are planned
        # The IDs are read first, so that none belongs to a later proposal than the described one.
        approvals = await app.database.read(lambda tx: _pending_approvals(tx, app))
        waiting = await app.database.read(lambda tx: _awaiting_approval(tx, app))
        for difference in waiting:
            _add_descriptions(difference, app.context.kind(difference.kind))
        proposed = await app.database.read(lambda tx: proposed_mappings(tx, app))
        changes = await _compare_with_active(app, app.context.mappings | proposed, progress)
        for change in changes:
            change.proposed = True
        for change in waiting + changes:
            change.proposal_id = approvals.get(change.kind, Effect()).digest
        return waiting + changes
    other = load_mappings(_kinds_of(Path(request.other)))
    other = with_in_person_services(
        other,
        app.amended_mappings.in_person_codes,
        app.config.legal.standard_sentences,
        app.config.legal.in_person_services,
    )
    return await _compare_with_active(app, other, progress)


async def _compare_with_active(
    app: App, new: dict[str, KindMapping], progress: Progress
) -> list[KindDifference]:
    """Return the differences between `new` and the active mappings, with their effects on records."""
    differences = []
    for done, difference in enumerate(rule_differences(app.context.mappings, new)):
        kind = difference.kind
        progress(kind, done, None)
        if difference.was and difference.now:
            count = partial(count_effects, context=app.context, new=new[kind], found=difference)
            await app.database.read_long(count)
        _add_descriptions(difference, {**app.context.mappings, **new}[kind].kind)
        differences.append(difference)
    return differences


def _add_descriptions(difference: KindDifference, kind: Kind) -> None:
    """Add Russian and English descriptions of the rule changes and their effects."""
    difference.words = {
        lang: DifferenceDescriptions(
            describe_changes(difference.rules, kind, lang),
            {outcome: describe_outcome(outcome, kind, lang) for outcome in difference.outcomes},
        )
        for lang in ("ru", "en")
    }


def _kinds_of(folder: Path) -> Path:
    """Return the `kinds` subdirectory of `folder` if it exists, or `folder` itself otherwise.

    Raises:
        Fatal: `folder` is not a directory.
    """
    if not folder.is_dir():
        raise Fatal("MM-CLI-FILE", _(t"{folder}: no such directory"))
    return folder / "kinds" if (folder / "kinds").is_dir() else folder


def _awaiting_approval(tx: Transaction, app: App) -> list[KindDifference]:
    """Return the versions that await approval, with the writes that they have already planned."""
    approved = mapping_versions.in_state(tx, "approved")
    differences = []
    for kind, version in mapping_versions.in_state(tx, "waiting").items():
        was = approved[kind]
        rules = changes(msgspec.json.decode(was.rule), msgspec.json.decode(version.rule))
        differences.append(
            _add_planned_writes(
                tx, app, KindDifference(kind=kind, was=was.hash, now=version.hash, rules=rules)
            )
        )
    return differences


def _in_batches(tx: Transaction, app: App, ids: list[int]) -> Iterator[tuple[WorkingSet, PairRow]]:
    for start in range(0, len(ids), BATCH):
        work = WorkingSet(tx, app.context)
        yield from ((work, row) for row in work.open_pairs(ids[start : start + BATCH]))


def _add_planned_writes(tx: Transaction, app: App, found: KindDifference) -> KindDifference:
    """Add the pending writes to `found`. Stored records were remapped with the new version at startup."""
    totals: dict[str, int] = {}
    ids = {id_ for side in Side for id_ in deliveries.pair_ids(tx, side.value, [found.kind])}
    after = 0
    states = [PairState.BEHIND, PairState.INVALID]
    while batch := pairs.ids_in_states(tx, [found.kind], states, BATCH, after=after):
        ids.update(batch)
        after = batch[-1]
    found.pairs = sum(pair_queries.count_open(tx, found.kind).values())
    for work, row in _in_batches(tx, app, sorted(ids)):
        outcomes = [
            f"carry {side.value} {name}" if plan.op == "put" else f"{plan.op} {side.value}"
            for side, plan in plan_pair(work, row).merged.writes.items()
            for name in (plan.fields if plan.op == "put" else ("",))
        ]
        outcomes += read_outcomes(row.pair, {rule.field.partition("[")[0] for rule in found.rules})
        found.changed += bool(outcomes)
        for item in dict.fromkeys(outcomes):
            totals[item] = totals.get(item, 0) + 1
    found.outcomes = dict(sorted(totals.items()))
    return found


def _pending_approvals(tx: Transaction, app: App) -> dict[str, Effect]:
    """Return the effect of approving each changed mapping. Its digest is the ID of the proposal."""
    approved = mapping_versions.in_state(tx, "approved")
    waiting = mapping_versions.in_state(tx, "waiting")
    effects = {}
    for kind, mapping in app.context.mappings.items():
        pending = pending_amendments(tx, kind)
        targets = [f"approve {amendment_version(change)}" for change in pending]
        lines = [describe_amendment(app, change) for change in pending]
        if version := waiting.get(kind):
            targets.append(f"approve {kind} {approved[kind].hash} -> {version.hash}")
            rules = changes(msgspec.json.decode(approved[kind].rule), msgspec.json.decode(version.rule))
            lines += map(
                Message, *(describe_changes(rules, mapping.kind, lang) for lang in ("ru", "en")), strict=True
            )
        if targets:
            summary = _("{kind}: approves these mapping changes: {changes}.")
            described = summary.format(kind=kind_heading(app, kind), changes=join("; ", lines))
            effects[kind] = Effect(targets=tuple(targets), summary=described)
    return effects


def _approvals(tx: Transaction, app: App, request: ApplyMappings) -> dict[str, Effect]:
    kinds = resolve_kinds(app, request.kind)
    proposers = {change.by for kind in kinds for change in pending_amendments(tx, kind)}
    if request.actor in proposers and not request.from_cli:
        raise Fatal("MM-MAP-SAME", _("you proposed this change, so another user must approve it"))
    return {kind: effect for kind, effect in _pending_approvals(tx, app).items() if kind in kinds}


def apply_effect(tx: Transaction, app: App, request: ApplyMappings) -> Effect:
    return combined(list(_approvals(tx, app, request).values()))


async def apply_mappings(app: App, request: ApplyMappings) -> Applied:
    """Approve the active mappings and send the writes that they planned.

    Raises:
        Fatal: MM-MAP-SAME if the approving user proposed one of the changes in the console.
    """

    def accept(tx: Transaction) -> tuple[list[str], list[Amendment]]:
        approvals = _approvals(tx, app, request)
        request.confirm_all(list(approvals.values()))
        return list(approvals), accept_changes(tx, list(approvals), request.actor)

    kinds, accepted = await app.database.write(accept)
    await activate_changes(app, accepted)
    agreed = await app.database.write(lambda tx: approve(tx, app.context, kinds, request.actor))
    app.wakeup.notify("deliver.gosuslugi", "deliver.emias")
    if agreed and not app.engine.running:
        await app.engine.run_until_idle()
    return Applied(kinds)


async def show_tables(app: App, request: ShowTables) -> list[KindTable]:
    """Return the field table of each kind."""
    compiled = {
        kind: mapping for kind, mapping in app.context.mappings.items() if isinstance(mapping, KindMapping)
    }
    return tables(compiled, request.lang)


async def try_mapping(app: App, request: TryMapping) -> Tried:
    """Map a record to the other system and back without storing anything.

    Raises:
        Fatal: MM-CLI-SIDE if the side is invalid.
    """
    mapping = app.context.mappings[resolve_kinds(app, request.kind)[0]]
    if request.side not in tuple(Side) or not isinstance(mapping, KindMapping):
        raise Fatal("MM-CLI-SIDE", _("a side is gosuslugi or emias"))
    return trial_result(try_record(mapping, Side(request.side), request.document, request.text))
