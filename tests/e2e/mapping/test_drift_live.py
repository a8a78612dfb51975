"""Tests for the email alert and the commands when a field is renamed while the server is running."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import pytest

from e2e.sync.test_outage import add_contact, personal_values
from support.e2e.processes import Body, Running, Systems, answered, ask, command, medmost, stand, until
from support.e2e.smtp_server import Letters, mail_server, mailbox

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),
]
PATIENCE = 120.0  # seconds, for a busy machine
SETTINGS = {"MEDMOST_NOTICES__QUIET": "0"}
CHANGED = 6


async def level_policies(running: Running) -> Body:
    """Wait until no policies are behind and return the status of the kind."""

    async def level() -> Body | None:
        status = (await running.status())["kinds"]["policy"]
        return status if status["level"] > 50 and not status["behind"] and not status["brake"] else None

    status = await until(level, "policies level", PATIENCE)
    await running.quiet(PATIENCE)
    return status


async def rename_policy_number(systems: Systems) -> dict[str, str]:
    """Rename the key field in EMIAS and change some phones.

    Return the digits of each new phone, keyed by policy number.
    """
    fault = {"effect": "field-renamed", "collection": "policies", "count": 1_000_000}
    portal_numbers = {
        record.get("Номер полиса") for record in (await systems.export("gosuslugi", "policies")).values()
    }
    emias_policies = (await systems.export("emias", "policies")).values()
    chosen = [
        record
        for record in emias_policies
        if record.get("phone") and record.get("policyNumber") in portal_numbers
    ][:CHANGED]
    await systems.faults("emias", fault | {"field": "policyNumber", "to": "omsNumber"})
    for index, record in enumerate(chosen):
        await systems.change("emias", "policies", record["id"], phone=f"+7999000{index:04}")
    return {record["policyNumber"]: f"7999000{index:04}" for index, record in enumerate(chosen)}


async def phones_at_gosuslugi(systems: Systems, wanted: dict[str, str]) -> dict[str, str]:
    docs = (await systems.export("gosuslugi", "policies")).values()
    return {
        record["Номер полиса"]: "".join(filter(str.isdigit, record["Телефон"]))
        for record in docs
        if record.get("Номер полиса") in wanted
    }


async def held_field(running: Running) -> Body:
    async def held() -> Any:
        return (await running.status())["drift"] or None

    (found,) = await until(held, "a held field", PATIENCE)
    return dict(found)


def about_drift(letters: Letters) -> list[str]:
    """Return the subject and text of each email about a renamed field."""
    texts = [f"{email['Subject']}\n{email.get_content()}" for email in letters.taken]
    return [text for text in texts if "изменился формат записей" in text and "MM-DRIFT-RENAMED" in text]


@pytest.mark.full
async def test_renamed_field_is_reported_and_patched(tmp_path: Path) -> None:
    letters = Letters()
    async with AsyncExitStack() as stack:
        port = stack.enter_context(mail_server(letters))
        systems = await stack.enter_async_context(stand(tmp_path, people=90, seed=6))
        add_contact(systems, mailbox(port))
        async with medmost(systems, poll=(1, 5), **SETTINGS) as running:
            before = await level_policies(running)
            wanted = await rename_policy_number(systems)
            held = await held_field(running)
            assert (held["field"], held["at"], held["moved_to"]) == (
                "policy_number",
                "policyNumber",
                "omsNumber",
            )

            async def told() -> list[str] | None:
                return about_drift(letters) or None

            (email,) = await until(told, "a letter about the renamed field", PATIENCE)
            assert "Полисы" in email
            assert "medmost mapping drift" in email
            assert not [value for value in await personal_values(systems) if value in email]

            async def carried() -> bool:
                return await phones_at_gosuslugi(systems, wanted) == wanted

            await until(carried, "every other field is carried", PATIENCE)
            proposed = await command(
                systems, "mapping", "drift", "--patch", str(systems.folder / "kinds"), "--json"
            )
            assert proposed.code == 1, str(proposed)
            assert "at: omsNumber" in proposed.json()["patches"]["policy"]
            breaking = [
                finding["id"] for finding in proposed.json()["findings"] if finding["risk"] == "breaking"
            ]
            assert breaking == [held["id"]]
        async with medmost(systems, poll=(1, 5), name="again", **SETTINGS) as running:
            code, (waiting,) = await answered(systems, "mapping.diff")
            assert (code, waiting["kind"]) == (1, "policy")
            assert (await running.status())["kinds"]["policy"]["brake"]
            applied = await command(systems, "mapping", "apply", "policy")
            assert applied.code == 0, str(applied)
            assert "policy" in applied.out
            after = await level_policies(running)
            assert after["level"] >= before["level"]
            assert (await ask(systems, "mapping.drift"))["patches"] == {}
            assert (await running.status())["drift"] == []
            assert len(about_drift(letters)) == 1
    assert not asyncio.all_tasks() - {asyncio.current_task()}
