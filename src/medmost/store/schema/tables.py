"""The state database. SQLite and PostgreSQL share these names and keys.

Bodies are encrypted blobs (`cipher.py`); what stands in the clear is references, versions,
states and keyed digests.
"""

from __future__ import annotations

from sqlalchemy import (
    BigInteger,
    Column,
    Float,
    Index,
    LargeBinary,
    PrimaryKeyConstraint,
    String,
    Table,
    text,
)

from medmost.store.schema import (
    booking_tables,
    document_tables,
    journal_tables,
    mapping_tables,
    user_tables,
    worklist_tables,
)
from medmost.store.schema.columns import WHOLE, metadata, where

__all__ = [
    "booking_tables",
    "document_tables",
    "journal_tables",
    "mapping_tables",
    "metadata",
    "user_tables",
    "worklist_tables",
]


def _side(prefix: str) -> list[Column]:  # type: ignore[type-arg]  # Column's parameter differs per column
    return [
        Column(f"{prefix}_ref", String),
        Column(f"{prefix}_version", BigInteger, nullable=False, default=-1),
        Column(f"{prefix}_presence", String, nullable=False, default="never"),
        Column(f"{prefix}_seen_at", Float),
        Column(f"{prefix}_body", LargeBinary),  # wire document, now, settled, sent, late: encrypted
    ]


pair = Table(
    "pair",
    metadata,
    # Sequential on purpose: neighbouring writes share pages.
    Column("id", WHOLE, primary_key=True, autoincrement=False),
    Column("kind", String, nullable=False),
    Column("key_index", LargeBinary),  # blind index of the natural key
    Column("key_live", WHOLE, nullable=False, default=0),  # 0: held, closed or the key was given up
    Column("patient_index", LargeBinary),  # blind index of the patient's policy number
    Column("bucket", WHOLE, nullable=False, default=0),  # stable share of 10 000 for roll-out
    Column("state", String, nullable=False),
    Column("behind", String, nullable=False, default=""),  # G, E, GE or nothing
    Column("expires_at", Float),  # slots: when it may be forgotten
    Column("row_version", WHOLE, nullable=False, default=0),
    *_side("g"),
    *_side("e"),
    Column("decisions", LargeBinary),  # holds, refusals, decisions, doubts: encrypted
    Index("pair_key", "kind", "key_index", unique=True, **where("key_live = 1")),
    # In a file `pair_key` has the others; a server has all of them in both.
    Index("pair_any_key", "kind", "key_index", sqlite_where=text("key_live = 0")),
    Index("pair_patient", "patient_index"),
    Index("pair_state", "kind", "state"),
    Index("pair_expires", "expires_at", **where("expires_at is not null")),
    # In a file, what asks for level records reads nothing but these: a row of this table fills a page.
    *(
        Index(
            f"pair_{side}_held",
            "kind",
            "state",
            f"{side}_ref",
            f"{side}_version",
            f"{side}_presence",
            sqlite_where=text("state IN ('level', 'no_consent')"),
        ).ddl_if(dialect="sqlite")
        for side in "ge"
    ),
)

alias = Table(
    "alias",
    metadata,
    Column("kind", String, nullable=False),
    Column("side", String, nullable=False),
    Column("ref", String, nullable=False),
    Column("pair", WHOLE),  # null: the tombstone of a record we never met
    Column("gone_version", BigInteger),
    PrimaryKeyConstraint("kind", "side", "ref"),
    Index("alias_pair", "pair"),
)

former_key = Table(
    "former_key",
    metadata,
    Column("kind", String, nullable=False),
    Column("key_index", LargeBinary, nullable=False),
    Column("pair", WHOLE, nullable=False),
    PrimaryKeyConstraint("kind", "key_index"),
)

