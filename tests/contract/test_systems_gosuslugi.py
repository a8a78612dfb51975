"""Tests specific to Gosuslugi: one-second timestamps, order details and the organization's signature."""

from collections.abc import AsyncIterator, Mapping
from dataclasses import replace
from datetime import datetime

import msgspec
import pytest

from contract.system_ends import TODAY, End, read_all, running
from medmost.domain.errors import Refused, Stale, Transient
from medmost.domain.record import Observation, Side
from medmost.domain.values.moscow_time import MOSCOW
from medmost.systems.contract import Page, Write
from medmost.systems.http.client import Call, HttpClient, SystemResponse
from medmost_stand.world import World, build_world

ONE_SECOND = datetime(2026, 11, 20, 12, 0, 30, tzinfo=MOSCOW)


@pytest.fixture
async def end() -> AsyncIterator[End]:
    async with running(Side.GOSUSLUGI) as harness:
        yield harness


def bulk_world() -> World:
    """Return data in which all but five policies changed in the same second, as after a bulk load."""
    world = build_world(60, 7, TODAY)
    world.gosuslugi["policies"][5:] = [
        replace(seed, changed_at=ONE_SECOND) for seed in world.gosuslugi["policies"][5:]
    ]
    return world


async def test_more_than_page_of_changes_in_one_second_is_read_completely() -> None:
    async with running(Side.GOSUSLUGI, bulk_world) as end:
        everything = await end.export()
        latest_versions, last = await read_all(end.adapter(page_size=6).changes("policy", None))
        assert set(latest_versions) == set(everything)
        assert (await read_all(end.adapter(page_size=6).changes("policy", last.cursor)))[0] == {}


async def test_deletes_while_paging_through_one_second_lose_nothing() -> None:
    async with running(Side.GOSUSLUGI, bulk_world) as end:
        system, latest_versions, cursor = end.adapter(page_size=6), {}, None
        known = sorted(await end.export())
        async for page in system.changes("policy", None):
            latest_versions |= {observation.ref: observation.version for observation in page.observations}
            cursor = page.cursor
            for ref in known[:3]:
                await end.person("DELETE", "policies", ref)
            known = known[3:]
        later, _ = await read_all(system.changes("policy", cursor))
        expected = {ref: row["редакция"] for ref, row in (await end.export()).items()}
        assert {ref: max(latest_versions.get(ref, -1), later.get(ref, -1)) for ref in expected} == expected


async def test_pages_report_total_count(end: End) -> None:
    totals = {page.total async for page in end.adapter(page_size=7).everything("policy")}
    assert totals == {len(await end.export())}


async def a_request(end: End) -> Observation:
    """Return a readable request whose order is still open."""
    async for page in end.adapter().everything("request"):
        for observation in page.observations:
            order = (observation.doc or {}).get("order")
            if isinstance(order, dict) and not order.get("closed") and len(order.get("statuses", [])) > 1:
                return observation
    pytest.fail("the world has no open request")


def with_rows(request: Observation, *rows: tuple[int, str, str]) -> Write:
    assert request.doc is not None
    order = dict(request.doc["order"])
    order["statuses"] = [
        *order["statuses"],
        *(
            {
                "statusId": status,
                "title": f"Статус {status}",
                "date": at,
                "comment": "",
                "originRowId": origin,
            }
            for status, at, origin in rows
        ),
    ]
    return Write(
        kind="request",
        ref=request.ref,
        doc={**request.doc, "order": order},
        base=request.doc,
        expected=request.version,
        key="r1",
        origin=None,
    )


LATE, LATER = "2026-11-29T10:00:00.000+0300", "2026-11-30T10:00:00.000+0300"


async def test_requests_come_with_their_orders(end: End) -> None:
    exported = await end.export("requests")
    async for page in end.adapter().changes("request", None):
        for observation in page.observations:
            if not observation.gone:
                assert observation.doc["order"] == exported[observation.ref]["order"]
                assert observation.doc["Номер полиса"] == exported[observation.ref]["Номер полиса"]


async def test_error_body_is_not_stored_as_order(end: End, monkeypatch: pytest.MonkeyPatch) -> None:
    """If it were stored, it would hide the order until the request changes."""
    request, call = await a_request(end), HttpClient.call

    async def spoilt(self: HttpClient, asked: Call) -> SystemResponse:
        response = await call(self, asked)
        return (
            msgspec.structs.replace(response, body=b'{"code": "internal"}')
            if asked.operation == "orders"
            else response
        )

    system = end.adapter()
    with monkeypatch.context() as patch:
        patch.setattr(HttpClient, "call", spoilt)
        with pytest.raises(Transient):
            await system.read("request", request.ref)
        listed, last = await read_all(system.changes("request", None))
        assert set(listed) == set(await end.export("requests"))  # the failure blocks no page
        # It does not block the next poll either, which requests the order again.
        _, last = await read_all(system.changes("request", last.cursor))
        assert request.ref in last.cursor["again"]
    seen = await system.read("request", request.ref)
    assert seen is not None
    assert seen.doc == request.doc
    late = end.adapter()  # another process resumes from the cursor
    pages = [page async for page in late.changes("request", last.cursor)]
    assert request.doc in [observation.doc for observation in pages[0].observations]
    assert "again" not in pages[-1].cursor


