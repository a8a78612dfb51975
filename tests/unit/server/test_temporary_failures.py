"""A late dependency or a short outage needs no operator."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from medmost.config.secrets import read_secret
from medmost.domain.errors import Fatal
from medmost.features.daily_work.notifications.rules import NotificationRules
from medmost.features.daily_work.notifications.state import Event, NotifierState
from medmost.server import recovering


async def test_failing_secret_command_is_retried_unless_it_is_missing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(recovering, "SECRET_SECONDS", 0)
    late = "command:sh -c 'cat secret || { echo ready > secret; exit 1; }'"
    assert (
        await recovering.load_when_secrets_are_available(lambda: read_secret(tmp_path, {}, late)) == "ready"
    )
    with pytest.raises(Fatal, match="MM-CFG-SECRET"):
        await recovering.load_when_secrets_are_available(
            lambda: read_secret(tmp_path, {}, "command:./missing")
        )


@pytest.mark.parametrize(("minutes", "critical"), [(4, [False, False]), (20, [False, True, True])])
def test_only_a_long_outage_is_critical(minutes: int, critical: list[bool]) -> None:
    rules = NotificationRules(quiet=timedelta(seconds=15), critical_after=timedelta(minutes=10))
    start = datetime(2026, 1, 1, tzinfo=UTC)
    state, sent = rules.event(NotifierState(), Event(kind="unreachable", at=start, system="emias"))
    for minute in range(30):
        now = start + timedelta(minutes=minute)
        recovery = Event(kind="reachable", at=now, system="emias")
        state, due = rules.event(state, recovery) if minute == minutes else rules.tick(state, now)
        sent += due
    assert [notification.critical for notification in sent] == critical
