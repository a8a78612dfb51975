"""Simulated clerks who enter each policy in both systems, make typos, and review the reported differences."""

import asyncio
import random
from collections.abc import Callable
from itertools import groupby
from typing import Any

from support.e2e.processes import SYSTEMS, Body, Systems, command, until
from support.e2e.user_actions import ok

TYPOS: dict[str, dict[str, Body]] = {  # the mistyped value by field and system
    "phone": {"gosuslugi": {"Телефон": "+7(910)0000000"}, "emias": {"phone": "+79100000000"}},
    "birth_date": {"gosuslugi": {"Дата рождения": "12.03.1985"}, "emias": {"birthDate": "1985-03-12"}},
    "first_name": {"gosuslugi": {"Имя": "Алина"}, "emias": {"firstName": "Алина"}},
    "sex": {"gosuslugi": {"Пол": "Мужской"}, "emias": {"sex": "M"}},
}
FAULTY_MAPPING = """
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
"""An overlay that is valid but wrong. Only double entry can reveal the mistake."""


def policy(number: str) -> dict[str, Body]:
    """Return the same policy as the users of each system enter it."""
    return {
        "gosuslugi": {
            "Номер полиса": number,
            "Вид полиса": "Полис ОМС единого образца",
            "Фамилия": "Воробьёва",
            "Имя": "Алёна",
            "Дата рождения": "15.03.1985",
            "Пол": "Женский",
            "Телефон": "+7(910)2206415",
            "Статус": "Действует",
        },
        "emias": {
            "policyNumber": number,
            "policyType": "3",
            "lastName": "Воробьёва",
            "firstName": "Алёна",
            "birthDate": "1985-03-15",
            "sex": "F",
            "phone": "+79102206415",
            "status": "ACTIVE",
        },
    }


async def wait_for_output(
    systems: Systems, *arguments: str, condition: Callable[[Any], bool], within: float = 120.0
) -> Any:
    """Repeat a command until its JSON output satisfies `condition`, and return that output."""
    last_result: Any = None

    async def check() -> bool:
        nonlocal last_result
        result = await command(systems, *arguments)
        last_result = result.json() if result.out else result.err
        if result.out and condition(last_result):
            return True
        await asyncio.sleep(1)  # each attempt starts a process
        return False

    try:
        await until(check, f"medmost {' '.join(arguments)}", within)
    except AssertionError as error:
        raise AssertionError(f"{error}; last output: {last_result}") from None
    return last_result


class Clerks:
    """The clerks. `planted` maps the last digits of a policy number to the wrong field and its source."""

    def __init__(self, systems: Systems, seed: int) -> None:
        self.systems = systems
        self.chance = random.Random(seed)
        self.planted: dict[str, tuple[str, str]] = {}
        self._next = seed % 1000 * 10_000

    async def enter(
        self, count: int, *, typos: int = 0, wrong_field: str = "", skip_synced: bool = False
    ) -> None:
        """Enter `count` policies in both systems.

        Args:
            slips: The number of policies that have a typo in one system.
            wrong_field: A field that medmost currently maps incorrectly.
            asking: Skip the policy numbers that medmost already synchronizes in a partial rollout.
        """
        typo_indexes = set(self.chance.sample(range(count), typos))
        for index in range(count):
            number = self._new_number()
            while skip_synced and (await ok(self.systems, "entries", "needed", number))["policy"] == "once":
                number = self._new_number()
            docs = policy(number)
            if index in typo_indexes:
                field = self.chance.choice(sorted(TYPOS))
                side = self.chance.choice(SYSTEMS)
                docs[side] |= TYPOS[field][side]
                self.planted[number[-4:]] = (field, side)
            elif wrong_field:
                self.planted[number[-4:]] = (wrong_field, "medmost")
            for side in self.chance.sample(SYSTEMS, 2):
                await self.systems.as_user(side, "POST", "policies", docs[side])

    def _new_number(self) -> str:
        self._next += 1
        return f"77564108{self._next:08}"

    async def review(self) -> None:
        """Wait until exactly the planted mistakes are listed, and record a verdict for each."""
        expected = {side: [field] for side, (field, _) in self.planted.items()}

        def has_all_differences(report: Any) -> bool:
            """On a slow machine, a late entry may be listed temporarily."""
            return {row["key"][-4:]: row["fields"] for row in report["rows"]} == expected

        rows = (
            await wait_for_output(
                self.systems, "entries", "list", "--limit", "500", "--json", condition=has_all_differences
            )
        )["rows"]
        verdicts = sorted((self.planted.pop(row["key"][-4:])[1], str(row["id"])) for row in rows)
        for verdict, group in groupby(verdicts, key=lambda item: item[0]):
            await ok(self.systems, "entries", "judge", verdict, *(id_ for _, id_ in group))
