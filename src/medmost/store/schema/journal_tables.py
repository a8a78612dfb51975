"""Tables for the counters, the journal and its checkpoints, the encryption keys, and erasures.

The counters (`books`) must balance. The journal contains one hash chain per writer.
"""

from sqlalchemy import BigInteger, Column, Float, Index, LargeBinary, PrimaryKeyConstraint, String, Table

from medmost.store.schema.columns import INT64, metadata, where

books = Table(
    "books",
    metadata,
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("account", String, nullable=False),
    Column("shard", INT64, nullable=False, default=0),
    Column("count", BigInteger, nullable=False),
    PrimaryKeyConstraint("system", "kind", "account", "shard"),
)

journal = Table(
    "journal",
    metadata,
    Column("writer", String, nullable=False),
    Column("seq", INT64, nullable=False),
    Column("at", Float, nullable=False),
    # Canonical JSON (RFC 8785) with pair IDs, actions and actors, but no field values.
    Column("entry", String, nullable=False),
    Column("hash", LargeBinary, nullable=False),  # SHA-256 of the previous hash and the entry
    # Copies of two members of the entry, for filters. `act` is empty if an earlier release wrote the entry.
    Column("act", String, nullable=False, server_default=""),
    Column("actor", String),
    PrimaryKeyConstraint("writer", "seq"),
    Index("journal_at", "at"),
    Index("journal_act", "act", "at"),
    Index("journal_actor", "actor", "at", **where("actor IS NOT NULL")),
    Index("journal_actor_at", "at", **where("actor IS NOT NULL")),
    Index(
        "journal_incident", "at", **where("""entry LIKE '%"incident"%' OR entry LIKE '%"report.not_mine"%'""")
    ),
)

journal_way = Table(
    "journal_way",
    metadata,
    Column("way", String, nullable=False),  # see `journal.search_keys`
    Column("writer", String, nullable=False),
    Column("seq", INT64, nullable=False),
    PrimaryKeyConstraint("way", "writer", "seq"),
)

journal_pair = Table(
    "journal_pair",
    metadata,
    Column("pair", INT64, nullable=False),
    Column("writer", String, nullable=False),
    Column("seq", INT64, nullable=False),
    PrimaryKeyConstraint("pair", "writer", "seq"),
)

checkpoint = Table(
    "checkpoint",
    metadata,
    Column("at", Float, primary_key=True),
    Column("heads", String, nullable=False),
    Column("signature", LargeBinary, nullable=False),
)

signed_checkpoint = Table(
    "signed_checkpoint",
    metadata,
    Column("at", Float, primary_key=True),
    Column("statement", String, nullable=False),  # canonical JSON of the journal's checkpoints.Statement
    Column("key", String, nullable=False),  # ID of the signing key
    Column("signature", LargeBinary, nullable=False),
    Column("stamp", LargeBinary, nullable=False),  # RFC 3161 timestamp token, or empty
)

key_ring = Table(
    "key_ring",
    metadata,
    Column("outside", String, primary_key=True),  # name of the master key that decrypts the body
    Column("place", INT64, nullable=False),  # position; the last master key remains after a rotation
    Column("kid", LargeBinary, nullable=False),  # ID of the data keys
    Column("body", LargeBinary, nullable=False),  # encrypted crypto.data_keys.DataKeys
    Column("made_at", Float, nullable=False),
)

erasure = Table(
    "erasure",
    metadata,
    Column("id", String, primary_key=True),  # the ID on the erasure certificate
    Column("at", Float, nullable=False),
    Column("erased_by", String, nullable=False),
    # Paths of the destroyed keys (see crypto.patient_keys). No other patient data is stored.
    Column("ways", String, nullable=False),
)

erased_mark = Table(
    "erased_mark",
    metadata,
    # crypto.cipher.Cipher.erasure_marker of a policy number, or of a SNILS and birth date
    Column("mark", String, primary_key=True),
    Column("erasure", String),  # the latest erasure of this policy number, if it is known
)

consent_mark = Table(
    "consent_mark",  # see store.records.consents.ended_consents
    metadata,
    Column("mark", String, primary_key=True),
    Column("at", Float, nullable=False),
)

erased_record = Table(
    "erased_record",  # see store.records.patients.erased_records
    metadata,
    Column("owner", LargeBinary, nullable=False),
    Column("body", LargeBinary, nullable=False),  # the encrypted kind, side and ID of a record
    PrimaryKeyConstraint("owner", "body"),
)

pending_read = Table(
    "pending_read",  # see store.records.reads.pending_reads
    metadata,
    Column("side", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("ref", String, nullable=False),
    PrimaryKeyConstraint("side", "kind", "ref"),
)
