"""Tables of the lists that people work through."""

from __future__ import annotations

from sqlalchemy import Column, Float, Index, String, Table

from medmost.store.schema.columns import WHOLE, metadata

assignment = Table(
    "assignment",  # who has a record in hand
    metadata,
    Column("pair", WHOLE, primary_key=True, autoincrement=False),
    Column("person", String, nullable=False),  # the name of an account
    Column("since", Float, nullable=False),
    Column("until", Float, nullable=False),
    Index("assignment_person", "person"),
)

record_clinic = Table(
    "record_clinic",  # of records that lists show
    metadata,
    Column("pair", WHOLE, primary_key=True, autoincrement=False),
    Column("organization", String, nullable=False),  # OID
    Index("record_clinic_organization", "organization", "pair"),
)
