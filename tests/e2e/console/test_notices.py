"""People hear of a trouble once, in time, and of nobody's data."""

from __future__ import annotations

import asyncio
import email
import email.policy
import socket
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import msgspec
import pytest
from structlog.testing import capture_logs

from medmost.config import Contacts, Person
from medmost.config.settings import Environment, Notices
from medmost.domain.errors import Refused
from medmost.features.notifications import store as contacts
from medmost.features.notifications.notifier import Notifier
from medmost.features.notifications.self_checks import beat, certificate_events, disk_event
from medmost.features.notifications.sender import apprise_send, recipients, usable
from medmost.features.notifications.service import check_hosts
from medmost.features.notifications.silences import EnteredPerson, NotifyPreferences, Silence
from medmost.features.notifications.state import Event, NoticeBook, decode, encode
from support.console.server import office
from support.e2e.smtp_server import Letters, mail_server, mailbox

# Apprise imports it
pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
START = datetime(2026, 11, 23, 7, 0, tzinfo=UTC)
DUTY = Contacts(support="Поддержка: 8-800-000-00-00", people=(Person(name="Дежурный", urls=("duty://one",)),))


class Office:
    """A notifier with its clock, its kept book and everything that reached somebody."""

    def __init__(self, contacts: Contacts = DUTY, **settings: Any) -> None:
        self.contacts, self.settings = contacts, settings
        self.now = START
        self.kept: bytes | None = None
        self.saves = 0
        self.sent: list[tuple[str, str, str]] = []
        self.broken: set[str] = set()
        self.asked = NotifyPreferences()
        self.restart()

    def restart(self) -> None:
        self.notifier = Notifier(
            self.contacts, lambda: self.now, self.load, self.save, self.send, quiet=15,
            load_preferences=self.heard,
            **self.settings,
        )  # fmt: skip

    async def heard(self) -> NotifyPreferences:
        return self.asked

    async def asks(self, **wishes: Any) -> None:
        """What somebody has asked for at the console."""
        self.asked = msgspec.structs.replace(self.asked, **wishes)
        await self.notifier.heed()

    async def load(self) -> NoticeBook | None:
        return decode(self.kept) if self.kept else None

    async def save(self, book: NoticeBook) -> None:
        self.kept = encode(book)
        self.saves += 1

    async def send(self, url: str, title: str, body: str) -> bool:
        if url in self.broken:
            raise OSError(f"cannot reach {url}")
        self.sent.append((url, title, body))
        return True

    async def passes(self, seconds: float, *, step: float = 1) -> None:
        until = self.now + timedelta(seconds=seconds)
        while self.now < until:
            self.now = min(until, self.now + timedelta(seconds=step))
            await self.notifier.tick()

    async def hears(self, kind: Any, system: str = "emias", **more: str) -> None:
        await self.notifier.event(Event(kind=kind, at=self.now, system=system, **more))

    @property
    def titles(self) -> list[str]:
        return [title for _, title, _ in self.sent]


async def test_outage_makes_one_notice_and_one_all_clear() -> None:
    office = Office()
    for _ in range(60):  # two minutes of failing calls
        await office.hears("unreachable", code="MM-SYS-CONNECT")
        await office.passes(2)
    await office.hears("reachable")
    await office.passes(60)
    assert office.titles == ["medmost: ЕМИАС: нет связи", "medmost: ЕМИАС: связь восстановлена"]
    assert "не отвечает с 23.11.2026 10:00:00 МСК" in office.sent[0][2]
    assert "до 23.11.2026 10:02:00 МСК (2 мин)" in office.sent[1][2]
    assert "Поддержка: 8-800-000-00-00" in office.sent[0][2]


async def test_short_silences_make_no_notice() -> None:
    office = Office()
    for _ in range(20):
        await office.hears("unreachable")
        await office.passes(10)
        await office.hears("reachable")
        await office.passes(2)
    await office.passes(60)
    assert office.sent == []


