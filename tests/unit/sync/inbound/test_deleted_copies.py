"""A tombstone is attributed to the citizen only if medmost's unconfirmed write cannot have preceded it."""

import pytest

from medmost.domain.record import Observation, Sent, Side, SideState
from medmost.sync.inbound.single_record import _may_follow_own_write


@pytest.mark.parametrize(
    ("op", "version", "inferred", "expected"),
    [("put", 5, False, False), ("put", 6, False, True), ("put", 5, True, True), ("delete", 5, False, True)],
    ids=["next version", "later version", "inferred version", "own deletion"],
)
def test_only_the_next_version_rules_out_an_update(op, version, inferred, expected):
    sent = Sent(op=op, fields={}, source={}, doc=None, expected=4, ref="1", key="k", origin=None)
    tombstone = Observation(
        side=Side.GOSUSLUGI, kind="visit", ref="1", version=version, doc=None, inferred=inferred
    )
    assert _may_follow_own_write(SideState(version=4, sent=sent), tombstone) is expected
