"""Reads the date of signing and the term of a paper consent, from the consent cell or from a term column.

Each step removes the phrases that it has understood. If the remaining text still refers to a term, the term
is unreadable, because ignoring it would send records after the consent has ended.
"""

import calendar
import re
import unicodedata
from datetime import date
from functools import lru_cache
from typing import Final, NamedTuple

from medmost.domain.consents.consent_dates import NO_END, find_dates, is_blank
from medmost.domain.consents.durations import DURATION, UNIT_ALONE, Duration, read_duration
from medmost.domain.values import parse

AGE_OF_MAJORITY: Final = 18
_MIN_AGE_LIMIT: Final = 14
"""«До 14 лет» is an age, but «до 5 лет» can also be a duration."""

# Each date is replaced with one character of the private use area, so the patterns need not parse dates.
_FIRST_MARK: Final = 0xE000
_MAX_DATES: Final = 0x1000
_DAY: Final = "[\ue000-\uefff]"
_DAY_SUFFIX: Final = re.compile(rf"(?<={_DAY})(?:[ t]\d\d?:\d\d[\d:.+z]*)?(?: ?(?:года|гг?)\b\.?)?")
_GAP: Final = r"(?:(?!соглас|бланк|подпис|заявлен|действ|срок)[^,;()\ue000-\uefff]){0,60}?"

