"""The changes that correct a result (rule: marks-are-not-changes)."""

import pytest

from medmost.domain.results.corrections import corrected_fields, findings_differ
from medmost.domain.results.findings import changed_defects, has_new_hidden_note
from medmost.domain.results.pair_part import SharedNotes
from support.memory.app import mappings

ROW = {"name": "Глюкоза", "value": "4.1"}
STATED = {"title": "Глюкоза", "conclusion": "Норма", "observations": [ROW]}


@pytest.mark.parametrize(
    ("changes", "corrected"),
    [
        ({"title": "Калий"}, ["title"]),
        ({"conclusion": "Выше нормы"}, ["conclusion"]),
        ({"observations": [ROW | {"value": "6.9"}]}, ["observations"]),
        ({"conclusion": "Норма\nНатощак", "observations": [ROW, {"name": "Калий", "value": "4"}]}, []),
        ({"code": "A09.05.023"}, []),
    ],
)
def test_replaced_statement_is_a_correction_and_an_added_one_is_not(changes, corrected):
    assert corrected_fields(mappings()["result"].kind, STATED, STATED | changes) == corrected


def test_replaced_defect_is_a_change_but_a_new_vocabulary_is_not():
    before = SharedNotes(shown=(b"clot",))
    assert changed_defects(before, SharedNotes(shown=(b"leak",))) == ((b"clot",), (b"leak",))
    assert changed_defects(before, SharedNotes(hidden=(b"clot",))) == ((), ())


def test_hidden_note_is_new_only_if_the_earlier_version_is_known_to_lack_it():
    after = SharedNotes(hidden=(b"note",))
    assert has_new_hidden_note(SharedNotes(), after)
    assert not has_new_hidden_note(SharedNotes(shown=(b"note",)), after)
    assert not has_new_hidden_note(None, after)


@pytest.mark.parametrize(
    ("status", "changes", "differs"),
    [
        ("preliminary", {"status": "final"}, False),
        ("preliminary", {"status": "final", "conclusion": "Выше нормы"}, True),
        ("cancelled", {"status": "final"}, True),
        ("final", {"status": "preliminary"}, True),
        ("final", {"observations": [ROW, {"name": "Калий", "value": "4"}]}, True),
    ],
)
def test_only_a_confirmation_leaves_a_signed_file_current(status, changes, differs):
    before = STATED | {"status": status}
    assert findings_differ(mappings()["result"].kind, before, before | changes) is differs
