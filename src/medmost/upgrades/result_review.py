"""Correct the results that a release up to 0.10.0 has published, without waiting for a change at the clinic.

Stored names need no request. A result is read again only if it shows a note on a specimen, or if it has a
copy but no stored values. Each page is committed with its position, so the review resumes after a restart.
Meanwhile, `sync.outbound` checks each result before it is sent. An unreadable result loses its notes without
a read, so the review always ends.
"""

import time
from functools import partial
from typing import Final, NamedTuple

import structlog

from medmost.domain.errors import MedmostError, Unusable
from medmost.domain.pair import Pair
from medmost.domain.record import Doc, Fields, Observation, Side
from medmost.domain.results.marks import RESULT
from medmost.domain.rollout.stages import Stage
from medmost.store.controls import result_review, stages
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.results.disclosures import (
    awaits_note_review,
    has_hidden_note,
    has_unreviewed_note,
    shared_specimens,
)
from medmost.sync.pairs.results.specimen_notes import outdate_copy
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.current_versions import CurrentVersions
from medmost.sync.rereads.verification import Verification
from medmost.systems.contract import ComposesRecords, System
from medmost.systems.http.limits import request_purpose
from medmost.systems.isolation import attempt
from medmost.systems.retries import with_retries
from medmost.upgrades.result_scan import ACTION, has_copy_without_values, scan_page
from medmost.upgrades.runner import LOG_SECONDS
from medmost.upgrades.specimen_notes import remove_notes

log = structlog.get_logger()
PAUSE_SECONDS: Final = 0.1
"""The time between two pages, in which the process's other writes do not wait."""
SCAN_POLL_SECONDS: Final = 1.0
IDLE_SECONDS: Final = 15.0
MAX_UNREADABLE_SECONDS: Final = 86_400.0
_RATE_LIMITED: Final = "MM-SYS-WAIT"


class _Reads(NamedTuple):
    """The outcome of the reads of one page, by the IDs of the clinic's records."""

    docs: dict[str, Doc]  # of those that a search has found
    missing: set[str]
    failed: set[str]


class _Copy(NamedTuple):
    """A copy whose values are not stored, and the fields of its source if that is readable."""

    pair: int
    ref: str
    source: Fields | None


