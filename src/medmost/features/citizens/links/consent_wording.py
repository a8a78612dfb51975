"""Decides whether the text in a consent cell records a consent that is in effect.

The cell is free text: a yes, the number of a paper form, or the wording itself. It is rejected if any part of
it denies, withdraws or postpones the consent, even next to a form number.
"""

import hashlib
import re
import unicodedata
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import date
from functools import lru_cache
from itertools import product
from typing import Any, Final

from medmost.domain.consents.consent_dates import OPEN_LIMIT, without_dates
from medmost.domain.consents.consent_papers import TEXT_KEYS, wording
from medmost.domain.patients.identity import name_key
from medmost.files.spreadsheets import is_error_value


def _any_of(*patterns: str) -> re.Pattern[str]:
    return re.compile(rf"(?<![^\W\d])(?:{'|'.join(patterns)})(?![^\W\d])")


_HARMLESS: Final = _any_of(
    r"не (?:возража\w+|против|(?:будет )?отозван\w*|отзывал\w*|ограничен\w*|более(?= \w+ (?:лет|год|мес)))",
    r"(?:возражений|замечаний|ограничений|отказа|отзыва) (?:нет|не (?:было|име\w+|поступало))",
    r"(?:нет|без|не име\w+) (?:возражений|замечаний|ограничени\w+|срока|оговорок|номера|даты|права)",
    r"(?:до|правом?|поряд\w+|случае|возможностью) (?:\w+ ){0,2}отзыв\w*",
    r"(?:может быть|могу|вправе|право|можно) (?:\w+ ){0,4}отозв\w+(?: пут[её]м \w+)?",
    r"отозвать (?:\w+ )?можно",
    r"(?:no|without) (?:objections?|restrictions?|expiry|limits?)",
    r"(?:do|does) not object|not (?:withdrawn|revoked)",
    r"(?:until|unless|may be|can be|may|can|right to) (?:withdraw\w*|revoke\w*)",
    r"no\.? ?(?:[a-zа-я]{1,3}-)?\d+(?!\d*[./-]\d\d?[./-]\d)",  # "No. 17" is a number, "no 12.05.2026" is not
)
"""Phrases that contain a negative word but affirm the consent."""
_OPEN_LIMIT: Final = re.compile(rf"\b(?!на ){OPEN_LIMIT}", re.IGNORECASE)
_LEGIBLE: Final = re.compile(f"{_HARMLESS.pattern}|{_OPEN_LIMIT.pattern}", re.IGNORECASE)
_NOT_IN_EFFECT: Final = _any_of(
    # Denied or withdrawn.
    r"отказ(?:а|е|ом|ы|ал\w*|ан\w*|ыва\w+|н\w+|ать\w*)?|отк|отозв\w*|отзыв\w*|отклон\w+|отмен\w*",
    r"аннулир\w*|запре[тщ]\w*|против",
    r"возража\w+|передумал\w*|расторг\w+|прекращ\w+|снято?|удал(?:ен|ит)\w*",
    r"не(?:соглас|подпис|получ|действ|актуал|актив|верн|извест|дееспос|оформл|подтвер)\w*",
    r"отсутств\w*",
    r"refus\w*|declin\w*|den(?:y|ied|ial)|reject\w*|withdr[ae]w\w*|revo[kc]\w*|cancel\w*|rescind\w*",
    r"opt(?:ed)?[- ]?out|disagree\w*|object(?:s|ed)|un(?:signed|confirmed|known)|invalid|void|missing|absent",
    r"otkaz\w*|otozv\w*",
    # Ended.
    r"ист[её]к\w*|просроч\w+|приостанов\w+|закончил\w+|утрат\w+",
    r"ут(?:ер|рач)\w+|потерян\w*|ошибк\w+|ошибочн\w+",
    r"умер(?:ла|ли|ш\w+)?|скончал\w+|смерт[ьи]|выбыла?|откреп\w+",
    r"expired|lapsed|suspended|inactive|lost|error|died|dead|deceased",
    # Not given yet.
    r"ожида(?:ет\w*|ем\w*|ни\w+|ю\w*)|жд(?:ем|ет|у|ут|ать)|запро(?:шен\w*|сит\w*|сил\w*|с)|отлож\w+",
    r"позже|позднее|потом|завтра|будет|скоро|(?:по)?дума(?:ет|ют)|уточн\w+|выясн\w+|обеща\w+",
    r"планир\w+",
    r"принесет|подпишет|подписать|получить|оформить|взять|проверить|(?:пере|по)звонить|напомнить|требуется|нужн[оа]",
    r"в (?:работе|процессе)|на (?:подпис\w+|рассмотрени\w+|согласовани\w+|оформлени\w+|проверке)|оформляется",
    r"под вопросом|возможно|наверное|черновик|(?:отправлен|направлен|выслан)\w* (?:пациент\w*|бланк|форма)",
    r"pending|await\w*|waiting|requested|postponed|deferred|later|maybe|draft|tb[acd]|todo",
    r"to be \w+|will \w+|in progress|on hold",
)
_NEGATION: Final = _any_of(
    r"нету?|(?<!если иное )не|без|ложь|no|not|never|none|null|nil|nan|false|without|\w+n['’]t"
)
_NEGATED_CONSENT: Final = _any_of(
    (
        r"(?:не|нет|без|no|not|without|\w+n['’]t) (?:\w+ )?"
        r"(?:соглас|подпис|да[юёелвн]|разреш|consent|sign|agree)\w*"
    ),
    r"(?:соглас|подпис)\w* (?:нет|не (?:получ|оформ|предост|действ)\w*)",
)
_PLACEHOLDER: Final = _any_of(r"н/[дап]|н\. ?д|n/a|n\.a")
_ALONE_MEANS_NO: Final = frozenset({"н", "n", "na", "нд", "net", "x", "х", "f", "off", "пусто", "empty"})
_LONG_TEXT_WORDS: Final = 15
"""A longer text is the wording of the consent, in which an unrelated "не" is normal."""
_TICKS: Final = frozenset("+✓✔☑✅")
_CROSSES: Final = frozenset("✗✘✕✖❌❎⛔🚫☐?")
_WORD: Final = re.compile(r"[^\W_]+")
_WITHDRAWN: Final = _any_of(
    r"отозв\w*|отзыв\w*|отказ\w*|аннулир\w*|отмен\w*|расторг\w+|прекращ\w+|передумал\w*",
    r"withdr[ae]w\w*|revo[kc]\w*|refus\w*|cancel\w*|rescind\w*|otkaz\w*|otozv\w*",
)
_AFFIRMATIVE_STATUS: Final = re.compile(
    r"да|есть|имеется|дано|истина|силе|действует|(?:действующ|действител|актив|актуал)\w*"
    r"|(?:подписан|получен|оформлен|зарегистрирован|принят|подтвержден|предоставлен|согласован)[оа]?"
    r"|соглас(?:ен|на)|бессрочно\w?"
    r"|yes|y|ok|true|active|valid|current|effective|force|effect|signed|given|granted|agreed|accepted|confirmed"
)
_STATUS_FILLER: Final = re.compile(r"согласие|пациент\w*|в|с|от|до|по|г|года|consent|in|on|from|until|to")
_EMPTY_FILE: Final = hashlib.sha256(b"").hexdigest()
_FLAG_KEYS: Final = ("given", "agreed", "signed", "consent")
_RUSSIAN_TEXT: Final = re.compile(r"[ -~\sА-яЁё№«»„“”…–—]*")
_NAME: Final = re.compile(r"\b[А-ЯЁІЇЄҐЎ][а-яёіїєґў]{2,}\b|\b[ІЇЄ]\.")
_MISREAD_AS: Final = ("cp1251", "cp866", "mac_cyrillic", "cp1252")
_SAVED_AS: Final = ("utf-8", "cp1251", "cp866", "mac_cyrillic", "koi8_r", "iso8859_5", "cp855")
_TRIMMED: Final = ("", "\xa0")


