"""Unchanged records in a list are not all mapped, but schema drift in them is still detected."""

from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

import msgspec
import pytest

from medmost.domain.record import BOTH, Doc, Observation, Side
from medmost.store.transaction import Transaction
from medmost.sync.inbound.ingest import MIN_SAMPLE_SIZE, ingest_list_page
from medmost.sync.pairs.context import Context, MappedObservation
from support.engine.bench import Bench
from support.stepped.systems import Behavior

pytestmark = pytest.mark.slow

COUNT = 200


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    item = Bench(tmp_path, Behavior())
    yield item
    item.close()


@pytest.fixture
def listed(bench: Bench) -> list[Observation]:
    """Synchronize many policies and return the Gosuslugi list of them."""
    policies = [bench.users.new_fields("policy", f"77564108{number:08d}") for number in range(COUNT)]
    for side in BOTH:
        page = [
            Observation(
                side=side,
                kind="policy",
                ref=f"{number}",
                version=1,
                doc=bench.users.document("policy", side, item),
            )
            for number, item in enumerate(policies)
        ]
        ingest_page(bench, page)
    assert bench.database.read_sync(lambda tx: tx.execute("SELECT DISTINCT state FROM pair").fetchall()) == [
        ("level",)
    ]
    return [
        msgspec.structs.replace(
            item, side=Side.GOSUSLUGI, doc=bench.users.document("policy", Side.GOSUSLUGI, fields)
        )
        for item, fields in zip(page, policies, strict=True)
    ]


def ingest_page(bench: Bench, page: Sequence[Observation]) -> int:
    return bench.database.write_sync(
        lambda tx: ingest_list_page(tx, bench.context, page, action="poll")
    ).new_count


def changed(item: Observation, **values: str) -> Observation:
    doc: Doc = {**(item.doc or {}), **values}
    return msgspec.structs.replace(item, doc=doc)


def test_few_unchanged_records_are_mapped(
    bench: Bench, listed: list[Observation], monkeypatch: pytest.MonkeyPatch
) -> None:
    mapped: list[str] = []
    original = Context.map_page

    def count(context: Context, page: Sequence[Observation], *, indexed: bool) -> list[MappedObservation]:
        mapped.extend(item.ref for item in page)
        return original(context, page, indexed=indexed)

    monkeypatch.setattr(Context, "map_page", count)
    new = msgspec.structs.replace(changed(listed[77], Телефон="+7(910)7777777"), version=2)
    assert ingest_page(bench, [*listed[:77], new, *listed[78:]]) == 1
    assert "77" in mapped
    assert MIN_SAMPLE_SIZE <= len(mapped) <= 2 * MIN_SAMPLE_SIZE


def test_changed_codes_are_detected_in_unchanged_records(bench: Bench, listed: list[Observation]) -> None:
    """rule: held-field"""
    held = bench.context.schema_watch.held
    ingest_page(bench, [changed(item, Пол="1-M") for item in listed])
    assert held == {(Side.GOSUSLUGI, "policy"): {"sex"}}
    ingest_page(bench, listed)
    assert held == {}


def test_retried_transaction_maps_nothing_twice(bench: Bench, listed: list[Observation]) -> None:
    updates = [msgspec.structs.replace(changed(item, Телефон="+7(910)7777777"), version=2) for item in listed]
    mapped: dict[int, MappedObservation] = {}

    def page(tx: Transaction) -> int:
        return ingest_list_page(tx, bench.context, updates, action="poll", mapped=mapped).new_count

    def fails(tx: Transaction) -> None:
        page(tx)
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        bench.database.write_sync(fails)
    before = dict(mapped)
    assert bench.database.write_sync(page) == COUNT
    assert len(before) == COUNT
    assert all(mapped[index] is item for index, item in before.items())


def test_known_unchanged_records_are_counted_but_not_mapped(bench: Bench, listed: list[Observation]) -> None:
    headers = [msgspec.structs.replace(item, doc={"id": item.ref}, known=True) for item in listed]
    new = msgspec.structs.replace(changed(listed[7], Телефон="+7(910)7777777"), version=2)

    def counted() -> Counter[str]:
        query = "SELECT account, SUM(count) FROM books WHERE system = 'gosuslugi' GROUP BY account"
        return Counter(dict(bench.database.read_sync(lambda tx: tx.execute(query).fetchall())))

    before = counted()
    mapped: dict[int, MappedObservation] = {}
    page = [*headers[:7], new, *headers[8:100]]
    left_out = {(Side.GOSUSLUGI, "policy"): COUNT - 100}
    learned = bench.database.write_sync(
        lambda tx: ingest_list_page(tx, bench.context, page, action="poll", mapped=mapped, unchanged=left_out)
    ).new_count
    now = counted()
    assert (learned, list(mapped)) == (1, [7])
    assert now["detected"] - before["detected"] == COUNT
    assert now["unchanged"] - before["unchanged"] == COUNT - 1
    assert bench.context.schema_watch.held == {}


def test_record_changed_by_another_process_is_found_by_key(bench: Bench, listed: list[Observation]) -> None:
    """A retried transaction treats the record as changed, although it was mapped as unchanged."""
    mapped: dict[int, MappedObservation] = {}

    def page(tx: Transaction) -> int:
        return ingest_list_page(tx, bench.context, listed[:1], action="poll", mapped=mapped).new_count

    bench.database.write_sync(page)
    assert mapped[0].key_index is None
    bench.database.write_sync(lambda tx: tx.execute("UPDATE pair SET state = 'conflict'"))
    bench.database.write_sync(page)
    assert mapped[0].key_index is not None
    assert mapped[0].patient_index is not None
