"""Polls that keep finding changes which no webhook announced cause a warning, and nothing else does."""

from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path

import pytest

from medmost.domain.record import Side
from medmost.features.daily_work.status.failing_lists import lost_webhook_items
from medmost.features.setup.checks.service import _lost_webhooks
from medmost.store.leader import SoleProcess
from medmost.sync.engine.engine import Engine
from medmost.sync.engine.schedule import PollInterval
from medmost.sync.inbound.webhooks import Receiver
from support.memory.app import MemoryEnv, SkippingClock, mappings, memory_env

KINDS = ("policy", "organization")


class Clinic:
    """A clinic whose changes are polled every five minutes, and whose webhooks are sent only on request."""

    def __init__(self, env: MemoryEnv) -> None:
        self.env = env
        self.numbers = count()
        self.start()

    def start(self, subscribed: tuple[str, ...] = KINDS) -> None:
        """Replace the polling process. The warning is read from the database, as another process would."""
        env = self.env
        self.engine = Engine(
            env.context,
            env.database,
            dict(env.systems),
            env.engine.wakeup,
            PollInterval(),
            subscribed_kinds={Side.EMIAS: subscribed},
        )

    def wait(self, seconds: float) -> None:
        assert isinstance(self.env.context.clock, SkippingClock)
        self.env.context.clock.skipped_seconds += seconds

    def enter(self, kind: str = "policy") -> str:
        mapping = mappings()[kind]
        fields = {rule.name: rule.example for rule in mapping.rule.fields}
        number = next(self.numbers)
        if kind == "policy":
            fields |= {"snils": None, "policy_number": f"77564108341{number:05}"}
        else:
            fields["oid"] = f"1.2.643.5.1.13.13.12.2.77.{number + 1}"
        return self.env.emias.put(kind, mapping.write(Side.EMIAS, fields, None))

    async def announce(self, kind: str = "policy") -> None:
        env = self.env
        receiver = Receiver(env.context, env.database, env.emias, env.engine.wakeup, "whsec_" + "AAAA" * 8)
        ref = self.enter(kind)
        assert await receiver._ingest(f"n-{ref}", kind, {"id": ref}) == "accepted"

    async def poll(self, *changes: int, kinds: tuple[str, ...] = ("policy",)) -> None:
        """For each number, make that many changes to each of `kinds`, and then poll all lists."""
        for number in changes:
            for kind in kinds * number:
                self.enter(kind)
            self.wait(300)
            for kind in KINDS:
                await self.engine._poll_on_schedule(Side.EMIAS, kind, SoleProcess(), lambda *_: None)

    async def is_reported(self) -> bool:
        now = self.env.context.clock.now()
        findings, items = await self.env.database.read(
            lambda tx: (_lost_webhooks(tx, now), lost_webhook_items(tx, now))
        )
        assert [(finding.system, finding.severity) for finding in findings] == [
            (item["system"], "warning") for item in items
        ]
        return [item["system"] for item in items] == ["emias"]


@pytest.fixture
async def clinic(tmp_path: Path) -> AsyncIterator[Clinic]:
    async with memory_env(tmp_path) as env:
        clinic = Clinic(env)
        await clinic.poll(0)
        yield clinic


async def test_warning_survives_a_restart_and_ends_with_the_next_webhook(clinic: Clinic) -> None:
    await clinic.poll(4, 4)
    assert not await clinic.is_reported()
    clinic.start()
    await clinic.poll(0, 4)
    assert await clinic.is_reported()
    await clinic.announce("organization")
    assert not await clinic.is_reported()


async def test_warning_ends_after_a_quiet_day(clinic: Clinic) -> None:
    await clinic.poll(4, 4, 4)
    assert await clinic.is_reported()
    clinic.wait(86_400)
    assert not await clinic.is_reported()
    await clinic.poll(1)
    assert not await clinic.is_reported()


async def test_occasional_losses_cause_no_warning(clinic: Clinic) -> None:
    for _ in range(4):
        await clinic.announce()
        await clinic.poll(2, 2)
        assert not await clinic.is_reported()


async def test_bulk_edit_and_two_losses_cause_no_warning(clinic: Clinic) -> None:
    await clinic.poll(12, 1, 1)
    assert not await clinic.is_reported()


async def test_lists_that_are_polled_together_count_as_one_interval(clinic: Clinic) -> None:
    await clinic.poll(4, 4, kinds=KINDS)
    assert not await clinic.is_reported()
    await clinic.poll(1, kinds=KINDS)
    assert await clinic.is_reported()


async def test_catching_up_after_a_stop_causes_no_warning(clinic: Clinic) -> None:
    for _ in range(3):
        clinic.start()
        await clinic.poll(5)
    assert not await clinic.is_reported()


async def test_old_records_cause_no_warning(clinic: Clinic, monkeypatch: pytest.MonkeyPatch) -> None:
    """A list can return history long after its first read, for example that of a newly linked patient."""
    start = datetime.now(UTC) - timedelta(days=30)
    monkeypatch.setattr(clinic.env.emias, "now", lambda: start + timedelta(hours=next(clinic.numbers)))
    await clinic.poll(4, 4, 4)
    assert sum((await clinic.env.states("policy")).values()) == 12
    assert not await clinic.is_reported()


async def test_data_type_that_is_never_announced_causes_no_warning(clinic: Clinic) -> None:
    await clinic.announce("organization")
    await clinic.poll(4, 4, 4)
    assert not await clinic.is_reported()


async def test_system_without_a_subscription_is_watched_after_its_first_webhook(clinic: Clinic) -> None:
    clinic.start(subscribed=())
    await clinic.poll(0, 4, 4, 4)
    assert not await clinic.is_reported()
    await clinic.announce()
    await clinic.poll(4, 4, 4)
    assert await clinic.is_reported()
