"""Check that the organization's certificate belongs to the legal entity of each clinic."""

from functools import partial
from typing import Final

from asn1crypto import x509

from medmost.app import App
from medmost.domain.errors import MedmostError
from medmost.domain.organizations.branches import parent_oid
from medmost.features.federal.documents.drafts import load_organization
from medmost.features.setup.checks.findings import general_finding
from medmost.features.setup.checks.schemas import CheckFinding
from medmost.store.records.indexes import clinics
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.systems.signing.signer import signer_from_settings
from medmost.translation import gettext as _

_OGRN_ATTRIBUTES: Final = ("1.2.643.100.1", "1.2.643.100.5")
"""The OIDs of the ОГРН of a legal entity and of an individual entrepreneur in a certificate's subject."""
_MAX_CLINICS: Final = 100_000


async def check_legal_entities(app: App) -> list[CheckFinding]:
    """Name the clinics whose ОГРН is not the certificate's. It is not confirmed that РЭМД rejects them."""
    if not app.context.document_kinds:
        return []
    try:
        certificate = signer_from_settings(app.config.systems.gosuslugi).certificate()
    except MedmostError:  # the check of the signer reports this
        return []
    if not (ogrn := _ogrn_in(certificate)):
        return []
    others = await app.database.read_long(partial(_other_entities, context=app.context, ogrn=ogrn))
    if not others:
        return []
    message = _("the organization's certificate has OGRN {ogrn}, but these clinics have another: {clinics}")
    advice = _("run one installation for each legal entity, because REMD may reject these clinics' documents")
    return [
        general_finding(
            "MM-CHECK-OGRN", message.format(ogrn=ogrn, clinics="; ".join(others)), "warning", advice
        )
    ]


def _ogrn_in(certificate: bytes) -> str:
    subject = x509.Certificate.load(certificate).subject.native
    return next((str(subject[oid]) for oid in _OGRN_ATTRIBUTES if oid in subject), "")


def _other_entities(tx: Transaction, context: Context, ogrn: str) -> list[str]:
    """Describe the clinics that have records, and whose documents would state another ОГРН."""
    others = {}
    for oid in clinics.organizations(tx, _MAX_CLINICS):
        fields = load_organization(tx, context, parent_oid(oid)) or load_organization(tx, context, oid) or {}
        if fields.get("ogrn") not in (None, ogrn):
            others[fields["oid"]] = (
                f"{fields.get('full_name') or ''} ({fields['oid']}, {fields['ogrn']})".lstrip()
            )
    return list(others.values())
