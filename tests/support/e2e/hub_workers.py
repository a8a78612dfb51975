"""Kill two workers that share a PostgreSQL database while citizens book through the hub (КУ ФЭР).

The hub retries its calls, sends them to both workers at once and disconnects. EMIAS is slow, rejects requests
or loses them. After the faults stop, a confirmed booking must exist, a rejected one must not, and no slot may
have two patients. For a longer run, use `make booking ARGS="--workers 300 --seed N"`.
"""

from __future__ import annotations

import asyncio
import os
import random
import sys
import tempfile
import time
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Literal

from aiohttp import web
from lxml import etree

from services import brokers
from support.databases import databases
from support.e2e.processes import Body, Process, Systems, answers, stand, until
from support.ports import free_port

V2 = "http://www.rt-eu.ru/med/er/v2_0"
CHANNELS = {
    f"MEDMOST_SYSTEMS__GOSUSLUGI__CHANNELS__{kind}": "fer"
    for kind in ("ORGANIZATION", "SCHEDULE", "SLOT", "VISIT")
}
SETTINGS = {
    "MEDMOST_POLL__MIN": "2",
    "MEDMOST_POLL__MAX": "2",
    "MEDMOST_DELIVER__DEADLINE": "3",
    "MEDMOST_SYSTEMS__GOSUSLUGI__FER__ANSWER_WITHIN": "5",
}
ROLES = ("poll,deliver,schedule,audit,notify,console", "poll,deliver,schedule,receive")
PEOPLE, HOURS, CITIZENS = 6, 10, 12
QUIET_SECONDS = 120.0
Heard = Literal["yes", "no", "nothing"]
"""The response that the hub receives. It is "nothing" if the worker died and the call was not retried."""


@dataclass
class Story:
    """The responses that the hub received, and the errors found at the end."""

    told: dict[tuple[str, str], str] = field(default_factory=dict)  # the last response by policy and slot
    bookings: dict[tuple[str, str], str] = field(default_factory=dict)
    calls: Counter[str] = field(default_factory=Counter)
    slowest: float = 0.0
    kills: int = 0
    lines: list[str] = field(default_factory=list)
    wrong: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        return (
            f"{dict(self.calls)}; told in the end {dict(Counter(self.told.values()))}; {self.kills} kills; "
            f"slowest answer {self.slowest:.1f} s; {len(self.wrong)} wrong"
        )


# medmost
class Worker:
    """A `medmost worker` process that serves the hub on its own port."""

    def __init__(self, systems: Systems, number: int, environ: dict[str, str]) -> None:
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"
        self.port, self.ready = port, False
        own = {**os.environ, "MEDMOST_CONFIG": str(systems.folder), **systems.environ, **CHANNELS, **SETTINGS}
        own |= environ | {"MEDMOST_CONSOLE__PORT": str(port)}
        command = ["medmost.cli.main", "worker", "--roles", ROLES[number]]
        log = systems.folder.parent / f"worker-{number}.log"
        self.process = Process(f"worker {number}", command, log, own)

    async def start(self) -> None:
        await self.process.start()
        await answers(f"{self.url}/health/live", self.process)
        self.ready = True

    async def kill(self) -> None:
        self.ready = False
        await self.process.kill()


@asynccontextmanager
async def workers(systems: Systems, **environ: str) -> AsyncIterator[list[Worker]]:
    """Start two workers with the database that is configured in `systems.environ`."""
    both = [Worker(systems, number, environ) for number in range(len(ROLES))]
    try:
        for one in both:
            await one.start()
        yield both
    finally:
        for one in both:
            if one.process.running:
                await one.process.stop()


# The hub
SOAP = "http://schemas.xmlsoap.org/soap/envelope/"


def enveloped(body: str) -> str:
    return f'<s:Envelope xmlns:s="{SOAP}"><s:Body>{body}</s:Body></s:Envelope>'


class NoAnswer(Exception):
    """The connection failed or was interrupted."""


