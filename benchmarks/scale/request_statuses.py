"""A clerk who completes citizens' requests in the simulated EMIAS."""

from datetime import datetime
from uuid import uuid4

import aiohttp

from medmost.domain.values.moscow_time import MOSCOW
from medmost_demo.channel_activity import export

RECEIVED, COMPLETED = 2, 3


async def complete_requests(emias: aiohttp.ClientSession, policy_numbers: set[str]) -> int:
    """Mark the open requests of these patients as completed in EMIAS. Return their number."""
    now = datetime.now(MOSCOW).isoformat(timespec="seconds")
    title = "Услуга оказана"
    requests = [
        request
        for request in await export(emias, "requests")
        if request.get("statusId") == RECEIVED and request.get("policyNumber") in policy_numbers
    ]
    for request in requests:
        entry = {"id": str(uuid4()), "statusId": COMPLETED, "title": title, "at": now}
        status = {"statusId": COMPLETED, "statusName": title, "statusAt": now, "final": True}
        body = request | status | {"history": [*request["history"], entry]}
        async with emias.put(f"/stand/act/requests/{request['id']}", json=body) as response:
            response.raise_for_status()
    return len(requests)
