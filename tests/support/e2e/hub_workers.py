"""Kill two workers that share a PostgreSQL database while citizens book through the hub (КУ ФЭР).

The hub retries its calls, sends them to both workers at once and disconnects. EMIAS is slow, rejects requests
or loses them. After the faults stop, a confirmed booking must exist, a rejected one must not, and no slot may
have two patients. For a longer run, use `make simulate-bookings ARGS="--workers 300 --seed N"`.
"""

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
from tools.ports import free_port

from services import brokers
from support.databases import databases
from support.e2e.processes import Body, Process, Systems, simulator_process, until, wait_until_ready
from support.fakes.fer_schema import slot_start, validate_response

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
    "MEDMOST_SYSTEMS__GOSUSLUGI__FER__ONE_VISIT_PER_POSITION": "false",
}
ROLES = ("poll,deliver,schedule,audit,notify,console", "poll,deliver,schedule,receive")
PATIENTS = 6
HOURS = 10
CITIZENS = 12
QUIET_SECONDS = 120.0
CallOutcome = Literal["yes", "no", "nothing"]
"""The response that the hub receives. It is "nothing" if the worker died and the call was not retried."""


@dataclass
class RunResult:
    """The responses that the hub received, and the errors found at the end."""

    outcomes: dict[tuple[str, str], str] = field(default_factory=dict)  # the last response by policy and slot
    bookings: dict[tuple[str, str], str] = field(default_factory=dict)
    calls: Counter[str] = field(default_factory=Counter)
    slowest: float = 0.0
    kills: int = 0
    lines: list[str] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        return (
            f"{dict(self.calls)}; final outcomes {dict(Counter(self.outcomes.values()))}; "
            f"{self.kills} kills; "
            f"slowest response {self.slowest:.1f} s; {len(self.errors)} wrong"
        )


# medmost
class Worker:
    """A `medmost worker` process that serves the hub on its own port."""

    def __init__(self, systems: Systems, number: int, environ: dict[str, str]) -> None:
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"
        self.port = port
        self.ready = False
        environment = {
            **os.environ,
            "MEDMOST_CONFIG": str(systems.folder),
            **systems.environ,
            **CHANNELS,
            **SETTINGS,
        }
        environment |= environ | {"MEDMOST_CONSOLE__PORT": str(port)}
        command = ["medmost.cli.main", "worker", "--roles", ROLES[number]]
        log = systems.folder.parent / f"worker-{number}.log"
        self.process = Process(f"worker {number}", command, log, environment)

    async def start(self) -> None:
        await self.process.start()
        await wait_until_ready(f"{self.url}/health/live", self.process)
        self.ready = True

    async def kill(self) -> None:
        self.ready = False
        await self.process.kill()


@asynccontextmanager
async def workers(systems: Systems, **environ: str) -> AsyncIterator[list[Worker]]:
    """Start two workers with the database that is configured in `systems.environ`."""
    worker_pair = [Worker(systems, number, environ) for number in range(len(ROLES))]
    try:
        for worker in worker_pair:
            await worker.start()
        yield worker_pair
    finally:
        for worker in worker_pair:
            if worker.process.running:
                await worker.process.stop()


# The hub
SOAP = "http://schemas.xmlsoap.org/soap/envelope/"


def enveloped(body: str) -> str:
    return f'<s:Envelope xmlns:s="{SOAP}"><s:Body>{body}</s:Body></s:Envelope>'


class NoResponse(Exception):
    """The connection failed or was interrupted."""


async def call(
    worker: Worker, method: str, fields: str, session: str, timeout_seconds: float | None = None
) -> etree._Element | None:
    """Make one call. Return None if the hub disconnects after `timeout_seconds` seconds without a full
    response.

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
        raise NoResponse from None
    read_task = asyncio.create_task(reader.read())
    hung_up = False
    try:
        writer.write(head.encode() + content)
        await writer.drain()
        await asyncio.wait({read_task}, timeout=timeout_seconds)
        if not read_task.done():
            writer.write_eof()
            hung_up = True
        response = (await read_task).partition(b"\r\n\r\n")[2]
        envelope = etree.fromstring(response)
    except OSError, etree.XMLSyntaxError:
        if hung_up:
            return None
        raise NoResponse from None
    finally:
        read_task.cancel()
        writer.close()
        with suppress(OSError):
            await writer.wait_closed()
    validate_response(body, envelope)
    return envelope


class StatusReceiver:
    """A fake hub endpoint that receives medmost's notifications about visits."""

    def __init__(self) -> None:
        self.ended: set[str] = set()

    @asynccontextmanager
    async def served(self) -> AsyncIterator[str]:
        app = web.Application()
        port = free_port()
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
        if root.findtext(".//{*}Status") == "CANCELED":
            self.ended.add(root.findtext(".//{*}Book_Id_Mis") or "")
        method = "UpdateAppointmentStatusResponse"
        envelope = enveloped(f'<{method} xmlns="{V2}"><Status_Code>SUCCESS</Status_Code></{method}>')
        return web.Response(text=envelope, content_type="text/xml")


