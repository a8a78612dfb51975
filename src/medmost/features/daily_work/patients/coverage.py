"""Measures how many of their records linked citizens can see, and why they cannot see the rest."""

from collections import Counter
from math import ceil
from typing import Final

from medmost.app import App
from medmost.domain.reasons import Reason, reasons_of
from medmost.domain.visibility import is_on_display
from medmost.features.common.disconnected_clinics import connection_tables
from medmost.features.daily_work.patients import store
from medmost.features.daily_work.patients.choices import explanation, page_of
from medmost.features.daily_work.patients.records import explain_causes
from medmost.features.daily_work.status.collect import status
from medmost.features.records.pairs.display import visibility_rule
from medmost.operations.results import Coverage, InvisibleRecords
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.working_set import WorkingSet

MAX_EXPLAINED_RECORDS: Final = 500
"""Explaining a record that is not held decrypts it. Beyond this number, one stands for several."""


async def measure_coverage(app: App) -> Coverage:
    """Return how many of the linked citizens' records they can see. Nothing is decrypted."""
    return await app.database.read(lambda tx: _sample(tx, app).coverage)


async def explain_coverage(app: App) -> Coverage:
    """Return the coverage with the causes that the patient page gives for the invisible records.

    Unlike `measure_coverage`, count the records that wait for their clinic, so that a disconnection does not
    raise the share. They must be decrypted, because restricted records have the same state.
    """
    sync_status = await status(app.engine)

    def read(tx: Transaction) -> Coverage:
        sample = _sample(tx, app)
        counts = Counter(cause for __, cause in sample.invisible if cause)
        others = [pair for pair, cause in sample.invisible if not cause]
        weights = _representatives(others)
        rows = pairs.by_ids(tx, app.context.cipher, weights)
        work = WorkingSet(tx, app.context)
        for pair, cause in explain_causes(app, work, list(rows.values()), sync_status).items():
            code = cause.code if cause else "coming"
            is_correction = code == "failing" and is_on_display(rows[pair].pair)
            counts["failing_correction" if is_correction else code] += weights[pair]
        has_disconnected = any(table.has_disconnected for table in connection_tables(tx, app).values())
        withheld = sample.withheld if has_disconnected else []
        if waiting := _count_waiting(tx, app, withheld):
            counts[Reason.NOT_CONNECTED.value] += waiting
        causes = [
            InvisibleRecords(code, count, described.text, described.advice, page_of(code))
            for code, count in counts.most_common()
            for described in [explanation(code)]
        ]
        visible = sample.coverage.visible
        total = sample.coverage.total + waiting
        is_estimate = max(len(others), len(withheld)) > MAX_EXPLAINED_RECORDS
        return Coverage(visible, total, sample.coverage.is_sample or is_estimate, tuple(causes))

    return await app.database.read(read)


def _representatives(ids: list[int]) -> dict[int, int]:
    """Return the pairs to decrypt, each with the number of pairs that it represents."""
    step = ceil(len(ids) / MAX_EXPLAINED_RECORDS) or 1
    return {ids[start]: len(ids[start : start + step]) for start in range(0, len(ids), step)}


def _count_waiting(tx: Transaction, app: App, withheld: list[int]) -> int:
    """Count the withheld records that wait only for their clinic."""
    weights = _representatives(withheld)
    count = 0
    for id_, row in pairs.by_ids(tx, app.context.cipher, weights).items():
        reasons = reasons_of(row.pair)
        if Reason.NOT_CONNECTED in reasons and Reason.RESTRICTED not in reasons:
            count += weights[id_]
    return count


def _sample(tx: Transaction, app: App) -> store.Sample:
    return store.sample(tx, visibility_rule(tx, app))
