"""Measures how many of their records linked citizens can see, and why they cannot see the rest."""

from __future__ import annotations

from collections import Counter
from math import ceil
from typing import Final

from medmost.app import App
from medmost.features.patients import store
from medmost.features.patients.choices import explanation, page_of
from medmost.features.patients.records import explain_causes
from medmost.features.status.collect import status
from medmost.operations.results import Coverage, InvisibleRecords
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.rereads.patient_links import personal_kinds

MAX_EXPLAINED_RECORDS: Final = 500
"""Explaining a record that is not held decrypts it. Beyond this number, one stands for several."""


async def measure_coverage(app: App) -> Coverage:
    """Return how many of the linked citizens' records they can see. Nothing is decrypted."""
    return await app.database.read(lambda tx: _sample(tx, app).coverage)


async def explain_coverage(app: App) -> Coverage:
    """Return the coverage with the causes that the patient page gives for the invisible records."""
    sync_status = await status(app.engine)

    def read(tx: Transaction) -> Coverage:
        sample = _sample(tx, app)
        counts = Counter(cause for __, cause in sample.invisible if cause)
        others = [pair for pair, cause in sample.invisible if not cause]
        step = ceil(len(others) / MAX_EXPLAINED_RECORDS) or 1
        weights = {others[start]: len(others[start : start + step]) for start in range(0, len(others), step)}
        rows = list(pairs.by_ids(tx, app.context.cipher, weights).values())
        for pair, cause in explain_causes(app, WorkingSet(tx, app.context), rows, sync_status).items():
            counts[cause.code if cause else "coming"] += weights[pair]
        causes = [
            InvisibleRecords(code, count, described.text, described.advice, page_of(code))
            for code, count in counts.most_common()
            for described in [explanation(code)]
        ]
        visible = sample.coverage.visible
        total = sample.coverage.total
        return Coverage(visible, total, sample.coverage.is_sample or step > 1, tuple(causes))

    return await app.database.read(read)


def _sample(tx: Transaction, app: App) -> store.Sample:
    return store.sample(tx, personal_kinds(app.context), app.drafts.catalog(tx).is_shown)
