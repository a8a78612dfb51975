"""Tests for notifications: deduplication, timing, routing, delivery and the masking of personal data."""

import asyncio
import email
import email.policy
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import msgspec
import pytest
from structlog.testing import capture_logs
from tools.ports import free_port

from medmost.config import ContactSettings, Recipient
from medmost.config.settings import EnvironmentSettings, NotificationSettings
from medmost.domain.errors import Refused
from medmost.features.daily_work.notifications import store as contacts
from medmost.features.daily_work.notifications.attempts import current_attempt
from medmost.features.daily_work.notifications.notifier import Notifier
from medmost.features.daily_work.notifications.self_checks import (
    certificate_events,
    disk_event,
    send_heartbeat_request,
)
from medmost.features.daily_work.notifications.sender import apprise_send, is_valid_url, recipients
from medmost.features.daily_work.notifications.service import check_hosts
from medmost.features.daily_work.notifications.shifts import uncovered_hours
from medmost.features.daily_work.notifications.silences import ConsoleContact, NotifyPreferences, SilenceRule
from medmost.features.daily_work.notifications.state import Event, NotifierState, decode, encode
from medmost.features.daily_work.notifications.write_alert import WriteAlert
from support.console.server import console_env
from support.e2e.smtp_server import MailHandler, mail_server, mailbox

# Apprise imports the deprecated `imghdr` module.
pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),
]
CALM_SECONDS = 300  # after which the end of an outage is announced
START = datetime(2026, 11, 23, 7, 0, tzinfo=UTC)
DUTY = ContactSettings(
    support="Поддержка: 8-800-000-00-00", people=(Recipient(name="Дежурный", urls=("duty://one",)),)
)


class NotifierHarness:
    """A notifier with a fake clock, in-memory storage and a record of the sent messages."""

    def __init__(self, contacts: ContactSettings = DUTY, **settings: Any) -> None:
        self.failed_attempts = 0
        self.contacts = contacts
        self.settings = settings
        self.now = START
        self.stored: bytes | None = None
        self.saves = 0
        self.sent: list[tuple[str, str, str]] = []
        self.failing_urls: set[str] = set()
        self.preferences = NotifyPreferences()
        self.restart()

    def restart(self) -> None:
        self.notifier = Notifier(
            self.contacts,
            lambda: self.now,
            self.load,
            self.save,
            self.send,
            quiet=15,
            load_preferences=self.load_preferences,
            **self.settings,
        )

    async def load_preferences(self) -> NotifyPreferences:
        return self.preferences

    async def set_preferences(self, **changes: Any) -> None:
        """Change the notification preferences, as a user would in the console."""
        self.preferences = msgspec.structs.replace(self.preferences, **changes)
        await self.notifier.refresh_preferences()

    async def acknowledge(self) -> None:
        await self.set_preferences(acknowledged=tuple(await self.notifier.unacknowledged()))

    async def unacknowledged(self) -> list[str]:
        return list((await self.notifier.unacknowledged()).values())

    async def load(self) -> NotifierState | None:
        return decode(self.stored) if self.stored else None

    async def save(self, book: NotifierState) -> None:
        self.stored = encode(book)
        self.saves += 1

    async def send(self, url: str, title: str, body: str) -> bool:
        if url in self.failing_urls:
            self.failed_attempts += 1
            raise OSError(f"cannot reach {url}")
        self.sent.append((url, title, body))
        return True

    async def advance(self, seconds: float, *, step: float = 1) -> None:
        until = self.now + timedelta(seconds=seconds)
        while self.now < until:
            self.now = min(until, self.now + timedelta(seconds=step))
            await self.notifier.tick()

    async def emit(self, kind: Any, system: str = "emias", **fields: str) -> None:
        await self.notifier.event(Event(kind=kind, at=self.now, system=system, **fields))

    @property
    def titles(self) -> list[str]:
        return [title for _, title, _ in self.sent]


async def test_outage_sends_one_alert_and_one_recovery() -> None:
    harness = NotifierHarness()
    for _ in range(60):  # two minutes of failing calls
        await harness.emit("unreachable", code="MM-SYS-CONNECT")
        await harness.advance(2)
    await harness.emit("reachable")
    await harness.advance(CALM_SECONDS + 60)
    assert harness.titles == ["medmost: ЕМИАС: нет связи", "medmost: ЕМИАС: связь восстановлена"]
    assert "не отвечает с 23.11.2026 10:00:00 МСК" in harness.sent[0][2]
    assert "до 23.11.2026 10:02:00 МСК (2 мин)" in harness.sent[1][2]
    assert "Поддержка: 8-800-000-00-00" in harness.sent[0][2]


async def test_brief_outages_are_not_reported() -> None:
    harness = NotifierHarness()
    for _ in range(20):
        await harness.emit("unreachable")
        await harness.advance(10)
        await harness.emit("reachable")
        await harness.advance(2)
    await harness.advance(60)
    assert harness.sent == []


async def test_flapping_during_outage_sends_no_extra_notifications() -> None:
    harness = NotifierHarness()
    await harness.emit("unreachable")
    await harness.advance(20)
    for _ in range(10):
        await harness.emit("reachable")
        await harness.advance(5)
        await harness.emit("unreachable")
        await harness.advance(5)
    await harness.emit("reachable")
    await harness.advance(CALM_SECONDS + 60)
    assert len(harness.titles) == 2


