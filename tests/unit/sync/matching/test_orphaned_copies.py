"""Records that medmost created before its database was rebuilt, and whose pairs it no longer has."""

import msgspec
import pytest

from medmost.config.system_files import with_channels
from medmost.domain.appointments.answers import CANCELLED_BY_CLINIC, SLOT_TAKEN
from medmost.domain.horizon import starts_at
from medmost.domain.record import Observation, Side
from medmost.domain.states import Presence
from support.engine.bench import NUMBER, Bench
from support.engine.pairs import example
from support.memory.app import mappings
from support.stepped.systems import Behavior
from support.stepped.world import CIPHER


@pytest.fixture
def bench(tmp_path):
    item = Bench(tmp_path, Behavior())
    yield item
    item.close()


def receive_orphan(bench, kind, side, fields):
    doc = bench.context.mappings[kind].write(side, fields, None)
    observation = Observation(side=side, kind=kind, ref="copy", version=1, doc=doc)
    bench.receive(msgspec.structs.replace(observation, origin=CIPHER.origin_id(99, 0)))
    return bench.row.pair


@pytest.mark.parametrize(
    ("status", "reason", "is_deleted_at_clinic"),
    [
        ("cancelled", CANCELLED_BY_CLINIC.ru, True),
        ("cancelled", "Заболел", False),
        ("rejected", SLOT_TAKEN.ru, False),
        ("booked", None, False),
    ],
)
def test_only_a_copy_canceled_for_the_clinic_shows_that_its_visit_was_deleted(
    bench, status, reason, is_deleted_at_clinic
):
    reason_field = bench.context.kind("visit").reason_field
    fields = bench.users.new_fields("visit", NUMBER) | {"status": status, reason_field: reason}
    pair = receive_orphan(bench, "visit", Side.GOSUSLUGI, fields)
    expected = (Presence.GONE, None) if is_deleted_at_clinic else (Presence.NEVER, "orphaned")
    assert (pair.emias.presence, pair.hold) == expected


def test_visit_that_the_clinic_canceled_is_not_taken_for_deleted(bench):
    reason_field = bench.context.kind("visit").reason_field
    ended = {"status": "cancelled", reason_field: CANCELLED_BY_CLINIC.ru}
    pair = receive_orphan(bench, "visit", Side.EMIAS, bench.users.new_fields("visit", NUMBER) | ended)
    assert (pair.emias.presence, pair.hold) == (Presence.HERE, "orphaned")


def test_copy_of_a_directory_record_is_not_held(bench):
    bench.context.mappings["organization"] = mappings()["organization"]
    assert receive_orphan(bench, "organization", Side.GOSUSLUGI, example("organization")).hold is None


@pytest.mark.parametrize(
    ("channel", "starts_in", "is_lost"), [("fer", 1, True), ("fer", 0, False), ("none", 1, False)]
)
def test_only_an_upcoming_visit_with_fer_has_a_lost_booking(bench, channel, starts_in, is_lost):
    bench.context.mappings.update(with_channels(bench.context.mappings, {"visit": channel}))
    fields = bench.users.new_fields("visit", NUMBER)
    bench.clock.at = starts_at(bench.context.kind("visit"), fields) - starts_in
    assert bool(receive_orphan(bench, "visit", Side.EMIAS, fields).booking.lost_booking_until) == is_lost
