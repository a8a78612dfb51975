"""The indexes for verification. They contain no patient identifiers."""

from sqlalchemy import Column, Float, Index, LargeBinary, String, Table

from medmost.store.schema.columns import INT64, metadata, where

pair_suspicion = Table(
    "pair_suspicion",  # see store.records.indexes.suspicions
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("kind", String, nullable=False),
    Column("due_at", Float, nullable=False),
    Column("opened_at", Float, nullable=False),
    Column("stated_seconds", Float, nullable=False),
    Column("is_listed", INT64, nullable=False),
)

upcoming_appointment = Table(
    "upcoming_appointment",  # see store.records.appointments.upcoming
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("kind", String, nullable=False),
    Column("day", INT64, nullable=False),
    Column("schedule_index", LargeBinary),  # blind index of the schedule of a booking from Gosuslugi
    Column("absent_since", Float),  # when its doctor was found to be on leave or to have left
    Index("upcoming_appointment_day", "day"),
    Index("upcoming_appointment_schedule", "schedule_index"),
    Index("upcoming_appointment_absent", "pair", **where("absent_since is not null")),
)

result_reread = Table(
    "result_reread",  # see store.controls.result_review
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("rank", INT64, nullable=False),  # 0 if the result was waiting to be sent; a failure raises it
    Column("failed_at", Float),  # the last read that failed while the system returned other records
    Column("failed_seconds", Float, nullable=False, server_default="0"),
    Index("result_reread_rank", "rank", "pair"),
)
