"""Randomized scenarios for document registration, with registry faults and medmost crashes.

At the end of a scenario, the latest version of each linked patient's document must be registered exactly
once. No document of an unlinked patient may ever be registered.

To run more scenarios, use `make simulate ARGS="--documents 100 --seed N"`.
"""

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
from medmost.features.federal.documents.remd.error_table import load_error_actions
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.patient_links import close_link
from medmost_stand.world.identifiers import snils
from support.documents.clinic import clinic, deliver, record, sign_all
from support.fakes.remd import Register
from support.memory.app import ManualClock, MemoryEnv, mappings
from support.memory.visits import ANNA
from support.stored_links import all_links

LINKED = ANNA
WITHDRAWN = "7756410834100002"
UNLINKED = "7756410834100003"
FAULT_PROBABILITY = 0.2
"""The probability of each fault, at each point where it can occur."""
KILL_PROBABILITY = 0.03
"""The probability of a crash before and after each commit and each call.

It is reduced for `FREQUENT_STEPS`, which would otherwise account for most crashes.
"""
MIN_KILLS = 6
"""A scenario is extended until it has had this many crashes."""
FREQUENT_STEPS = ("Poller", "Deliverer", "read_", "absorb")
TEXTS = {"result": "conclusion", "vaccination": "series"}
"""The field of each kind that users correct."""


class Killed(BaseException):
    """A simulated crash. Committed transactions are preserved."""


@dataclass
class ScenarioResult:
    """The events of a scenario and the invariant violations at its end."""

    faults: Counter[str] = field(default_factory=Counter)
    kills: Counter[str] = field(default_factory=Counter)
    history: list[str] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)


class _Process:
    """One run of medmost. It crashes at a random step, after which every step raises `Killed`."""

    def __init__(self, env: MemoryEnv, day: ScenarioResult, rng: random.Random, register: Register) -> None:
        self.dead = False
        self.kills_disabled = False
        self._day = day
        self._rnd = rng
        database: Any = env.database
        self._write = database.write
        database.write = self._commit
        self.call = partial(self._step, "call", partial(Register.__call__, register))

    async def _commit(self, work: Callable[[Transaction], Any]) -> Any:
        name = getattr(getattr(work, "func", work), "__qualname__", "").partition(".<")[0]
        return await self._step(name, self._write, work)

    async def _step(self, name: str, operation: Callable[[Any], Awaitable[Any]], argument: Any) -> Any:
        self._maybe_crash(f"before {name}")
        result = await operation(argument)
        self._maybe_crash(f"after {name}")
        return result

    def _maybe_crash(self, step: str) -> None:
        probability = (
            KILL_PROBABILITY / 30 if any(name in step for name in FREQUENT_STEPS) else KILL_PROBABILITY
        )
        if not self.dead and not self.kills_disabled and self._rnd.random() < probability:
            self.dead = True
            self._day.kills[step] += 1
            self._day.history.append(f"killed {step}")
        if self.dead:
            raise Killed


class _Patients:
    """Three patients, each with a lab result and a vaccination.

    The first is linked, the second withdraws consent halfway through the scenario, and the third is never
    linked.
    """

    def __init__(self, rng: random.Random) -> None:
        self._rnd = rng
        self.texts: dict[tuple[str, str], tuple[str, str]] = {}  # kind and ref -> patient and last text
        self.consenting: set[str] = set()  # the SNILS of the patients whose data the registry may receive

    async def register(self, env: MemoryEnv) -> None:
        policy = mappings()["policy"]
        example = {rule.name: rule.example for rule in policy.rule.fields}
        self.consenting = {_digits(number) for number in (example["snils"], snils(2))}
        for number, patient in enumerate((WITHDRAWN, UNLINKED), 2):
            person = example | {"policy_number": patient, "snils": snils(number)}
            env.emias.put("policy", policy.write(Side.EMIAS, person, None))
        await env.synchronize()
        await env.link(WITHDRAWN)
        for patient in (LINKED, WITHDRAWN, UNLINKED):
            for kind, name in TEXTS.items():
                values = {"policy_number": patient, name: "S0"}
                values |= {"document_id": f"LAB-{patient[-2:]}"} if kind == "result" else {}
                self.texts[kind, env.emias.put(kind, record(kind, **values))] = patient, "S0"

    def correct(self, env: MemoryEnv, number: int) -> None:
        kind, ref = self._rnd.choice(sorted(self.texts))
        self.texts[kind, ref] = self.texts[kind, ref][0], f"S{number}"
        env.emias.edit(kind, ref, **{TEXTS[kind]: f"S{number}"})

    async def withdraw(self, env: MemoryEnv) -> None:
        def close(tx: Transaction) -> None:
            for link in all_links(tx, env.context.cipher):
                if link.policy_number == WITHDRAWN:
                    close_link(tx, env.context, link.id, "anna")

        await env.database.write(close)
        self.consenting = {number for number in self.consenting if number != _digits(snils(2))}

    def check(self, register: Register) -> list[str]:
        """Compare the registered documents with the records in EMIAS, and return the violations."""
        latest = [file.decode() for file in register.latest().values()]
        errors = []
        for (kind, _), (patient, text) in self.texts.items():
            edition = {"result": "SPECIMENS", "vaccination": "IMM"}[kind]
            files = [file for file in latest if f'code="{edition}"' in file and patient in file]
            current = [file for file in files if re.search(rf"\b{text}\b", file)]
            if patient == LINKED and (len(files), len(current)) != (1, 1):
                errors.append(f"{kind}: {len(files)} documents, {len(current)} of them with {text}")
            if patient == UNLINKED and files:
                errors.append(f"{kind} of an unlinked patient is registered")
        return errors


