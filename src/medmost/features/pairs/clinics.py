"""List the clinics with records that need review."""

from __future__ import annotations

from typing import Final

from medmost.app import App
from medmost.features.pairs.schemas import Clinic, ListClinics
from medmost.store.records import clinics, pairs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.replan import identifying_fields

KIND: Final = "organization"
MAX_CLINICS: Final = 300


async def list_clinics(app: App, _: ListClinics) -> list[Clinic]:
    """Return the clinics that lists can be filtered by, sorted by name.

    If the name of a clinic is unknown, its OID is used instead.
    """

    def read(tx: Transaction) -> list[Clinic]:
        oids = clinics.organizations(tx, MAX_CLINICS)
        indexes = {app.context.cipher.blind(f"key {KIND}", oid): oid for oid in oids}
        ids = pairs.ids_by_keys(tx, KIND, indexes)
        rows = pairs.by_ids(tx, app.context.cipher, [id_ for key_ids in ids.values() for id_ in key_ids])
        names = {}
        for row in rows.values():
            fields = identifying_fields(row.pair) or {}
            names[str(fields.get("oid"))] = str(fields.get("short_name") or fields.get("full_name") or "")
        return sorted((Clinic(oid, names.get(oid) or oid) for oid in oids), key=lambda clinic: clinic.name)

    return await app.database.read(read)
