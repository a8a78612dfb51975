"""The errors that the readers of text tables and workbooks share."""

from __future__ import annotations

from medmost.domain.limits import MAX_TABLE_COLUMNS, MAX_TABLE_ROWS


class TableError(Exception):
    """An invalid table file. The message is in Russian and English and includes the line number if known."""

    def __init__(self, ru: str, en: str, line: int | None = None) -> None:
        super().__init__(en)
        self.ru = ru if line is None else f"строка {line}: {ru}"
        self.en = en if line is None else f"line {line}: {en}"


def no_table() -> TableError:
    return TableError(
        "это не таблица: сохраните её как .xlsx или CSV", "this is no table: save it as .xlsx or CSV"
    )


def too_many_rows() -> TableError:
    return TableError(
        f"в таблице больше {MAX_TABLE_ROWS} строк: разделите её на части",
        f"the table has more than {MAX_TABLE_ROWS} rows: split it into parts",
    )


def too_many_columns(line: int) -> TableError:
    return TableError(
        f"в таблице больше {MAX_TABLE_COLUMNS} столбцов",
        f"the table has more than {MAX_TABLE_COLUMNS} columns",
        line,
    )
