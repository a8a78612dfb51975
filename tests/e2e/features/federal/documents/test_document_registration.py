"""Tests for registering a signed lab result in REMD, which calls the running server back."""

from pathlib import Path
from typing import Any

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from medmost.systems.http.transport import HttpRequest
from medmost.systems.signing.signer import make_signer
from medmost.systems.soap.envelope import IncomingCall, SoapResponse
from support.e2e.processes import (
    MedmostService,
    Systems,
    command,
    link_all_citizens,
    medmost,
    simulator_process,
    until,
)
from support.e2e.register_kills import RESULT_KINDS
from support.fakes.remd import Register
from support.signing_keys import ecdsa_files

SETTINGS = "MEDMOST_SYSTEMS__GOSUSLUGI__"


async def list_documents(systems: Systems, state: str) -> list[dict[str, Any]]:
    result = await command(systems, "documents", "list", "--state", state, "--json")
    return list(result.json()["rows"])


async def sign(systems: Systems, directory: Path, document: dict[str, Any]) -> None:
    """Sign the document as the doctor named in it."""
    file = directory / "document.xml"
    signature = directory / "document.sig"
    assert (await command(systems, "documents", "show", str(document["id"]), "--file", str(file))).code == 0
    snils = (
        file.read_text().partition("<legalAuthenticator>")[2].partition('1.2.643.100.3" extension="')[2][:14]
    )
    keys = ecdsa_files(directory, "".join(sign for sign in snils if sign.isdigit()))
    signature.write_bytes(await make_signer("ecdsa", *map(str, keys)).sign_cms(file.read_bytes()))
    signed = await command(systems, "documents", "sign", str(document["id"]), str(signature))
    assert signed.code == 0, signed.err


@pytest.mark.smoke
async def test_running_medmost_registers_a_signed_document(tmp_path: Path) -> None:
    register = Register()

    async def emdr(request: web.Request) -> web.Response:
        http_request = HttpRequest(method="POST", url="", headers={}, body=await request.read(), timeout=1)
        response = await register(http_request)
        return web.Response(body=response.body, status=response.status)

    remd_app = web.Application()
    remd_app.router.add_post("/emdr", emdr)
    async with (
        TestServer(remd_app) as server,
        simulator_process(tmp_path, people=10, kinds=RESULT_KINDS) as systems,
    ):
        await link_all_citizens(systems)
        settings = {
            f"{SETTINGS}CHANNELS__RESULT": "remd",
            f"{SETTINGS}REMD__DOCTOR_COMMAND": "[]",
            f"{SETTINGS}REMD__DEFAULTS_CONFIRMED": "true",
            f"{SETTINGS}REMD__URL": str(server.make_url("/emdr")),
            f"{SETTINGS}REMD__CLIENT_ENTITY_ID": "5d1a6f0e",
            f"{SETTINGS}REMD__REPLY_TO": "https://ips.example.org/6f5e",
        }
        async with medmost(systems, **settings) as service:
            register.endpoint = make_handler(service)
            document = (await until(lambda: list_documents(systems, "unsigned"), "a document", 60))[0]
            await sign(systems, tmp_path, document)
            (sent,) = await until(lambda: list_documents(systems, "sent"), "the registry to receive it", 60)
            assert sent["id"] == document["id"]
            await until(lambda: is_registered(register), "the register to take its card", 60)
            await register.work()
            (registered,) = await until(lambda: list_documents(systems, "registered"), "its number", 60)
            assert registered["emdr_id"] == "186.77.26.12.000000000"
            audit = (await command(systems, "audit", "--kind", "result", "--json", within=120)).json()[
                "kinds"
            ]["result"]
            assert (audit["gosuslugi"], audit["findings"]) == (1, 0)
            assert audit["known"]["document"] == len(await list_documents(systems, "unsigned"))


async def is_registered(register: Register) -> bool:
    return bool(register.cards)


def make_handler(service: MedmostService) -> Any:
    async def handler(call: IncomingCall) -> SoapResponse:
        async with (
            aiohttp.ClientSession() as session,
            session.post(
                f"{service.url}/remd", data=call.body, headers={"Content-Type": "text/xml"}
            ) as response,
        ):
            return SoapResponse(response.status, response.content_type, await response.read())

    return handler
