"""Simulated activity for the federal channels: bookings through the hub and a new request status."""

from datetime import datetime
from typing import Any
from uuid import uuid4

import aiohttp
import orjson

from medmost.domain.values.moscow_time import MOSCOW

Body = dict[str, Any]
HEALTH_COLLECTIONS = ("visits", "results", "vaccinations")
# statuses of a request
_RECEIVED = 2
_COMPLETED = 3


async def export(system: aiohttp.ClientSession, collection: str) -> list[Body]:
    """Return the records of a collection in a simulated system."""
    async with system.get(f"/stand/export/{collection}") as response:
        return [orjson.loads(line) for line in (await response.read()).splitlines() if line]


async def book_visit(portal: aiohttp.ClientSession, policy_number: str) -> str | None:
    """Book a visit for a citizen through the simulated hub. Return its ID, or None after a rejection."""
    async with portal.post("/stand/fer/bookings", json={"policy_number": policy_number}) as response:
        return str((await response.json())["id"]) if response.ok else None


async def cancel_visit(portal: aiohttp.ClientSession, booking: str) -> None:
    """Cancel a booking as its citizen, through the simulated hub."""
    async with portal.delete(f"/stand/fer/bookings/{booking}") as response:
        response.raise_for_status()


async def count_canceled(portal: aiohttp.ClientSession, bookings: list[str]) -> int:
    """Return the number of these bookings that their citizens' accounts show as canceled."""
    visits = await export(portal, "visits")
    return sum(visit["id"] in bookings and visit.get("Статус записи") == "Отменена" for visit in visits)


async def move_visit(emias: aiohttp.ClientSession, visit: Body) -> None:
    """Move a visit to the last free slot of its schedule, as a clerk does."""
    slots = [
        slot
        for slot in await export(emias, "slots")
        if (slot.get("scheduleId"), slot.get("status")) == (visit["scheduleId"], "FREE")
    ]
    slot = max(slots, key=lambda slot: str(slot["startTime"]))
    times = {name: slot[name] for name in ("startTime", "endTime")}
    async with emias.post(f"/stand/act/visits/{visit['id']}:move", json=times) as response:
        response.raise_for_status()


async def complete_requests(emias: aiohttp.ClientSession, policy_numbers: set[str]) -> int:
    """Mark the open requests of these patients as completed in EMIAS. Return their number."""
    now = datetime.now(MOSCOW).isoformat(timespec="seconds")
    title = "Услуга оказана"
    requests = [
        request
        for request in await export(emias, "requests")
        if request.get("statusId") == _RECEIVED and request.get("policyNumber") in policy_numbers
    ]
    for request in requests:
        entry = {"id": str(uuid4()), "statusId": _COMPLETED, "title": title, "at": now}
        status = {"statusId": _COMPLETED, "statusName": title, "statusAt": now, "final": True}
        body = request | status | {"history": [*request["history"], entry]}
        async with emias.put(f"/stand/act/requests/{request['id']}", json=body) as response:
            response.raise_for_status()
    return len(requests)
