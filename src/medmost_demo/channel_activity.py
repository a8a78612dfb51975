"""Simulated activity on the federal route: bookings through the hub."""

from typing import Any

import aiohttp
import orjson

Body = dict[str, Any]
HEALTH_COLLECTIONS = ("visits", "results", "vaccinations")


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
