"""Join the small pages of a list of reports, so that the searches for their parts use every connection."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from dataclasses import dataclass, field, replace
from typing import Final

from medmost.domain.errors import MedmostError
from medmost.domain.traffic.pass_costs import JOINED_REPORTS, JOINED_VALUES
from medmost.systems.clock import Clock
from medmost.systems.fhir.listing import ScanBatch
from medmost.systems.fhir.normalize.owners import objects

MAX_SECONDS: Final = 20.0
"""The intended time for one group. A restriction waits for its whole group, and an error repeats it."""


@dataclass
class PageGroup:
    """Consecutive pages. `lead_seconds` is how long before the caller asked for them they were requested."""

    requested_at: float
    pages: list[ScanBatch] = field(default_factory=list)
    error: MedmostError | None = None  # that of the following page
    lead_seconds: float = 0.0

    def as_batch(self) -> ScanBatch:
        """Return the pages as one, with the last checkpoint and the last listed version of each report."""
        by_id = {report["id"]: report for page in self.pages for report in page.resources}
        skipped = sum(page.skipped for page in self.pages)
        return replace(
            self.pages[-1], resources=[*by_id.values()], total=self.pages[0].total, skipped=skipped
        )

    @property
    def is_full(self) -> bool:
        reports = [report for page in self.pages for report in page.resources]
        values = sum(len(objects(report.get("result"))) for report in reports)
        return len(reports) >= JOINED_REPORTS or values >= JOINED_VALUES


async def joined(batches: AsyncIterator[ScanBatch], clock: Clock) -> AsyncGenerator[PageGroup]:
    """Yield groups of pages, and list the next group while the caller works on one.

    The first two groups are single pages. The caller's time for a group limits the later ones.
    """
    max_pages = 1

    async def read_group() -> PageGroup:
        group = PageGroup(clock.monotonic())
        try:
            while len(group.pages) < max_pages and not group.is_full:
                is_late = bool(group.pages) and clock.monotonic() - group.requested_at > MAX_SECONDS
                if is_late or (page := await anext(batches, None)) is None:
                    break
                group.pages.append(page)
        except MedmostError as error:
            group.error = error
        return group

    group = await read_group()
    while group.pages:
        following = asyncio.create_task(read_group())
        try:
            started_at = clock.monotonic()
            yield group
            asked_at = clock.monotonic()
            if group.error is not None:
                break
            max_pages = max(1, int(len(group.pages) * MAX_SECONDS / max(asked_at - started_at, 0.001)))
            group = await following
            group.lead_seconds = max(0.0, asked_at - group.requested_at)
        finally:
            following.cancel()
    if group.error is not None:
        raise group.error