# Scenario
class BookingScenario:
    """A scenario in which citizens book and cancel through both workers during faults and kills."""

    def __init__(
        self, systems: Systems, worker_pair: list[Worker], seed: int, callbacks: StatusReceiver
    ) -> None:
        self.systems = systems
        self.both = worker_pair
        self.receiver = callbacks
        self.chance = random.Random(seed)
        self.result = RunResult()
        self._busy: set[tuple[str, str]] = set()
        self._patients: dict[str, str] = {}
        self._times: list[str] = []
        self._before: set[str] = set()
        self._started = time.monotonic()

    async def run(self, seconds: float) -> RunResult:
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
        deadline = time.monotonic() + seconds
        await asyncio.gather(self._kills(deadline), *(self._citizen(deadline) for _ in range(CITIZENS)))
        await self.systems.faults("emias")
        for worker in self.both:
            if not worker.process.running:
                await worker.start()
        with suppress(AssertionError):
            await until(self._right, "all bookings match the responses", QUIET_SECONDS)
        self.result.errors += await self._errors()
        return self.result

    async def _everything_read(self) -> bool:
        return bool(self._times or await self._free_times())

    async def _free_times(self) -> list[str]:
        """Follow the booking steps until a doctor has enough free slots, and return the slots."""
        await self._know_patients()
        worker = self.both[0]
        session = next(iter(self._patients), "")
        if not session or not await self._identify(worker, session):
            return []

        async def query(method: str, fields: str = "") -> etree._Element:
            response = await call(worker, method, fields, session)
            assert response is not None
            return response

        for clinic in [element.text for element in (await query("GetMOInfoExtended")).iter("{*}MO_OID")]:
            posts = (await query("GetServicePostSpecsInfo", f"<MO_Id>{clinic}</MO_Id>")).iter("{*}Post_Id")
            posts_xml = "".join(f"<Post><Post_Id>{post.text}</Post_Id></Post>" for post in posts)
            clinic_xml = f"<MO_OID>{clinic}</MO_OID>"
            resources = await query(
                "GetMOResourceInfo", f"<Service_Posts>{posts_xml}</Service_Posts>{clinic_xml}"
            )
            for doctor in [element.text for element in resources.iter("{*}SNILS")]:
                doctor_xml = f"<Specialist_SNILS>{doctor}</Specialist_SNILS>{clinic_xml}"
                times = [
                    str(slot.text) for slot in (await query("GetScheduleInfo", doctor_xml)).iter("{*}Slot_Id")
                ]
                if len(times) >= HOURS:
                    self._times = times[-HOURS:]
                    return self._times
        return []

    async def _know_patients(self) -> None:
        policies = (await self.systems.export("emias", "policies")).values()
        field_names = {
            "OMS_Number": "policyNumber",
            "Last_Name": "lastName",
            "First_Name": "firstName",
            "Birth_Date": "birthDate",
        }
        for policy in policies:
            if policy.get("status") == "ACTIVE" and all(policy.get(name) for name in field_names.values()):
                data = "".join(f"<{tag}>{policy[name]}</{tag}>" for tag, name in field_names.items())
                self._patients[policy["policyNumber"]] = f"<Patient_Data>{data}</Patient_Data>"

    async def _identify(self, worker: Worker, patient: str) -> bool:
        response = await call(worker, "GetPatientInfo", self._patients[patient], patient)
        return response is not None and bool(response.findtext(".//{*}Patient_Id"))

    async def _introduce(self) -> None:
        """Keep the first patients that medmost recognizes. A policy number serves as the session ID."""
        known = [
            patient
            for patient in sorted(self._patients)[: 3 * PATIENTS]
            if await self._identify(self.both[1], patient)
        ]
        self._patients = {patient: self._patients[patient] for patient in known[:PATIENTS]}

    async def _kills(self, deadline: float) -> None:
        """Repeatedly kill a random worker and restart it."""
        while time.monotonic() + 2 < deadline:
            await asyncio.sleep(self.chance.uniform(1, 4))
            worker = self.chance.choice(self.both)
            await worker.kill()
            self.result.kills += 1
            await worker.start()

    async def _citizen(self, deadline: float) -> None:
        while time.monotonic() < deadline:
            await asyncio.sleep(self.chance.uniform(0, 0.5))
            patient = self.chance.choice(list(self._patients))
            slot = self.chance.choice(self._times)
            if (patient, slot) in self._busy:
                continue
            self._busy.add((patient, slot))
            try:
                await self._book(patient, slot)
                if self.result.outcomes.get((patient, slot)) == "yes" and self.chance.random() < 0.5:
                    await self._cancel(patient, slot)
            finally:
                self._busy.discard((patient, slot))

    async def _book(self, patient: str, slot: str) -> None:
        """Book a slot, sometimes with two concurrent calls."""
        fields = f"<Slot_Id>{slot}</Slot_Id>"
        times = self.chance.choice([1, 1, 1, 2])
        responses = await asyncio.gather(
            *(self._call_with_retries("CreateAppointment", fields, patient) for _ in range(times))
        )
        self._note(patient, slot, "books", responses)
        numbers = {number for outcome, number in responses if outcome == "yes"}
        if len(numbers) > 1:
            self.result.errors.append(f"one booking has the numbers {numbers}")
        if numbers:
            self.result.outcomes[patient, slot] = "yes"
            self.result.bookings[patient, slot] = numbers.pop()
        elif self.result.outcomes.get((patient, slot), "no") in (
            "no",
            "cancelled",
        ):  # otherwise it stays booked
            self.result.outcomes[patient, slot] = "nothing" if ("nothing", "") in responses else "no"

    async def _cancel(self, patient: str, slot: str) -> None:
        booking = self.result.bookings[patient, slot]
        responses = await self._call_with_retries(
            "CancelAppointment", f"<Book_Id_Mis>{booking}</Book_Id_Mis>", patient
        )
        self._note(patient, slot, "cancels", [responses])
        outcomes: dict[CallOutcome, str] = {"yes": "cancelled", "no": "not cancelled", "nothing": "nothing"}
        self.result.outcomes[patient, slot] = outcomes[responses[0]]

    def _note(self, patient: str, slot: str, action: str, responses: list[tuple[CallOutcome, str]]) -> None:
        at = time.monotonic() - self._started
        self.result.lines.append(f"{at:.3f} {patient[-4:]} {slot[-6:]} {action}: {responses}")
        self.result.calls.update(f"{action}: {outcome}" for outcome, _ in responses)

    async def _call_with_retries(self, method: str, fields: str, patient: str) -> tuple[CallOutcome, str]:
        """Make a call and retry it if the worker dies, as the hub does while the citizen waits."""
        timeout = self.chance.choice([None] * 6 + [0.0, 0.1, 0.4])
        for _ in range(self.chance.choice([1, 10, 10])):
            ready = [worker for worker in self.both if worker.ready]
            if not ready:
                await asyncio.sleep(0.5)
                continue
            started_at = time.monotonic()
            try:
                response = await call(self.chance.choice(ready), method, fields, patient, timeout)
            except NoResponse:
                await asyncio.sleep(0.2)
                continue
            self.result.slowest = max(self.result.slowest, time.monotonic() - started_at)
            if response is None:
                return "no", "hung up"
            if response.findtext(".//{*}Status_Code") == "SUCCESS":
                return "yes", response.findtext(".//{*}Book_Id_Mis") or ""
            return "no", response.findtext(".//{*}Status_Code") or ""
        return "nothing", ""

    # Verification
    async def _right(self) -> bool:
        return not await self._errors()

    async def _errors(self) -> list[str]:
        """Compares what was told with the visits at EMIAS."""
        booked_counts = Counter[tuple[str, int]]()
        for ref, visit in (await self.systems.export("emias", "visits")).items():
            if ref not in self._before and visit.get("status") == "BOOKED":
                booked_counts[visit["policyNumber"], _seconds(visit["startTime"])] += 1
        problems = []
        for (patient, slot), reported in self.result.outcomes.items():
            booked = booked_counts[patient, slot_start(slot)]
            cancelled = self.result.bookings.get((patient, slot)) in self.receiver.ended
            is_consistent = {
                "yes": booked == 1,
                "no": booked == 0,
                "cancelled": booked == 0,
                "not cancelled": booked == (0 if cancelled else 1),
                "nothing": booked <= 1,
            }
            if not is_consistent[reported]:
                problems.append(
                    f"{patient[-4:]} {slot[-6:]} told {reported}: booked {booked}, ended {cancelled}"
                )
        for slot in self._times:
            patients = sum(number for (_, at), number in booked_counts.items() if at == slot_start(slot))
            if patients > 1:
                problems.append(f"{slot[-6:]} has {patients} patients")
        return problems


