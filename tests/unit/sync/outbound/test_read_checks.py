"""The checks of a record that is read before a write, for changes that its version does not show."""

from dataclasses import replace

import pytest

from medmost.domain.reads.rereads import StatedTimes
from medmost.domain.record import Side, Summary
from medmost.sync.outbound.read_checks import patient_check, revision_check
from support.engine.pairs import ANNA, BORIS, example, here, pair, state, synced_pair, work

__all__ = ["state", "work"]  # fixtures


def document(work, side, **changes):
    return work.context.mappings["visit"].write(side, example("visit", **changes), None)


def allow_unversioned_edits(work):
    work.context = replace(work.context, stated_times=StatedTimes(kinds=frozenset({"visit"})))


def index_of(work, number):
    return work.context.patient_index(work.context.kind("visit"), {"policy_number": number})


def unstored_copy(work, number, **more):
    """Return a pair whose values were erased when the citizen withdrew their consent."""
    row = pair(work, "visit", plan=False, gosuslugi=here("g", None, **more))
    row.patient_index = number and index_of(work, number)
    return row


@pytest.mark.parametrize(
    ("summary_number", "accepted"),
    [("no summary", ANNA), (None, ANNA), (BORIS, BORIS)],
    ids=["no summary", "summary of an earlier release", "copy is filed under another number"],
)
def test_retraction_accepts_only_the_patient_of_the_copy(work, summary_number, accepted):
    summary = None
    if summary_number != "no summary":
        summary = Summary(version=1, digest=b"", number=summary_number and index_of(work, summary_number))
    names_other_patient = patient_check(
        work, unstored_copy(work, ANNA, summary=summary), Side.GOSUSLUGI, "put"
    )
    for number in (ANNA, BORIS):
        assert names_other_patient(document(work, Side.GOSUSLUGI, policy_number=number)) is (
            number != accepted
        )


def test_copy_that_never_had_a_valid_number_is_not_checked(work):
    assert patient_check(work, unstored_copy(work, None), Side.GOSUSLUGI, "put") is None


def test_only_the_clinics_unversioned_data_types_are_checked_for_edits(work):
    row = synced_pair(work, "visit")
    row.pair.emias.doc = document(work, Side.EMIAS)
    assert revision_check(work, row, Side.EMIAS) is None
    allow_unversioned_edits(work)
    assert revision_check(work, row, Side.GOSUSLUGI) is None
    is_revised = revision_check(work, row, Side.EMIAS)
    assert not is_revised(document(work, Side.EMIAS))
    assert is_revised(document(work, Side.EMIAS, comment="Взять снимок"))


def test_record_without_a_stored_document_is_not_taken_for_edited(work):
    allow_unversioned_edits(work)
    row = synced_pair(work, "visit")
    row.pair.emias.doc = None
    assert revision_check(work, row, Side.EMIAS) is None