_UNRELATED_DATE: Final = re.compile(
    rf"\b(?:закон(?:а|ом|у|е)?\b|приказ|постановлени|распоряжени|паспорт|свидетельств|св-в|доверенност|полис"
    rf"|решени|редакци|ред\.|утв){_GAP}(?:\bот|,? выдан\w*{_GAP}) ?{_DAY}"
    rf"|фз(?:[- №]*\d+)?(?: [«\"][^»\"]*[»\"])? (?:от |\()?{_DAY}"
    rf"|(?:№|\bномер) ?{_DAY}|от {_DAY} ?(?:№|n|no)? ?\d+(?:-? ?фз|н\b)"
    rf"|\b(?:полис|паспорт)\w*[^,;а-я\ue000-\uefff]*(?:омс )?(?:действ\w+ )?до {_DAY}"
    rf"|\bпаспорт\w*[^а-я|\ue000-\uefff]{{0,30}}{_DAY}"
    rf"|\b(?:прикреплен|наблюда|учете|опекун)\w* с {_DAY}"
    rf"|\b(?:рожд\w*|род|родил\w+|д\.? ?р|д/р|born)[.: ]*{_DAY}|{_DAY} ?(?:р\b|рожд)"
)
_CHILD: Final = r"\b(?:ребен|реб\b|дет(?:и|ей|ям)\b|сын|доч|внук|внучк|подрост|подопечн|несовершеннолетн)\w*"
_AGE_GROUP: Final = re.compile(
    rf"\b(?:дет(?:и|ей|ям)|ребенок|подростков|несовершеннолетних|лиц\w*|для \w+)(?: в возрасте)? "
    rf"(?:(?:от|с) \d+ )?(?:до|от|с) {DURATION}"
)
_SAME_CLAUSE: Final = (
    r"(?:(?!действ(?!ующ)|\bгодно|соглас\w+ (?:на|дано)|согласие до|срок(?:ом|:| до| соглас)|(?<!в )срок \d"
    rf"|\bно |ребенка до |\((?:до {_DAY}|не более|максимум)|\b(?:или|либо) (?:на |до |в |{DURATION}))"
    r"(?:[^,;.)\ue000-\uefff]|(?<=мед|амб)\.|\([\w ]*\))){0,150}?"
)
"""Text that does not return to the consent's own term."""
_PLACE: Final = r"(?:в|для) (?!течени|соглас)"
_UNRELATED_DURATION: Final = re.compile(
    # An age.
    rf"(?:{_CHILD}|\b(?:возраст|мальчик|девочк|беременност|стаж|child|daughter)\w*"
    r"|\b(?:пациент(?:у|ке)|пациент(?:ка)?(?= \d)|ему|ей|son|aged?)\b)"
    rf"(?: (?!на\b|срок|действ|течение|до\b|for\b)[^\W\d]+\.?){{0,3}}[-–—,:( ]+{DURATION}"
    rf"|\b(?:старше|младше|исполнил\w+|достигш\w+(?: возраста)?) {DURATION}"
    rf"|\b(?=[\w-]{{1,20}}летн){DURATION}(?! срок| период| соглас)(?= \w)|{DURATION} (?:назад|old|ребенку)"
    # An anniversary in the name of a street.
    r"|\b\d{2,3}[- ]лет(?:ия)? (?:октября|победы|влксм|ссср)\b"
    # A period for deleting the data, or for responding to a withdrawal, which never takes years.
    rf"|\b(?:уничтож|удал(?!енн)|архив){_SAME_CLAUSE}{DURATION}"
    r"|\b(?:уведом|сообщ|прекра(?!щается|\w+ действ)|отозв|отзыв[ае]\w|рассм)"
    rf"{_SAME_CLAUSE}{DURATION}(?<!лет|год|ода)"
    rf"|{DURATION} (?:со?|после) (?:(?!(?:до|или|либо|при|если) |прав|возможн|подпис)\w+ ){{0,4}}отзыв"
)
_FOR_CHILD: Final = re.compile(rf"\b(?:для|на) {_CHILD}")
"""In a term column, «для детей 5 лет» is a term and not an age."""
_PERMITTED_STORAGE: Final = re.compile(
    r"\b(?:на|и|(?:сбор|обработк[ау]|передач[ау]|\w+(?:ние|цию)),(?: (?!\w+но,)[а-я]+,){0,9}) хранение"
    r"|(?:действия|обработки|ать)(?: и |/)хран\w+"
)
"""Storage as one of the operations that the patient consents to. Its period is the consent's term."""
_STORAGE: Final = re.compile(
    rf"{DURATION} хранения|(?:\b(?:срок|период)\w* )?\bхран(?!\w+(?: и|,) (?:обраб|переда|использ))"
    rf"(?:ения согласия|\w+ сроком)?{_SAME_CLAUSE}(?:{DURATION}|\b(?:до|по) (?:{_DAY}|(?:конца )?20\d\d))"
    # Further periods each name their place: «25 лет в стационаре, 5 лет в поликлинике».
    rf"(?:{_SAME_CLAUSE}(?:,| и) (?:{DURATION}(?=[-–— ]+{_PLACE})|{_PLACE}{_SAME_CLAUSE}{DURATION}))*"
)
_FOR_STORAGE_PERIOD: Final = re.compile(
    r"(?:\b(?:в течени[еи]|на(?: протяжении)?|в пределах|до (?:момента )?(?:истечения|окончания|конца)"
    r"|не (?:более|дольше)|(?:или|либо) истечения|на (?:срок|период|время) \w+ и|весь|все|по|действует"
    r"|рав(?:ен|н\w+)|соответству\w+|совпада\w+ со?|определяется|ограничен\w*) "
    r"(?:всего |\w+(?:нн|ем)(?:ого|ый|ых|ому|ым) (?:(?!срок)[а-я]+ ){0,3}?"
    r"|\w+(?:ого|ый) |срока действия \w+ и ){0,3}"
    r"|(?:действия|срок|срок\w* (?:\w+ ){0,2}согласия) ?[-–—:=] ?)"
    r"(?:срок|период|врем)\w* (?:(?!срок)[а-я]+ ){0,2}хранения"
    r"|\bпока (?:[а-я]+ ){0,3}хран[ия]тся"
    rf"|\b(?:в течени[еи]|до окончания|до конца) (?:{DURATION} )?хранения"
)
"""A statement that something lasts as long as the storage. `_SUBJECT` decides whether that is the consent."""
_SUBJECT: Final = re.compile(
    r"\b(?:действ(?:ует|ител|и[ея])|согласие|дано|дается|(?P<other>(?:со)?хран|уничтож|удал|архив|оста[ею]тся"
    r"|обрабатыва[ею]тся|обработка|доступн|(?:после|при|случае) (?:\w+ )?отзыв))"
)
_SHARED_PERIOD: Final = re.compile(
    r"\b(?:действия|срок согласия|действует)(?: (?:\w+ )?согласия)?(?: на [\w ]{1,40}?)?(?: и | ?/ ?)"
    r"(?:(?:срок|период)\w* )?хран"
)
_STORAGE_AS_TERM: Final = re.compile(
    rf"^(?=(?:срок|период) хранения[^,;(]*(?:\({DURATION}\)\W*$|\(?{DURATION}\)? (?:или|либо) до ))"
)
"""A cell of a term column that names the storage period as the term."""
_EXPLAINING_COMMA: Final = re.compile(
    r",(?: т\. ?е\.|(?= (?:[-–—]|котор|что |составля|равн|установл|предусм|определ"
    rf"|то есть|а именно|{DURATION})))"
)
_SENTENCE_END: Final = re.compile(r";|(?<!\b(?:мед|амб))(?<!\b[те])\.")
_DISPOSAL: Final = re.compile(r"\b(?:уничтож|удал|(?:после|при|случае) (?:\w+ )?отзыв)")
_STORAGE_LENGTH: Final = re.compile(
    rf"(?P<minimum>(?:не менее|минимум) )?(?P<length>{DURATION})|\b(?:до|по) (?:{_DAY}|(?:конца )?20\d\d)"
)
_FROM_END_OF_CARE: Final = re.compile(
    r"^ (?:со?|от|после) (?:даты |дня |момента )?"
    r"(?:последн|окончани|завершени|прекращени|выписк|выбыти|откреплени|закрыти)\w+"
)
"""The unknown start of a storage period. Counting from the signing instead gives the earliest end."""
_FROM_DEATH: Final = re.compile(r" (?:со?|после) (?:даты |дня |момента )?смерти")
_STORED_THING: Final = re.compile(r"\b(?:карт|документ|данн|истори|дел|сведени|информаци)")
_BARE_STORAGE: Final = re.compile(rf"(?:срок|период) хранения(?: составляет)?\W+{DURATION}")
_NAME: Final = r"(?!Соглас|Да\b|Есть|Бланк|Подпис|Срок|На\b|До\b|Действ|Бума[гж]|Получ)[А-ЯЁ][а-яё]+"
_NAME_WITH_AGE: Final = re.compile(
    rf"(?:^(?=\w+ [А-ЯЁ])|\b[Зз]а ){_NAME}(?: {_NAME}){{0,2}}(?: [А-ЯЁ]\.(?: ?[А-ЯЁ]\.)?)?"
    r"[, (]+\d\d? (?:лет|года?)\b"
)
_LAW_NUMBER: Final = re.compile(r"(?<!\d)\d+[- ]?фз|\b(?:ст|ч|п)\. ?\d+")
_LATIN_IN_WORD: Final = re.compile(r"(?<=[а-я])[aceopxy]|[aceopxy](?=[а-я])")
_TO_CYRILLIC: Final = str.maketrans("aceopxy", "асеорху")
_NUMBER_WITH_LETTER: Final = re.compile(
    r"(?:№ ?|\b(?!на |срок|действ|течени)[^\W\d]+\.? |^)\d{1,3} ?[гл]\b|\b\d+-[гл]\b|\b[1-4] ?л\b"
    r"|(?<!на )\b\d{1,3} ?г\. ?(?!со?\b|до\b|или\b)(?=[а-я]{2})"
)
"""A number whose letter is not a unit of time, as in «17-Л», «5 г. Москва» or «на 2 л.»."""

