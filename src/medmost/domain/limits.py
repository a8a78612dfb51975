"""The limits on input from remote systems, clients and files. They are well above real use.

`LIMITS` describes each limit in Russian and English for the reference documentation.
"""

from typing import Any, Final, Literal, NamedTuple

from medmost.translation import Message
from medmost.translation import gettext as _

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
MAX_SPECIFICATION_VALUES: Final = 200_000
MAX_TABLE_BYTES: Final = 500 * MB
MAX_ARCHIVE_FILES: Final = 10_000
MAX_TABLE_ROWS: Final = 5_000_000
MAX_TABLE_COLUMNS: Final = 16_384
MAX_ROW_CHARACTERS: Final = 10_000_000
MAX_WORKBOOK_CELLS: Final = 20_000_000


class InputLimit(NamedTuple):
    """One limit, with what it applies to (`subject`) and what happens if it is exceeded (`effect`)."""

    value: int
    unit: Literal["bytes", "count"]
    subject: Message
    effect: Message

    def amount(self, lang: str) -> str:
        """Return the value with its unit, such as `30 MB`."""
        if self.unit == "bytes":
            return megabytes(self.value).text(lang)
        return f"{self.value:,}" if lang == "en" else f"{self.value:,}".replace(",", "\u00a0")


def megabytes(size: int) -> Message:
    """Format a number of bytes with at most one decimal place."""
    number = f"{size / MB:.1f}".removesuffix(".0")
    return _("{number} MB").format(number=Message(number.replace(".", ","), number))


def is_too_deep(value: Any) -> bool:
    """Return whether a decoded JSON value has more than `MAX_DEPTH` levels of objects and arrays."""
    level = [value] if isinstance(value, dict | list) else []
    for __ in range(MAX_DEPTH):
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
    InputLimit(
        MAX_RECORD_BYTES,
        "bytes",
        _("Size of one record as JSON"),
        _("The record is held for review with the code `MM-RECORD-SIZE` and its size."),
    ),
    InputLimit(
        MAX_DEPTH,
        "count",
        _("Nesting depth of a record as JSON"),
        _("The record is held for review with the code `MM-RECORD-DEPTH`."),
    ),
    InputLimit(
        MAX_RESPONSE_BYTES,
        "bytes",
        _("Size of a decompressed response, not counting oversized records"),
        _("A page of a list is requested again at half the size. Otherwise, the error is `MM-SYS-SIZE`."),
    ),
    InputLimit(
        MAX_SCANNED_BYTES,
        "bytes",
        _("Size of a response including oversized records"),
        _("A page of a list is requested again at half the size. Otherwise, the error is `MM-SYS-SIZE`."),
    ),
    InputLimit(
        MAX_EMPTY_PAGES,
        "count",
        _("Consecutive empty pages of a list"),
        _("The polling cycle of that list ends with `MM-SYS-PAGE` and is retried later."),
    ),
    InputLimit(
        MAX_REQUEST_BYTES,
        "bytes",
        _("Size of an API request or a form with its uploads"),
        _("The request is rejected with status 413."),
    ),
    InputLimit(
        MAX_DEPTH,
        "count",
        _("Nesting depth of an API request, or of a JSON or TOML file"),
        _("The request or file is rejected with the cause."),
    ),
    InputLimit(
        MAX_MESSAGE_BYTES,
        "bytes",
        _("Size of a webhook or an incoming SOAP request"),
        _("The request is rejected with status 413."),
    ),
    InputLimit(
        MAX_SIGNATURE_BYTES,
        "bytes",
        _("Size of a signature file"),
        _("The file is rejected with the cause."),
    ),
    InputLimit(
        MAX_XML_BYTES,
        "bytes",
        _("Size of a compressed SOAP message after decompression"),
        _("The message is rejected with the cause."),
    ),
    InputLimit(
        MAX_XML_TAGS,
        "count",
        _("Tags in a SOAP message"),
        _("The message is rejected with the cause."),
    ),
    InputLimit(
        MAX_XML_DEPTH,
        "count",
        _("Nesting depth of XML"),
        _("The message is rejected with the cause."),
    ),
    InputLimit(
        MAX_FILE_BYTES,
        "bytes",
        _("Size of a YAML or TOML file, or of a file with one record"),
        _("The file is rejected with the cause."),
    ),
    InputLimit(
        MAX_YAML_DEPTH,
        "count",
        _("Nesting depth of YAML"),
        _("The file is rejected with the cause."),
    ),
    InputLimit(
        MAX_YAML_VALUES,
        "count",
        _("Values in a YAML file after aliases are expanded"),
        _("The file is rejected with the cause."),
    ),
    InputLimit(
        MAX_SPECIFICATION_VALUES,
        "count",
        _("Values in an OpenAPI file in YAML, which may be nested as deeply as JSON"),
        _("The file is rejected with the cause."),
    ),
    InputLimit(
        MAX_TABLE_BYTES,
        "bytes",
        _("Size of a CSV file, a dictionary, a scanned consent or an unpacked workbook"),
        _("The file is rejected with the cause."),
    ),
    InputLimit(
        MAX_TABLE_BYTES,
        "bytes",
        _("Unpacked size of a ZIP archive of dictionaries"),
        _("The file is rejected with the cause."),
    ),
    InputLimit(
        MAX_ARCHIVE_FILES,
        "count",
        _("Files in a ZIP archive of dictionaries"),
        _("The file is rejected with the cause."),
    ),
    InputLimit(
        MAX_TABLE_ROWS,
        "count",
        _("Lines in a CSV file, or rows on a sheet"),
        _("The file is rejected with the cause."),
    ),
    InputLimit(
        MAX_TABLE_COLUMNS,
        "count",
        _("Columns in a table"),
        _("The file is rejected with the cause."),
    ),
    InputLimit(
        MAX_ROW_CHARACTERS,
        "count",
        _("Characters in one line of a CSV file"),
        _("The file is rejected with the cause."),
    ),
    InputLimit(
        MAX_WORKBOOK_CELLS,
        "count",
        _("Cells in an XLSX or ODS workbook, including empty ones"),
        _("The file is rejected with the cause."),
    ),
)
