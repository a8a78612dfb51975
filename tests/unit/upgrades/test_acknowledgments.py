"""An acknowledgment that 0.11.0 stored, but did not apply before it stopped, survives the upgrade."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import msgspec
import pytest

from medmost.features.daily_work.notifications.state import (
    Digest,
    Event,
    Notification,
    NotifierState,
    OngoingIncident,
    QueuedNotification,
    decode,
)
from medmost.store import settings
from support.memory.app import memory_env
from support.memory.upgrades import run_step

AT = datetime(2027, 1, 4, 12, tzinfo=UTC)
TIMES = {"earlier": AT - timedelta(minutes=1), "later": AT + timedelta(minutes=1)}


def escalation(key: str) -> QueuedNotification:
    notification = Notification(code="", group="", incident=key, title="", body="", at=AT)
    return QueuedNotification(notification=notification, to=(0, 0), not_before=AT, waits=True)


@pytest.mark.parametrize(("applied", "unacknowledged"), [(None, ["later"]), (AT, ["earlier", "later"])])
async def test_acknowledgment_covers_what_had_begun(
    tmp_path: Path, applied: datetime | None, unacknowledged: list[str]
) -> None:
    events = {key: Event(kind="unreachable", at=at, system="emias") for key, at in TIMES.items()}
    old = NotifierState(
        incidents={key: OngoingIncident(event=event, announced=True) for key, event in events.items()},
        digests={f"{key} digest": Digest(event=events[key], since=at, sent=at) for key, at in TIMES.items()},
        outbox=tuple(map(escalation, TIMES)),
    )
    body = msgspec.json.encode(msgspec.to_builtins(old) | {"heeded": applied})
    async with memory_env(tmp_path) as env:
        database, cipher = env.database, env.context.cipher
        await database.write(lambda tx: settings.set_credential(tx, cipher, "notices", body))
        await database.write(lambda tx: settings.set_setting(tx, "notices.acknowledged", AT.isoformat()))
        await run_step(env, "upgrade.acknowledgments")
        state = decode(await database.read(lambda tx: settings.credential(tx, cipher, "notices")))
    assert [key for key in TIMES if not state.incidents[key].acknowledged] == unacknowledged
    assert [key for key in TIMES if not state.digests[f"{key} digest"].acknowledged] == unacknowledged
    assert [entry.notification.incident for entry in state.outbox] == unacknowledged
