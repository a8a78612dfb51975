"""Tables of the FHIR connector (`store.records.reads.memberships`). They contain no patient identifiers."""

from sqlalchemy import Column, Float, Index, PrimaryKeyConstraint, String, Table

from medmost.store.schema.columns import metadata, where

RELEASED_ROWS = (
    "expires_at IS NULL AND (member LIKE 'visit:%' OR member LIKE 'busy:%' OR member LIKE 'week:%' "
    "OR member LIKE 'Schedule/%' OR member LIKE 'Practitioner%/%')"
)

membership = Table(
    "membership",  # a row remains after the owner drops the member or is deleted
    metadata,
    Column("member", String, nullable=False),  # an Observation's ID, or the digest of its identifier
    Column("owner", String, nullable=False),  # the ID of a report or a panel
    Column(
        "expires_at", Float
    ),  # only the rows about Slots and visits (see `store.records.appointments.slot_log`)
    PrimaryKeyConstraint("member", "owner"),
    Index("membership_owner", "owner", "member"),
    Index("membership_expires", "expires_at", **where("expires_at is not null")),
    Index("membership_released", "member", **where(RELEASED_ROWS)),
)

recheck = Table(
    "recheck",
    metadata,
    Column("ref", String, primary_key=True),
    Column("due_at", Float, nullable=False),  # on the server's clock
    Column("token", String, nullable=False),  # the polling cycle that is reading the record
    Index("recheck_due", "due_at"),
)
