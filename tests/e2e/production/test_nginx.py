"""medmost behind a real nginx with the shipped configuration."""

import asyncio
import ssl
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from yarl import URL

from support.console.users import csrf, sign_in
from support.e2e.assert_in_sync import duplicate_writes
from support.e2e.citizen_page import Browser
from support.e2e.hub_client import Hub, everything_read, patient, visits
from support.e2e.processes import (
    MedmostService,
    Systems,
    link_all_citizens,
    medmost,
    run_operation,
    simulator_process,
    try_operation,
    until,
)
from support.e2e.production import TIMEOUT_SECONDS, own_server

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
PASSWORD = "Stand-pult-1"
FEDERAL = "127.0.0.1"
OUTSIDER = "127.0.0.2"
"""Client addresses. nginx treats both as public, and only the first is allowed to call the SOAP endpoints."""
SOAP_PATHS = ("/remd", "/fer/ErWebService")


@pytest.fixture
def nginx(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Any]]:
    with own_server("nginx", tmp_path_factory.mktemp("nginx")) as entry:
        yield entry


def client(nginx: dict[str, Any], source: str, base_url: str | None = None) -> aiohttp.ClientSession:
    tls = ssl.create_default_context(cafile=nginx["ca"])
    connector = aiohttp.TCPConnector(ssl=tls, local_addr=(source, 0), force_close=True)
    return aiohttp.ClientSession(base_url, connector=connector, cookie_jar=aiohttp.CookieJar(unsafe=True))


async def status(session: aiohttp.ClientSession, method: str, url: str | URL, **options: Any) -> int:
    async with session.request(method, url, allow_redirects=False, **options) as response:
        return response.status


async def test_every_kind_of_client_works_through_nginx(tmp_path: Path, nginx: dict[str, Any]) -> None:
    settings = {
        "MEDMOST_CONSOLE__PORT": str(nginx["upstream"]),
        "MEDMOST_CONSOLE__PUBLIC_URL": nginx["url"],
        "MEDMOST_SYSTEMS__GOSUSLUGI__FER__ALLOW": f'["{FEDERAL}"]',
        "MEDMOST_SYSTEMS__GOSUSLUGI__REMD__ALLOW": f'["{FEDERAL}"]',
    }
    flags = ["--console-url", nginx["url"], "--hub", "--documents"]
    async with simulator_process(
        tmp_path, people=30, arguments=flags, variables={"SSL_CERT_FILE": nginx["ca"]}
    ) as systems:
        systems.console = f"http://127.0.0.1:{nginx['upstream']}"
        systems.environ = settings
        results = (await systems.export("emias", "results")).values()
        citizens = [person for person in await systems.citizens() if person["trusted"]]
        numbers = {person["policy_number"] for person in citizens}
        selected = sorted(numbers & {result.get("policyNumber") for result in results}, key=len)[-2:]
        await link_all_citizens(systems, leave=numbers - set(selected))
        async with medmost(systems, poll=(3600, 3600)) as service:
            await until(lambda: everything_read(service), "the first polling cycle", TIMEOUT_SECONDS)
            await only_public_paths_are_exposed(nginx)
            await citizen_signs_in(nginx, systems, citizens[0])
            await staff_sign_in_and_receive_events(nginx, systems)
            await webhooks_arrive(systems, service, selected[0])
            await hub_books_a_visit(nginx, systems, service)
            await remd_registers_a_document(systems)
            assert await duplicate_writes(systems) == []
    logs = "".join(log.read_text() for log in Path(nginx["home"]).glob("*.log"))
    assert "POST /remd 200" in logs
    assert "/link/esia" in logs
    assert "code=" not in logs


