"""Tests for invalid input from either system, over real connections.

Webhooks are dropped and the polling interval is one hour, so each test controls when medmost reads.
"""

import base64
import hashlib
import hmac
import io
import sqlite3
import time
import uuid
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, closing
from dataclasses import dataclass, field
from typing import Any

import aiohttp
import orjson
import pytest
import pytest_asyncio
from aiohttp import web

from support.e2e.http_proxy import HttpProxy, http_proxy
from support.e2e.processes import (
    SYSTEMS,
    Body,
    MedmostService,
    Systems,
    medmost,
    run_operation,
    simulator_process,
    try_operation,
    until,
)
from support.e2e.user_actions import policies_at_both, wait_for_initial_sync

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.slow]
OTHER = {"gosuslugi": "emias", "emias": "gosuslugi"}
for_each_system = pytest.mark.parametrize("system", SYSTEMS)


@dataclass
class Environment:
    systems: Systems
    running: MedmostService
    proxies: dict[str, HttpProxy]
    policies: list[tuple[str, dict[str, str]]]  # policy number, and the record ID in each system
    notifications: list[Body] = field(default_factory=list)

    def policy(self) -> tuple[str, dict[str, str]]:
        return self.policies.pop()

    async def change(self, system: str, ref: str) -> str:
        """Change a field that `system` owns, so that the other system needs an update.

        Return the new value.
        """
        if system == "gosuslugi":
            value = f"{uuid.uuid4().hex[:12]}@post.example"
            await self.systems.change(system, "policies", ref, **{"Электронная почта": value})
        else:
            value = f"АО «Страховая {uuid.uuid4().hex[:8]}»"
            await self.systems.change(system, "policies", ref, insurer={"code": "77098", "name": value})
        return value

    async def propagated_value(self, system: str, ref: str) -> str | None:
        """Return the value in `system` of the field that `change` modifies in the other system."""
        record = await self.systems.record(system, "policies", ref) or {}
        return record.get("email") if system == "emias" else record.get("Страховая организация")

    async def sync(self) -> Body:
        _, result = await try_operation(self.systems, "sync", kind="policy")
        return result

    async def get_pair(self, number: str) -> Body:
        pairs: list[Body] = await run_operation(
            self.systems, "pairs.show", kind="policy", key=number, values=True
        )
        assert len(pairs) == 1
        return pairs[0]

    async def count(self, name: str, threshold: float, timeout_seconds: float = 12) -> float:
        """Wait until a counter in /metrics exceeds `threshold`, and return its value.

        The metrics are refreshed from the stored counters every few seconds.
        """

        async def exceeded() -> float | None:
            value = (await self.running.metrics()).get(name, 0.0)
            return value if value > threshold else None

        return await until(exceeded, f"{name} above {threshold}", timeout_seconds)

    def cursor(self, system: str) -> bytes:
        state = self.systems.folder / "state.db"
        with closing(sqlite3.connect(f"file:{state}?mode=ro", uri=True)) as db:
            query = "SELECT position FROM cursor WHERE system = ? AND kind = 'policy'"
            return bytes(db.execute(query, (system,)).fetchone()[0])


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def env(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Environment]:
    async with AsyncExitStack() as stack:
        systems = await stack.enter_async_context(
            simulator_process(tmp_path_factory.mktemp("bad"), people=40, seed=13)
        )
        proxies = {
            system: await stack.enter_async_context(http_proxy(systems.urls[system])) for system in SYSTEMS
        }
        for system in SYSTEMS:
            await systems.faults(system, {"effect": "webhook-lost"})
        notifications: list[Body] = []
        notification_url = await stack.enter_async_context(NotificationServer(notifications))
        settings = systems.folder / "medmost.toml"
        contact = (
            f'[[contacts.people]]\nname = "Дежурный"\nurls = ["{notification_url}"]\n[notices]\nquiet = 1\n'
        )
        settings.write_text(settings.read_text() + contact)
        systems.environ = {
            f"MEDMOST_SYSTEMS__{system.upper()}__BASE_URL": proxies[system].url for system in SYSTEMS
        }
        service = await stack.enter_async_context(medmost(systems, poll=(3600, 3600)))
        await wait_for_initial_sync(service)
        policies = [
            (number, {"gosuslugi": gosuslugi_ref, "emias": emias_ref})
            for number, gosuslugi_ref, emias_ref in await policies_at_both(systems, 30)
        ]
        yield Environment(systems, service, proxies, policies, notifications)


