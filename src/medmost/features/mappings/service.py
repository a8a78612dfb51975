"""Versions of mappings: what another one would change, and a person's word for the one that waits."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import msgspec

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.kinds import Kind
from medmost.domain.merge import merge
from medmost.domain.record import Side
from medmost.features.common.service import known_kinds
from medmost.features.mappings.amendments import accept_changes, proposed_mappings
from medmost.features.mappings.diff import count_effects, rule_differences
from medmost.features.mappings.diff_text import changes_in_words, outcome_in_words
from medmost.features.mappings.schemas import (
    Applied,
    ApplyMappings,
    DifferenceWords,
    DiffMappings,
    KindDifference,
    KindTable,
    ShowTables,
    TryMapping,
)
from medmost.features.mappings.tables import tables
from medmost.mapping import load_mappings
from medmost.mapping.compiler import KindMapping
from medmost.mapping.preview import trial_answer, try_record
from medmost.mapping.version import changes
from medmost.operations.progress import Progress
from medmost.operations.results import Tried
from medmost.store.controls import mapping_versions
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.engine import remap
from medmost.sync.engine.mapping_versions import approve


async def diff_mappings(app: App, request: DiffMappings, progress: Progress) -> list[KindDifference]:
    """Holds the mappings at work against those of a folder, or, without one,
    the approved ones against those at work.

    Raises Fatal MM-MAP-… for files that do not load, MM-CLI-FILE for a folder that is not there.
    """
    if not request.other:
        await remap.finish(app.context, app.database)  # what they have planned is complete then
        waiting = await app.database.read(lambda tx: _waiting(tx, app))
        for difference in waiting:
            _add_words(difference, app.context.kind(difference.kind))
        proposed = await app.database.read(lambda tx: proposed_mappings(tx, app))
        changes = await _compared(app, app.context.mappings | proposed, progress)
        for change in changes:
            change.proposed = True
        return waiting + changes
    return await _compared(app, load_mappings(_kinds_of(Path(request.other))), progress)


async def _compared(app: App, new: dict[str, KindMapping], progress: Progress) -> list[KindDifference]:
    """Returns how other mappings differ from those at work, and what they would make of the records."""
    differences = []
    for done, difference in enumerate(rule_differences(app.context.mappings, new)):
        kind = difference.kind
        progress(kind, done, None)
        if difference.was and difference.now:
            old = app.context.mappings[kind]
            count = partial(
                count_effects, cipher=app.context.cipher, old=old, new=new[kind], found=difference
            )
            await app.database.read(count)
        _add_words(difference, {**app.context.mappings, **new}[kind].kind)
        differences.append(difference)
    return differences


def _add_words(difference: KindDifference, kind: Kind) -> None:
    """Says in both languages what differs and what becomes of the records."""
    difference.words = {
        lang: DifferenceWords(
            changes_in_words(difference.rules, kind, lang),
            {outcome: outcome_in_words(outcome, kind, lang) for outcome in difference.outcomes},
        )
        for lang in ("ru", "en")
    }


def _kinds_of(folder: Path) -> Path:
    """A folder of mapping files, or a configuration folder that has one.

    Raises Fatal where there is neither.
    """
    if not folder.is_dir():
        raise Fatal("MM-CLI-FILE", f"{folder}: такой папки нет", f"{folder}: there is no such folder")
    return folder / "kinds" if (folder / "kinds").is_dir() else folder


def _waiting(tx: Transaction, app: App) -> list[KindDifference]:
    """The versions that wait for a person, with what they have planned already."""
    approved, found = mapping_versions.known(tx, "approved"), []
    for kind, version in mapping_versions.known(tx, "waiting").items():
        was = approved[kind]
        rules = changes(msgspec.json.decode(was.rule), msgspec.json.decode(version.rule))
        found.append(
            _planned(tx, app, KindDifference(kind=kind, was=was.hash, now=version.hash, rules=rules))
        )
    return found


def _planned(tx: Transaction, app: App, found: KindDifference) -> KindDifference:
    """What is owed now: the stored records were read by the new version at start."""
    kind, sums = app.context.kind(found.kind), dict[str, int]()
    rows = tx.execute("SELECT DISTINCT pair FROM delivery WHERE kind = ?", (found.kind,)).fetchall()
    count = "SELECT COUNT(*) FROM pair WHERE kind = ? AND state != 'closed'"
    found.pairs = tx.execute(count, (found.kind,)).fetchone()[0]
    for row in pairs.by_ids(tx, app.context.cipher, [one[0] for one in rows]).values():
        outcomes = [
            f"carry {side.value} {name}" if plan.op == "put" else f"{plan.op} {side.value}"
            for side, plan in merge(row.pair, kind).writes.items()
            for name in (plan.fields if plan.op == "put" else ("",))
        ]
        found.changed += bool(outcomes)
        for one in dict.fromkeys(outcomes):
            sums[one] = sums.get(one, 0) + 1
    found.outcomes = dict(sorted(sums.items()))
    return found


async def apply_mappings(app: App, request: ApplyMappings) -> Applied:
    """Records that a person agrees with the mappings at work; what they planned is sent.

    Raises Fatal MM-MAP-SAME where the same person has changed one at the console.
    """
    kinds = known_kinds(app, request.kind)

    accepted = await accept_changes(app, kinds, request)
    agreed = await app.database.write(lambda tx: approve(tx, app.context, kinds, request.actor))
    app.bell.ring("deliver.gosuslugi", "deliver.emias")
    if agreed and not app.engine.running:
        await app.engine.run_until_idle()
    return Applied([kind for kind in kinds if kind in accepted or kind in agreed])


async def show_tables(app: App, request: ShowTables) -> list[KindTable]:
    """Returns a table for each kind."""
    compiled = {kind: one for kind, one in app.context.mappings.items() if isinstance(one, KindMapping)}
    return tables(compiled, request.lang)


async def try_mapping(app: App, request: TryMapping) -> Tried:
    """Takes a record through the mapping and back; nothing is kept. Raises Fatal MM-CLI-SIDE."""
    mapping = app.context.mappings[known_kinds(app, request.kind)[0]]
    if request.side not in tuple(Side) or not isinstance(mapping, KindMapping):
        raise Fatal("MM-CLI-SIDE", "Сторона — gosuslugi или emias", "a side is gosuslugi or emias")
    return trial_answer(try_record(mapping, Side(request.side), request.document, request.text))