async def call(
    worker: Worker, method: str, fields: str, session: str, patience: float | None = None
) -> etree._Element | None:
    """Make one call. Return None if the hub disconnects after `patience` seconds without a full response.

    The hub only half-closes the connection, so it still receives a response that was already in transit.
    """
    body = f'<{method}Request xmlns="{V2}"><Session_ID>{session}</Session_ID>{fields}</{method}Request>'
    content = enveloped(body).encode()
    head = (
        f"POST /fer/ErWebService HTTP/1.1\r\nHost: 127.0.0.1:{worker.port}\r\nContent-Type: text/xml\r\n"
        f"Connection: close\r\nContent-Length: {len(content)}\r\n\r\n"
    )
    try:
        reader, writer = await asyncio.open_connection("127.0.0.1", worker.port)
    except OSError:
        raise NoAnswer from None
    reading, hung_up = asyncio.create_task(reader.read()), False
    try:
        writer.write(head.encode() + content)
        await writer.drain()
        await asyncio.wait({reading}, timeout=patience)
        if not reading.done():
            writer.write_eof()
            hung_up = True
        answer = (await reading).partition(b"\r\n\r\n")[2]
        return etree.fromstring(answer)
    except (OSError, etree.XMLSyntaxError):
        if hung_up:
            return None
        raise NoAnswer from None
    finally:
        reading.cancel()
        writer.close()
        with suppress(OSError):
            await writer.wait_closed()


class ToldBack:
    """A fake hub endpoint that receives medmost's notifications about visits."""

    def __init__(self) -> None:
        self.ended: set[str] = set()

    @asynccontextmanager
    async def served(self) -> AsyncIterator[str]:
        app, port = web.Application(), free_port()
        app.router.add_post("/fer", self._take)
        runner = web.AppRunner(app)
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", port).start()
        try:
            yield f"http://127.0.0.1:{port}/fer"
        finally:
            await runner.cleanup()

    async def _take(self, request: web.Request) -> web.Response:
        root = etree.fromstring(await request.read())
        if root.findtext(".//{*}Status_Code") == "CANCELLED":
            self.ended.add(root.findtext(".//{*}Book_Id_Mis") or "")
        method = "UpdateAppointmentStatusResponse"
        whole = enveloped(f'<{method} xmlns="{V2}"><Status_Code>SUCCESS</Status_Code></{method}>')
        return web.Response(text=whole, content_type="text/xml")


