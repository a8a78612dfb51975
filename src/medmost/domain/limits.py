"""The limits on input from remote systems, clients and files. They are well above real use.

`LIMITS` describes each limit in Russian and English for the reference documentation.
"""

from __future__ import annotations

from typing import Any, Final, Literal, NamedTuple

MB: Final = 1024 * 1024

MAX_RECORD_BYTES: Final = 30 * MB
MAX_DEPTH: Final = 100
MAX_RESPONSE_BYTES: Final = 32 * MB
MAX_SCANNED_BYTES: Final = 1024 * MB
MAX_EMPTY_PAGES: Final = 1000

MAX_REQUEST_BYTES: Final = 10 * MB
MAX_MESSAGE_BYTES: Final = 1_000_000
MAX_SIGNATURE_BYTES: Final = MB
MAX_XML_BYTES: Final = 16 * MB
MAX_XML_TAGS: Final = 1_000_000
MAX_XML_DEPTH: Final = 256  # enforced by libxml2

MAX_FILE_BYTES: Final = 10 * MB
MAX_YAML_DEPTH: Final = 12  # no schema is deeper
MAX_YAML_VALUES: Final = 50_000
MAX_TABLE_BYTES: Final = 500 * MB
MAX_TABLE_ROWS: Final = 5_000_000
MAX_TABLE_COLUMNS: Final = 16_384
MAX_ROW_CHARACTERS: Final = 10_000_000
MAX_WORKBOOK_CELLS: Final = 20_000_000


class Limit(NamedTuple):
    """One limit. `subject` and `effect` each contain a Russian and an English text."""

    value: int
    unit: Literal["bytes", "count"]
    subject: tuple[str, str]
    effect: tuple[str, str]

    def amount(self, lang: str) -> str:
        """Return the value with its unit, such as `30 MB`."""
        if self.unit == "bytes":
            return megabytes(self.value, lang)
        return f"{self.value:,}" if lang == "en" else f"{self.value:,}".replace(",", "\u00a0")


def megabytes(size: int, lang: str = "en") -> str:
    """Format a number of bytes with at most one decimal place."""
    number = f"{size / MB:.1f}".removesuffix(".0")
    return f"{number} MB" if lang == "en" else f"{number.replace('.', ',')} МБ"


def is_too_deep(value: Any) -> bool:
    """Return whether a decoded JSON value has more than `MAX_DEPTH` levels of objects and arrays."""
    level = [value] if isinstance(value, dict | list) else []
    for _ in range(MAX_DEPTH):
        level = [
            child
            for parent in level
            for child in (parent.values() if isinstance(parent, dict) else parent)
            if isinstance(child, dict | list)
        ]
        if not level:
            return False
    return True


