"""Tests that a custom kind is displayed with the title from its own file."""

from datetime import UTC, datetime

from medmost.features.daily_work.notifications.state import Event
from medmost.features.daily_work.notifications.texts import render_notification
from medmost.features.daily_work.status.presenters import build_overview
from medmost.i18n.names import kind_name
from medmost.translation import Message
from support.status import status_with

TITLES = {"prescription": Message("Рецепт", "Prescription"), "policy": Message("Полис", "Policy")}


def test_custom_kind_uses_its_title() -> None:
    assert [kind_name("prescription", lang, TITLES) for lang in ("ru", "en")] == ["Рецепт", "Prescription"]
    assert kind_name("policy", "ru", TITLES) == "Полисы"
    assert kind_name("unheard", "ru", TITLES) == "unheard"


def test_notification_uses_the_title_of_a_custom_kind() -> None:
    at = datetime(2026, 11, 1, 9, tzinfo=UTC)
    event = Event(kind="drift", system="emias", object_kind="prescription", code="MM-DRIFT-LOST", at=at)
    notification = render_notification("drift", "drift", event, at=at, lang="ru", titles=TITLES)
    assert "Рецепт" in notification.title
    assert "prescription" not in notification.title + notification.body


def test_console_uses_the_title_of_a_custom_kind() -> None:
    at = datetime(2026, 11, 1, 9, tzinfo=UTC)
    paused = {"what": "paused", "kind": "prescription", "system": "emias"}
    status = status_with(kinds={"prescription": {"stage": "full"}, "policy": {"stage": "full"}})
    view = build_overview(status, [paused], [], at, "en", titles=TITLES)
    assert [kind.title for kind in view.kinds] == ["Prescription", "Policies"]
    assert view.concerns[0].parts[0].name == "EMIAS · Prescription"
