"""Simulated activity for the federal channels: a booking through the hub and a new request status."""

from __future__ import annotations

from datetime import datetime
from typing import Any
from uuid import uuid4

import aiohttp
import orjson

from medmost.domain.values.moscow_time import MOSCOW
from medmost_stand.data.rejection import RequestRejected
from medmost_stand.gosuslugi.fer.client import HubSession, text_of

Body = dict[str, Any]
# statuses of a request
_RECEIVED = 2
_COMPLETED = 3


async def export(emias: aiohttp.ClientSession, collection: str) -> list[Body]:
    """Return the records of a collection in the simulated EMIAS."""
    async with emias.get(f"/stand/export/{collection}") as response:
        return [orjson.loads(line) for line in (await response.read()).splitlines() if line]


async def book_visit(endpoint: str, policy: Body) -> bool:
    """Book the last free slot of any doctor for an EMIAS policy, as the hub does. Return True if booked."""
    hub = HubSession(endpoint)
    names = {"OMS_Number": "policyNumber", "Last_Name": "lastName", "Birth_Date": "birthDate"}
    try:
        await hub.call_method(
            "GetPatientInfo", {"Patient_Data": {name: policy.get(key) for name, key in names.items()}}
        )
        for clinic in (await hub.call_method("GetMOInfoExtended", {})).iter("{*}MO_OID"):
            for doctor in (await hub.call_method("GetMOResourceInfo", {"MO_OID": clinic.text})).iter(
                "{*}Resource"
            ):
                if text_of(doctor, "Available_Date"):
                    query = {"Specialist_SNILS": text_of(doctor, "SNILS"), "MO_OID": clinic.text}
                    *_, slot = (await hub.call_method("GetScheduleInfo", query)).iter("{*}Slot_Id")
                    await hub.call_method("CreateAppointment", {"Slot_Id": slot.text})
                    return True
    except RequestRejected:
        return False
    return False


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
