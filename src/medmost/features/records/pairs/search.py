"""Find records by a policy number, a SNILS, or an identifier from a list or a remote system."""

import re
from itertools import chain
from typing import Final

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH
from medmost.domain.states import PairState
from medmost.domain.values import parse
from medmost.domain.values.pair_ids import parse_pair_id
from medmost.features.common.service import masked_key
from medmost.features.records.pairs.schemas import MANUAL_REVIEW_STATES
from medmost.store.channels import documents
from medmost.store.records import pairs, refs
from medmost.store.records.consents import links
from medmost.store.records.consents.links import patient_index
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.pairs.registered_documents import registry_numbers
from medmost.sync.pairs.working_set import WorkingSet
from medmost.translation import gettext as _

_MASKED_KEY_STATES: Final = (*MANUAL_REVIEW_STATES, PairState.CONFLICT, PairState.FOREIGN, PairState.BEHIND)
"""The states in which lists identify records by a masked key."""
_MAX_COMPARED: Final = 5000
_DELIVERY_SUFFIX: Final = re.compile(r":(?:gosuslugi|emias)$")
"""A delivery ID is a pair ID with this suffix."""


def find_pair_ids(tx: Transaction, app: App, name: str) -> list[int]:
    """Return the IDs of the pairs that `name` identifies.

    A current or previous policy number, a SNILS or a linked account matches all records of the patient. A
    pair ID, an ID in either system, a document number or a masked key matches individual records.

    Raises:
        Fatal: MM-CLI-SEARCH if `name` is none of these.
    """
    name = name.strip()
    snils = parse.snils(name)
    policy = parse.policy_number(name)
    # One patient's document number or account can equal the ID of another patient's record.
    ids = _find_by_identifier(tx, app, name) + _find_by_document_number(tx, app, name)
    cipher = app.context.cipher
    numbers = [link.policy_number for link in links.all_for_account(tx, cipher, name)]
    names_patient = bool(numbers or snils or policy)
    if not (ids or names_patient):
        ids = _find_by_remd_number(tx, app, name)
    if not (ids or names_patient):
        raise Fatal(
            "MM-CLI-SEARCH",
            _(
                "there is no such record, and names cannot be searched; search by policy number (16 digits, "
                "or 9 for a temporary certificate), SNILS (11 digits, including 2 check digits) or record ID "
                "in either system"
            ),
        )
    indexes = {patient_index(cipher, number) for number in (*numbers, policy) if number}
    indexes |= patients_with_snils(tx, app, snils) if snils else set()
    for index in sorted({alias for patient in indexes for alias in patients.group(tx, patient)}):
        ids += pairs.ids_of_patient(tx, index, list(app.context.mappings))
    return list(dict.fromkeys(ids))


def _find_by_document_number(tx: Transaction, app: App, number: str) -> list[int]:
    """Return the personal records whose whole natural key, or whose document's UID, is `number`."""
    spellings = sorted({number, number.lower(), number.upper()})  # the indexes cannot ignore case
    ids = [
        document.pair for text in spellings if (document := documents.by_uid(tx, app.context.cipher, text))
    ]
    for name, mapping in app.context.mappings.items():
        if mapping.kind.personal and len(mapping.kind.key) == 1:
            indexes = [app.context.cipher.blind(f"key {name}", text) for text in spellings]
            ids += sorted(chain.from_iterable(pairs.ids_by_keys(tx, name, indexes).values()))
    return ids


def _find_by_remd_number(tx: Transaction, app: App, number: str) -> list[int]:
    """Search only the records that need attention, because the number is encrypted and has no index."""
    context = app.context
    kinds = context.document_kinds
    if not (kinds and number[:1].isdigit()):
        return []
    ids = pairs.ids_in_states(tx, kinds, MANUAL_REVIEW_STATES, _MAX_COMPARED)
    return [
        id_
        for id_, row in pairs.by_ids(tx, context.cipher, ids).items()
        if number in registry_numbers(WorkingSet(tx, context), row)
    ]


def patients_with_snils(tx: Transaction, app: App, snils: str) -> set[bytes]:
    """Return the indexes of the patients whose records currently contain this SNILS."""
    candidates = pairs.by_ids(
        tx, app.context.cipher, patients.with_snils(tx, app.context.cipher, snils)
    ).values()
    return {
        row.patient_index
        for row in candidates
        if row.patient_index
        and any((row.pair.side(side).current or {}).get("snils") == snils for side in BOTH)
    }


def _find_by_identifier(tx: Transaction, app: App, name: str) -> list[int]:
    """Return the pairs whose pair ID, remote ID or masked key is `name`."""
    pair = parse_pair_id(_DELIVERY_SUFFIX.sub("", name))
    matches = set() if pair is None else set(pairs.by_ids(tx, app.context.cipher, [pair]))
    for kind in app.context.mappings:
        for side in BOTH:
            matches |= set(refs.pair_ids(tx, kind, side, [name]).values())
    if "*" in name:
        ids = pairs.ids_in_states(tx, list(app.context.mappings), _MASKED_KEY_STATES, _MAX_COMPARED)
        rows = pairs.by_ids(tx, app.context.cipher, ids)
        matches |= {id_ for id_, row in rows.items() if masked_key(app, row) == name}
    return sorted(matches)