async def test_flapping_in_an_outage_adds_nothing() -> None:
    office = Office()
    await office.hears("unreachable")
    await office.passes(20)
    for _ in range(10):
        await office.hears("reachable")
        await office.passes(5)
        await office.hears("unreachable")
        await office.passes(5)
    await office.hears("reachable")
    await office.passes(60)
    assert len(office.titles) == 2


async def test_late_look_still_announces_the_outage() -> None:
    office = Office()
    await office.hears("unreachable")
    office.now += timedelta(seconds=40)
    await office.hears("reachable")
    office.now += timedelta(seconds=40)
    await office.hears("unreachable")
    await office.passes(1)
    assert office.titles == ["medmost: ЕМИАС: нет связи", "medmost: ЕМИАС: связь восстановлена"]


async def test_second_outage_is_announced_again() -> None:
    office = Office()
    for _ in range(2):
        await office.hears("unreachable")
        await office.passes(30)
        await office.hears("reachable")
        await office.passes(30)
    assert len(office.titles) == 4


async def test_each_system_has_its_own_outage() -> None:
    office = Office(lang="en")
    await office.hears("unreachable")
    await office.hears("unreachable", "gosuslugi")
    await office.passes(20)
    assert sorted(office.titles) == ["medmost: EMIAS is out of reach", "medmost: Gosuslugi is out of reach"]


async def test_open_outage_survives_a_restart() -> None:
    office = Office()
    await office.hears("unreachable")
    await office.passes(20)
    office.restart()
    await office.hears("unreachable")
    await office.passes(20)
    office.restart()
    await office.hears("reachable")
    await office.passes(20)
    assert len(office.titles) == 2


async def test_unannounced_outage_begins_anew_after_restart() -> None:
    office = Office()
    await office.hears("unreachable")
    office.restart()
    await office.passes(60)
    assert office.sent == []


async def test_dead_token_makes_one_notice() -> None:
    office = Office()
    for _ in range(10):
        await office.hears("token", "gosuslugi", code="ESIA-008010")
        await office.passes(5)
    await office.hears("token-ok", "gosuslugi")
    await office.passes(60)
    assert office.titles == ["medmost: Госуслуги: доступ не даётся"]
    assert "ESIA-008010" in office.sent[0][2]
    await office.hears("token", "gosuslugi")
    await office.passes(1)
    assert len(office.titles) == 2


async def test_refusals_are_told_once_an_hour() -> None:
    office = Office()
    for _ in range(3):
        await office.hears("refused", object_kind="visit", code="SIM_SLOT_TAKEN")
    await office.hears("refused", object_kind="policy", code="SIM_DUPLICATE")
    await office.passes(20)
    for _ in range(500):
        await office.hears("refused", object_kind="visit", code="SIM_SLOT_TAKEN")
    await office.passes(3500, step=50)
    assert sorted(office.titles) == [
        "medmost: ЕМИАС: отказ SIM_DUPLICATE, Полисы (1)",
        "medmost: ЕМИАС: отказ SIM_SLOT_TAKEN, Записи на приём (3)",
    ]
    await office.passes(7200, step=50)
    assert office.titles[2:] == ["medmost: ЕМИАС: отказ SIM_SLOT_TAKEN, Записи на приём (500)"]


@pytest.mark.parametrize(
    ("event", "code", "notice"),
    [
        ("quarantined", "MM-OTHER-PERSON", "MM-NTF-STRANGER"),
        ("reassigned", "MM-PATIENT-CORRECTED", "MM-NTF-CORRECTED"),
    ],
)
async def test_another_patient_is_told_to_the_security_officer(event: str, code: str, notice: str) -> None:
    """Also by night, and to nobody who has only asked for outages."""
    people = (
        Person(name="Безопасность", urls=("duty://security",), events=("patient",)),
        Person(name="Связь", urls=("duty://network",), events=("outage",)),
    )
    office = Office(Contacts(people=people), night="daily 00:00-23:59")
    with capture_logs() as lines:
        for _ in range(3):
            await office.hears(event, system="emias", object_kind="result", code=code)
        await office.passes(seconds=20)
    assert [one["code"] for one in lines if one["event"] == "notification created"] == [notice]
    assert [url for url, _, _ in office.sent] == ["duty://security"]
    assert "(3)" in office.sent[0][1]
    await office.passes(3 * 3600, step=60)
    office.restart()
    (trouble,) = await office.notifier.open_troubles()
    assert (trouble["notice"], trouble["code"], trouble["acknowledged"]) == (notice, code, False)
    assert await office.notifier.unacknowledged() == [f"patient|emias|result|{code}"]
    await office.asks(acknowledged=office.now)
    assert await office.notifier.open_troubles() == []
    await office.hears(event, system="emias", object_kind="result", code=code)
    await office.passes(seconds=20)
    assert [one["notice"] for one in await office.notifier.open_troubles()] == [notice]


