"""Recognize the result of a write that has left its record's version unchanged (rule: content-counts).

A version that is a time in whole seconds is the same for two changes within one second.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from medmost.domain.record import Side, SideState
from medmost.domain.states import SendResult
from medmost.sync.inbound.suspicions import replaced_contents
from medmost.sync.outbound.send import Outcome
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork


@contextmanager
def as_new_version(work: UnitOfWork, outcome: Outcome, observed: MappedObservation | None) -> Iterator[None]:
    """Let the block apply such a result as the version that follows the stored one."""
    side = outcome.request.side
    row = work.rows.get(outcome.request.pair)
    if row is None or observed is None or not _is_result(row.pair.side(side), outcome, observed):
        yield
        return
    state = row.pair.side(side)
    assert state.sent is not None
    replaced = replaced_contents(work, row, observed) if side is Side.EMIAS else row.pair.reads.replaced
    state.version = state.sent.expected = state.version - 1
    yield
    # A lagging replica can still return the earlier content (rule: rereads-need-evidence).
    row.pair.reads.replaced = replaced


def _is_result(state: SideState, outcome: Outcome, observed: MappedObservation) -> bool:
    observation = observed.observation
    sent = state.sent
    if sent is None or sent.op == "create" or not observation.may_be_revised or observation.ref != state.ref:
        return False
    if not 0 < observation.version == state.version == sent.expected:
        return False
    is_accepted = outcome.result == SendResult.OK
    if is_accepted and not observation.read_back:
        return True
    if not (is_accepted or outcome.request.unconfirmed):
        return False
    if (reading := observed.reading) is None:
        return observation.gone
    return state.current is not None and any(
        reading.fields.get(name) != state.current.get(name) for name in sent.fields
    )
