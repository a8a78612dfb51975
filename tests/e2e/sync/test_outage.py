"""Tests that the systems converge after an outage and that contacts are notified only once."""

from __future__ import annotations

import asyncio
import os
import re
from dataclasses import dataclass
from email.message import EmailMessage
from pathlib import Path

import pytest

from support.e2e.assert_in_sync import comes_level, doubled
from support.e2e.processes import Systems, link_everyone, medmost, stand, until
from support.e2e.smtp_server import Letters, mail_server, mailbox

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),
]
FULL = bool(os.environ.get("MEDMOST_FULL"))
AWAY_SECONDS, QUIET_SECONDS = (120.0, 15.0) if FULL else (20.0, 5.0)
SETTINGS = {} if FULL else {"MEDMOST_NOTICES__QUIET": "5", "MEDMOST_DELIVER__DEADLINE": "5"}
"""Shorter timeouts for the short outage, because a write stays unconfirmed for 3.25 deadlines."""
OTHER = {"emias": "gosuslugi", "gosuslugi": "emias"}
TITLES = {"gosuslugi": "Госуслуги", "emias": "ЕМИАС"}


def add_contact(systems: Systems, url: str) -> None:
    settings = systems.folder / "medmost.toml"
    text = (
        settings.read_text(encoding="utf-8") + f'\n[[contacts.people]]\nname = "Дежурный"\nurls = ["{url}"]\n'
    )
    settings.write_text(text, encoding="utf-8")


async def personal_values(systems: Systems) -> set[str]:
    """Return the identifying values of all patients."""
    named = ("Номер полиса", "СНИЛС", "Фамилия", "Телефон", "Электронная почта")
    policies = (await systems.export("gosuslugi", "policies")).values()
    return {str(record[name]) for record in policies for name in named if record.get(name)}


@dataclass
class Outage:
    """Observations made during and after the outage of one system."""

    away: str
    acts: int
    level_after: float
    letters: list[EmailMessage]
    values: set[str]

    def __str__(self) -> str:
        return (
            f"{self.away} away {AWAY_SECONDS:g} s, {self.acts} acts at the other: "
            f"level after {self.level_after:.1f} s"
        )


async def go_through(folder: Path, away: str) -> Outage:
    """Kill one system during user activity and restart it with its stored data."""
    other_system, letters = OTHER[away], Letters()
    with mail_server(letters) as port:
        async with stand(folder, people=20, seed=17, apart=True) as systems:
            add_contact(systems, mailbox(port))
            linked = {str(citizen["policy_number"]) for citizen in await link_everyone(systems)}
            async with medmost(systems, **SETTINGS) as running:
                await comes_level(systems, running, linked)
                for system in (away, other_system):
                    await systems.life(system, 5)
                await asyncio.sleep(2)  # activity in both systems before the outage
                last_before = await systems.last_effect(other_system)
                await systems.processes[away].kill()
                await asyncio.sleep(AWAY_SECONDS)  # duration of the outage
                system_status = (await running.status())["systems"]
                assert (system_status[away]["reachable"], system_status[other_system]["reachable"]) == (
                    False,
                    True,
                )
                acts = len(await systems.effects(other_system, last_before, "person"))
                await systems.start(away)
                await systems.life(other_system, 0)
                seconds = await comes_level(systems, running, linked)

                async def both_told() -> bool:
                    return len(letters.taken) >= 2

                await until(both_told, "a notice and an all-clear", 4 * QUIET_SECONDS + 10)
                await asyncio.sleep(QUIET_SECONDS)  # check that no third email arrives
                assert await running.process.stop() == 0
            assert await doubled(systems) == []
            return Outage(away, acts, seconds, letters.taken, await personal_values(systems))


@pytest.mark.timeout(600 if FULL else 200)
async def test_systems_converge_after_outage_with_one_notification(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Stop each system once, in two concurrent environments.

    With MEDMOST_FULL=1, each outage lasts two minutes and the default settings are used.
    """
    for away in OTHER:
        (tmp_path / away).mkdir()
    outages = await asyncio.gather(*(go_through(tmp_path / away, away) for away in OTHER))
    with capsys.disabled():
        print("", *outages, sep="\n")  # noqa: T201  # measured
    for outage in outages:
        assert outage.acts > AWAY_SECONDS
        title = f"medmost: {TITLES[outage.away]}"
        subjects = [str(email["Subject"]) for email in outage.letters]
        assert subjects == [f"{title}: нет связи", f"{title}: связь восстановлена"]
        for email in outage.letters:
            body = email.get_body(("plain",))
            assert body is not None
            words = set(re.findall(r"[\w@+().-]+", f"{email['Subject']} {body.get_content()}"))
            assert not words & outage.values


async def both_go_through(folder: Path) -> tuple[float, list[str], list[str]]:
    """Kill both systems during user activity and restart them ten minutes later.

    Return the seconds needed to converge, the duplicate records and the email subjects.
    """
    letters = Letters()
    with mail_server(letters) as port:
        async with stand(folder, people=60, seed=18, apart=True) as systems:
            add_contact(systems, mailbox(port))
            linked = {str(citizen["policy_number"]) for citizen in await link_everyone(systems)}
            async with medmost(systems) as running:
                await comes_level(systems, running, linked)
                for system in OTHER:
                    await systems.life(system, 5)
                await asyncio.sleep(10)  # writes are in flight when both systems stop
                for system in OTHER:
                    await systems.processes[system].kill()
                await asyncio.sleep(600.0)  # duration of the outage
                system_status = (await running.status())["systems"]
                assert [system_status[system]["reachable"] for system in OTHER] == [False, False]
                for system in OTHER:
                    await systems.start(system)
                seconds = await comes_level(systems, running, linked)

                async def all_told() -> bool:
                    return len(letters.taken) >= 4

                await until(all_told, "a notice and an all-clear of each", 120)
                await asyncio.sleep(QUIET_SECONDS)  # check that no fifth email arrives
                assert await running.process.stop() == 0
            return seconds, await doubled(systems), [str(email["Subject"]) for email in letters.taken]


@pytest.mark.full
@pytest.mark.timeout(1200)
async def test_systems_converge_after_ten_minute_outage_of_both(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    seconds, twice, subjects = await both_go_through(tmp_path)
    with capsys.disabled():
        print(f"\nin sync {seconds:.1f} s after an outage of 600 s; emails: {subjects}")  # noqa: T201  # measured
    assert twice == []
    words = ("нет связи", "связь восстановлена")
    assert sorted(subjects) == sorted(
        f"medmost: {TITLES[system]}: {word}" for system in OTHER for word in words
    )
