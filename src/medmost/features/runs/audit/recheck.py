"""A second look at what was not level: life goes on while an audit reads.

A difference counts only if both records, read again, still differ and neither has moved since it was last
looked at. What medmost is just delivering, or has not yet heard of, is given a little time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import TypeVar, cast, get_args

import msgspec

from medmost.domain.errors import Transient
from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Fields, Observation, Side
from medmost.domain.states import PairState
from medmost.features.runs.audit.digest import Digester, alone, expiry
from medmost.features.runs.audit.known_state import (
    KnownPair,
    Place,
    belongs_nowhere,
    excuse,
    is_former,
    lone_account,
    named,
    standings,
)
from medmost.features.runs.audit.schemas import MISSING_AT, Finding, What
from medmost.store.database import Database
from medmost.store.records import links
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.systems.contract import System

_T = TypeVar("_T")
PAUSES = (0.0, 2.0, 5.0)
"""Seconds before each round of looks."""
YOUNG = 900.0
"""Seconds within which a change may still be on its way to us: the longest pause between two polls."""
AT_ONCE = 16


class Suspect(msgspec.Struct, kw_only=True):
    """An object that is not level and not known to anybody."""

    kind: str
    what: str
    refs: dict[Side, str | None]
    versions: dict[Side, int | None]
    others: tuple[str, ...] = ()  # duplicate: further references at the same side
    fields: list[str] = []

    @property
    def places(self) -> list[Place]:
        twins = [(side, ref) for side in BOTH for ref in self.others if self.refs.get(side)]
        return [(side, ref) for side in BOTH if (ref := self.refs.get(side))] + twins


class RecheckVerdict(msgspec.Struct, kw_only=True):
    """What a look ended with: an account of the report, the open state that accounts for it, or a finding."""

    account: str
    state: str | None = None
    finding: Finding | None = None


class _Look(msgspec.Struct, kw_only=True):
    # a What, or an account that ends the matter: level, gone, rejected, foreign, former, no_consent, expired
    what: str
    refs: dict[Side, str | None]
    versions: dict[Side, int | None]
    fields: list[str] = []
    key: str = ""
    young: bool = False
    standing: KnownPair | None = None


class Rechecker:
    def __init__(
        self,
        context: Context,
        database: Database,
        systems: Mapping[Side, System],
        digesters: Mapping[str, Digester],
        pauses: Sequence[float] = PAUSES,
    ) -> None:
        self._context, self._database, self._systems = context, database, systems
        self._digesters, self._pauses = digesters, pauses
        self._at_once = asyncio.Semaphore(AT_ONCE)

    async def settle(self, suspects: Sequence[Suspect]) -> list[tuple[Suspect, RecheckVerdict]]:
        """A verdict for each suspect. Raises what the systems raise."""
        settled: list[tuple[Suspect, RecheckVerdict]] = []
        left = list(suspects)
        for number, pause in enumerate(self._pauses, 1):
            if not left:
                break
            await asyncio.sleep(pause)
            looks = await self._looks(left)
            again: list[Suspect] = []
            for suspect, look in zip(left, looks, strict=True):
                verdict = self._judge(suspect, look, last=number == len(self._pauses))
                if verdict is not None:
                    settled.append((suspect, verdict))
                else:
                    again.append(_renewed(suspect, look))
            left = again
        return settled

    def _judge(self, suspect: Suspect, look: _Look, *, last: bool) -> RecheckVerdict | None:
        """None: look again."""
        kind = self._context.kind(suspect.kind)
        if look.what not in get_args(What):
            return RecheckVerdict(
                account=look.what, finding=_finding(suspect, look) if look.what == "foreign" else None
            )
        state, fields = excuse(kind, look.what, look.fields, look.standing)
        if state is not None:
            return RecheckVerdict(account=look.what, state=state)
        look.fields = fields
        still = look.what == suspect.what and look.versions == suspect.versions
        if still and (last or not _under_way(look)):
            return RecheckVerdict(account=look.what, finding=_finding(suspect, look))
        return RecheckVerdict(account="moving") if last else None

    # ------------------------------------------------------------ looking
    async def _looks(self, suspects: Sequence[Suspect]) -> list[_Look]:
        places: dict[str, list[Place]] = {}
        for suspect in suspects:
            places.setdefault(suspect.kind, []).extend(suspect.places)

        def look(tx: Transaction) -> dict[str, dict[Place, KnownPair]]:
            return {kind: standings(tx, kind, where) for kind, where in places.items()}

        known = await self._database.read(look)
        return list(await asyncio.gather(*(self._look(suspect, known[suspect.kind]) for suspect in suspects)))

    async def _look(self, suspect: Suspect, known: Mapping[Place, KnownPair]) -> _Look:
        if suspect.what == "duplicate" and suspect.others:
            return await self._look_at_twins(suspect, known)
        if suspect.what == "orphan":
            return await self._look_for_parent(suspect, known)
        standing = next((known[place] for place in suspect.places if place in known), None)
        refs = dict(suspect.refs)
        if standing is not None:
            refs = {side: refs.get(side) or standing.refs[side] for side in BOTH}
        seen = {side: await self._read(suspect.kind, side, ref) for side, ref in refs.items()}
        return await self._compared(suspect, standing, seen, refs)

    async def _compared(
        self,
        suspect: Suspect,
        standing: KnownPair | None,
        seen: dict[Side, MappedObservation | None],
        refs: dict[Side, str | None],
    ) -> _Look:
        for side in BOTH:
            there = seen.get(side.other)
            if seen.get(side) is None and there is not None and not refs.get(side):
                seen[side] = await self._found(suspect.kind, side, there)
        present = {side: one for side, one in seen.items() if one is not None}
        versions = {side: one.observation.version if (one := seen.get(side)) else None for side in BOTH}
        shown = {side: one.observation.ref if (one := seen.get(side)) else None for side in BOTH}
        look = _Look(what="gone", refs=shown, versions=versions, standing=standing)
        if present:
            one = next(iter(present.values()))
            look.key = self._context.kind(suspect.kind).masked_key(_fields(one))
            look.young = any(self._is_young(one.observation) for one in present.values())
            look.what, look.fields = await self._judged(suspect.kind, present, standing)
            look.what = named(look.what, versions, standing)
        return look

    async def _judged(
        self, kind_name: str, present: dict[Side, MappedObservation], standing: KnownPair | None
    ) -> tuple[str, list[str]]:
        kind, digester = self._context.kind(kind_name), self._digesters[kind_name]
        first = next(iter(present.values()))
        left_out = partial(
            links.is_excluded,
            cipher=self._context.cipher,
            patient=first.patient_index,
            personal=kind.personal,
        )
        if await self._database.read(left_out):
            return "no_consent", []
        if all(self._is_over(kind, one) for one in present.values()):
            return "expired", []
        bad = [problem.field for one in present.values() if one.reading for problem in one.reading.problems]
        if bad:
            return "invalid", list(dict.fromkeys(bad))
        if len(present) == 2:
            differing = digester.differing(*(_fields(present[side]) for side in BOTH))
            return ("differing", differing) if differing else ("level", [])
        (side, only), *_ = present.items()
        if alone(kind, side, _fields(only)):
            return lone_account(kind), []
        if is_former(kind, side, only.observation.ref, standing):
            return "former", []
        unknown = standing is None or standing.state == PairState.FOREIGN
        if unknown and belongs_nowhere(kind, side.other):
            return "foreign", []
        return MISSING_AT[side.other], []

    async def _look_at_twins(self, suspect: Suspect, known: Mapping[Place, KnownPair]) -> _Look:
        """Records of one side with one key: twins only as long as two of them hold it."""
        kind = self._context.kind(suspect.kind)
        side = next(side for side in BOTH if suspect.refs.get(side))
        places = [place for place in suspect.places if place[0] is side]
        seen = [one for _, ref in places if (one := await self._read(kind.name, side, ref)) is not None]
        holding = [one for one in seen if not kind.key_released(_fields(one))]
        owners = [known.get(place) for place in places]
        key = kind.masked_key(_fields(seen[0])) if seen else ""
        if len({kind.key_of(_fields(one)) for one in holding}) < len(holding):
            standing = next(
                (owner for owner in owners if owner is not None and owner.state == PairState.AMBIGUOUS), None
            )
            young = any(self._is_young(one.observation) for one in holding)
            return _Look(
                what="duplicate", refs=suspect.refs, versions={}, key=key, young=young, standing=standing
            )
        left = holding[0].observation.ref if holding else (seen[0].observation.ref if seen else None)
        return await self._look(
            msgspec.structs.replace(suspect, what="", others=(), refs={side: left, side.other: None}), known
        )

    async def _look_for_parent(self, suspect: Suspect, known: Mapping[Place, KnownPair]) -> _Look:
        """It may have come since its own kind was read."""
        side = next(side for side in BOTH if suspect.refs.get(side))
        kind, (field,) = self._context.kind(suspect.kind), suspect.fields
        parent = self._context.mappings[kind.parents[field]]
        standing = next((known[place] for place in suspect.places if place in known), None)
        seen = await self._read(kind.name, side, suspect.refs[side])
        named_one = _fields(seen).get(field) if seen is not None else None
        if seen is None or named_one is None:
            return _Look(what="gone", refs=suspect.refs, versions={})
        natural = parent.write(side, {parent.kind.key[0]: named_one}, None)
        async with self._at_once:
            found = await _patiently(partial(self._systems[side].find, parent.kind.name, natural=natural))
        return _Look(
            what="orphan" if all(one.gone for one in found) else "gone",
            refs=suspect.refs,
            versions=suspect.versions,
            fields=[field],
            key=kind.masked_key(_fields(seen)),
            young=self._is_young(seen.observation),
            standing=standing,
        )

    async def _read(self, kind: str, side: Side, ref: str | None) -> MappedObservation | None:
        """The record as it is now; None where there is none, or not any more."""
        if ref is None:
            return None
        async with self._at_once:
            shown = await _patiently(partial(self._systems[side].read, kind, ref))
        return None if shown is None or shown.gone else self._context.map_observation(shown)

    async def _found(self, kind_name: str, side: Side, there: MappedObservation) -> MappedObservation | None:
        """A record made meanwhile that the state does not tie to this one yet: looked for by natural key."""
        mapping = self._context.mappings[kind_name]
        fields = _fields(there)
        key = mapping.kind.key_of(fields)
        if key is None or mapping.kind.key_released(fields):
            return None
        natural = mapping.write(side, {name: fields.get(name) for name in mapping.kind.key}, None)
        async with self._at_once:
            found = await _patiently(partial(self._systems[side].find, kind_name, natural=natural))
        live = [self._context.map_observation(one) for one in found if not one.gone]
        same = [one for one in live if mapping.kind.key_of(_fields(one)) == key]  # the search may be wider
        return next((one for one in same if not mapping.kind.key_released(_fields(one))), None)

    def _is_over(self, kind: Kind, seen: MappedObservation) -> bool:
        ends = expiry(kind, _fields(seen))
        return ends is not None and ends <= self._context.clock.now()

    def _is_young(self, shown: Observation) -> bool:
        return shown.stamp is not None and abs(self._context.clock.now() - shown.stamp.timestamp()) < YOUNG


def _under_way(look: _Look) -> bool:
    """Is medmost delivering it, or has it hardly had the time to hear of it?"""
    standing = look.standing
    if standing is not None and standing.delivering:
        return True
    heard = standing is not None and all(
        version is None or standing.versions[side] >= version for side, version in look.versions.items()
    )
    return look.young and not heard


def _renewed(suspect: Suspect, look: _Look) -> Suspect:
    if look.what == "duplicate":
        return suspect
    return Suspect(
        kind=suspect.kind, what=look.what, refs=look.refs, versions=look.versions, fields=look.fields
    )


def _finding(suspect: Suspect, look: _Look) -> Finding:
    what = cast(What, suspect.what if look.what == "foreign" else look.what)
    refs = {side.value: look.refs.get(side) for side in BOTH}
    others = list(suspect.others) if look.what == "duplicate" else []
    return Finding(kind=suspect.kind, what=what, refs=refs, key=look.key, fields=look.fields, others=others)


def _fields(seen: MappedObservation) -> Fields:
    return seen.reading.fields if seen.reading is not None else {}


async def _patiently(call: Callable[[], Awaitable[_T]]) -> _T:
    """Repeats a look that met a short outage."""
    for pause in (0.5, 2.0):
        try:
            return await call()
        except Transient as error:
            await asyncio.sleep(min(error.retry_after or pause, 10.0))
    return await call()
