"""The audit itself: read both systems in full, compare digests and report the unknown differences.

The comparison is independent of the merge and the stored baselines. The database is used to determine whether
a difference is already waiting for an operator, and to match records that have released their natural key.
Neither the systems nor the database are modified.
"""

from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import msgspec
import structlog

from medmost.domain.appointments.bookable import SLOT
from medmost.domain.errors import Refused, Transient
from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Side
from medmost.domain.states import PairState
from medmost.features.reconciliation.audit.confirmation import (
    CONFIRMATION_DELAYS,
    Candidate,
    CandidateVerdict,
    Confirmer,
)
from medmost.features.reconciliation.audit.copies import CopyChecker
from medmost.features.reconciliation.audit.digest import Digester
from medmost.features.reconciliation.audit.documents import document_findings
from medmost.features.reconciliation.audit.known_state import (
    OPEN_STATES,
    KnownPair,
    RecordLocation,
    cannot_be_created,
    duplicate_owner,
    explain_difference,
    find_known_pairs,
    is_replaced,
    is_unsent,
    one_sided_category,
    refine_finding_type,
    under_previous_numbers,
    withdrawn_documents,
)
from medmost.features.reconciliation.audit.marked_results import closed_slots
from medmost.features.reconciliation.audit.reservations import leaked_slot_findings
from medmost.features.reconciliation.audit.scan import RecordLoader
from medmost.features.reconciliation.audit.schemas import (
    MISSING_AT,
    WRONG_COPIES,
    AuditFinding,
    AuditReport,
    KindCounts,
)
from medmost.features.reconciliation.audit.scratch_db import ScratchDb, in_thread
from medmost.features.reconciliation.audit.sql_compare import ComparedObject, SqlComparison
from medmost.features.reconciliation.audit.trial_effects import explain_by_trial
from medmost.mapping.version import kind_hash
from medmost.store.database import Database
from medmost.store.records.pair_counts import count_at_side
from medmost.sync.pairs.context import Context
from medmost.systems.channels import EXCHANGE
from medmost.systems.contract import System

log = structlog.get_logger()
Progress = Callable[[str, int, int | None], None]
"""A callback that receives the kind, the number of records read and the total, if the systems report one."""
DIGEST_VERSION = 4
"""The version of the digest format. Increment it when the format changes, to invalidate cached digests."""
MAX_CANDIDATES = 2_000
"""The maximum number of pending candidates. If most of so many persist, the systems are out of sync."""


async def audit(
    context: Context,
    database: Database,
    systems: Mapping[Side, System],
    kinds: Sequence[str],
    progress: Progress,
    *,
    mapping: str = "",
    pauses: Sequence[float] = CONFIRMATION_DELAYS,
    memory: int = 512,
    notes: Path | None = None,
    starts_ms: Mapping[tuple[str, Side], int] | None = None,
) -> AuditReport:
    """Compare both systems, one kind at a time.

    If a system remains unavailable, its error is propagated, because a partial audit would be misleading.

    Args:
        mapping: The hash of the mappings, which is stored in the report.
        pauses: The delay before each round of reads, in seconds.
        memory: The memory limit of the scratch database, in megabytes.
        notes: The file that caches the digests of records that need no consent, so that the next audit maps
            only changed records.
        starts_ms: The first modification time of each list that is not read in full, by kind and side.
    """
    with await in_thread(ScratchDb, memory, notes) as scratch_db:
        auditor = _Audit(context, database, systems, progress, scratch_db)
        auditor.report.mapping = mapping
        for kind in kinds:
            await auditor.compare(context.kind(kind), pauses, starts_ms or {})
    return await auditor.confirm(pauses)


