"""A pair that is behind is kept as it was saved last, and believed only while the state agrees."""

from __future__ import annotations

from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import PendingPairCache
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from unit.sync.pairs.test_replanning import example, level, state, work

__all__ = ["state", "work"]  # fixtures


def next_work(work: UnitOfWork) -> UnitOfWork:
    return UnitOfWork(work.tx, work.context, "test")


def left_behind(work: UnitOfWork) -> PairRow:
    row = level(work)
    row.pair.emias.now = example("policy", phone="+79990000001")
    replan(work, row)
    work.commit()
    return row


def loaded(work: UnitOfWork, row: PairRow) -> PairRow:
    work.load([row.pair.id])
    return work.rows[row.pair.id]


def test_a_pair_that_is_behind_is_not_opened_again(work: UnitOfWork) -> None:
    row = left_behind(work)
    assert loaded(next_work(work), row) is row
    assert loaded(next_work(work), row) is not row, "two units of work would change one pair"


def test_a_pair_that_is_level_is_read_from_the_state(work: UnitOfWork) -> None:
    row = level(work)
    work.commit()
    assert loaded(next_work(work), row) is not row


def test_what_was_taken_back_is_not_believed(work: UnitOfWork) -> None:
    row = left_behind(work)
    work.tx.execute("SAVEPOINT attempt")
    second = next_work(work)
    loaded(second, row).pair.emias.now = example("policy", phone="+79990000002")
    replan(second, row)
    second.commit()
    work.tx.execute("ROLLBACK TO attempt")
    found = loaded(next_work(work), row).pair.emias.now
    assert found is not None
    assert found["phone"] == "+79990000001"


def test_the_latest_pairs_are_kept(work: UnitOfWork) -> None:
    behind, row = PendingPairCache(), left_behind(work)
    many = [PairRow(type(row.pair)(id=id_, kind="policy"), behind="G") for id_ in range(behind.MAX_SIZE + 2)]
    behind.keep(many)
    assert behind.take(range(3)) == {2: many[2]}
    many[5].behind = ""
    behind.keep([many[5]])
    assert behind.take([5]) == {}