def _digits(number: str) -> str:
    return "".join(filter(str.isdigit, number))


async def run_scenario(seed: int, folder: Path, steps: int = 40) -> ScenarioResult:
    """Run one scenario."""
    rng = random.Random(seed)
    clock = ManualClock()
    day = ScenarioResult()
    register = Register()
    patients = _Patients(rng)
    codes = sorted(load_error_actions())
    faults_disabled = False

    def has_fault(fault: str) -> bool:
        injected = not faults_disabled and rng.random() < FAULT_PROBABILITY
        day.faults[fault] += injected
        return injected

    def check_consent(_: str, patient: str) -> None:
        if patient not in patients.consenting:
            day.errors.append(f"the registry received data of {patient}")

    register.has_fault = has_fault
    register.on_receive = check_consent
    register.rejection_code = lambda: rng.choice(codes) if has_fault("refusal") else ""
    remd = register.at(folder)
    systems = None
    number = 0
    while True:
        async with clinic(folder, clock=clock, remd=remd, systems=systems) as env:
            if systems is None:
                await patients.register(env)
            systems = env.systems
            register.connect(env)
            process = _Process(env, day, rng, register)
            remd._soap._transport = process.call  # type: ignore[assignment]
            try:
                # Threads affect the number of commits, so a seed does not fix the number of crashes.
                while number < (steps if day.kills.total() >= MIN_KILLS else 3 * steps):
                    number += 1
                    day.history.append(f"step {number}")
                    if rng.random() < 0.5:
                        patients.correct(env, number)
                    if number == steps // 2:
                        await patients.withdraw(env)
                    await _run_cycle(env, folder, register, rng)
                    clock.at += rng.choice((1.0, 120.0, 700.0, 4000.0, 25_000.0))
                faults_disabled = process.kills_disabled = True
                for _ in range(25):
                    await env.database.write(partial(_release, env=env))
                    await _run_cycle(env, folder, register)
                    clock.at += 3601
                day.errors += patients.check(register)
                day.errors += [
                    f"{kind}: {states}"
                    for kind in TEXTS
                    if set(states := await env.states(kind)) - {"level", "no_consent"}
                ]
                return day
            except Killed:
                for task in env.engine.deliverers[Side.GOSUSLUGI]._in_flight:
                    task.cancel()


async def _run_cycle(
    env: MemoryEnv, folder: Path, register: Register, rng: random.Random | None = None
) -> None:
    """Run delivery, signing and the registry once. With `rng`, the last two are sometimes skipped."""
    await deliver(env)
    if rng is None or rng.random() < 0.7:
        await sign_all(env, folder)
    if rng is None or rng.random() < 0.7:
        await register.work()


def _release(tx: Transaction, env: MemoryEnv) -> None:
    """Retry the documents that the registry rejected, as an operator would."""
    work = UnitOfWork(tx, env.context, "test")
    work.load(pairs.ids_in_states(tx, list(TEXTS), ["refused"], 100))
    for row in work.rows.values():
        row.pair.rejection = None
        if row.pair.retraction == "failed" and not work.linked(row.patient_index):
            row.pair.retraction = "confirmed"  # corrected after the consent ended, and withdrawn by hand
        replan(work, row)
    work.save()


def main(first: int, days: int, report: Callable[[str], None]) -> int:
    """Run `days` scenarios, report each failure with its seed, and return the exit code."""
    structlog.configure(processors=[_drop_log_event])
    faults = Counter[str]()
    kills = Counter[str]()
    failed = 0
    for seed in range(first, first + days):
        with TemporaryDirectory() as folder:
            day = asyncio.run(run_scenario(seed, Path(folder)))
        faults = faults + day.faults
        kills = kills + day.kills
        failed = failed + bool(day.errors)
        if day.errors:
            report("\n".join([f"seed {seed}:", *day.errors, *day.history]))
    report(f"faults: {dict(faults)}\nkilled: {dict(kills)}\n{days} days from seed {first}, {failed} failed")
    return 1 if failed else 0


def _drop_log_event(*_: Any) -> Any:
    raise structlog.DropEvent
