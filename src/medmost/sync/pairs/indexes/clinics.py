"""Index of records by clinic, used to filter lists and to find a clinic's own evidence about a field.

The index covers records whose values are stored, records that need manual review, records with a document to
sign, and the policies of linked patients.
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from medmost.domain.record import BOTH
from medmost.domain.results.document_facts import sole_employer
from medmost.domain.rollout.double_entry import organization
from medmost.domain.states import PairState
from medmost.mapping.later_fields import DOCUMENT_FIELDS
from medmost.store import settings
from medmost.store.records.indexes import clinics as record_clinics
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction

if TYPE_CHECKING:
    from medmost.sync.pairs.context import Context

POSITION_SETTING: Final = "clinics.indexed"
"""Name of the setting with the last ID up to which the records from before an upgrade are indexed."""
DONE: Final = "done"
STATES_WITH_VALUES: Final = (PairState.IN_SYNC, PairState.BEHIND, PairState.WITHHELD)
"""A record is behind while it is suspected to be missing, for example after a loss of permissions."""
REVIEW_STATES: Final = (
    PairState.AMBIGUOUS,
    PairState.QUARANTINED,
    PairState.REFUSED,
    PairState.INVALID,
    PairState.CONFLICT,
    PairState.FOREIGN,
    PairState.WITHHELD,
)


def index_clinics(tx: Transaction, rows: Iterable[PairRow]) -> None:
    """Store the clinic of each pair that specifies a clinic."""
    clinics = [(row.pair.id, clinic) for row in rows if (clinic := clinic_of(row))]
    if clinics:
        record_clinics.save(tx, clinics)


def clinic_of(row: PairRow) -> str:
    """Return the OID of the record's clinic, or an empty string if neither side specifies it."""
    side_fields = (row.pair.side(side).current or row.pair.side(side).baseline for side in reversed(BOTH))
    stated = next((clinic for fields in side_fields if (clinic := organization(fields))), "")
    # A record that names only its doctor is sent in the name of the doctor's employer.
    return stated or (sole_employer(row.pair.emias.doc) if row.pair.kind in DOCUMENT_FIELDS else "")


def known_clinic(tx: Transaction, row: PairRow) -> str:
    """Return the OID of the record's clinic, also if its values are no longer stored."""
    return clinic_of(row) or record_clinics.of_pairs(tx, [row.pair.id]).get(row.pair.id, "")


def index_listed(tx: Transaction, context: Context, rows: Iterable[PairRow]) -> None:
    """Store the clinics of listed pairs, including records that have never been valid."""
    clinics = [(row.pair.id, clinic) for row in rows if (clinic := clinic_of_listed(context, row))]
    if clinics:
        record_clinics.save(tx, clinics)


def clinic_of_listed(context: Context, row: PairRow) -> str:
    """Return the OID of the record's clinic, also if the record has never been valid."""
    return clinic_of(row) or _clinic_of_invalid(context, row)


def _clinic_of_invalid(context: Context, row: PairRow) -> str:
    for side in reversed(BOTH):
        state = row.pair.side(side)
        doc = state.doc if state.problems else None
        if doc and (clinic := organization(context.mappings[row.pair.kind].read(side, doc).fields)):
            return clinic
    return ""


def is_index_complete(tx: Transaction) -> bool:
    return settings.setting(tx, POSITION_SETTING) == DONE
