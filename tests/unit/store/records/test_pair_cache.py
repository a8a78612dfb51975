"""An out-of-date pair is cached as last saved, and the cache is used only while the database matches."""

from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import PendingPairCache
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.engine.pairs import example, state, synced_pair, work

__all__ = ["state", "work"]  # fixtures


def next_work(work: UnitOfWork) -> UnitOfWork:
    return UnitOfWork(work.tx, work.context, "test")


def left_behind(work: UnitOfWork) -> PairRow:
    row = synced_pair(work)
    work.save()  # a new policy is loaded again to review its links, which takes it from the cache
    work = next_work(work)
    row = load_row(work, row)
    row.pair.emias.current = example("policy", phone="+79990000001")
    replan(work, row)
    work.save()
    return row


def load_row(work: UnitOfWork, row: PairRow) -> PairRow:
    work.load([row.pair.id])
    return work.rows[row.pair.id]


def test_outdated_pair_is_not_decrypted_again(work: UnitOfWork) -> None:
    row = left_behind(work)
    assert load_row(next_work(work), row) is row
    assert load_row(next_work(work), row) is not row, "two units of work must not share a pair"


def test_pair_in_sync_is_read_from_database(work: UnitOfWork) -> None:
    row = synced_pair(work)
    work.save()
    assert load_row(next_work(work), row) is not row


def test_rolled_back_change_is_not_served_from_cache(work: UnitOfWork) -> None:
    row = left_behind(work)
    work.tx.execute("SAVEPOINT attempt")
    second = next_work(work)
    load_row(second, row).pair.emias.current = example("policy", phone="+79990000002")
    replan(second, row)
    second.save()
    work.tx.execute("ROLLBACK TO attempt")
    current = load_row(next_work(work), row).pair.emias.current
    assert current is not None
    assert current["phone"] == "+79990000001"


def test_cache_retains_most_recent_pairs(work: UnitOfWork) -> None:
    behind = PendingPairCache()
    row = left_behind(work)
    rows = [PairRow(type(row.pair)(id=id_, kind="policy"), behind="G") for id_ in range(behind.MAX_SIZE + 2)]
    behind.store(rows)
    assert behind.pop(range(3)) == {2: rows[2]}
    rows[5].behind = ""
    behind.store([rows[5]])
    assert behind.pop([5]) == {}
