"""Tables for mapping versions, observed schemas and schema drift, and the staged rollout of kinds."""

from sqlalchemy import Column, Float, Index, LargeBinary, PrimaryKeyConstraint, String, Table

from medmost.store.schema.columns import INT64, metadata, where

mapping_version = Table(
    "mapping_version",
    metadata,
    Column("kind", String, nullable=False),
    Column("hash", String, nullable=False),  # mapping.version.kind_hash
    Column("rule", LargeBinary, nullable=False),  # the mapping rules as JSON; contains no record data
    Column("state", String, nullable=False),  # approved, waiting (for approval) or former
    Column("seen_at", Float, nullable=False),
    Column("decided_by", String, nullable=False, default=""),
    PrimaryKeyConstraint("kind", "hash"),
)

shape = Table(
    "shape",
    metadata,
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("body", LargeBinary, nullable=False),  # JSON of mapping.drift.profile.Shape, without values
    PrimaryKeyConstraint("system", "kind"),
)

drift = Table(
    "drift",
    metadata,
    Column("id", INT64, primary_key=True, autoincrement=True),
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("field", String, nullable=False),  # empty if no rule refers to the path
    Column("at", String, nullable=False),
    Column("what", String, nullable=False),  # type of drift
    Column("risk", String, nullable=False),  # safe, risky or breaking
    Column("moved_to", String, nullable=False),
    Column("formats", String, nullable=False),
    Column("place", String, nullable=False),
    Column("found_at", Float, nullable=False),
    Column("ended_at", Float),
    Column("ended_by", String),
    Column("hides_labels", INT64, nullable=False, server_default="0"),
)

unknown_code = Table(
    "unknown_code",
    metadata,
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("field", String, nullable=False),
    Column("code", String, nullable=False),  # value of a coded field, so not personal data
    Column("count", INT64, nullable=False),
    Column("first_at", Float, nullable=False),
    Column("last_at", Float, nullable=False),
    PrimaryKeyConstraint("system", "kind", "field", "code"),
)


trial = Table(
    "trial",  # start time and promotion criteria of a kind in double entry or shadow mode
    metadata,
    Column("kind", String, primary_key=True),
    Column("round", INT64, nullable=False),  # incremented whenever counting restarts
    Column("began_at", Float, nullable=False),
    Column("began_by", String, nullable=False),
    Column("mapping", String, nullable=False),  # mapping.version.kind_hash
    Column("profile", String, nullable=False),  # JSON of the thresholds at the start of the round
    Column("digest", String, nullable=False),  # digest of the profile, as recorded in the journal
    Column("stage_at", Float, nullable=False),  # start of the current stage
    Column("reached", INT64, nullable=False, default=0),  # largest rollout percentage enabled so far
    Column("never", INT64, nullable=False, default=0),  # never-events since began_at
    Column("outages_g", INT64, nullable=False, default=0),
    Column("outages_e", INT64, nullable=False, default=0),
    Column("sampled_at", Float),  # shadow mode: time of the last sample
)

proposal = Table(
    "proposal",  # a stage change that awaits approval by a second user
    metadata,
    Column("kind", String, primary_key=True),
    Column("stage", String, nullable=False),
    Column("proposed_by", String, nullable=False),
    Column("proposed_at", Float, nullable=False),
)

comparison = Table(
    "comparison",  # a record entered in one system, compared with its counterpart in the other
    metadata,
    Column("id", INT64, primary_key=True, autoincrement=True),
    Column("kind", String, nullable=False),
    Column("round", INT64, nullable=False),
    Column("pair", INT64, nullable=False),
    Column("source", String, nullable=False),  # the system in which it was entered first
    Column("operation", String, nullable=False),  # create, update or delete
    Column("verdict", String, nullable=False),  # see store.controls.comparisons.EntryComparison
    Column("fields", String, nullable=False),  # space-separated field names
    Column("differing", String, nullable=False, default=""),
    Column("organization", String, nullable=False, default=""),  # OID
    Column("patient_index", LargeBinary),
    Column("opened_at", Float, nullable=False),
    Column("lag", Float),  # seconds between the entry and its ingestion
    Column("due_at", Float, nullable=False),  # deadline for the second entry
    Column("answered", INT64, nullable=False, default=0),
    Column("closed_at", Float),
    Column("judged_at", Float),
    Column("judged_by", String, nullable=False, default=""),
    Column("mended_at", Float),  # when the difference was resolved
    Column("body", LargeBinary),  # encrypted: both values of each differing field, and the reason
    Index("comparison_pair", "pair"),
    Index("comparison_patient", "patient_index"),
    Index("comparison_judged", "judged_at", **where("body IS NOT NULL")),
    Index("comparison_verdict", "verdict", "kind", "id"),
    Index("comparison_round", "kind", "round", "closed_at"),
    Index("comparison_organization", "organization"),
)

entry_count = Table(
    "entry_count",  # comparison counters, per organization for records and overall for fields
    metadata,
    Column("kind", String, nullable=False),
    Column("round", INT64, nullable=False),
    Column("day", String, nullable=False),  # date in Moscow time, such as 2026-11-23
    Column("operation", String, nullable=False),  # "create g->e"
    Column("organization", String, nullable=False),
    Column("field", String, nullable=False),  # empty in the counters for entire records
    Column("compared", INT64, nullable=False, default=0),
    Column("undecided", INT64, nullable=False, default=0),
    Column("medmost", INT64, nullable=False, default=0),
    Column("gosuslugi", INT64, nullable=False, default=0),
    Column("emias", INT64, nullable=False, default=0),
    Column("both_fine", INT64, nullable=False, default=0),
    PrimaryKeyConstraint("kind", "round", "day", "operation", "organization", "field"),
)
