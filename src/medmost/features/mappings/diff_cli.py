"""Terminal output for mapping differences, schema drift and crosswalks."""

from __future__ import annotations

from typing import Any

from rich.text import Text

from medmost.domain.pair_ids import format_pair_id
from medmost.features.mappings.diff_text import OUTCOMES
from medmost.terminal.formatting import display_name
from medmost.terminal.output import lang, localized, out, print_localized


def outcome(change: str) -> str:
    """Return a readable description of an outcome such as ``carry emias phone``."""
    verb, _, rest = change.partition(" ")
    return f"{localized(*OUTCOMES.get(verb, (verb, verb)))}: {rest}"


def show_difference(found: list[dict[str, Any]]) -> None:
    if not found:
        print_localized("Сопоставления полей не различаются", "The mappings are equivalent")
    for difference in found:
        was, now = (
            difference["was"][:12] or localized("нет", "none"),
            difference["now"][:12] or localized("нет", "none"),
        )
        out.print(Text.assemble((display_name(difference["kind"]), "bold"), f" {was} → {now}"))
        for line in difference["words"][lang()]["rules"]:
            out.print(f"  {line}")
        pairs = localized(
            f"записей {difference['pairs']}, изменится {difference['changed']}",
            f"{difference['pairs']} records, {difference['changed']} affected",
        )
        out.print(f"  {pairs}")
        words = difference["words"][lang()]["outcomes"]
        for change, number in difference["outcomes"].items():
            out.print(f"  {number:>8}  {words[change]}")
        for example in difference["examples"]:
            outcomes = "; ".join(outcome(each) for each in example["outcomes"])
            record = f"{format_pair_id(example['pair'])} {example['key']}"
            out.print(f"  {localized('пример', 'example')} {record}: {outcomes}")


DRIFTED = {
    "new": ("новое поле", "a new field"),
    "null": ("появились пустые значения", "can now be null"),
    "empty": ("пустых значений стало больше", "is empty more often than before"),
    "narrowed": ("одного из типов значений больше нет", "a value type is no longer used"),
    "retyped": ("другой тип", "different type"),
    "renamed": ("переименовано", "renamed"),
    "lost": ("отсутствует", "missing"),
    "format": ("другой формат", "different format"),
    "code": ("новые коды", "new codes"),
}
RISKS = {
    "safe": ("безопасно", "safe", "green"),
    "risky": ("рискованно", "risky", "yellow"),
    "breaking": ("задержано", "held", "red"),
}


def _place(item: dict[str, Any], shown: str = "") -> str:
    """Format a field's location with the system's name for it."""
    return " · ".join((display_name(item["system"]), display_name(item["kind"]), shown or item["field"]))


def show_drift(answer: dict[str, Any]) -> None:
    if not answer["findings"] and not answer["codes"]:
        print_localized("Формат записей не изменился", "The record format has not changed")
    for item in answer["findings"]:
        risk_ru, risk_en, color = RISKS[item["risk"]]
        to = f" → {item['moved_to']}" if item["moved_to"] else ""
        place = _place(item, f"{item['at']}{to}")
        risk = (localized(risk_ru, risk_en), color)
        out.print(Text.assemble(f"{item['id']}  ", risk, f"  {localized(*DRIFTED[item['what']])}: {place}"))
    for item in answer["codes"]:
        message = localized(
            f"неизвестный код, получен раз: {item['count']}", f"unknown code, occurrences: {item['count']}"
        )
        out.print(f"{_place(item)}: {item['code']} ({message})")
    for kind, text in answer["patches"].items():
        print_localized(f"Предложение для «{display_name(kind)}»:", f"Proposed for {display_name(kind)}:")
        out.print(text)
    for file in answer.get("written", ()):
        out.print(file)


def show_crosswalk(answer: dict[str, Any]) -> None:
    out.print(answer["file"])
    for row in answer["rows"]:
        values = " · ".join("|".join(map(str, row[side])) for side in ("gosuslugi", "emias"))
        out.print(f"  {row['code']}: {values}  {row['title']}")
    fields = ", ".join(answer["fields"]) or localized("ни одно поле", "no field")
    print_localized(f"Используется в полях: {fields}", f"Used by: {fields}")
    for unknown in answer["unknown"]:
        message = localized(
            f"нет в таблице, получен раз: {unknown['count']}",
            f"not in the table, occurrences: {unknown['count']}",
        )
        out.print(f"{_place(unknown)}: {unknown['code']} ({message})")
