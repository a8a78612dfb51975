"""The stored positions of the upgrade steps, which `status` counts without importing the steps."""

from collections.abc import Iterable

from medmost.store.transaction import Transaction


def announce(tx: Transaction, settings: Iterable[str]) -> None:
    """Store the first position of each step that has none."""
    query = "INSERT INTO setting (name, value) VALUES (?, '0') ON CONFLICT DO NOTHING"
    tx.executemany(query, [(name,) for name in settings])


def count_unfinished(tx: Transaction) -> int:
    query = """SELECT COUNT(*) FROM setting WHERE value != 'done'
        AND (name LIKE 'upgrade.%' OR name IN ('values.cleaned', 'clinics.indexed'))"""
    return int(tx.execute(query).fetchone()[0])
