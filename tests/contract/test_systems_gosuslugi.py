"""Tests specific to Gosuslugi: one-second timestamps, order details and the organization's signature."""

from collections.abc import AsyncIterator, Mapping
from dataclasses import replace
from datetime import datetime

import msgspec
import pytest

from contract.system_harness import TODAY, SystemHarness, read_all, running
from medmost.domain.errors import Refused, Stale, Transient
from medmost.domain.record import Observation, Side
from medmost.domain.values.moscow_time import MOSCOW
from medmost.systems.contract import Page, Write
from medmost.systems.http.calls import Call, SystemResponse
from medmost.systems.http.client import HttpClient
from medmost.systems.http.repeats import without_repeats
from medmost_stand.world import World, build_world

ONE_SECOND = datetime(2026, 11, 20, 12, 0, 30, tzinfo=MOSCOW)


@pytest.fixture
async def remote() -> AsyncIterator[SystemHarness]:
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
    async with running(Side.GOSUSLUGI, bulk_world) as remote:
        exported = await remote.export()
        latest_versions, last = await read_all(remote.adapter(page_size=6).changes("policy", None))
        assert set(latest_versions) == set(exported)
        assert (await read_all(remote.adapter(page_size=6).changes("policy", last.cursor)))[0] == {}


async def test_deletes_while_paging_through_one_second_lose_nothing() -> None:
    async with running(Side.GOSUSLUGI, bulk_world) as remote:
        system = remote.adapter(page_size=6)
        latest_versions = {}
        cursor = None
        known = sorted(await remote.export())
        async for page in system.changes("policy", None):
            latest_versions |= {observation.ref: observation.version for observation in page.observations}
            cursor = page.cursor
            for ref in known[:3]:
                await remote.person("DELETE", "policies", ref)
            known = known[3:]
        later, _ = await read_all(system.changes("policy", cursor))
        expected = {ref: row["редакция"] for ref, row in (await remote.export()).items()}
        assert {ref: max(latest_versions.get(ref, -1), later.get(ref, -1)) for ref in expected} == expected


async def test_pages_report_total_count(remote: SystemHarness) -> None:
    totals = {page.total async for page in remote.adapter(page_size=7).everything("policy")}
    assert totals == {len(await remote.export())}


async def a_request(remote: SystemHarness) -> Observation:
    """Return a readable request whose order is still open."""
    async for page in remote.adapter().everything("request"):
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


LATE = "2026-11-29T10:00:00.000+0300"
LATER = "2026-11-30T10:00:00.000+0300"


async def test_requests_come_with_their_orders(remote: SystemHarness) -> None:
    exported = await remote.export("requests")
    async for page in remote.adapter().changes("request", None):
        for observation in page.observations:
            if not observation.gone:
                assert observation.doc["order"] == exported[observation.ref]["order"]
                assert observation.doc["Номер полиса"] == exported[observation.ref]["Номер полиса"]