# Scenario
class Play:
    """A scenario in which citizens book and cancel through both workers during faults and kills."""

    def __init__(self, systems: Systems, both: list[Worker], seed: int, told_back: ToldBack) -> None:
        self.systems, self.both, self.told_back = systems, both, told_back
        self.chance, self.story = random.Random(seed), Story()
        self._busy: set[tuple[str, str]] = set()
        self._patients: dict[str, str] = {}
        self._times: list[str] = []
        self._before: set[str] = set()
        self._began = time.monotonic()

    async def run(self, seconds: float) -> Story:
        await until(self._everything_read, "everything read", 90)
        self._before = set(await self.systems.export("emias", "visits"))
        await self._introduce()
        seed = self.chance.randrange(1000)
        rule: Body = {"path": "/api/v1/visits*", "seed": seed}
        await self.systems.faults(
            "emias",
            rule | {"effect": "latency", "ms": 300, "share": 0.5},
            rule | {"effect": "latency", "ms": 5500, "share": 0.1, "seed": seed + 1},
            rule | {"effect": "answer-lost", "share": 0.1, "seed": seed + 2},
            rule | {"effect": "request-lost", "share": 0.1, "seed": seed + 3},
            rule | {"effect": "status", "share": 0.05, "seed": seed + 4},
        )
        end = time.monotonic() + seconds
        await asyncio.gather(self._kills(end), *(self._citizen(end) for _ in range(CITIZENS)))
        await self.systems.faults("emias")
        for worker in self.both:
            if not worker.process.running:
                await worker.start()
        with suppress(AssertionError):
            await until(self._right, "all as it was told", QUIET_SECONDS)
        self.story.wrong += await self._wrong()
        return self.story

    async def _everything_read(self) -> bool:
        return bool(self._times or await self._free_times())

    async def _free_times(self) -> list[str]:
        """Follow the booking steps until a doctor has enough free slots, and return the slots."""
        await self._know_patients()
        worker, session = self.both[0], next(iter(self._patients), "")
        if not session or not await self._knows(worker, session):
            return []

        async def asked(method: str, fields: str = "") -> etree._Element:
            answer = await call(worker, method, fields, session)
            assert answer is not None
            return answer

        for clinic in [one.text for one in (await asked("GetMOInfoExtended")).iter("{*}MO_OID")]:
            posts = (await asked("GetServicePostSpecsInfo", f"<MO_Id>{clinic}</MO_Id>")).iter("{*}Post_Id")
            wanted = "".join(f"<Post><Post_Id>{post.text}</Post_Id></Post>" for post in posts)
            where = f"<MO_OID>{clinic}</MO_OID>"
            found = await asked("GetMOResourceInfo", f"<Service_Posts>{wanted}</Service_Posts>{where}")
            for doctor in [one.text for one in found.iter("{*}SNILS")]:
                who = f"<Specialist_SNILS>{doctor}</Specialist_SNILS>{where}"
                times = [str(slot.text) for slot in (await asked("GetScheduleInfo", who)).iter("{*}Slot_Id")]
                if len(times) >= HOURS:
                    self._times = times[-HOURS:]
                    return self._times
        return []

    async def _know_patients(self) -> None:
        policies = (await self.systems.export("emias", "policies")).values()
        words = {
            "OMS_Number": "policyNumber",
            "Last_Name": "lastName",
            "First_Name": "firstName",
            "Birth_Date": "birthDate",
        }
        for one in policies:
            if one.get("status") == "ACTIVE" and all(one.get(name) for name in words.values()):
                data = "".join(f"<{word}>{one[name]}</{word}>" for word, name in words.items())
                self._patients[one["policyNumber"]] = f"<Patient_Data>{data}</Patient_Data>"

    async def _knows(self, worker: Worker, patient: str) -> bool:
        answer = await call(worker, "GetPatientInfo", self._patients[patient], patient)
        return answer is not None and bool(answer.findtext(".//{*}Patient_Id"))

    async def _introduce(self) -> None:
        """Keep the first patients that medmost recognizes. A policy number serves as the session ID."""
        known = [one for one in sorted(self._patients)[: 3 * PEOPLE] if await self._knows(self.both[1], one)]
        self._patients = {one: self._patients[one] for one in known[:PEOPLE]}

    async def _kills(self, end: float) -> None:
        """Repeatedly kill a random worker and restart it."""
        while time.monotonic() + 2 < end:
            await asyncio.sleep(self.chance.uniform(1, 4))
            worker = self.chance.choice(self.both)
            await worker.kill()
            self.story.kills += 1
            await worker.start()

    async def _citizen(self, end: float) -> None:
        while time.monotonic() < end:
            await asyncio.sleep(self.chance.uniform(0, 0.5))
            who, slot = self.chance.choice(list(self._patients)), self.chance.choice(self._times)
            if (who, slot) in self._busy:
                continue
            self._busy.add((who, slot))
            try:
                await self._books(who, slot)
                if self.story.told.get((who, slot)) == "yes" and self.chance.random() < 0.5:
                    await self._cancels(who, slot)
            finally:
                self._busy.discard((who, slot))

    async def _books(self, who: str, slot: str) -> None:
        """Book a slot, sometimes with two concurrent calls."""
        fields = f"<Slot_Id>{slot}</Slot_Id>"
        times = self.chance.choice([1, 1, 1, 2])
        heard = await asyncio.gather(*(self._asks("CreateAppointment", fields, who) for _ in range(times)))
        self._note(who, slot, "books", heard)
        numbers = {number for word, number in heard if word == "yes"}
        if len(numbers) > 1:
            self.story.wrong.append(f"one booking has the numbers {numbers}")
        if numbers:
            self.story.told[who, slot], self.story.bookings[who, slot] = "yes", numbers.pop()
        elif self.story.told.get((who, slot), "no") in ("no", "cancelled"):  # otherwise it stays booked
            self.story.told[who, slot] = "nothing" if ("nothing", "") in heard else "no"

    async def _cancels(self, who: str, slot: str) -> None:
        booking = self.story.bookings[who, slot]
        heard = await self._asks("CancelAppointment", f"<Book_Id_Mis>{booking}</Book_Id_Mis>", who)
        self._note(who, slot, "cancels", [heard])
        words: dict[Heard, str] = {"yes": "cancelled", "no": "not cancelled", "nothing": "nothing"}
        self.story.told[who, slot] = words[heard[0]]

    def _note(self, who: str, slot: str, act: str, heard: list[tuple[Heard, str]]) -> None:
        at = time.monotonic() - self._began
        self.story.lines.append(f"{at:.3f} {who[-4:]} {slot[-6:]} {act}: {heard}")
        self.story.calls.update(f"{act}: {word}" for word, _ in heard)

    async def _asks(self, method: str, fields: str, who: str) -> tuple[Heard, str]:
        """Make a call and retry it if the worker dies, as the hub does while the citizen waits."""
        patience = self.chance.choice([None] * 6 + [0.0, 0.1, 0.4])
        for _ in range(self.chance.choice([1, 10, 10])):
            ready = [worker for worker in self.both if worker.ready]
            if not ready:
                await asyncio.sleep(0.5)
                continue
            began = time.monotonic()
            try:
                answer = await call(self.chance.choice(ready), method, fields, who, patience)
            except NoAnswer:
                await asyncio.sleep(0.2)
                continue
            self.story.slowest = max(self.story.slowest, time.monotonic() - began)
            if answer is None:
                return "no", "hung up"
            if answer.findtext(".//{*}Status_Code") == "SUCCESS":
                return "yes", answer.findtext(".//{*}Book_Id_Mis") or ""
            return "no", answer.findtext(".//{*}errorCode") or ""
        return "nothing", ""

    # Verification
    async def _right(self) -> bool:
        return not await self._wrong()

    async def _wrong(self) -> list[str]:
        """Compares what was told with the visits at EMIAS."""
        there = Counter[tuple[str, int]]()
        for ref, visit in (await self.systems.export("emias", "visits")).items():
            if ref not in self._before and visit.get("status") == "BOOKED":
                there[visit["policyNumber"], _seconds(visit["startTime"])] += 1
        wrong = []
        for (who, slot), told in self.story.told.items():
            booked = there[who, int(slot.rpartition(".")[2])]
            ended = self.story.bookings.get((who, slot)) in self.told_back.ended
            right = {
                "yes": booked == 1,
                "no": booked == 0,
                "cancelled": booked == 0,
                "not cancelled": booked == (0 if ended else 1),
                "nothing": booked <= 1,
            }
            if not right[told]:
                wrong.append(f"{who[-4:]} {slot[-6:]} told {told}: booked {booked}, ended {ended}")
        for slot in self._times:
            patients = sum(number for (_, at), number in there.items() if at == int(slot.rpartition(".")[2]))
            if patients > 1:
                wrong.append(f"{slot[-6:]} has {patients} patients")
        return wrong


