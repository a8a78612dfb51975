"""Export the list of required corrections as a workbook for clerks.

Record keys are masked, and the workbook contains no field values.
"""

from pathlib import Path
from typing import Final, Literal

from medmost.domain.errors import Fatal
from medmost.domain.record import SYSTEM_NAMES
from medmost.domain.values.moscow_time import moscow_time
from medmost.features.rollout.double_entry.schemas import Correction
from medmost.files.access import write_new
from medmost.files.reports import ReportTable, workbook
from medmost.translation import gettext as _

_HEADERS: Final = (
    _("Comparison"),
    _("Data type"),
    _("Record"),
    _("System to correct"),
    _("What to correct"),
    _("Organization"),
    _("Entered"),
)


def check_sheet(target: Path) -> Path:
    """Validate the output path before any work is done. Raise `Fatal` (MM-ENTRY-FILE) if it is invalid."""
    if target.suffix != ".xlsx" or not target.parent.is_dir():
        raise Fatal(
            "MM-ENTRY-FILE", _(t"cannot write {target.name}: specify an .xlsx file in an existing directory")
        )
    return target


def write_sheet(target: Path, rows: list[Correction], lang: Literal["ru", "en"]) -> None:
    """Write the workbook, replacing any existing file. Only its owner can read it at any time."""
    target.unlink(missing_ok=True)
    headers = tuple(header.text(lang) for header in _HEADERS)
    write_new(target, workbook({"medmost": ReportTable(headers, [_cells(row, lang) for row in rows])}))


def _cells(row: Correction, lang: Literal["ru", "en"]) -> tuple[str, ...]:
    field_titles = ", ".join(row.titles.get(name, {}).get(lang, name) for name in row.fields)
    system_name = SYSTEM_NAMES[row.correct_at].text(lang)
    return (
        str(row.id),
        row.kind,
        row.key,
        system_name,
        field_titles,
        row.organization,
        moscow_time(row.since),
    )
