"""Core tables of the state database, which have the same names and keys on SQLite and PostgreSQL.

Record bodies are encrypted (see `crypto.cipher`). Only references, versions, states and keyed digests are
stored in plaintext. Importing this module registers all tables in `metadata`.
"""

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
    fhir_tables,
    horizon_tables,
    journal_tables,
    mapping_tables,
    run_tables,
    user_tables,
    verification_tables,
    worklist_tables,
)
from medmost.store.schema.columns import INT64, metadata, where

__all__ = [
    "booking_tables",
    "document_tables",
    "fhir_tables",
    "horizon_tables",
    "journal_tables",
    "mapping_tables",
    "metadata",
    "run_tables",
    "user_tables",
    "verification_tables",
    "worklist_tables",
]


def _side_columns(prefix: str) -> list[Column]:  # type: ignore[type-arg]  # the type parameter differs between columns
    return [
        Column(f"{prefix}_ref", String),
        Column(f"{prefix}_version", BigInteger, nullable=False, default=-1),
        Column(f"{prefix}_presence", String, nullable=False, default="never"),
        Column(f"{prefix}_seen_at", Float),
        Column(f"{prefix}_modified", BigInteger),  # `SideState.modified_ms`
        # Encrypted: the raw document and its current, baseline, sent and late values.
        Column(f"{prefix}_body", LargeBinary),
    ]


pair = Table(
    "pair",
    metadata,
    # IDs are sequential so that consecutive writes share database pages.
    Column("id", INT64, primary_key=True, autoincrement=False),
    Column("kind", String, nullable=False),
    Column("key_index", LargeBinary),  # blind index of the natural key
    Column("key_live", INT64, nullable=False, default=0),  # 0: held, closed, or the key was released
    Column("patient_index", LargeBinary),  # blind index of the patient's policy number
    Column("bucket", INT64, nullable=False, default=0),  # stable rollout bucket, one of 10,000
    Column("state", String, nullable=False),
    Column("behind", String, nullable=False, default=""),  # out-of-date sides: G, E, GE or empty
    Column("expires_at", Float),  # slots only: when the pair may be purged
    Column("row_version", INT64, nullable=False, default=0),
    *_side_columns("g"),
    *_side_columns("e"),
    Column("decisions", LargeBinary),  # encrypted holds, rejections, decisions and unconfirmed values
    Index("pair_key", "kind", "key_index", unique=True, **where("key_live = 1")),
    # On SQLite, this index omits the live keys, which `pair_key` covers. On PostgreSQL, it contains all keys.
    Index("pair_any_key", "kind", "key_index", sqlite_where=text("key_live = 0")),
    Index("pair_patient", "patient_index"),
    Index("pair_state_id", "kind", "state", "id"),
    Index("pair_unread", "id", **where("state = 'behind' AND behind = ''")),  # a body must still be read
    Index("pair_expires", "expires_at", **where("expires_at is not null")),
    # An audit in slices divides each list by modification time.
    Index("pair_g_modified", "kind", "g_modified", **where("g_modified is not null")),
    Index("pair_e_modified", "kind", "e_modified", **where("e_modified is not null")),
    Index("pair_e_undated", "kind", "id", **where("e_modified is null and e_ref is not null")),
    Index("pair_policy", "patient_index", **where("kind || '' = 'policy'")),  # see `patients.IS_POLICY`
    Index("pair_g_undated", "kind", **where("g_modified is null and g_ref is not null")),
    # Covering indexes for SQLite. Queries for in-sync records do not have to read the table, in which a
    # single row fills a page.
    *(
        Index(
            f"pair_{side}_held",
            "kind",
            "state",
            f"{side}_ref",
            f"{side}_version",
            f"{side}_presence",
            f"{side}_modified",
            sqlite_where=text("state IN ('level', 'no_consent')"),
        ).ddl_if(dialect="sqlite")
        for side in "ge"
    ),
)

body_dictionary = Table(
    "body_dictionary",  # see store.records.compression
    metadata,
    Column("name", String, primary_key=True),  # a prefix of the dictionary's SHA-256 hash, in hexadecimal
    Column("body", LargeBinary, nullable=False),  # encrypted; built from a mapping's sample
)

