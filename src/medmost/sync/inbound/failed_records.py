"""Ingest a batch in which a record may cause an unexpected exception."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from medmost import failures
from medmost.domain.errors import MedmostError, Transient
from medmost.domain.placeholders import RECORD_FAILED, failed_forms
from medmost.domain.record import Observation
from medmost.sync.inbound.ingest import IngestResult
from medmost.translation import gettext as _

MAX_SKIPPED_RECORDS: Final = 10
"""If more records of one batch cannot even be held, the cause is not in the records, and the batch fails."""


class IsolatedIngest:
    """The ingestion of one batch. A failing record is replaced with a placeholder, which holds its pair.

    Args:
        ingest: Ingests observations in one transaction.
        expected: The exceptions that no single record causes. They end the batch.

    Attributes:
        skipped: The kind and ID of each record whose placeholder could not be stored either.
    """

    def __init__(
        self,
        ingest: Callable[[Sequence[Observation]], Awaitable[IngestResult]],
        expected: tuple[type[Exception], ...] = (MedmostError,),
    ) -> None:
        self._ingest = ingest
        self._expected = expected
        self.skipped: list[tuple[str, str]] = []

    async def ingest(self, observations: Sequence[Observation]) -> IngestResult:
        parts = await failures.in_halves(observations, self._ingest, self._hold, self._expected)
        owed = frozenset(side for part in parts for side in part.due_sides)
        return IngestResult(sum(part.new_count for part in parts), owed)

    def error(self) -> Transient | None:
        """Return the error that reports the skipped records, if there are any."""
        if not self.skipped:
            return None
        return Transient(
            RECORD_FAILED,
            _(t"records skipped because of an internal error: {len(self.skipped)}; see the log for details"),
        )

    async def _hold(self, observation: Observation, error: Exception) -> IngestResult:
        where = {"system": observation.side.value, "kind": observation.kind, "ref": observation.ref}
        failures.report(error, "a record cannot be ingested, holding it for review", RECORD_FAILED, **where)
        for placeholder in failed_forms(observation):
            try:
                return await self._ingest([placeholder])
            except self._expected:
                raise
            except Exception as later_error:
                error = later_error
        self.skipped.append((observation.kind, observation.ref))
        if len(self.skipped) > MAX_SKIPPED_RECORDS:
            raise error
        failures.report(error, "a record cannot be held, skipping it", RECORD_FAILED, **where)
        return IngestResult(0)