async def test_many_refusals_cost_one_save() -> None:
    office = Office()
    for _ in range(1000):
        await office.hears("refused", object_kind="visit", code="SIM_SLOT_TAKEN")
    await office.passes(1)
    assert office.saves == 1


async def test_brake_and_page_error_make_one_notice_each() -> None:
    office = Office()
    for _ in range(5):
        await office.hears("brake", object_kind="policy", code="MM-BRK-DELETE")
        await office.hears("page", object_kind="slot", code="MM-SYS-PAGE")
        await office.passes(30)
    assert sorted(office.titles) == [
        "medmost: ЕМИАС: непонятный ответ, Талоны",
        "medmost: ЕМИАС: сработала защитная остановка, Полисы",
    ]


async def test_page_error_mended_at_once_is_silent() -> None:
    office = Office()
    await office.hears("page", object_kind="slot", code="MM-SYS-PAGE")
    await office.passes(5)
    await office.hears("page-ok", object_kind="slot")
    await office.passes(60)
    assert office.sent == []


async def test_quiet_times_are_not_saved_over_and_over() -> None:
    office = Office()
    for _ in range(100):
        await office.hears("reachable")
        await office.passes(1)
    assert office.saves == 0


async def test_broken_channel_is_tried_until_it_takes() -> None:
    office = Office()
    office.broken = {"duty://one"}
    await office.hears("brake", object_kind="policy", code="MM-BRK-DELETE")
    with capture_logs() as logs:
        await office.passes(120)
    assert office.sent == []
    failures = [line for line in logs if line["event"] == "notification not delivered"]
    assert [line["tries"] for line in failures] == [1, 2, 3]
    assert "duty://one" not in str(logs)
    office.restart()
    office.broken = set()
    await office.passes(240)
    assert len(office.sent) == 1


async def test_all_clear_never_overtakes_its_outage() -> None:
    office = Office()
    office.broken = {"duty://one"}
    await office.hears("unreachable")
    await office.passes(20)
    await office.hears("reachable")
    await office.passes(16)
    office.broken = set()
    await office.passes(60)
    assert office.titles == ["medmost: ЕМИАС: нет связи", "medmost: ЕМИАС: связь восстановлена"]


async def test_broken_channel_holds_nobody_else_up() -> None:
    people = Person(name="А", urls=("duty://one", "duty://two")), Person(name="Б", urls=("duty://three",))
    office = Office(Contacts(people=people))
    office.broken = {"duty://one"}
    await office.hears("brake", object_kind="policy")
    await office.passes(2)
    assert sorted(url for url, _, _ in office.sent) == ["duty://three", "duty://two"]


async def test_notice_is_given_up_only_loudly() -> None:
    office = Office()
    office.broken = {"duty://one"}
    await office.hears("brake", object_kind="policy")
    with capture_logs() as logs:
        await office.passes(73 * 3600, step=600)
    assert [line["log_level"] for line in logs if line["event"] == "notification abandoned"] == ["error"]


