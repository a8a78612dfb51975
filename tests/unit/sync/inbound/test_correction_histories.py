"""Generated histories of one result. Every change arrives, and only changed findings are marked."""

import random
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

import pytest

from medmost.domain.record import Side
from medmost.domain.values.moscow_time import MOSCOW
from support.memory.app import memory_env
from support.memory.results import differences, withdraw_consent
from support.memory.samples import POLICY_NUMBER, document

pytestmark = pytest.mark.slow

LINES = (
    "Биоматериал: биоптат левой молочной железы",
    "Биоматериал: биоптат правой молочной железы",
    "Внимание, критическое значение: Калий 7,0 ммоль/л",
    "Результат исправлен 01.12.2026 12:00",
    "Результат дополнен 02.12.2026 09:30",
    "Результат исправлен, последнее изменение 03.12.2026",
    "Инвазивная карцинома",
)
NAMES = ("Калий", "Калий — критически высокое значение", "Глюкоза")
STEPS = (
    "value",
    "text",
    "row",
    "undo",
    "not a finding",
    "reopen",
    "cancel",
    "hold",
    "restrict",
    "delete",
    "withdraw",
)


@dataclass
class History:
    """The clinic's result, and what its patient should see."""

    choices: random.Random
    lines: list[str] = field(default_factory=list)
    values: dict[str, int] = field(default_factory=lambda: {"Калий": 1})
    members: dict = field(default_factory=dict)
    obstacle: str = ""
    shown: tuple[list[str], dict[str, int]] | None = None
    mark: str | None = None
    times: list[datetime] = field(default_factory=list)

    def edit(self, step):
        if step == "value":
            self.values[self.choices.choice(sorted(self.values))] = self.choices.randint(1, 3)
        elif step == "text":
            self.lines = self.choices.sample(LINES, self.choices.randint(0, 3))
        elif step == "row":
            self.values.setdefault(self.choices.choice(NAMES), 5)
        elif step == "undo" and self.shown:
            self.lines, self.values = list(self.shown[0]), dict(self.shown[1])
        elif step == "not a finding":
            self.members["doctorFio"] = f"Врач {self.choices.randint(1, 99)}"
            self.values = dict(reversed(self.values.items()))

    def document(self):
        flag = "?" if self.obstacle == "hold" else "N"
        rows = [{"name": name, "value": value, "interpretation": flag} for name, value in self.values.items()]
        status = {"reopen": "PRELIMINARY", "cancel": "CANCELLED"}.get(self.obstacle, "FINAL")
        content = {"conclusion": "\n".join(self.lines) or None, "observations": rows, "status": status}
        label = {"confidentialityCode": "R"} if self.obstacle == "restrict" else {}
        return document("result", Side.EMIAS) | content | label | self.members

    def show_final(self, first_line):
        """Expect a mark with the time of a version since the last final one, if the findings have changed."""
        if self.shown and self.shown != (self.lines, self.values):
            remaining = iter(self.lines)
            keeps_lines = all(line in remaining for line in self.shown[0])
            word = "дополнен" if keeps_lines and self.shown[1].items() <= self.values.items() else "исправлен"
            assert first_line in [
                f"Результат {word} {at.astimezone(MOSCOW):%d.%m.%Y %H:%M}" for at in self.times
            ]
            self.mark = first_line
        self.shown = (list(self.lines), dict(self.values))
        self.times = []


@pytest.mark.parametrize("seed", range(24))
@pytest.mark.ci_variants(first=1)
async def test_mark_appears_exactly_if_the_findings_differ_from_those_last_shown(tmp_path, seed):
    choices = random.Random(seed)
    history = History(choices, lines=choices.sample(LINES, 2))
    at = datetime.now(UTC)
    async with memory_env(tmp_path) as env:
        env.emias.put("policy", document("policy", Side.EMIAS))
        await env.link(POLICY_NUMBER)
        ref = None
        for step in ["", *choices.choices(STEPS, k=14)]:
            previous = history.obstacle
            if step in STEPS[:5]:
                history.edit(step)
                history.obstacle = choices.choice((previous, "", ""))
            else:
                history.obstacle = step
                history.edit(choices.choice(STEPS))
            if history.obstacle == "withdraw" != previous:
                await withdraw_consent(env)
            at += timedelta(minutes=1)
            history.times.append(at)
            if history.obstacle != "delete":
                ref = env.emias.put("result", history.document(), ref, at)
            elif ref is not None:
                env.emias.remove("result", ref)
                ref = None
            await env.synchronize()
            if previous == "withdraw" != history.obstacle:
                await env.link(POLICY_NUMBER)
                await env.synchronize()
            copies = [env.gosuslugi.doc("result", copy) for copy in env.gosuslugi.refs("result")]
            if not history.obstacle:
                history.show_final((copies[0].get("Заключение") or "").partition("\n")[0])
            if history.obstacle in ("restrict", "delete"):
                assert not copies
            elif history.obstacle == "cancel":
                (copy,) = copies
                assert (copy["Статус"], copy.get("Заключение") or "", copy.get("Показатели") or []) == (
                    "Отменён",
                    "",
                    [],
                )
            elif history.obstacle not in ("hold", "withdraw") or [
                c for c in copies if c["Статус"] != "Отменён"
            ]:
                (copy,) = copies
                assert (copy.get("Заключение") or "").splitlines() == [
                    *filter(None, [history.mark]),
                    *history.lines,
                ]
                assert {
                    row["Показатель"]: int(row["Значение"]) for row in copy["Показатели"]
                } == history.values
            if not history.obstacle:
                assert (await env.states("result"), await differences(env)) == ({"level": 1}, [])