async def test_outage_is_reported_despite_late_tick() -> None:
    harness = NotifierHarness()
    await harness.emit("unreachable")
    harness.now += timedelta(seconds=40)
    await harness.emit("reachable")
    harness.now += timedelta(seconds=CALM_SECONDS)
    await harness.emit("unreachable")
    await harness.advance(1)
    assert harness.titles == ["medmost: ЕМИАС: нет связи", "medmost: ЕМИАС: связь восстановлена"]


async def test_second_outage_is_reported_again() -> None:
    harness = NotifierHarness()
    for _ in range(2):
        await harness.emit("unreachable")
        await harness.advance(30)
        await harness.emit("reachable")
        await harness.advance(CALM_SECONDS + 30)
    assert len(harness.titles) == 4


async def test_outages_are_tracked_per_system() -> None:
    harness = NotifierHarness(lang="en")
    await harness.emit("unreachable")
    await harness.emit("unreachable", "gosuslugi")
    await harness.advance(20)
    assert sorted(harness.titles) == ["medmost: EMIAS is unreachable", "medmost: Gosuslugi is unreachable"]


async def test_open_outage_survives_a_restart() -> None:
    harness = NotifierHarness()
    await harness.emit("unreachable")
    await harness.advance(20)
    harness.restart()
    await harness.emit("unreachable")
    await harness.advance(20)
    harness.restart()
    await harness.emit("reachable")
    await harness.advance(CALM_SECONDS + 20)
    assert len(harness.titles) == 2


async def test_unreported_outage_is_reset_by_restart() -> None:
    harness = NotifierHarness()
    await harness.emit("unreachable")
    harness.restart()
    await harness.advance(60)
    assert harness.sent == []


async def test_token_failure_sends_one_notification() -> None:
    harness = NotifierHarness()
    for _ in range(10):
        await harness.emit("token", "gosuslugi", code="ESIA-008010")
        await harness.advance(5)
    await harness.emit("token-ok", "gosuslugi")
    await harness.advance(60)
    assert harness.titles == ["medmost: Госуслуги: отказ в доступе"]
    assert "ESIA-008010" in harness.sent[0][2]
    await harness.emit("token", "gosuslugi")
    await harness.advance(1)
    assert len(harness.titles) == 2


async def test_rejections_are_reported_once_per_hour() -> None:
    harness = NotifierHarness()
    for _ in range(3):
        await harness.emit("refused", object_kind="visit", code="SIM_SLOT_TAKEN")
    await harness.emit("refused", object_kind="policy", code="SIM_DUPLICATE")
    await harness.advance(20)
    for _ in range(500):
        await harness.emit("refused", object_kind="visit", code="SIM_SLOT_TAKEN")
    await harness.advance(3500, step=50)
    assert sorted(harness.titles) == [
        "medmost: ЕМИАС: отказ SIM_DUPLICATE, Полисы (1)",
        "medmost: ЕМИАС: отказ SIM_SLOT_TAKEN, Записи на приём (3)",
    ]
    await harness.advance(7200, step=50)
    assert harness.titles[2:] == ["medmost: ЕМИАС: отказ SIM_SLOT_TAKEN, Записи на приём (500)"]


@pytest.mark.parametrize(
    ("event", "code", "notification"),
    [
        ("quarantined", "MM-OTHER-PERSON", "MM-NTF-STRANGER"),
        ("reassigned", "MM-PATIENT-CORRECTED", "MM-NTF-CORRECTED"),
    ],
)
async def test_patient_mismatch_notifies_security_officer(event: str, code: str, notification: str) -> None:
    """The notification is sent even at night, but not to contacts who subscribe only to outages."""
    recipients = (
        Recipient(name="Безопасность", urls=("duty://security",), events=("patient",)),
        Recipient(name="Связь", urls=("duty://network",), events=("outage",)),
    )
    harness = NotifierHarness(ContactSettings(people=recipients), night="daily 00:00-23:59")
    with capture_logs() as lines:
        for _ in range(3):
            await harness.emit(event, system="emias", object_kind="result", code=code)
        await harness.advance(seconds=20)
    assert [line["code"] for line in lines if line["event"] == "notification created"] == [notification]
    assert [url for url, _, _ in harness.sent] == ["duty://security"]
    assert "(3)" in harness.sent[0][1]
    await harness.advance(3 * 3600, step=60)
    harness.restart()
    (incident,) = await harness.notifier.open_incidents()
    assert (incident["notice"], incident["code"], incident["acknowledged"]) == (notification, code, False)
    assert await harness.unacknowledged() == [f"patient|emias|result|{code}"]
    await harness.acknowledge()
    assert await harness.notifier.open_incidents() == []
    await harness.emit(event, system="emias", object_kind="result", code=code)
    await harness.advance(seconds=20)
    assert [item["notice"] for item in await harness.notifier.open_incidents()] == [notification]


async def test_many_rejections_are_saved_once() -> None:
    harness = NotifierHarness()
    for _ in range(1000):
        await harness.emit("refused", object_kind="visit", code="SIM_SLOT_TAKEN")
    await harness.advance(1)
    assert harness.saves == 1


async def test_safety_stop_and_page_error_send_one_notification_each() -> None:
    harness = NotifierHarness()
    for _ in range(5):
        await harness.emit("brake", object_kind="policy", code="MM-BRK-DELETE")
        await harness.emit("page", object_kind="slot", code="MM-SYS-PAGE")
        await harness.advance(30)
    assert sorted(harness.titles) == [
        "medmost: ЕМИАС: некорректный ответ, Талоны",
        "medmost: ЕМИАС: сработала защитная остановка, Полисы",
    ]