async def test_person_hears_only_what_was_asked() -> None:
    people = (
        Person(name="Сеть", urls=("duty://net",), events=("outage",)),
        Person(name="Данные", urls=("duty://data",), events=("refused", "brake")),
    )
    office = Office(Contacts(people=people))
    await office.hears("unreachable")
    await office.hears("brake", object_kind="policy")
    await office.passes(20)
    assert {(url, title.split(": ")[2].split(",")[0]) for url, title, _ in office.sent} == {
        ("duty://net", "нет связи"),
        ("duty://data", "сработала защитная остановка"),
    }


TWO = Contacts(
    people=(
        Person(name="Первый", urls=("duty://one",)),
        Person(name="Второй", urls=("duty://two",), after=15),
    )
)


async def test_second_contact_is_called_when_nobody_acknowledges() -> None:
    office = Office(TWO)
    await office.hears("unreachable")
    await office.passes(14 * 60)
    assert {url for url, _, _ in office.sent} == {"duty://one"}
    office.restart()
    await office.passes(2 * 60)
    assert [url for url, _, _ in office.sent] == ["duty://one", "duty://two"]
    await office.hears("reachable")
    await office.passes(60)
    assert sorted(url for url, _, _ in office.sent[2:]) == ["duty://one", "duty://two"]


async def test_acknowledged_trouble_calls_nobody_else() -> None:
    office = Office(TWO)
    await office.hears("unreachable")
    await office.passes(60)
    assert await office.notifier.unacknowledged() == ["outage|emias"]
    await office.asks(acknowledged=office.now)
    assert await office.notifier.unacknowledged() == []
    assert [one["acknowledged"] for one in await office.notifier.open_troubles()] == [True]
    await office.passes(20 * 60, step=10)
    await office.hears("reachable")
    await office.passes(60)
    assert {url for url, _, _ in office.sent} == {"duty://one"}
    assert len(office.sent) == 2
    assert await office.notifier.open_troubles() == []


async def test_acknowledged_outage_does_not_answer_for_a_later_one() -> None:
    office = Office(TWO)
    await office.hears("unreachable")
    await office.passes(20)
    await office.asks(acknowledged=office.now)
    await office.hears("token", "gosuslugi")
    await office.passes(20)
    assert await office.notifier.unacknowledged() == ["token|gosuslugi"]


async def test_silence_holds_back_what_is_over_in_time() -> None:
    office = Office()
    quiet = Silence(system="emias", until=office.now + timedelta(minutes=10), by="senior")
    await office.asks(silences=(quiet,))
    await office.hears("unreachable")
    await office.hears("unreachable", "gosuslugi")
    await office.passes(60)
    assert office.titles == ["medmost: Госуслуги: нет связи"]
    await office.hears("reachable")
    await office.passes(900, step=10)
    assert office.titles == ["medmost: Госуслуги: нет связи"]


async def test_trouble_that_outlasts_a_silence_is_told_then() -> None:
    office = Office()
    await office.asks(
        silences=(Silence(group="outage", until=office.now + timedelta(minutes=10), by="senior"),)
    )
    await office.hears("unreachable")
    await office.passes(590, step=10)
    assert office.titles == []
    await office.passes(20)
    assert office.titles == ["medmost: ЕМИАС: нет связи"]
    await office.hears("reachable")
    await office.passes(20)
    assert office.titles[1:] == ["medmost: ЕМИАС: связь восстановлена"]


async def test_person_entered_at_the_console_is_told_too() -> None:
    office = Office()
    await office.asks(people={1000: Person(name="Новый", urls=("duty://new",))})
    await office.hears("unreachable")
    await office.passes(20)
    assert sorted(url for url, _, _ in office.sent) == ["duty://new", "duty://one"]


async def test_the_console_takes_no_address_of_a_private_network(tmp_path: Path) -> None:
    private = {"name": "Дежурный", "urls": ["json://10.0.0.5/"], "actor": "anna"}
    async with office(tmp_path, environment=Environment(name="test")) as here:
        with pytest.raises(Refused, match=r"10\.0\.0\.5.*notices\.hosts"):
            await here.does("notices.contact", **private)
        assert not here.app.notifier.people
        before = Person(name="Сменщик", urls=("json://10.0.0.5/",))  # as 0.1.0 kept it
        cipher = here.town.context.cipher
        await here.town.database.write(
            lambda tx: contacts.save(tx, cipher, before.name, msgspec.json.encode(before), "anna", 0)
        )
    (named := tmp_path / "named").mkdir()
    async with office(named, notices=Notices(hosts=("10.0.0.5",))) as here:
        await here.does("notices.contact", **private)
        (person,) = here.app.notifier.people.values()
        assert isinstance(person, EnteredPerson)
        assert person.checked


