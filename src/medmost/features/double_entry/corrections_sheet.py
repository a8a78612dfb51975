"""The clerks' list of what to put right, as a workbook.

Keys are masked, and no value of a record stands in it.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final, Literal

from medmost.domain.errors import Fatal
from medmost.domain.record import SYSTEM_NAMES
from medmost.domain.values.moscow_time import moscow_time
from medmost.features.double_entry.schemas import Correction
from medmost.files.access import write_new
from medmost.files.reports import Sheet, workbook

_HEADS: Final = {
    "ru": ("Сравнение", "Тип данных", "Запись", "Где исправить", "Что исправить", "Организация", "Введено"),
    "en": ("Comparison", "Data type", "Record", "Correct at", "What to correct", "Organization", "Entered"),
}


def check_sheet(target: Path) -> Path:
    """Raises Fatal MM-ENTRY-FILE before any work is done where no workbook can be written there."""
    if target.suffix != ".xlsx" or not target.parent.is_dir():
        raise Fatal(
            "MM-ENTRY-FILE",
            f"Список пишется в файл .xlsx в существующей папке, не в {target.name}",
            f"the list is written to an .xlsx file in a folder that exists, not to {target.name}",
        )
    return target


def write_sheet(target: Path, rows: list[Correction], lang: Literal["ru", "en"]) -> None:
    """Readable by its owner only, from the first byte on. A former list is replaced."""
    target.unlink(missing_ok=True)
    write_new(target, workbook({"medmost": Sheet(_HEADS[lang], [_cells(row, lang) for row in rows])}))


def _cells(row: Correction, lang: Literal["ru", "en"]) -> tuple[str, ...]:
    what = ", ".join(row.titles.get(name, {}).get(lang, name) for name in row.fields)
    where = SYSTEM_NAMES[row.correct_at][lang == "en"]
    return (str(row.id), row.kind, row.key, where, what, row.organization, moscow_time(row.since))
