"""Tables of the books, whose sums balance, of the journal, a chain per writer, and of the keys."""

from __future__ import annotations

from sqlalchemy import BigInteger, Column, Float, Index, LargeBinary, PrimaryKeyConstraint, String, Table

from medmost.store.schema.columns import WHOLE, metadata

books = Table(
    "books",
    metadata,
    Column("system", String, nullable=False),
    Column("kind", String, nullable=False),
    Column("account", String, nullable=False),
    Column("shard", WHOLE, nullable=False, default=0),
    Column("count", BigInteger, nullable=False),
    PrimaryKeyConstraint("system", "kind", "account", "shard"),
)

journal = Table(
    "journal",
    metadata,
    Column("writer", String, nullable=False),
    Column("seq", WHOLE, nullable=False),
    Column("at", Float, nullable=False),
    Column("entry", String, nullable=False),  # canonical JSON (RFC 8785): pair ids, acts, actors; no values
    Column("hash", LargeBinary, nullable=False),  # SHA-256 over the previous hash and the entry
    PrimaryKeyConstraint("writer", "seq"),
    Index("journal_at", "at"),
)

journal_pair = Table(
    "journal_pair",
    metadata,
    Column("pair", WHOLE, nullable=False),
    Column("writer", String, nullable=False),
    Column("seq", WHOLE, nullable=False),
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
    Column("statement", String, nullable=False),  # store.checkpoints.Statement as canonical JSON
    Column("key", String, nullable=False),  # public name of the key that signed it
    Column("signature", LargeBinary, nullable=False),
    Column("stamp", LargeBinary, nullable=False),  # RFC 3161 token, or empty
)

key_ring = Table(
    "key_ring",
    metadata,
    Column("outside", String, primary_key=True),  # public name of the outside key that opens the body
    Column("place", WHOLE, nullable=False),  # the last one is to stay
    Column("kid", LargeBinary, nullable=False),  # public name of the data keys
    Column("body", LargeBinary, nullable=False),  # store.data_keys.DataKeys: sealed
    Column("made_at", Float, nullable=False),
)

erasure = Table(
    "erasure",
    metadata,
    Column("id", String, primary_key=True),  # as the act names it
    Column("at", Float, nullable=False),
    Column("erased_by", String, nullable=False),
    # to the keys that were destroyed (store.people_keys): nothing else is left
    Column("ways", String, nullable=False),
)

erased_mark = Table(
    "erased_mark",
    metadata,
    # store.cipher.Cipher.erased_mark of a policy number, or of a SNILS with the birth date
    Column("mark", String, primary_key=True),
)
