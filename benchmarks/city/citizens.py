"""Citizens who book a visit with all six of the hub's requests, and the patterns in which they arrive.

The client shares the machine with medmost, so it searches a response as bytes and does not validate it.
"""

import asyncio
import re
import time
import uuid
from collections.abc import Iterator, Mapping, Sequence
from datetime import date, timedelta
from itertools import count
from random import Random
from typing import Any, Final, NamedTuple

import aiohttp

from benchmarks.city.population import PER_PERSON, Population
from medmost_stand.gosuslugi.fer.client import TIMEOUT_SECONDS
from medmost_stand.gosuslugi.fer.envelope import V2, build_request

STEPS: Final = (
    "GetPatientInfo",
    "GetMOInfoExtended",
    "GetServicePostSpecsInfo",
    "GetMOResourceInfo",
    "GetScheduleInfo",
    "CreateAppointment",
)
DISTRICT_INTERNIST: Final = "110"
SEARCH_PERIOD: Final = timedelta(days=13)
INITIAL_CONCURRENCY: Final = 8
BUSY_SESSION_SECONDS: Final = 2.5
"""The duration of a session without pauses at which medmost always has work, and misses no deadline."""
_STRIDE: Final = 7919
"""A prime, so that all people take turns and consecutive ones go to different doctors."""
_FAILURE: Final = re.compile(rb"(?:Error_Code|Status_Code)>(?!SUCCESS)\w")
_SLOT_ID: Final = re.compile(rb"Slot_Id>([\w-]+)<")


class Rejected(Exception):  # an expected outcome under overload
    """medmost rejected a request, or did not respond in time."""


class Outcome(NamedTuple):
    """A finished session. `waited_seconds` excludes pauses. `rejected_at` is a step, or empty."""

    ended_at: float
    waited_seconds: float
    rejected_at: str


class Session:
    """One citizen's requests for a visit to their own doctor. Each must offer what the next one selects."""

    def __init__(
        self, http: aiohttp.ClientSession, address: str, population: Population, person: int
    ) -> None:
        self._http = http
        self._address = address
        self._id = str(uuid.uuid4())
        self.policy = population.fields("policy", person)
        slot = population.fields("slot", person * PER_PERSON["slot"])
        self._schedule = population.fields("schedule", int(slot["schedule_id"].removeprefix("sch-")))
        self._day = date.fromisoformat(slot["starts_at"][:10])
        self.waited_seconds = 0.0
        self.free_slots: list[str] = []

    async def send(self, step: str, slot: str = "") -> None:
        """Send a request. Raise `RuntimeError` if a successful response is wrong."""
        fields, expected = self._request(step, slot)
        body = build_request(step, {"Session_ID": self._id, **fields}, V2)
        headers = {"Content-Type": "text/xml; charset=utf-8", "SOAPAction": f'"{step}"'}
        started_at = time.monotonic()
        try:
            async with self._http.post(self._address, data=body, headers=headers) as response:
                text = await response.read()
        except (aiohttp.ClientError, TimeoutError) as error:
            raise Rejected(f"{step}: {error!r}") from None
        finally:
            self.waited_seconds += time.monotonic() - started_at
        if not response.ok or _FAILURE.search(text[:2000]):
            raise Rejected(f"{step}: {text.decode()[:2000]}")
        if expected.encode() not in text:
            raise RuntimeError(f"the response to {step} does not contain {expected}")
        if step == "GetScheduleInfo":
            self.free_slots = [name.decode() for name in _SLOT_ID.findall(text)]

    def _request(self, step: str, slot: str) -> tuple[Mapping[str, Any], str]:
        """Return the fields of a request, and a text that its response must contain."""
        clinic = self._schedule["organization_oid"]
        doctor = self._schedule["doctor_snils"]
        post = {"Post": {"Post_Id": DISTRICT_INTERNIST}}
        period = {"Start_Date_Range": str(self._day - SEARCH_PERIOD), "End_Date_Range": str(self._day)}
        patient = {
            "OMS_Number": self.policy["policy_number"],
            "First_Name": self.policy["first_name"],
            "Last_Name": self.policy["last_name"],
            "Birth_Date": self.policy["birth_date"],
        }
        requests: tuple[tuple[Mapping[str, Any], str], ...] = (
            ({"Patient_Data": patient}, "Patient_Id>"),
            ({}, f">{clinic}<"),
            ({"MO_Id": clinic}, f">{DISTRICT_INTERNIST}<"),
            ({"Service_Posts": post, "MO_OID_List": {"MO_OID": clinic}} | period, f">{doctor}<"),
            ({"Specialist_SNILS": doctor, "MO_OID": clinic, "Service_Post": post} | period, "Slot_Id>"),
            ({"Slot_Id": slot}, "Book_Id_Mis>"),
        )
        return requests[STEPS.index(step)]


