"""Tables for the slices of audits and migrations (see `features.reconciliation.runs.slices`)."""

from sqlalchemy import BigInteger, Column, Float, Index, PrimaryKeyConstraint, String, Table

from medmost.store.schema.columns import INT64, metadata

run_slice = Table(
    "run_slice",  # the rows of a run are deleted when it completes
    metadata,
    Column("id", INT64, primary_key=True, autoincrement=True),
    Column("run", INT64, nullable=False),
    Column("task", String, nullable=False),  # features.reconciliation.runs.slices.store.Task
    Column("kind", String, nullable=False),
    Column("side", String, nullable=False),
    Column("since_ms", BigInteger, nullable=False),  # modification times on the system's clock
    Column("until_ms", BigInteger),  # exclusive; NULL is the end of the list
    Column("state", String, nullable=False),  # due, running, done or failed
    Column("token", INT64, nullable=False),  # fencing token
    Column("lease_until", Float, nullable=False),
    Column("position", String),  # JSON of the list cursor after the last committed page
    Column("result", String, nullable=False),  # JSON with counts, references and masked keys
    Column("finished_at", Float),
    Index("run_slice_state", "state", "run"),
)

audit_finding = Table(
    "audit_finding",  # see `store.records.audit_findings.StoredFinding`
    metadata,
    Column("id", String, primary_key=True),
    Column("kind", String, nullable=False),
    Column("what", String, nullable=False),
    Column("pair", INT64),
    Column("side", String, nullable=False),
    Column("ref", String, nullable=False),
    Column("body", String, nullable=False),
    Column("plan", String, nullable=False),
    Column("exposed", INT64, nullable=False),
    Column("basis", String, nullable=False),
    Column("found_at", Float, nullable=False),
    Column("due_at", Float),
    Column("opened_at", Float),
    Index("audit_finding_pair", "pair"),
    Index("audit_finding_kind", "kind", "pair"),
)

audit_coverage = Table(
    "audit_coverage",  # when each range of modification times was last audited
    metadata,
    Column("kind", String, nullable=False),
    Column("side", String, nullable=False),
    Column("since_ms", BigInteger, nullable=False),
    Column("until_ms", BigInteger, nullable=False),
    Column("verified_at", Float, nullable=False),
    PrimaryKeyConstraint("kind", "side", "since_ms"),
)