alias = Table(
    "alias",
    metadata,
    Column("kind", String, nullable=False),
    Column("side", String, nullable=False),
    Column("ref", String, nullable=False),
    Column("pair", INT64),  # NULL for the tombstone of an unknown record
    Column("gone_version", BigInteger),
    Column("gone_modified", BigInteger),  # the tombstone's modification time in milliseconds, if it is known
    PrimaryKeyConstraint("kind", "side", "ref"),
    Index("alias_pair", "pair"),
)

former_key = Table(
    "former_key",
    metadata,
    Column("kind", String, nullable=False),
    Column("key_index", LargeBinary, nullable=False),
    Column("pair", INT64, nullable=False),
    PrimaryKeyConstraint("kind", "key_index"),
    Index("former_key_pair", "pair"),
)

former_patient = Table(
    "former_patient",
    metadata,
    Column("patient_index", LargeBinary, nullable=False),  # blind index of a previous policy number
    Column("pair", INT64, nullable=False),  # pair ID of the policy
    PrimaryKeyConstraint("patient_index", "pair"),
    Index("former_patient_pair", "pair"),
)

number_history = Table(
    "number_history",
    metadata,
    Column("patient_index", LargeBinary, nullable=False),  # blind index of a number in either system
    Column("pair", INT64, nullable=False),  # pair ID of the policy
    PrimaryKeyConstraint("patient_index", "pair"),
    Index("number_history_pair", "pair"),
)

number_assignment = Table(
    "number_assignment",  # see `domain.patients.attribution.Assignment`
    metadata,
    Column("id", INT64, primary_key=True),
    Column("pair", INT64, nullable=False),
    Column("side", String, nullable=False),
    Column("patient_index", LargeBinary, nullable=False),
    Column("start_ms", INT64, nullable=False),
    Column("end_ms", INT64, nullable=False),
    Column("holder_index", LargeBinary),  # blind index by which an erasure finds the person
    Column("person", LargeBinary),  # encrypted
    Index("number_assignment_patient", "patient_index"),
    Index("number_assignment_pair", "pair"),
    Index("number_assignment_holder", "holder_index"),
)

known_snils = Table(
    "known_snils",
    metadata,
    # Blind index of a current or previous SNILS on the policy, or of the SNILS of a linked holder.
    Column("snils_index", LargeBinary, nullable=False),
    Column("pair", INT64, nullable=False),
    PrimaryKeyConstraint("snils_index", "pair"),
    Index("known_snils_pair", "pair"),
)

person_policy = Table(
    "person_policy",
    metadata,
    Column("pair", INT64, nullable=False),  # pair ID of a policy
    Column("other", INT64, nullable=False),  # another policy, which was linked when the two were compared
    Column("state", String, nullable=False),  # store.records.patients.patients.Relation
    PrimaryKeyConstraint("pair", "other"),
    Index("person_policy_other", "other"),
    Index("person_policy_reused", "pair", **where("state = 'reused'")),
)