def _now(context: Context) -> str:
    return datetime.fromtimestamp(context.clock.now(), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def digest_cache_key(context: Context, kind: Kind) -> str:
    """Return a cache key for a kind's digests.

    It covers the digest format, the mapping, the synchronized fields, the sides that request records on
    demand and the history horizon.
    """
    dependencies = ",".join(
        [*(field.name for field in kind.fields if field.only is None), *kind.on_demand_sides]
    )
    if kind.name in context.horizons:
        dependencies += f" {context.horizons[kind.name].days}"
    return f"{DIGEST_VERSION} {kind.name} {kind_hash(context.mappings[kind.name].rule)} {dependencies}"


class Classifier:
    """The report of an audit in progress, and the candidates that need confirmation."""

    def __init__(self, context: Context, database: Database, systems: Mapping[Side, System]) -> None:
        self._context = context
        self._database = database
        self._systems = systems
        self.report = AuditReport(started=_now(context))
        self.digesters: dict[str, Digester] = {}
        self.candidates: list[Candidate] = []
        self._is_out_of_sync = False
        self.copies = {
            name: CopyChecker(context, database, systems, context.kind(name)) for name in context.mappings
        }

    async def confirm_copies(self, pauses: Sequence[float] = CONFIRMATION_DELAYS) -> None:
        """Report the candidate copies that are outdated or misplaced."""
        for checker in self.copies.values():
            for finding in await checker.confirm(pauses):
                self.report.find(finding)

    async def confirm(self, pauses: Sequence[float] = CONFIRMATION_DELAYS) -> AuditReport:
        """Read the candidates again, and return the finished report."""
        await self.confirm_copies(pauses)
        if self._is_out_of_sync:  # the first round has already run
            pauses = pauses[1:] or pauses
        confirmer = Confirmer(self._context, self._database, self._systems, self.digesters, pauses)
        confirmed = await confirmer.confirm(self.candidates)
        explained = await self._explain_by_trial([candidate for candidate, _ in confirmed])
        for position, (candidate, verdict) in enumerate(confirmed):
            self.add_verdict(candidate, explained.get(position, verdict) if verdict.finding else verdict)
        self.report.finished = _now(self._context)
        return self.report

    async def _explain_by_trial(self, candidates: Sequence[Candidate]) -> dict[int, CandidateVerdict]:
        explain = partial(explain_by_trial, context=self._context, candidates=candidates)
        return await self._database.read(explain) if candidates else {}

    async def check_side_effects(self, kind: str) -> None:
        """Compare the documents of a kind with their registry, and reserved slots with their visits."""
        for finding in await leaked_slot_findings(self._systems, kind):
            self.report.find(finding)
        try:
            findings = await document_findings(self._context, self._database, self._systems, kind)
        except (Refused, Transient) as error:
            log.warning("the registry search failed, so the audit skips the comparison", code=error.code)
            is_temporary = isinstance(error, Transient)
            self.report.kinds[kind].increment(
                "registry_unavailable" if is_temporary else "registry_unsearchable"
            )
            return
        for finding in findings:
            if finding.what == "document_unknown":  # the clinic's other software may have registered it
                self.report.kinds[kind].increment(finding.what)
                self.report.list_foreign(finding)
            elif finding.what == "document_erased":  # not listed, because the ID would identify the patient
                self.report.kinds[kind].increment(finding.what)
            else:
                self.report.find(finding)

    async def _withdrawn(self, kind: str, refs: Sequence[str | None]) -> set[str]:
        if not self._context.kind(kind).sole_writer_sides:
            return set()
        return await self._database.read(
            lambda tx: withdrawn_documents(tx, self._context, filter(None, refs))
        )

    async def add_earlier_findings(self, findings: Sequence[AuditFinding]) -> None:
        """Add the findings of an earlier audit to the candidates, unless their documents are withdrawn."""
        for kind in dict.fromkeys(finding.kind for finding in findings):
            own = [finding for finding in findings if finding.kind == kind]
            withdrawn = await self._withdrawn(
                kind, [finding.refs.get(Side.GOSUSLUGI.value) for finding in own]
            )
            for finding in own:
                if finding.refs.get(Side.GOSUSLUGI.value) not in withdrawn:
                    self._add_earlier_finding(finding)

    def _add_earlier_finding(self, finding: AuditFinding) -> None:
        if finding.kind not in self.digesters:
            self.report.kinds[finding.kind] = KindCounts()
            self.digesters[finding.kind] = Digester(self._context.kind(finding.kind))
        copy_ref, source_ref = (finding.refs.get(side.value) or "" for side in BOTH)
        may_have_returned_copy = finding.what == MISSING_AT[Side.GOSUSLUGI] and bool(copy_ref)
        if finding.what in WRONG_COPIES or may_have_returned_copy:
            self.copies[finding.kind].candidates.add((copy_ref, source_ref))
        if finding.what in WRONG_COPIES:
            return
        candidate = Candidate(
            kind=finding.kind,
            what=finding.what,
            refs={side: finding.refs.get(side.value) for side in BOTH},
            versions={},
            others=tuple(finding.others),
            fields=finding.fields,
        )
        self._add_candidate(candidate, foreign=False)

    async def classify_batch(self, kind: Kind, counts: KindCounts, batch: Sequence[ComparedObject]) -> None:
        """Count the mismatches that the stored pairs explain, and add the others to the candidates."""
        if kind.name == SLOT:
            closed = await self._database.read(partial(closed_slots, context=self._context, mismatches=batch))
            others = [
                item for item in batch if item.what != "differing" or item.refs[Side.GOSUSLUGI] not in closed
            ]
            counts.increment("level", len(batch) - len(others))
            batch = others
        if withdrawn := await self._withdrawn(kind.name, [item.refs[Side.GOSUSLUGI] for item in batch]):
            counts.former += sum(
                item.refs[Side.GOSUSLUGI] in withdrawn for item in batch if item.what != "orphan"
            )
            batch = [item for item in batch if item.refs[Side.GOSUSLUGI] not in withdrawn]
        locations = [location for mismatch in batch for location in _locations(mismatch)]
        known = await self._database.read(partial(find_known_pairs, kind=kind.name, locations=locations))
        unknown = []
        for mismatch in (part for whole in batch for part in self._separate(kind, whole, known)):
            wrong_copy = next(
                filter(None, map(self.copies[kind.name].reported.get, _locations(mismatch))), None
            )
            remainder = mismatch if wrong_copy is None else _source_alone(mismatch, wrong_copy)
            if remainder is not None:
                if (classified := self._classify(kind, counts, remainder, known)) is not None:
                    unknown.append(classified)
            elif wrong_copy is not None and wrong_copy.what in WRONG_COPIES:
                counts.increment(mismatch.what)
                wrong_copy.is_level &= mismatch.what == "orphan"
        explained = await self._explain_by_trial([candidate for candidate, _ in unknown])
        for position, (candidate, foreign) in enumerate(unknown):
            if position in explained:
                self.add_verdict(candidate, explained[position])
                continue
            if len(self.candidates) >= MAX_CANDIDATES and not self._is_out_of_sync:
                await self._dismiss_candidates()
            self._add_candidate(candidate, foreign)

    def _separate(
        self, kind: Kind, mismatch: ComparedObject, known: Mapping[RecordLocation, KnownPair]
    ) -> list[ComparedObject]:
        """Separate a held record from a clinic's record that has the same key, but has had another copy.

        The hold would otherwise explain the difference, and hide that the other copy is lost.
        """
        held, source = (known.get((side, mismatch.refs.get(side) or "")) for side in BOTH)
        if held is None or source is None or held.pair == source.pair or held.state not in OPEN_STATES:
            return [mismatch]
        is_reported = not self.copies[kind.name].reported.keys().isdisjoint(_locations(mismatch))
        if is_reported or mismatch.what != "differing" or not source.refs[Side.GOSUSLUGI]:
            return [mismatch]
        return [_alone(mismatch, side) for side in BOTH]

    async def _dismiss_candidates(self) -> None:
        """Make room for more candidates. Any number can be harmless, such as records that just changed."""
        confirmer = Confirmer(self._context, self._database, self._systems, self.digesters)
        candidates = self.candidates
        self.candidates = []
        for candidate, verdict in zip(candidates, await confirmer.check_once(candidates), strict=True):
            if verdict is None or verdict.finding is not None:
                self.candidates.append(candidate)
            else:
                self.add_verdict(candidate, verdict)
        self._is_out_of_sync = 2 * len(self.candidates) > MAX_CANDIDATES

    def _classify(
        self,
        kind: Kind,
        counts: KindCounts,
        mismatch: ComparedObject,
        known: Mapping[RecordLocation, KnownPair],
    ) -> tuple[Candidate, bool] | None:
        """Count a replaced record or a known difference, or return a candidate and whether it is foreign."""
        owners = [known[location] for location in _locations(mismatch) if location in known]
        known_pair = owners[0] if owners else None
        if mismatch.what == "orphan" and kind.patient not in mismatch.fields and is_unsent(kind, known_pair):
            return None
        what = refine_finding_type(mismatch.what, mismatch.versions, known_pair)
        if what == "duplicate":
            known_pair = duplicate_owner(owners)
        if what != "orphan":
            counts.differ_in(mismatch.fields)
        side = next(side for side in BOTH if mismatch.refs[side])
        missing = what == MISSING_AT[side.other]
        ref = mismatch.refs[side] or ""
        if missing and is_replaced(kind, side, ref, known_pair, is_released=mismatch.is_released):
            counts.former += 1
            return None
        foreign = (
            missing
            and cannot_be_created(kind, side.other)
            and (known_pair is None or known_pair.state == PairState.FOREIGN)
        )
        has_gone_back = known_pair is not None and known_pair.is_newer_than(mismatch.versions)
        state, unexplained = explain_difference(
            kind, what, mismatch.fields, known_pair, has_gone_back=has_gone_back
        )
        if state is not None and not foreign:
            counts.enter_known(what, state)
            return None
        candidate = Candidate(
            kind=kind.name,
            what=what,
            refs=mismatch.refs,
            versions=mismatch.versions,
            others=mismatch.others,
            fields=unexplained,
        )
        return candidate, foreign

    def _add_candidate(self, candidate: Candidate, foreign: bool) -> None:
        if len(self.candidates) < MAX_CANDIDATES:
            self.candidates.append(candidate)
        else:
            self.add_verdict(candidate, _verdict_without_confirmation(candidate, foreign))

    def add_verdict(self, candidate: Candidate, verdict: CandidateVerdict) -> None:
        """Add a verdict to the counts and findings of the report."""
        counts = self.report.kinds[candidate.kind]
        if verdict.account == "foreign" and verdict.finding is not None:
            self.report.list_foreign(verdict.finding)
        elif verdict.finding is not None:
            self.report.find(verdict.finding)
        elif verdict.state is not None:
            counts.enter_known(verdict.account, verdict.state)
        elif verdict.account != "gone":
            counts.increment(verdict.account)


class _Audit(Classifier):
    """An audit that reads entire lists and compares their digests."""

    def __init__(
        self,
        context: Context,
        database: Database,
        systems: Mapping[Side, System],
        progress: Progress,
        scratch_db: ScratchDb,
    ) -> None:
        super().__init__(context, database, systems)
        self._progress = progress
        self._scratch_db = scratch_db
        self._comparisons: dict[str, SqlComparison] = {}

    async def compare(
        self, kind: Kind, pauses: Sequence[float], starts_ms: Mapping[tuple[str, Side], int]
    ) -> None:
        """Read and compare all records of one kind."""
        cipher = self._context.cipher
        rules = digest_cache_key(self._context, kind)
        secret = None if kind.personal else cipher.blind("audit", rules)
        digester = self.digesters[kind.name] = Digester(
            kind, secret, cipher.blind("audit", "references"), self._context.horizons.get(kind.name)
        )
        reader = RecordLoader(
            self._context,
            self._database,
            self._systems,
            partial(self._progress, kind.name),
            self.copies[kind.name],
        )
        name = cipher.blind("audit name", rules)[:6].hex()
        comparison = await in_thread(
            partial(SqlComparison, self._scratch_db, digester, name=name, temporary=kind.personal)
        )
        self._comparisons[kind.name] = comparison
        await reader.load_into(comparison, digester, starts_ms)
        await in_thread(comparison.classify, self._context.clock.now())
        counts = self.report.kinds[kind.name] = _initial_counts(kind, comparison)
        counts.recalled = reader.cache_hits
        counts.skipped = reader.skipped
        counts.from_list = reader.from_list
        await self._compare_totals(kind, counts, reader)
        await self.confirm_copies(pauses)
        batches = comparison.mismatches()
        while (batch := await in_thread(next, batches, None)) is not None:
            await self.classify_batch(kind, counts, batch)
        await self._find_orphans(kind, counts, comparison)
        await self.check_side_effects(kind.name)

    async def _compare_totals(self, kind: Kind, counts: KindCounts, reader: RecordLoader) -> None:
        """Record each system's reported total, any shortfall in the records read, and the stored count."""
        for side in BOTH:
            reported = counts.said[side.value] = reader.totals.get(side)
            counts.unlisted += max(0, (reported or 0) - counts.listed.get(side.value, 0))
            counts.held[side.value] = await count_at_side(self._database, side, kind.name)

    async def _find_orphans(self, kind: Kind, counts: KindCounts, comparison: SqlComparison) -> None:
        for field, parent in kind.parents.items():
            if parent not in self._comparisons or len(self._context.kind(parent).key) > 1:
                continue  # the parent kind was not read or has a composite key, so it cannot be checked
            if self._context.kind(parent).channel != EXCHANGE and not kind.field(field).required:
                continue  # only the exchange API resolves an optional reference, such as a branch's parent
            batches = comparison.orphans(field, self._comparisons[parent])
            # A channel that has no list of parents, such as КУ ФЭР, cannot show that one is missing.
            unlisted = self._context.kind(parent).on_demand_sides
            while (batch := await in_thread(next, batches, None)) is not None:
                orphans = [item for item in batch if not any(item.refs.get(side) for side in unlisted)]
                if field == kind.patient:
                    orphans = await self._without_renumbered(kind, orphans)
                await self.classify_batch(kind, counts, orphans)

    async def _without_renumbered(
        self, kind: Kind, orphans: Sequence[ComparedObject]
    ) -> list[ComparedObject]:
        """Omit the records that the stored pairs show to have a previous policy number."""
        located = {_locations(orphan)[0]: orphan for orphan in orphans}
        versions = {(side, ref): orphan.versions[side] for (side, ref), orphan in located.items()}
        explained = await self._database.read(
            partial(under_previous_numbers, kind=kind.name, versions=versions)
        )
        return [orphan for location, orphan in located.items() if location not in explained]


def _verdict_without_confirmation(candidate: Candidate, foreign: bool) -> CandidateVerdict:
    finding = AuditFinding(
        kind=candidate.kind,
        what=candidate.what,  # type: ignore[arg-type]  # a mismatch from the SQL comparison is always a What
        refs={side.value: candidate.refs.get(side) for side in BOTH},
        fields=candidate.fields,
        others=list(candidate.others),
    )
    return CandidateVerdict(account="foreign" if foreign else candidate.what, finding=finding)


def _source_alone(mismatch: ComparedObject, wrong_copy: AuditFinding) -> ComparedObject | None:
    """Return the clinic's record that only shares its key with a wrong copy. Its own copy may be lost."""
    if not mismatch.refs.get(Side.EMIAS) or wrong_copy.refs[Side.EMIAS.value]:
        return None
    return _alone(mismatch, Side.EMIAS)


def _alone(mismatch: ComparedObject, side: Side) -> ComparedObject:
    """Return one of two matched records as a record without a counterpart."""
    return msgspec.structs.replace(
        mismatch,
        what=MISSING_AT[side.other],
        refs={**mismatch.refs, side.other: None},
        versions={**mismatch.versions, side.other: None},
        others=(),
        fields=(),
    )


def _locations(mismatch: ComparedObject) -> list[RecordLocation]:
    locations = [(side, ref) for side in BOTH if (ref := mismatch.refs.get(side))]
    return locations + [(locations[0][0], ref) for ref in mismatch.others]


def _initial_counts(kind: Kind, comparison: SqlComparison) -> KindCounts:
    """Return the counts that do not depend on confirmation."""
    counts = KindCounts()
    for (side, category), count in comparison.records().items():
        counts.listed[side.value] = counts.listed.get(side.value, 0) + count
        if category != "gone":
            counts.increment(side.value, count)
        if category in ("no_consent", "expired"):
            counts.increment(category, count)
    for category, count in comparison.count_without_confirmation().items():
        if category == "rejected":
            at_emias = comparison.count_valid_only_at_emias()
            counts.increment(one_sided_category(kind, Side.EMIAS), at_emias)
            counts.increment(one_sided_category(kind, Side.GOSUSLUGI), count - at_emias)
        else:
            counts.increment(category, count)
    return counts
