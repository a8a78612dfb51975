"""Correct the results that a release up to 0.10.0 has published, without waiting for a change at the clinic.

Stored names need no request. A result is read again only if it shows a note on a specimen, or if it has a
copy but no stored values. Each page is committed with its position, so the review resumes after a restart.
Meanwhile, `sync.outbound` checks each result before it is sent.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from msgspec.structs import replace

from medmost.domain.errors import MedmostError, Unusable
from medmost.domain.marks import RESULT
from medmost.domain.record import Observation, Side
from medmost.domain.rollout.stages import Stage
from medmost.store.controls import result_review, stages
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.disclosures import awaits_note_review
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.verification import Verification
from medmost.systems.contract import ComposesRecords
from medmost.systems.http.limits import request_purpose
from medmost.systems.isolation import attempt
from medmost.systems.retries import with_retries
from medmost.upgrades.result_scan import ACTION, has_copy_without_values, scan_page

PAUSE_SECONDS: Final = 0.1
"""The time between two pages, in which the process's other writes do not wait."""
SCAN_POLL_SECONDS: Final = 1.0
IDLE_SECONDS: Final = 15.0


class ResultReview:
    """The two steps of the review. Each handles one page, and returns whether it has made progress."""

    def __init__(self, poller: Poller, verification: Verification) -> None:
        self._poller = poller
        self._context = poller.context
        self._database = poller.database
        self._verification = verification
        self._is_scanning = True
        self._is_reading = False

    def scan_delay(self) -> float | None:
        return PAUSE_SECONDS if self._is_scanning else None

    def read_delay(self) -> float | None:
        if self._is_reading:
            return PAUSE_SECONDS
        return SCAN_POLL_SECONDS if self._is_scanning else None

    async def scan_page(self) -> bool:
        is_pending = await self._database.read(result_review.position) is not None
        self._is_scanning = is_pending and RESULT in self._context.mappings
        if self._is_scanning:
            await self._database.write(partial(scan_page, context=self._context))
            self._poller.wakeup.notify("deliver.gosuslugi")
        return self._is_scanning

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
            records, failed = await self._read([ref for ref in refs.values() if ref])
            finish_page = partial(self._finish_page, refs=refs, records=records, failed=failed)
            self._is_reading = await self._database.write(finish_page)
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

    async def _read(self, refs: list[str]) -> tuple[list[Observation], set[str]]:
        """Read and ingest records. Return those that a search has found, and the IDs that have failed."""
        collector = self._verification.collector(RESULT)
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
        return found, collector.failed_refs

    async def _search(self, refs: list[str]) -> list[Observation]:
        system = self._poller.system
        if not refs or not isinstance(system, ComposesRecords):
            return []
        return await with_retries(partial(system.read_many, RESULT, refs))

    def _finish_page(
        self, tx: Transaction, refs: dict[int, str], records: list[Observation], failed: set[str]
    ) -> bool:
        """Withdraw the copies that may have a shared note and cannot be updated, and end the reads.

        A read that has had no effect is repeated later. Return whether any has ended.
        """
        marks = self._context.marks(RESULT)
        statements = {record.ref: marks.statement(record.doc) for record in records}
        ids = [id_ for id_, ref in refs.items() if (stated := statements.get(ref)) and stated.hidden_notes]
        work = UnitOfWork(tx, self._context, ACTION)
        for row in work.open_pairs(ids if self._context.kind(RESULT).is_remote(Side.GOSUSLUGI) else []):
            source = row.pair.emias
            if has_copy_without_values(row.pair) and source.summary is not None:
                # New wording counts as delivered. Without this digest, the copy's own content is compared.
                source.summary = replace(source.summary, delivered_digest=None)
                replan(work, row)
        rows = work.open_pairs(refs)
        pending = {
            row.pair.id for row in rows if refs[row.pair.id] in failed or awaits_note_review(work, row.pair)
        }
        finish(work)
        result_review.finish_rereads(tx, refs.keys() - pending)
        result_review.postpone_rereads(tx, pending)
        return len(pending) < len(refs)
