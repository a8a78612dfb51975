"""List the clinics with records that need review."""

from medmost.app import App
from medmost.features.common.clinic_names import MAX_CLINICS, clinic_names
from medmost.features.records.pairs.schemas import Clinic, ListClinics
from medmost.store.records.indexes import clinics
from medmost.store.transaction import Transaction


async def list_clinics(app: App, request: ListClinics) -> list[Clinic]:
    """Return the clinics that lists can be filtered by, sorted by name.

    If the name of a clinic is unknown, its OID is used instead.
    """

    def read(tx: Transaction) -> list[Clinic]:
        oids = [request.oid] if request.oid else clinics.organizations(tx, MAX_CLINICS, only_listed=True)
        names = clinic_names(tx, app, oids)
        return sorted((Clinic(oid, names.get(oid, oid)) for oid in oids), key=lambda clinic: clinic.name)

    return await app.database.read(read)
