"""How the difference of two versions of the mappings looks, and what has drifted at the systems."""

from __future__ import annotations

from typing import Any

import orjson
from rich.text import Text

from medmost.features.mappings.diff_text import OUTCOMES
from medmost.terminal.formatting import in_words, named
from medmost.terminal.output import lang, out, say, tell


def outcome(told: str) -> str:
    """``carry emias phone`` in words."""
    verb, _, rest = told.partition(" ")
    return f"{say(*OUTCOMES.get(verb, (verb, verb)))}: {rest}"


def show_difference(found: list[dict[str, Any]]) -> None:
    if not found:
        tell("Таблицы значат одно и то же", "The mappings mean the same")
    for one in found:
        was, now = one["was"][:12] or say("нет", "none"), one["now"][:12] or say("нет", "none")
        out.print(Text.assemble((in_words(one["kind"]), "bold"), f" {was} → {now}"))
        for line in one["words"][lang()]["rules"] if out.is_terminal else map(_rule, one["rules"]):
            out.print(f"  {line}")
        pairs = say(
            f"записей {one['pairs']}, изменится {one['changed']}",
            f"{one['pairs']} pairs, {one['changed']} change",
        )
        out.print(f"  {pairs}")
        words = one["words"][lang()]["outcomes"]
        for change, number in one["outcomes"].items():
            out.print(f"  {number:>8}  {words[change] if out.is_terminal else outcome(change)}")
        for example in one["examples"]:
            outcomes = "; ".join(outcome(each) for each in example["outcomes"])
            out.print(f"  {say('пример', 'example')} {example['pair']} {example['key']}: {outcomes}")


def _rule(rule: dict[str, Any]) -> str:
    """A change as programs read it from a pipe."""
    place = ".".join(filter(None, (rule["field"], rule["word"])))
    return f"{place}: {_value(rule['was'])} → {_value(rule['now'])}"


def _value(value: Any) -> str:
    return "–" if value is None else orjson.dumps(value).decode()


DRIFTED = {
    "new": ("новое поле", "a new field"),
    "null": ("стало бывать пустым", "is null at times now"),
    "empty": ("пустует чаще прежнего", "is empty more often than before"),
    "narrowed": ("одного из типов значений больше нет", "one type of its values is no more"),
    "retyped": ("другой тип", "another type"),
    "renamed": ("переименовано", "renamed"),
    "lost": ("пропало", "lost"),
    "format": ("другой формат", "another format"),
    "code": ("новые коды", "new codes"),
}
RISKS = {
    "safe": ("безопасно", "safe", "green"),
    "risky": ("рискованно", "risky", "yellow"),
    "breaking": ("задержано", "held", "red"),
}


def _place(one: dict[str, Any], shown: str = "") -> str:
    """A field at a system: by the name that the system shows; programs get ours before it."""
    if out.is_terminal:
        return " · ".join((named(one["system"]), named(one["kind"]), shown or one["field"]))
    return f"{one['system']} {one['kind']} {one['field']}" + (f" ({shown})" if shown else "")


def show_drift(answer: dict[str, Any]) -> None:
    if not answer["findings"] and not answer["codes"]:
        tell("Формат записей не изменился", "Records have their shape")
    for one in answer["findings"]:
        risk_ru, risk_en, colour = RISKS[one["risk"]]
        to = f" → {one['moved_to']}" if one["moved_to"] else ""
        place = _place(one, f"{one['at']}{to}")
        risk = (say(risk_ru, risk_en), colour)
        out.print(Text.assemble(f"{one['id']}  ", risk, f"  {say(*DRIFTED[one['what']])}: {place}"))
    for one in answer["codes"]:
        met = say(f"незнакомый код, встречен {one['count']}", f"an unknown code, met {one['count']}")
        out.print(f"{_place(one)}: {one['code']} ({met})")
    for kind, text in answer["patches"].items():
        tell(f"Предложение для «{in_words(kind)}»:", f"Proposed for {in_words(kind)}:")
        out.print(text)
    for file in answer.get("written", ()):
        out.print(file)


def show_crosswalk(answer: dict[str, Any]) -> None:
    out.print(answer["file"])
    for row in answer["rows"]:
        shown = " · ".join("|".join(map(str, row[side])) for side in ("gosuslugi", "emias"))
        out.print(f"  {row['code']}: {shown}  {row['title']}")
    fields = ", ".join(answer["fields"]) or say("ни одно поле", "no field")
    tell(f"Работает в полях: {fields}", f"Used by: {fields}")
    for one in answer["unknown"]:
        met = say(f"нет в таблице, встречен {one['count']}", f"not in the table, met {one['count']}")
        out.print(f"{_place(one)}: {one['code']} ({met})")
