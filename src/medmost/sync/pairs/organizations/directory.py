"""Keep the history of a clinic deliverable after the clinic has left the directory.

Gosuslugi rejects a record that refers to an organization it does not have. If any record has referred to an
organization, including a record of a patient who may link later, its copy is made inactive and not deleted.
The same applies to the former OID of an organization that has got a new one.
"""

from typing import Final
from weakref import WeakKeyDictionary

from medmost.crypto.cipher import Cipher
from medmost.domain.kinds import Kind
from medmost.domain.merge import MergeResult, PlannedWrite
from medmost.domain.pair import Pair
from medmost.domain.record import UNKNOWN_PARENT, Side
from medmost.store.records.indexes import referenced_organizations
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.working_set import WorkingSet

ORGANIZATION: Final = "organization"
_STORED: Final[WeakKeyDictionary[Cipher, set[str]]] = WeakKeyDictionary()
"""A cache of the committed references of each open database, which has a cipher of its own."""


def record_reference(work: WorkingSet, record: MappedObservation) -> None:
    """Store the organization that a patient's record refers to. An OID alone is not personal data."""
    kind = work.context.declared_kind(record.observation.kind)
    if not kind.personal or record.reading is None:
        return
    for name, parent in kind.parents.items():
        oid = record.reading.fields.get(name) if parent == ORGANIZATION else None
        if not oid or oid in work.new_references or oid in _STORED.get(work.context.cipher, ()):
            continue
        if referenced_organizations.is_stored(work.tx, oid):
            _STORED.setdefault(work.context.cipher, set()).add(oid)
        else:  # not cached yet, because the transaction may be rolled back
            referenced_organizations.add(work.tx, oid)
            work.new_references.add(oid)


def plan_for_directory(work: WorkingSet, pair: Pair, kind: Kind, merged: MergeResult) -> None:
    """Adjust the write to Gosuslugi if it concerns an organization that EMIAS no longer lists."""
    write = merged.writes.get(Side.GOSUSLUGI)
    copy = pair.gosuslugi.current
    if write is None or copy is None:
        return
    if "oid" in write.fields and has_new_oid(pair) and must_stay(work, pair):
        del merged.writes[Side.GOSUSLUGI]  # a record has just named the OID, so the pair is planned again
    elif write.op == "put":  # the copy's own reference would make Gosuslugi reject any update
        for gap in pair.emias.gaps:
            if gap.reason == UNKNOWN_PARENT and copy.get(gap.field) == (pair.emias.current or {}).get(
                gap.field
            ):
                write.fields[gap.field] = None
    elif write.op == "delete" and kind.name == ORGANIZATION and must_stay(work, pair):
        del merged.writes[Side.GOSUSLUGI]
        if copy["active"]:
            merged.writes[Side.GOSUSLUGI] = PlannedWrite("put", {"active": False})


def must_stay(work: WorkingSet, organization: Pair) -> bool:
    """Return whether records may name the OID of a copy that can be made inactive."""
    copy = organization.gosuslugi.current or {}
    can_be_inactive = copy.get("active") is not None
    return can_be_inactive and referenced_organizations.may_be_referenced(work.tx, str(copy.get("oid")))


def has_new_oid(pair: Pair) -> bool:
    """Return whether the clinic has changed an organization's OID, and the copy still has the former one."""
    source = pair.emias
    copy = pair.gosuslugi
    if pair.kind != ORGANIZATION or source.current is None or copy.current is None:
        return False
    is_being_sent = copy.sent is not None and "oid" in copy.sent.fields
    former = (source.baseline or {}).get("oid")
    return not is_being_sent and source.current.get("oid") != former == copy.current.get("oid")
