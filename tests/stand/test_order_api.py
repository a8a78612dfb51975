"""Tests for the order API as a citizen's client uses it.

They cover drafts, archives, chunked uploads, statuses, files, limits and access control.
"""

import asyncio
import time
from collections.abc import AsyncIterator
from typing import Any

import aiohttp
import orjson
import pytest

from medmost_stand.auth.credentials import ecdsa_pair
from stand.esia_client import System, cms
from stand.harness import running_simulator
from stand.tiny import ANNA, ORDER
from support.simulator.orders import (
    BUSINESS,
    DEPARTMENTAL,
    FILES,
    OTHER,
    SIGNED,
    TRANSPORT,
    XML,
    Applicant,
    applicant,
    archive,
    meta,
)


@pytest.fixture
async def system() -> AsyncIterator[System]:
    async with (
        running_simulator(only="gosuslugi") as simulator,
        aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as browser,
    ):
        system = System(simulator["gosuslugi"], browser, ecdsa_pair(), False, 2)
        await system.register()
        yield system


@pytest.fixture
async def anna(system: System) -> Applicant:
    return await applicant(system)


async def test_pushed_order_reaches_its_final_status(anna: Applicant) -> None:
    order_id = await anna.draft()
    assert [row["statusId"] for row in (await anna.order(order_id))["statuses"]] == [0]
    response = await anna.push(FILES, orderId=str(order_id), chunk="0", chunks="1")
    assert (response.status, response.json) == (200, {"orderId": order_id})
    order = await anna.order(order_id)
    assert [row["statusId"] for row in order["statuses"]] == [0, 17, 21, 2, 1, 3]
    assert (order["orderStatusId"], order["closed"], order["hasResult"]) == (3, True, True)
    assert (order["ownerId"], order["sourceSystem"], order["creationMode"]) == (1000300000, "CLINIC", "api")
    assert {row["fileName"]: row["type"] for row in order["orderAttachmentFiles"]} == {
        TRANSPORT: "REQUEST",
        BUSINESS: "ATTACHMENT",
        "spravka.pdf": "ATTACHMENT",
    }


@pytest.mark.parametrize(("outcome", "chain"), [(4, [1, 4]), (24, [24])])
async def test_order_can_end_with_other_outcomes(anna: Applicant, outcome: int, chain: list[int]) -> None:
    await anna.switch(outcome=outcome)
    order = await anna.order((await anna.push(FILES)).json["orderId"])
    assert [row["statusId"] for row in order["statuses"]] == [0, 17, 21, 2, *chain]


async def test_processing_passes_through_each_stage(anna: Applicant) -> None:
    await anna.switch(delay=0.2)
    order_id = (await anna.push(FILES)).json["orderId"]
    first = (await anna.call("POST", f"/api/gusmev/order/{order_id}")).json
    assert (first["code"], first["order"]) == ("NEW", None)
    codes = ["NEW"]
    deadline = time.monotonic() + 30
    while codes[-1] != "OK":
        assert time.monotonic() < deadline, codes
        code = (await anna.call("POST", f"/api/gusmev/order/{order_id}")).json["code"]
        codes += [code] if code != codes[-1] else []
        await asyncio.sleep(0.02)
    assert codes == ["NEW", "FILES_VERIFICATION", "FILES_VERIFICATION_SUCCESS", "OK"]


async def test_draft_stays_visible_while_its_files_are_verified(anna: Applicant) -> None:
    order_id = await anna.draft()
    await anna.switch(delay=3600)
    await anna.push(FILES, orderId=str(order_id))
    details = (await anna.call("POST", f"/api/gusmev/order/{order_id}")).json
    assert (details["code"], orjson.loads(details["order"])["orderStatusId"]) == ("NEW", 0)


@pytest.mark.parametrize(
    ("after", "expected_count"),
    [
        ("{moment}", 0),
        ("{earlier}", 1),
        ("{moment}+0300", 0),
        ("{moment} 0300", 0),  # a client that did not URL-encode the plus sign
        ("{moment}+0400", 1),  # an hour earlier
        ("{moment}+03:00", 0),
        ("{moment}Z", 0),
    ],
)
async def test_updated_after_accepts_a_time_zone(anna: Applicant, after: str, expected_count: int) -> None:
    await anna.push(FILES)
    path = "/api/gusmev/order/getUpdatedAfter"
    [newest, *_] = sorted(
        (
            row["status"]["updated"]
            for row in (
                await anna.call("GET", path, updatedAfter="2020-01-01T00:00:00.000", pageSize="50")
            ).json["content"]
        ),
        reverse=True,
    )
    earlier = (
        f"{newest[:-3]}{max(int(newest[-3:]) - 1, 0):03d}"
        if newest[-3:] != "000"
        else "2026-12-01T00:00:00.000"
    )
    timestamp = after.format(moment=newest, earlier=earlier)
    assert (await anna.call("GET", path, updatedAfter=timestamp)).json["totalCount"] == expected_count
    assert (await anna.call("GET", path, updatedAfter="2026-13-01T00:00:00.000")).status == 400


