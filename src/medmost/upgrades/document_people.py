"""Hold the documents that releases up to 0.12.0 have left under another SNILS than their patient's card."""

from typing import Final

from medmost.domain.reads.read_purposes import READ
from medmost.domain.results.pair_part import CardCheck
from medmost.store.channels import documents
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.document_cards import has_other_snils
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

BATCH_SIZE: Final = 200


def convert(tx: Transaction, context: Context, after: int) -> int | None:
    """Compare a batch of documents. Without a link, no doctor is asked, so the letter needs no hold."""
    ids = documents.pairs_after(tx, after, BATCH_SIZE)
    work = UnitOfWork(tx, context, READ.action)
    for row in work.open_pairs(sorted(set(ids))):
        is_open = row.pair.kind in context.mappings and row.pair.emias.ref and not row.pair.retraction
        if is_open and has_other_snils(work, row):
            row.pair.result.card_check = CardCheck.HELD if work.linked(row.patient_index) else CardCheck.DUE
            replan(work, row)
    finish(work)
    return ids[-1] if len(ids) == BATCH_SIZE else None