def _seconds(timestamp: str) -> int:
    return int(datetime.fromisoformat(timestamp).timestamp())


async def run_scenario(systems: Systems, seconds: float, seed: int) -> RunResult:
    """Run the scenario for `seconds` with the database that is configured in `systems.environ`."""
    callbacks = StatusReceiver()
    async with callbacks.served() as url:
        hub = {"MEDMOST_SYSTEMS__GOSUSLUGI__FER__HUB_URL": url}
        async with workers(systems, **hub) as worker_pair:
            return await BookingScenario(systems, worker_pair, seed, callbacks).run(seconds)


def main(seconds: float, seed: int, *, verbose: bool) -> int:
    """Run the scenario with its own simulator and PostgreSQL. `verbose` prints the calls after a failure."""

    async def run(url: str) -> RunResult:
        with tempfile.TemporaryDirectory() as directory:
            async with simulator_process(Path(directory), people=30, seed=seed) as systems:
                systems.environ["MEDMOST_STATE__URL"] = url
                return await run_scenario(systems, seconds, seed)

    brokers.choose_state_directory()
    try:
        with closing(databases(brokers.broker("postgresql"))) as factory:
            history = asyncio.run(run(next(factory)()))
    finally:
        brokers.end()
    lines = [*history.errors, *(history.lines if verbose and history.errors else []), str(history)]
    sys.stdout.write("\n".join(lines) + "\n")
    return 1 if history.errors else 0
