"""Everything around medmost in one history: the clinic, the portal, the citizens and the doctor."""

import asyncio
import base64
import time
from collections import Counter
from contextlib import suppress
from itertools import count
from pathlib import Path

from medmost.domain.errors import MedmostError
from medmost.systems.signing.signer import make_signer
from simulation.federal.facts import Booking, Record, Visit, new_citizens
from simulation.federal.network import Network
from simulation.federal.portal import Hub, Registry
from simulation.federal.service import Killed, Service
from simulation.loop import SimLoop
from support.fakes.fer_hub import DOCTOR
from support.signing_keys import ecdsa_files


class World:
    def __init__(self, loop: SimLoop, directory: Path, clinic: str) -> None:
        self.loop = loop
        self.citizens = new_citizens()
        self.true_snils = {citizen.snils for citizen in self.citizens.values()}
        self.records: dict[str, Record] = {}
        self.bookings: dict[str, Booking] = {}
        self.unanswered_times: set[int] = set()  # bookings during which medmost died
        self.values = count(101)
        self.doctor_signs = True
        self.had_faults = False
        self.released_pairs: set[int | None] = set()
        self.story: list[str] = []
        self.problems: list[str] = []
        self.faults = Counter[str]()
        self.registry = Registry(self)
        self.service = Service(self, loop, directory, clinic)
        self.clinic = self.service.clinic
        self.network = Network(
            self, {"clinic": self.clinic.transport, "hub": Hub(self), "remd": self.registry}
        )
        self._doctor = make_signer("ecdsa", *map(str, ecdsa_files(directory, DOCTOR)))

    def note(self, text: str) -> None:
        self.story.append(f"{self.loop.now:8.0f} {text}")

    def count(self, fault: str, place: str) -> None:
        self.faults[fault] += 1
        self.note(f"{fault}: {place}")

    def report(self, invariant: str, text: str) -> None:
        """Record a violation that a later state cannot undo."""
        self.problems.append(f"{invariant}: {text}")
        self.note(f"PROBLEM {self.problems[-1]}")

    def visit_of(self, booking: Booking) -> Visit:
        return self.clinic.visits().get(booking.ref) or Visit(booking.ref, "deleted")

    def bookable_times(self) -> list[int]:
        return [at for at in self.clinic.free_times() if at > time.time() + 3 * 3600]

    async def live(self, rounds: int = 3, *, polls: bool = True) -> None:
        """Let medmost read the clinic. Then, in each round, the doctor signs and REMD works."""
        await self.service.revive()
        if polls:
            self.service.poll_now()
        for _ in range(rounds):
            await asyncio.sleep(4)
            with suppress(Killed):
                if self.doctor_signs:
                    await self._sign()
                await asyncio.sleep(1)
                if "remd" not in self.network.down:
                    await self.registry.work()
            await self.service.revive()

    async def _sign(self) -> None:
        for row in (await self.service.ask("documents.list"))["rows"]:
            try:
                file = (await self.service.ask("documents.show", id=row["id"]))["file"].encode()
                signature = base64.b64encode(await self._doctor.sign_cms(file)).decode()
                await self.service.ask("documents.sign", id=row["id"], signature=signature)
            except MedmostError as error:
                self.note(f"a signature is refused: {error.code}")