async def test_processing_resumes_after_a_restart(tmp_path: Any) -> None:
    pair = ecdsa_pair()
    order_id = 0
    token = {}
    for run in range(2):
        async with (
            running_simulator(only="gosuslugi", state=tmp_path) as simulator,
            aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as browser,
        ):
            system = System(simulator["gosuslugi"], browser, pair, False, 2)
            await system.register()
            anna = await applicant(system)
            if run == 0:
                await anna.switch(delay=1.0)
                order_id = (await anna.push(FILES)).json["orderId"]
                token = anna.headers
                continue
            anna.headers = token
            deadline = time.monotonic() + 30
            while (await anna.call("POST", f"/api/gusmev/order/{order_id}")).json["code"] != "OK":
                assert time.monotonic() < deadline
                await asyncio.sleep(0.05)


async def test_departmental_order_waits_for_its_department(anna: Applicant) -> None:
    department = anna.client
    order_id = await anna.draft(DEPARTMENTAL)
    assert (await department.get("requests", str(order_id))).status == 204
    assert order_id not in [row["orderId"] for row in (await department.list("requests")).json["content"]]
    await anna.push(FILES, DEPARTMENTAL, orderId=str(order_id))
    row = (await department.get("requests", str(order_id))).json
    assert (row["orderId"], row["Номер полиса"]) == (order_id, ANNA)
    assert order_id in [row["orderId"] for row in (await department.list("requests")).json["content"]]
    assert (await anna.order(order_id))["orderStatusId"] == 2


async def test_other_citizens_cannot_access_an_order(system: System, anna: Applicant) -> None:
    order_id = (await anna.push(FILES)).json["orderId"]
    boris = await applicant(system, "boris")
    for path in (f"/api/gusmev/order/{order_id}", f"/api/gusmev/order/{order_id}/cancel"):
        response = await boris.call("POST", path)
        assert (response.status, response.json["code"]) == (403, "order_access")
    status_response = await boris.call("GET", "/api/gusmev/order/getOrdersStatus", orderIds=str(order_id))
    assert status_response.json["content"] == [
        {"orderId": order_id, "orderSearchStatus": "NOT_FOUND", "status": None}
    ]
    updated = "/api/gusmev/order/getUpdatedAfter"
    assert (await boris.call("GET", updated, updatedAfter="2020-01-01T00:00:00.000")).json["totalCount"] == 0
    own_orders = await anna.call("GET", updated + "/", updatedAfter="2026-11-02T00:00:00.000")
    assert [row["orderId"] for row in own_orders.json["content"]] == [order_id]


async def test_cancel_requires_a_status_that_allows_it(anna: Applicant) -> None:
    order_id = await anna.draft(DEPARTMENTAL)
    early = await anna.call("POST", f"/api/gusmev/order/{order_id}/cancel")
    assert (early.status, early.json["code"]) == (405, "cancel_not_allowed")
    await anna.push(FILES, DEPARTMENTAL, orderId=str(order_id))
    canceled = await anna.call("POST", f"/api/gusmev/order/{order_id}/cancel")
    assert (canceled.status, canceled.raw) == (200, b"")
    assert (await anna.order(order_id))["orderStatusId"] == 4
    assert (await anna.call("POST", "/api/gusmev/order/1/cancel")).status == 204


@pytest.mark.parametrize(
    ("files", "code"),
    [
        ({"folder/req.xml": XML, BUSINESS: XML}, "INVALID_FILES_STRUCTURE"),
        (b"not a zip", "INVALID_FILES_STRUCTURE"),
        ({f"{index}.txt": b"" for index in range(101)}, "LIMITATION_EXCEPTION"),
        ({TRANSPORT: b"<a>", BUSINESS: XML}, "VALIDATION_ERROR"),
        ({TRANSPORT: b"<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>", BUSINESS: XML}, "VALIDATION_ERROR"),
        ({BUSINESS: XML}, "REQ_NOT_FOUND"),
        ({TRANSPORT: XML}, "MPC_NOT_FOUND"),
        ({TRANSPORT: b"<a><snils>00000000001</snils></a>", BUSINESS: b"<a/>"}, "REQ_VERIFY_FAILED"),
        ({TRANSPORT: XML, BUSINESS: XML, BUSINESS + ".sig": b"no"}, "FILES_VERIFICATION_FAILED"),
    ],
)
async def test_invalid_archive_results_in_its_error_code(anna: Applicant, files: Any, code: str) -> None:
    response = await anna.push(files)
    details = (await anna.call("POST", f"/api/gusmev/order/{response.json['orderId']}")).json
    assert (response.status, details["code"]) == (200, code)
    assert details["message"]
    assert [row["statusId"] for row in orjson.loads(details["order"])["statuses"]] == [0, 17, 5]


