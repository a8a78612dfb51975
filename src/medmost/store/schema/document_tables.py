"""Tables for signed documents and the official dictionaries that define their codes."""

from sqlalchemy import Column, Float, Index, LargeBinary, String, Table

from medmost.store.schema.columns import INT64, metadata

dictionary = Table(
    "dictionary",
    metadata,
    Column("oid", String, primary_key=True),
    Column("version", String, nullable=False),
    Column("name", String, nullable=False),
    Column("sample", INT64, nullable=False),  # 1: sample data for the simulator, not from the registry
    Column("size", INT64, nullable=False),  # number of rows
    Column("loaded_at", Float, nullable=False),
    Column("loaded_by", String, nullable=False),
    Column("body", LargeBinary, nullable=False),  # columns and rows as compressed MessagePack
)

document = Table(
    "document",
    metadata,
    Column("id", INT64, primary_key=True, autoincrement=True),
    Column("uid", String, nullable=False),  # localUid: a keyed hash of the file
    Column("pair", INT64, nullable=False),
    Column("kind", String, nullable=False),
    Column("edition", String, nullable=False),
    Column("version", INT64, nullable=False),  # numbers the documents of one record
    Column("made_from", INT64, nullable=False),  # version of the record in EMIAS
    Column("state", String, nullable=False),  # domain.states.DocumentState
    Column("made_at", Float, nullable=False),
    Column("changed_at", Float, nullable=False),  # time of the last state change
    Column("patient_index", LargeBinary),
    Column("body", LargeBinary, nullable=False),  # encrypted store.channels.documents.DocumentContents
    Column("doctor_index", LargeBinary),  # blind index of the signing doctor
    Index("document_uid", "uid", unique=True),
    Index("document_pair", "pair"),
    Index("document_patient", "patient_index"),
    Index("document_any_doctor", "doctor_index", "changed_at"),
    Index("document_state_id", "state", "id"),
    Index("document_kind", "kind", "state", "id"),
    Index("document_changed", "state", "changed_at"),
    Index("document_doctor", "state", "doctor_index"),
)
