"""Pure transitions of a pair whose record turns out to belong to another patient."""

from typing import Any

import pytest

from medmost.domain.kinds import Field, Kind
from medmost.domain.merge import WHOLE_RECORD, merge
from medmost.domain.pair import Pair, Rejection
from medmost.domain.patients.reassignment import (
    detach_record,
    end_quarantine,
    recreate_copy,
    same_key_except_patient,
    side_to_delete,
)
from medmost.domain.record import Side, SideState
from medmost.domain.states import Hold
from support.pair_fields import pair_with


def kind(source: Side | None = None) -> Kind:
    return Kind(
        name="thing",
        collection="things",
        title_ru="",
        title_en="",
        fields=(Field(name="text"),),
        key=("patient", "day"),
        patient="patient",
        personal=True,
        source=source,
    )


def side(ref: str, text: str = "a", **more: Any) -> SideState:
    return SideState(
        ref=ref, version=3, presence="here", current={"text": text}, baseline={"text": "a"}, **more
    )


def pair(text: str = "a", **more: Any) -> Pair:
    return pair_with(id=1, kind="thing", gosuslugi=side("g1", text), emias=side("e1"), **more)


def writes(stored_pair: Pair, of: Kind) -> dict[Side, str]:
    return {to: planned.op for to, planned in merge(stored_pair, of).writes.items()}


@pytest.mark.parametrize(("day", "same"), [("1", True), ("2", False)])
def test_only_patient_may_differ(day: str, same: bool) -> None:
    known = {"patient": "anna", "day": "1", "text": "a"}
    remote = {"patient": "boris", "day": day, "text": "b"}
    assert same_key_except_patient(kind(), known, remote) is same


@pytest.mark.parametrize("source", [None, Side.EMIAS])
def test_copy_created_by_medmost_is_deleted(source: Side | None) -> None:
    stored_pair = pair(holds={"quarantined"}, rejection=Rejection.parse("emias X"))
    detach_record(stored_pair, Side.EMIAS, copied=True)
    assert (stored_pair.hold, stored_pair.rejection, stored_pair.emias.presence, stored_pair.emias.ref) == (
        Hold.REASSIGNED,
        None,
        "gone",
        None,
    )
    assert writes(stored_pair, kind(source)) == {Side.GOSUSLUGI: "delete"}


@pytest.mark.parametrize(("text", "copied"), [("a", False), ("b", True)])
def test_record_entered_or_edited_by_user_causes_conflict(text: str, copied: bool) -> None:
    stored_pair = pair(text)
    detach_record(stored_pair, Side.EMIAS, copied=copied)
    merged = merge(stored_pair, kind())
    assert (merged.writes, list(merged.conflicts)) == ({}, [WHOLE_RECORD])


def test_copy_is_deleted_even_without_stored_body() -> None:
    """The record bodies of an unlinked patient are erased."""
    stored_pair = pair()
    detach_record(stored_pair, Side.EMIAS, copied=False)
    stored_pair.gosuslugi.current = stored_pair.gosuslugi.baseline = None
    assert writes(stored_pair, kind(Side.EMIAS)) == {Side.GOSUSLUGI: "delete"}
    stored_pair.rejection = Rejection.parse("gosuslugi X")
    assert writes(stored_pair, kind(Side.EMIAS)) == {}
    stored_pair.rejection = None
    stored_pair.gosuslugi = SideState(presence="gone")
    assert side_to_delete(stored_pair, kind(Side.EMIAS)) is None
    assert merge(stored_pair, kind(Side.EMIAS)).finished


def test_altered_copy_is_recreated() -> None:
    stored_pair = pair(holds={"quarantined"})
    recreate_copy(stored_pair, Side.GOSUSLUGI)
    assert (stored_pair.hold, stored_pair.gosuslugi.ref, stored_pair.gosuslugi.incarnation) == (None, None, 1)
    assert writes(stored_pair, kind(Side.EMIAS)) == {Side.GOSUSLUGI: "create"}


def test_deleting_record_ends_quarantine() -> None:
    stored_pair = pair(holds={"quarantined"})
    stored_pair.emias = SideState(ref="e1", version=4, presence="gone")
    assert writes(stored_pair, kind(Side.EMIAS)) == {}
    end_quarantine(stored_pair, Side.EMIAS, known=True)
    assert writes(stored_pair, kind(Side.EMIAS)) == {Side.GOSUSLUGI: "delete"}


def test_deleting_the_correct_record_does_not_end_quarantine() -> None:
    stored_pair = pair(holds={"quarantined"})
    stored_pair.gosuslugi.mismatched = True
    stored_pair.emias = SideState(ref="e1", version=4, presence="gone")
    end_quarantine(stored_pair, Side.EMIAS, known=True)
    assert stored_pair.hold == "quarantined"


def test_deleting_unrelated_record_does_not_delete_the_other() -> None:
    """The records were matched only by key, so deleting one implies nothing about the other."""
    stored_pair = pair(holds={"quarantined"})
    stored_pair.emias = SideState(ref="e1", version=4, presence="gone")
    end_quarantine(stored_pair, Side.EMIAS, known=False)
    assert (stored_pair.emias.presence, writes(stored_pair, kind(Side.EMIAS))) == ("never", {})


def test_side_without_record_stays_empty() -> None:
    stored_pair = Pair(id=1, kind="thing", holds={"quarantined"})
    stored_pair.gosuslugi = SideState(ref="g1", version=4, presence="gone")
    end_quarantine(stored_pair, Side.GOSUSLUGI, known=True)
    assert (stored_pair.emias.presence, stored_pair.gosuslugi.presence) == ("never", "gone")


def test_unread_record_is_read_once_the_other_is_deleted() -> None:
    stored_pair = Pair(id=1, kind="thing", holds={"quarantined"}, emias=SideState(ref="e1"))
    stored_pair.gosuslugi = SideState(ref="g1", version=4, presence="gone")
    end_quarantine(stored_pair, Side.GOSUSLUGI, known=True)
    assert (stored_pair.emias.presence, stored_pair.gosuslugi.presence) == ("here", "never")