@pytest_asyncio.fixture(autouse=True, loop_scope="module")
async def isolate_test(env: Environment) -> AsyncIterator[None]:
    """Isolate each test.

    Before the test, wait until no poll is imminent, because medmost polls sooner after an outage. Afterward,
    remove the injected faults.
    """

    async def is_idle() -> bool:
        kinds = (await env.running.status())["kinds"].values()
        return all(kind["next_poll_seconds"] > 60 for kind in kinds)

    await until(is_idle, "no kind about to be read")
    yield
    for system in SYSTEMS:
        await env.systems.faults(system, {"effect": "webhook-lost"})
        env.proxies[system].reset()


class NotificationServer:
    """A server that receives Apprise json:// notifications. Entering the context returns its URL."""

    def __init__(self, notifications: list[Body]) -> None:
        self._notifications = notifications

    async def __aenter__(self) -> str:
        app = web.Application()
        app.router.add_post("/", self._handle)
        self._runner = web.AppRunner(app, access_log=None)
        await self._runner.setup()
        await web.TCPSite(self._runner, "127.0.0.1", 0).start()
        return f"json://127.0.0.1:{self._runner.addresses[0][1]}/"

    async def __aexit__(self, *_: object) -> None:
        await self._runner.cleanup()

    async def _handle(self, request: web.Request) -> web.Response:
        self._notifications.append(orjson.loads(await request.read()))
        return web.Response()


# ---------------------------------------------------------------- invalid records
INVALID_FIELDS: dict[str, tuple[tuple[str, Any, str], ...]] = {
    # system -> (remote field, value or None to omit it, expected problem)
    "gosuslugi": (
        ("Фамилия", None, "last_name: missing (missing)"),
        ("Пол", "Неизвестен", "sex: unknown_code (text of 10 letters; allowed: Мужской, Женский)"),
        (
            "Дата рождения",
            "31.02.1985",
            "birth_date: range (text of 10 characters; allowed: a date of the calendar)",
        ),
    ),
    "emias": (
        ("lastName", None, "last_name: missing (missing)"),
        ("sex", "U", "sex: unknown_code (text of 1 letters; allowed: M, F)"),
        (
            "birthDate",
            "1985-02-31",
            "birth_date: range (text of 10 characters; allowed: a date of the calendar)",
        ),
    ),
}


def corrupt_field(name: str, value: Any) -> Callable[[Body], Body]:
    def edit(record: Body) -> Body:
        other_fields = {key: field_value for key, field_value in record.items() if key != name}
        return other_fields if value is None else other_fields | {name: value}

    return edit