def hub_client() -> aiohttp.ClientSession:
    """Return a client that reuses its connections, but closes an idle one before the server does."""
    return aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(limit=0, keepalive_timeout=2),
        timeout=aiohttp.ClientTimeout(total=TIMEOUT_SECONDS),
    )


class Citizens:
    """The people of a city. Their sessions alternate between the workers, and each wants another slot."""

    def __init__(self, http: aiohttp.ClientSession, population: Population, addresses: Sequence[str]) -> None:
        self.addresses = addresses
        self._sessions: Iterator[Session] = (
            Session(
                http, self.addresses[n % len(self.addresses)], population, n * _STRIDE % population.people
            )
            for n in count()
        )
        self._chosen_slots: set[str] = set()
        self._random = Random(1)
        self.confirmed_policies: list[str] = []
        self.last_rejection = ""

    def next_session(self) -> Session:
        return next(self._sessions)

    async def book(self, pause_seconds: float = 0.0, leave_at: float = float("inf")) -> Outcome | None:
        """Run a session with pauses of this average length. Return None if it outlasts `leave_at`."""
        session = self.next_session()
        for step in STEPS:
            if step != STEPS[0]:
                await asyncio.sleep(pause_seconds * self._random.uniform(0.5, 1.5))
            if time.monotonic() > leave_at:
                return None
            try:
                await session.send(step, self._choose_slot(session) if step == STEPS[-1] else "")
            except Rejected as rejection:
                self.last_rejection = str(rejection)
                return Outcome(time.monotonic(), session.waited_seconds, step)
        self.confirmed_policies.append(session.policy["policy_number"])
        return Outcome(time.monotonic(), session.waited_seconds, "")

    def _choose_slot(self, session: Session) -> str:
        for slot in session.free_slots:
            if slot not in self._chosen_slots:
                self._chosen_slots.add(slot)
                return slot
        raise RuntimeError("a doctor has no free slot left; raise --bookings, which also sets the people")

    async def back_to_back(self, max_concurrent: int, sessions: int, seconds: float) -> list[Outcome]:
        """Keep medmost busy with sessions without pauses: at most `sessions`, and none after `seconds`.

        The concurrency follows their duration, because sessions that miss a deadline would lower the result.
        """
        stop_at = time.monotonic() + seconds
        concurrency = min(max_concurrent, INITIAL_CONCURRENCY)
        outcomes: list[Outcome] = []
        running: set[asyncio.Task[Outcome | None]] = set()
        while True:
            free = min(concurrency, sessions - len(outcomes)) - len(running)
            if time.monotonic() < stop_at:
                running |= {asyncio.create_task(self.book()) for _ in range(free)}
            if not running:
                return outcomes
            done, running = await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
            for outcome in filter(None, (task.result() for task in done)):
                outcomes.append(outcome)
                has_room = not outcome.rejected_at and outcome.waited_seconds < BUSY_SESSION_SECONDS
                concurrency = min(max_concurrent, concurrency + 1) if has_room else max(2, concurrency - 1)

    async def at_rate(self, per_second: float, seconds: float, pause_seconds: float) -> list[Outcome]:
        """Start sessions at a steady rate, and return those that end while others are still arriving."""
        leave_at = time.monotonic() + seconds

        async def arrive(position: int) -> Outcome | None:
            await asyncio.sleep(position / per_second)
            return await self.book(pause_seconds, leave_at)

        outcomes = await asyncio.gather(*map(arrive, range(round(per_second * seconds))))
        return [outcome for outcome in outcomes if outcome is not None and outcome.ended_at <= leave_at]