async def test_signed_service_checks_the_signature(system: System, anna: Applicant) -> None:
    signature = cms(system.pair, XML.decode(), gost=False)
    for files, code in (
        (FILES, "FILES_VERIFICATION_FAILED"),
        (FILES | {BUSINESS + ".sig": signature}, "OK"),
        (FILES | {BUSINESS: XML + b" ", BUSINESS + ".sig": signature}, "FILES_VERIFICATION_FAILED"),
    ):
        order_id = (await anna.push(files, SIGNED)).json["orderId"]
        assert (await anna.call("POST", f"/api/gusmev/order/{order_id}")).json["code"] == code


async def test_unconfirmed_account_cannot_send(system: System) -> None:
    boris = await applicant(system, "boris")
    order_id = (await boris.push({TRANSPORT: b"<a/>", BUSINESS: b"<a/>"})).json["orderId"]
    assert (await boris.call("POST", f"/api/gusmev/order/{order_id}")).json[
        "code"
    ] == "CREATE_ORDER_FORBIDDEN"


async def test_failed_order_can_be_resubmitted(anna: Applicant) -> None:
    order_id = (await anna.push({TRANSPORT: XML})).json["orderId"]
    assert (await anna.push(FILES, orderId=str(order_id))).status == 200
    assert (await anna.order(order_id))["orderStatusId"] == 3
    late = await anna.push(FILES, orderId=str(order_id))
    assert (late.status, late.json["code"]) == (403, "push_denied")


@pytest.mark.parametrize("base", [0, 1])
async def test_chunks_are_joined_into_one_archive(anna: Applicant, base: int) -> None:
    await anna.switch(chunk_least=10)
    order_id = await anna.draft()
    data = archive(FILES)
    third = len(data) // 3
    parts = [data[:third], data[third : 2 * third], data[2 * third :]]
    for index, part in enumerate(parts):
        code = OTHER if base else ""  # one known client sends no `meta` with a chunk
        response = await anna.push(part, code, orderId=str(order_id), chunk=str(index + base), chunks="3")
        assert (response.status, response.json["orderId"]) == (206 if index < 2 else 200, order_id)
    assert (await anna.order(order_id))["orderStatusId"] == 3


async def test_invalid_or_out_of_order_chunk_is_rejected(anna: Applicant) -> None:
    await anna.switch(chunk_least=10)
    order_id = str(await anna.draft())

    async def send_chunk(chunk: str, data: bytes = b"x" * 20, chunks: str = "3") -> tuple[int, str]:
        response = await anna.push(data, orderId=order_id, chunk=chunk, chunks=chunks)
        return response.status, response.json.get("code", "")

    assert await send_chunk("2") == (400, "bad_request")
    assert await send_chunk("0") == (206, "")
    assert await send_chunk("2") == (400, "bad_request")
    assert await send_chunk("1", b"x") == (400, "bad_request")
    assert await send_chunk("7") == (400, "bad_request")
    assert await send_chunk("1", chunks="4") == (400, "bad_request")
    assert await send_chunk("x") == (400, "bad_request")


async def test_chunked_upload_times_out_after_five_minutes(anna: Applicant) -> None:
    await anna.switch(chunk_least=10)
    order_id = str(await anna.draft())
    assert (await anna.push(b"x" * 20, orderId=order_id, chunk="0", chunks="2")).status == 206
    await anna.client.call("POST", "/stand/clock", {"shift_seconds": 301})
    late = await anna.push(b"x" * 20, orderId=order_id, chunk="1", chunks="2")
    assert (late.status, late.json["code"]) == (400, "bad_request")
    assert "истекло" in late.json["message"]


async def test_downloaded_files_match_the_upload(system: System, anna: Applicant) -> None:
    order_id = (await anna.push(FILES)).json["orderId"]
    order = await anna.order(order_id)
    paths = (
        f"/api/gusmev/files/download/{order['currentStatusHistoryId']}/2",
        f"/api/gusmev/files/download/{order_id}/2",
        f"/api/storage/v2/files/{order_id}/2/download",
    )
    for path in paths:
        response = await anna.call("GET", path, mnemonic="spravka.pdf", eserviceCode=OTHER)
        assert (response.status, response.raw) == (200, b"%PDF-1.4")
    (result,) = order["orderResponseFiles"]
    assert result["link"] == f"terrabyte://00/{order_id}/result.xml/3"
    download = await anna.call("GET", f"/api/gusmev/files/download/{order_id}/3", mnemonic="result.xml")
    assert len(download.raw) == result["fileSize"]
    assert (await anna.call("GET", paths[1], mnemonic="other.pdf")).json["code"] == "not_found"
    assert (
        await (await applicant(system, "boris")).call("GET", paths[1], mnemonic="spravka.pdf")
    ).status == 403


