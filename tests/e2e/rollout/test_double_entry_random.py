"""Clerks enter, change and forget by chance: every slip is found once, and nothing else is."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from medmost.domain.record import Side
from support.memory.double_entry import Clerks, E, G, clerks

VALUES = {
    "phone": ("+79161112233", "+79161112234"),
    "email": ("anna@example.ru", "ana@example.ru"),
    "insurer_name": ("АО «Первая»", "АО «Вторая»"),
    "valid_to": ("2041-12-31", "2042-12-31"),
}
"""Field -> what is right, and what a tired clerk types."""


class Day:
    """What the clerks do in one day, and what ought to be found of it: end of the number -> fields."""

    def __init__(self, people: Clerks, seed: int) -> None:
        self.people, self.chance = people, random.Random(seed)
        self.level: list[dict[Side, str]] = []
        self.planted: dict[str, set[str]] = {}
        self.number = 0

    async def sometimes_read(self) -> None:
        if self.chance.random() < 0.4:
            await self.people.read()

    async def enter(self) -> None:
        """A new record at both sides, in either order;
        one in four with a slip, some forgotten at the second side.
        """
        self.number += 1
        number = f"77564108341{self.number:05}"
        first, second = self.chance.sample((G, E), 2)
        born = f"19{30 + self.number}-0{1 + self.number % 9}-15"
        given = {"policy_number": number, "snils": None, "phone": VALUES["phone"][0], "birth_date": born}
        refs = {first: self.people.enter(first, "policy", **given)}
        await self.sometimes_read()
        what = self.chance.choice(("right", "right", "right", "right", "slip", "key", "forgotten"))
        if what == "forgotten":
            self.planted[number[-5:]] = {"*"}
            return
        field = self.chance.choice(sorted(VALUES))
        if what == "slip":
            self.planted[number[-5:]] = {field}
            given[field] = VALUES[field][1]
        elif what == "key":
            self.planted[number[-5:]] = {"policy_number"}
            given["policy_number"] = f"77564108342{self.number:05}"
        refs[second] = self.people.enter(second, "policy", **given)
        await self.sometimes_read()
        if what == "right":
            self.level.append({**refs})

    async def change(self) -> None:
        """One field of a record that is level changes at both sides,
        or is forgotten or mistyped at the second.
        """
        if not self.level:
            return
        refs = self.level.pop(self.chance.randrange(len(self.level)))
        number = self.people.here.emias.doc("policy", refs[E])["policyNumber"][-5:]
        first, second = self.chance.sample((G, E), 2)
        field = self.chance.choice(("email", "insurer_name", "valid_to"))
        await self.people.read()
        self.people.change(first, "policy", refs[first], **{field: VALUES[field][0]})
        await self.sometimes_read()
        what = self.chance.choice(("right", "right", "slip", "forgotten"))
        if what != "right":
            self.planted[number] = {field}
        if what != "forgotten":
            self.people.change(second, "policy", refs[second], **{field: VALUES[field][what == "slip"]})
        await self.sometimes_read()


@pytest.mark.parametrize("seed", [1, None])
async def test_every_slip_is_found_once(tmp_path: Path, seed: int | None) -> None:
    seed = random.SystemRandom().randrange(10**6) if seed is None else seed
    async with clerks(tmp_path) as people:
        await people.stage("policy", "double-entry")
        day = Day(people, seed)
        for _ in range(60):
            await (day.enter() if day.chance.random() < 0.7 else day.change())
        await people.read()
        await people.over()
        await people.over()
        numbers = {
            row[0]: row[1]
            for side, name in ((G, "Номер полиса"), (E, "policyNumber"))
            for ref in people.here.systems[side].refs("policy")
            for row in [((side, ref), people.here.systems[side].doc("policy", ref)[name][-5:])]
        }
        refs = await people.here.database.read(
            lambda tx: {id_: (g, e) for id_, g, e in tx.execute("SELECT id, g_ref, e_ref FROM pair")}
        )
        found: dict[str, set[str]] = {}
        for one in await people.found():
            g, e = refs[one.pair]
            number = numbers[(G, g)] if g else numbers[(E, e)]
            assert number not in found, (seed, one)
            found[number] = set(one.differing)
        assert found == day.planted, f"seed {seed}"
        assert people.here.emias.written() == people.here.gosuslugi.written() == []