def _seconds(moment: str) -> int:
    return int(datetime.fromisoformat(moment).timestamp())


async def play(systems: Systems, seconds: float, seed: int) -> Story:
    """Run the scenario for `seconds` with the database that is configured in `systems.environ`."""
    told_back = ToldBack()
    async with told_back.served() as url:
        hub = {"MEDMOST_SYSTEMS__GOSUSLUGI__FER__HUB_URL": url}
        async with workers(systems, **hub) as both:
            return await Play(systems, both, seed, told_back).run(seconds)


def main(seconds: float, seed: int, *, tell: bool) -> int:
    """Run the scenario with its own simulator and PostgreSQL. `tell` prints the calls after a failure."""

    async def run(url: str) -> Story:
        with tempfile.TemporaryDirectory() as folder:
            async with stand(Path(folder), people=30, seed=seed) as systems:
                systems.environ["MEDMOST_STATE__URL"] = url
                return await play(systems, seconds, seed)

    brokers.announce()
    try:
        with closing(databases(brokers.broker("postgresql"))) as made:
            story = asyncio.run(run(next(made)()))
    finally:
        brokers.end()
    lines = [*story.wrong, *(story.lines if tell and story.wrong else []), str(story)]
    sys.stdout.write("\n".join(lines) + "\n")
    return 1 if story.wrong else 0
