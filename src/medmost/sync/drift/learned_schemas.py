"""Load and save the schema that medmost has learned for a system's data type."""

from __future__ import annotations

import msgspec

from medmost.mapping.drift.profile import LearnedSchema, SchemaLearner
from medmost.store.controls import drift
from medmost.sync.pairs.schema_profiles import SideKind
from medmost.sync.pairs.unit_of_work import UnitOfWork

SAVE_AFTER_RECORDS = 500
SAVE_AFTER_SECONDS = 30.0
"""The schema profile is saved after this number of records or seconds."""
_decode = msgspec.json.Decoder(LearnedSchema).decode


def load_profile(work: UnitOfWork, side_kind: SideKind) -> SchemaLearner:
    watch = work.context.schema_watch
    if side_kind not in watch.profiles:
        body = drift.load_profile(work.tx, side_kind[0].value, side_kind[1])
        watch.profiles[side_kind] = SchemaLearner(_decode(body) if body is not None else None)
        watch.saved_at[side_kind] = work.now
    return watch.profiles[side_kind]


def save_profile(work: UnitOfWork, side_kind: SideKind, profile: SchemaLearner) -> None:
    unsaved_count = profile.fresh.total()
    watch = work.context.schema_watch
    is_new = profile.schema.records < SAVE_AFTER_RECORDS
    suspects = {
        key[2]: set(refs) for key, refs in watch.suspect_refs.items() if key[:2] == side_kind and refs
    }
    saved = watch.saved_suspects.get(side_kind, {})
    due = (
        is_new
        or unsaved_count >= SAVE_AFTER_RECORDS
        or work.now - watch.saved_at[side_kind] >= SAVE_AFTER_SECONDS
    )
    if not due and suspects == saved:
        return
    profile.flush()
    watch.saved_at[side_kind] = work.now
    watch.saved_suspects[side_kind] = suspects
    body = drift.load_profile(work.tx, side_kind[0].value, side_kind[1])
    stored = LearnedSchema() if body is None else _decode(body)
    schema = _merged(profile.schema, stored, saved=saved, suspects=suspects)
    drift.save_profile(work.tx, side_kind[0].value, side_kind[1], msgspec.json.encode(schema))


def forget_suspects(work: UnitOfWork, side_kind: SideKind, field: str) -> None:
    """Delete the stored suspects of a field whose hold has ended, so that no later hold depends on them."""
    body = drift.load_profile(work.tx, side_kind[0].value, side_kind[1])
    stored = LearnedSchema() if body is None else _decode(body)
    if stored.doubts.pop(field, None):
        stored.asked = [name for name in stored.asked if name != field]
        drift.save_profile(work.tx, side_kind[0].value, side_kind[1], msgspec.json.encode(stored))


def _merged(
    own: LearnedSchema, stored: LearnedSchema, *, saved: dict[str, set[str]], suspects: dict[str, set[str]]
) -> LearnedSchema:
    """Return the schema to store. It keeps the suspects of other processes, which only they may know."""
    doubts = {}
    for field in sorted(stored.doubts.keys() | suspects.keys()):
        others = set(stored.doubts.get(field, ())) - saved.get(field, set())
        if refs := others | suspects.get(field, set()):
            doubts[field] = sorted(refs)
    asked = sorted({*own.asked, *stored.asked} & doubts.keys())
    return msgspec.structs.replace(own, doubts=doubts, asked=asked)
