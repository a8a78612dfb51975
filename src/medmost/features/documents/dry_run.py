"""Makes the documents of a kind that is on trial, and counts what they lack. None is kept, signed or sent."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import Final

import msgspec

from medmost.domain.record import Side
from medmost.domain.stages import Stage
from medmost.features.documents.cda.render import Lack
from medmost.features.documents.dictionaries import store as dictionaries
from medmost.features.documents.drafts import Drafts
from medmost.features.stages.schemas import DocumentLack, PlannedCounts
from medmost.store import settings
from medmost.store.controls import stages as kind_stages
from medmost.store.transaction import Transaction
from medmost.sync.engine.engine import Engine

LOOK_SECONDS: Final = 30.0
AGAIN_SECONDS: Final = 3600.0
"""After this time all are made anew: a patient's policy or the clinic may have changed."""
MOST: Final = 20_000
"""Planned documents of a kind that are looked at, the newest."""
AT_ONCE: Final = 50
KEPT: Final = "documents.planned"
"""Setting that keeps, per kind, how many planned documents are whole, and what the others lack."""

Lacks = dict[int, tuple[int, tuple[Lack, ...] | None]]
"""Pair -> its version at EMIAS, and what its document lacks; None where there is none for it yet."""


class PlannedDocuments:
    """`run` looks after the kinds in `shadow` whose records become documents."""

    def __init__(self, engine: Engine, drafts: Drafts) -> None:
        self._engine, self._drafts = engine, drafts
        self._known: dict[str, Lacks] = {}
        self._forgotten_at = 0.0
        self._dictionaries: object = None

    async def run(self, stop: asyncio.Event) -> None:
        leader = self._engine.leaders.leader_for("documents")
        while not stop.is_set():
            if self._kinds() and await leader.leads():
                await self.look()
            await self._engine.bell.wait("documents", LOOK_SECONDS)

    def _kinds(self) -> list[str]:
        mappings = self._engine.context.mappings
        return [name for name, mapping in mappings.items() if Side.GOSUSLUGI in mapping.kind.ours]

    async def look(self) -> None:
        """Makes what is new or has changed, and notes the numbers."""
        database, now = self._engine.database, self._engine.context.clock.now()
        stages, loaded = await database.read(lambda tx: (kind_stages.stages(tx), dictionaries.loaded(tx)))
        if loaded != self._dictionaries or now - self._forgotten_at > AGAIN_SECONDS:
            self._known, self._dictionaries, self._forgotten_at = {}, loaded, now
        for kind in self._kinds():
            if stages[kind].stage != Stage.SHADOW:
                self._known.pop(kind, None)
                continue
            planned = await database.read(partial(_planned, kind=kind))
            before = self._known.get(kind, {})
            known = {
                id_: before[id_] for id_, version in planned.items() if before.get(id_, (-1,))[0] == version
            }
            new = [id_ for id_ in planned if id_ not in known]
            for start in range(0, len(new), AT_ONCE):
                part = new[start : start + AT_ONCE]
                lacks = await database.read(partial(self._drafts.lacks_of, ids=part))
                known |= {id_: (planned[id_], lacks.get(id_)) for id_ in part}
            self._known[kind] = known
            if new or len(known) != len(before):
                counts = msgspec.json.encode(_counted(now, [lacks for _, lacks in known.values()])).decode()
                await database.write(partial(settings.set_setting, name=f"{KEPT}.{kind}", value=counts))


def _planned(tx: Transaction, kind: str) -> dict[int, int]:
    """The newest records that wait for their way to Gosuslugi, each with its version at EMIAS."""
    query = (
        "SELECT pair.id, pair.e_version FROM delivery JOIN pair ON pair.id = delivery.pair "
        "WHERE delivery.kind = ? AND delivery.side = ? ORDER BY pair.id DESC LIMIT ?"
    )
    return dict(tx.execute(query, (kind, Side.GOSUSLUGI.value, MOST)).fetchall())


def _counted(now: float, lacks: Sequence[tuple[Lack, ...] | None]) -> PlannedCounts:
    """Numbers and words only, the most frequent lack first."""
    due = [one for one in lacks if one is not None]
    found = Counter(lack for one in due for lack in set(one))
    return PlannedCounts(
        at=now,
        whole=sum(not one for one in due),
        lacking=sum(bool(one) for one in due),
        lacks=[DocumentLack(lack.ru, lack.en, number) for lack, number in found.most_common()],
    )


def planned_documents(tx: Transaction, kind: str) -> PlannedCounts | None:
    """Returns how many planned documents are whole, and what the others lack; None before the first look."""
    kept = settings.setting(tx, f"{KEPT}.{kind}")
    return msgspec.json.decode(kept, type=PlannedCounts) if kept else None
