"""Random days of documents: whatever the register does, and wherever medmost is killed, each linked patient's
document stands there once, in its latest version, and nobody else's ever.

`make simulate ARGS="--documents 100 --seed N"` plays as many days as one likes.
"""

from __future__ import annotations

import asyncio
import random
import re
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import structlog

from medmost.domain.record import Side
from medmost.features.documents.remd.client import load_error_actions
from medmost.store.records import links, pairs
from medmost.store.transaction import Transaction
from medmost.sync.inbound.patient_links import close_link
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost_stand.world.identifiers import snils
from support.documents.clinic import clinic, deliver, record, sign_all
from support.fakes.remd import Register
from support.memory.app import HandClock, Town, mappings
from support.memory.visits import ANNA

G, E = Side.GOSUSLUGI, Side.EMIAS
LINKED, WITHDRAWN, UNLINKED = ANNA, "7756410834100002", "7756410834100003"
SHARE = 0.2
"""How often each trouble strikes."""
KILLS = 0.03
"""How often medmost dies at a step: before and after each commit, and around each call.

There are so many steps of `OTHERS` that those get a fraction of it.
"""
OTHERS = ("Poller", "Deliverer", "read_", "absorb")
TEXTS = {"result": "conclusion", "vaccination": "series"}
"""The field of a kind that people correct."""


class Killed(BaseException):
    """The process has ended here. What it had committed stays."""


@dataclass
class Day:
    """What happened, and what is wrong with its end."""

    troubles: Counter[str] = field(default_factory=Counter)
    kills: Counter[str] = field(default_factory=Counter)
    story: list[str] = field(default_factory=list)
    wrong: list[str] = field(default_factory=list)


class _Process:
    """One life of medmost: it dies at a random step, and does nothing more then."""

    def __init__(self, here: Town, day: Day, rnd: random.Random, register: Register) -> None:
        self.dead, self.calm = False, False
        self._day, self._rnd = day, rnd
        database: Any = here.database
        self._write = database.write
        database.write = self._commit
        self.call = partial(self._step, "call", partial(Register.__call__, register))

    async def _commit(self, work: Callable[[Transaction], Any]) -> Any:
        name = getattr(getattr(work, "func", work), "__qualname__", "").partition(".<")[0]
        return await self._step(name, self._write, work)

    async def _step(self, name: str, act: Callable[[Any], Awaitable[Any]], about: Any) -> Any:
        self._perhaps_dies(f"before {name}")
        answer = await act(about)
        self._perhaps_dies(f"after {name}")
        return answer

    def _perhaps_dies(self, where: str) -> None:
        often = KILLS / 30 if any(name in where for name in OTHERS) else KILLS
        if not self.dead and not self.calm and self._rnd.random() < often:
            self.dead = True
            self._day.kills[where] += 1
            self._day.story.append(f"killed {where}")
        if self.dead:
            raise Killed


class _People:
    """Patients with an analysis and a vaccination each.

    One is linked, one withdraws the consent in the middle of the day, one was never asked.
    """

    def __init__(self, rnd: random.Random) -> None:
        self._rnd = rnd
        self.texts: dict[tuple[str, str], tuple[str, str]] = {}  # kind and ref -> patient and last text
        self.may_be_told: set[str] = set()  # of whom the register may hear: SNILS

    async def arrive(self, here: Town) -> None:
        policy = mappings()["policy"]
        example = {one.name: one.example for one in policy.rule.fields}
        self.may_be_told = {_digits(number) for number in (example["snils"], snils(2))}
        for number, patient in enumerate((WITHDRAWN, UNLINKED), 2):
            person = example | {"policy_number": patient, "snils": snils(number)}
            here.emias.put("policy", policy.write(E, person, None))
        await here.settles()
        await here.links(WITHDRAWN)
        for patient in (LINKED, WITHDRAWN, UNLINKED):
            for kind, name in TEXTS.items():
                values = {"policy_number": patient, name: "S0"}
                values |= {"document_id": f"LAB-{patient[-2:]}"} if kind == "result" else {}
                self.texts[kind, here.emias.put(kind, record(kind, **values))] = patient, "S0"

    def correct(self, here: Town, number: int) -> None:
        kind, ref = self._rnd.choice(sorted(self.texts))
        self.texts[kind, ref] = self.texts[kind, ref][0], f"S{number}"
        here.emias.edit(kind, ref, **{TEXTS[kind]: f"S{number}"})

    async def withdraw(self, here: Town) -> None:
        def end(tx: Transaction) -> None:
            for link in links.list_all(tx, here.context.cipher):
                if link.policy_number == WITHDRAWN:
                    close_link(tx, here.context, link.id, "anna")

        await here.database.write(end)
        self.may_be_told = {number for number in self.may_be_told if number != _digits(snils(2))}

    def wrong_in(self, register: Register) -> list[str]:
        """Compares what stands in the register with what EMIAS shows of the linked patient."""
        latest = [file.decode() for file in register.latest().values()]
        wrong = []
        for (kind, _), (patient, text) in self.texts.items():
            edition = {"result": "SPECIMENS", "vaccination": "IMM"}[kind]
            files = [file for file in latest if f'code="{edition}"' in file and patient in file]
            right = [file for file in files if re.search(rf"\b{text}\b", file)]
            if patient == LINKED and (len(files), len(right)) != (1, 1):
                wrong.append(f"{kind}: {len(files)} documents, {len(right)} of them with {text}")
            if patient == UNLINKED and files:
                wrong.append(f"{kind} of an unlinked patient is registered")
        return wrong