async def test_brief_page_error_is_not_reported() -> None:
    harness = NotifierHarness()
    await harness.emit("page", object_kind="slot", code="MM-SYS-PAGE")
    await harness.advance(5)
    await harness.emit("page-ok", object_kind="slot")
    await harness.advance(60)
    assert harness.sent == []


@pytest.mark.parametrize("becomes_stale", [False, True])
async def test_flapping_denial_of_a_list_has_one_recovery(becomes_stale: bool) -> None:
    harness = NotifierHarness()
    for event in ("page", "page-ok", "page", "page-ok", "page"):
        await harness.emit(event, object_kind="slot", code="MM-SYS-DENIED")
        await harness.advance(330)
    assert len(harness.sent) == 1
    for event in ("stale", "page-ok", "stale-ok") if becomes_stale else ("page-ok",):
        await harness.emit(event, object_kind="slot")
    await harness.advance(1000)
    (recovery,) = harness.titles[1 + becomes_stale :]
    assert "снова" in recovery
    assert await harness.notifier.open_incidents() == []


async def test_unchanged_state_is_not_saved() -> None:
    harness = NotifierHarness()
    for _ in range(100):
        await harness.emit("reachable")
        await harness.advance(1)
    assert harness.saves == 0


async def test_failed_notification_is_retried_until_delivered() -> None:
    harness = NotifierHarness()
    harness.failing_urls = {"duty://one"}
    await harness.emit("brake", object_kind="policy", code="MM-BRK-DELETE")
    with capture_logs() as logs:
        await harness.advance(120)
    assert harness.sent == []
    failures = [line for line in logs if line["event"] == "notification not delivered"]
    assert (harness.failed_attempts, len(failures)) == (3, 1)
    assert "duty://one" not in str(logs)
    harness.restart()
    harness.failing_urls = set()
    await harness.advance(240)
    assert len(harness.sent) == 1


async def test_recovery_is_never_sent_before_its_alert() -> None:
    harness = NotifierHarness()
    harness.failing_urls = {"duty://one"}
    await harness.emit("unreachable")
    await harness.advance(20)
    await harness.emit("reachable")
    await harness.advance(CALM_SECONDS + 16)
    harness.failing_urls = set()
    await harness.advance(240)
    assert harness.titles == ["medmost: ЕМИАС: нет связи", "medmost: ЕМИАС: связь восстановлена"]


async def test_failing_channel_does_not_block_others() -> None:
    recipients = (
        Recipient(name="А", urls=("duty://one", "duty://two")),
        Recipient(name="Б", urls=("duty://three",)),
    )
    harness = NotifierHarness(ContactSettings(people=recipients))
    harness.failing_urls = {"duty://one"}
    await harness.emit("brake", object_kind="policy")
    await harness.advance(2)
    assert sorted(url for url, _, _ in harness.sent) == ["duty://three", "duty://two"]


async def test_abandoned_notification_is_logged_as_error() -> None:
    harness = NotifierHarness()
    harness.failing_urls = {"duty://one"}
    await harness.emit("brake", object_kind="policy")
    with capture_logs() as logs:
        await harness.advance(73 * 3600, step=600)
    assert [line["log_level"] for line in logs if line["event"] == "notification abandoned"] == ["error"]


async def test_contact_receives_only_subscribed_events() -> None:
    recipients = (
        Recipient(name="Сеть", urls=("duty://net",), events=("outage",)),
        Recipient(name="Данные", urls=("duty://data",), events=("refused", "brake")),
    )
    harness = NotifierHarness(ContactSettings(people=recipients))
    await harness.emit("unreachable")
    await harness.emit("brake", object_kind="policy")
    await harness.advance(20)
    assert {(url, title.split(": ")[2].split(",")[0]) for url, title, _ in harness.sent} == {
        ("duty://net", "нет связи"),
        ("duty://data", "сработала защитная остановка"),
    }


TWO_CONTACTS = ContactSettings(
    people=(
        Recipient(name="Первый", urls=("duty://one",)),
        Recipient(name="Второй", urls=("duty://two",), after=15),
    )
)


async def test_unacknowledged_incident_is_escalated() -> None:
    harness = NotifierHarness(TWO_CONTACTS)
    await harness.emit("unreachable")
    await harness.advance(14 * 60)
    assert {url for url, _, _ in harness.sent} == {"duty://one"}
    harness.restart()
    await harness.advance(2 * 60)
    assert [url for url, _, _ in harness.sent] == ["duty://one", "duty://two"]
    await harness.emit("reachable")
    await harness.advance(CALM_SECONDS + 60)
    assert sorted(url for url, _, _ in harness.sent[2:]) == ["duty://one", "duty://two"]


@pytest.mark.parametrize("returns", [True, False])
async def test_escalation_waits_while_an_outage_seems_to_be_over(returns: bool) -> None:
    harness = NotifierHarness(TWO_CONTACTS)
    await harness.emit("unreachable")
    await harness.advance(13 * 60, step=10)
    await harness.emit("reachable")
    await harness.advance(CALM_SECONDS - 10, step=10)
    assert len(harness.sent) == 1
    if returns:
        await harness.emit("unreachable")
    await harness.advance(60)
    assert [url for url, _, _ in harness.sent[1:]] == ["duty://two" if returns else "duty://one"]


