"""The errors that the readers of text tables and workbooks share."""

from medmost.domain.limits import MAX_TABLE_COLUMNS, MAX_TABLE_ROWS
from medmost.translation import Message
from medmost.translation import gettext as _


class TableError(Exception):
    """An invalid table file. The message is in Russian and English and includes the line number if known."""

    def __init__(self, message: Message, line: int | None = None) -> None:
        super().__init__(message.en)
        if line is not None:
            message = _(t"line {line}: {message}")
        self.ru, self.en = message
        self.line = line


def no_table() -> TableError:
    return TableError(_("this file is not a table: save it as .xlsx or CSV"))


def too_many_rows() -> TableError:
    return TableError(_(t"the table has more than {MAX_TABLE_ROWS} rows: split it into parts"))


def too_many_columns(line: int) -> TableError:
    return TableError(_(t"the table has more than {MAX_TABLE_COLUMNS} columns"), line)
