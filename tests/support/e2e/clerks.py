"""Clerks who enter each policy at both systems and slip as often as they are told to;
they judge what is found.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable
from itertools import groupby
from typing import Any

from support.e2e.acting import ok
from support.e2e.processes import SYSTEMS, Body, Systems, command, until

SLIPS: dict[str, dict[str, Body]] = {  # what a tired clerk types, by field: at one side and at the other
    "phone": {"gosuslugi": {"Телефон": "+7(910)0000000"}, "emias": {"phone": "+79100000000"}},
    "birth_date": {"gosuslugi": {"Дата рождения": "12.03.1985"}, "emias": {"birthDate": "1985-03-12"}},
    "first_name": {"gosuslugi": {"Имя": "Алина"}, "emias": {"firstName": "Алина"}},
    "sex": {"gosuslugi": {"Пол": "Мужской"}, "emias": {"sex": "M"}},
}
MISTAKEN = """
extends: policy
fields:
  - name: sex
    codes:
      male: {gosuslugi: Женский, emias: M}
      female: {gosuslugi: Мужской, emias: F}
    examples: []
sample:
  gosuslugi: {Пол: Женский}
"""
"""An overlay that loads and is wrong: only people who enter the same record at both sides show it."""


def policy(number: str) -> dict[str, Body]:
    """The same policy as the people of each system enter it."""
    return {
        "gosuslugi": {
            "Номер полиса": number, "Вид полиса": "Полис ОМС единого образца", "Фамилия": "Воробьёва",
            "Имя": "Алёна",
            "Дата рождения": "15.03.1985", "Пол": "Женский", "Телефон": "+7(910)2206415",
            "Статус": "Действует",
        },
        "emias": {
            "policyNumber": number, "policyType": "3", "lastName": "Воробьёва", "firstName": "Алёна",
            "birthDate": "1985-03-15", "sex": "F", "phone": "+79102206415", "status": "ACTIVE",
        },
    }  # fmt: skip


async def shows(systems: Systems, *arguments: str, fits: Callable[[Any], bool], within: float = 120.0) -> Any:
    """Gives a command again and again until what it prints as JSON is as wanted; that."""
    said: Any = None

    async def look() -> bool:
        nonlocal said
        ran = await command(systems, *arguments)
        said = ran.json() if ran.out else ran.err
        if ran.out and fits(said):
            return True
        await asyncio.sleep(1)  # each look is a process of its own
        return False

    try:
        await until(look, f"medmost {' '.join(arguments)}", within)
    except AssertionError as error:
        raise AssertionError(f"{error}; it says {said}") from None
    return said


class Clerks:
    """`planted` is what they know of mistakes: end of the policy's number -> field, and who was wrong."""

    def __init__(self, systems: Systems, seed: int) -> None:
        self.systems, self.chance = systems, random.Random(seed)
        self.planted: dict[str, tuple[str, str]] = {}
        self._next = seed % 1000 * 10_000

    async def enter(self, many: int, *, slips: int = 0, wrong_field: str = "", asking: bool = False) -> None:
        """`slips` of them with a mistake at one side; `wrong_field`:
        medmost maps this one wrongly at present.

        `asking`: medmost carries a share by itself by now;
        a policy that it says is of that share is left to it.
        """
        erring = set(self.chance.sample(range(many), slips))
        for place in range(many):
            number = self._new_number()
            while asking and (await ok(self.systems, "entries", "needed", number))["policy"] == "once":
                number = self._new_number()
            docs = policy(number)
            if place in erring:
                field, side = self.chance.choice(sorted(SLIPS)), self.chance.choice(SYSTEMS)
                docs[side] |= SLIPS[field][side]
                self.planted[number[-4:]] = (field, side)
            elif wrong_field:
                self.planted[number[-4:]] = (wrong_field, "medmost")
            for side in self.chance.sample(SYSTEMS, 2):
                await self.systems.act(side, "POST", "policies", docs[side])

    def _new_number(self) -> str:
        self._next += 1
        return f"77564108{self._next:08}"

    async def judge(self) -> None:
        """Every mistake is on the list, and nothing else; each is answered for."""
        wanted = {end: [field] for end, (field, _) in self.planted.items()}

        def found(told: Any) -> bool:
            """An entry that was late on a slow machine is put right by itself."""
            return {row["key"][-4:]: row["fields"] for row in told["rows"]} == wanted

        rows = (await shows(self.systems, "entries", "list", "--limit", "500", "--json", fits=found))["rows"]
        answers = sorted((self.planted.pop(row["key"][-4:])[1], str(row["id"])) for row in rows)
        for verdict, some in groupby(answers, key=lambda answer: answer[0]):
            await ok(self.systems, "entries", "judge", verdict, *(id_ for _, id_ in some))