async def test_acknowledged_incident_is_not_escalated() -> None:
    harness = NotifierHarness(TWO_CONTACTS)
    await harness.emit("unreachable")
    await harness.advance(60)
    assert await harness.unacknowledged() == ["outage|emias"]
    await harness.acknowledge()
    assert await harness.unacknowledged() == []
    assert [incident["acknowledged"] for incident in await harness.notifier.open_incidents()] == [True]
    await harness.advance(20 * 60, step=10)
    await harness.emit("reachable")
    await harness.advance(CALM_SECONDS + 60)
    assert {url for url, _, _ in harness.sent} == {"duty://one"}
    assert len(harness.sent) == 2
    assert await harness.notifier.open_incidents() == []


async def test_acknowledgment_does_not_cover_later_incident() -> None:
    harness = NotifierHarness(TWO_CONTACTS)
    await harness.emit("unreachable")
    await harness.advance(20)
    await harness.acknowledge()
    await harness.emit("token", "gosuslugi")
    await harness.advance(20)
    assert await harness.unacknowledged() == ["token|gosuslugi"]


async def test_acknowledgment_does_not_cover_the_next_outage_of_the_same_system() -> None:
    harness = NotifierHarness(TWO_CONTACTS)
    await harness.emit("unreachable")
    await harness.advance(20)
    await harness.acknowledge()
    await harness.emit("reachable")
    await harness.advance(CALM_SECONDS + 60, step=10)
    await harness.emit("unreachable")
    await harness.advance(20 * 60, step=10)
    assert harness.sent[-1][0] == "duty://two"


async def test_end_of_a_silence_releases_only_its_own_notifications() -> None:
    harness = NotifierHarness(TWO_CONTACTS)
    until = harness.now + timedelta(days=7)
    first, second = (SilenceRule(system=name, until=until, by="senior") for name in ("emias", "gosuslugi"))
    await harness.set_preferences(silences=(first, second))
    await harness.emit("unreachable")
    await harness.emit("unreachable", "gosuslugi")
    await harness.advance(60)
    assert harness.sent == []
    await harness.set_preferences(silences=(second,))
    await harness.advance(1)
    assert [message[:2] for message in harness.sent] == [("duty://one", "medmost: ЕМИАС: нет связи")]
    await harness.advance(15 * 60, step=10)
    assert [message[:2] for message in harness.sent[1:]] == [("duty://two", "medmost: ЕМИАС: нет связи")]


async def test_removed_contact_loses_its_queue() -> None:
    harness = NotifierHarness()
    harness.failing_urls.add("duty://new")
    await harness.set_preferences(people={1000: Recipient(name="Новый", urls=("duty://new",))})
    await harness.emit("unreachable")
    await harness.advance(20)
    assert await harness.notifier.queued_addresses() == {"1000/0"}
    await harness.set_preferences(people={})
    assert await harness.notifier.undelivered() == []


@pytest.mark.parametrize("is_restarted", [False, True])
async def test_contact_added_during_an_outage_is_told_of_it_and_of_its_end_once(is_restarted) -> None:
    harness = NotifierHarness()
    await harness.emit("unreachable")
    await harness.advance(20)
    added = {
        1000: Recipient(name="Новый", urls=("duty://new",)),
        1001: Recipient(name="Диски", urls=("duty://disk",), events=("disk",)),
    }
    harness.preferences = NotifyPreferences(people=added)
    if is_restarted:
        harness.restart()
    await harness.advance(20)
    harness.restart()
    await harness.advance(20)
    await harness.emit("reachable")
    await harness.advance(CALM_SECONDS + 60, step=30)
    titles = ["medmost: ЕМИАС: нет связи", "medmost: ЕМИАС: связь восстановлена"]
    assert sorted((url, title) for url, title, _ in harness.sent) == [
        (url, title) for url in ("duty://new", "duty://one") for title in titles
    ]


async def test_contact_added_during_a_lull_is_told_of_the_outage() -> None:
    harness = NotifierHarness()
    await harness.emit("unreachable")
    await harness.advance(20)
    await harness.emit("reachable")
    await harness.set_preferences(people={1000: Recipient(name="Новый", urls=("duty://new",))})
    await harness.advance(20)
    await harness.emit("unreachable")
    await harness.advance(60)
    assert [title for url, title, _ in harness.sent if url == "duty://new"] == ["medmost: ЕМИАС: нет связи"]


async def test_new_contact_with_a_queued_escalation_gets_it_once() -> None:
    harness = NotifierHarness()
    await harness.set_preferences(people={1000: Recipient(name="Старший", urls=("duty://new",), after=1)})
    await harness.emit("disk", code="MM-DISK-LOW")
    await harness.advance(120)
    assert [url for url, *_ in harness.sent] == ["duty://one", "duty://new"]


@pytest.mark.parametrize("event", ["unreachable", "quarantined"])
async def test_contact_inserted_above_another_is_the_only_one_to_be_briefed(event: str) -> None:
    harness = NotifierHarness()
    await harness.emit(event)
    await harness.advance(20)
    ((_, title, _),) = harness.sent
    harness.contacts = ContactSettings(people=(Recipient(name="Новый", urls=("duty://new",)), *DUTY.people))
    for _ in range(2):
        harness.restart()
        await harness.advance(20)
    assert [sent[:2] for sent in harness.sent] == [("duty://one", title), ("duty://new", title)]


@pytest.mark.parametrize("is_renamed", [False, True])
async def test_queue_follows_its_configured_contact(is_renamed: bool) -> None:
    harness = NotifierHarness()
    harness.failing_urls = {"duty://one"}
    await harness.emit("refused")
    await harness.advance(20)
    people = (Recipient(name="Новый", urls=("duty://new",)), *DUTY.people)
    renamed = (msgspec.structs.replace(DUTY.people[0], name="Другое имя"),)
    harness.contacts = ContactSettings(people=renamed if is_renamed else people)
    harness.failing_urls = set()
    harness.restart()
    await harness.advance(60)
    assert [url for url, _, _ in harness.sent] == ["duty://one"]