async def test_status_rows_are_written_oldest_first(end: End) -> None:
    request, system = await a_request(end), end.adapter()
    updated = await system.write(with_rows(request, (4, LATER, "e-2"), (2, LATE, "e-1")))
    rows = updated.doc["order"]["statuses"]
    assert [row.get("originRowId") for row in rows[-2:]] == ["e-1", "e-2"]
    assert rows[:-2] == request.doc["order"]["statuses"]
    assert updated.doc["order"]["orderStatusId"] == 4
    assert updated.version == request.version + 2
    assert [effect["key"] for effect in await end.effects()] == ["r1/e-1", "r1/e-2"]
    assert await system.read("request", request.ref) == updated


async def test_repeated_rows_are_written_once(end: End) -> None:
    request, system = await a_request(end), end.adapter()
    write = with_rows(request, (2, LATE, "e-1"), (4, LATER, "e-2"))
    await end.faults({"method": "POST", "path": "/api/gusmev/order/*", "effect": "answer-lost", "count": 1})
    with pytest.raises(Transient):
        await system.write(write)
    updated = await system.write(write)
    assert len(updated.doc["order"]["statuses"]) == len(request.doc["order"]["statuses"]) + 2
    assert len(await end.effects()) == 2


async def test_row_for_outdated_request_is_stale(end: End) -> None:
    request, system = await a_request(end), end.adapter()
    await system.write(with_rows(request, (2, LATE, "e-1")))
    with pytest.raises(Stale):
        await system.write(with_rows(request, (4, LATER, "e-2")))
    assert len(await end.effects()) == 1


async def test_request_is_never_created_or_deleted(end: End) -> None:
    request, system = await a_request(end), end.adapter()
    create = Write(kind="request", ref=None, doc=request.doc, base=None, expected=-1, key="k", origin="o")
    with pytest.raises(Refused):
        await system.write(create)
    with pytest.raises(Refused):
        await system.delete("request", request.ref, request.version, "k")
    assert await end.effects() == []


async def test_request_is_found_by_its_order_id(end: End) -> None:
    request, system = await a_request(end), end.adapter()
    assert await system.find("request", natural={"order": {"id": request.doc["order"]["id"]}}) == [request]
    assert await system.find("request", natural={"order": {"id": 1}}) == []
    assert await system.find("request", natural={}) == []


async def listed(pages: AsyncIterator[Page]) -> dict[str, Observation]:
    return {
        observation.ref: observation
        async for page in pages
        for observation in page.observations
        if not observation.gone
    }


async def test_order_is_fetched_only_for_new_version(end: End) -> None:
    """Each order needs its own API call, so a nightly citywide audit would otherwise take days."""
    held = {}

    async def known(kind: str, versions: Mapping[str, int]) -> set[str]:
        assert kind == "request"
        return {ref for ref, version in versions.items() if held.get(ref) == version}

    system = end.adapter(known)
    first_listing = await listed(system.everything("request"))
    assert not any(observation.known for observation in first_listing.values())
    held.update((observation.ref, observation.version) for observation in first_listing.values())
    moved = next(iter(held))
    held[moved] -= 1
    orders = "/api/gusmev/order/"
    calls = await end.calls_to(orders)
    for pages in (system.everything("request"), system.changes("request", None)):
        again = await listed(pages)
        assert again.keys() == first_listing.keys()
        assert [ref for ref, observation in again.items() if not observation.known] == [moved]
    assert await end.calls_to(orders) - calls == 2


async def test_failed_details_are_fetched_by_next_poll(end: End) -> None:
    everything, system = await end.export("requests"), end.adapter(page_size=6)
    pages = system.changes("request", None)
    first = await anext(pages)
    await end.faults({"path": "/api/gusmev/order/*", "effect": "status", "code": 503})
    with pytest.raises(Transient):
        await anext(pages)
    await end.faults()
    rest, _ = await read_all(system.changes("request", first.cursor))
    assert {observation.ref for observation in first.observations} | set(rest) == set(everything)


async def test_webhook_for_request_is_incomplete(end: End) -> None:
    request, system = await a_request(end), end.adapter()
    row = {name: value for name, value in request.doc.items() if name != "order"}
    assert system.from_webhook("request", row) is None


async def test_details_stay_within_their_bulkhead(end: End) -> None:
    await end.faults({"path": "/api/gusmev/order/*", "effect": "latency", "ms": 30})
    requests = len(await end.export("requests"))
    begun = datetime.now(MOSCOW)
    await read_all(end.adapter(orders_in_flight=2).changes("request", None))
    assert (datetime.now(MOSCOW) - begun).total_seconds() >= requests / 2 * 0.03


async def test_signature_with_wrong_key_is_rejected(end: End) -> None:
    async with running(Side.GOSUSLUGI) as other:
        keys = other.stand.credentials
        wrong = end.adapter(key=keys.gosuslugi_key, certificate=keys.gosuslugi_certificate)
        health = await wrong.probe()
    assert health.trouble is not None
    assert health.trouble.code == "MM-SYS-CREDENTIALS"