async def test_error_body_is_not_stored_as_order(
    remote: SystemHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    """If it were stored, it would hide the order until the request changes."""
    request = await a_request(remote)
    call = HttpClient.call

    async def corrupted_call(self: HttpClient, sent_call: Call) -> SystemResponse:
        response = await call(self, sent_call)
        return (
            msgspec.structs.replace(response, body=b'{"code": "internal"}')
            if sent_call.operation == "orders"
            else response
        )

    system = remote.adapter()
    with monkeypatch.context() as patch:
        patch.setattr(HttpClient, "call", corrupted_call)
        with pytest.raises(Transient):
            await system.read("request", request.ref)
        listing, last = await read_all(system.changes("request", None))
        assert set(listing) == set(await remote.export("requests"))  # the failure blocks no page
        # It does not block the next poll either, which requests the order again.
        _, last = await read_all(system.changes("request", last.cursor))
        assert request.ref in last.cursor["again"]
    reread = await system.read("request", request.ref)
    assert reread is not None
    assert reread.doc == request.doc
    late = remote.adapter()  # another process resumes from the cursor
    pages = [page async for page in late.changes("request", last.cursor)]
    assert request.doc in [observation.doc for observation in pages[0].observations]
    assert "again" not in pages[-1].cursor


async def test_status_rows_are_written_oldest_first(remote: SystemHarness) -> None:
    request = await a_request(remote)
    system = remote.adapter()
    updated = await system.write(with_rows(request, (4, LATER, "e-2"), (2, LATE, "e-1")))
    rows = updated.doc["order"]["statuses"]
    assert [row.get("originRowId") for row in rows[-2:]] == ["e-1", "e-2"]
    assert rows[:-2] == request.doc["order"]["statuses"]
    assert updated.doc["order"]["orderStatusId"] == 4
    assert updated.version == request.version + 2
    assert [effect["key"] for effect in await remote.effects()] == ["r1/e-1", "r1/e-2"]
    assert await system.read("request", request.ref) == updated


async def test_repeated_rows_are_written_once(remote: SystemHarness) -> None:
    request = await a_request(remote)
    system = remote.adapter()
    write = with_rows(request, (2, LATE, "e-1"), (4, LATER, "e-2"))
    await remote.faults(
        {"method": "POST", "path": "/api/gusmev/order/*", "effect": "answer-lost", "count": 1}
    )
    with without_repeats(), pytest.raises(Transient):
        await system.write(write)
    updated = await system.write(write)
    assert len(updated.doc["order"]["statuses"]) == len(request.doc["order"]["statuses"]) + 2
    assert len(await remote.effects()) == 2


async def test_row_for_outdated_request_is_stale(remote: SystemHarness) -> None:
    request = await a_request(remote)
    system = remote.adapter()
    await system.write(with_rows(request, (2, LATE, "e-1")))
    with pytest.raises(Stale):
        await system.write(with_rows(request, (4, LATER, "e-2")))
    assert len(await remote.effects()) == 1


async def test_request_is_never_created_or_deleted(remote: SystemHarness) -> None:
    request = await a_request(remote)
    system = remote.adapter()
    create = Write(kind="request", ref=None, doc=request.doc, base=None, expected=-1, key="k", origin="o")
    with pytest.raises(Refused):
        await system.write(create)
    with pytest.raises(Refused):
        await system.delete("request", request.ref, request.version, "k")
    assert await remote.effects() == []


async def test_request_is_found_by_its_order_id(remote: SystemHarness) -> None:
    request = await a_request(remote)
    system = remote.adapter()
    assert await system.find("request", natural={"order": {"id": request.doc["order"]["id"]}}) == [request]
    assert await system.find("request", natural={"order": {"id": 1}}) == []
    assert await system.find("request", natural={}) == []


async def listing(pages: AsyncIterator[Page]) -> dict[str, Observation]:
    return {
        observation.ref: observation
        async for page in pages
        for observation in page.observations
        if not observation.gone
    }


async def test_order_is_fetched_only_for_new_version(remote: SystemHarness) -> None:
    """Each order needs its own API call, so a nightly citywide audit would otherwise take days."""
    held = {}

    async def known(kind: str, versions: Mapping[str, int]) -> set[str]:
        assert kind == "request"
        return {ref for ref, version in versions.items() if held.get(ref) == version}

    system = remote.adapter(known)
    first_listing = await listing(system.everything("request"))
    assert not any(observation.known for observation in first_listing.values())
    held.update((observation.ref, observation.version) for observation in first_listing.values())
    moved = next(iter(held))
    held[moved] -= 1
    orders = "/api/gusmev/order/"
    calls = await remote.calls_to(orders)
    for pages in (system.everything("request"), system.changes("request", None)):
        relisted = await listing(pages)
        assert relisted.keys() == first_listing.keys()
        assert [ref for ref, observation in relisted.items() if not observation.known] == [moved]
    assert await remote.calls_to(orders) - calls == 2


async def test_failed_details_are_fetched_by_next_poll(remote: SystemHarness) -> None:
    exported = await remote.export("requests")
    system = remote.adapter(page_size=6)
    pages = system.changes("request", None)
    first = await anext(pages)
    await remote.faults({"path": "/api/gusmev/order/*", "effect": "status", "code": 503})
    with pytest.raises(Transient):
        await anext(pages)
    await remote.faults()
    remaining, _ = await read_all(system.changes("request", first.cursor))
    assert {observation.ref for observation in first.observations} | set(remaining) == set(exported)


async def test_webhook_for_request_is_incomplete(remote: SystemHarness) -> None:
    request = await a_request(remote)
    system = remote.adapter()
    row = {name: value for name, value in request.doc.items() if name != "order"}
    assert system.from_webhook("request", row) is None


async def test_details_stay_within_their_bulkhead(remote: SystemHarness) -> None:
    await remote.faults({"path": "/api/gusmev/order/*", "effect": "latency", "ms": 30})
    requests = len(await remote.export("requests"))
    started_at = datetime.now(MOSCOW)
    await read_all(remote.adapter(orders_in_flight=2).changes("request", None))
    assert (datetime.now(MOSCOW) - started_at).total_seconds() >= requests / 2 * 0.03


async def test_signature_with_wrong_key_is_rejected(remote: SystemHarness) -> None:
    async with running(Side.GOSUSLUGI) as other:
        keys = other.simulator.credentials
        misconfigured = remote.adapter(key=keys.gosuslugi_key, certificate=keys.gosuslugi_certificate)
        health = await misconfigured.probe()
    assert health.trouble is not None
    assert health.trouble.code == "MM-SYS-CREDENTIALS"
