"""Handlers of the admin API under /stand/, which inspects data, simulates users and injects faults.

The API is available only on the loopback interface, and medmost never uses it.
"""

import asyncio

import orjson
from aiohttp import web

from medmost_stand.activity.user_writes import UserWriter
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.faults import parse_rules
from medmost_stand.gosuslugi.esia.persons import age
from medmost_stand.server.api import json_response
from medmost_stand.server.base import SystemState
from medmost_stand.server.call import Call
from medmost_stand.world import build_world
from medmost_stand.worlds import populate


def ndjson(lines: list[bytes]) -> web.Response:
    """Return a response with one JSON object per line."""
    body = b"".join(line + b"\n" for line in lines)
    return web.Response(body=body, content_type="application/x-ndjson")


class Admin:
    """The admin API handlers of one system."""

    def __init__(self, state: SystemState, user_writer: UserWriter) -> None:
        self._state = state
        self._user_writer = user_writer
        self.collections = state.system.dialect.collections

    async def export(self, call: Call) -> web.Response:
        """Return all records of a collection, including tombstones, in order of modification."""
        dialect = self._state.system.dialect
        return ndjson(
            [dialect.exported(record) for record in self._state.system.collections[call.collection]]
        )

    async def effects(self, call: Call) -> web.Response:
        """Return the accepted writes after the entry number in `?after=`."""
        after = call.request.query.get("after", "0")
        if not after.isascii() or not after.isdigit():
            raise _bad_request("after: нужно число от 0", "after")
        return ndjson(self._state.system.effects.after(int(after)))

    async def people(self, _: Call) -> web.Response:
        """Return the test citizens and their credentials, without their identity details."""
        names = ("oid", "policy_number", "login", "password", "trusted", "planted")
        lines = []
        for citizen in self._state.population.citizens:
            second = citizen.get("second_account")
            row = {name: citizen[name] for name in names} | {
                "age": age(citizen, self._state.clock.now().date())
            }
            lines.append(orjson.dumps(row | {"second_account": second} if second else row))
        return ndjson(lines)

    async def planted(self, _: Call) -> web.Response:
        """Return the record IDs, per collection, that describe the expected result of synchronization."""
        return json_response(orjson.dumps(self._state.population.planted))

    async def get_life(self, _: Call) -> web.Response:
        """Return the rate of background activity and the numbers of completed and failed actions."""
        living = self._state.activity
        status = {"rate": living.rate, "acts": living.action_count, "failed": living.failed}
        return json_response(orjson.dumps(status))

    async def set_life(self, call: Call) -> web.Response:
        """Set the rate of background activity in actions per second, as in `{"rate":5}`. Zero stops it."""
        rate = (await call.json()).get("rate")
        if isinstance(rate, bool) or not isinstance(rate, int | float) or not 0 <= rate <= 1000:
            raise _bad_request("rate: нужно число от 0 до 1000", "rate")
        await self._state.activity.set(float(rate))
        return await self.get_life(call)

    async def set_connected(self, call: Call) -> web.Response:
        """Replace the list of policies that the citizen's account displays as connected to EMIAS.

        The request body is `{"policies":["…"]}`.
        """
        numbers = (await call.json()).get("policies")
        if not isinstance(numbers, list) or not all(isinstance(number, str) for number in numbers):
            raise _bad_request("policies: нужен список номеров полисов", "policies")
        self._state.connected = frozenset(numbers)
        return json_response(orjson.dumps({"policies": len(self._state.connected)}))

    async def act(self, call: Call) -> web.Response:
        """Create, update, delete or move a record as a user of this system's own interface."""
        move = call.request.path.endswith(":move")
        method = "MOVE" if move else call.request.method
        body = await call.json() if call.request.can_read_body else {}
        record = self._user_writer.do(method, call.collection, call.request.match_info.get("id"), body, None)
        await self._state.system.storage.committed()
        status = 201 if method in ("POST", "MOVE") else 200
        return json_response(
            self._state.system.dialect.exported(record), status, {"ETag": f'"{record.version}"'}
        )

    async def get_faults(self, _: Call) -> web.Response:
        """Return the fault rules and the number of times that each has fired."""
        return json_response(orjson.dumps({"rules": [rule.as_json() for rule in self._state.faults.rules]}))

    async def put_faults(self, call: Call) -> web.Response:
        """Replace all fault rules."""
        self._state.faults.rules = parse_rules(await call.json())
        return await self.get_faults(call)

    async def delete_faults(self, call: Call) -> web.Response:
        """Delete all fault rules."""
        self._state.faults.rules = []
        return await self.get_faults(call)

    async def reset(self, call: Call) -> web.Response:
        """Generate a new world from the `people`, `seed` and `ambiguous` fields of the request.

        This discards the write log, cached responses and queued webhook messages. It also stops background
        activity and resets the fault rules, the connected policies and the clock.
        """
        body = await call.json()
        people = body.get("people", self._state.population.people)
        seed = body.get("seed", self._state.population.seed)
        if not isinstance(people, int) or not isinstance(seed, int) or not 10 <= people <= 1_000_000:
            raise _bad_request("people: число от 10, seed: целое число", "people")
        ambiguous = body.get("ambiguous", False)
        if not isinstance(ambiguous, bool):
            raise _bad_request("ambiguous: нужно true или false", "ambiguous")
        state = self._state
        await state.activity.stop()
        state.faults.rules = []
        state.connected = frozenset()
        state.clock.shift = 0.0
        world = await asyncio.to_thread(
            build_world, people, seed, state.clock.now().date(), state.added, ambiguous=ambiguous
        )
        state.webhooks.clear()
        state.population = populate(state.system, world, people, seed)
        return json_response(orjson.dumps({"people": people, "seed": seed}))

    async def set_clock(self, call: Call) -> web.Response:
        """Set the offset of this system's clock from the host's clock to `shift_seconds`."""
        shift = (await call.json()).get("shift_seconds")
        if isinstance(shift, bool) or not isinstance(shift, int | float) or abs(shift) > 10 * 366 * 86400:
            raise _bad_request("shift_seconds: нужно число секунд", "shift_seconds")
        self._state.clock.shift = float(shift)
        now = self._state.clock.now().isoformat(timespec="milliseconds")
        return json_response(orjson.dumps({"shift_seconds": shift, "now": now}))

    async def get_tokens(self, _: Call) -> web.Response:
        """Return when and to which clients tokens were issued. The tokens themselves are not included."""
        tokens = self._state.tokens
        return json_response(orjson.dumps({"life_seconds": tokens.lifetime_seconds, "issued": tokens.issued}))

    async def put_tokens(self, call: Call) -> web.Response:
        """Set the lifetime of future tokens, as in `{"life_seconds":5}`."""
        lifetime_seconds = (await call.json()).get("life_seconds")
        if (
            isinstance(lifetime_seconds, bool)
            or not isinstance(lifetime_seconds, int)
            or not 1 <= lifetime_seconds <= 86400
        ):
            raise _bad_request("life_seconds: нужно число от 1 до 86400", "life_seconds")
        self._state.tokens.lifetime_seconds = lifetime_seconds
        return await self.get_tokens(call)

    async def create_token(self, call: Call) -> web.Response:
        """Issue a token for a test.

        The `kind` field of the request is "valid", "expired" or "foreign". A foreign token belongs to another
        registered client.
        """
        kind = (await call.json()).get("kind")
        if kind not in ("valid", "expired", "foreign"):
            raise _bad_request("kind: valid, expired или foreign", "kind")
        client = self._state.foreign_client if kind == "foreign" else self._state.client
        token, lifetime_seconds = self._state.tokens.issue(client, -60 if kind == "expired" else None)
        return json_response(
            orjson.dumps({"access_token": token, "expires_in": lifetime_seconds, "client": client})
        )

    async def calls(self, _: Call) -> web.Response:
        """Return the number of requests by route and response status."""
        rows = [
            {"method": method, "path": path, "status": status, "count": count}
            for (method, path, status), count in sorted(self._state.calls.items())
        ]
        return json_response(orjson.dumps({"calls": rows}))


def _bad_request(text: str, field: str) -> RequestRejected:
    return RequestRejected(RejectionReason.BAD_REQUEST, text, field, status=400)
