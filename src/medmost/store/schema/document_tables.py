"""Tables of signed documents: the files, and the official dictionaries that their codes come from."""

from __future__ import annotations

from sqlalchemy import Column, Float, Index, LargeBinary, String, Table

from medmost.store.schema.columns import WHOLE, metadata

dictionary = Table(
    "dictionary",
    metadata,
    Column("oid", String, primary_key=True),
    Column("version", String, nullable=False),
    Column("name", String, nullable=False),
    Column("sample", WHOLE, nullable=False),  # 1: a few rows for the stand, not the register's
    Column("size", WHOLE, nullable=False),  # rows
    Column("loaded_at", Float, nullable=False),
    Column("loaded_by", String, nullable=False),
    Column("body", LargeBinary, nullable=False),  # columns and rows: MessagePack, compressed
)

document = Table(
    "document",
    metadata,
    Column("id", WHOLE, primary_key=True, autoincrement=True),
    Column("uid", String, nullable=False),  # localUid: a keyed hash of the file
    Column("pair", WHOLE, nullable=False),
    Column("kind", String, nullable=False),
    Column("edition", String, nullable=False),
    Column("version", WHOLE, nullable=False),  # among the files of one record
    Column("made_from", WHOLE, nullable=False),  # EMIAS' version of the record
    Column("state", String, nullable=False),  # domain.states.DocumentState
    Column("made_at", Float, nullable=False),
    Column("changed_at", Float, nullable=False),  # when it came into its state
    Column("patient_index", LargeBinary),
    Column("body", LargeBinary, nullable=False),  # store.documents.Contents: encrypted
    Column("doctor_index", LargeBinary),  # blind index of the doctor who signs it
    Index("document_uid", "uid", unique=True),
    Index("document_pair", "pair"),
    Index("document_state", "state"),
    Index("document_doctor", "state", "doctor_index"),
)
