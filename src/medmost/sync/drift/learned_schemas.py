"""Load and save the schema that medmost has learned for a system's data type."""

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
    due = (
        is_new
        or unsaved_count >= SAVE_AFTER_RECORDS
        or work.now - watch.saved_at[side_kind] >= SAVE_AFTER_SECONDS
    )
    if due:
        profile.flush()
        watch.saved_at[side_kind] = work.now
        drift.save_profile(work.tx, side_kind[0].value, side_kind[1], msgspec.json.encode(profile.schema))