def _digits(number: str) -> str:
    return "".join(filter(str.isdigit, number))


async def play(seed: int, folder: Path, steps: int = 40) -> Day:
    """Plays one day."""
    rnd, clock, day, register = random.Random(seed), HandClock(), Day(), Register()
    people, codes, calm = _People(rnd), sorted(load_error_actions()), False

    def strikes(trouble: str) -> bool:
        struck = not calm and rnd.random() < SHARE
        day.troubles[trouble] += struck
        return struck

    def hears(_: str, patient: str) -> None:
        if patient not in people.may_be_told:
            day.wrong.append(f"the register hears of {patient}")

    register.chance, register.hears = strikes, hears
    register.refusal = lambda: rnd.choice(codes) if strikes("refusal") else ""
    remd, systems, number = register.at(folder), None, 0
    while True:
        async with clinic(folder, clock=clock, remd=remd, systems=systems) as here:
            if systems is None:
                await people.arrive(here)
            systems = here.systems
            register.calls(here)
            process = _Process(here, day, rnd, register)
            remd._soap._transport = process.call  # type: ignore[assignment]
            try:
                while number < steps:
                    number += 1
                    day.story.append(f"step {number}")
                    if rnd.random() < 0.5:
                        people.correct(here, number)
                    if number == steps // 2:
                        await people.withdraw(here)
                    await _works(here, folder, register, rnd)
                    clock.at += rnd.choice((1.0, 120.0, 700.0, 4000.0, 25_000.0))
                calm = process.calm = True
                for _ in range(25):
                    await here.database.write(partial(_release, here=here))
                    await _works(here, folder, register)
                    clock.at += 3601
                day.wrong += people.wrong_in(register)
                day.wrong += [
                    f"{kind}: {states}"
                    for kind in TEXTS
                    if set(states := await here.states(kind)) - {"level", "no_consent"}
                ]
                return day
            except Killed:
                for task in here.engine.deliverers[G]._in_flight:
                    task.cancel()


async def _works(here: Town, folder: Path, register: Register, rnd: random.Random | None = None) -> None:
    """One round of everybody's work. `rnd`: some of them are idle."""
    await deliver(here)
    if rnd is None or rnd.random() < 0.7:
        await sign_all(here, folder)
    if rnd is None or rnd.random() < 0.7:
        await register.work()


def _release(tx: Transaction, here: Town) -> None:
    """People look at what the register has refused, and let it go on."""
    work = UnitOfWork(tx, here.context, "test")
    work.load(pairs.ids_in_states(tx, list(TEXTS), ["refused"], 100))
    for row in work.rows.values():
        row.pair.refused = None
        replan(work, row)
    work.commit()


def main(first: int, days: int, say: Callable[[str], None]) -> int:
    """Plays so many days and tells what went wrong, with the seed."""
    structlog.configure(processors=[_silent])
    troubles, kills, wrong = Counter[str](), Counter[str](), 0
    for seed in range(first, first + days):
        with TemporaryDirectory() as folder:
            day = asyncio.run(play(seed, Path(folder)))
        troubles, kills, wrong = troubles + day.troubles, kills + day.kills, wrong + bool(day.wrong)
        if day.wrong:
            say("\n".join([f"seed {seed}:", *day.wrong, *day.story]))
    say(f"troubles: {dict(troubles)}\nkilled: {dict(kills)}\n{days} days from seed {first}, {wrong} wrong")
    return 1 if wrong else 0


def _silent(*_: Any) -> Any:
    raise structlog.DropEvent
