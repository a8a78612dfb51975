"""Recognize Russian text that was decoded with the wrong code page, such as «Ќет» or «оЕФ» for «Нет»."""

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
_LIKELY: Final = re.compile(
    r"[ЂЃѓЉЊЌЋЏђљњќћџЈ‚\u2500-\u2593]"  # Russian letters of the Mac, DOS or ISO code page
    r"|\b[а-я]+[ЯЮЁ](?![А-Я])"  # the Mac code page differs in few letters
    r"|(?:[РС][^\x00-\x7fА-яЁё«»\xa0]){2}|[РС][°µЅѕё»][РС]"  # UTF-8
)
_POSSIBLE_SIGNS: Final = (
    _LIKELY.pattern,
    r"[¤¦¬ЅѕјґҐ][А-я]|[А-я][¤¦¬ЅѕјґҐЄЇЎ]|®[Ѐ-ӿ]|(?<![А-я])\xad",
    r"[…•€‰™›‹”][а-я…„’]|’…|(?<!\w)[–—’][а-я]|-[‘„][а-я]",  # capital letters of the Mac code page
    r"[°±¶·ієїё][Р-Я][Р-п]{2}",
    # Capital letters in the wrong places.
    r"\b[а-я]+[А-Я]{4}|\b[а-я]+[А-Я]{3,} [А-Я]{5}",
    r"[Р-Я]{2}[а-п]{1,2}[Р-Я]{2}|[Р-Я]{3}[а-п]{2}|\b[а-п]+[Р-Я]+[а-п]+[Р-Я]",
    # Spelling that is impossible in Russian.
    r"(?i:(?<![\w(])[ъьы][а-я]|[бвгджзк-нп-тф-щ]й[а-я]|[аеиоуыэюяй][ыь]|[еиоуыэюяй]ъ|(?<!а)ъ[а-джзи-э]|щ[бвгджзй-мпстх-щ]|[жш]ы|йй)",
)
_POSSIBLE: Final = re.compile("|".join(_POSSIBLE_SIGNS))
"""Signs that names such as «Неъматов» have too, so they count only if another code page fits better."""
_MAX_LIKELY_SHARE: Final = 0.1
"""The share of Russian lines that may look garbled, because typos and abbreviations do too."""
_SMALL_LEAD: Final = 0.02
_CLEAR_LEAD: Final = 0.1
"""The lead of another code page in chardet's confidence that needs no sign, if the text has a long word."""
_LONG_WORD: Final = 5
_MAX_WORDS: Final = 1000
_RUSSIAN_TEXT: Final = re.compile(r"[ -~\sА-яЁё№«»–—]*")
_RARE_IN_WINDOWS: Final = re.compile(
    r"[ЂЃѓЉЊЌЋЏђљњќћџЈ¤¦¬†‡‹›]|„(?!.*[“”])|(?<!\w)[®\xad]|Ґ(?![а-я]{3})|[ЎўЁЄЇ][§©®\xad]"
)
_NAME: Final = re.compile(r"\b[А-ЯЁІЇЄҐЎ][а-яёіїєґў]{2,}\b|\b[ІЇЄ]\.")
_USUAL: Final = re.compile(r"[“„][^“”]+[“”]|[µ°±·]|(?<![А-я])[‰І](?![А-я])|(?<=[А-я]{3})®")
"""Signs outside the Russian alphabet that a short text in Windows-1251 often has."""
_CODE_PAGES: Final = ("cp1251", "cp866", "mac_cyrillic", "koi8_r", "iso8859_5")
_MISREAD_AS: Final = ("cp1251", "cp866", "cp1252")
_SAVED_AS: Final = ("utf-8", *_CODE_PAGES, "cp855")
_TRIMMED: Final = ("", "\xa0")


def garbled_line(sample: bytes, code_page: str) -> int | None:
    """Return the number of a line which shows that a file's code page is another one, or None."""
    text = sample.decode(code_page, "replace")
    lines = {number: line for number, line in enumerate(text.splitlines(), 1) if not line.isascii()}
    if not lines:
        return None
    if any(_RUSSIAN_TEXT.fullmatch(sample.decode(page)) for page in ("cp866", "mac_cyrillic")):
        for number, line in lines.items():
            if not _RUSSIAN_TEXT.fullmatch(_USUAL.sub("", _NAME.sub("", line))):
                return number
    words = list(dict.fromkeys(re.findall(rb"[\x80-\xff]+", sample)))[:_MAX_WORDS]
    lead = _lead_of_another(b" ".join(words), code_page)
    if lead > _CLEAR_LEAD and max(map(len, words)) >= _LONG_WORD:
        return next(iter(lines))
    signs = _POSSIBLE if lead > _SMALL_LEAD else _LIKELY
    likely = [number for number, line in lines.items() if signs.search(line)]
    if len(likely) > _MAX_LIKELY_SHARE * len(lines):
        return likely[0]
    return next((number for number, line in lines.items() if _CERTAIN.search(line)), None)


def _lead_of_another(words: bytes, code_page: str) -> float:
    """Return how much better the words fit another code page in which they look no more garbled."""
    own, *others = (words.decode(page, "replace") for page in (code_page, *_CODE_PAGES))
    signs = len(_POSSIBLE.findall(own))
    fits = [_fit(other) for other in others if len(_POSSIBLE.findall(other)) <= signs]
    return max(fits, default=0.0) - _fit(own)


def _fit(text: str) -> float:
    """Return how much a text resembles Russian. Ignore case, which chardet overrates."""
    import chardet  # slow to import

    # chardet underrates a word with a dash before it or a hard sign in it.
    lowered = re.sub("[–—](?![еи])|ъ(?=[ея])", "", text.lower()).encode("cp1251", "replace")
    if lowered.isascii():
        return 0.0
    return chardet.detect(lowered, include_encodings=["cp1251"], no_match_encoding="cp1251")["confidence"]


def is_dos_text(sample: bytes) -> bool:
    """Return whether a text is Russian only in the DOS code page. «Да» or «мл» is too short for chardet."""
    text = sample.decode("cp1251", "replace")
    is_russian = _RUSSIAN_TEXT.fullmatch(sample.decode("cp866"))
    return bool(is_russian and _RARE_IN_WINDOWS.search(text) and not _CERTAIN.search(text))


def has_foreign_letter(text: str) -> bool:
    """Return whether a text has a letter outside the Russian and Latin alphabets, as garbled text does.

    Ukrainian names are exempt, and so are the letters of Tatar, which none of the code pages has.
    """
    letters = filter(str.isalpha, re.sub("[ -~А-яЁёªºҒ-ӿ]", "", _NAME.sub("", text)))
    return any("LATIN" not in unicodedata.name(letter, "") for letter in letters)


def other_readings(text: str) -> Iterator[str]:
    """Yield the Russian texts that turn into this one if they are decoded with the wrong code page."""
    # The letter «а» of the DOS code pages turns into a no-break space, which is trimmed from a cell.
    for before, after, misread_as, saved_as in product(_TRIMMED, _TRIMMED, _MISREAD_AS, _SAVED_AS):
        with suppress(UnicodeError):
            whole = before + text + after
            reading = whole.encode(misread_as).decode(saved_as)
            if reading != whole and _RUSSIAN_TEXT.fullmatch(reading):
                yield reading
