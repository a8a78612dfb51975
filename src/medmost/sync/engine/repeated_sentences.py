"""Count the sentences that withhold results, to tell a footer from a finding (rule: footers-keep-copies).

A repeated sentence can still be a finding, so the count releases nothing. It only decides whether the copies
are withdrawn now or after an operator's confirmation.
"""

from collections.abc import Callable, Iterable
from functools import partial
from typing import Final, NamedTuple

from medmost.domain.pair import Pair
from medmost.domain.reads.read_purposes import READ
from medmost.domain.record import Side
from medmost.domain.results.marks import RESULT
from medmost.domain.states import PairState
from medmost.store.channels import documents
from medmost.store.controls import mapping_versions, result_review
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.indexes import sentences
from medmost.store.records.indexes.clinics import CLINIC_FIELD
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.organizations.owning_clinics import owning_clinic
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.results.kept_copies import sentence_digests, sentence_ids
from medmost.sync.pairs.unit_of_work import UnitOfWork

MIN_REPEATS: Final = 20
MIN_SHARE: Final = 0.1
RECENT_RESULTS: Final = 1000
"""The number of a clinic's results, up to the last one with a sentence, in which its share is measured."""
MAX_SEARCHED_RESULTS: Final = 50_000
"""The number of results of all clinics in which they are looked for, because no index lists them."""
POLL_SECONDS: Final = 5.0
QUIET_SECONDS: Final = 10.0
"""A sentence counts as rare only after a pause, because a laboratory may be adding it to all its results."""
MAX_WAIT_SECONDS: Final = 600.0
RECOUNT_SECONDS: Final = 3600.0
RECOUNT_GROWTH: Final = 1.02
"""A share is measured again after that time, or after the number of results has grown by this factor."""
PAGE_SIZE: Final = 250
_STATES_WITH_VALUES: Final = (PairState.IN_SYNC, PairState.BEHIND, PairState.WITHHELD, PairState.INVALID)


class _Count(NamedTuple):
    """The last measurement of a sentence that was not repeated often enough."""

    results: int
    at: float
    was_scanning: bool


class RepeatedSentences:
    """The job that counts new sentences, and withdraws the copies with a rare or a confirmed one."""

    def __init__(self, context: Context, database: Database) -> None:
        self._context = context
        self._database = database
        self._rare: dict[str, _Count] = {}

    async def review(self, *, waits: bool = True) -> bool:
        """Return whether any result was planned again. Pass `waits=False` if no poll is running."""
        if RESULT not in self._context.mappings or self._context.declared_kind(RESULT).has_unsent_records:
            return False
        is_scanning, uncounted, confirmed = await self._database.read(_pending_work)
        now = self._context.clock.now()
        pages = [partial(sentences.take_copies, sentence=id_, limit=PAGE_SIZE) for id_ in confirmed]
        for id_, first, last in uncounted:
            is_quiet = not waits or now - last >= QUIET_SECONDS or now - first >= MAX_WAIT_SECONDS
            if await self._is_repeated(id_, is_scanning=is_scanning):
                await self._database.write(partial(sentences.add_repeated, sentence=id_, now=now))
            elif is_scanning or not is_quiet:
                continue  # the verdict must not depend on the order in which results are indexed
            pages.append(partial(sentences.mark_counted, sentence=id_, until=last, limit=PAGE_SIZE))
        for page in pages:
            while await self._database.write(partial(self._replan, take_page=page)):
                continue
        return bool(pages)

    def _replan(self, tx: Transaction, take_page: Callable[[Transaction], list[int]]) -> bool:
        ids = take_page(tx)
        # An action of its own would tell the journal's readers why these results are withheld.
        work = UnitOfWork(tx, self._context, READ.action)
        for row in work.open_pairs(ids):
            if row.pair.result.keeps_copy or documents.is_signed(tx, row.pair.id):
                replan(work, row)
        finish(work)
        return bool(ids)

    async def _is_repeated(self, id_: str, *, is_scanning: bool) -> bool:
        limit = 10 * RECENT_RESULTS
        matches = await self._database.read(partial(sentences.newest_pairs, sentence=id_, limit=limit))
        if len(matches) < MIN_REPEATS:
            return False
        now = self._context.clock.now()
        last = self._rare.get(id_)
        is_known = last and now - last.at < RECOUNT_SECONDS and last.was_scanning == is_scanning
        if last and is_known and len(matches) <= last.results * RECOUNT_GROWTH:
            return False
        recent = await self._recent_results(matches[0])
        self._rare[id_] = _Count(len(matches), now, is_scanning)
        return len(recent.intersection(matches)) > MIN_SHARE * len(recent)

    async def _recent_results(self, newest: int) -> set[int]:
        """Return the results of a clinic up to this one, and then later ones if those are too few."""
        clinic = (await self._database.read(partial(self._clinics, ids=[newest]))).get(newest)
        found: list[int] = []
        for position, is_backward in ((newest + 1, True), (newest, False)):
            start = position
            for _ in range(MAX_SEARCHED_RESULTS // PAGE_SIZE):
                if len(found) >= RECENT_RESULTS:
                    break
                ids = await self._database.read(partial(_next_results, start=start, is_backward=is_backward))
                if not ids:
                    break
                clinics = await self._database.read(partial(self._clinics, ids=ids))
                found += [id_ for id_ in ids if id_ in clinics and clinics[id_] == clinic]
                start = ids[-1]
        return set(found[:RECENT_RESULTS])

    def _clinics(self, tx: Transaction, ids: Iterable[int]) -> dict[int, str]:
        rows = pairs.without_locks(tx, self._context.cipher, ids)
        return {row.pair.id: _clinic_of(self._context, row.pair) for row in rows if row.pair.emias.has_doc}


def _clinic_of(context: Context, pair: Pair) -> str:
    """Return a result's clinic. If the result has never been valid, only its document names it."""
    if pair.emias.current is not None:
        return owning_clinic(pair)
    fields = context.mappings[RESULT].read(Side.EMIAS, pair.emias.doc or {}).fields
    return str(fields.get(CLINIC_FIELD) or owning_clinic(pair))


def _pending_work(tx: Transaction) -> tuple[bool, list[tuple[str, float, float]], list[str]]:
    """Return whether stored results are still being indexed, the new sentences and the confirmed ones."""
    is_remapping = mapping_versions.remap_progress(tx, RESULT)[1] is not None
    is_scanning = is_remapping or result_review.position(tx) is not None
    return is_scanning, sentences.uncounted(tx), sentences.confirmed_with_copies(tx)


def _next_results(tx: Transaction, start: int, *, is_backward: bool) -> list[int]:
    query = pairs.state_query(
        "id", "id < ?" if is_backward else "id > ?", PAGE_SIZE, newest_first=is_backward
    )
    ids = [row[0] for state in _STATES_WITH_VALUES for row in tx.execute(query, (RESULT, state, start))]
    return sorted(ids, reverse=is_backward)[:PAGE_SIZE]


def text_and_clinic(tx: Transaction, context: Context, id_: str) -> tuple[str, str]:
    """Return a sentence and its clinic from the last result that has it, or empty strings."""
    for row in pairs.without_locks(tx, context.cipher, sentences.newest_pairs(tx, id_, 1)):
        reading = context.mappings[RESULT].read(Side.EMIAS, row.pair.emias.doc or {})
        texts = dict(zip(sentence_ids(context, sentence_digests(reading)), reading.sentences, strict=True))
        return texts.get(id_, ""), _clinic_of(context, row.pair)
    return "", ""