LIMITS: Final = (
    Limit(
        MAX_RECORD_BYTES,
        "bytes",
        ("Размер одной записи в JSON", "Size of one record as JSON"),
        (
            "Запись задерживается для проверки с кодом `MM-RECORD-SIZE` и указанием размера.",
            "The record is held for review with the code `MM-RECORD-SIZE` and its size.",
        ),
    ),
    Limit(
        MAX_DEPTH,
        "count",
        ("Глубина вложенности записи в JSON", "Nesting depth of a record as JSON"),
        (
            "Запись задерживается для проверки с кодом `MM-RECORD-DEPTH`.",
            "The record is held for review with the code `MM-RECORD-DEPTH`.",
        ),
    ),
    Limit(
        MAX_RESPONSE_BYTES,
        "bytes",
        (
            "Размер ответа системы после распаковки, без слишком больших записей",
            "Size of a decompressed response, not counting oversized records",
        ),
        (
            "Страница списка запрашивается заново вдвое меньшего размера. Иначе — ошибка `MM-SYS-SIZE`.",
            "A page of a list is requested again at half the size. Otherwise, the error is `MM-SYS-SIZE`.",
        ),
    ),
    Limit(
        MAX_SCANNED_BYTES,
        "bytes",
        (
            "Размер ответа системы вместе со слишком большими записями",
            "Size of a response including oversized records",
        ),
        (
            "Страница списка запрашивается заново вдвое меньшего размера. Иначе — ошибка `MM-SYS-SIZE`.",
            "A page of a list is requested again at half the size. Otherwise, the error is `MM-SYS-SIZE`.",
        ),
    ),
    Limit(
        MAX_EMPTY_PAGES,
        "count",
        ("Число пустых страниц списка подряд", "Consecutive empty pages of a list"),
        (
            "Цикл опроса этого списка завершается с ошибкой `MM-SYS-PAGE` и позже повторяется.",
            "The polling cycle of that list ends with `MM-SYS-PAGE` and is retried later.",
        ),
    ),
    Limit(
        MAX_REQUEST_BYTES,
        "bytes",
        ("Размер запроса к API или формы с файлами", "Size of an API request or a form with its uploads"),
        ("Запрос отклоняется со статусом 413.", "The request is rejected with status 413."),
    ),
    Limit(
        MAX_DEPTH,
        "count",
        (
            "Глубина вложенности запроса к API, файла JSON или TOML",
            "Nesting depth of an API request, or of a JSON or TOML file",
        ),
        (
            "Запрос или файл отклоняется с указанием причины.",
            "The request or file is rejected with the cause.",
        ),
    ),
    Limit(
        MAX_MESSAGE_BYTES,
        "bytes",
        ("Размер вебхука или входящего запроса SOAP", "Size of a webhook or an incoming SOAP request"),
        ("Запрос отклоняется со статусом 413.", "The request is rejected with status 413."),
    ),
    Limit(
        MAX_SIGNATURE_BYTES,
        "bytes",
        ("Размер файла подписи", "Size of a signature file"),
        ("Файл отклоняется с указанием причины.", "The file is rejected with the cause."),
    ),
    Limit(
        MAX_XML_BYTES,
        "bytes",
        (
            "Размер сжатого сообщения SOAP после распаковки",
            "Size of a compressed SOAP message after decompression",
        ),
        ("Сообщение отклоняется с указанием причины.", "The message is rejected with the cause."),
    ),
    Limit(
        MAX_XML_TAGS,
        "count",
        ("Число тегов в сообщении SOAP", "Tags in a SOAP message"),
        ("Сообщение отклоняется с указанием причины.", "The message is rejected with the cause."),
    ),
    Limit(
        MAX_XML_DEPTH,
        "count",
        ("Глубина вложенности XML", "Nesting depth of XML"),
        ("Сообщение отклоняется с указанием причины.", "The message is rejected with the cause."),
    ),
    Limit(
        MAX_FILE_BYTES,
        "bytes",
        (
            "Размер файла YAML или TOML и файла с одной записью",
            "Size of a YAML or TOML file, or of a file with one record",
        ),
        ("Файл отклоняется с указанием причины.", "The file is rejected with the cause."),
    ),
    Limit(
        MAX_YAML_DEPTH,
        "count",
        ("Глубина вложенности YAML", "Nesting depth of YAML"),
        ("Файл отклоняется с указанием причины.", "The file is rejected with the cause."),
    ),
    Limit(
        MAX_YAML_VALUES,
        "count",
        (
            "Число значений в YAML после подстановки псевдонимов",
            "Values in a YAML file after aliases are expanded",
        ),
        ("Файл отклоняется с указанием причины.", "The file is rejected with the cause."),
    ),
    Limit(
        MAX_TABLE_BYTES,
        "bytes",
        (
            "Размер файла CSV, справочника, скана согласия или распакованной книги",
            "Size of a CSV file, a dictionary, a scanned consent or an unpacked workbook",
        ),
        ("Файл отклоняется с указанием причины.", "The file is rejected with the cause."),
    ),
    Limit(
        MAX_TABLE_ROWS,
        "count",
        ("Число строк в файле CSV или на листе", "Lines in a CSV file, or rows on a sheet"),
        ("Файл отклоняется с указанием причины.", "The file is rejected with the cause."),
    ),
    Limit(
        MAX_TABLE_COLUMNS,
        "count",
        ("Число столбцов таблицы", "Columns in a table"),
        ("Файл отклоняется с указанием причины.", "The file is rejected with the cause."),
    ),
    Limit(
        MAX_ROW_CHARACTERS,
        "count",
        ("Число символов в строке файла CSV", "Characters in one line of a CSV file"),
        ("Файл отклоняется с указанием причины.", "The file is rejected with the cause."),
    ),
    Limit(
        MAX_WORKBOOK_CELLS,
        "count",
        (
            "Число ячеек в книге XLSX или ODS вместе с пустыми",
            "Cells in an XLSX or ODS workbook, including empty ones",
        ),
        ("Файл отклоняется с указанием причины.", "The file is rejected with the cause."),
    ),
)