async def test_a_real_installation_is_told_to_list_its_hosts(tmp_path: Path) -> None:
    async with office(tmp_path) as here:
        for environment, hosts, told in (
            ("production", None, True),
            ("production", (), False),
            ("test", None, False),
        ):
            here.app.config = msgspec.structs.replace(
                here.app.config, environment=Environment(name=environment), notices=Notices(hosts=hosts)
            )
            assert bool(check_hosts(here.app)) is told


async def test_trouble_over_in_time_calls_nobody_else() -> None:
    office = Office(TWO)
    await office.hears("unreachable")
    await office.passes(5 * 60, step=5)
    await office.hears("reachable")
    await office.passes(30 * 60, step=10)
    assert [url for url, _, _ in office.sent] == ["duty://one"] * 2


async def test_whoever_is_on_duty_is_told() -> None:
    """START is ten in the morning in Moscow."""
    people = (
        Person(name="День", urls=("duty://day",), duty=("daily 08:00-20:00",)),
        Person(name="Ночь", urls=("duty://night",), duty=("daily 20:00-08:00",)),
    )
    office = Office(Contacts(people=people))
    await office.hears("token")
    await office.passes(10)
    office.now += timedelta(hours=12)
    await office.hears("token", "gosuslugi")
    await office.passes(10)
    assert [url for url, _, _ in office.sent] == ["duty://day", "duty://night"]


async def test_night_lets_only_critical_notices_out() -> None:
    office = Office(night="daily 23:00-07:00")
    office.now += timedelta(hours=14)  # midnight
    await office.hears("drift", object_kind="visit", code="MM-DRIFT-LOST")
    await office.hears("token")
    await office.passes(3600, step=60)
    assert office.titles == ["medmost: ЕМИАС: доступ не даётся"]
    await office.passes(6.2 * 3600, step=60)
    assert office.titles[1:] == ["medmost: ЕМИАС: изменился формат записей, Записи на приём"]


async def test_person_hears_of_own_kinds_and_gravity() -> None:
    people = (
        Person(name="Визиты", urls=("duty://visits",), kinds=("visit",)),
        Person(name="Тяжёлое", urls=("duty://grave",), least="critical", systems=("emias",)),
    )
    office = Office(Contacts(people=people))
    await office.hears("drift", object_kind="policy", code="MM-DRIFT-LOST")
    await office.hears("drift", object_kind="visit", code="MM-DRIFT-LOST")
    await office.hears("token", "gosuslugi")
    await office.hears("brake", object_kind="policy", code="MM-BRAKE-DELETES")
    await office.passes(10)
    assert sorted((url, title.split(": ")[2]) for url, title, _ in office.sent) == [
        ("duty://grave", "сработала защитная остановка, Полисы"),
        ("duty://visits", "доступ не даётся"),
        ("duty://visits", "изменился формат записей, Записи на приём"),
    ]


async def test_ten_thousand_equal_failures_make_one_notice() -> None:
    office = Office()
    for _ in range(10_000):
        await office.hears("refused", object_kind="visit", code="SIM_SLOT_TAKEN")
    await office.passes(3000, step=10)
    assert office.titles == ["medmost: ЕМИАС: отказ SIM_SLOT_TAKEN, Записи на приём (10000)"]


