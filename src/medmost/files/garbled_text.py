"""Recognize Russian text that was decoded with the wrong code page, such as «Ќет» or «оЕФ» for «Нет»."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator
from contextlib import suppress
from itertools import product
from typing import Final

_CERTAIN: Final = re.compile(
    r"(?<!\w)[ЂЃѓЉЊЌЋЏђљњќћџЅѕ‚†‡€‰][а-я]{2}"  # a capital letter of the Mac or ISO code page
    r'|(?:^|[;,\t|"])[„‘’“”™›‹][а-я]{2}(?![^;\t|]*[’“”›‘])'  # the same, as a quote that is never closed
)
_LIKELY_SIGNS: Final = (
    # Characters that stand for Russian letters of the Mac, DOS or ISO code page.
    r"[ЂЃѓЉЊЌЋЏђљњќћџЈ\u2500-\u2593]|[¤¦¬ЅѕјґҐ][А-я]|[А-я][¤¦¬ЅѕјґҐЄЇЎ]|®[Ѐ-ӿ]|(?<![А-я])\xad",
    r'(?:^|[;,\t|"])[…•–—][Ѐ-ӿ]{2}|[°±¶іє][Р-Я][Р-п]{2}',
    # Capital letters in the wrong places.
    r"\b[а-я]+[ЯЮЁ](?![А-Я])|\b[а-я]+[А-Я]{5}|\b[а-я]+[А-Я]{3,} [А-Я]{5}",
    r"[А-Я]{2}[а-я]{1,2}[А-Я]{2}|[А-Я]{3}[а-я]{2}[А-Я]",
    # Impossible spelling.
    r"(?i:(?<![\w(])[ъьы][а-я]|[бвгджзк-нп-тф-щ]й[а-я]|[аеиоуыэюяй][ъыь]|ъ[а-джзи-э]|щ[бвгджзй-мпстх-щ]|[жш]ы|йй)",
    # UTF-8.
    r"(?:[РС][^\x00-\x7fА-яЁё«»\xa0]){2}|[РС][°µЅѕё»][РС]",
)
_LIKELY: Final = re.compile("|".join(_LIKELY_SIGNS))
_MAX_LIKELY_SHARE: Final = 0.1
"""The share of Russian lines that may look garbled, because typos and abbreviations do too."""
_RUSSIAN_TEXT: Final = re.compile(r"[ -~\sА-яЁё№«»]*")
_MISREAD_AS: Final = ("cp1251", "cp866", "cp1252")
_SAVED_AS: Final = ("utf-8", "cp1251", "cp866", "mac_cyrillic", "koi8_r", "iso8859_5")


def garbled_line(text: str) -> int | None:
    """Return the number of a line which shows that a file's code page is another one, or None."""
    lines = {number: line for number, line in enumerate(text.splitlines(), 1) if not line.isascii()}
    likely = [number for number, line in lines.items() if _LIKELY.search(line)]
    if len(likely) > _MAX_LIKELY_SHARE * len(lines):
        return likely[0]
    return next((number for number, line in lines.items() if _CERTAIN.search(line)), None)


def has_foreign_letter(text: str) -> bool:
    """Return whether a text has a letter outside the Russian and Latin alphabets."""
    letters = filter(str.isalpha, re.sub("[ -~А-яЁёªº]", "", text))
    return any("LATIN" not in unicodedata.name(letter, "") for letter in letters)


def other_readings(text: str) -> Iterator[str]:
    """Yield the Russian texts that turn into this one if they are decoded with the wrong code page."""
    for misread_as, saved_as in product(_MISREAD_AS, _SAVED_AS):
        with suppress(UnicodeError):
            reading = text.encode(misread_as).decode(saved_as)
            if reading != text and _RUSSIAN_TEXT.fullmatch(reading):
                yield reading
