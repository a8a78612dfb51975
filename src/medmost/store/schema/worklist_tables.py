"""Tables for assigning and filtering the records in the operators' worklists."""

from __future__ import annotations

from sqlalchemy import Column, Float, Index, String, Table

from medmost.store.schema.columns import INT64, metadata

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

record_clinic = Table(
    "record_clinic",  # the clinic of each record that appears in a worklist
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("organization", String, nullable=False),  # OID
    Index("record_clinic_organization", "organization", "pair"),
)