_UNTIL: Final = (
    r"\b(?:до|по|истекает|(?:заканчива|оканчива|конча|законч)[еи]тся|окончен[оа]?|(?:оконча|истече)ни[ея]"
    r"|until|till|through|to|expires(?: on)?):? ?"
)
_EXTENDED: Final = re.compile(rf"\b(?:продлен|пролонгирован)\w*(?: {_DAY})? {_UNTIL}({_DAY})")
_RENEWS_ITSELF: Final = re.compile(
    r"(?<!без )\bавто(?:матическ\w+ )?(?:продл|пролонг)\w+|продлевается автоматически"
)
_RANGE: Final = re.compile(rf"({_DAY}) ?[-‐‑‒–—−]+ ?({_DAY})")
_LAST_DAY: Final = re.compile(rf"(?:{_UNTIL}|\bсрок(?: действия)?[-–—: ]+)({_DAY})")
_FIRST_DAY: Final = re.compile(rf"\b(?:со?|c|from):? ?({_DAY})")
_SIGNING_DAY: Final = re.compile(
    rf"\b(?:от|да|дано|подписа\w*|получено|оформлено|of|dated|signed(?: on)?)[^\w\ue000-\uefff]*({_DAY})"
)
_LEADING_DAY: Final = re.compile(rf"^[^\w\ue000-\uefff]*({_DAY})")
_END_OF_YEAR: Final = re.compile(
    r"\b(?:до конца|по|на(?: 20\d\d ?[-–—]|(?: текущий| календарный)+)?"
    r"|в течение|до(?= \d{4} ?[года.]* включительно)) ?(20\d\d)"
    r"(?: ?(?:(?:календарный )?года?|годы|гг?)\b|(?= *(?:$|[,;)]|включ)))"
)
_FOR_YEAR: Final = re.compile(r"(?:на|в течение)\D*(20\d\d)")
_CONTINUATION: Final = re.compile(r"(?:\b(?:продл|пролонг)\w+[ |]+|(?:\d|\bгода?|\bг\.?) и )на 20\d\d")
_END_OF_MONTH: Final = re.compile(r"\b(?:до конца|по) ([а-я]{3,8} 20\d\d)(?: ?(?:года?|г)\b)?")
_END_OF_SIGNING_YEAR: Final = re.compile(
    r"\b(?:до конца (?:текущего )?(?:календарного )?года"
    r"|на (?:весь )?(?:текущий|этот) (?:календарный )?год)\b"
)
_MAJORITY: Final = re.compile(r"\bдо (?:[^\W\d]+ ){0,3}совершеннолети\w+|until (?:the age of )?majority")
_POSSIBLE_AGE_LIMIT: Final = re.compile(
    rf"(?<!сроком )(?<!на срок )\bдо (?P<reaching>(?:достижения|исполнения|наступления|возраста) "
    rf"(?:[^\W\d]+ ){{0,3}}?)?(?P<age>{DURATION})"
)
_AGE_LIMIT: Final = re.compile(
    rf"(?!до (?!{DURATION})\w+ (?:(?!{DURATION})\w+ ){{0,2}}(?:или|либо|цели|целей) )"
    rf"{_POSSIBLE_AGE_LIMIT.pattern}"
)
"""In «до достижения целей либо 5 лет», the years are a second limit and not an age."""
_TERM_WORD: Final = (
    r"(?:\b(?:на|в течени[еи]|срок\w*|действ\w+|период\w*|не более|до истечения|for|valid|term)"
    r"(?: согласия)?(?: (?:до|в|составляет))?[-–—:=. ]*)"
)
_MARKED_DURATION: Final = re.compile(rf"{_TERM_WORD}(?P<length>{DURATION}|{UNIT_ALONE}(?! (?:\d|рожд)))")
_BARE_DURATION: Final = re.compile(rf"(?P<length>{DURATION})")
_COLUMN_DURATION: Final = re.compile(rf"(?<!до )(?P<length>{DURATION}|^{UNIT_ALONE})")
_BEFORE_BARE_TERM: Final = re.compile(
    r"(?:^|[|\d]|\b(?:да|есть|имеется|дано|соглас\w+|подписано|оформлено|получено|бума[гж]\w+|письменн\w+"
    r"|оригинал|заявление|бланк|идс|лично|пациентом|или|либо|yes))[^\w|]*$"
)
_AFTER_BARE_TERM: Final = re.compile(r"\W*(?:или |либо |срок|соглас|со? (?:даты|дня|момента|\|))")
_OTHER_START: Final = re.compile(
    r"\.? ?(?:со?|от|после|after|from) (?!\||(?:(?:даты|дня|момента|the date of) )?(?:его )?"
    r"(?:подпис|выдачи|дачи|оформлени|получения соглас|предоставлени|согласия|sign)|прав|возможн|[ \w]*отзыв)"
)
_NO_END: Final = re.compile(rf"(?:\b(?:на|в течение) (?:весь |всего |все )?)?(?<!\w)(?:{NO_END})")
_ONLY_STORAGE: Final = re.compile(r"^(?:(?!до )[\w|]+ )*хранения _")
_UNREAD_TERM: Final = re.compile(
    r"\bсроком (?:на|до) [^\s|]|\bсрок(?: действия)?(?: согласия)?[-–—: ]+(?:до )?\d"
    r"|\bна (?:весь |все )?(?:срок|время|период) [^\s|]"
    r"|\b(?:временн|разов|годов|однократн)ое?\b(?! (?:св|полис|зарег|прикреп|прожива))"
    r"|\bдо (?:конца|окончания|завершения|истечения|достижения|выписки|родов)"
    r"|\b(?:действ\w+|valid) (?:до|по(?= \d)|в течени[еи]|until|for) [^\s|]"
    r"|\b(?:до|until) (?:\d\d?[./-]\d|20\d\d)"
    r"|\bдо (?:\d\d? )?(?:янв|фев|марта|апр|мая|ию[нл]я|авг|сент|окт|нояб|дек)"
    r"|\bпо \d\d?[./]\d\d[./]\d|\b(?:на \d\d?|до \d\d(?:-ти)?)$|\bдо \d\d ?\d\d ?\d{4}|\bна (?:квартал|сутки)"
    r"|\b(?:на|в течени[еи]) (?:[^\s|_]+(?<!\d{4})(?<!,) ){1,3}(?:лет|года|месяц\w*|дней|недел\w+)\b"
)
_NAMED_PERIOD: Final = re.compile(
    r"\bна (?:\d[-–—/\d ]+)?(?:\w+(?:ый|ий) |этот |весь |уч\. ?){1,3}(?:\d[-–—/\d ]+)?"
    r"(?:год|месяц|квартал|семестр)\b(?! рожд)|\bна 20\d\d[-–—/]\d+ ?(?:год|гг?\b)"
)
"""A period such as «на учебный год». Its unknown end does not matter if the consent renews itself."""
_EXTENSION: Final = re.compile(r"\b(?:продлен[оа]?|пролонгирован[оа]?)\b")


