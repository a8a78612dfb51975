"""A merge of two cards ends the review of a duplicate only if nothing can be lost by that."""

import msgspec
import pytest

from medmost.domain.reads.read_purposes import ReadPurpose
from medmost.domain.record import Observation, Side
from medmost.domain.states import Hold, Presence
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.matching.find_pair import _is_merged_duplicate
from support.engine.bench import Bench
from support.engine.pairs import BORIS, half, here, sent, state, synced_pair, work
from support.stepped.systems import Behavior

__all__ = ["state", "work"]  # fixtures


def merge_read(version=2):
    return Observation(side=Side.EMIAS, kind="policy", ref="emias-half", version=version, doc={})


def duplicate_of(work, kind="policy", **changes):
    row = half(work, Side.EMIAS, kind, **changes)
    row.pair.holds = {Hold.DUPLICATE}
    return row


def also_suspected_of_being_another_person(pair):
    pair.holds.add(Hold.IDENTITY)


def copied_to_the_portal(pair):
    pair.gosuslugi = here("copy", pair.emias.current)


def copied_and_deleted(pair):
    pair.gosuslugi.presence = Presence.GONE


def being_copied(pair):
    pair.gosuslugi.sent = sent()


def unmerged_again(pair):
    pair.emias.version = 3


@pytest.mark.parametrize(
    "event",
    [
        also_suspected_of_being_another_person,
        copied_to_the_portal,
        copied_and_deleted,
        being_copied,
        unmerged_again,
    ],
)
def test_duplicate_stays_under_review(work, event):
    original = synced_pair(work)
    duplicate = duplicate_of(work)
    assert _is_merged_duplicate(duplicate, original, merge_read())
    event(duplicate.pair)
    assert not _is_merged_duplicate(duplicate, original, merge_read())


def test_duplicate_of_one_policy_that_is_merged_into_another_stays_under_review(work):
    original = synced_pair(work)
    duplicate = duplicate_of(work)
    duplicate.key_index = half(work, Side.GOSUSLUGI, policy_number=BORIS).key_index
    assert not _is_merged_duplicate(duplicate, original, merge_read())


def test_duplicate_visit_is_not_a_merged_card(work):
    original = synced_pair(work, "visit")
    duplicate = duplicate_of(work, "visit")
    duplicate.pair.emias.current = None  # the patient has no link
    assert not _is_merged_duplicate(duplicate, original, merge_read())


@pytest.mark.parametrize(("version", "holds"), [(4, [None]), (2, [None, "duplicate"])])
def test_late_webhook_of_an_undone_merge_ends_no_review(tmp_path, version, holds):
    bench = Bench(tmp_path, Behavior())
    _, original = bench.synced_policy()
    card = bench.systems[Side.EMIAS].observation("policy", original)
    second = msgspec.structs.replace(card, ref="second", origin=None, version=3)
    bench.receive(second)
    merged = bench.context.map_observation(msgspec.structs.replace(second, version=version))
    merged.moved_to = original
    bench.database.write_sync(
        lambda tx: ingest_mapped(tx, bench.context, [merged], purpose=ReadPurpose("test"))
    )
    assert [row.pair.hold for row in bench.rows()] == holds
    bench.close()
