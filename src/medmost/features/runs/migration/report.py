"""Export of a migration plan as a printable page, a workbook or JSON. Keys and values are masked."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from medmost.domain.kinds import Kind
from medmost.features.runs.audit.report import check_target, render_report, write_report_file
from medmost.features.runs.audit.report_text import Lang
from medmost.features.runs.migration.dry_run import Plan
from medmost.features.runs.schemas import Group
from medmost.files.reports import Sheet
from medmost.i18n.system_titles import TitledTexts

_LABELS: Final[dict[str, tuple[str, str]]] = {
    "title": ("План миграции", "Plan of a migration"),
    "nothing": (
        "Пробный прогон: ни в одну систему ничего не записано",
        "A dry run: nothing was written anywhere",
    ),
    "read": ("Прочитано записей", "Records read"),
    "writes": ("Будет записей в систему", "Writes to come"),
    "kind": ("Тип данных", "Data type"),
    "counts": ("Что будет сделано", "What will be done"),
    "fields": ("Какие поля", "Which fields"),
    "examples": ("Примеры", "Examples"),
    "what": ("Что", "What"),
    "side": ("Система", "System"),
    "count": ("Объектов", "Objects"),
    "decided": ("Из них решает владелец поля", "Of these decided by a field's owner"),
    "field": ("Поле", "Field"),
    "key": ("Ключ (скрыт)", "Key (masked)"),
    "ref_gosuslugi": ("Запись Госуслуг", "Gosuslugi record"),
    "ref_emias": ("Запись ЕМИАС", "EMIAS record"),
    "differences": ("Госуслуги → ЕМИАС (значения скрыты)", "Gosuslugi → EMIAS (values masked)"),
    "errors": ("Не прочитано до конца", "Not read to the end"),
    "gosuslugi": ("Госуслуги", "Gosuslugi"),
    "emias": ("ЕМИАС", "EMIAS"),
    "link": ("Связать: совпадают", "Link: they agree"),
    "level": ("Уже связаны и совпадают", "Already linked and in sync"),
    "create": ("Создать", "Create"),
    "update": ("Изменить", "Update"),
    "delete": ("Удалить", "Delete"),
    "differ": ("Расходятся: решает оператор", "Differ: an operator decides"),
    "refuse": ("Не связывать: возможный дубль или отказ", "Not linked: ambiguous or refused"),
    "invalid": ("Не подходят под сопоставление", "Do not fit the mapping"),
    "foreign": ("Нет в системе-источнике", "Not in the source system"),
    "no_consent": ("Нет согласия", "No consent"),
    "alone": ("Верны в одной системе", "Correct in one system"),
    "unread": ("Ещё не прочитаны", "Not read yet"),
}
LABELS: Final = TitledTexts(_LABELS)


def write_plan(plan: Plan, path: Path, kinds: Mapping[str, Kind], lang: Lang = "ru") -> None:
    """Write the plan in the format that the suffix of `path` selects.

    Raises:
        Fatal: MM-AUDIT-REPORT if the suffix is unsupported or the file cannot be written.
    """
    write_report_file(path, plan_file(plan, check_target(path).suffix.lower(), kinds, lang))


def plan_file(plan: Plan, suffix: str, kinds: Mapping[str, Kind], lang: Lang = "ru") -> bytes:
    """Return the contents of a plan file. `suffix` must be one of `audit.report.SUFFIXES`."""
    return render_report(
        plan,
        suffix,
        "plan.html",
        _sheets(plan, kinds, lang),
        lang,
        package="medmost.features.runs.migration",
        words=LABELS,
        plan=plan,
        writes=plan.writes(),
    )


def _sheets(plan: Plan, kinds: Mapping[str, Kind], lang: Lang) -> dict[str, Sheet]:
    def label(name: str) -> str:
        return LABELS[name][lang == "en"]

    def headers(*names: str) -> list[str]:
        return [label(name) for name in names]

    def group_cells(group: Group) -> list[Any]:
        return [
            kinds[group.kind].title_ru if lang == "ru" else kinds[group.kind].title_en,
            label(group.what),
            label(group.side) if group.side else "",
        ]

    groups = [group for group in plan.groups if group.count]
    return {
        "counts": Sheet(
            headers("kind", "what", "side", "count", "decided"),
            [[*group_cells(group), group.count, group.decided] for group in groups],
        ),
        "fields": Sheet(
            headers("kind", "what", "side", "field", "count"),
            [
                [*group_cells(group), kinds[group.kind].title_of(name, lang), count]
                for group in groups
                for name, count in sorted(group.fields.items())
            ],
        ),
        "examples": Sheet(
            headers("kind", "what", "side", "key", "ref_gosuslugi", "ref_emias", "differences"),
            [
                [
                    *group_cells(group),
                    example.key,
                    example.gosuslugi or "",
                    example.emias or "",
                    "; ".join(
                        f"{kinds[group.kind].title_of(name, lang)}: {g_value} → {e_value}"
                        for name, g_value, e_value in example.fields
                    ),
                ]
                for group in groups
                for example in group.examples
            ],
        ),
    }
