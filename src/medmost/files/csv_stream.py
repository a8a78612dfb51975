"""Read a text table as a stream, in UTF-8, UTF-16, Windows-1251, or the DOS or Mac code page."""

import csv
import io
import re
from collections import deque
from collections.abc import Callable, Iterator
from functools import partial
from typing import IO, Final

from medmost.domain.limits import MAX_ROW_CHARACTERS, MAX_TABLE_ROWS, MB
from medmost.files.table_errors import TableError, no_table, too_many_rows
from medmost.translation import gettext as _

Opener = Callable[[], IO[bytes]]
"""A function that opens the file at its start."""

_DELIMITERS: Final = (";", ",", "\t", "|")
_ENCODINGS: Final = {
    "ascii", "utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32",
    "cp1251", "cp866", "mac-cyrillic",
}  # fmt: skip
_ONE_CASE: Final = re.compile(rb"[ \x80-\x9f\xf0\xf8\xfc\xff]*|[ \xa0-\xbf\xe0-\xff]*")
"""DOS's capitals or Windows' small letters. Mac shares both, and chardet would misread their «Ё» and «№»."""
_NON_ASCII_WORD: Final = re.compile(rb"[\x80-\xff]+")
_CONTROL: Final = re.compile(r"[\x00-\x08\x0b\x0e-\x1f]")
_CONTROL_BYTE: Final = re.compile(_CONTROL.pattern.encode())
_CONTROLS_OF_TEXT: Final = 0.05
"""The largest share of control characters in a text file. Exports often contain a few stray ones."""
_SEPARATOR_LINE: Final = re.compile(r'"?sep=(.)"?\r?\n?', re.IGNORECASE)
_MAX_LINES_READ_AGAIN: Final = 1_000_000
"""The number of lines that may be parsed again after misplaced quotes. It prevents quadratic time."""


def decoded(body: bytes) -> str:
    """Detect a file's encoding and return its text. Raise `TableError` if it is not a text file."""
    try:
        text = body.decode(_encoding(partial(io.BytesIO, body)))
    except UnicodeError as error:
        raise no_table() from error
    _check_is_text(text[:MB])
    return _CONTROL.sub(" ", text)


def _check_is_text(sample: str) -> None:
    is_pdf = sample.startswith("%PDF-")  # an uncompressed one has no control characters
    if is_pdf or len(_CONTROL.findall(sample)) > max(1, _CONTROLS_OF_TEXT * len(sample)):
        raise no_table()


def _encoding(open_file: Opener) -> str:
    """Detect the encoding. Raise `TableError` if the file is binary."""
    import chardet  # slow to import

    sample = _sample(open_file)
    encodings = _ENCODINGS - {"mac-cyrillic"} if _ONE_CASE.fullmatch(sample) else _ENCODINGS
    detected = chardet.detect(sample, include_encodings=encodings, no_match_encoding="cp1251")
    if (encoding := detected["encoding"]) is None:
        raise no_table()
    return encoding


def _sample(open_file: Opener) -> bytes:
    """Return the distinct non-ASCII words at the start of a file's non-ASCII text.

    chardet scores only the start of its input, whatever `max_bytes` is. It would also take a stray control
    character for binary data, and a carriage return without a line feed for the Mac code page.
    """
    with open_file() as file:
        block = start = file.read(MB)
        while block and block.isascii():
            block = file.read(MB)
        block = (block or start) + file.read(MB)  # the text may start at the very end of a block
    if len(_CONTROL_BYTE.findall(block)) > max(1, _CONTROLS_OF_TEXT * len(block)):
        return block  # UTF-16 or binary data, which cannot be split into words by bytes
    return b" ".join(dict.fromkeys(_NON_ASCII_WORD.findall(block)))


class TextTable:
    """A text file whose rows can be read repeatedly, with any delimiter.

    Args:
        open_file: A function that opens the file.
        encoding: The file's encoding, or None to detect it.

    Attributes:
        delimiters: The candidate delimiters, or only the one that a `sep=;` line specifies.

    Raises:
        TableError: The file is not text, or it has too many lines.
    """

    def __init__(self, open_file: Opener, encoding: str | None = None) -> None:
        self._open_file = open_file
        self._encoding = encoding or _encoding(open_file)
        self._check()
        declared = _SEPARATOR_LINE.fullmatch(next(self._lines(), ""))
        self._skipped_lines = 1 if declared else 0
        self.delimiters = (declared[1],) if declared else _DELIMITERS

    def _check(self) -> None:
        """Decode the whole file and count its lines, which is much faster than parsing it."""
        breaks = 0
        with io.TextIOWrapper(self._open_file(), self._encoding) as file:
            try:
                _check_is_text(text := file.read(MB))
                while text:
                    breaks += text.count("\n")
                    if breaks > MAX_TABLE_ROWS:
                        raise too_many_rows()
                    text = file.read(MB)
            except UnicodeError as error:
                raise no_table() from error

    def _lines(self) -> Iterator[str]:
        with io.TextIOWrapper(self._open_file(), self._encoding, "replace", newline="") as file:
            for number, line in enumerate(iter(partial(file.readline, MAX_ROW_CHARACTERS + 1), ""), 1):
                if len(line) > MAX_ROW_CHARACTERS:
                    raise TableError(_(t"the line is longer than {MAX_ROW_CHARACTERS} characters"), number)
                yield _CONTROL.sub(" ", line)

    def rows(self, delimiter: str) -> Iterator[tuple[int, list[str]]]:
        """Yield each row with the number of its first line. A misplaced quote affects only its own line.

        Text exports, such as those of 1C, do not always escape the quotes in a cell.
        """
        csv.field_size_limit(max(csv.field_size_limit(), MAX_ROW_CHARACTERS))
        lines = self._lines()
        number = 1 + self._skipped_lines
        read_again = 0
        if self._skipped_lines:
            next(lines)
        returned: deque[str] = deque()  # lines that follow a misplaced quote
        row_lines: list[str] = []

        def feed() -> Iterator[str]:
            size = 0
            while line := returned.popleft() if returned else next(lines, ""):
                size = len(line) + (size if row_lines else 0)
                row_lines.append(line)
                if size > MAX_ROW_CHARACTERS:
                    return  # the parser reports an unclosed quote
                yield line

        while True:
            try:
                for cells in csv.reader(feed(), delimiter=delimiter, strict=True):
                    yield number, cells
                    number += len(row_lines)
                    row_lines.clear()
                return
            except csv.Error:
                yield number, next(csv.reader([row_lines[0].rstrip("\r\n")], delimiter=delimiter), [])
            if read_again > _MAX_LINES_READ_AGAIN:
                raise TableError(_("the file has too many unclosed quotes"), number)
            returned.extendleft(reversed(row_lines[1:]))
            number = number + 1
            read_again = read_again + len(row_lines) - 1
            row_lines.clear()
