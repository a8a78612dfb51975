"""The blocks of an erased patient's "This is not my record" reports (rule: erasure-keeps-protections).

A block is an erasure marker of the record's ID together with its reporter, so it does not apply to the
record's real owner. The recovery log repeats all markers after a restore.
"""

from collections.abc import Collection, Iterable

from medmost.crypto.cipher import Cipher
from medmost.store import key_ring
from medmost.store.channels.citizen_reports import ReportState
from medmost.store.records.counterparts import RecordId
from medmost.store.transaction import Transaction, query_in

_BLOCKING = (
    "SELECT pair.kind, e_ref, g_ref, report.state FROM citizen_report AS report "
    "JOIN pair ON pair.id = report.pair WHERE topic = 'not_mine' AND report.state || '' != 'rejected' "
    "AND pair.state || '' != 'closed' AND report.pair IN (?…)"
)


def _index(cipher: Cipher, *parts: str) -> bytes:
    return cipher.blind("dispute", " ".join(parts))


def _block(cipher: Cipher, record: RecordId, reporter: bytes, state: str) -> bytes:
    return _index(cipher, *record, cipher.erasure_marker(reporter), state)


def indexes(
    tx: Transaction, cipher: Cipher, pairs: Iterable[int], reporter: Collection[bytes]
) -> list[bytes]:
    """Return the indexes to mark for the blocked pairs. `reporter` has all indexes that identify one."""
    found = []
    for kind, e_ref, g_ref, state in query_in(tx, _BLOCKING, (), sorted(pairs)):
        record = (kind, "emias", e_ref) if e_ref else (kind, "gosuslugi", g_ref or "")
        found += [_index(cipher, *record), *(_block(cipher, record, index, state) for index in reporter)]
    return found


def was_reported(cipher: Cipher, record: RecordId) -> bool:
    """Return whether any erased patient has reported a record. This needs no query."""
    return bool(cipher.erased) and marker_of(cipher, record) in cipher.erased


def marker_of(cipher: Cipher, record: RecordId) -> str:
    return cipher.erasure_marker(_index(cipher, *record))


def take(
    tx: Transaction, cipher: Cipher, record: RecordId, reporter: Collection[bytes]
) -> ReportState | None:
    """Delete a patient's block of a record, and return the state of its report, or None if there is none."""
    found = None
    for state in (ReportState.OPEN, ReportState.CONFIRMED):
        marks = sorted(cipher.erasure_marker(_block(cipher, record, index, state)) for index in reporter)
        if list(query_in(tx, "DELETE FROM erased_mark WHERE mark IN (?…) RETURNING mark", (), marks)):
            found = state
            key_ring.increment_version(tx)
    return found
