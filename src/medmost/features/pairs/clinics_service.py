"""List the clinics with records that need review."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from medmost.app import App
from medmost.features.pairs.schemas import Clinic, ListClinics
from medmost.store.records import clinics, pairs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.replan import identifying_fields

KIND: Final = "organization"
MAX_CLINICS: Final = 2000


async def list_clinics(app: App, request: ListClinics) -> list[Clinic]:
    """Return the clinics that lists can be filtered by, sorted by name.

    If the name of a clinic is unknown, its OID is used instead.
    """

    def read(tx: Transaction) -> list[Clinic]:
        oids = [request.oid] if request.oid else clinics.organizations(tx, MAX_CLINICS, only_listed=True)
        names = clinic_names(tx, app, oids)
        return sorted((Clinic(oid, names.get(oid, oid)) for oid in oids), key=lambda clinic: clinic.name)

    return await app.database.read(read)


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
