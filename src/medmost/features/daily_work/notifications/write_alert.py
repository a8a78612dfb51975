"""Tell the contacts that the database accepts no writes. Other notifications wait for it, but this cannot."""

from datetime import UTC, datetime

import msgspec

from medmost.features.daily_work.notifications.notifier import Notifier
from medmost.features.daily_work.notifications.state import Event
from medmost.features.daily_work.notifications.texts import render_notification
from medmost.i18n.names import Lang


class WriteAlert:
    """An incident that is kept in memory, and outlives the application that the outage closes."""

    def __init__(self) -> None:
        self._start: Event | None = None
        self._told: set[tuple[int, int]] = set()

    async def update(self, notifier: Notifier, code: str | None, lang: Lang) -> None:
        """Notify each address once it is due. Without an error `code`, send those an all-clear."""
        now = datetime.fromtimestamp(notifier.now(), UTC)
        if code:
            self._start = start = self._start or Event(kind="writes", at=now, system="", code=code)
            alert = render_notification("database", "outage", start, at=start.at, lang=lang)
            due = notifier.due_addresses(msgspec.structs.replace(alert, critical=True))
            self._told |= await notifier.send_unsaved(alert, due - self._told)
        elif self._start is not None:
            all_clear = render_notification("writable", "outage", self._start, at=now, lang=lang)
            await notifier.refresh_preferences()
            await notifier.send_unsaved(all_clear, self._told)
            self._start, self._told = None, set()