@for_each_system
async def test_invalid_records_do_not_block_page(env: Environment, system: str) -> None:
    """One page has valid records, a missing field, an unknown code and an impossible date."""
    invalid = [env.policy() for _ in INVALID_FIELDS[system]]
    (_, valid) = env.policy()
    before = (await env.running.status())["kinds"]["policy"]["invalid"]
    counter = f'medmost_observations_total{{kind="policy",outcome="invalid",system="{system}"}}'
    initial_count = (await env.running.metrics()).get(counter, 0.0)
    for (_, refs), (name, value, _) in zip(invalid, INVALID_FIELDS[system], strict=True):
        env.proxies[system].edits[refs[system]] = corrupt_field(name, value)
    blocked_values = [await env.change(system, refs[system]) for _, refs in invalid]
    expected = await env.change(system, valid[system])

    result = await env.sync()
    assert result["errors"] == {}
    policy = result["status"]["kinds"]["policy"]
    assert policy["invalid"] == before + 3
    assert {refs[system] for _, refs in invalid} <= {entry[system] for entry in policy["named"]["invalid"]}
    # The valid record on the same page was synchronized.
    assert await env.propagated_value(OTHER[system], valid[OTHER[system]]) == expected
    for (number, refs), (_, value, problem), change in zip(
        invalid, INVALID_FIELDS[system], blocked_values, strict=True
    ):
        assert await env.propagated_value(OTHER[system], refs[OTHER[system]]) != change
        pair = await env.get_pair(number)
        assert (pair["state"], pair["sides"][system]["problems"]) == ("invalid", [problem])
        assert len(value or "") < 2 or value not in str(pair) + env.running.logged()
    # The next refresh may add only a record of the initial synchronization.
    assert await env.count(counter, initial_count + 2) >= initial_count + 3

    env.proxies[system].reset()
    repaired = [await env.change(system, refs[system]) for _, refs in invalid]
    result = await env.sync()
    assert result["status"]["kinds"]["policy"]["invalid"] == before
    assert [await env.propagated_value(OTHER[system], refs[OTHER[system]]) for _, refs in invalid] == repaired


# ---------------------------------------------------------------- invalid pages
LIST_PATHS = {"gosuslugi": "/api/exchange/v1/policies", "emias": "/api/v1/policies"}
INVALID_PAGES: dict[str, tuple[Body | None, Any, str]] = {
    # case -> (simulator fault, or else a replacement body, expected error code)
    "HTML with 200": ({"effect": "html-200"}, None, "MM-SYS-PAGE"),
    "truncated": ({"effect": "truncated"}, None, "MM-SYS-LOST"),
    "a list": (None, [{"id": "1"}], "MM-SYS-PAGE"),
    "records that are no list": (
        None,
        {"items": {}, "content": {}, "serverTime": 1, "время": 1},
        "MM-SYS-PAGE",
    ),
    "a record without an id": (None, None, "MM-SYS-PAGE"),
}


SKIPPED_ROW = ("a record without an id", "emias")
"""The clinic's other records still arrive; see `test_isolation.py`."""


@pytest.mark.parametrize(
    ("case", "system"),
    [(case, system) for case in INVALID_PAGES for system in OTHER if (case, system) != SKIPPED_ROW],
)
async def test_invalid_page_stops_polling_cycle(env: Environment, system: str, case: str) -> None:
    fault, body, code = INVALID_PAGES[case]
    _, refs = env.policy() if len(env.policies) > 8 else env.policies[0]
    cursor = env.cursor(system)
    expected = await env.change(system, refs[system])
    drop_webhooks = {"effect": "webhook-lost"}
    if fault is not None:
        await env.systems.faults(system, drop_webhooks, fault | {"method": "GET", "path": LIST_PATHS[system]})
    elif body is not None:
        env.proxies[system].respond_with("GET", LIST_PATHS[system], 200, body)
    else:
        env.proxies[system].edits[refs[system]] = lambda record: {
            k: v for k, v in record.items() if k != "id"
        }
    result = await env.sync()
    assert result["errors"] == {f"policy {system}": code}
    assert env.cursor(system) == cursor
    assert await env.propagated_value(OTHER[system], refs[OTHER[system]]) != expected
    if code == "MM-SYS-PAGE":
        await until(lambda: _was_notified(env, system, code), "a notice of the page")
    await env.systems.faults(system, drop_webhooks)
    env.proxies[system].reset()
    result = await env.sync()
    assert result["errors"] == {}
    assert env.cursor(system) != cursor
    assert await env.propagated_value(OTHER[system], refs[OTHER[system]]) == expected


