"""Tests that the systems converge after an outage and that contacts are notified only once."""

import asyncio
import os
import re
from dataclasses import dataclass
from email.message import EmailMessage
from pathlib import Path

import pytest

from support.e2e.assert_in_sync import duplicate_writes, wait_until_in_sync
from support.e2e.outages import add_contact, personal_values
from support.e2e.processes import link_all_citizens, medmost, simulator_process, until
from support.e2e.smtp_server import MailHandler, mail_server, mailbox

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),
]
FULL = bool(os.environ.get("MEDMOST_FULL"))
OUTAGE_SECONDS, QUIET_SECONDS = (120.0, 15.0) if FULL else (20.0, 5.0)
SETTINGS = {} if FULL else {"MEDMOST_NOTICES__QUIET": "5", "MEDMOST_DELIVER__DEADLINE": "5"}
"""Shorter timeouts for the short outage, because a write stays unconfirmed for 3.25 deadlines."""
OTHER = {"emias": "gosuslugi", "gosuslugi": "emias"}
TITLES = {"gosuslugi": "Госуслуги", "emias": "ЕМИАС"}
WAITING_BOOKINGS = "medmost: ЕМИАС: не получены записи с портала"


@dataclass
class Outage:
    """Observations made during and after the outage of one system."""

    failed_system: str
    user_actions: int
    sync_seconds: float
    letters: list[EmailMessage]
    values: set[str]

    def __str__(self) -> str:
        return (
            f"{self.failed_system} down for {OUTAGE_SECONDS:g} s with {self.user_actions} user actions: "
            f"in sync after {self.sync_seconds:.1f} s"
        )


async def run_outage(directory: Path, failed_system: str) -> Outage:
    """Kill one system during user activity and restart it with its stored data."""
    other_system = OTHER[failed_system]
    letters = MailHandler()
    with mail_server(letters) as port:
        async with simulator_process(directory, people=10, seed=17, apart=True) as systems:
            add_contact(systems, mailbox(port))
            linked = {str(citizen["policy_number"]) for citizen in await link_all_citizens(systems)}
            async with medmost(systems, **SETTINGS) as service:
                await wait_until_in_sync(systems, service, linked)
                for system in (failed_system, other_system):
                    await systems.life(system, 5 if FULL else 2)
                await asyncio.sleep(2)  # activity in both systems before the outage
                last_before = await systems.last_effect(other_system)
                await systems.processes[failed_system].kill()
                await asyncio.sleep(OUTAGE_SECONDS)  # duration of the outage
                system_status = (await service.status())["systems"]
                assert (
                    system_status[failed_system]["reachable"],
                    system_status[other_system]["reachable"],
                ) == (
                    False,
                    True,
                )
                user_edits = len(await systems.effects(other_system, last_before, "person"))
                await systems.start(failed_system)
                await systems.life(other_system, 0)
                seconds = await wait_until_in_sync(systems, service, linked)

                async def both_notified() -> bool:
                    return len(letters.messages) >= 2

                await until(both_notified, "a notice and an all-clear", 23 * QUIET_SECONDS + 10)
                await asyncio.sleep(QUIET_SECONDS)  # check that no third email arrives
                assert await service.process.stop() == 0
            assert await duplicate_writes(systems) == []
            return Outage(
                failed_system, user_edits, seconds, letters.messages, await personal_values(systems)
            )


@pytest.mark.timeout(900 if FULL else 300)
async def test_systems_converge_after_outage_with_one_notification(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Stop each system once, in two concurrent environments.

    With MEDMOST_FULL=1, each outage lasts two minutes and the default settings are used.
    """
    for failed_system in OTHER:
        (tmp_path / failed_system).mkdir()
    outages = await asyncio.gather(
        *(run_outage(tmp_path / failed_system, failed_system) for failed_system in OTHER)
    )
    with capsys.disabled():
        print("", *outages, sep="\n")  # noqa: T201  # measured
    for outage in outages:
        assert outage.user_actions > OUTAGE_SECONDS
        title = f"medmost: {TITLES[outage.failed_system]}"
        subjects = [str(email["Subject"]) for email in outage.letters]
        assert subjects == [f"{title}: нет связи", f"{title}: связь восстановлена"]
        for email in outage.letters:
            body = email.get_body(("plain",))
            assert body is not None
            tokens = set(re.findall(r"[\w@+().-]+", f"{email['Subject']} {body.get_content()}"))
            assert not tokens & outage.values


async def run_double_outage(directory: Path) -> tuple[float, list[str], list[str]]:
    """Kill both systems during user activity and restart them ten minutes later.

    Return the seconds needed to converge, the duplicate records and the email subjects.
    """
    letters = MailHandler()

    def subjects() -> list[str]:
        """Omit the one alert that is due if a booking happens to be in transit when the systems stop."""
        received = [str(email["Subject"]) for email in letters.messages]
        if WAITING_BOOKINGS in received:
            received.remove(WAITING_BOOKINGS)
        return received

    with mail_server(letters) as port:
        async with simulator_process(directory, people=60, seed=18, apart=True) as systems:
            add_contact(systems, mailbox(port))
            linked = {str(citizen["policy_number"]) for citizen in await link_all_citizens(systems)}
            # With the default, the outage would become critical just as it ends.
            async with medmost(systems, MEDMOST_NOTICES__CRITICAL_AFTER="300") as service:
                await wait_until_in_sync(systems, service, linked)
                for system in OTHER:
                    await systems.life(system, 5)
                await asyncio.sleep(10)  # writes are in flight when both systems stop
                for system in OTHER:
                    await systems.processes[system].kill()
                await asyncio.sleep(600.0)  # duration of the outage
                system_status = (await service.status())["systems"]
                assert [system_status[system]["reachable"] for system in OTHER] == [False, False]
                for system in OTHER:
                    await systems.start(system)
                seconds = await wait_until_in_sync(systems, service, linked)

                async def all_notified() -> bool:
                    return len(subjects()) >= 6

                await until(all_notified, "a warning, a critical notice and an all-clear of each", 420)
                await asyncio.sleep(QUIET_SECONDS)  # check that no further email arrives
                assert await service.process.stop() == 0
            return seconds, await duplicate_writes(systems), subjects()


@pytest.mark.full
@pytest.mark.timeout(1500)
async def test_systems_converge_after_ten_minute_outage_of_both(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    seconds, duplicates, subjects = await run_double_outage(tmp_path)
    with capsys.disabled():
        print(f"\nin sync {seconds:.1f} s after an outage of 600 s; emails: {subjects}")  # noqa: T201  # measured
    assert duplicates == []
    phrases = ("нет связи", "нет связи", "связь восстановлена")
    assert sorted(subjects) == sorted(
        f"medmost: {TITLES[system]}: {phrase}" for system in OTHER for phrase in phrases
    )
