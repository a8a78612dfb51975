"""The organizations to which any patient's record has referred (see `sync.pairs.organizations.directory`)."""

from medmost.store import settings
from medmost.store.transaction import Transaction

PREFIX = "referenced."
_RELEASES_WITH_UNKNOWN_REFERENCES = ("0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0")
"""They did not store the references, and an upgrade step would have to read every pair for them."""


def is_stored(tx: Transaction, oid: str) -> bool:
    return settings.setting(tx, PREFIX + oid) is not None


def add(tx: Transaction, oid: str) -> None:
    tx.execute("INSERT INTO setting (name, value) VALUES (?, '1') ON CONFLICT DO NOTHING", (PREFIX + oid,))


def may_be_referenced(tx: Transaction, oid: str) -> bool:
    """Return True for every organization if the database is so old that references may be missing."""
    return is_stored(tx, oid) or settings.setting(tx, "upgraded_from") in _RELEASES_WITH_UNKNOWN_REFERENCES