class ResultReview:
    """The two steps of the review. Each handles one page, and returns whether it has made progress."""

    def __init__(self, poller: Poller, verification: Verification, portal: System) -> None:
        self._portal = portal
        self._poller = poller
        self._context = poller.context
        self._database = poller.database
        self._verification = verification
        self._is_scanning = True
        self._is_reading = False
        self._logged_at: float | None = None

    def scan_delay(self) -> float | None:
        return PAUSE_SECONDS if self._is_scanning else None

    def read_delay(self) -> float | None:
        if self._is_reading:
            return PAUSE_SECONDS
        return SCAN_POLL_SECONDS if self._is_scanning else None

    async def scan_page(self) -> bool:
        position = await self._database.read(result_review.position)
        self._is_scanning = position is not None and RESULT in self._context.mappings
        self._log_progress(position.scanned if position else 0)
        if self._is_scanning:
            await self._database.write(partial(scan_page, context=self._context))
            self._poller.wakeup.notify("deliver.gosuslugi")
        return self._is_scanning

    def _log_progress(self, scanned: int) -> None:
        if not self._is_scanning:
            if self._logged_at is not None:
                log.info("the scan of stored results has finished")
            self._logged_at = None
        elif self._logged_at is None or time.monotonic() - self._logged_at >= LOG_SECONDS:
            self._logged_at = time.monotonic()
            log.info("scanning stored results after the upgrade", scanned=scanned)

    async def read_page(self) -> bool:
        with self._verification.within_share():
            return await self._read_page()

    async def run_for_command(self) -> MedmostError | None:
        """Review all results that can be read, or return the error that has interrupted the reads."""
        while await self.scan_page():
            continue
        try:
            with request_purpose("audit"):
                while await self._read_page():
                    continue
        except Unusable:
            raise
        except MedmostError as error:
            return error
        return None

    async def _read_page(self) -> bool:
        self._is_reading = False  # an error is followed by the longer pause
        if refs := await self._database.read(self._next_refs):
            reads = await self._read([ref for ref in refs.values() if ref])
            pending, copies = await self._database.write(partial(self._settle, refs=refs, reads=reads))
            disclosing, unread = await self._check_copies(copies)
            pending |= unread
            await self._database.write(
                partial(self._finish_page, ids=set(refs), pending=pending, disclosing=disclosing)
            )
            self._is_reading = len(pending) < len(refs)
            self._poller.wakeup.notify("deliver.gosuslugi")
        return self._is_reading

    def _next_refs(self, tx: Transaction) -> dict[int, str]:
        """Return the clinic's record of each pair to read, or an empty ID if the pair no longer has one."""
        ids = result_review.next_rereads(tx) if RESULT in self._context.mappings else []
        if not ids or stages.stages(tx)[RESULT].stage == Stage.STOPPED:
            return {}
        rows = pairs.by_ids(tx, self._context.cipher, ids).values()
        refs = {row.pair.id: row.pair.emias.ref or "" for row in rows if not row.pair.closed}
        return dict.fromkeys(ids, "") | refs

    async def _read(self, refs: list[str]) -> _Reads:
        """Read and ingest records. Raise an error only if no other record can be read either."""
        collector = self._verification.collector(RESULT)
        try:
            return await self._ingest(collector, refs)
        except Unusable:
            raise
        except MedmostError as error:  # for example, the connection is lost whenever one of them is requested
            if error.code == _RATE_LIMITED:
                raise
            try:
                has_witness = await collector.require_witness(set(refs)) is None
            except MedmostError:
                has_witness = False
            if not has_witness:
                now = self._context.clock.now()
                await self._database.write(partial(result_review.record_outage, now=now))
                raise error from None
        return _Reads({}, collector.missing_refs, set(refs) - collector.missing_refs)

    async def _ingest(self, collector: CurrentVersions, refs: list[str]) -> _Reads:
        try:
            requested_at = self._context.clock.now()
            search = await attempt(self._search, refs)
            found = [] if isinstance(search, MedmostError) else search
            await collector.add(found, requested_at)
            await collector.read(sorted(set(refs) - {record.ref for record in found}))
        finally:
            await collector.finish()
        if isinstance(search, MedmostError):  # one denied record has failed the search for all
            found = await self._search([ref for ref in refs if ref not in collector.failed_refs])
        docs = {record.ref: record.doc for record in found if record.doc}
        return _Reads(docs, collector.missing_refs, collector.failed_refs)

    async def _search(self, refs: list[str]) -> list[Observation]:
        system = self._poller.system
        if not refs or not isinstance(system, ComposesRecords):
            return []
        return await with_retries(partial(system.read_many, RESULT, refs))

    def _settle(self, tx: Transaction, refs: dict[int, str], reads: _Reads) -> tuple[set[int], list[_Copy]]:
        """Remove the notes of the results that are missing, or that no read has reached for a day.

        Return the pairs to read again, and the copies whose notes must be checked at Gosuslugi.
        """
        work = UnitOfWork(tx, self._context, ACTION)
        rows = work.open_pairs(refs)
        missing = {id_ for id_, ref in refs.items() if ref in reads.missing}
        failed = {
            row.pair.id
            for row in rows
            if refs[row.pair.id] in reads.failed or awaits_note_review(work, row.pair)
        }
        seconds = result_review.record_failures(tx, failed - missing, work.now)
        pending = {id_ for id_, total in seconds.items() if total < MAX_UNREADABLE_SECONDS}
        copies = []
        for row in (row for row in rows if row.pair.id not in pending):
            is_unreadable = row.pair.id in missing or row.pair.id in failed
            doc = None if is_unreadable else reads.docs.get(refs[row.pair.id])
            if is_unreadable and has_unreviewed_note(self._context, row.pair):
                remove_notes(work, row)
            elif (is_unreadable or shared_specimens(doc)) and self._may_keep_note(row.pair, doc):
                fields = self._context.mappings[RESULT].read(Side.EMIAS, doc).fields if doc else None
                copies.append(_Copy(row.pair.id, row.pair.gosuslugi.ref or "", fields))
        finish(work)
        return pending, copies

    def _may_keep_note(self, pair: Pair, doc: Doc | None) -> bool:
        """Return whether Gosuslugi may show a shared note in a copy that medmost cannot write again."""
        context = self._context
        is_remote = RESULT in context.normalized_kinds and context.kind(RESULT).is_remote(Side.GOSUSLUGI)
        if not (is_remote and has_copy_without_values(pair)):
            return False
        statement = context.marks(RESULT).statement(doc)
        return (
            pair.result.shown is None
            or pair.result.shown.notes != ()
            or bool(statement and statement.hidden_notes)
        )

    async def _check_copies(self, copies: list[_Copy]) -> tuple[set[int], set[int]]:
        """Return the pairs whose copies have a hidden note, and those whose copies cannot be read now."""
        disclosing = set()
        unread = {copy.pair for copy in copies}
        for copy in copies:
            try:
                record = await attempt(partial(self._portal.read, RESULT), copy.ref)
            except Unusable:
                raise
            except MedmostError:
                break
            if isinstance(record, MedmostError):
                continue
            unread.remove(copy.pair)
            if record is not None and record.doc is not None:
                fields = self._context.mappings[RESULT].read(Side.GOSUSLUGI, record.doc).fields
                if has_hidden_note(self._context, fields, copy.source):
                    disclosing.add(copy.pair)
        return disclosing, unread

    def _finish_page(self, tx: Transaction, ids: set[int], pending: set[int], disclosing: set[int]) -> None:
        work = UnitOfWork(tx, self._context, ACTION)
        for row in work.open_pairs(disclosing):
            if has_copy_without_values(row.pair):
                outdate_copy(row.pair)
                replan(work, row)
        finish(work)
        result_review.finish_rereads(tx, ids - pending)
        result_review.postpone_rereads(tx, pending)