former_patient = Table(
    "former_patient",
    metadata,
    Column("patient_index", LargeBinary, nullable=False),  # blind index of a number that a policy had once
    Column("pair", WHOLE, nullable=False),  # the policy's
    PrimaryKeyConstraint("patient_index", "pair"),
    Index("former_patient_pair", "pair"),
)

known_snils = Table(
    "known_snils",
    metadata,
    Column(
        "snils_index", LargeBinary, nullable=False
    ),  # blind index of a SNILS that a policy shows or showed, or of a linked holder
    Column("pair", WHOLE, nullable=False),
    PrimaryKeyConstraint("snils_index", "pair"),
)

person_policy = Table(
    "person_policy",
    metadata,
    Column("pair", WHOLE, nullable=False),  # a policy
    Column("other", WHOLE, nullable=False),  # another policy, which had a link when they were compared
    Column("state", String, nullable=False),  # store.patients.Relation
    PrimaryKeyConstraint("pair", "other"),
    Index("person_policy_other", "other"),
)

delivery = Table(
    "delivery",
    metadata,
    Column("pair", WHOLE, nullable=False),
    Column("side", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("rank", WHOLE, nullable=False),  # parents before children
    Column("state", String, nullable=False),  # due, in_flight, waiting, awaiting_answer, dead
    Column("token", WHOLE, nullable=False, default=0),
    Column("lease_until", Float),
    Column("not_before", Float, nullable=False, default=0),
    Column("attempts", WHOLE, nullable=False, default=0),
    Column("first_at", Float, nullable=False),
    Column("reason", String, nullable=False, default=""),
    Column("correlation", String, nullable=False, default=""),
    Column("relayed_until", Float),  # believed to lie in the broker until then
    Column("let_through", String, nullable=False, server_default=""),  # store.held_changes
    PrimaryKeyConstraint("pair", "side"),
    Index("delivery_first", "first_at"),  # how old the oldest is
    # A claim takes a few rows out of a backlog of any length: it must not look at all of them.
    Index("delivery_claim", "state", "side", "kind", "rank", "pair"),
    Index("delivery_wait", "state", "not_before", **where("state IN ('waiting', 'awaiting_answer')")),
    Index("delivery_relayed", "side", "relayed_until", **where("relayed_until is not null")),
    Index("delivery_let_through", "side", "state", "kind", "rank", "pair", **where("let_through != ''")),
)

cursor = Table(
    "cursor",
    metadata,
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("position", LargeBinary),  # JSON, the system's own
    Column("started_at", Float),
    Column("finished_at", Float),
    # Seen since the pass under way began, by whatever way they came in: the brakes count them.
    Column("deletes", WHOLE, nullable=False, default=0),
    Column("changes", WHOLE, nullable=False, default=0),  # of pairs that were level once
    Column("older", WHOLE, nullable=False, default=0),  # versions before the one we know
    Column("again", WHOLE, nullable=False, server_default="0"),  # 1: the next pass begins anew
    PrimaryKeyConstraint("system", "kind"),
)

conflict = Table(
    "conflict",
    metadata,
    Column("id", WHOLE, primary_key=True, autoincrement=True),
    Column("pair", WHOLE, nullable=False),
    Column("kind", String, nullable=False),
    Column("field", String, nullable=False),
    # open, decided (by an owner's rule), resolved (by a person), void
    Column("state", String, nullable=False),
    Column("body", LargeBinary),  # both values and settled: encrypted
    Column("g_version", BigInteger, nullable=False),
    Column("e_version", BigInteger, nullable=False),
    Column("opened_at", Float, nullable=False),
    Column("decided_at", Float),
    Column("decided_by", String),
    Column("patient_index", LargeBinary),  # whose key the body lies under
    Index("conflict_open", "pair", "field", unique=True, **where("state = 'open'")),
    Index("conflict_state", "state", "kind"),
    # Lists are chosen and counted by the index alone: bodies are long.
    Index("conflict_field", "state", "kind", "field", "id", "pair", "opened_at"),
)

lease = Table(
    "lease",
    metadata,
    Column("name", String, primary_key=True),
    Column("holder", String, nullable=False),
    Column("until", Float, nullable=False),
    Column("token", WHOLE, nullable=False),
)

credential = Table(
    "credential", metadata, Column("name", String, primary_key=True), Column("body", LargeBinary)
)
setting = Table("setting", metadata, Column("name", String, primary_key=True), Column("value", String))

inbox = Table(
    "inbox",
    metadata,
    Column("side", String, nullable=False),
    Column("id", String, nullable=False),
    Column("at", Float, nullable=False),
    PrimaryKeyConstraint("side", "id"),
    Index("inbox_at", "at"),
)

stage = Table(
    "stage",
    metadata,
    Column("kind", String, primary_key=True),
    Column("stage", String, nullable=False),
    Column("paused", WHOLE, nullable=False, default=0),
)

brake = Table(
    "brake",
    metadata,
    Column("id", WHOLE, primary_key=True, autoincrement=True),
    Column("code", String, nullable=False),  # domain.brake_texts.REASONS
    Column("system", String, nullable=False, default=""),
    Column("kind", String, nullable=False, default=""),  # nothing: all kinds
    Column("detail", String, nullable=False, default=""),  # numbers and codes
    Column("opened_at", Float, nullable=False),
    Column("released_at", Float),
    Column("released_by", String),
    # A stop of all kinds: those that a person lets go on, with a blank between them.
    Column("open_kinds", String, nullable=False, server_default=""),
    Index("brake_standing", "code", "system", "kind", unique=True, **where("released_at is null")),
)

run = Table(
    "run",
    metadata,
    Column("id", WHOLE, primary_key=True, autoincrement=True),
    Column("what", String, nullable=False),  # audit, plan, migration
    Column("state", String, nullable=False),  # store.runs.State
    Column("actor", String, nullable=False, default=""),
    Column("wish", String, nullable=False, default="{}"),  # JSON: how it was asked for
    Column("asked_at", Float, nullable=False),
    Column("started_at", Float),
    Column("beat_at", Float),  # when it last got on
    Column("finished_at", Float),
    Column("progress", String, nullable=False, default="{}"),  # JSON: requests.runs.Progress
    # JSON: numbers and codes only, kept for the trend
    Column("summary", String, nullable=False, default="{}"),
    Column("report", LargeBinary),  # JSON, compressed: references, masked keys, names of fields; no values
    Column("signed_at", Float),
    Column("signed_by", String),
    Index("run_what", "what", "id"),
)

pulse = Table(
    "pulse",
    metadata,
    Column("at", WHOLE, nullable=False),  # start of a step, UTC seconds
    Column("system", String, nullable=False),
    Column("within", Float, nullable=False),  # seconds from a change noticed to its write settled, rounded up
    Column("count", BigInteger, nullable=False),
    PrimaryKeyConstraint("at", "system", "within"),
)

event = Table(
    "event",
    metadata,
    Column("id", WHOLE, primary_key=True, autoincrement=True),
    Column("at", Float, nullable=False),
    Column("event", String, nullable=False),
    Column("system", String, nullable=False, default=""),
    Column("kind", String, nullable=False, default=""),
    Column("code", String, nullable=False, default=""),
)

trouble = Table(
    "trouble",
    metadata,
    Column("id", WHOLE, primary_key=True, autoincrement=True),
    Column("event", String, nullable=False),
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("code", String, nullable=False),
    Column("since", Float, nullable=False),
    Column("until", Float),
    Column("count", WHOLE, nullable=False),
    Index("trouble_until", "until"),
)


def array_types(table: str, columns: list[str]) -> list[str]:
    """What PostgreSQL calls the values of these columns."""
    known = {"BigInteger": "bigint", "Float": "float8", "LargeBinary": "bytea", "String": "text"}
    return [known[type(metadata.tables[table].columns[name].type).__name__] for name in columns]
