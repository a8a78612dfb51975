"""Confirmation of possible differences, because records continue to change during an audit.

A difference is confirmed only if the records still differ when they are read again, and neither has changed
since the previous check. Changes that medmost is delivering or has not yet received get a short grace period.
"""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial
from typing import cast, get_args

import msgspec

from medmost.domain.duplicates import details_of
from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Fields, Observation, Side
from medmost.domain.states import PairState
from medmost.features.reconciliation.audit.digest import Digester, is_valid_alone
from medmost.features.reconciliation.audit.known_state import (
    KnownPair,
    RecordLocation,
    cannot_be_created,
    duplicate_owner,
    explain_difference,
    find_known_pairs,
    forwarded_requests,
    is_previous_id,
    is_replaced,
    one_sided_category,
    refine_finding_type,
)
from medmost.features.reconciliation.audit.marked_results import differing_fields
from medmost.features.reconciliation.audit.reads import read_record
from medmost.features.reconciliation.audit.schemas import MISSING_AT, AuditFinding, What
from medmost.store.database import Database
from medmost.store.records.consents import links
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.systems.contract import System
from medmost.systems.retries import with_retries

CONFIRMATION_DELAYS = (0.0, 2.0, 5.0)
"""The delay before each round of checks, in seconds."""
RECENT_CHANGE_SECONDS = 900.0
"""The time in seconds within which a change may not have been received yet: the maximum polling interval."""
MAX_CONCURRENT_READS = 16


class Candidate(msgspec.Struct, kw_only=True):
    """An object that appears to be out of sync and is not already waiting for an operator."""

    kind: str
    what: str
    refs: dict[Side, str | None]
    versions: dict[Side, int | None]
    others: tuple[str, ...] = ()  # for a duplicate, the other references on the same side
    fields: list[str] = []

    @property
    def locations(self) -> list[RecordLocation]:
        duplicates = [(side, ref) for side in BOTH for ref in self.others if self.refs.get(side)]
        return [(side, ref) for side in BOTH if (ref := self.refs.get(side))] + duplicates


class CandidateVerdict(msgspec.Struct, kw_only=True):
    """The result of checking a candidate.

    `account` is the report category. `state` is set if an open pair state explains the difference, and
    `finding` is set if the difference is confirmed or the record is foreign.
    """

    account: str
    state: str | None = None
    finding: AuditFinding | None = None


class _CheckResult(msgspec.Struct, kw_only=True):
    # Either a `What` or a final category: level, gone, rejected, foreign, former, no_consent or expired.
    what: str
    refs: dict[Side, str | None]
    versions: dict[Side, int | None]
    fields: list[str] = []
    key: str = ""
    is_recent: bool = False
    known: KnownPair | None = None
    has_gone_back: bool = False  # to an earlier version that is not restricted


