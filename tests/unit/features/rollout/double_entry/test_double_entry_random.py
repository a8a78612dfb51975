"""Randomized double-entry test: every planted mistake is found exactly once, with no false positives."""

import random
from pathlib import Path

import pytest

from medmost.domain.record import Side
from support.memory.double_entry import Clerks, clerks

pytestmark = pytest.mark.slow

VALUES = {
    "phone": ("+79161112233", "+79161112234"),
    "email": ("anna@example.ru", "ana@example.ru"),
    "insurer_name": ("АО «Первая»", "АО «Вторая»"),
    "valid_to": ("2041-12-31", "2042-12-31"),
}
"""The correct value and a mistyped value for each field."""


class DataEntryDay:
    """A simulated day of data entry.

    `planted` maps the last digits of a policy number to the fields that should be reported as different.
    """

    def __init__(self, people: Clerks, seed: int) -> None:
        self.clerks = people
        self.rng = random.Random(seed)
        self.matching: list[dict[Side, str]] = []
        self.planted: dict[str, set[str]] = {}
        self.number = 0

    async def sometimes_read(self) -> None:
        if self.rng.random() < 0.4:
            await self.clerks.read()

    async def enter(self) -> None:
        """Enter a new record in both systems, in random order.

        The second entry is sometimes mistyped or omitted.
        """
        self.number += 1
        number = f"77564108341{self.number:05}"
        first, second = self.rng.sample((Side.GOSUSLUGI, Side.EMIAS), 2)
        birth_date = f"19{30 + self.number}-0{1 + self.number % 9}-15"
        fields = {
            "policy_number": number,
            "snils": None,
            "phone": VALUES["phone"][0],
            "birth_date": birth_date,
        }
        refs = {first: self.clerks.enter(first, "policy", **fields)}
        await self.sometimes_read()
        outcome = self.rng.choice(("right", "right", "right", "right", "slip", "key", "forgotten"))
        if outcome == "forgotten":
            self.planted[number[-5:]] = {"*"}
            return
        field = self.rng.choice(sorted(VALUES))
        if outcome == "slip":
            self.planted[number[-5:]] = {field}
            fields[field] = VALUES[field][1]
        elif outcome == "key":
            self.planted[number[-5:]] = {"policy_number"}
            fields["policy_number"] = f"77564108342{self.number:05}"
        refs[second] = self.clerks.enter(second, "policy", **fields)
        await self.sometimes_read()
        if outcome == "right":
            self.matching.append({**refs})

    async def change(self) -> None:
        """Change one field of a matching record in both systems.

        The second change is sometimes mistyped or omitted.
        """
        if not self.matching:
            return
        refs = self.matching.pop(self.rng.randrange(len(self.matching)))
        number = self.clerks.env.emias.doc("policy", refs[Side.EMIAS])["policyNumber"][-5:]
        first, second = self.rng.sample((Side.GOSUSLUGI, Side.EMIAS), 2)
        field = self.rng.choice(("email", "insurer_name", "valid_to"))
        await self.clerks.read()
        self.clerks.change(first, "policy", refs[first], **{field: VALUES[field][0]})
        await self.sometimes_read()
        outcome = self.rng.choice(("right", "right", "slip", "forgotten"))
        if outcome != "right":
            self.planted[number] = {field}
        if outcome != "forgotten":
            self.clerks.change(second, "policy", refs[second], **{field: VALUES[field][outcome == "slip"]})
        await self.sometimes_read()


@pytest.mark.parametrize("seed", [1, None])
@pytest.mark.ci_variants(first=1)
async def test_every_mistake_is_found_once(tmp_path: Path, seed: int | None) -> None:
    seed = random.SystemRandom().randrange(10**6) if seed is None else seed
    async with clerks(tmp_path) as team:
        await team.stage("policy", "double-entry")
        day = DataEntryDay(team, seed)
        for _ in range(60):
            await (day.enter() if day.rng.random() < 0.7 else day.change())
        await team.read()
        await team.expire_grace_period()
        await team.expire_grace_period()
        numbers = {
            row[0]: row[1]
            for side, name in ((Side.GOSUSLUGI, "Номер полиса"), (Side.EMIAS, "policyNumber"))
            for ref in team.env.systems[side].refs("policy")
            for row in [((side, ref), team.env.systems[side].doc("policy", ref)[name][-5:])]
        }
        refs = await team.env.database.read(
            lambda tx: {id_: (g, e) for id_, g, e in tx.execute("SELECT id, g_ref, e_ref FROM pair")}
        )
        detected: dict[str, set[str]] = {}
        for comparison in await team.comparisons():
            gosuslugi_ref, emias_ref = refs[comparison.pair]
            number = (
                numbers[(Side.GOSUSLUGI, gosuslugi_ref)]
                if gosuslugi_ref
                else numbers[(Side.EMIAS, emias_ref)]
            )
            assert number not in detected, (seed, comparison)
            detected[number] = set(comparison.differing)
        assert detected == day.planted, f"seed {seed}"
        assert team.env.emias.written() == team.env.gosuslugi.written() == []
