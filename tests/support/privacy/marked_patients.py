"""Patients whose records have a unique mark in every state, and whose consents end in every way.

Release 0.8.0 runs this file as a script to create a database, so it uses only what that release has.
"""

import asyncio
import pickle
import sys
from datetime import timedelta
from pathlib import Path
from typing import Any

from medmost.config.settings import GateSettings
from medmost.domain.consents.consent import LAST_DAY, moscow_date
from medmost.domain.record import BOTH, Side
from medmost.store.records.consents import links
from medmost.sync.commit import review_links
from medmost.sync.rereads.patient_links import read_pending_records
from support.console.server import ConsoleEnv, console_env
from support.memory.double_entry import Clerks
from support.memory.patients import document, release_stops, result

ENDED = ("withdrawn", "expired", "adult", "erased")
LINKED = (*ENDED, "current")
NUMBERS = {name: f"77{index:014}" for index, name in enumerate((*LINKED, "unlinked"), 1)}
CLOSED_STATES = ("deleted", "refiled", "vaccination", "unbooked")
OPEN_STATES = ("synced", "restricted", "invalid", "rejected", "error", "declined", "sampled", "differing")
DAYS_LATER = 5


def mark(patient: str, state: str) -> str:
    return f"mark-{patient}-{state}"


class MarkedPatients(Clerks):
    def __init__(self, server: ConsoleEnv) -> None:
        super().__init__(server.backend, GateSettings(profile="demo", people=1, patience=0, sample=200))
        self.server = server
        self.today = moscow_date(self.env.context.clock.now())
        self.links: dict[str, int] = {}
        self.env.skip_waits()

    def skip(self, seconds: float) -> None:
        self.env.context.clock.skipped_seconds += seconds

    async def synchronize(self) -> None:
        await self.env.synchronize()
        await release_stops(self.env)
        await self.env.synchronize()

    async def run_background_work(self) -> None:
        await read_pending_records(self.env.context, self.env.database, self.env.engine.pollers)

    def add_result(self, patient: str, state: str, **fields: Any) -> str:
        doc = result(NUMBERS[patient], f"{patient}-{state}", conclusion=mark(patient, state), **fields)
        return self.env.emias.put("result", doc)

    def book(self, side: Side, patient: str, state: str, hour: int = 10) -> str:
        day = self.today + timedelta(20 + LINKED.index(patient))
        fields = {"starts_at": f"{day}T{hour}:00:00+03:00", "ends_at": f"{day}T{hour}:12:00+03:00"}
        fields |= {"policy_number": NUMBERS[patient], "comment": mark(patient, state), "status": "booked"}
        return self.env.systems[side].put("visit", document("visit", side, cancel_reason=None, **fields))

    async def register(self) -> None:
        context = self.env.context
        soon = self.today + timedelta(2)
        soon += timedelta((soon.month, soon.day) == (2, 29))
        for index, (patient, number) in enumerate(NUMBERS.items()):
            born = soon.replace(year=soon.year - (18 if patient == "adult" else 30 + index))
            person = {"birth_date": str(born), "snils": None, "email": f"{mark(patient, 'card')}@example.org"}
            self.env.emias.put("policy", document("policy", Side.EMIAS, policy_number=number, **person))
        await self.env.synchronize()

        def link(tx: Any) -> None:
            for patient in LINKED:
                consent = {LAST_DAY: str(soon)} if patient == "expired" else {}
                paper = {"account": patient, "policy_number": NUMBERS[patient], "consent": consent}
                self.links[patient] = links.add(
                    tx, context.cipher, consent_hash="", at=context.clock.now(), **paper
                )
            review_links(tx, context, self.links.values())

        await self.env.database.write(link)

    async def enter_records(self) -> list[tuple[Side, str, str, str]]:
        """Enter the records that are synchronized or held. Return those that `close_records` removes."""
        closing = []
        for patient in LINKED:
            self._reject(Side.GOSUSLUGI, "result", mark(patient, "rejected"), mark(patient, "error"))
            self._reject(Side.EMIAS, "visit", mark(patient, "declined"), mark(patient, "declined"))
            self.add_result(patient, "synced")
            self.add_result(patient, "rejected")
            self.add_result(patient, "restricted", access_label="restricted")
            self.env.emias.edit("result", self.add_result(patient, "invalid"), status="UNHEARD_OF")
            self.book(Side.GOSUSLUGI, patient, "declined", 11)
            fields = {"policy_number": NUMBERS[patient], "reaction": mark(patient, "vaccination")}
            closing += [
                (Side.EMIAS, "result", self.add_result(patient, "deleted"), "delete"),
                (Side.EMIAS, "result", self.add_result(patient, "refiled"), "refile"),
                (Side.EMIAS, "vaccination", self.enter(Side.EMIAS, "vaccination", **fields), "delete"),
                (Side.GOSUSLUGI, "visit", self.book(Side.GOSUSLUGI, patient, "unbooked"), "delete"),
            ]
        await self.synchronize()
        return closing

    def _reject(self, side: Side, kind: str, value: str, text: str) -> None:
        self.env.systems[side].reject_writes(kind, reason=text, when=lambda doc: value in str(doc))

    async def close_records(self, closing: list[tuple[Side, str, str, str]]) -> None:
        for side, kind, ref, action in closing:
            if action == "refile":
                self.change(side, kind, ref, policy_number=NUMBERS["unlinked"])
            else:
                self.env.systems[side].remove(kind, ref)
        await self.synchronize()

    async def run_trials(self, patients: tuple[str, ...] = LINKED) -> None:
        """Give each patient a sample, a difference in double entry and a finding of an audit."""
        await self.stage("result", "shadow")
        await self.stage("visit", "double-entry")
        for patient in patients:
            self.add_result(patient, "sampled")
            self.book(Side.GOSUSLUGI, patient, "differing", 12)
            await self.read()
            self.change(Side.EMIAS, "visit", self.book(Side.EMIAS, patient, "differing", 12), comment="other")
        await self.read()
        self.skip(self.env.context.entry_grace_seconds + 1)
        await self.read()
        await self.trials.check()
        for patient in patients:
            self.add_result(patient, "audited")
        await self.server.operate("audit", kind="result")

    async def end_consents(self) -> None:
        await self.server.operate("link.revoke", id=self.links["withdrawn"])
        await self.server.operate("person.erase", policy=NUMBERS["erased"])
        self.skip(DAYS_LATER * 86_400)
        await self.run_background_work()


async def _create_database(folder: Path) -> None:
    async with console_env(folder) as server:
        patients = MarkedPatients(server)
        await patients.register()
        await patients.close_records(await patients.enter_records())
        await patients.run_trials()
        await patients.end_consents()
        records = {side.value: server.backend.systems[side]._records for side in BOTH}
        (folder / "systems.pickle").write_bytes(pickle.dumps(records))


if __name__ == "__main__":
    asyncio.run(_create_database(Path(sys.argv[1])))