class Confirmer:
    """A checker that reads candidates again until each is confirmed or dismissed."""

    def __init__(
        self,
        context: Context,
        database: Database,
        systems: Mapping[Side, System],
        digesters: Mapping[str, Digester],
        pauses: Sequence[float] = CONFIRMATION_DELAYS,
    ) -> None:
        self._context = context
        self._database = database
        self._systems = systems
        self._digesters = digesters
        self._pauses = pauses
        self._semaphore = asyncio.Semaphore(MAX_CONCURRENT_READS)

    async def confirm(self, candidates: Sequence[Candidate]) -> list[tuple[Candidate, CandidateVerdict]]:
        """Return a verdict for each candidate. Errors from the systems are propagated."""
        verdicts: list[tuple[Candidate, CandidateVerdict]] = []
        pending = list(candidates)
        for attempt, pause in enumerate(self._pauses, 1):
            if not pending:
                break
            await asyncio.sleep(pause)
            checks = await self._check_all(pending)
            undecided: list[Candidate] = []
            for candidate, check in zip(pending, checks, strict=True):
                verdict = self._decide(candidate, check, last=attempt == len(self._pauses))
                if verdict is not None:
                    verdicts.append((candidate, verdict))
                else:
                    undecided.append(_updated_candidate(candidate, check))
            pending = undecided
        return verdicts

    async def check_once(self, candidates: Sequence[Candidate]) -> list[CandidateVerdict | None]:
        """Return the verdict of a single round for each candidate, or None if it is undecided."""
        checks = zip(candidates, await self._check_all(candidates), strict=True)
        return [self._decide(candidate, check, last=False) for candidate, check in checks]

    def _decide(self, candidate: Candidate, check: _CheckResult, *, last: bool) -> CandidateVerdict | None:
        """Return the verdict for a check, or None if the candidate must be checked again."""
        kind = self._context.kind(candidate.kind)
        if check.what not in get_args(What):
            return CandidateVerdict(
                account=check.what, finding=_finding(candidate, check) if check.what == "foreign" else None
            )
        state, fields = explain_difference(
            kind, check.what, check.fields, check.known, has_gone_back=check.has_gone_back
        )
        if state is not None:
            return CandidateVerdict(account=check.what, state=state)
        check.fields = fields
        unchanged = check.what == candidate.what and check.versions == candidate.versions
        if unchanged and (last or not _may_be_in_transit(check)):
            return CandidateVerdict(account=check.what, finding=_finding(candidate, check))
        return CandidateVerdict(account="moving") if last else None

    # ------------------------------------------------------------ checks
    async def _check_all(self, candidates: Sequence[Candidate]) -> list[_CheckResult]:
        locations: dict[str, list[RecordLocation]] = {}
        for candidate in candidates:
            locations.setdefault(candidate.kind, []).extend(candidate.locations)

        def query(tx: Transaction) -> dict[str, dict[RecordLocation, KnownPair]]:
            return {
                kind: find_known_pairs(tx, kind, kind_locations) for kind, kind_locations in locations.items()
            }

        known = await self._database.read(query)
        return list(
            await asyncio.gather(*(self._check(candidate, known[candidate.kind]) for candidate in candidates))
        )

    async def _check(self, candidate: Candidate, known: Mapping[RecordLocation, KnownPair]) -> _CheckResult:
        if candidate.what == "duplicate" and candidate.others:
            return await self._check_duplicates(candidate, known)
        if candidate.what == "orphan":
            return await self._check_orphan(candidate, known)
        known_pair = next((known[location] for location in candidate.locations if location in known), None)
        refs = dict(candidate.refs)
        if known_pair is not None and not is_previous_id(Side.EMIAS, refs.get(Side.EMIAS), known_pair):
            refs = {side: refs.get(side) or known_pair.refs[side] for side in BOTH}
        records = {side: await self._read(candidate.kind, side, ref) for side, ref in refs.items()}
        return await self._compare_records(candidate, known_pair, records, refs)

    async def _compare_records(
        self,
        candidate: Candidate,
        known_pair: KnownPair | None,
        records: dict[Side, MappedObservation | None],
        refs: dict[Side, str | None],
    ) -> _CheckResult:
        for side in BOTH:
            counterpart = records.get(side.other)
            if records.get(side) is None and counterpart is not None and not refs.get(side):
                records[side] = await self._find_counterpart(candidate.kind, side, counterpart)
        present = {side: record for side, record in records.items() if record is not None}
        versions = {
            side: record.observation.version if (record := records.get(side)) else None for side in BOTH
        }
        current_refs = {
            side: record.observation.ref if (record := records.get(side)) else None for side in BOTH
        }
        check = _CheckResult(what="gone", refs=current_refs, versions=versions, known=known_pair)
        if present:
            record = next(iter(present.values()))
            check.key = self._context.kind(candidate.kind).masked_key(_fields(record))
            check.is_recent = any(self._is_recent(record.observation) for record in present.values())
            check.what, check.fields = await self._classify(candidate.kind, present, known_pair)
            check.what = refine_finding_type(check.what, versions, known_pair)
            source = present.get(Side.EMIAS)
            if source and source.reading and not source.reading.restricted and known_pair:
                check.has_gone_back = known_pair.is_newer_than(versions)
        return check

    async def _classify(
        self, kind_name: str, present: dict[Side, MappedObservation], known_pair: KnownPair | None
    ) -> tuple[str, list[str]]:
        kind = self._context.kind(kind_name)
        digester = self._digesters[kind_name]
        first = next(iter(present.values()))
        locations = [(side, record.observation.ref) for side, record in present.items()]

        def is_excluded(tx: Transaction) -> bool:
            has_no_link = links.is_excluded(
                tx, self._context.cipher, first.patient_index, personal=kind.personal
            )
            return has_no_link and not forwarded_requests(tx, self._context, kind_name, locations)

        if await self._database.read(is_excluded):
            return "no_consent", []
        if all(self._is_expired(kind, record) for record in present.values()):
            return "expired", []
        invalid_fields = [
            problem.field
            for record in present.values()
            if record.reading
            for problem in record.reading.problems
        ]
        if invalid_fields:
            return "invalid", list(dict.fromkeys(invalid_fields))
        if len(present) == 2:
            compare = partial(differing_fields, context=self._context, digester=digester, records=present)
            differing = await self._database.read(partial(compare, pair_id=known_pair and known_pair.pair))
            if kind.patient in differing and present[Side.EMIAS].patient_index in await self._numbers_of(
                present[Side.GOSUSLUGI]
            ):
                differing.remove(str(kind.patient))
            return ("differing", differing) if differing else ("level", [])
        (side, only), *_ = present.items()
        if is_valid_alone(kind, side, _fields(only)):
            return one_sided_category(kind, side), []
        is_released = kind.key_released(_fields(only))
        ref = only.observation.ref
        is_moved = is_released and known_pair is None and only.moved_to is not None
        if is_moved or is_replaced(kind, side, ref, known_pair, is_released=is_released):
            return "former", []
        unknown = known_pair is None or known_pair.state == PairState.FOREIGN
        if unknown and cannot_be_created(kind, side.other):
            return "foreign", []
        return MISSING_AT[side.other], []

    async def _check_duplicates(
        self, candidate: Candidate, known: Mapping[RecordLocation, KnownPair]
    ) -> _CheckResult:
        """Check records on one side that had the same key. They are duplicates if two still hold it."""
        kind = self._context.kind(candidate.kind)
        side = next(side for side in BOTH if candidate.refs.get(side))
        locations = [location for location in candidate.locations if location[0] is side]
        records = [
            record for _, ref in locations if (record := await self._read(kind.name, side, ref)) is not None
        ]
        key_holders = [record for record in records if not kind.key_released(_fields(record))]
        owners = [known.get(location) for location in locations]
        key = kind.masked_key(_fields(records[0])) if records else ""
        identities = {
            (kind.key_of(fields), details_of(kind.name, fields)) for fields in map(_fields, key_holders)
        }
        if len(identities) < len(key_holders):
            known_pair = duplicate_owner([owner for owner in owners if owner is not None])
            recent = any(self._is_recent(record.observation) for record in key_holders)
            return _CheckResult(
                what="duplicate",
                refs=candidate.refs,
                versions={},
                key=key,
                is_recent=recent,
                known=known_pair,
            )
        remaining_ref = (
            key_holders[0].observation.ref
            if key_holders
            else (records[0].observation.ref if records else None)
        )
        return await self._check(
            msgspec.structs.replace(
                candidate, what="", others=(), refs={side: remaining_ref, side.other: None}
            ),
            known,
        )

    async def _check_orphan(
        self, candidate: Candidate, known: Mapping[RecordLocation, KnownPair]
    ) -> _CheckResult:
        """Search for an orphan's parent, which may have been created after the parent kind was read."""
        side = next(side for side in BOTH if candidate.refs.get(side))
        kind = self._context.kind(candidate.kind)
        (field,) = candidate.fields
        parent = self._context.mappings[kind.parents[field]]
        known_pair = next((known[location] for location in candidate.locations if location in known), None)
        record = await self._read(kind.name, side, candidate.refs[side])
        parent_key = _fields(record).get(field) if record is not None else None
        if record is None or parent_key is None:
            return _CheckResult(what="gone", refs=candidate.refs, versions={})
        if field == kind.patient and await self._has_renumbered_policy(record):
            return _CheckResult(what="gone", refs=candidate.refs, versions={})
        natural = parent.write(side, {parent.kind.key[0]: parent_key}, None)
        async with self._semaphore:
            system = self._systems[side]
            matches = await with_retries(partial(system.find, parent.kind.name, natural=natural))
        return _CheckResult(
            what="orphan" if all(match.gone for match in matches) else "gone",
            refs=candidate.refs,
            versions=candidate.versions,
            fields=[field],
            key=kind.masked_key(_fields(record)),
            is_recent=self._is_recent(record.observation),
            known=known_pair,
        )

    async def _numbers_of(self, record: MappedObservation) -> frozenset[bytes]:
        """Return the blind indexes of all numbers of the record's patient (rule: former-numbers-count)."""
        if record.patient_index is None:
            return frozenset()
        return await self._database.read(partial(patients.group, patient=record.patient_index))

    async def _has_renumbered_policy(self, record: MappedObservation) -> bool:
        """Return whether the record has a previous number of a policy that still exists."""
        numbers = [record.patient_index] if record.patient_index else []
        return bool(await self._database.read(partial(patients.renumbered, numbers=numbers)))

    async def _read(self, kind: str, side: Side, ref: str | None) -> MappedObservation | None:
        """Fetch the current record. Return None if it does not exist or has been deleted."""
        if ref is None:
            return None
        async with self._semaphore:
            observation = await read_record(self._context, self._database, self._systems[side], kind, ref)
        return None if observation is None or observation.gone else self._context.map_observation(observation)

    async def _find_counterpart(
        self, kind_name: str, side: Side, counterpart: MappedObservation
    ) -> MappedObservation | None:
        """Search by natural key for a record that was created during the audit and is not paired yet."""
        mapping = self._context.mappings[kind_name]
        fields = _fields(counterpart)
        key = mapping.kind.key_of(fields)
        if key is None or mapping.kind.key_released(fields):
            return None
        natural = mapping.write(side, {name: fields.get(name) for name in mapping.kind.key}, None)
        async with self._semaphore:
            system = self._systems[side]
            matches = await with_retries(partial(system.find, kind_name, natural=natural))
        live = [self._context.map_observation(record) for record in matches if not record.gone]
        # The search may also return records with a different key.
        exact = [record for record in live if mapping.kind.key_of(_fields(record)) == key]
        return next((record for record in exact if not mapping.kind.key_released(_fields(record))), None)

    def _is_expired(self, kind: Kind, record: MappedObservation) -> bool:
        return self._context.is_past(kind.name, _fields(record), self._context.clock.now())

    def _is_recent(self, observation: Observation) -> bool:
        return (
            observation.stamp is not None
            and abs(self._context.clock.now() - observation.stamp.timestamp()) < RECENT_CHANGE_SECONDS
        )


def _may_be_in_transit(check: _CheckResult) -> bool:
    """Return whether the change is being delivered, or is recent and has not been received yet."""
    known_pair = check.known
    if known_pair is not None and known_pair.delivering:
        return True
    received = known_pair is not None and all(
        version is None or known_pair.versions[side] >= version for side, version in check.versions.items()
    )
    return check.is_recent and not received


def _updated_candidate(candidate: Candidate, check: _CheckResult) -> Candidate:
    if check.what == "duplicate":
        return candidate
    return Candidate(
        kind=candidate.kind, what=check.what, refs=check.refs, versions=check.versions, fields=check.fields
    )


def _finding(candidate: Candidate, check: _CheckResult) -> AuditFinding:
    what = cast(What, candidate.what if check.what == "foreign" else check.what)
    refs = {side.value: check.refs.get(side) for side in BOTH}
    others = list(candidate.others) if check.what == "duplicate" else []
    return AuditFinding(
        kind=candidate.kind, what=what, refs=refs, key=check.key, fields=check.fields, others=others
    )


def _fields(record: MappedObservation) -> Fields:
    return record.reading.fields if record.reading is not None else {}
