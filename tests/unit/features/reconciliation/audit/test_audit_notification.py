"""The notification about an audit's findings leads an operator without a shell to the repair."""

from datetime import UTC, datetime

import pytest

from medmost.features.daily_work.notifications.state import Event
from medmost.features.daily_work.notifications.texts import render_notification
from medmost.i18n.labels import Label


@pytest.mark.parametrize("lang", ["en", "ru"])
def test_notification_names_the_page_and_the_button_of_the_repair(lang) -> None:
    event = Event(kind="audit", at=datetime.now(UTC), system="", code="MM-AUDIT-DIFFERENT")
    body = render_notification("audit", "audit", event, at=event.at, lang=lang).body
    assert Label("Tasks").text(lang) in body
    assert Label("Review and repair").text(lang) in body