async def _was_notified(env: Environment, system: str, code: str) -> bool:
    name = {"gosuslugi": "Госуслуги", "emias": "ЕМИАС"}[system]
    return any(
        name in item["title"] + item["message"] and code in item["message"] for item in env.notifications
    )


# ---------------------------------------------------------------- permanently rejected writes
REJECTIONS: dict[str, tuple[int, Body, str]] = {
    "gosuslugi": (
        400,
        {"code": "bad_value", "message": "Страховая организация закрыта для записи"},
        "/api/exchange/v1/policies/*",
    ),
    "emias": (
        422,
        {"error": {"code": "SIM_INVALID_FIELD", "description": "Почта закрыта для записи", "field": "email"}},
        "/api/v1/policies/*",
    ),
}


@for_each_system
async def test_rejected_write_is_not_retried_until_record_changes(env: Environment, system: str) -> None:
    """`system` rejects a change that was made in the other system."""
    status, body, path = REJECTIONS[system]
    number, refs = env.policy()
    rejection = env.proxies[system].respond_with("PUT", path, status, body)
    await env.change(OTHER[system], refs[OTHER[system]])
    result = await env.sync()
    numbers = result["status"]["kinds"]["policy"]
    assert numbers["refused"] == 1
    assert numbers["named"]["refused"] == [refs]
    assert not any(result["status"]["deliveries"].values())
    assert rejection.hits == 1
    pair = await env.get_pair(number)
    assert pair["state"] == "refused"
    message = body.get("message") or body["error"]["description"]
    assert message in pair["refused"]
    assert rejection.status in (400, 422)
    code = body.get("code") or body["error"]["code"]
    assert code in pair["refused"]
    await until(lambda: _was_notified(env, system, code), "a notification of the rejection")
    assert message not in str(env.notifications)
    await env.sync()
    assert rejection.hits == 1  # the record is unchanged, so the write is not retried
    env.proxies[system].reset()
    expected = await env.change(OTHER[system], refs[OTHER[system]])
    result = await env.sync()
    assert result["status"]["kinds"]["policy"]["refused"] == 0
    assert await env.propagated_value(system, refs[system]) == expected


# ---------------------------------------------------------------- webhooks
@dataclass
class WebhookSender:
    """A client that sends webhooks to medmost, signed with the system's secret or with a different one."""

    url: str
    secret: bytes

    async def send(self, body: bytes, *, id_: str, secret: bytes | None = None, age: float = 0.0) -> int:
        timestamp = str(int(time.time() - age))
        signature = hmac.new(
            secret or self.secret, f"{id_}.{timestamp}.".encode() + body, hashlib.sha256
        ).digest()
        headers = {
            "webhook-id": id_,
            "webhook-timestamp": timestamp,
            "webhook-signature": "v1," + base64.b64encode(signature).decode(),
            "content-type": "application/json",
        }
        async with (
            aiohttp.ClientSession() as session,
            session.post(self.url, data=body, headers=headers) as response,
        ):
            return response.status


def webhook_sender(env: Environment, system: str) -> WebhookSender:
    secret = (env.systems.folder / "secrets" / f"{system}.webhook").read_text().strip()
    return WebhookSender(
        f"{env.systems.console}/hooks/{system}", base64.b64decode(secret.removeprefix("whsec_"))
    )


async def webhook_body(env: Environment, system: str, ref: str) -> bytes:
    """Return the webhook body that `system` would send for the current version of a record."""
    record = await env.systems.record(system, "policies", ref) or {}
    version = record["version"] if system == "emias" else record["редакция"]
    payload = {"collection": "policies", "id": ref, "version": version, "event": "changed", "record": record}
    return orjson.dumps(payload)