class Period(NamedTuple):
    """The dates and terms that one text states. If there are several ends, the earliest applies."""

    signed: date | None = None
    first_day: date | None = None
    last_day: date | None = None
    other_day: date | None = None
    """The only date without a stated meaning. A term counts from it if no date of signing is known."""
    durations: tuple[Duration, ...] = ()
    ends_with_year: bool = False
    until_age: int | None = None
    is_unreadable: bool = False
    first_year: int | None = None
    """The year in «на 2028 год». Unlike `first_day`, it says nothing about the date of signing."""

    @property
    def starts_on(self) -> date | None:
        return self.first_day or (date(self.first_year, 1, 1) if self.first_year else None)

    @property
    def needs_start(self) -> bool:
        return bool(self.durations) or self.ends_with_year

    def end(self, signed: date | None = None) -> date | None:
        """Return the last day, if it is known. `signed` is the date of signing from another cell."""
        start = self.first_day or signed or self.signed or self.other_day
        days = [self.last_day]
        if start is not None:
            days += [duration.after(start) for duration in self.durations]
            days.append(date(start.year, 12, 31) if self.ends_with_year else None)
        return min(filter(None, days), default=None)

    def includes(self, today: date, signed: date | None = None) -> bool:
        return (self.starts_on or today) <= today <= (self.end(signed) or today)


