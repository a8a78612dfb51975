"""Terminal output for mapping differences, schema drift and crosswalks."""

from __future__ import annotations

from typing import Any

import orjson
from rich.text import Text

from medmost.features.mappings.diff_text import OUTCOMES
from medmost.terminal.formatting import display_name, terminal_name
from medmost.terminal.output import lang, localized, out, print_localized


def outcome(told: str) -> str:
    """Return a readable description of an outcome such as ``carry emias phone``."""
    verb, _, rest = told.partition(" ")
    return f"{localized(*OUTCOMES.get(verb, (verb, verb)))}: {rest}"


def show_difference(found: list[dict[str, Any]]) -> None:
    if not found:
        print_localized("Таблицы значат одно и то же", "The mappings mean the same")
    for difference in found:
        was, now = (
            difference["was"][:12] or localized("нет", "none"),
            difference["now"][:12] or localized("нет", "none"),
        )
        out.print(Text.assemble((terminal_name(difference["kind"]), "bold"), f" {was} → {now}"))
        for line in (
            difference["words"][lang()]["rules"] if out.is_terminal else map(_rule, difference["rules"])
        ):
            out.print(f"  {line}")
        pairs = localized(
            f"записей {difference['pairs']}, изменится {difference['changed']}",
            f"{difference['pairs']} pairs, {difference['changed']} change",
        )
        out.print(f"  {pairs}")
        words = difference["words"][lang()]["outcomes"]
        for change, number in difference["outcomes"].items():
            out.print(f"  {number:>8}  {words[change] if out.is_terminal else outcome(change)}")
        for example in difference["examples"]:
            outcomes = "; ".join(outcome(each) for each in example["outcomes"])
            out.print(f"  {localized('пример', 'example')} {example['pair']} {example['key']}: {outcomes}")


def _rule(rule: dict[str, Any]) -> str:
    """Format a rule change for piped output."""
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
    """Format a field's location with the system's name for it. Piped output also has the canonical name."""
    if out.is_terminal:
        return " · ".join((display_name(one["system"]), display_name(one["kind"]), shown or one["field"]))
    return f"{one['system']} {one['kind']} {one['field']}" + (f" ({shown})" if shown else "")


def show_drift(answer: dict[str, Any]) -> None:
    if not answer["findings"] and not answer["codes"]:
        print_localized("Формат записей не изменился", "Records have their shape")
    for item in answer["findings"]:
        risk_ru, risk_en, color = RISKS[item["risk"]]
        to = f" → {item['moved_to']}" if item["moved_to"] else ""
        place = _place(item, f"{item['at']}{to}")
        risk = (localized(risk_ru, risk_en), color)
        out.print(Text.assemble(f"{item['id']}  ", risk, f"  {localized(*DRIFTED[item['what']])}: {place}"))
    for item in answer["codes"]:
        message = localized(
            f"незнакомый код, встречен {item['count']}", f"an unknown code, met {item['count']}"
        )
        out.print(f"{_place(item)}: {item['code']} ({message})")
    for kind, text in answer["patches"].items():
        print_localized(f"Предложение для «{terminal_name(kind)}»:", f"Proposed for {terminal_name(kind)}:")
        out.print(text)
    for file in answer.get("written", ()):
        out.print(file)


def show_crosswalk(answer: dict[str, Any]) -> None:
    out.print(answer["file"])
    for row in answer["rows"]:
        values = " · ".join("|".join(map(str, row[side])) for side in ("gosuslugi", "emias"))
        out.print(f"  {row['code']}: {values}  {row['title']}")
    fields = ", ".join(answer["fields"]) or localized("ни одно поле", "no field")
    print_localized(f"Работает в полях: {fields}", f"Used by: {fields}")
    for unknown in answer["unknown"]:
        message = localized(
            f"нет в таблице, встречен {unknown['count']}", f"not in the table, met {unknown['count']}"
        )
        out.print(f"{_place(unknown)}: {unknown['code']} ({message})")
