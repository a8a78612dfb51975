"""The parts of a pair are stored in the flat form of the earlier releases."""

import msgspec
import pytest

from medmost.domain.pair import Pair
from medmost.domain.requests.pair_part import Applicant
from medmost.store.records import decisions
from support.pair_fields import PARTS

STORED = {
    "unsure": ["a"],
    "wanted": {"b": {"value": 1, "todo": ["emias"]}},
    "hold": "quarantined",
    "refused": "emias E: f",
    "turns": {"c": [{"value": b"d", "at": 2.0, "to": ""}]},
    "may_follow": 9,
    "erased_copy": {
        "kind": "visit",
        "ref": "l",
        "version": 10,
        "clinic": "m",
        "documents": [],
        "needs_operator": False,
    },
    "asked": True,
    "row_channels": {"n": "o"},
    "has_replaced_cancellation": True,
    "omits_applicant": True,
    "has_unnamed_applicant": True,
    "undo_until": 11.0,
    "read_by": "mapping",
    "disputed": True,
    "holds": ["duplicate", "quarantined"],
    "filing": ["emias", 3, 4, None],
    "owner_unclear": True,
    "misplaced": True,
    "disowned": True,
    "superseded": True,
    "retraction": "failed",
    "declined": {"ref": "h", "version": 5, "code": "I"},
    "note": "j",
    "failures": {"emias": "g"},
    "suspicion": {
        "version": 13,
        "digest": b"p",
        "read_at": 14.0,
        "due_at": 15.0,
        "opened_at": 16.0,
        "stated_seconds": 17.0,
    },
    "replaced": [b"q"],
    "written_at": 18.0,
    "unread_fields": ["t"],
    "has_unseen_note": True,
    "has_unserved_file": True,
    "retries_since": 12.0,
    "unsent_deletion": True,
    "correction": ["r", 19, None],
    "shown": [None, None, None, None, [b"s"], None, None, None],
    "notice": {"k": 6},
    "has_notice": True,
    "is_new_booking": True,
    "retained": [["emias", "u", "cleared"]],
    "is_settled": True,
    "awaits_clinic": True,
    "sentences": [b"v"],
    "keeps_copy": True,
    "hidden_cause": {"cause": "w", "detail": "x", "since": 20.0},
    "was_held_back": True,
    "was_moved_in": True,
    "doctor_changed_at": 21.0,
    "had_copy": True,
    "remapped_sides": ["emias"],
    "counted_in": {"y": 22.0},
    "lost_booking_until": 7.0,
    "outdated_since": {"z": 23.0},
    "former_copy_of": 8,
}
"""What release 0.12.0 stores for a pair in which every field is set."""
ADDED = {
    "move": {"booked_for": 1.0, "start": 2.0},
    "card_check": "due",
    "erased_set": {"version": 2, "content": "record", "source": "r1"},
    "waiting_since": 24.0,
    "corrected_at": "2026-12-01T10:00:00Z",
    "review": [True, "version", "anna", 25.0, [b"a"]],
    "is_released": True,
    "is_listed": True,
    "kept_for": b"b",
}


def unpacked(body):
    pair = Pair(id=1, kind="visit")
    return pair, decisions.unpack_into(pair, body)


def test_released_decisions_are_saved_again_unchanged():
    body = msgspec.msgpack.encode(STORED)
    derived = {"sentences"}  # the digests of the stored document's sentences, which are no longer counted
    assert decisions.pack(*unpacked(body)) == msgspec.msgpack.encode(
        {name: value for name, value in STORED.items() if name not in derived}
    )


@pytest.mark.parametrize("name", PARTS)
def test_every_field_of_a_part_is_loaded(name):
    pair, _ = unpacked(msgspec.msgpack.encode(STORED | ADDED))
    loaded, default = (msgspec.structs.asdict(part) for part in (getattr(pair, name), PARTS[name]()))
    assert [field for field in loaded if loaded[field] == default[field]] == []


@pytest.mark.parametrize(
    ("applicant", "stored"),
    [
        (Applicant.NAMED, {}),
        (Applicant.OMITTED, {"omits_applicant": True}),
        (Applicant.OMITTED_UNVERIFIED, {"omits_applicant": True, "has_unnamed_applicant": True}),
    ],
)
def test_applicant_is_stored_as_two_flags(applicant, stored):
    pair, _ = unpacked(None)
    pair.request.applicant = applicant
    body = decisions.pack(pair, "mapping")
    assert msgspec.msgpack.decode(body) == {"read_by": "mapping", **stored}
    assert unpacked(body)[0].request.applicant is applicant


def test_pair_without_decisions_stores_nothing():
    assert decisions.pack(Pair(id=1, kind="visit"), "") is None


def test_pair_stays_small():
    assert len(Pair.__struct_fields__) <= 25, "Add a field that concerns one subject to that subject's part."