async def test_department_cannot_download_personal_files(anna: Applicant) -> None:
    order_id = (await anna.push(FILES, DEPARTMENTAL)).json["orderId"]
    path = f"/api/gusmev/files/download/{order_id}/2"
    response = await anna.client.call("GET", path, mnemonic="spravka.pdf")
    assert (response.status, response.json["code"]) == (403, "access_denied_personal_data")
    assert (await anna.client.call("POST", f"/api/gusmev/order/{order_id}")).status == 200
    denied = await anna.client.call("POST", f"/api/gusmev/order/{order_id}/cancel")
    assert (denied.status, denied.json["code"]) == (403, "order_access")


async def test_organization_applies_for_a_patient(anna: Applicant) -> None:
    department = anna.client
    body = meta(DEPARTMENTAL, policyNumber=ANNA)
    order_id = (await department.call("POST", "/api/gusmev/order", body)).json["orderId"]
    details = (await department.call("POST", f"/api/gusmev/order/{order_id}")).json
    order = orjson.loads(details["order"])
    assert (order["personType"], order["orderAttributes"]) == (
        "LEGAL",
        [{"name": "policyNumber", "value": ANNA}],
    )
    rejected = await department.call("POST", "/api/gusmev/order", meta(DEPARTMENTAL, policyNumber="1"))
    assert (rejected.status, rejected.json["code"]) == (400, "unknown_reference")


async def test_applications_are_rate_limited_per_service(anna: Applicant) -> None:
    await anna.switch(per_service=2)
    responses = [await anna.call("POST", "/api/gusmev/order", meta()) for _ in range(5)]
    limited = [response for response in responses if response.status == 429]
    assert limited
    assert limited[-1].json["code"] == "limitation_exception"
    assert (await anna.call("POST", "/api/gusmev/order", meta(DEPARTMENTAL))).status == 200


async def test_rate_limit_is_per_client(anna: Applicant) -> None:
    await anna.switch(calls_a_minute=2)
    path = "/api/gusmev/order/getOrdersStatus"
    statuses = [(await anna.call("GET", path, orderIds="1")).status for _ in range(7)]
    assert 429 in statuses
    assert (await anna.client.call("GET", path, orderIds=str(ORDER))).status == 200


async def test_dictionary_supports_tree_filtering(anna: Applicant) -> None:
    path = "/api/nsi/v1/dictionary/MEDMOST_OKATO"

    async def values(**query: Any) -> list[str]:
        response = await anna.client.call("POST", path, query, {})
        return [item["value"] for item in response.json["items"]]

    moscow = "45000000000"
    assert await values(treeFiltering="ONELEVEL") == [moscow, "40000000000"]
    children = await values(treeFiltering="ONELEVEL", parentRefItemValue=moscow)
    assert len(children) == 4
    assert await values(treeFiltering="SUBTREE", parentRefItemValue=moscow) == children
    assert len(await values(treeFiltering="SUBTREE")) == len(await values()) == 6
    clinics = (await anna.client.call("POST", "/api/nsi/v1/dictionary/mzrf_lpu_equeue_smev3", {}, {})).json[
        "items"
    ]
    assert clinics[1]["attributeValues"]["Organization_Name"] == "Филиал № 1"
    assert clinics[1]["parentValue"] == clinics[0]["value"]


async def test_department_is_notified_only_of_submitted_orders(anna: Applicant) -> None:
    webhooks: list[Any] = []

    async def receive(request: aiohttp.web.Request) -> aiohttp.web.Response:
        webhooks.append(await request.json())
        return aiohttp.web.Response()

    app = aiohttp.web.Application()
    app.router.add_post("/hook", receive)
    runner = aiohttp.web.AppRunner(app)
    await runner.setup()
    site = aiohttp.web.TCPSite(runner, "127.0.0.1", 0)
    await site.start()
    try:
        url = f"http://127.0.0.1:{runner.addresses[0][1]}/hook"
        secret = "whsec_" + "QUJD" * 8
        body = {"url": url, "secret": secret, "collections": ["requests"]}
        assert (await anna.client.call("POST", "/api/exchange/v1/subscriptions", body)).status == 201
        draft = await anna.draft(DEPARTMENTAL)
        other = (await anna.push(FILES)).json["orderId"]
        sent = (await anna.push(FILES, DEPARTMENTAL)).json["orderId"]
        deadline = time.monotonic() + 30
        while str(sent) not in {webhook["id"] for webhook in webhooks}:
            assert time.monotonic() < deadline
            await asyncio.sleep(0.02)
        assert {str(draft), str(other)} & {webhook["id"] for webhook in webhooks} == set()
    finally:
        await runner.cleanup()
