"""Tests for sending request statuses to the simulated portal as SMEV 3 events."""

from pathlib import Path
from typing import Any

import pytest

from support.e2e import prefork
from support.e2e.processes import (
    Systems,
    command,
    medmost,
    run_operation,
    simulator_process,
    try_operation,
    until,
)

pytestmark = pytest.mark.slow
FREQUENT_REPLY_POLLS = prefork.setup(
    "from medmost.sync.outbound import smev_replies; smev_replies.POLL_SECONDS = 1"
)


async def smev3(systems: Systems, **settings: Any) -> dict[str, Any]:
    """Set the faults for the next events, if any are passed, and return the simulated SMEV state."""
    url = systems.urls["gosuslugi"] + "/stand/smev3"
    async with systems.session.request("PUT" if settings else "GET", url, json=settings or None) as response:
        assert response.status == 200, await response.text()
        return await response.json()


async def linked_order(systems: Systems) -> str:
    """Link a patient who has a pending order and return the ID of the request."""
    citizens = {citizen["policy_number"]: citizen for citizen in await systems.citizens()}
    policies = {
        record.get("policyNumber"): record for record in (await systems.export("emias", "policies")).values()
    }
    for id_, request in (await systems.export("emias", "requests")).items():
        number = request.get("policyNumber")
        if request.get("statusId") != 2 or number not in citizens or number not in policies:
            continue
        file = systems.folder.parent / "links.csv"
        file.write_text(
            f"oid,policy_number,birth_date,consent\n101,{number},{policies[number]['birthDate'][:10]},бумага"
        )
        result = await command(systems, "link", "import", str(file))
        assert result.code == 0, result.out + result.err
        return id_
    raise AssertionError("every order has a response")


async def add_status(systems: Systems, ref: str, status: int, title: str, at: str) -> str:
    """Add a status to the request in EMIAS and return the order number."""
    request = (await systems.export("emias", "requests"))[ref]
    row = {"id": f"r-{status}", "statusId": status, "title": title, "at": at, "comment": "Готово"}
    request["history"] = [*request["history"], row]
    request |= {"statusId": status, "statusName": title, "statusAt": at, "final": status != 15}
    await systems.as_user("emias", "PUT", f"requests/{ref}", request)
    return str(request["orderId"])


async def portal_status_ids(systems: Systems, order: str) -> list[int]:
    """Return the status IDs in the order's history on the portal, oldest first."""
    portal_request = (await systems.export("gosuslugi", "requests"))[order]
    return [row["statusId"] for row in portal_request["order"]["statuses"]]


async def test_statuses_arrive_once_despite_faults(tmp_path: Path) -> None:
    simulator_context = simulator_process(
        tmp_path, people=60, arguments=["--events"], kinds=["policy", "request"]
    )
    async with simulator_context as systems, medmost(systems, poll=(1, 2), **FREQUENT_REPLY_POLLS) as service:

        async def read() -> bool:
            return (await service.status())["kinds"]["request"]["freshness_seconds"] is not None

        await until(read, "the requests are read", 60)
        checked = await run_operation(systems, "check")
        assert "MM-CHECK-SMEV ok" in [
            f"{finding['code']} {finding['severity']}" for finding in checked["findings"]
        ]
        ref = await linked_order(systems)
        await smev3(systems, lose=True)  # the response is lost, so the event is resent
        order = await add_status(
            systems, ref, 15, "Заявление требует исправления", "2026-12-23T10:00:07+03:00"
        )

        async def arrived() -> bool:
            return 15 in await portal_status_ids(systems, order)

        await until(arrived, "the status is in the order's history", 60)
        await smev3(systems, refuse="Статус не поддерживается")
        await add_status(systems, ref, 3, "Услуга оказана", "2026-12-23T11:00:07+03:00")

        async def fetch_rejected() -> Any:
            return (await try_operation(systems, "pairs.list", state="refused", kind="request", values=True))[
                1
            ]

        (waiting,) = await until(fetch_rejected, "the rejection arrived through the queue", 90)
        assert "Статус не поддерживается" in waiting["refused"]
        await run_operation(systems, "pairs.release", pair=waiting["pair"])

        async def is_done() -> bool:
            return 3 in await portal_status_ids(systems, order)

        await until(is_done, "the event was sent again under another name", 60)
        history = await portal_status_ids(systems, order)
        assert (history.count(15), history.count(3)) == (1, 1)
        (card,) = await run_operation(systems, "pairs.show", kind="request", key=order, values=True)
        channels = {row["status"]: row["channel"] for row in card["history"]}
        assert (channels["Заявление требует исправления"], channels["Услуга оказана"]) == ("smev3", "smev3")
        assert "" in channels.values(), "rows created by the portal have no channel"
