"""Tables for assigning and filtering the records in the operators' worklists."""

from sqlalchemy import Column, Float, Index, LargeBinary, PrimaryKeyConstraint, String, Table

from medmost.store.schema.columns import INT64, metadata, where

assignment = Table(
    "assignment",  # the user that a record is assigned to
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("person", String, nullable=False),  # account name
    Column("since", Float, nullable=False),
    Column("until", Float, nullable=False),
    Index("assignment_person", "person"),
)

record_gap = Table(
    "record_gap",  # the missing and unusable values that do not hold their records
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("field", String, primary_key=True),
    Column("kind", String, nullable=False),
    Column("parent", String, nullable=False),  # the key of the directory entry that would close the gap
    Index("record_gap_kind", "kind", "pair"),
    Index("record_gap_parent", "parent", "pair"),
)

record_review = Table(
    "record_review",  # see `store.records.indexes.reviews`
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("kind", String, nullable=False),
    Column("state", String, nullable=False),
    Column("clinic", String, nullable=False),
    Column("task", String, nullable=False),
    Column("awaits_read", INT64, nullable=False),
    Column("since", Float, nullable=False),
    Index("record_review_state", "state", "pair"),
    Index("record_review_task", "task", "state", "pair"),
    Index("record_review_unread", "kind", "pair", **where("awaits_read = 1")),
)

revealing_sentence = Table(
    "revealing_sentence",  # see `store.records.indexes.reviews`
    metadata,
    Column("sentence", String, primary_key=True),
)

record_clinic = Table(
    "record_clinic",  # see `sync.pairs.indexes.clinics`
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("organization", String, nullable=False),  # OID
    Index("record_clinic_organization", "organization", "pair"),
)

pair_cause = Table(
    "pair_cause",  # see `store.records.indexes.causes.PairCause`
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("kind", String, nullable=False),
    Column("state", String, nullable=False),
    Column("cause", String, nullable=False),
    Column("detail", String, nullable=False),
    Column("variant", String, nullable=False),
    Column("exposed", INT64, nullable=False),
    Column("since", Float),
    Column("outdated", INT64, nullable=False, server_default="0"),
    Index("pair_cause_outdated", "kind", "pair", **where("outdated = 1")),
    Index("pair_cause_task", "cause", "kind", "detail", "pair", "exposed", "since"),
    Index("pair_cause_state", "state", "kind", "pair"),
    Index("pair_cause_variant", "variant", "kind", "state", "pair"),
)

task = Table(
    "task",  # only for a rollback: see `task_owner` and `task_wait`
    metadata,
    Column("id", String, primary_key=True),
    Column("owner", String, nullable=False),
    Column("waiting_since", Float),
    Column("waiting_until", Float),
)

task_wait = Table(
    "task_wait",  # the items of tasks that await a reply, or that an operator has accepted
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),  # 0 for an item without a record
    Column("cause", String, primary_key=True),
    Column("kind", String, primary_key=True),
    Column("detail", String, primary_key=True),
    Column("started", Float, nullable=False),
    Column("until", Float, nullable=False),
    Column("author", String, nullable=False),
    Column("reason", String, nullable=False),  # masked
    Index("task_wait_until", "until", "pair"),
)

task_owner = Table(
    "task_owner",  # the owners of items, with the same key as `task_wait`
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("cause", String, primary_key=True),
    Column("kind", String, primary_key=True),
    Column("detail", String, primary_key=True),
    Column("started", Float, nullable=False),
    Column("owner", String, nullable=False),
)

task_note_item = Table(
    "task_note_item",  # the items for which a note was entered
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("cause", String, primary_key=True),
    Column("kind", String, primary_key=True),
    Column("detail", String, primary_key=True),
    Column("note", INT64, primary_key=True, autoincrement=False),
    Column("started", Float, nullable=False),
    Index("task_note_item_note", "note"),
)

task_note = Table(
    "task_note",
    metadata,
    Column("id", INT64, primary_key=True),
    Column("task", String, nullable=False),
    Column("at", Float, nullable=False),
    Column("author", String, nullable=False),
    Column("body", LargeBinary, nullable=False),  # encrypted
    Index("task_note_task", "task", "id"),
)

task_note_patient = Table(
    "task_note_patient",  # the patients whose erasure deletes a note
    metadata,
    Column("note", INT64, nullable=False),
    Column("patient_index", LargeBinary, nullable=False),
    PrimaryKeyConstraint("patient_index", "note"),
    Index("task_note_patient_note", "note"),
)

missing_value = Table(
    "missing_value",  # see `store.records.indexes.missing_values.MissingValue`
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("side", String, primary_key=True),
    Column("field", String, primary_key=True),
    Column("kind", String, nullable=False),
    Column("path", String, nullable=False),
    Column("status", String, nullable=False),
    Column("is_unedited", INT64, nullable=False),
    Column("due_at", Float, nullable=False),
    Column("edit", INT64, nullable=False, server_default="0"),
    Index("missing_value_status", "side", "status", "kind", "field", "pair"),
)