async def test_hanging_addresses_do_not_delay_the_result_of_a_test() -> None:
    class Hanging(NotifierHarness):
        async def send(self, url: str, title: str, body: str) -> bool:
            return await (asyncio.Event().wait() if url == "duty://one" else super().send(url, title, body))

    harness = Hanging(TWO_CONTACTS)
    recipients("duty://two")  # load Apprise before the timeout starts
    results = await harness.notifier.send_test(timeout_seconds=0.5)
    assert [(item["taken"], item.get("timed_out")) for item in results] == [(False, True), (True, None)]


async def test_silence_suppresses_incident_that_ends_in_time() -> None:
    harness = NotifierHarness()
    silence = SilenceRule(system="emias", until=harness.now + timedelta(minutes=10), by="senior")
    await harness.set_preferences(silences=(silence,))
    await harness.emit("unreachable")
    await harness.emit("unreachable", "gosuslugi")
    await harness.advance(60)
    assert harness.titles == ["medmost: Госуслуги: нет связи"]
    await harness.emit("reachable")
    await harness.advance(900, step=10)
    assert harness.titles == ["medmost: Госуслуги: нет связи"]


async def test_incident_is_reported_when_silence_expires() -> None:
    harness = NotifierHarness()
    await harness.set_preferences(
        silences=(SilenceRule(group="outage", until=harness.now + timedelta(minutes=10), by="senior"),)
    )
    await harness.emit("unreachable")
    await harness.advance(590, step=10)
    assert harness.titles == []
    await harness.advance(20)
    assert harness.titles == ["medmost: ЕМИАС: нет связи"]
    await harness.emit("reachable")
    await harness.advance(CALM_SECONDS + 20)
    assert harness.titles[1:] == ["medmost: ЕМИАС: связь восстановлена"]


async def test_contact_added_in_console_is_notified() -> None:
    harness = NotifierHarness()
    await harness.set_preferences(people={1000: Recipient(name="Новый", urls=("duty://new",))})
    await harness.emit("unreachable")
    await harness.advance(20)
    assert sorted(url for url, _, _ in harness.sent) == ["duty://new", "duty://one"]


async def test_console_rejects_private_network_address(tmp_path: Path) -> None:
    private = {"name": "Дежурный", "urls": ["json://10.0.0.5/"], "actor": "anna"}
    async with console_env(tmp_path, environment=EnvironmentSettings(name="test")) as env:
        with pytest.raises(Refused, match=r"10\.0\.0\.5.*notices\.hosts"):
            await env.operate("notices.contact", **private)
        assert not env.app.notifier.recipients
        legacy_contact = Recipient(name="Сменщик", urls=("json://10.0.0.5/",))  # as stored by 0.1.0
        cipher = env.backend.context.cipher
        await env.backend.database.write(
            lambda tx: contacts.save(
                tx, cipher, legacy_contact.name, payload=msgspec.json.encode(legacy_contact), by="anna", at=0
            )
        )
    (other_dir := tmp_path / "named").mkdir()
    async with console_env(other_dir, notices=NotificationSettings(hosts=("10.0.0.5",))) as env:
        await env.operate("notices.contact", **private)
        (person,) = env.app.notifier.recipients.values()
        assert isinstance(person, ConsoleContact)
        assert person.checked


