"""Restore the "This is not my record" reports that a rollback or an erasure removed.

A rollback may have lost the record's pair too (rule: rollback-stops-sending). A report therefore waits in a
setting, one for each of the record's refs, until a pair has that ref. A restored report has no text and no
author.
"""

from typing import Final

import orjson

from medmost.crypto.cipher import Cipher
from medmost.domain.record import BOTH, Observation
from medmost.store import settings
from medmost.store.channels import citizen_reports, erased_reports
from medmost.store.channels.citizen_reports import Report, ReportContents, ReportState, Topic
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import number_assignments
from medmost.store.recovery_files import DisputeEntry
from medmost.store.transaction import Transaction
from medmost.sync.pairs.working_set import WorkingSet

PREFIX: Final = "recovery.report."
Waiting = dict[tuple[str, str, str], list[float]]
"""The creation times of the waiting reports, by kind, side and ref."""


def log_entry(report: Report, row: PairRow) -> DisputeEntry:
    """Return the recovery log entry for the current state of a report."""
    refs = {side.value: ref for side in BOTH if (ref := row.pair.side(side).ref) is not None}
    return DisputeEntry(report.kind, refs, report.created_at, report.blocks_record)


def set_waiting(tx: Transaction, key: tuple[str, str, str], created_at: float, *, waits: bool) -> None:
    name = PREFIX + orjson.dumps([*key, created_at]).decode()
    if waits:
        settings.set_setting(tx, name, "1")
    else:
        settings.delete(tx, name)


def waiting(tx: Transaction) -> Waiting:
    found: Waiting = {}
    for name in settings.names_with_prefix(tx, PREFIX):
        kind, side, ref, created_at = orjson.loads(name.removeprefix(PREFIX))
        found.setdefault((kind, side, ref), []).append(created_at)
    return found


def blocks(tx: Transaction, cipher: Cipher, pair: int, times: list[float]) -> bool:
    """Return whether one of these waiting reports blocks a pair, because no operator has rejected it."""
    reports = citizen_reports.of_pair(tx, cipher, pair)
    rejected = {r.created_at for r in reports if r.topic is Topic.NOT_MINE and not r.blocks_record}
    return not rejected.issuperset(times)


def attach(tx: Transaction, cipher: Cipher, row: PairRow, reports: Waiting) -> None:
    """Open the reports that wait for this pair, except those that it already has."""
    pair = row.pair
    if row.patient_index is None:
        return
    for side in BOTH:
        key = (pair.kind, side.value, pair.side(side).ref or "")
        for created_at in reports.pop(key, ()):
            set_waiting(tx, key, created_at, waits=False)
            stored = citizen_reports.of_pair(tx, cipher, pair.id)
            if not any((r.topic, r.created_at) == (Topic.NOT_MINE, created_at) for r in stored):
                _add_without_text(tx, cipher, row, created_at)


def restore_erased(work: WorkingSet, row: PairRow, observation: Observation) -> None:
    """Restore the report that the pair's patient had made on a record before an erasure."""
    cipher = work.context.cipher
    record = (observation.kind, observation.side.value, observation.ref)
    if row.patient_index is None or not erased_reports.was_reported(cipher, record):
        return
    reporter = set(work.group(row.patient_index))
    link = work.link(row.patient_index)
    holder = number_assignments.person_index(cipher, link.holder) if link and link.holder else None
    state = erased_reports.take(work.tx, cipher, record, reporter | {holder} if holder else reporter)
    # The reporter may have a new number whose policy has not been read yet, so an operator decides.
    if state is None and holder is None and cipher.was_erased(row.patient_index):
        state = ReportState.OPEN
    if state is None or row.pair.ownership.disputed:
        return
    row.pair.ownership.disputed = True
    report = citizen_reports.by_id(work.tx, cipher, _add_without_text(work.tx, cipher, row, work.now))
    if report is not None and state is ReportState.CONFIRMED:
        citizen_reports.decide(work.tx, cipher, report, state=state, reply="", by="", at=work.now)


def _add_without_text(tx: Transaction, cipher: Cipher, row: PairRow, created_at: float) -> int:
    assert row.patient_index is not None
    return citizen_reports.add(
        tx,
        cipher,
        ReportContents(holder="", text=""),
        pair=row.pair.id,
        link=0,
        kind=row.pair.kind,
        topic=Topic.NOT_MINE,
        patient=row.patient_index,
        author="",
        at=created_at,
    )
