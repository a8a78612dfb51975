"""Tests that the rejection of an outdated write does not affect the current record."""

from pathlib import Path
from typing import Any

import pytest

from support.memory.app import memory_env
from support.memory.records import TickingClock

pytestmark = pytest.mark.slow

NUMBER = "7756410834123459"
POLICY: dict[str, Any] = {
    "policyNumber": NUMBER,
    "policyType": "3",
    "lastName": "Воробьёва",
    "firstName": "Алёна",
    "birthDate": "1985-03-15",
    "sex": "F",
    "snils": "11223344595",
    "status": "ACTIVE",
}
VISIT: dict[str, Any] = {
    "Номер полиса": NUMBER,
    "OID организации": "1.2.643.5.1.13.13.12.2.77.10425",
    "СНИЛС врача": "087-654-303 00",
    "Начало приёма": "23.12.2026 10:00",
    "Окончание приёма": "23.12.2026 10:12",
    "Статус записи": "Записан",
    "Кем записан": "Пациент",
}


async def test_visit_canceled_during_write_is_not_marked_rejected(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        for system in env.systems.values():
            system.now = TickingClock()
        env.emias.put("policy", POLICY)
        await env.synchronize()
        await env.link(NUMBER)
        ref = env.gosuslugi.put("visit", VISIT)
        env.emias.reject_writes(
            "visit", "SIM_SLOT_TAKEN", "Это время уже занято", lambda doc: doc["status"] == "BOOKED"
        )

        send = env.emias.write

        async def write(request: Any) -> Any:
            """Cancel the visit and ingest the cancellation while the request is in flight."""
            env.emias.write = send
            env.gosuslugi.edit("visit", ref, **{"Статус записи": "Отменена", "Причина отмены": "Заболела"})
            await env.engine.pollers[env.gosuslugi.side].poll_once("visit")
            return await send(request)

        env.emias.write = write
        env.gosuslugi.reject_writes(
            "visit", "status_backward", when=lambda doc: doc["Статус записи"] == "Отклонена"
        )
        await env.synchronize(6)
        (emias_visit,) = [env.emias.doc("visit", policy_ref) for policy_ref in env.emias.refs("visit")]
        assert emias_visit["status"] == "CANCELLED"
        assert env.gosuslugi.doc("visit", ref)["Статус записи"] == "Отменена"
        assert await env.states("visit") == {"level": 1}
