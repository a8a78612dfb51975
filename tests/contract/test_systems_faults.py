"""Tests that need the simulator: faults, tokens, clocks, idempotency keys and legacy cursors."""

import asyncio
from collections.abc import AsyncIterator
from datetime import datetime

import pytest

from contract.system_harness import SystemHarness, change, read_all, running
from medmost.domain.errors import Fatal, Transient
from medmost.domain.record import Side
from medmost.domain.values.moscow_time import MOSCOW
from medmost.systems.http.repeats import without_repeats

pytestmark = pytest.mark.slow


@pytest.fixture(params=list(Side))
async def remote(request: pytest.FixtureRequest) -> AsyncIterator[SystemHarness]:
    async with running(request.param) as harness:
        yield harness


async def test_write_sends_idempotency_key(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    await remote.adapter().write(change(remote, policy, 7654321))
    effects = await remote.effects()
    assert [(effect["method"], effect["id"], effect["key"]) for effect in effects] == [
        ("PUT", policy.ref, "k1")
    ]


async def test_first_release_cursor_between_polls_is_honored(remote: SystemHarness) -> None:
    """Otherwise, the first start after an upgrade would read everything again."""
    policy = await remote.some_policy()
    await remote.adapter().write(change(remote, policy, 7654321))
    now = datetime.now(MOSCOW)
    stored_cursor = {
        Side.GOSUSLUGI: {"after": now.strftime("%d.%m.%Y %H:%M:%S"), "number": 4},
        Side.EMIAS: {"since": now.isoformat(timespec="microseconds")},
    }
    latest_versions, _ = await read_all(remote.adapter().changes("policy", stored_cursor[remote.side]))
    assert set(latest_versions) == {policy.ref}


async def test_first_release_cursor_within_poll_is_honored(remote: SystemHarness) -> None:
    first = await anext(remote.adapter(page_size=7).changes("policy", None))
    *_, last = first.observations
    started = datetime.now(MOSCOW)
    if remote.side is Side.GOSUSLUGI:
        border = last.stamp.astimezone(MOSCOW).strftime("%d.%m.%Y %H:%M:%S")
        start_time = started.strftime("%d.%m.%Y %H:%M:%S")
        stored_cursor = {
            "from": border,
            "started": start_time,
            "page": 0,
            "row": None,
            "size": 0,
            "number": 1,
        }
    else:
        token = first.cursor["token"]
        stored_cursor = {"since": None, "token": token, "started": started.isoformat(timespec="microseconds")}
    remaining, _ = await read_all(remote.adapter(page_size=7).changes("policy", stored_cursor))
    all_refs = set(await remote.export())
    assert {observation.ref for observation in first.observations} | set(remaining) == all_refs
    assert set(remaining) != all_refs


async def test_server_clock_set_back_loses_nothing(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter(overlap=1)
    _, last = await read_all(system.changes("policy", None))
    await remote.shift_clock(-3600)
    changed = await system.write(change(remote, policy, 1234567))
    latest_versions, _ = await read_all(system.changes("policy", last.cursor))
    assert latest_versions.get(policy.ref) == changed.version


async def test_lost_request_has_no_effect(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    await remote.faults({"method": "PUT", "effect": "request-lost", "count": 1})
    with pytest.raises(Transient):
        await system.write(change(remote, policy, 3333333))
    assert await remote.effects() == []
    assert (await system.write(change(remote, policy, 3333333))).version == policy.version + 1


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
async def test_error_with_status_200_is_not_success(remote: SystemHarness, method: str) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    await remote.faults({"method": method, "effect": "status", "code": 200})
    if method == "PUT":
        pending_write = system.write(change(remote, policy, 3333333))
    else:
        pending_write = system.delete("policy", policy.ref, policy.version, "k1")
    with pytest.raises(Transient) as caught:
        await pending_write
    assert caught.value.arrived
    assert await remote.effects() == []


async def test_slow_response_times_out_at_deadline(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter(deadline=1.5)
    await remote.adapter().read("policy", policy.ref)  # stores a token for both adapters
    await remote.faults({"method": "PUT", "effect": "latency", "ms": 5000})
    started = asyncio.get_running_loop().time()
    with pytest.raises(Transient) as caught:
        await system.write(change(remote, policy, 3333333))
    assert caught.value.arrived
    assert asyncio.get_running_loop().time() - started < 5, "the adapter waited for the response"


async def test_token_revoked_in_mid_batch_is_renewed_once(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    await system.read("policy", policy.ref)
    before = len(await remote.tokens())
    await remote.faults({"path": "/api/*", "effect": "token-expired", "count": 1})
    reads = [system.read("policy", policy.ref) for _ in range(40)]
    assert {observation.version for observation in await asyncio.gather(*reads)} == {policy.version}
    assert len(await remote.tokens()) - before == 1


async def test_short_token_lifetime_causes_no_failures(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    await remote.tokens(lifetime=2)
    remote.vault.secrets.clear()
    system = remote.adapter()
    loop = asyncio.get_running_loop()
    tokens_before = len(await remote.tokens())
    started_at = loop.time()
    reads = 0
    while loop.time() - started_at < 5 or reads <= 100 or len(await remote.tokens()) - tokens_before < 4:
        await asyncio.gather(*(system.read("policy", policy.ref) for _ in range(4)))
        reads += 4
        await asyncio.sleep(0.1)
    assert len(await remote.tokens()) - tokens_before <= loop.time() - started_at + 2, (
        "more than one token per second"
    )
    assert system.health().token_seconds in (0, 1)


async def test_first_calls_share_one_renewal(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    remote.vault.secrets.clear()
    tokens_before = len(await remote.tokens())
    system = remote.adapter()
    await asyncio.gather(*(system.read("policy", policy.ref) for _ in range(30)))
    assert len(await remote.tokens()) - tokens_before == 1


async def test_stored_token_is_reused_by_next_process(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    tokens_before = len(await remote.tokens())
    await remote.adapter().read("policy", policy.ref)
    assert len(await remote.tokens()) == tokens_before


@pytest.mark.parametrize("effect", ["html-200", "truncated"])
async def test_malformed_page_does_not_advance_cursor(remote: SystemHarness, effect: str) -> None:
    pages = remote.adapter(page_size=7).changes("policy", None)
    first = await anext(pages)
    await remote.faults({"method": "GET", "collection": "policies", "effect": effect})
    with pytest.raises(Transient) as caught:
        await anext(pages)
    assert caught.value.code == ("MM-SYS-PAGE" if effect == "html-200" else "MM-SYS-LOST")
    await remote.faults()
    remaining, _ = await read_all(remote.adapter(page_size=7).changes("policy", first.cursor))
    assert {observation.ref for observation in first.observations} | set(remaining) == set(
        await remote.export()
    )


async def test_rate_limit_error_includes_retry_after(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    await remote.faults({"method": "GET", "effect": "status", "code": 429, "retry_after": 2, "count": 1})
    with without_repeats(), pytest.raises(Transient) as caught:
        await system.read("policy", policy.ref)
    assert (caught.value.retry_after, caught.value.arrived) == (2, False)


async def test_failing_system_is_an_outage(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    await remote.faults({"effect": "status", "code": 503})
    with pytest.raises(Transient):
        await system.read("policy", policy.ref)
    assert not (await system.probe()).reachable
    await remote.faults()
    assert (await system.probe()).reachable


async def test_refused_connection_did_not_arrive(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    await remote.simulator.servers[remote.side.value]._runner.cleanup()
    with pytest.raises(Transient) as caught:
        await remote.adapter().write(change(remote, policy, 1))
    assert not caught.value.arrived
    health = await system.probe()
    assert (health.reachable, health.trouble is not None) == (False, True)


async def test_wrong_credentials_are_fatal(remote: SystemHarness) -> None:
    invalid_credentials = {
        Side.GOSUSLUGI: {"api_key": "11111111-1111-4111-8111-111111111111"},
        Side.EMIAS: {"client_secret": "no"},
    }
    with pytest.raises(Fatal, match="MM-SYS-CREDENTIALS"):
        await read_all(remote.adapter(**invalid_credentials[remote.side]).changes("policy", None))


async def test_probe_reports_health(remote: SystemHarness) -> None:
    health = await remote.adapter().probe()
    assert health.reachable
    assert health.breaker == "closed"
    assert health.token_seconds is not None
    assert health.token_seconds > 3000
    assert health.skew_seconds is not None
    assert abs(health.skew_seconds) < 60  # same clock, so this allows only for a slow response
    assert health.calls_per_minute == 2
    assert health.last_ok is not None
    if remote.side is Side.GOSUSLUGI:
        assert health.certificate_days is not None
        assert health.certificate_days > 300


async def test_subscribing_twice_is_harmless(remote: SystemHarness) -> None:
    system = remote.adapter()
    secret = "whsec_" + "c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0"
    for _ in range(2):
        await system.subscribe("http://127.0.0.1:1/hooks/x", secret, ["policies", "visits"])


async def test_webhook_record_is_an_observation(remote: SystemHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    assert system.from_webhook("policy", policy.doc) == policy
    for malformed in (None, [], {}, {"id": 5}, "x"):
        assert system.from_webhook("policy", malformed) is None
