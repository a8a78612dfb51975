"""Tables of the booking: what can be offered, who asks, and what became of each call."""

from __future__ import annotations

from sqlalchemy import BigInteger, Column, Float, Index, LargeBinary, String, Table

from medmost.store.schema.columns import WHOLE, metadata, where

offer = Table(
    "offer",
    metadata,
    Column("pair", WHOLE, primary_key=True, autoincrement=False),
    Column("kind", String, nullable=False),  # organization, schedule, slot
    Column("name", String, nullable=False),  # OID, schedule id; of a slot nothing
    Column("under", String, nullable=False),  # a schedule's organization, a slot's schedule
    Column("at", BigInteger, nullable=False),  # UTC seconds: a slot's start; until when a schedule is open
    Column("speciality", String, nullable=False, default=""),  # of a schedule
    Index("offer_under", "kind", "under", "at"),
    Index("offer_name", "kind", "name"),
)

dialogue = Table(
    "dialogue",
    metadata,
    Column("session", LargeBinary, primary_key=True),  # digest of the session's name
    Column("policy", WHOLE, nullable=False),  # its pair
    Column("until", Float, nullable=False),
)

booking = Table(
    "booking",
    metadata,
    Column("id", WHOLE, primary_key=True, autoincrement=True),
    Column("pair", WHOLE, nullable=False),  # of the visit
    Column("act", String, nullable=False),  # book, cancel
    Column("at", Float, nullable=False),
    Column("until", Float, nullable=False),  # by then it was answered, or its process is gone
    Column("callers", WHOLE, nullable=False, default=1),  # who wait for the outcome, or have heard it
    Column("outcome", String),  # null: under way; store.bookings.Outcome
    Column("seconds", Float),
    Index("booking_open", "pair", **where("outcome is null")),
    Index("booking_at", "at"),
)
