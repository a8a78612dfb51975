"""Which visits are planned by the table of appointments, and which by the ordinary merge."""

import msgspec
import pytest

from medmost.domain.pair import Pair, Rejection
from medmost.domain.record import Side
from medmost.domain.states import Hold
from medmost.sync.pairs.planning import _follows_table
from support.memory.app import mappings

VISIT = mappings()["visit"].kind


@pytest.mark.parametrize(("source", "follows"), [(None, True), (Side.EMIAS, True), (Side.GOSUSLUGI, False)])
def test_clinic_does_not_decide_visits_that_flow_only_from_the_portal(source, follows):
    kind = msgspec.structs.replace(VISIT, source=source)
    assert _follows_table(Pair(id=1, kind="visit"), kind, None) is follows


@pytest.mark.parametrize(("holds", "follows"), [(set(), True), ({Hold.QUARANTINED}, False)])
def test_rejected_request_is_undone_only_if_nothing_else_blocks_the_visit(holds, follows):
    pair = Pair(id=1, kind="visit", holds=holds, rejection=Rejection("emias", "SLOT_TAKEN", ""))
    assert _follows_table(pair, VISIT, None) is follows