delivery = Table(
    "delivery",
    metadata,
    Column("pair", INT64, nullable=False),
    Column("side", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("rank", INT64, nullable=False),  # see domain.traffic.priorities
    Column("state", String, nullable=False),  # due, in_flight, waiting, awaiting_answer, dead
    Column("token", INT64, nullable=False, default=0),
    Column("lease_until", Float),
    Column("not_before", Float, nullable=False, default=0),
    Column("attempts", INT64, nullable=False, default=0),
    Column("first_at", Float, nullable=False),
    Column("reason", String, nullable=False, default=""),
    Column("correlation", String, nullable=False, default=""),
    Column("relayed_until", Float),  # the reference is assumed to be in the broker until then
    Column("let_through", String, nullable=False, server_default=""),  # see store.controls.held_changes
    Column("triggers", String, nullable=False, server_default=""),  # see sync.pairs.outbox.delivery_labels
    Column("clinic", String, nullable=False, server_default=""),  # for triggers and citizens' requests
    Column("replaces_copy", INT64, nullable=False, server_default="0"),
    Column("keeps_failing", INT64, nullable=False, server_default="0"),
    Column("digest", String, nullable=False, server_default=""),  # see sync.pairs.outbox.delivery_labels
    Column("changed_at", Float, nullable=False, server_default="0"),
    PrimaryKeyConstraint("pair", "side"),
    Index("delivery_first", "first_at"),  # finds the oldest delivery
    # A claim selects a few rows from a backlog of any size, so it must not scan the table.
    Index("delivery_claim", "state", "side", "kind", "rank", "pair"),
    Index("delivery_wait", "state", "not_before", **where("state IN ('waiting', 'awaiting_answer')")),
    Index("delivery_relayed", "side", "relayed_until", **where("relayed_until is not null")),
    Index("delivery_let_through", "side", "kind", "rank", "pair", **where("let_through != ''")),
    Index("delivery_replaces_copy", "kind", "pair", **where("replaces_copy = 1")),
    Index("delivery_awaits_paper", "pair", **where("reason = 'paper'")),
    Index("delivery_awaits_account", "pair", **where("reason = 'account'")),
    Index("delivery_awaits_final", "pair", **where("reason = 'final'")),
    Index("delivery_awaits_defaults", "reason", **where("reason = 'defaults'")),
    Index("delivery_awaits_rules", "reason", **where("reason = 'rules'")),
    Index("delivery_keeps_failing", "keeps_failing", **where("keeps_failing = 1")),
)

unknown_key = Table(
    "unknown_key",  # see store.records.indexes.unknown_keys
    metadata,
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("ref", String, nullable=False),
    Column("version", INT64, nullable=False),
    PrimaryKeyConstraint("system", "kind", "ref"),
)

cursor = Table(
    "cursor",
    metadata,
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("position", LargeBinary),  # JSON in a system-specific format
    Column("started_at", Float),
    Column("finished_at", Float),
    # Counters for the safety stops. They cover the current polling cycle and include changes received by any
    # route.
    Column("deletes", INT64, nullable=False, default=0),
    Column("changes", INT64, nullable=False, default=0),  # changes to previously synchronized pairs
    Column("older", INT64, nullable=False, default=0),  # versions older than the stored version
    # 1: the next cycle starts from scratch. 2: that cycle has started and has not finished yet.
    Column("again", INT64, nullable=False, server_default="0"),
    Column("listed_until", Float),  # the start of the last complete polling cycle
    PrimaryKeyConstraint("system", "kind"),
)

conflict = Table(
    "conflict",
    metadata,
    Column("id", INT64, primary_key=True, autoincrement=True),
    Column("pair", INT64, nullable=False),
    Column("kind", String, nullable=False),
    Column("field", String, nullable=False),
    # open, decided (by an ownership rule), resolved (by a user) or void
    Column("state", String, nullable=False),
    Column("body", LargeBinary),  # encrypted: both values and the baseline
    Column("g_version", BigInteger, nullable=False),
    Column("e_version", BigInteger, nullable=False),
    Column("opened_at", Float, nullable=False),
    Column("decided_at", Float),
    Column("decided_by", String),
    Column("patient_index", LargeBinary),  # the patient whose key encrypts the body
    Index("conflict_open", "pair", "field", unique=True, **where("state = 'open'")),
    Index("conflict_state", "state", "kind"),
    Index("conflict_pair", "pair"),
    Index("conflict_ended", "decided_at", **where("state != 'open'")),
    Index("conflict_patient", "patient_index"),
    # A covering index for filtering and counting lists, because the bodies are large.
    Index("conflict_field", "state", "kind", "field", "id", "pair", "opened_at"),
)

lease = Table(
    "lease",
    metadata,
    Column("name", String, primary_key=True),
    Column("holder", String, nullable=False),
    Column("until", Float, nullable=False),
    Column("token", INT64, nullable=False),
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
    Column("paused", INT64, nullable=False, default=0),
)

safety_stop = Table(
    "brake",
    metadata,
    Column("id", INT64, primary_key=True, autoincrement=True),
    Column("code", String, nullable=False),  # a key of i18n.safety_stops.REASONS
    Column("system", String, nullable=False, default=""),
    Column("kind", String, nullable=False, default=""),  # empty: all kinds
    Column("detail", String, nullable=False, default=""),  # numbers and codes
    Column("opened_at", Float, nullable=False),
    Column("released_at", Float),
    Column("released_by", String),
    # If the stop applies to all kinds: the kinds that an operator has exempted, separated by spaces.
    Column("open_kinds", String, nullable=False, server_default=""),
    Column("suspect", String, nullable=False, server_default=""),  # deletes or changes; empty: every write
    Column("clinics", String, nullable=False, server_default="[]"),  # JSON; empty: all clinics
    Column("holds_until", Float),  # after a release: it holds only the deliveries queued until then
    Index("brake_standing", "code", "system", "kind", unique=True, **where("released_at is null")),
)

clinic_count = Table(
    "clinic_count",  # what each polling cycle and verification pass counts for the safety stops, by clinic
    metadata,
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("suspect", String, nullable=False),
    Column("clinic", String, nullable=False),
    Column("number", INT64, nullable=False),
    PrimaryKeyConstraint("system", "kind", "suspect", "clinic"),
)

run = Table(
    "run",
    metadata,
    Column("id", INT64, primary_key=True, autoincrement=True),
    Column("what", String, nullable=False),  # audit, plan or migration
    Column("state", String, nullable=False),  # features.reconciliation.runs.store.State
    Column("actor", String, nullable=False, default=""),
    Column("wish", String, nullable=False, default="{}"),  # JSON of the request parameters
    Column("asked_at", Float, nullable=False),
    Column("started_at", Float),
    Column("beat_at", Float),  # heartbeat: time of the last progress
    Column("finished_at", Float),
    Column("progress", String, nullable=False, default="{}"),  # JSON of the runs feature's Progress
    # JSON with numbers and codes only, retained to show trends
    Column("summary", String, nullable=False, default="{}"),
    Column("report", LargeBinary),  # compressed JSON: references, masked keys and field names, but no values
    Column("signed_at", Float),
    Column("signed_by", String),
    Index("run_what", "what", "id"),
)

pulse = Table(
    "pulse",
    metadata,
    Column("at", INT64, nullable=False),  # start of the time bucket, in Unix time
    Column("system", String, nullable=False),
    Column("within", Float, nullable=False),  # seconds from detection to confirmed write, rounded up
    Column("count", BigInteger, nullable=False),
    PrimaryKeyConstraint("at", "system", "within"),
)

activity = Table(
    "activity",
    metadata,
    Column("at", INT64, nullable=False),  # start of the minute, in Unix time
    Column("system", String, nullable=False),
    Column("errors", INT64, nullable=False),  # failed writes and polls
    Column("backlog", INT64, nullable=False),  # the largest number of queued deliveries
    PrimaryKeyConstraint("at", "system"),
)

clinic_activity = Table(
    "clinic_activity",  # see `store.history.clinic_activity`
    metadata,
    Column("organization", String, nullable=False),
    Column("shard", INT64, nullable=False),
    Column("weekday", INT64, nullable=False),
    Column("day", INT64, nullable=False),  # the ordinal of the date in Moscow
    Column("changes", INT64, nullable=False),
    Column("last_change_at", Float, nullable=False),
    Column("last_result_at", Float, nullable=False),  # 0 if there was no result
    PrimaryKeyConstraint("organization", "shard", "weekday"),
)

monthly_count = Table(
    "monthly_count",  # see `store.history.monthly_counts`
    metadata,
    Column("month", String, nullable=False),  # YYYY-MM in Moscow
    Column("figure", String, nullable=False),
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("within", Float, nullable=False),  # for deliveries: the delay in seconds, rounded up
    Column("shard", INT64, nullable=False),
    Column("count", BigInteger, nullable=False),
    PrimaryKeyConstraint("month", "figure", "system", "kind", "within", "shard"),
)

event = Table(
    "event",
    metadata,
    Column("id", INT64, primary_key=True, autoincrement=True),
    Column("at", Float, nullable=False),
    Column("event", String, nullable=False),
    Column("system", String, nullable=False, default=""),
    Column("kind", String, nullable=False, default=""),
    Column("code", String, nullable=False, default=""),
)

trouble = Table(
    "trouble",
    metadata,
    Column("id", INT64, primary_key=True, autoincrement=True),
    Column("event", String, nullable=False),
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("code", String, nullable=False),
    Column("since", Float, nullable=False),
    Column("until", Float),
    Column("count", INT64, nullable=False),
    Index("trouble_until", "until"),
)


def array_types(table: str, columns: list[str]) -> list[str]:
    """Return the PostgreSQL type names of the columns."""
    type_names = {"BigInteger": "bigint", "Float": "float8", "LargeBinary": "bytea", "String": "text"}
    return [type_names[type(metadata.tables[table].columns[name].type).__name__] for name in columns]
