"""A webhook only identifies a record, and a known version is not read again (rule: notice-says-where)."""

import asyncio
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import orjson
import pytest
from standardwebhooks import Webhook
from structlog.testing import capture_logs

from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.sync.inbound.webhooks import Receiver
from support.memory.app import memory_env

POLICY = load_mappings()["policy"]


def policy() -> dict[str, Any]:
    return POLICY.write(Side.EMIAS, {rule.name: rule.example for rule in POLICY.rule.fields}, None)


@pytest.mark.parametrize("news", [False, True])
async def test_webhook_for_own_write_triggers_no_read(tmp_path: Path, news: bool) -> None:
    async with memory_env(tmp_path) as env:
        env.emias.put("policy", policy())
        await env.synchronize()
        (ref,) = env.gosuslugi.refs("policy")
        receiver = Receiver(
            env.context, env.database, env.gosuslugi, env.engine.wakeup, "whsec_" + "AAAA" * 8
        )
        if news:
            env.gosuslugi.edit("policy", ref, Телефон="+7(916)0000001")
        before = env.gosuslugi.calls["read"]
        messages = {
            "collection": "policies",
            "id": ref,
            "version": env.gosuslugi.observation("policy", ref).version,
        }
        assert await receiver._ingest("n-1", "policy", messages) == "accepted"
        assert env.gosuslugi.calls["read"] - before == news
        assert await env.states("policy") == ({"behind": 1} if news else {"level": 1})
        assert await receiver._ingest("n-1", "policy", messages) == "duplicate"


async def test_rereading_overlap_saves_nothing(tmp_path: Path) -> None:
    """A polling cycle that reads the same records again counts each one but saves none."""
    async with memory_env(tmp_path) as env:
        env.emias.put("policy", policy())
        await env.synchronize()
        query = (
            "SELECT MAX(row_version), (SELECT SUM(count) FROM books WHERE account = 'unchanged') FROM pair"
        )
        before = await env.database.read(lambda tx: tx.execute(query).fetchone())
        await env.engine.pollers[Side.EMIAS].poll_once("policy", "everything")
        after = await env.database.read(lambda tx: tx.execute(query).fetchone())
        assert after == (before[0], before[1] + 1)


async def test_concurrent_webhooks_share_a_transaction(tmp_path: Path) -> None:
    """Each webhook retains its correlation ID, so the journal can trace every record."""
    async with memory_env(tmp_path, threads=True) as env:
        example = {rule.name: rule.example for rule in POLICY.rule.fields} | {"snils": None}
        for number in range(30):
            env.emias.put(
                "policy",
                POLICY.write(Side.EMIAS, example | {"policy_number": f"77564108341{number:05}"}, None),
            )
        await env.synchronize()
        receiver = Receiver(
            env.context, env.database, env.gosuslugi, env.engine.wakeup, "whsec_" + "AAAA" * 8
        )
        refs = env.gosuslugi.refs("policy")
        for ref in refs:
            env.gosuslugi.edit("policy", ref, Телефон="+7(916)0000001")
        messages = [{"collection": "policies", "id": ref, "version": 99} for ref in refs]
        before = await env.database.read(lambda tx: tx.execute("SELECT COUNT(*) FROM journal").fetchone()[0])
        verdicts = await asyncio.gather(
            *(receiver._ingest(f"n-{message['id']}", "policy", message) for message in messages)
        )
        assert set(verdicts) == {"accepted"}
        after = await env.database.read(lambda tx: tx.execute("SELECT COUNT(*) FROM journal").fetchone()[0])
        assert after - before <= 3
        correlations_query = (
            "SELECT COUNT(DISTINCT correlation) FROM delivery WHERE side = 'emias' AND correlation LIKE 'n-%'"
        )
        assert await env.database.read(lambda tx: tx.execute(correlations_query).fetchone()[0]) == 30


async def test_outage_and_recovery_are_each_logged_once(tmp_path: Path) -> None:
    """Hundreds of webhooks arrive every minute, and a log line for each would hide important messages."""
    secret = "whsec_" + "AAAA" * 8
    async with memory_env(tmp_path) as env:
        ref = env.emias.put("policy", policy())
        await env.synchronize()
        receiver = Receiver(env.context, env.database, env.emias, env.engine.wakeup, secret)

        async def send_webhooks(first: int, number: int, version: int) -> set[str]:
            verdicts = set()
            for id_ in range(first, first + number):
                body = orjson.dumps({"collection": "policies", "id": ref, "version": version})
                signature = Webhook(secret).sign(f"n-{id_}", datetime.now(UTC), body.decode())
                stamp = str(int(datetime.now(UTC).timestamp()))
                headers = {
                    "webhook-id": f"n-{id_}",
                    "webhook-timestamp": stamp,
                    "webhook-signature": signature,
                }
                verdicts.add(await receiver.receive(headers, body))
            return verdicts

        with capture_logs() as lines:
            env.emias.edit("policy", ref, phone="+79160000001")
            env.emias.start_outage()
            assert await send_webhooks(0, 5, 99) == {"later"}
            env.emias.end_outage()
            assert await send_webhooks(5, 2, 99) == {"accepted"}
    messages = [
        (line["event"], line.get("waited")) for line in lines if "webhook processing" in line["event"]
    ]
    assert messages == [
        ("webhook processing failed, asking the sender to retry", None),
        ("webhook processing resumed", 5),
    ]
