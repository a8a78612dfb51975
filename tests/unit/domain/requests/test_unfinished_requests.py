"""Which requests still need a delivery, and which of their files belong to the clinic."""

import pytest

from medmost.domain.merge import merge
from medmost.domain.pair import Pair
from medmost.domain.reasons import CLINIC_FILE, UNLINKED_REQUEST, standing_cause
from medmost.domain.record import Side, SideState
from medmost.domain.requests.pair_part import Applicant
from medmost.domain.requests.progress import has_applicants_files, is_unfinished, merge_files
from medmost.domain.states import Presence
from medmost.domain.summaries import summary_of
from support.memory.app import mappings
from support.pair_fields import pair_with

FORM, NEW_FORM, STAMPED = ({"name": "form.pdf", "size": size} for size in (1, 2, 3))
UNSIZED = FORM | {"size": None}
NOTICE = {"name": "notice.pdf", "size": 4}


def side(status: int | None, files=(), earlier=None) -> SideState:
    if status is None:
        return SideState()
    fields = {"order_id": "1", "history": [{"status_id": status, "final": status in (3, 4)}]}
    baseline = None if earlier is None else fields | {"files": earlier}
    return SideState(presence=Presence.HERE, current=fields | {"files": list(files)}, baseline=baseline)


@pytest.mark.parametrize(
    ("portal", "clinic", "expected"),
    [
        (2, None, True),
        (2, 3, True),
        (4, 3, True),
        (10, 2, True),
        (0, None, False),
        (10, None, False),
        (3, 3, False),
        (None, 2, False),
    ],
)
def test_request_is_unfinished_with_or_without_its_values(portal, clinic, expected) -> None:
    pair = Pair(id=1, kind="request", gosuslugi=side(portal), emias=side(clinic))
    assert (is_unfinished(pair), standing_cause(pair)) == (expected, None)
    for state in (pair.gosuslugi, pair.emias):
        state.summary = summary_of(mappings()["request"].kind, state)
        state.current = None
    assert standing_cause(pair) == (UNLINKED_REQUEST if expected else None)
    pair.gosuslugi.version += 1
    assert not is_unfinished(pair)


def test_other_kind_is_never_unfinished() -> None:
    assert not is_unfinished(Pair(id=1, kind="prescription", gosuslugi=side(2)))


@pytest.mark.parametrize(
    ("portal", "clinic", "earlier", "files", "added"),
    [
        ([FORM], [NOTICE, FORM], [FORM], [NOTICE, FORM], [NOTICE]),
        ([FORM], [NOTICE], [FORM], [NOTICE, FORM], [NOTICE]),
        ([], [FORM, NOTICE], [FORM], [NOTICE], [NOTICE]),
        ([FORM], [STAMPED, FORM], [FORM], [STAMPED, FORM], [STAMPED]),
        ([], [STAMPED, FORM], [FORM], [STAMPED], [STAMPED]),
        ([FORM], [STAMPED], [], [STAMPED, FORM], [STAMPED]),
        ([NEW_FORM], [FORM, STAMPED], [FORM], [NEW_FORM, STAMPED], [STAMPED]),
        ([FORM], [STAMPED], [FORM], [STAMPED, FORM], [STAMPED]),
        ([], [STAMPED], [FORM], [STAMPED], [STAMPED]),
        ([FORM], [UNSIZED, NOTICE], None, [UNSIZED, NOTICE], [NOTICE]),
        ([FORM], [FORM | {"size": 0}], [FORM], [FORM | {"size": 0}], []),
        ([FORM], [FORM | {"mime_type": "image/png"}], [FORM], [FORM | {"mime_type": "image/png"}], []),
        ([], [UNSIZED], [FORM], [UNSIZED], [UNSIZED]),
        ([FORM], [UNSIZED], [], [UNSIZED, FORM], [UNSIZED]),
    ],
)
def test_only_the_applicants_files_follow_the_portal(portal, clinic, earlier, files, added) -> None:
    assert merge_files(portal, clinic, earlier) == (files, added)
    assert has_applicants_files({"files": portal}, {"files": files})


@pytest.mark.parametrize(("clinic", "written"), [([FORM, NOTICE], None), ([NOTICE], [NOTICE, FORM])])
def test_merge_keeps_the_clinics_file(clinic, written) -> None:
    pair = Pair(id=1, kind="request", gosuslugi=side(2, [FORM], [FORM]), emias=side(2, clinic, [FORM]))
    write = merge(pair, mappings()["request"].kind).writes.get(Side.EMIAS)
    assert (write and write.fields["files"], standing_cause(pair)) == (written, CLINIC_FILE)
    assert has_applicants_files(pair.gosuslugi.current, pair.emias.current) is (written is None)


def test_unnamed_applicant_has_a_task_once_the_clinic_has_the_request() -> None:
    pair = pair_with(id=1, kind="request", gosuslugi=side(2), applicant=Applicant.OMITTED_UNVERIFIED)
    assert standing_cause(pair) is None
    pair.emias = side(2)
    assert standing_cause(pair) == "unnamed_applicant"