async def test_production_warns_about_missing_host_allowlist(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        for environment, hosts, warns in (
            ("production", None, True),
            ("production", (), False),
            ("test", None, False),
        ):
            env.app.config = msgspec.structs.replace(
                env.app.config,
                environment=EnvironmentSettings(name=environment),
                notices=NotificationSettings(hosts=hosts),
            )
            assert bool(check_hosts(env.app)) is warns


async def test_incident_resolved_in_time_is_not_escalated() -> None:
    harness = NotifierHarness(TWO_CONTACTS)
    await harness.emit("unreachable")
    await harness.advance(5 * 60, step=5)
    await harness.emit("reachable")
    await harness.advance(30 * 60, step=10)
    assert [url for url, _, _ in harness.sent] == ["duty://one"] * 2


async def test_only_on_call_contact_is_notified() -> None:
    """`START` is 10:00 in Moscow."""
    recipients = (
        Recipient(name="День", urls=("duty://day",), duty=("daily 08:00-20:00",)),
        Recipient(name="Ночь", urls=("duty://night",), duty=("daily 20:00-08:00",)),
    )
    harness = NotifierHarness(ContactSettings(people=recipients))
    await harness.emit("token")
    await harness.advance(10)
    harness.now += timedelta(hours=12)
    await harness.emit("token", "gosuslugi")
    await harness.advance(10)
    assert [(url, title.split(": ")[1]) for url, title, _ in harness.sent] == [
        ("duty://day", "ЕМИАС"),
        ("duty://night", "ЕМИАС"),  # it is still open when this shift begins
        ("duty://night", "Госуслуги"),
    ]


OFFICE = ContactSettings(people=(Recipient(name="Офис", urls=("duty://office",), duty=("tue 09:00-18:00",)),))


async def test_open_incidents_arrive_in_one_message_when_the_shift_begins() -> None:
    """`START` is 10:00 on a Monday."""
    harness = NotifierHarness(OFFICE)
    await harness.emit("drift", object_kind="visit", code="MM-DRIFT-LOST")
    for kind in ("policy", "result"):
        await harness.emit("brake", object_kind=kind, code="MM-BRAKE-DELETES")
    await harness.emit("brake-ok", object_kind="policy", code="MM-BRAKE-DELETES")
    await harness.advance(23 * 3600 - 1, step=3600)
    harness.restart()
    assert harness.sent == []
    harness.failing_urls = {"duty://office"}
    await harness.advance(2)
    await harness.emit("brake-ok", object_kind="result", code="MM-BRAKE-DELETES")
    await harness.advance(14)
    harness.failing_urls = set()
    await harness.advance(120)
    summary, recovery = harness.sent
    assert summary[1] == "medmost: открытых инцидентов: 2"
    lines = [line for line in summary[2].splitlines() if line.startswith("- ")]
    assert ("MM-BRAKE-DELETES" in lines[0], "MM-DRIFT-LOST" in lines[1], len(lines)) == (True, True, 2)
    assert "Результаты" in recovery[1]


async def test_mute_that_ends_outside_the_shift_waits_for_the_next_one() -> None:
    harness = NotifierHarness(OFFICE)
    harness.now += timedelta(days=1)
    await harness.set_preferences(silences=(SilenceRule(until=harness.now + timedelta(hours=9), by="anna"),))
    await harness.emit("token")
    await harness.advance(7 * 86_400 - 3601, step=6 * 3600)
    assert harness.sent == []
    await harness.advance(2)
    assert harness.titles == ["medmost: ЕМИАС: отказ в доступе"]


@pytest.mark.parametrize(
    ("duties", "hours"),
    [([()], 0), ([("daily 08:00-20:00",), ("daily 20:00-08:00",)], 0), ([("tue 09:00-18:00",)], 159)],
)
def test_hours_without_a_contact_are_counted(duties, hours) -> None:
    people = [Recipient(name="", duty=duty) for duty in duties]
    assert uncovered_hours(people, START.timestamp()) == hours


async def test_only_critical_notifications_are_sent_at_night() -> None:
    harness = NotifierHarness(night="daily 23:00-07:00")
    harness.now += timedelta(hours=14)  # midnight
    await harness.emit("drift", object_kind="visit", code="MM-DRIFT-LOST")
    await harness.emit("token")
    await harness.advance(3600, step=60)
    assert harness.titles == ["medmost: ЕМИАС: отказ в доступе"]
    await harness.advance(6.2 * 3600, step=60)
    assert harness.titles[1:] == ["medmost: ЕМИАС: изменился формат записей, Записи на приём"]


async def test_contact_filters_by_kind_system_and_severity() -> None:
    recipients = (
        Recipient(name="Визиты", urls=("duty://visits",), kinds=("visit",)),
        Recipient(name="Тяжёлое", urls=("duty://grave",), least="critical", systems=("emias",)),
    )
    harness = NotifierHarness(ContactSettings(people=recipients))
    await harness.emit("drift", object_kind="policy", code="MM-DRIFT-LOST")
    await harness.emit("drift", object_kind="visit", code="MM-DRIFT-LOST")
    await harness.emit("token", "gosuslugi")
    await harness.emit("brake", object_kind="policy", code="MM-BRAKE-DELETES")
    await harness.advance(10)
    assert sorted((url, title.split(": ")[2]) for url, title, _ in harness.sent) == [
        ("duty://grave", "сработала защитная остановка, Полисы"),
        ("duty://visits", "изменился формат записей, Записи на приём"),
        ("duty://visits", "отказ в доступе"),
    ]


async def test_ten_thousand_identical_failures_send_one_notification() -> None:
    harness = NotifierHarness()
    for _ in range(10_000):
        await harness.emit("refused", object_kind="visit", code="SIM_SLOT_TAKEN")
    await harness.advance(3000, step=10)
    assert harness.titles == ["medmost: ЕМИАС: отказ SIM_SLOT_TAKEN, Записи на приём (10000)"]


async def test_certificate_expiry_is_reported_at_each_threshold() -> None:
    harness = NotifierHarness()
    for days in (31, 30, 30, 8, 7, 6, 1, 0, 0):
        for event in certificate_events(days, "gosuslugi", harness.now):
            await harness.notifier.event(event)
        await harness.advance(30)
    codes = [
        code
        for _, _, body in harness.sent
        for code in ("MONTH", "WEEK", "DAY")
        if f"MM-CERTIFICATE-{code}" in body
    ]
    assert codes == ["MONTH", "WEEK", "DAY"]
    for event in certificate_events(365, "gosuslugi", harness.now):
        await harness.notifier.event(event)
    await harness.advance(60)
    assert await harness.notifier.open_incidents() == []
    assert certificate_events(None, "gosuslugi", harness.now) == []


async def test_low_disk_space_is_reported_once() -> None:
    harness = NotifierHarness()
    for free in (2e9, 0.5e9, 0.4e9):
        await harness.notifier.event(disk_event(int(free), 1.0, harness.now))
        await harness.advance(60)
    assert harness.titles == ["medmost: мало места на диске"]


async def test_trial_notification_reports_result_per_address() -> None:
    recipients = (Recipient(name="Дежурный", urls=("duty://one", "duty://two")),)
    harness = NotifierHarness(ContactSettings(people=recipients))
    harness.failing_urls = {"duty://two"}
    results = await harness.notifier.send_test()
    assert [(result["channel"], result["taken"]) for result in results] == [("duty", True), ("duty", False)]
    assert harness.titles == ["medmost: проверка уведомлений"]


async def test_heartbeat_calls_external_monitor() -> None:
    requests: list[bytes] = []

    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        requests.append(await reader.readline())
        status = b"200 OK" if len(requests) == 1 else b"503 Unavailable"
        writer.write(b"HTTP/1.1 " + status + b"\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
        await writer.drain()
        writer.close()

    server = await asyncio.start_server(handle, "127.0.0.1", 0)
    address = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/ping/1"
    async with server:
        assert await send_heartbeat_request(address)
        assert not await send_heartbeat_request(address)
    assert not await send_heartbeat_request(address)
    assert requests[0].startswith(b"GET /ping/1 ")


async def test_personal_data_in_a_code_is_masked() -> None:
    harness = NotifierHarness()
    await harness.emit("refused", object_kind="policy", code="7700008123456789 +79102206415")
    await harness.advance(20)
    assert "7700008123456789" not in str(harness.sent)
    assert "9102206415" not in str(harness.sent)


async def test_outage_is_delivered_by_smtp() -> None:
    inbox = MailHandler()
    with mail_server(inbox) as port:
        url = mailbox(port)
        assert is_valid_url(url)
        now = START

        async def load() -> NotifierState | None:
            return None

        async def save(book: NotifierState) -> None:
            return None

        contacts = ContactSettings(
            support="Поддержка: 8-800", people=(Recipient(name="Дежурный", urls=(url,)),)
        )
        notifier = Notifier(contacts, lambda: now, load, save)
        await notifier.event(Event(kind="unreachable", at=now, system="gosuslugi", code="MM-SYS-CONNECT"))
        now = START + timedelta(seconds=20)
        await asyncio.wait_for(notifier.tick(), 20)
    (message,) = inbox.messages
    body = message.get_body(("plain",))
    assert message["Subject"] == "medmost: Госуслуги: нет связи"
    assert message["To"] == "duty@example.org"
    assert body is not None
    assert "Система не отвечает с 23.11.2026 10:00:00 МСК" in body.get_content()
    assert "Поддержка: 8-800" in body.get_content()


async def test_notification_is_retained_if_smtp_server_is_down() -> None:
    port = free_port()
    url = mailbox(port)
    harness = NotifierHarness(ContactSettings(people=(Recipient(name="Дежурный", urls=(url,)),)))
    notifier = Notifier(harness.contacts, lambda: harness.now, harness.load, harness.save)
    await notifier.event(Event(kind="brake", at=harness.now, system="emias", object_kind="policy"))
    await notifier.tick()
    assert harness.stored is not None
    (pending,) = decode(harness.stored).outbox
    assert pending.attempts == 1


class Mailboxes:
    """An SMTP handler that rejects some addresses and records the recipient and subject of each message."""

    def __init__(self, *rejected: str) -> None:
        self.rejected = set(rejected)
        self.messages: list[tuple[str, str]] = []

    async def handle_RCPT(  # noqa: N802 (aiosmtpd's name)
        self, server: Any, session: Any, envelope: Any, address: str, options: Any
    ) -> str:
        if address in self.rejected:
            return "550 no such user"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server: Any, session: Any, envelope: Any) -> str:  # noqa: N802 (aiosmtpd's name)
        message = email.message_from_bytes(envelope.content, policy=email.policy.default)
        self.messages.extend((address.partition("@")[0], message["Subject"]) for address in envelope.rcpt_tos)
        return "250 OK"


def smtp_harness(url: str) -> NotifierHarness:
    """Return a harness that sends its notifications over SMTP."""
    harness = NotifierHarness(ContactSettings(people=(Recipient(name="Дежурный", urls=(url,)),)))
    harness.send = apprise_send
    harness.restart()
    return harness


async def test_invalid_mailbox_causes_no_delay_or_duplicates() -> None:
    mailboxes = Mailboxes("gone@example.org", "left@example.org")
    with mail_server(mailboxes) as port:
        addressees = (
            "to=gone@example.org,duty@example.org,chief@example.org&cc=left@example.org,copy@example.org"
        )
        harness = smtp_harness(
            f"mailto://127.0.0.1:{port}?from=medmost@example.org&{addressees}&mode=insecure"
        )
        await harness.emit("brake", object_kind="policy")
        await harness.advance(300, step=60)
        await harness.emit("unreachable")
        await harness.advance(120, step=60)
        await harness.emit("reachable")
        await harness.advance(CALM_SECONDS + 120, step=60)
    safety_stop, outage, recovery = dict.fromkeys(title for _, title in mailboxes.messages)
    valid = ("chief", "copy", "duty")
    assert sorted(mailboxes.messages) == sorted(
        (recipient, title) for recipient in valid for title in (safety_stop, outage, recovery)
    )


async def test_corrected_address_list_notifies_only_new_recipient() -> None:
    mailboxes = Mailboxes("gone@example.org")
    with mail_server(mailboxes) as port:
        url = f"mailto://127.0.0.1:{port}?from=medmost@example.org&mode=insecure&to=duty@example.org"
        harness = smtp_harness(f"{url},gone@example.org")
        await harness.emit("brake", object_kind="policy")
        await harness.advance(1)
        harness.contacts = ContactSettings(
            people=(Recipient(name="Дежурный", urls=(f"{url},new@example.org",)),)
        )
        harness.restart()
        await harness.advance(60)
        harness.contacts = ContactSettings(people=(Recipient(name="Дежурный", urls=(url,)),))
        harness.restart()
        await harness.advance(60)
    assert [recipient for recipient, _ in mailboxes.messages] == ["duty", "new"]
    assert harness.stored is not None
    assert decode(harness.stored).outbox == ()


async def test_crash_does_not_resend_to_completed_recipients() -> None:
    class Killed(BaseException):
        pass

    harness = NotifierHarness(
        ContactSettings(
            people=(Recipient(name="Смена", urls=("mailto://h?from=m@h.ru&to=a@h.ru,b@h.ru,c@h.ru",)),)
        )
    )
    reached: list[str] = []

    async def send(url: str, title: str, body: str, recipient: str) -> bool:
        reached.append(recipient)
        if len(reached) == 2:
            raise Killed
        return True

    harness.send = send
    harness.restart()
    await harness.emit("brake", object_kind="policy")
    with pytest.raises(Killed):
        await harness.notifier.tick()
    harness.restart()
    await harness.advance(60)
    assert [name[-7:-2] for name in reached] == ["@h.ru"] * 4
    assert len(set(reached)) == 3
    assert reached[1] == reached[2]


async def test_rejected_notification_blocks_only_its_own_incident() -> None:
    harness = NotifierHarness()
    original_send = harness.send

    async def send(url: str, title: str, body: str) -> bool:
        return "нет связи" not in title and await original_send(url, title, body)

    harness.send = send
    harness.restart()
    await harness.emit("unreachable")
    await harness.advance(30)
    await harness.emit("brake", object_kind="policy")
    await harness.emit("reachable")
    await harness.advance(30)
    assert harness.titles == ["medmost: ЕМИАС: сработала защитная остановка, Полисы"]


@pytest.mark.parametrize(
    ("url", "count"),
    [
        ("tgram://123456789:abcdefghijklmnopqrstuvwxyzabcdefghi/12315544/@chan/", 2),
        ("matrixs://user:pass@matrix.example.ru/#room/!rid:x.ru", 2),
        ("rocket://user:pass@localhost/#chan/@u", 2),
        ("mailtos://user:pass@example.ru?to=a@example.ru&cc=a@example.ru,b@example.ru&bcc=b@example.ru", 2),
        ("mailtos://user:pass@example.ru?to=a@example.ru;b@example.ru%3Bc@example.ru", 3),
        ("opsgenie://apikey/#team/@user", 2),
        ("json://localhost/x", 1),
        ("duty://one", 1),
    ],
)
def test_url_is_split_into_recipients(url: str, count: int) -> None:
    assert len(recipients(url)) == count


@pytest.mark.parametrize("url", ["nowhere://x", "plain text", "mailto://"])
def test_invalid_url_is_not_usable(url: str) -> None:
    assert not is_valid_url(url)


async def test_alert_about_waiting_bookings_gets_an_all_clear() -> None:
    harness = NotifierHarness(lang="en")
    for event in ("booking", "booking-ok"):
        await harness.emit(event, object_kind="visit", code="MM-BOOKING-WAITING")
        await harness.advance(30)
    assert [title for _, title, _ in harness.sent] == [
        "medmost: EMIAS has not received bookings from the portal",
        "medmost: bookings from the portal no longer wait for EMIAS",
    ]


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        ("Failed to send JSON POST notification: Unauthorized, error=401.", "with status 401"),
        ("{'a@example.org': (550, b'No such user')}", "with status 550"),
        ("[Errno 111] Connection refused", "no connection"),
        ("[SSL: CERTIFICATE_VERIFY_FAILED] self-signed", "certificate is not trusted"),
        ("The token s3cret is invalid", "in medmost's log"),
    ],
)
async def test_failed_test_notification_gives_the_reason_without_quoting_it(
    error: str, expected: str
) -> None:
    class Failing(NotifierHarness):
        async def send(self, url: str, title: str, body: str) -> bool:
            current_attempt().error = error
            return False

    (result,) = await Failing().notifier.send_test()
    assert expected in result["reason"]["en"]
    assert error not in str(result)


