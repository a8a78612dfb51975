"""Finds records by whatever a person has at hand: a number on paper, or what a list or a system shows."""

from __future__ import annotations

import re
from typing import Final

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH
from medmost.domain.states import PairState
from medmost.domain.values import parse
from medmost.features.common.service import masked_key
from medmost.features.pairs.schemas import FOR_A_PERSON
from medmost.store.records import pairs, patients, refs
from medmost.store.records.links import patient_index
from medmost.store.transaction import Transaction

_LISTED: Final = (*FOR_A_PERSON, PairState.CONFLICT, PairState.FOREIGN, PairState.BEHIND)
"""States whose records lists name by a masked key."""
_MOST_COMPARED: Final = 5000
_PAIR: Final = re.compile(r"(?:№ *)?([0-9]{1,18})(?::(?:gosuslugi|emias))?")
"""A number of a record as lists show it, and that of a delivery."""


def ids_named(tx: Transaction, app: App, name: str) -> list[int]:
    """Returns the pairs that `name` stands for.

    A policy number, a former one too, and a SNILS stand for all records of their person; a number of ours, an
    id at either system and a masked key for single ones.

    Raises:
        Fatal MM-CLI-SEARCH: it is none of these.
    """
    name = name.strip()
    snils, policy = parse.snils(name), parse.policy_number(name)
    found = _single(tx, app, name)
    if found or (snils is None and policy is None):
        if not found:
            raise Fatal(
                "MM-CLI-SEARCH",
                "Ищут по номеру полиса (16 цифр, у временного свидетельства 9), СНИЛС (11, последние две "
                "контрольные) или номеру записи в одной из систем; такой записи нет",
                "search by a policy number (16 digits, 9 of a temporary certificate), a SNILS (11, two of "
                "them check) or the id of a record at either system; there is no such record",
            )
        return found
    people = (
        {patient_index(app.context.cipher, policy or "")}
        if snils is None
        else people_with_snils(tx, app, snils)
    )
    ids: list[int] = []
    for index in sorted({number for person in people for number in patients.group(tx, person)}):
        ids += pairs.ids_of_patient(tx, index, list(app.context.mappings))
    return ids


def people_with_snils(tx: Transaction, app: App, snils: str) -> set[bytes]:
    """Returns the people whose records show this SNILS now."""
    known = pairs.by_ids(tx, app.context.cipher, patients.with_snils(tx, app.context.cipher, snils)).values()
    return {
        row.patient_index
        for row in known
        if row.patient_index and any((row.pair.side(side).now or {}).get("snils") == snils for side in BOTH)
    }


def _single(tx: Transaction, app: App, name: str) -> list[int]:
    """Returns the records that a system, a list or the journal calls so."""
    number = _PAIR.fullmatch(name)
    found = set(pairs.by_ids(tx, app.context.cipher, [int(number[1])])) if number else set()
    for kind in app.context.mappings:
        for side in BOTH:
            found |= set(refs.pair_ids(tx, kind, side, [name]).values())
    if "*" in name:
        ids = pairs.ids_in_states(tx, list(app.context.mappings), _LISTED, _MOST_COMPARED)
        rows = pairs.by_ids(tx, app.context.cipher, ids)
        found |= {id_ for id_, row in rows.items() if masked_key(app, row) == name}
    return sorted(found)
