"""Tests that `walk` skips no record while the list changes between pages."""

from datetime import datetime, timedelta

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from medmost.domain.errors import Transient
from medmost.domain.values.moscow_time import MOSCOW
from medmost.systems.adapter.paging.offset_scan import ListResponse, ScanPosition, walk

pytestmark = pytest.mark.slow

START = datetime(2026, 11, 23, 10, tzinfo=MOSCOW)


class ShiftingList:
    """The exchange API's list, sorted by (second, ID) and paginated by offset.

    `between` specifies the changes to apply before each response.
    """

    def __init__(self, stamps: list[int], now: int, between: list[list[int]] | None = None) -> None:
        self.rows = {f"r{n:03}": (stamp, 1) for n, stamp in enumerate(stamps)}
        self.now = now
        self.between = list(between or [])
        self.calls = 0
        self.most = 1000

    def touch(self, ref: str) -> None:
        self.rows[ref] = (self.now, self.rows.get(ref, (0, 0))[1] + 1)

    async def fetch(self, since: datetime | None, page: int, size: int) -> ListResponse:
        self.calls += 1
        size = min(size, self.most)
        names = sorted(self.rows)
        for index in self.between.pop(0) if self.between else []:
            self.touch(names[index % len(names)] if index < 2 * len(names) else f"n{index}")
        since_second = 0 if since is None else int((since - START).total_seconds())
        listed = sorted(
            (stamp, ref, version) for ref, (stamp, version) in self.rows.items() if stamp >= since_second
        )
        cut = listed[page * size : (page + 1) * size]
        rows = [(START + timedelta(seconds=stamp), ref, version, {"id": ref}) for stamp, ref, version in cut]
        return ListResponse(rows, size, len(listed), START + timedelta(seconds=self.now))


async def run_walk(
    source: ShiftingList, size: int, start: ScanPosition | None = None, until_end: bool = False
) -> list[str]:
    received: list[str] = []
    async for docs, _, _ in walk(source.fetch, start or ScanPosition(border=None), size, until_end=until_end):
        received += [doc["id"] for doc in docs]
    return received


@settings(max_examples=400, deadline=None)
@given(
    stamps=st.lists(st.integers(0, 4), min_size=1, max_size=25),
    size=st.integers(1, 6),
    between=st.lists(st.lists(st.integers(0, 60), max_size=3), max_size=30),
    until_end=st.booleans(),
)
async def test_all_existing_records_are_returned(stamps, size, between, until_end) -> None:
    source = ShiftingList(stamps, now=10, between=between)
    before = set(source.rows)
    listed_refs = set(await run_walk(source, size, until_end=until_end))
    skipped = {ref for ref in before - listed_refs if source.rows[ref][1] == 1}
    assert not skipped, "an unchanged record was skipped"
    if until_end:
        assert before <= listed_refs
    else:  # later changes are left for the next polling cycle
        assert all(source.rows[ref][0] >= 10 for ref in before - listed_refs)


@settings(max_examples=200, deadline=None)
@given(
    stamps=st.lists(st.integers(0, 3), min_size=1, max_size=25),
    size=st.integers(1, 5),
    stop=st.integers(1, 6),
    between=st.lists(st.lists(st.integers(0, 60), max_size=2), max_size=20),
)
async def test_walk_resumes_after_restart(stamps, size, stop, between) -> None:
    source = ShiftingList(stamps, now=10, between=between)
    before = set(source.rows)
    received = set()
    position = ScanPosition(border=None)
    async for docs, after, _ in walk(source.fetch, position, size, until_end=True):
        received |= {doc["id"] for doc in docs}
        position = after
        stop -= 1
        if not stop:
            break
    if not position.done:
        received |= set(await run_walk(source, size, position, until_end=True))
    assert before <= received


async def test_changed_row_returning_to_its_position_hides_no_rows() -> None:
    """r002 ends the first page. It changes, then the rows before it change, so it is third again."""
    source = ShiftingList([1] * 5, now=10)
    pages = walk(source.fetch, ScanPosition(border=None), 3, until_end=True)
    listed_refs = {doc["id"] for doc in (await anext(pages))[0]}
    for ref in ("r002", "r000", "r001"):
        source.touch(ref)
        source.now += 1
    assert [row[1] for row in (await source.fetch(None, 2, 1)).rows] == ["r002"]
    listed_refs |= {doc["id"] for docs, _, _ in [page async for page in pages] for doc in docs}
    assert listed_refs == set(source.rows)


async def test_short_list_takes_one_request() -> None:
    source = ShiftingList([1, 2, 3], now=10)
    await run_walk(source, 500, ScanPosition(border=START))
    assert source.calls == 1


async def test_server_with_smaller_pages_is_read_completely() -> None:
    source = ShiftingList([1, 2, 3, 4, 5, 6, 7], now=10)
    source.most = 2
    assert set(await run_walk(source, 500)) == set(source.rows)


async def test_page_boundaries_produce_no_duplicates() -> None:
    source = ShiftingList([n // 2 for n in range(40)], now=100)
    listed_refs = await run_walk(source, 7)
    assert len(listed_refs) == len(set(listed_refs)) == 40


async def test_busy_list_does_not_prolong_walk() -> None:
    source = ShiftingList(list(range(10)), now=5)
    assert set(await run_walk(source, 3)) >= {f"r{n:03}" for n in range(6)}
    assert source.calls <= 4


@pytest.mark.parametrize("fault", ["order", "total", "before"])
async def test_inconsistent_page_stops_walk(fault: str) -> None:
    async def fetch(since: datetime | None, page: int, size: int) -> ListResponse:
        rows = [(START + timedelta(seconds=n), f"r{n}", 1, {}) for n in (3, 2 if fault == "order" else 4)]
        return ListResponse(rows, size, 9 if fault == "total" else 2, START)

    start = ScanPosition(border=START + timedelta(seconds=5 if fault == "before" else 0))
    pages = walk(fetch, start, 10, until_end=False)
    if fault == "total":  # the rows are delivered, but the position stays
        assert await anext(pages) == ([{}, {}], None, None)
    with pytest.raises(Transient, match="MM-SYS-PAGE"):
        await anext(pages)
