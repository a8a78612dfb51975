"""Tests for the email alert and the commands when a field is renamed while the server is running."""

import asyncio
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import pytest

from support.e2e.outages import add_contact, personal_values
from support.e2e.processes import (
    Body,
    MedmostService,
    Systems,
    command,
    medmost,
    run_operation,
    simulator_process,
    try_operation,
    until,
)
from support.e2e.smtp_server import MailHandler, mail_server, mailbox

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),
]
TIMEOUT_SECONDS = 120.0  # seconds, for a busy machine
SETTINGS = {"MEDMOST_NOTICES__QUIET": "0"}
CHANGED = 6


async def wait_for_policies(service: MedmostService) -> Body:
    """Wait until no policies are behind and return the status of the kind."""

    async def policy_status() -> Body | None:
        status = (await service.status())["kinds"]["policy"]
        return status if status["level"] > 50 and not status["behind"] and not status["brake"] else None

    status = await until(policy_status, "policies in sync", TIMEOUT_SECONDS)
    await service.wait_until_idle(TIMEOUT_SECONDS)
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
    selected = [
        record
        for record in emias_policies
        if record.get("phone") and record.get("policyNumber") in portal_numbers
    ][:CHANGED]
    await systems.faults("emias", fault | {"field": "policyNumber", "to": "omsNumber"})
    for index, record in enumerate(selected):
        await systems.change("emias", "policies", record["id"], phone=f"+7999000{index:04}")
    return {record["policyNumber"]: f"7999000{index:04}" for index, record in enumerate(selected)}


async def phones_at_gosuslugi(systems: Systems, expected: dict[str, str]) -> dict[str, str]:
    docs = (await systems.export("gosuslugi", "policies")).values()
    return {
        record["Номер полиса"]: "".join(filter(str.isdigit, record["Телефон"]))
        for record in docs
        if record.get("Номер полиса") in expected
    }


async def held_field(service: MedmostService) -> Body:
    async def fetch_finding() -> Any:
        return (await service.status())["drift"] or None

    (finding,) = await until(fetch_finding, "a held field", TIMEOUT_SECONDS)
    return dict(finding)


def about_drift(letters: MailHandler) -> list[str]:
    """Return the subject and text of each email about a renamed field."""
    texts = [f"{email['Subject']}\n{email.get_content()}" for email in letters.messages]
    return [text for text in texts if "изменился формат записей" in text and "MM-DRIFT-RENAMED" in text]


@pytest.mark.full
async def test_renamed_field_is_reported_and_patched(tmp_path: Path) -> None:
    letters = MailHandler()
    async with AsyncExitStack() as stack:
        port = stack.enter_context(mail_server(letters))
        systems = await stack.enter_async_context(simulator_process(tmp_path, people=90, seed=6))
        add_contact(systems, mailbox(port))
        async with medmost(systems, poll=(1, 5), **SETTINGS) as service:
            before = await wait_for_policies(service)
            expected = await rename_policy_number(systems)
            hold = await held_field(service)
            assert (hold["field"], hold["at"], hold["moved_to"]) == (
                "policy_number",
                "policyNumber",
                "omsNumber",
            )

            async def fetch_notifications() -> list[str] | None:
                return about_drift(letters) or None

            (email,) = await until(fetch_notifications, "a letter about the renamed field", TIMEOUT_SECONDS)
            assert "Полисы" in email
            assert "medmost mapping drift" in email
            assert not [value for value in await personal_values(systems) if value in email]

            async def is_propagated() -> bool:
                return await phones_at_gosuslugi(systems, expected) == expected

            await until(is_propagated, "every other field is propagated", TIMEOUT_SECONDS)
            proposed = await command(
                systems, "mapping", "drift", "--patch", str(systems.folder / "kinds"), "--json"
            )
            assert proposed.code == 1, str(proposed)
            assert "at: omsNumber" in proposed.json()["patches"]["policy"]
            breaking = [
                finding["id"] for finding in proposed.json()["findings"] if finding["risk"] == "breaking"
            ]
            assert breaking == [hold["id"]]
        async with medmost(systems, poll=(1, 5), name="again", **SETTINGS) as service:
            code, (waiting,) = await try_operation(systems, "mapping.diff")
            assert (code, waiting["kind"]) == (1, "policy")
            assert (await service.status())["kinds"]["policy"]["brake"]
            applied = await command(systems, "mapping", "apply", "policy")
            assert applied.code == 0, str(applied)
            assert "policy" in applied.out
            after = await wait_for_policies(service)
            assert after["level"] >= before["level"]
            assert (await run_operation(systems, "mapping.drift"))["patches"] == {}
            assert (await service.status())["drift"] == []
            assert len(about_drift(letters)) == 1
    assert not asyncio.all_tasks() - {asyncio.current_task()}
