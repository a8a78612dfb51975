"""Russian names of the standard codes that laboratories use for answers, absent values and specimens."""

import re

from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import codes, elements, label, string
from medmost.systems.fhir.terminology import LOINC, SNOMED, system_name

INTERPRETATION_SYSTEM = re.compile(
    r"|.*hl7\.org/.*(interpretation|0078)|.*(\.113883\.(5\.83|12\.78)|\.13\.13\.(99\.2\.257|11\.1381))",
    re.IGNORECASE,
)
"""No system, HL7's systems, and the ministry's dictionaries that use the same codes."""
FINDINGS = {
    "AA": "критическое отклонение",
    "LL": "критически низкое значение",
    "HH": "критически высокое значение",
    "<": "ниже предела измерения",
    ">": "выше предела измерения",
    "POS": "положительно",
    "NEG": "отрицательно",
    "DET": "обнаружено",
    "ND": "не обнаружено",
    "IND": "неопределённый результат",
    "E": "сомнительный результат",
    "RR": "реакция положительная",
    "WR": "реакция слабоположительная",
    "NR": "реакция отрицательная",
    "S": "чувствителен",
    "SDD": "чувствителен в зависимости от дозы",
    "I": "промежуточная чувствительность",
    "MS": "умеренно чувствителен",
    "VS": "высокочувствителен",
    "R": "устойчив",
    "NS": "нечувствителен",
    "SYN-S": "чувствителен к комбинации препаратов",
    "SYN-R": "устойчив к комбинации препаратов",
    "NCL": "критерии чувствительности не установлены",
    "IE": "недостаточно данных",
    "CAR": "носительство",
    "B": "улучшение",
    "W": "ухудшение",
    "U": "значимое повышение",
    "D": "значимое снижение",
    "EX": "вне порога",
    "HX": "выше порога",
    "LX": "ниже порога",
    "EXP": "ожидаемый результат",
    "UNE": "неожиданный результат",
}
"""Interpretations that a row's flag cannot express. "Positive", for example, is not always abnormal."""
_INTERPRETATIONS = FINDINGS | {"N": "норма", "A": "отклонение от нормы", "H": "выше нормы", "L": "ниже нормы"}
_INTERPRETATIONS |= {"HU": "значительно выше нормы", "LU": "значительно ниже нормы"}
_ANSWERS = (  # the English name, the Russian name, and the SNOMED CT and LOINC codes
    ("positive", FINDINGS["POS"], "10828004 LA6576-8"),
    ("negative", FINDINGS["NEG"], "260385009 LA6577-6"),
    ("weakly positive", "слабоположительно", "260408008"),
    ("presumptive positive", "предположительно положительно", "720735008"),
    ("detected", FINDINGS["DET"], "260373001 LA11882-0"),
    ("not detected", FINDINGS["ND"], "260415000 LA11883-8"),
    ("present", "присутствует", "52101004 LA9633-4"),
    ("absent", "отсутствует", "2667000 LA9634-2"),
    ("reactive", FINDINGS["RR"], "11214006 LA15255-5"),
    ("non-reactive", FINDINGS["NR"], "131194007 LA15256-3"),
    ("nonreactive", FINDINGS["NR"], ""),
    ("weakly reactive", FINDINGS["WR"], ""),
    ("equivocal", FINDINGS["E"], "42425007 LA11885-3"),
    ("indeterminate", FINDINGS["IND"], "82334004 LA11884-6"),
    ("inconclusive", FINDINGS["IND"], "419984006 LA9663-1"),
    ("invalid", "недействительный результат", "455371000124106 LA15841-2"),
    ("normal", "норма", "17621005 LA6626-1"),
    ("abnormal", "отклонение от нормы", "263654008 LA12748-2"),
    ("high", "выше нормы", "75540009"),
    ("low", "ниже нормы", "62482003"),
    ("trace", "следы", "260405006"),
    ("susceptible", FINDINGS["S"], "131196009 LA24225-7"),
    ("sensitive", FINDINGS["S"], "83185005"),
    ("intermediate", "промежуточный результат", "11896004 LA16550-8"),
    ("intermediately susceptible", FINDINGS["I"], "264841006"),
    ("resistant", FINDINGS["R"], "30714006 LA6676-6"),
    ("no growth", "роста нет", "264868006"),
    ("scanty growth", "скудный рост", "263866000"),
    ("moderate growth", "умеренный рост", "263812008"),
    ("heavy growth", "обильный рост", "263776006"),
    ("normal flora", "нормальная микрофлора", "23506009"),
    ("yes", "да", "373066001 LA33-6"),
    ("no", "нет", "373067005 LA32-8"),
)
_ANSWERS_BY_NAME = {english: russian for english, russian, _ in _ANSWERS}
_ANSWERS_BY_CODE = {code: russian for _, russian, listed in _ANSWERS for code in listed.split()}
_YES_NO_SYSTEMS = ("0136", "0532")
_ABSENCE_SYSTEM = re.compile(r"|.*(data-absent-reason|NullFlavor|\.113883\.5\.1008|\.13\.13\.99\.2\.286)")
NO_VALUE_EXPECTED = "для этого показателя значение не указывается"
_ABSENCE_REASONS = {
    code: reason
    for listed, reason in (
        ("unknown UNK NI", "значение неизвестно"),
        ("asked-unknown ASKU", "значение не удалось выяснить"),
        ("temp-unknown NAV", "значение пока неизвестно"),
        ("not-asked NASK", "значение не запрашивалось"),
        ("asked-declined", "получен отказ сообщить значение"),
        ("masked MSK", "значение скрыто"),
        ("not-applicable NA", NO_VALUE_EXPECTED),
        ("unsupported NAVU OTH UNC", "система лаборатории не передала значение"),
        ("as-text", "результат приведён в виде текста"),
        ("error INV", "значение не получено из-за ошибки"),
        ("not-a-number", "значение не удалось вычислить"),
        ("negative-infinity NINF", FINDINGS["<"]),
        ("positive-infinity PINF", FINDINGS[">"]),
        ("not-performed", "исследование не выполнено"),
        ("not-permitted", "значение не может быть указано"),
        ("TRC", "следы"),
    )
    for code in listed.split()
}
_SPECIMENS = {  # SNOMED CT and HL7 table 0487
    code: name
    for listed, name in (
        ("119297000 BLD", "кровь"),
        ("122555007 BLDV", "кровь венозная"),
        ("122552005 BLDA", "кровь артериальная"),
        ("122554006 BLDC", "кровь капиллярная"),
        ("119364003 SER", "сыворотка крови"),
        ("119361006 PLAS", "плазма крови"),
        ("122575003 UR", "моча"),
        ("276833005", "моча суточная"),
        ("258574006", "моча, средняя порция"),
        ("258450006 CSF", "спинномозговая жидкость"),
        ("119339001 STL", "кал"),
        ("119334006 SPT", "мокрота"),
        ("119342007 SAL", "слюна"),
    )
    for code in listed.split()
}
_RANGE_TYPES = {
    "recommended": "рекомендуемые",
    "treatment": "при лечении",
    "therapeutic": "терапевтические",
    "pre": "до приёма препарата",
    "post": "после приёма препарата",
    "pre-puberty": "до полового созревания",
    "follicular": "фолликулярная фаза",
    "midcycle": "середина цикла",
    "luteal": "лютеиновая фаза",
    "postmenopausal": "постменопауза",
}


