"""The limits on input from remote systems, clients and files. They are well above real use.

`LIMITS` describes each limit in Russian and English for the reference documentation.
"""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

MB: Final = 1024 * 1024

MAX_RECORD_BYTES: Final = 30 * MB
MAX_DEPTH: Final = 100
MAX_RESPONSE_BYTES: Final = 32 * MB
MAX_SCANNED_BYTES: Final = 1024 * MB
MAX_EMPTY_PAGES: Final = 1000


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
)