@lru_cache(1024)
def read_period(text: str, *, is_term: bool = False) -> Period:
    """Read a consent's text or, with `is_term`, a cell of a term column, where a date alone is the end."""
    if not is_term:
        return _Reader(_NAME_WITH_AGE.sub("_", text), is_term=False).read()
    if is_blank(text):
        return Period()
    if day := parse.document_date(text, serial=True):
        return Period(last_day=day)
    return _Reader(text, is_term=True).read()


@lru_cache(1024)
def misread_period(text: str, *, is_term: bool = False) -> Period:
    """Return the period that an earlier release may have stored: a storage period, or a term as an age."""
    period = _Reader(text, is_term=is_term).read(with_unrelated=True)
    return period if is_term or "сроком" in text.casefold() else period._replace(durations=())


def _without_storage(text: str) -> str:
    """Remove the storage periods. If the consent lasts for one of them, leave its length as a term."""
    ties = (match for match in _FOR_STORAGE_PERIOD.finditer(text) if _is_about_consent(match))
    tie = next(ties, None) or _SHARED_PERIOD.search(text)
    if tie is None:
        return _STORAGE.sub("хранения _", text)
    tail = _SENTENCE_END.split(text[tie.end() :])[0]
    explained = _EXPLAINING_COMMA.sub("", tail)
    if _STORAGE.match(f"хранения{explained}") and not _STORAGE.match(f"хранения{tail}"):
        text = text[: tie.end()] + explained + text[tie.end() + len(tail) :]
    periods = [period for period in _STORAGE.finditer(text) if not _DISPOSAL.search(_clause_of(period))]
    terms = [period.span() for period in periods if period.start() < tie.end() <= period.end()]
    if not terms and tie.re is _FOR_STORAGE_PERIOD:
        things = set(_STORED_THING.findall(tie[0] + tail.partition(",")[0]))
        terms = [period.span() for period in periods if _is_storage_of(period, things)]
    for period in reversed(list(_STORAGE.finditer(text))):
        rest = text[period.end() :]
        if period.span() in terms and not _FROM_DEATH.match(rest):
            rest = _as_terms(period[0]) + _FROM_END_OF_CARE.sub(" _", rest)
        text = f"{text[: period.start()]}хранения _{rest}"
    return text