def is_consent(consent: dict[str, Any]) -> bool:
    """Return whether a consent names a text, a paper or a non-empty file, and nothing contradicts it."""
    if consent.get("sha256") == _EMPTY_FILE or any(consent.get(key) is False for key in _FLAG_KEYS):
        return False
    if is_garbled(consent):
        return False
    parts = {key: str(value) for key, value in consent.items() if value}
    if any(is_denial(text) if key in TEXT_KEYS else _has_denial_word(text) for key, text in parts.items()):
        return False
    return any(_has_content(text) and not is_denial(text) for text in parts.values())


def is_garbled(consent: dict[str, Any]) -> bool:
    """Return whether the text of a consent may be a refusal that was decoded with the wrong code page."""
    return any(_is_garbled_text(str(consent.get(key) or "")) for key in TEXT_KEYS)


@lru_cache(1024)
def _is_garbled_text(text: str) -> bool:
    if text.isascii():
        return False
    # The Mac code page shares most letters with DOS or Windows-1251, so another reading can alter half of
    # «не против» and leave a denial.
    rest = _LEGIBLE.sub("yes", re.sub(r"[ \t\r\n_]+", " ", text))
    return (_has_foreign_letter(text) or any(map(is_denial, other_readings(rest)))) and not is_denial(text)


