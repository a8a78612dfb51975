"""Tables for appointment booking: availability, sessions and the result of each request."""

from sqlalchemy import BigInteger, Column, Float, Index, LargeBinary, String, Table

from medmost.store.schema.columns import INT64, metadata, where

offer = Table(
    "offer",
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("kind", String, nullable=False),  # organization, schedule or slot
    Column("name", String, nullable=False),  # OID or schedule ID; empty for a slot
    Column("under", String, nullable=False),  # the organization of a schedule, or the schedule of a slot
    Column("at", BigInteger, nullable=False),  # Unix time: slot start, or when a schedule closes
    Column("speciality", String, nullable=False, default=""),  # schedules only
    Index("offer_under", "kind", "under", "at"),
    Index("offer_name", "kind", "name"),
)

dialogue = Table(
    "dialogue",
    metadata,
    Column("session", LargeBinary, primary_key=True),  # digest of the session ID
    Column("policy", INT64, nullable=False),  # pair ID of the policy
    Column("until", Float, nullable=False),
)

booking = Table(
    "booking",
    metadata,
    Column("id", INT64, primary_key=True, autoincrement=True),
    Column("pair", INT64, nullable=False),  # pair ID of the visit, or 0 for an identification
    Column("act", String, nullable=False),  # book, cancel or identify
    Column("at", Float, nullable=False),
    Column("until", Float, nullable=False),  # if there is no response by then, the process has died
    Column("callers", INT64, nullable=False, default=1),  # callers that await or have received the result
    Column("outcome", String),  # NULL while the request is in progress
    Column("seconds", Float),
    Index("booking_open", "pair", **where("outcome is null")),
    Index("booking_at", "at"),
    Index("booking_pair", "pair"),
)
