"""Tables of the mappings at work, the shapes that the systems show, and the trials of kinds."""

from __future__ import annotations

from sqlalchemy import Column, Float, Index, LargeBinary, PrimaryKeyConstraint, String, Table

from medmost.store.schema.columns import WHOLE, metadata

mapping_version = Table(
    "mapping_version",
    metadata,
    Column("kind", String, nullable=False),
    Column("hash", String, nullable=False),  # mapping.version.kind_hash
    Column("rule", LargeBinary, nullable=False),  # what it means, as JSON: rules only, nothing of a record
    Column("state", String, nullable=False),  # approved, waiting (for a person), former
    Column("seen_at", Float, nullable=False),
    Column("decided_by", String, nullable=False, default=""),
    PrimaryKeyConstraint("kind", "hash"),
)

shape = Table(
    "shape",
    metadata,
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("body", LargeBinary, nullable=False),  # mapping.shape.Shape as JSON; no value of a record
    PrimaryKeyConstraint("system", "kind"),
)

drift = Table(
    "drift",
    metadata,
    Column("id", WHOLE, primary_key=True, autoincrement=True),
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("field", String, nullable=False),  # empty: a place that no rule names
    Column("at", String, nullable=False),
    Column("what", String, nullable=False),  # mapping.drift.What
    Column("risk", String, nullable=False),  # safe, risky, breaking
    Column("moved_to", String, nullable=False),
    Column("formats", String, nullable=False),
    Column("place", String, nullable=False),
    Column("found_at", Float, nullable=False),
    Column("ended_at", Float),
    Column("ended_by", String),
)

unknown_code = Table(
    "unknown_code",
    metadata,
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("field", String, nullable=False),
    Column("code", String, nullable=False),  # of a dictionary-ruled field: no personal value
    Column("count", WHOLE, nullable=False),
    Column("first_at", Float, nullable=False),
    Column("last_at", Float, nullable=False),
    PrimaryKeyConstraint("system", "kind", "field", "code"),
)


trial = Table(
    "trial",  # a kind in double entry or shadow: what its gate counts since when, by which thresholds
    metadata,
    Column("kind", String, primary_key=True),
    Column("round", WHOLE, nullable=False),  # grows each time the counting begins anew
    Column("began_at", Float, nullable=False),
    Column("began_by", String, nullable=False),
    Column("mapping", String, nullable=False),  # mapping.version.kind_hash
    Column("profile", String, nullable=False),  # the thresholds as they were written down, JSON
    Column("digest", String, nullable=False),  # of those, as it stands in the journal
    Column("stage_at", Float, nullable=False),  # since when the present stage lasts
    Column("reached", WHOLE, nullable=False, default=0),  # the largest share that people have opened
    Column("never", WHOLE, nullable=False, default=0),  # never-events since began_at
    Column("outages_g", WHOLE, nullable=False, default=0),
    Column("outages_e", WHOLE, nullable=False, default=0),
    Column("sampled_at", Float),  # shadow: when the last sample was drawn
)

proposal = Table(
    "proposal",  # a stage that one person wants and another has to open
    metadata,
    Column("kind", String, primary_key=True),
    Column("stage", String, nullable=False),
    Column("proposed_by", String, nullable=False),
    Column("proposed_at", Float, nullable=False),
)

comparison = Table(
    "comparison",  # a record entered at one side, and what became of it at the other
    metadata,
    Column("id", WHOLE, primary_key=True, autoincrement=True),
    Column("kind", String, nullable=False),
    Column("round", WHOLE, nullable=False),
    Column("pair", WHOLE, nullable=False),
    Column("source", String, nullable=False),  # the side where it was entered first
    Column("operation", String, nullable=False),  # create, update, delete
    Column("verdict", String, nullable=False),  # store.comparisons: waiting, equal, undecided, …
    Column("fields", String, nullable=False),  # names, in a row
    Column("differing", String, nullable=False, default=""),
    Column("organization", String, nullable=False, default=""),  # OID
    Column("patient_index", LargeBinary),
    Column("opened_at", Float, nullable=False),
    Column("lag", Float),  # seconds from the entry to our reading it
    Column("due_at", Float, nullable=False),  # end of the time for the second entry
    Column("answered", WHOLE, nullable=False, default=0),
    Column("closed_at", Float),
    Column("judged_at", Float),
    Column("judged_by", String, nullable=False, default=""),
    Column("mended_at", Float),  # when the two records came to agree after all
    Column("body", LargeBinary),  # both values of what differs, and the reason given: encrypted
    Index("comparison_pair", "pair"),
    Index("comparison_verdict", "verdict", "kind", "id"),
    Index("comparison_round", "kind", "round", "closed_at"),
    Index("comparison_organization", "organization"),
)

entry_count = Table(
    "entry_count",  # comparisons in numbers: rows of records by organization, rows of fields without
    metadata,
    Column("kind", String, nullable=False),
    Column("round", WHOLE, nullable=False),
    Column("day", String, nullable=False),  # of Moscow, 2026-11-23
    Column("operation", String, nullable=False),  # "create g->e"
    Column("organization", String, nullable=False),
    Column("field", String, nullable=False),  # empty: the record as a whole
    Column("compared", WHOLE, nullable=False, default=0),
    Column("undecided", WHOLE, nullable=False, default=0),
    Column("medmost", WHOLE, nullable=False, default=0),
    Column("gosuslugi", WHOLE, nullable=False, default=0),
    Column("emias", WHOLE, nullable=False, default=0),
    Column("both_fine", WHOLE, nullable=False, default=0),
    PrimaryKeyConstraint("kind", "round", "day", "operation", "organization", "field"),
)