async def only_public_paths_are_exposed(nginx: dict[str, Any]) -> None:
    forged = {"X-Forwarded-For": f"{nginx['staff']}, {FEDERAL}"}
    internal = ("/", "/sign-in", "/metrics", "/wall", "/events", "/health/ready", "/api/v1/status", "/links")
    async with client(nginx, OUTSIDER) as outsider:
        for path in (*internal, "/static/../metrics", "/link/%2e%2e/wall"):
            url = URL(nginx["url"] + path, encoded=True)
            assert await status(outsider, "GET", url, headers=forged) == 403, path
        for path in ("/link", "/static/console.css"):
            assert await status(outsider, "GET", nginx["url"] + path) == 200, path
        assert await status(outsider, "POST", f"{nginx['url']}/hooks/emias", data="{}") == 401
        for path in SOAP_PATHS:
            for base in (nginx["url"], f"http://127.0.0.1:{nginx['upstream']}"):
                assert await status(outsider, "POST", base + path, data="x", headers=forged) == 403, path


async def citizen_signs_in(nginx: dict[str, Any], systems: Systems, person: dict[str, Any]) -> None:
    async with client(nginx, OUTSIDER) as session:
        page = await Browser(replace(systems, console=nginx["url"]), session).sign_in(person)
    assert (page.status, page.url.startswith(f"{nginx['url']}/link")) == (200, True)
    assert page.input_values("mark"), "the page has the forms of a signed-in citizen"


async def staff_sign_in_and_receive_events(nginx: dict[str, Any], systems: Systems) -> None:
    await run_operation(systems, "user.add", name="operator", role="operator", password=PASSWORD)
    async with client(nginx, nginx["staff"], nginx["url"]) as staff:
        assert await status(staff, "GET", "/metrics") == 200
        assert await sign_in(staff, "operator", PASSWORD) == 303
        token = await csrf(staff)
        for origin, submitted, expected in (
            (nginx["url"], token, 303),
            (nginx["url"], "expired", 403),
            ("https://other.example", token, 403),
        ):
            form = {"act": "resume", "_csrf": submitted}
            headers = {"Origin": origin}
            assert await status(staff, "POST", "/systems/emias/pause", data=form, headers=headers) == expected
        async with staff.get("/events") as stream, asyncio.timeout(60):
            assert stream.content_type == "text/event-stream"
            for _ in range(2):  # the second event shows that the stream stays open
                await stream.content.readuntil(b"event: now")


async def webhooks_arrive(systems: Systems, service: MedmostService, policy_number: str) -> None:
    """The next poll is an hour away, so only a webhook can announce the change."""

    async def policy(system: str, field: str) -> dict[str, Any]:
        policies = (await systems.export(system, "policies")).values()
        return next(record for record in policies if record.get(field) == policy_number)

    async def delivered() -> bool:
        return (await policy("gosuslugi", "Номер полиса")).get("Электронная почта") == "proxy@example.ru"

    ref = (await policy("emias", "policyNumber"))["id"]
    await systems.change("emias", "policies", ref, email="proxy@example.ru")
    await until(delivered, "the change from the webhook", TIMEOUT_SECONDS)
    assert (await service.metrics())['medmost_webhooks_total{outcome="accepted",system="emias"}'] >= 1


async def hub_books_a_visit(nginx: dict[str, Any], systems: Systems, service: MedmostService) -> None:
    before = set(await visits(systems))
    async with client(nginx, FEDERAL) as session:
        endpoint = f"{nginx['url']}/fer/ErWebService"
        async with session.get(f"{endpoint}?wsdl") as wsdl:
            assert f'location="{endpoint}"' in await wsdl.text()
        hub = Hub(MedmostService(service.process, nginx["url"], session))
        await hub.call("GetPatientInfo", await patient(systems))
        booked = await hub.call("CreateAppointment", f"<Slot_Id>{(await hub.free_times())[0]}</Slot_Id>")
    assert booked.findtext(".//{*}Status_Code") == "SUCCESS"
    created = [visit["status"] for ref, visit in (await visits(systems)).items() if ref not in before]
    assert created == ["BOOKED"]


async def remd_registers_a_document(systems: Systems) -> None:
    async def registered() -> int:
        return int((await try_operation(systems, "documents.list"))[1]["counts"].get("registered", 0))

    await until(registered, "REMD's callback", TIMEOUT_SECONDS)