def _has_foreign_letter(text: str) -> bool:
    """Return whether a text has a letter outside the Russian and Latin alphabets, as garbled text does.

    Ukrainian names are exempt, and so are the letters of Tatar, which none of the code pages has.
    """
    letters = filter(str.isalpha, re.sub("[ -~А-яЁёªºҒ-ӿ]", "", _NAME.sub("", text)))
    return any("LATIN" not in unicodedata.name(letter, "") for letter in letters)


def other_readings(text: str) -> Iterator[str]:
    """Yield the Russian texts that turn into this one if they are decoded with the wrong code page."""
    # The DOS letter «а» and the Windows letter «К» can turn into a no-break space, which a cell loses.
    for before, after, misread_as, saved_as in product(_TRIMMED, _TRIMMED, _MISREAD_AS, _SAVED_AS):
        with suppress(UnicodeError):
            reading = (before + text + after).encode(misread_as).decode(saved_as)
            if text not in reading and _RUSSIAN_TEXT.fullmatch(reading):
                yield reading


def is_denial(text: str) -> bool:
    """Return whether a text denies, withdraws or postpones a consent, or is a spreadsheet error."""
    plain = _plain(text)
    words = _WORD.findall(plain)
    if is_error_value(text) or _has_denial_word(text) or _PLACEHOLDER.search(plain):
        return True
    if not _CROSSES.isdisjoint(plain) or " ".join(words) in _ALONE_MEANS_NO or text.strip() in ("+/-", "-1"):
        return True
    if len(words) <= _LONG_TEXT_WORDS:
        return _NEGATION.search(plain) is not None
    return _NEGATION.match(plain) is not None or _NEGATED_CONSENT.search(plain) is not None


@lru_cache(1024)
def is_affirmative_status(text: str) -> bool:
    """Return whether a status is known to mean that a consent is in effect. Any other status fails closed."""
    plain = _plain(text)
    if is_denial(text):
        return False
    if plain in _TICKS or plain in ("1", "1.0", "1,0"):
        return True
    words = [word for word in _WORD.findall(without_dates(plain)) if not _STATUS_FILLER.fullmatch(word)]
    return bool(words) and all(map(_AFFIRMATIVE_STATUS.fullmatch, words))


def is_current(text: str, today: date) -> bool:
    """Return whether a text states no term, or a readable term that it does not place outside `today`."""
    from medmost.domain.consents.consent_periods import read_period  # slow to import

    period = read_period(text)
    return not period.is_unreadable and period.includes(today) and (period.signed or today) <= today


@lru_cache(1024)
def is_withdrawal(text: str) -> bool:
    """Return whether a text says that the patient withdrew or refused, not only that a consent is missing."""
    return _WITHDRAWN.search(_without_limits(text)) is not None


def count_wordings(
    consents: Iterable[dict[str, Any]], today: date, limit: int | None = None
) -> list[dict[str, Any]]:
    """Return each distinct wording with its count and whether it is accepted, most frequent first."""
    return [
        {
            "text": text,
            "count": count,
            "accepted": is_consent({"text": text}) and is_current(text, today),
        }
        for text, count in Counter(map(wording, consents)).most_common(limit)
    ]


def count_statuses(statuses: Iterable[str], today: date) -> list[dict[str, Any]]:
    """Return the same as `count_wordings` for the cells of the status column. An empty cell is accepted."""
    return [
        {
            "text": text,
            "count": count,
            "accepted": not text or (is_affirmative_status(text) and is_current(text, today)),
        }
        for text, count in Counter(statuses).most_common()
    ]


def _plain(text: str) -> str:
    """Normalize case, spaces and Latin look-alike letters, and remove the harmless phrases."""
    text = unicodedata.normalize("NFC", text)
    visible = "".join(char for char in text if unicodedata.category(char) != "Cf").replace("_", " ")
    mixed = _WORD.sub(lambda word: word[0] if word[0].isascii() else name_key(word[0]), visible)
    return _HARMLESS.sub("да", " ".join(mixed.casefold().replace("ё", "е").split()))


def _without_limits(text: str) -> str:
    """Also remove limits such as «до прекращения обработки», whose event has not happened yet."""
    return _plain(_OPEN_LIMIT.sub("да", " ".join(text.split())))


def _has_denial_word(text: str) -> bool:
    return _NOT_IN_EFFECT.search(_without_limits(text)) is not None


def _has_content(text: str) -> bool:
    return any(word.strip("0") for word in _WORD.findall(text)) or not _TICKS.isdisjoint(text)