@for_each_system
async def test_webhook_with_bad_signature_or_timestamp_is_rejected(env: Environment, system: str) -> None:
    number, refs = env.policy()
    sender = webhook_sender(env, system)
    before = await env.running.metrics()
    blocked_value = await env.change(system, refs[system])
    message = await webhook_body(env, system, refs[system])
    assert await sender.send(message, id_="msg_forged", secret=b"guessed by somebody else") == 401
    assert await sender.send(message, id_="msg_stale", age=3600) == 401
    assert await sender.send(message, id_="msg_future", age=-3600) == 401
    await env.running.wait_until_idle()
    assert await env.propagated_value(OTHER[system], refs[OTHER[system]]) != blocked_value
    assert (await env.get_pair(number))["state"] == "level"
    counter = f'medmost_webhooks_total{{outcome="bad_signature",system="{system}"}}'
    assert await env.count(counter, before.get(counter, 0.0)) == before.get(counter, 0.0) + 3
    await env.sync()


@for_each_system
async def test_replayed_webhook_is_ignored(env: Environment, system: str) -> None:
    _, refs = env.policy()
    sender = webhook_sender(env, system)
    before = await env.running.metrics()
    expected = await env.change(system, refs[system])
    message = await webhook_body(env, system, refs[system])
    assert 200 <= await sender.send(message, id_=f"msg_{system}") < 300

    async def arrived() -> bool:
        return await env.propagated_value(OTHER[system], refs[OTHER[system]]) == expected

    await until(arrived, "the webhook's change")
    last_effects = {name: await env.systems.last_effect(name) for name in SYSTEMS}
    for _ in range(3):
        assert 200 <= await sender.send(message, id_=f"msg_{system}") < 300
    # Send the same message with a new ID.
    assert 200 <= await sender.send(message, id_=f"msg_{system}_again") < 300
    await env.running.wait_until_idle()
    for name in SYSTEMS:
        assert await env.systems.effects(name, last_effects[name]) == []
    counter = f'medmost_webhooks_total{{outcome="duplicate",system="{system}"}}'
    assert await env.count(counter, before.get(counter, 0.0)) == before.get(counter, 0.0) + 3


@for_each_system
async def test_signed_webhook_with_invalid_body_is_rejected(env: Environment, system: str) -> None:
    sender = webhook_sender(env, system)
    before = await env.running.metrics()
    invalid_bodies = (
        b"<html>",
        b"[]",
        b"null",
        b'{"collection":"dragons","id":"1"}',
        b'{"collection":["policies"],"id":"1"}',
        b'{"collection":"policies","id":7}',
    )
    for number, body in enumerate(invalid_bodies):
        assert await sender.send(body, id_=f"msg_{system}_{number}") == 400
    counter = f'medmost_webhooks_total{{outcome="malformed",system="{system}"}}'
    assert await env.count(counter, before.get(counter, 0.0)) == before.get(counter, 0.0) + len(
        invalid_bodies
    )


# ---------------------------------------------------------------- invalid requests to the API
@pytest.mark.parametrize(
    ("method", "path", "status", "code"),
    [
        ("GET", "/api/v1/nothing", 404, "MM-WEB-NOT-FOUND"),
        ("POST", "/api/v1/status", 405, "MM-WEB-METHOD"),
        ("GET", "/hooks/emias", 405, "MM-WEB-METHOD"),
        ("POST", "/hooks/tass", 404, "MM-WEB-NOT-FOUND"),
        ("POST", "/hooks/emias", 401, "MM-WEB-SIGNATURE"),
    ],
)
async def test_invalid_request_returns_problem_details(
    env: Environment, method: str, path: str, status: int, code: str
) -> None:
    async with env.running.session.request(method, env.running.url + path, json={}) as response:
        problem = orjson.loads(await response.read())
        assert response.status == problem["status"] == status
        assert response.content_type == "application/problem+json"
    assert problem["code"] == code
    assert problem["detail"].endswith(".")


async def test_oversized_webhook_is_rejected(env: Environment) -> None:
    async with env.running.session.post(
        env.running.url + "/hooks/emias", data=io.BytesIO(b"x" * 2_000_000)
    ) as response:
        assert response.status == 413
        assert orjson.loads(await response.read())["code"] == "MM-WEB-TOO-LARGE"