def is_russian(text: str) -> bool:
    return re.search("[а-яё]", text, re.IGNORECASE) is not None


def stated_name(concept: Doc) -> str:
    """Return what a concept means, in a form that stays the same if a standard code is added to it."""
    codings = sorted(elements(concept, "coding"), key=_is_international)
    names = (string(coding, "display") or str(coding.get("code", "")) for coding in codings)
    return string(concept, "text") or next(names, "")


def _is_international(coding: Doc) -> bool:
    return system_name(string(coding, "system")) in (LOINC, SNOMED)


def answer(concept: Doc) -> str:
    """Return the Russian name of a standard answer, or "".

    A concept's own text takes precedence over its codes, so it is never translated into another statement.
    """
    text = label(concept).removesuffix("(qualifier value)").strip()
    if text and text not in (code for _, code in codes(concept)):
        return _ANSWERS_BY_NAME.get(text.casefold(), "")
    for stated, code in codes(concept):
        system = system_name(stated)
        if system in (SNOMED, LOINC) and code in _ANSWERS_BY_CODE:
            return _ANSWERS_BY_CODE[code]
        if system and INTERPRETATION_SYSTEM.fullmatch(system) and code in _INTERPRETATIONS:
            return _INTERPRETATIONS[code]
        if "hl7.org" in system and system.endswith(_YES_NO_SYSTEMS) and code in ("Y", "N"):
            return "да" if code == "Y" else "нет"
    return ""


def absence_reason(concept: Doc, *, needs_system: bool = False) -> str:
    """Return the Russian text of a standard reason why a value is absent, or ""."""
    found = (
        _ABSENCE_REASONS.get(code)
        for system, code in codes(concept)
        if _ABSENCE_SYSTEM.fullmatch(system) and (system or not needs_system)
    )
    return next(filter(None, found), "")


def specimen_type(concept: Doc) -> str:
    """Return the source's name of a specimen type, with the Russian one if it is in another language."""
    text = label(concept)
    standard = (
        _SPECIMENS.get(code)
        for system, code in codes(concept)
        if system_name(system) == SNOMED or system.endswith("0487")
    )
    russian = "" if is_russian(text) else next(filter(None, standard), "")
    return f"{russian} / {text}" if russian and text else russian or text


def range_type(concept: Doc) -> str:
    standard = (
        _RANGE_TYPES.get(code) for system, code in codes(concept) if "referencerange-meaning" in system
    )
    text = label(concept)
    russian = "" if is_russian(text) else next(filter(None, standard), "")
    return russian or text or ", ".join(code for _, code in codes(concept))
