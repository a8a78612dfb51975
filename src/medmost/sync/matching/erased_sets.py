"""Continue the sets of an erased patient's documents after a new link (rule: copy-outlasts-erasure).

A set's ID is the ID of its pair, so the pair is stored again under that ID. A booking through КУ ФЭР whose
visit has passed since the erasure is paired again in the same way, because its last status is unreported.
"""

from msgspec.structs import replace

from medmost.domain.kinds import Ending
from medmost.domain.pair import Pair
from medmost.domain.record import Side, SideState, Summary
from medmost.domain.results.pair_part import ErasedSet, SetContent
from medmost.domain.states import Hold, Presence
from medmost.domain.summaries import is_cancelled
from medmost.domain.visibility import is_on_display
from medmost.store import erasure
from medmost.store.channels import documents
from medmost.store.records import counterparts, refs
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import erased_records
from medmost.store.records.patients.erased_records import ErasedRecordId
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.indexes.clinics import known_clinic
from medmost.sync.pairs.registered_documents import published_clinic, registry_entries
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet

type Sets = dict[tuple[str, str], ErasedSet]
"""Sets by their data type and ID."""


def retain_set(work: WorkingSet, row: PairRow, *, is_wrong: bool) -> None:
    """Store the identity of a record's documents, if it has any, before its patient is erased."""
    pair = row.pair
    kind = work.context.declared_kind(pair.kind)
    earlier = pair.result.erased_set
    # A copy that was separated from its record has another pair's set.
    if kind.ending is not Ending.VERSION or pair.closed or pair.gosuslugi.ref not in (None, str(pair.id)):
        return
    versions = (pair.gosuslugi.version, documents.last_submitted_version(work.tx, pair.id))
    if (version := max(*versions, earlier.version if earlier else 0)) < 1 or row.patient_index is None:
        return
    if not is_on_display(pair):
        content = SetContent.NOTHING
    elif is_wrong:
        content = SetContent.WRONG
    else:
        content = SetContent.CANCELLATION if is_cancelled(kind, pair.gosuslugi) else SetContent.RECORD
    is_current = content is SetContent.RECORD or is_cancelled(kind, pair.emias)
    made_from = pair.emias.version if is_current and not is_wrong else -1
    clinic = published_clinic(work.tx, work.context, pair) or known_clinic(work.tx, row)
    retained = ErasedSet(version, content, pair.emias.ref, made_from, registry_entries(work, row), clinic)
    record = ErasedRecordId(pair.kind, Side.GOSUSLUGI.value, str(pair.id), None, retained)
    erased_records.add(work.tx, work.context.cipher, row.patient_index, [record])


def find_sets(tx: Transaction, context: Context, patient: bytes) -> Sets:
    """Return the sets of an erased patient. Call this before a new link removes the stored IDs."""
    records = erased_records.of_patient(tx, context.cipher, patient) if context.cipher.has_erasures else []
    sources = {record[:3]: record.counterpart for record in records if record.counterpart}
    sets: Sets = {}
    for kind, side, ref, copy, retained in records:
        ending = context.declared_kind(kind).ending if kind in context.mappings else Ending.DELETION
        is_unreported = ending is Ending.STATUS and copy is not None and not copy.in_sync
        if side != Side.GOSUSLUGI or not (is_unreported or (ending is Ending.VERSION and ref.isdecimal())):
            continue
        if retained is not None:
            sets[kind, ref] = retained
        # Earlier releases, and an erasure that is repeated after a restore, retain only the IDs and versions.
        elif copy is not None and copy.version:
            source = sources.get((kind, Side.EMIAS.value, copy.other_ref))
            made_from = source.version if source and source.version is not None else -1
            sets.setdefault(
                (kind, ref), ErasedSet(copy.version, SetContent.RECORD, copy.other_ref, made_from)
            )
    return sets


def continue_sets(work: UnitOfWork, patient: bytes, sets: Sets) -> None:
    """Store the pair of each set again, and request a read of its record. The caller must save `work`."""
    for (kind, ref), erased in sets.items():
        owner = work.rows.get(work.holder(kind, Side.EMIAS, erased.source or "")[0] or 0)
        # A restore of medmost's database can bring the record's pair back.
        if owner and work.same_patient(owner.patient_index, patient):
            continue
        if work.context.declared_kind(kind).ending is Ending.STATUS:
            row = work.new_pair(kind)
            retained = erased
        elif work.context.load_pairs(work.tx, [int(ref)]):  # such a restore has given the ID to another pair
            continue
        else:
            row = work.rows[int(ref)] = PairRow(Pair(id=int(ref), kind=kind))
            retained = row.pair.result.erased_set = _end_removal(work, kind, ref, erased)
        work.index_patient(row, patient)
        if retained.content is not SetContent.NOTHING:
            row.pair.gosuslugi = _listed_copy(ref, retained)
            work.bind(kind, Side.GOSUSLUGI, ref, row.pair.id)
        # The clinic has moved the record to another patient, before or after the erasure.
        if erased.source is None or owner is not None:
            row.pair.emias.presence = Presence.GONE
            row.pair.holds.add(Hold.REASSIGNED)
        else:
            row.pair.emias = SideState(ref=erased.source, presence=Presence.HERE)
            work.bind(kind, Side.EMIAS, erased.source, row.pair.id)
            work.request_read(kind, Side.EMIAS, erased.source)
        counterparts.delete(work.tx, kind, {Side.GOSUSLUGI: ref, Side.EMIAS: erased.source or ""})
        replan(work, row)


def _end_removal(work: UnitOfWork, kind: str, ref: str, erased: ErasedSet) -> ErasedSet:
    """Delete the pair that only had a wrong document withdrawn, and return the set as it is now."""
    if erased.content is not SetContent.WRONG:
        return erased
    id_ = refs.pair_id_for(work.tx, kind, Side.GOSUSLUGI, ref) or 0
    removal = work.context.load_pairs(work.tx, [id_]).get(id_)
    if removal is None or not is_on_display(removal.pair):  # РЭМД's operator has withdrawn the document
        return replace(erased, content=SetContent.NOTHING, documents=())
    erasure.delete_pairs(work.tx, [id_])
    work.context.pending_pairs.pop([id_])
    return erased


def _listed_copy(ref: str, erased: ErasedSet) -> SideState:
    is_canceled = erased.content is SetContent.CANCELLATION
    summary = Summary(version=erased.version, digest=b"", is_cancelled=True) if is_canceled else None
    return SideState(
        ref=ref, version=erased.version, presence=Presence.HERE, create_sent=True, summary=summary
    )