async def test_certificate_is_told_of_at_each_limit() -> None:
    office = Office()
    for days in (31, 30, 30, 8, 7, 6, 1, 0, 0):
        for event in certificate_events(days, "gosuslugi", office.now):
            await office.notifier.event(event)
        await office.passes(30)
    codes = [
        code
        for _, _, body in office.sent
        for code in ("MONTH", "WEEK", "DAY")
        if f"MM-CERTIFICATE-{code}" in body
    ]
    assert codes == ["MONTH", "WEEK", "DAY"]
    for event in certificate_events(365, "gosuslugi", office.now):
        await office.notifier.event(event)
    await office.passes(60)
    assert await office.notifier.open_troubles() == []
    assert certificate_events(None, "gosuslugi", office.now) == []


async def test_full_disk_is_told_of_once() -> None:
    office = Office()
    for free in (2e9, 0.5e9, 0.4e9):
        await office.notifier.event(disk_event(int(free), 1.0, office.now))
        await office.passes(60)
    assert office.titles == ["medmost: мало места на диске"]


async def test_trial_reaches_every_address_and_says_so() -> None:
    people = (Person(name="Дежурный", urls=("duty://one", "duty://two")),)
    office = Office(Contacts(people=people))
    office.broken = {"duty://two"}
    told = await office.notifier.trial()
    assert [(one["channel"], one["taken"]) for one in told] == [("duty", True), ("duty", False)]
    assert office.titles == ["medmost: проверка уведомлений"]


async def test_heartbeat_is_heard_outside() -> None:
    heard: list[bytes] = []

    async def watch(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        heard.append(await reader.readline())
        status = b"200 OK" if len(heard) == 1 else b"503 Unavailable"
        writer.write(b"HTTP/1.1 " + status + b"\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
        await writer.drain()
        writer.close()

    server = await asyncio.start_server(watch, "127.0.0.1", 0)
    address = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/ping/1"
    async with server:
        assert await beat(address)
        assert not await beat(address)
    assert not await beat(address)
    assert heard[0].startswith(b"GET /ping/1 ")


async def test_personal_data_in_a_code_is_masked() -> None:
    office = Office()
    await office.hears("refused", object_kind="policy", code="7700008123456789 +79102206415")
    await office.passes(20)
    assert "7700008123456789" not in str(office.sent)
    assert "9102206415" not in str(office.sent)


async def test_outage_reaches_a_real_mail_box() -> None:
    letters = Letters()
    with mail_server(letters) as port:
        url = mailbox(port)
        assert usable(url)
        now = START

        async def load() -> NoticeBook | None:
            return None

        async def save(book: NoticeBook) -> None:
            return None

        contacts = Contacts(support="Поддержка: 8-800", people=(Person(name="Дежурный", urls=(url,)),))
        notifier = Notifier(contacts, lambda: now, load, save)
        await notifier.event(Event(kind="unreachable", at=now, system="gosuslugi", code="MM-SYS-CONNECT"))
        now = START + timedelta(seconds=20)
        await asyncio.wait_for(notifier.tick(), 20)
    (letter,) = letters.taken
    body = letter.get_body(("plain",))
    assert letter["Subject"] == "medmost: Госуслуги: нет связи"
    assert letter["To"] == "duty@example.org"
    assert body is not None
    assert "Система не отвечает с 23.11.2026 10:00:00 МСК" in body.get_content()
    assert "Поддержка: 8-800" in body.get_content()


async def test_silent_mail_server_keeps_the_notice() -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1]
    url = mailbox(port)
    office = Office(Contacts(people=(Person(name="Дежурный", urls=(url,)),)))
    notifier = Notifier(office.contacts, lambda: office.now, office.load, office.save)
    await notifier.event(Event(kind="brake", at=office.now, system="emias", object_kind="policy"))
    await notifier.tick()
    assert office.kept is not None
    (pending,) = decode(office.kept).outbox
    assert pending.attempts == 1


class Mailboxes:
    """A mail server's mailboxes, of which some refuse, and who got which notice."""

    def __init__(self, *refusing: str) -> None:
        self.refusing = set(refusing)
        self.letters: list[tuple[str, str]] = []

    async def handle_RCPT(  # noqa: N802 (aiosmtpd's name)
        self, server: Any, session: Any, envelope: Any, address: str, options: Any
    ) -> str:
        if address in self.refusing:
            return "550 no such user"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server: Any, session: Any, envelope: Any) -> str:  # noqa: N802 (aiosmtpd's name)
        letter = email.message_from_bytes(envelope.content, policy=email.policy.default)
        self.letters.extend((address.partition("@")[0], letter["Subject"]) for address in envelope.rcpt_tos)
        return "250 OK"


