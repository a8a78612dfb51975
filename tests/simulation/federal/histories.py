"""Histories on the federal route: how they are generated, played and shrunk.

A history is a clinic and a list of events, written as "fhir: consent A, issue r1 A, cancel r1". Any part of a
history is also a history. After an event that ends with "!", the next one follows before medmost has polled.
"""

import random
import traceback
from collections import Counter
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Self

from simulation.database import memory_directory
from simulation.federal import events, oracle
from simulation.federal.clinics import CLINICS
from simulation.federal.events import EVENTS
from simulation.federal.service import Killed
from simulation.federal.world import World
from simulation.lasting_installation import virtual_time

MISTYPED_SNILS = "mistype-snils"
SEQUELS = {
    "withdraw": ("consent",),
    "erase": ("consent",),
    "restrict": ("letter-answered", "unrestrict"),
    "entered-in-error": ("reissue",),
    "clinic-moves": ("patient-called",),
}
"""Events that often follow another, and are otherwise too rare."""
LASTING_FAULTS = ("network-fails", "remd-fails", "crashes")
WAITS_SECONDS = (1200,)
WAITS_AFTER_FAULTS_SECONDS = (1200, 3700, *[22_000] * 4)
"""The pauses that medmost gets before a violation counts. It resends a lost document after six hours."""


@dataclass(frozen=True)
class History:
    clinic: str
    events: tuple[str, ...]

    @classmethod
    def parse(cls, text: str) -> Self:
        clinic, _, rest = text.partition(":")
        history = cls(clinic.strip(), tuple(part.strip() for part in rest.split(",") if part.strip()))
        if history.clinic not in CLINICS:
            raise ValueError(f"a history must start with one of {list(CLINICS)} and a colon")
        for event in history.events:
            name, *words = event.rstrip("!").split()
            if name not in EVENTS:
                raise ValueError(f"{name} is not an event; choose from {', '.join(EVENTS)}")
            if len(words) != len(EVENTS[name].subject.split()):
                raise ValueError(f"'{event}' has the wrong number of arguments")
        return history

    def __str__(self) -> str:
        return f"{self.clinic}: {', '.join(self.events)}"


@dataclass
class Outcome:
    problems: list[str]
    story: list[str]
    faults: Counter[str]
    documents: int  # the number of registered versions

    @property
    def invariants(self) -> set[str]:
        return {problem.partition(":")[0] for problem in self.problems}


def generate(seed: int, *, without: Collection[str] = (), mistypes_snils: bool = False) -> History:
    """Return a seed's history. Every third one has faults from its start."""
    rng = random.Random(seed)
    texts = [f"consent {name}" for name in "AB" if rng.random() < 0.85]
    weights = {name: event.weight for name, event in EVENTS.items()}
    if seed % 3 == 0:
        texts += [f"{name} {rng.randrange(1000)}" for name in LASTING_FAULTS if rng.random() < 0.6]
        weights["correct"] *= 4  # each correction sends a document through the faults
    names: dict[str, list[str]] = {"record": [], "booking": []}
    main_citizen = rng.choice("AB")
    for step in range(rng.randint(5, 12)):
        possible = {
            name: weights[name]
            for name, event in EVENTS.items()
            if (step or event.subject.startswith("new")) and names.get(event.subject, True)
        }
        (name,) = rng.choices(list(possible), list(possible.values()))
        citizen = main_citizen if rng.random() < 0.8 else rng.choice("AB")
        words = _arguments(rng, EVENTS[name].subject, citizen, names)
        texts.append(" ".join([name, *words]) + "!" * (rng.random() < 0.12))
        if rng.random() < 0.4:
            texts += [
                " ".join([sequel, *words * bool(EVENTS[sequel].subject)]) for sequel in SEQUELS.get(name, ())
            ]
    if mistypes_snils:
        texts.insert(rng.randint(2, len(texts)), "correct-snils B")
        texts.insert(0, f"{MISTYPED_SNILS} B")
    kept = (text for text in texts if text.rstrip("!").split()[0] not in without)
    return History(list(CLINICS)[seed % len(CLINICS)], tuple(kept))


def _arguments(rng: random.Random, subject: str, citizen: str, names: dict[str, list[str]]) -> list[str]:
    if subject.startswith("new"):
        known = names[subject.removeprefix("new ")]
        known.append(f"{'r' if subject == 'new record' else 'v'}{len(known) + 1}")
        return [known[-1], citizen]
    if subject in names:
        return [rng.choice(names[subject][-2:])]
    return {"citizen": [citizen], "seed": [str(rng.randrange(1000))], "": []}[subject]


def play(history: History) -> Outcome:
    with memory_directory() as directory, virtual_time() as (loop, patch):
        world = World(loop, Path(directory), history.clinic)
        world.service.connect(patch)
        for citizen in world.citizens.values():
            world.clinic.save_card(citizen)
        if history.events and history.events[0].startswith(MISTYPED_SNILS):  # the card was never right
            loop.run_until_complete(_apply(world, history.events[0]))
        world.service.install()
        try:
            loop.run_until_complete(_live_through(world, history))
        except Exception as error:
            world.note(traceback.format_exc())
            world.report("crash", repr(error))
        problems = world.problems + [f"crash: {error}" for error in loop.errors]
        return Outcome(
            list(dict.fromkeys(problems)), world.story, world.faults, len(world.registry.registered)
        )


async def _live_through(world: World, history: History) -> None:
    await world.service.start()
    try:
        await world.live(1)
        for text in history.events:
            await _apply(world, text)
            await (world.live(1, polls=False) if text.endswith("!") else world.live())
        await oracle.check_wrong_documents_now(world)
        await events.all_well(world)
        await world.live()
        violations = await oracle.final_violations(world)
        for seconds in WAITS_AFTER_FAULTS_SECONDS if world.had_faults else WAITS_SECONDS:
            if not violations:
                break
            world.loop.jump(seconds)
            await events.all_well(world)
            await world.live()
            violations = await oracle.final_violations(world)
        world.problems += violations
    finally:
        await world.service.stop()


async def _apply(world: World, text: str) -> None:
    name, *words = text.rstrip("!").split()
    event = EVENTS[name]
    known = world.citizens | world.records | world.bookings
    if event.subject == "seed":
        arguments = [int(words[0])]
    elif event.subject.startswith("new"):
        arguments = [words[0], known[words[1]]]
    else:
        arguments = [known.get(word) for word in words]
    if None not in arguments:
        world.note(f"EVENT {text}")
        world.had_faults |= event.is_fault
        with suppress(Killed):
            await event.action(world, *arguments)


def shrink(history: History, invariant: str) -> History:
    """Remove each event that the violation of an invariant does not need."""

    def fails(candidate: History) -> bool:
        return invariant in play(candidate).invariants

    for index in reversed(range(len(history.events))):
        if fails(shorter := replace(history, events=history.events[:index] + history.events[index + 1 :])):
            history = shorter
    calm = replace(history, events=tuple(text.rstrip("!") for text in history.events))
    return calm if calm != history and fails(calm) else history
