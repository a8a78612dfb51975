"""Look up the names of clinics in the directory of organizations."""

from collections.abc import Iterable
from typing import Final

from medmost.app import App
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.replan import identifying_fields

KIND: Final = "organization"
MAX_CLINICS: Final = 2000


def clinic_names(tx: Transaction, app: App, oids: Iterable[str]) -> dict[str, str]:
    """Return the known names of these organizations, preferring the short ones."""
    return {oid: names[0] for oid, names in all_clinic_names(tx, app, oids).items()}


def all_clinic_names(tx: Transaction, app: App, oids: Iterable[str]) -> dict[str, list[str]]:
    """Return the short and the full name of each of these organizations that has at least one."""
    ids = pairs.ids_by_keys(tx, KIND, {app.context.cipher.blind(f"key {KIND}", oid) for oid in oids})
    rows = pairs.by_ids(tx, app.context.cipher, [id_ for key_ids in ids.values() for id_ in key_ids])
    return {
        str(fields.get("oid")): names
        for row in rows.values()
        if (fields := identifying_fields(row.pair))
        and (names := [str(name) for key in ("short_name", "full_name") if (name := fields.get(key))])
    }