def mail_office(url: str) -> Office:
    """An office whose notices go out by real mail."""
    office = Office(Contacts(people=(Person(name="Дежурный", urls=(url,)),)))
    office.send = apprise_send
    office.restart()
    return office


async def test_dead_mailbox_holds_up_and_repeats_nothing() -> None:
    boxes = Mailboxes("gone@example.org", "left@example.org")
    with mail_server(boxes) as port:
        people = "to=gone@example.org,duty@example.org,chief@example.org&cc=left@example.org,copy@example.org"
        office = mail_office(f"mailto://127.0.0.1:{port}?from=medmost@example.org&{people}&mode=insecure")
        await office.hears("brake", object_kind="policy")
        await office.passes(300, step=60)
        await office.hears("unreachable")
        await office.passes(120, step=60)
        await office.hears("reachable")
        await office.passes(120, step=60)
    brake, outage, all_clear = dict.fromkeys(title for _, title in boxes.letters)
    living = ("chief", "copy", "duty")
    assert sorted(boxes.letters) == sorted(
        (who, title) for who in living for title in (brake, outage, all_clear)
    )


async def test_address_corrected_reaches_only_who_lacks_the_notice() -> None:
    boxes = Mailboxes("gone@example.org")
    with mail_server(boxes) as port:
        url = f"mailto://127.0.0.1:{port}?from=medmost@example.org&mode=insecure&to=duty@example.org"
        office = mail_office(f"{url},gone@example.org")
        await office.hears("brake", object_kind="policy")
        await office.passes(1)
        office.contacts = Contacts(people=(Person(name="Дежурный", urls=(f"{url},new@example.org",)),))
        office.restart()
        await office.passes(60)
        office.contacts = Contacts(people=(Person(name="Дежурный", urls=(url,)),))
        office.restart()
        await office.passes(60)
    assert [who for who, _ in boxes.letters] == ["duty", "new"]
    assert office.kept is not None
    assert decode(office.kept).outbox == ()


async def test_kill_between_recipients_repeats_nobody_before() -> None:
    class Killed(BaseException):
        pass

    office = Office(
        Contacts(people=(Person(name="Смена", urls=("mailto://h?from=m@h.ru&to=a@h.ru,b@h.ru,c@h.ru",)),))
    )
    reached: list[str] = []

    async def send(url: str, title: str, body: str, recipient: str) -> bool:
        reached.append(recipient)
        if len(reached) == 2:
            raise Killed
        return True

    office.send = send
    office.restart()
    await office.hears("brake", object_kind="policy")
    with pytest.raises(Killed):
        await office.notifier.tick()
    office.restart()
    await office.passes(60)
    assert [name[-7:-2] for name in reached] == ["@h.ru"] * 4
    assert len(set(reached)) == 3
    assert reached[1] == reached[2]


async def test_refused_notice_holds_up_only_its_own_trouble() -> None:
    office = Office()
    take = office.send

    async def send(url: str, title: str, body: str) -> bool:
        return "нет связи" not in title and await take(url, title, body)

    office.send = send
    office.restart()
    await office.hears("unreachable")
    await office.passes(30)
    await office.hears("brake", object_kind="policy")
    await office.hears("reachable")
    await office.passes(30)
    assert office.titles == ["medmost: ЕМИАС: сработала защитная остановка, Полисы"]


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
def test_address_is_divided_into_its_recipients(url: str, count: int) -> None:
    assert len(recipients(url)) == count


@pytest.mark.parametrize("url", ["nowhere://x", "plain text", "mailto://"])
def test_address_without_meaning_is_not_usable(url: str) -> None:
    assert not usable(url)
