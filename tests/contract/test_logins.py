"""Tests for the login request of each login method and the credentials in later requests."""

from typing import Any

import msgspec
import orjson
import pytest

from contract.system_harness import MemoryVault
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias
from medmost.systems.http.transport import HttpRequest, HttpResponse
from medmost.systems.settings import EmiasSettings

BASIC = "Basic bWVkbW9zdDpzZWNyZXQ="
BY_HEADERS = {"X-User": "{client_id}", "X-Password": "{client_secret}"}


class SessionKeyServer:
    """A server that returns a session key in a header and in the body, and records every request."""

    def __init__(self) -> None:
        self.requests: list[HttpRequest] = []

    async def close(self) -> None: ...

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        self.requests.append(request)
        headers = {"Content-Type": "application/json", "Date": "Wed, 23 Dec 2026 10:00:00 GMT", "X-Key": "k1"}
        body = (
            {"key": "k2"}
            if request.url.endswith("/login")
            else {"items": [], "serverTime": "2026-12-23T10:00Z"}
        )
        return HttpResponse(200, headers, orjson.dumps(body))


@pytest.mark.parametrize(
    ("login", "sent", "expected_headers"),
    [
        (
            {"headers": BY_HEADERS, "token": "header X-Key", "header": "X-Key"},
            {"X-User": "medmost", "X-Password": "secret"},
            {"X-Key": "k1"},
        ),
        (
            {"headers": {"Authorization": "Basic {basic}"}, "token": "key"},
            {"Authorization": BASIC},
            {"Authorization": "Bearer k2"},
        ),
        (
            {"body": {"user": "{client_id}"}, "token": "key", "scheme": "Token"},
            {},
            {"Authorization": "Token k2"},
        ),
        ({"by": "fixed token", "scheme": "Token"}, None, {"Authorization": "Token secret"}),
        ({"by": "fixed token"}, None, {"Authorization": "Bearer secret"}),
        ({"by": "fixed token", "header": "X-Key"}, None, {"X-Key": "secret"}),
        ({"by": "basic"}, None, {"Authorization": BASIC}),
    ],
)
async def test_session_is_requested_and_sent(
    login: dict[str, Any], sent: dict[str, str] | None, expected_headers: dict[str, str]
) -> None:
    file = msgspec.to_builtins(shipped("emias"))
    file["login"] = login if "by" in login else {"by": "session", "at": "/login", **login}
    clinic = SessionKeyServer()
    settings = EmiasSettings(
        base_url="http://127.0.0.1:1",
        webhook_secret="",
        client_id="medmost",
        client_secret="secret",
        api_key="",
        collections={"policy": "policies"},
    )
    system = connect_emias(
        settings,
        MemoryVault(),
        MachineClock(),
        transport=clinic,
        system=msgspec.convert(file, type(shipped("emias"))),
    )
    await system.probe()
    *before, last_request = clinic.requests
    assert [request.url for request in before] == ([] if sent is None else ["http://127.0.0.1:1/login"])
    assert all(sent.items() <= request.headers.items() for request in before)
    assert expected_headers.items() <= last_request.headers.items()