async def test_contacts_are_told_once_that_the_database_accepts_no_writes() -> None:
    people = (
        Recipient(name="Дежурный", urls=("duty://one",), least="critical"),
        Recipient(name="Начальник", urls=("duty://head",), after=1),
        *OFFICE.people,
    )
    harness = NotifierHarness(ContactSettings(people=people), lang="en")
    alert = WriteAlert()
    for code, is_failing in [(None, False), ("MM-STATE-SERVER", True)] + [("MM-STATE-SERVER", False)] * 3:
        harness.failing_urls = {"duty://one"} if is_failing else set()
        await alert.update(harness.notifier, code, "en")
        harness.now += timedelta(seconds=30)
    assert [(url, title) for url, title, _ in harness.sent] == [
        (url, "medmost: the database accepts no writes") for url in ("duty://one", "duty://head")
    ]
    harness.restart()
    for _ in range(2):
        await alert.update(harness.notifier, None, "en")
    assert sorted((url, title) for url, title, _ in harness.sent[2:]) == [
        (url, "medmost: the database accepts writes again") for url in ("duty://head", "duty://one")
    ]
    assert harness.saves == 0


async def test_incident_that_ends_just_before_the_shift_is_not_listed() -> None:
    harness = NotifierHarness(OFFICE, lang="en")
    for kind in ("policy", "result"):
        await harness.emit("brake", object_kind=kind, code="MM-BRAKE-DELETES")
    await harness.advance(23 * 3600 - 1, step=3600)
    await harness.emit("brake-ok", object_kind="policy", code="MM-BRAKE-DELETES")
    await harness.advance(60)
    assert harness.titles == ["medmost: EMIAS: safety stop triggered for Results"]