def _is_about_consent(tie: re.Match[str]) -> bool:
    """Return whether the last subject before a phrase is the consent, which is also the implied subject."""
    subjects = list(_SUBJECT.finditer(tie.string[: tie.start()] + tie[0].split()[0]))
    return not subjects or subjects[-1]["other"] is None


def _clause_of(period: re.Match[str]) -> str:
    return re.split(r"[,;.(]|действует", period.string[: period.start()])[-1] + period[0]


def _is_storage_of(period: re.Match[str], things: set[str]) -> bool:
    """Return whether a separately stated storage period applies to one of these things."""
    named = set(_STORED_THING.findall(_clause_of(period)))
    return bool(_BARE_STORAGE.match(period[0]) or (named & things if things else named))


def _as_terms(storage: str) -> str:
    """Return the lengths of a storage period, worded as terms. A minimum is not a length."""
    lengths = (match for match in _STORAGE_LENGTH.finditer(storage) if not match["minimum"])
    return "".join(f", на {match[0]}" if match["length"] else f", {match[0]}" for match in lengths)


class _Reader:
    """The unread part of a text, in which "|" replaces each phrase that has been read."""

    def __init__(self, text: str, *, is_term: bool) -> None:
        self._is_term = is_term
        self._is_unreadable = False
        self._days: list[date] = []
        visible = "".join(char for char in text if unicodedata.category(char) not in ("Cf", "Co"))
        plain = " ".join(unicodedata.normalize("NFC", visible).casefold().replace("ё", "е").split())
        plain = _LATIN_IN_WORD.sub(lambda letter: letter[0].translate(_TO_CYRILLIC), plain)
        plain = re.sub(r"(?<=[а-я]\.)(?=\d)|(?<=\b(?:на|до|от))(?=\d)|(?<=\d)/(?=\d\d\.\d\d\.)", " ", plain)
        parts = []
        position = 0
        for match, day in list(find_dates(plain))[:_MAX_DATES]:
            parts += [plain[position : match.start()], chr(_FIRST_MARK + len(self._days))]
            position = match.end()
            self._days.append(day)
        self._rest = _DAY_SUFFIX.sub("", "".join(parts) + plain[position:])

    def read(self, *, with_unrelated: bool = False) -> Period:
        self._rest = _LAW_NUMBER.sub("|", _UNRELATED_DATE.sub("|", self._rest))
        self._rest = _AGE_GROUP.sub("_", self._rest)
        if not with_unrelated:
            rest = _STORAGE_AS_TERM.sub("на ", self._rest) if self._is_term else self._rest
            self._rest = _without_storage(_PERMITTED_STORAGE.sub("обработки", rest))
        until_age = self._take_age_limit(_POSSIBLE_AGE_LIMIT if with_unrelated else _AGE_LIMIT)
        extended = self._take_days(_EXTENDED)
        renews_itself = bool(self._take(_RENEWS_ITSELF))
        ranges = self._take(_RANGE)
        last_days = [self._day(match[2]) for match in ranges] + self._take_days(_LAST_DAY)
        first_days = [self._day(match[1]) for match in ranges] + self._take_days(_FIRST_DAY)
        signed = self._take_days(_SIGNING_DAY) + ([] if self._is_term else self._take_days(_LEADING_DAY))
        other_days = self._take_days(re.compile(f"({_DAY})"))
        if not with_unrelated:
            rest = _FOR_CHILD.sub("_", self._rest) if self._is_term else self._rest
            self._rest = _UNRELATED_DURATION.sub("_", rest)
        if self._is_term:
            first_days += signed
            last_days += sorted(other_days)[-1:]
        else:
            self._rest = _NUMBER_WITH_LETTER.sub("№", self._rest)
        first_year = self._first_year()
        last_days += self._take_calendar_ends()
        ends_with_year = bool(self._take(_END_OF_SIGNING_YEAR))
        durations = self._take_durations()
        has_no_end = bool(self._take(_NO_END) or _ONLY_STORAGE.match(self._rest))
        has_end = bool(extended or last_days or durations or until_age or ends_with_year)
        if self._is_term and not (has_end or has_no_end):
            self._is_unreadable |= not first_days or re.search(r"\w", self._rest) is not None
        if self._is_term and not last_days:
            self._is_unreadable |= re.search(r"[\d?]", self._rest) is not None
        if not (extended or last_days):
            self._is_unreadable |= _UNREAD_TERM.search(self._rest) is not None
            self._is_unreadable |= not renews_itself and _NAMED_PERIOD.search(self._rest) is not None
            self._is_unreadable |= has_end and _EXTENSION.search(self._rest) is not None
        is_replaced = bool(extended) or renews_itself
        return Period(
            signed=max(signed, default=None),
            first_day=first_days[-1] if first_days else None,
            last_day=max(extended) if extended else min(last_days, default=None),
            other_day=other_days[0] if len(other_days) == 1 and not self._is_term else None,
            durations=() if is_replaced else tuple(durations),
            ends_with_year=ends_with_year and not is_replaced,
            until_age=until_age,
            is_unreadable=self._is_unreadable,
            first_year=first_year,
        )

    def _take(self, pattern: re.Pattern[str]) -> list[re.Match[str]]:
        matches = list(pattern.finditer(self._rest))
        self._rest = pattern.sub("|", self._rest)
        return matches

    def _day(self, mark: str) -> date:
        return self._days[ord(mark) - _FIRST_MARK]

    def _take_days(self, pattern: re.Pattern[str]) -> list[date]:
        return [self._day(match[1]) for match in self._take(pattern)]

    def _first_year(self) -> int | None:
        """Return the first year for which a consent is given. An extension continues an earlier term."""
        if _CONTINUATION.search(self._rest):
            return None
        named = (_FOR_YEAR.match(match[0]) for match in _END_OF_YEAR.finditer(self._rest))
        return min((int(match[1]) for match in named if match), default=None)

    def _take_calendar_ends(self) -> list[date]:
        """Read ends such as «до конца 2027 года» and «по март 2027»."""
        days = [date(int(match[1]), 12, 31) for match in self._take(_END_OF_YEAR)]
        months = (parse.full_date(f"1 {match[1]}") for match in _END_OF_MONTH.finditer(self._rest))
        return days + [day.replace(day=calendar.monthrange(day.year, day.month)[1]) for day in months if day]

    def _take_age_limit(self, pattern: re.Pattern[str]) -> int | None:
        ages = [AGE_OF_MAJORITY for __ in self._take(_MAJORITY)]
        for match in self._take(pattern):
            years = read_duration(match["age"]).months // 12
            self._is_unreadable |= years < (1 if match["reaching"] else _MIN_AGE_LIMIT)
            ages.append(years)
        return min(ages, default=None)

    def _take_durations(self) -> list[Duration]:
        """Read the durations. In a consent's text, one that may also be an age is unreadable."""
        marked = self._take(_MARKED_DURATION)
        bare = self._take(_COLUMN_DURATION if self._is_term else _BARE_DURATION)
        for match in () if self._is_term else bare:
            follows_paper = _BEFORE_BARE_TERM.search(match.string, max(0, match.start() - 40), match.start())
            self._is_unreadable |= not (follows_paper or _AFTER_BARE_TERM.match(match.string, match.end()))
        for match in (*marked, *bare):
            self._is_unreadable |= _OTHER_START.match(match.string, match.end()) is not None
        return [read_duration(match["length"]) for match in (*marked, *bare)]
