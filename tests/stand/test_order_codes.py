"""Tests that every documented order API error is triggered, or is listed as impossible for a client."""

from collections.abc import AsyncIterator, Awaitable, Callable

import aiohttp
import pytest

from medmost_stand.auth.credentials import ecdsa_pair
from medmost_stand.gosuslugi.orders.settings import CODES
from stand.esia_client import System
from stand.harness import Reply, running_simulator
from support.simulator.orders import DEPARTMENTAL, FILES, OTHER, Applicant, applicant, meta

DOCUMENTED_CODES = set(
    """access_denied_person_permissions access_denied_personal_data access_denied_service access_denied_system
    access_denied_user access_denied_user_legal bad_delegation config_delegation bad_request
    cancel_not_allowed internal_error limitation_exception not_found order_access push_denied
    service_not_found""".split()
)
SERVER_ONLY_CODES = {
    "access_denied_user_legal": "the simulator issues an API key only to the system's owner",
    "bad_delegation": "no parameter for a delegation is documented",
    "config_delegation": "no parameter for a delegation is documented",
    "internal_error": "the server's own",
}
Trigger = Callable[[System], Awaitable[Reply]]


async def create_order(citizen: Applicant, code: str) -> Reply:
    return await citizen.call("POST", "/api/gusmev/order", meta(code))


async def without_consent(system: System) -> Reply:
    return await create_order(await applicant(system, consent=False), OTHER)


async def closed_service(system: System) -> Reply:
    return await create_order(await applicant(system), "90000000003")


async def service_closed_to_the_system(system: System) -> Reply:
    await system.register(closed_services=[OTHER])
    return await create_order(await applicant(system), OTHER)


async def foreign_system(system: System) -> Reply:
    token = (await system.client.call("POST", "/stand/tokens", {"kind": "foreign"})).json["access_token"]
    return await system.client.call("POST", "/api/gusmev/order", meta(), {"Authorization": f"Bearer {token}"})


async def service_for_organizations(system: System) -> Reply:
    return await create_order(await applicant(system), "60078836")


async def unknown_service(system: System) -> Reply:
    return await create_order(await applicant(system), "1")


async def non_numeric_region(system: System) -> Reply:
    return await (await applicant(system)).call("POST", "/api/gusmev/order", meta(region="Москва"))


async def push_without_an_archive(system: System) -> Reply:
    anna = await applicant(system)
    async with anna.client.session.post(
        anna.client.address + "/api/gusmev/push", data=aiohttp.FormData({"meta": "{}"}), headers=anna.headers
    ) as response:
        return Reply(response.status, response.headers, await response.read())


async def zero_page_size(system: System) -> Reply:
    path = "/api/gusmev/order/getOrdersStatus"
    return await (await applicant(system)).call("GET", path, orderIds="1", pageSize="0")


async def cancel_of_a_draft(system: System) -> Reply:
    anna = await applicant(system)
    return await anna.call("POST", f"/api/gusmev/order/{await anna.draft()}/cancel")


async def one_application_too_many(system: System) -> Reply:
    anna = await applicant(system)
    await anna.switch(per_service=1)
    responses = [await create_order(anna, OTHER) for _ in range(3)]
    return next(response for response in responses if response.status != 200)


async def missing_file(system: System) -> Reply:
    anna = await applicant(system)
    return await anna.call("GET", f"/api/gusmev/files/download/{await anna.draft()}/2", mnemonic="a.pdf")


async def order_of_another_citizen(system: System) -> Reply:
    order_id = await (await applicant(system)).draft()
    return await (await applicant(system, "boris")).call("POST", f"/api/gusmev/order/{order_id}")


async def order_already_submitted(system: System) -> Reply:
    anna = await applicant(system)
    order_id = (await anna.push(FILES)).json["orderId"]
    return await anna.push(FILES, orderId=str(order_id))


async def personal_file(system: System) -> Reply:
    order_id = (await (await applicant(system)).push(FILES, DEPARTMENTAL)).json["orderId"]
    return await system.client.call("GET", f"/api/gusmev/files/download/{order_id}/2", mnemonic="req.xml")


TRIGGERS: list[tuple[str, int, Trigger]] = [
    ("access_denied_person_permissions", 403, without_consent),
    ("access_denied_service", 403, closed_service),
    ("access_denied_service", 403, service_closed_to_the_system),
    ("access_denied_system", 403, foreign_system),
    ("access_denied_user", 403, service_for_organizations),
    ("service_not_found", 400, unknown_service),
    ("bad_request", 400, non_numeric_region),
    ("bad_request", 400, push_without_an_archive),
    ("bad_request", 400, zero_page_size),
    ("cancel_not_allowed", 405, cancel_of_a_draft),
    ("limitation_exception", 429, one_application_too_many),
    ("not_found", 404, missing_file),
    ("order_access", 403, order_of_another_citizen),
    ("push_denied", 403, order_already_submitted),
    ("access_denied_personal_data", 403, personal_file),
]


@pytest.fixture
async def system() -> AsyncIterator[System]:
    async with (
        running_simulator(only="gosuslugi") as simulator,
        aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as browser,
    ):
        system = System(simulator["gosuslugi"], browser, ecdsa_pair(), False, 2)
        await system.register()
        yield system


@pytest.mark.parametrize(("code", "status", "trigger"), TRIGGERS, ids=[case[2].__name__ for case in TRIGGERS])
async def test_invalid_request_returns_its_error_code(
    system: System, code: str, status: int, trigger: Trigger
) -> None:
    response = await trigger(system)
    assert (response.status, response.json["code"]) == (status, code)
    assert response.json["message"]


def test_every_documented_code_is_covered() -> None:
    assert set(CODES) == DOCUMENTED_CODES
    assert {code for code, _, _ in TRIGGERS} | set(SERVER_ONLY_CODES) == DOCUMENTED_CODES


async def test_any_error_can_be_injected(system: System) -> None:
    anna = await applicant(system)
    for code, (status, message) in CODES.items():
        await anna.switch(trouble=code)
        response = await anna.call("POST", "/api/gusmev/order/1")
        assert (response.status, response.json) == (status, {"code": code, "message": message})
        assert (await anna.call("POST", "/api/gusmev/order/1")).status == 204


@pytest.mark.parametrize(
    "invalid", [{"delay": -1}, {"outcome": 7}, {"trouble": "x"}, {"nothing": 1}, {"per_service": 0}]
)
async def test_invalid_setting_changes_nothing(system: System, invalid: dict[str, object]) -> None:
    before = (await system.client.call("GET", "/stand/orders")).json
    assert (await system.client.call("PUT", "/stand/orders", {"outcome": 4} | invalid)).status == 400
    assert (await system.client.call("GET", "/stand/orders")).json == before


@pytest.mark.parametrize("path", ["/api/gusmev/push", "/aas/oauth2/v3/te", "/idp/login"])
@pytest.mark.parametrize(
    "body", [b"--x\r\n-8--x--\r\n", b'--x\r\nContent-Disposition: form-data; name="\x01"\r\n\r\n', b""]
)
async def test_malformed_form_is_a_client_error(system: System, path: str, body: bytes) -> None:
    headers = system.client.headers | {"Content-Type": "multipart/form-data; boundary=x"}
    async with system.client.session.post(
        system.client.address + path, data=body, headers=headers
    ) as response:
        assert 400 <= response.status < 500
