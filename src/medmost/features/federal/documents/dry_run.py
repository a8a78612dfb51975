"""Validate the documents of data types in the `shadow` stage. No document is stored, signed or sent."""

from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import Final

import msgspec

from medmost.domain.rollout.stages import Stage
from medmost.features.federal.documents.cda.render import DataProblem
from medmost.features.federal.documents.dictionaries import store as dictionaries
from medmost.features.federal.documents.drafts import Draft, DraftBuilder
from medmost.features.rollout.stages.schemas import DocumentLack, PlannedCounts
from medmost.store import settings
from medmost.store.controls import stages as kind_stages
from medmost.store.records.outbox import deliveries
from medmost.store.transaction import Transaction
from medmost.sync.engine.engine import Engine

AGAIN_SECONDS: Final = 3600.0
"""The cache lifetime. All documents are then rendered again, because a policy or clinic may have changed."""
MAX_RECORDS: Final = 20_000
"""The maximum number of planned documents to check per data type, newest first."""
BATCH_SIZE: Final = 50
SETTING_PREFIX: Final = "documents.planned"
"""The prefix of the settings that store each data type's document counts and validation errors."""

ValidationResults = dict[int, tuple[int, tuple[DataProblem, ...] | None]]
"""Pair ID -> its EMIAS version and validation errors (None if the record has no document yet)."""


class PlannedDocuments:
    """A background job that validates the planned documents of data types in the `shadow` stage."""

    def __init__(self, engine: Engine, drafts: DraftBuilder) -> None:
        self._engine = engine
        self._drafts = drafts
        self._cache: dict[str, ValidationResults] = {}
        self._cache_cleared_at = 0.0
        self._sources: object = None  # the dictionaries and packages of the cached results

    async def check(self) -> None:
        """Render the documents of new and changed records, and store the updated counts."""
        database = self._engine.database
        now = self._engine.context.clock.now()
        stages, loaded = await database.read(lambda tx: (kind_stages.stages(tx), dictionaries.loaded(tx)))
        sources = loaded, await self._drafts.packages()
        if sources != self._sources or now - self._cache_cleared_at > AGAIN_SECONDS:
            self._cache = {}
            self._sources = sources
            self._cache_cleared_at = now
        for kind in self._engine.context.document_kinds:
            if stages[kind].stage != Stage.SHADOW:
                self._cache.pop(kind, None)
                continue
            planned = await database.read(partial(deliveries.pending_versions, kind=kind, limit=MAX_RECORDS))
            previous = self._cache.get(kind, {})
            results = {
                id_: previous[id_]
                for id_, version in planned.items()
                if previous.get(id_, (-1,))[0] == version
            }
            unchecked = [id_ for id_ in planned if id_ not in results]
            for start in range(0, len(unchecked), BATCH_SIZE):
                batch = unchecked[start : start + BATCH_SIZE]
                drafts = await database.read(partial(self._drafts.previews, ids=batch))
                errors = {id_: await self._errors_of(draft) for id_, draft in drafts.items()}
                results |= {id_: (planned[id_], errors.get(id_)) for id_ in batch}
            self._cache[kind] = results
            if unchecked or len(results) != len(previous):
                counts = msgspec.json.encode(
                    _summarize(now, [errors for _, errors in results.values()])
                ).decode()
                await database.write(
                    partial(settings.set_setting, name=f"{SETTING_PREFIX}.{kind}", value=counts)
                )

    async def _errors_of(self, draft: Draft) -> tuple[DataProblem, ...]:
        rules = await self._drafts.violated_rules(draft)
        return (*draft.problems, *(DataProblem("", *rule) for rule in rules))


def _summarize(now: float, results: Sequence[tuple[DataProblem, ...] | None]) -> PlannedCounts:
    """Summarize validation results as counts and messages, with the most frequent error first."""
    checked = [errors for errors in results if errors is not None]
    error_counts = Counter(problem for errors in checked for problem in set(errors))
    return PlannedCounts(
        at=now,
        whole=sum(not errors for errors in checked),
        lacking=sum(bool(errors) for errors in checked),
        lacks=[DocumentLack(problem.ru, problem.en, count) for problem, count in error_counts.most_common()],
    )


def planned_documents(tx: Transaction, kind: str) -> PlannedCounts | None:
    """Return the stored validation summary for a data type, or None before the first check."""
    stored = settings.setting(tx, f"{SETTING_PREFIX}.{kind}")
    return msgspec.json.decode(stored, type=PlannedCounts) if stored else None
