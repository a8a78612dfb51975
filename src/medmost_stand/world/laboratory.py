"""Laboratory and diagnostic tests, with their units, reference ranges and realistic precision."""

from dataclasses import dataclass
from decimal import Decimal
from functools import cache
from random import Random

from medmost_stand.world.model import Record


@dataclass(slots=True, frozen=True)
class Test:
    """A measured quantity, with its reference range (`low` to `high`) and number of decimal places."""

    code: str
    name: str
    unit: str
    low: str
    high: str
    digits: int

    def observe(self, rng: Random) -> Record:
        """Generate an observation with its flag. Most values are within the reference range."""
        low, high, start, width = _bounds(self.low, self.high)
        position = rng.gauss(0.5, 0.28)
        value = max(Decimal(str(round(start + position * width, self.digits))), _ZERO)
        return {
            "code": self.code,
            "name": self.name,
            "value": value,
            "words": text_value(value, low, high),
            "unit": self.unit,
            "low": low,
            "high": high,
            "flag": flag(value, low, high),
        }


_ZERO = Decimal(0)


@cache
def _bounds(low: str, high: str) -> tuple[Decimal, Decimal, float, float]:
    return Decimal(low), Decimal(high), float(low), float(Decimal(high) - Decimal(low))


def text_value(value: Decimal, low: Decimal, high: Decimal) -> str | None:
    """Return the text that a laboratory reports instead of a number, or None.

    About one value in twelve is reported as text.
    """
    variant, remainder = divmod(int(value * 1000) + int(high), 12)
    if remainder:
        return None
    if value < low:
        return f"<{low}"
    if value > high:
        return f">{high}" if low else ("+++", "1:160")[variant % 2]
    if not low:
        return ("не обнаружено", "отрицательно", "следы")[variant % 3]
    return f"{low}-{value}".replace(".", ",")


@dataclass(slots=True, frozen=True)
class Panel:
    """A service that produces one document with two to six of its tests."""

    category: str  # "laboratory" or "diagnostic".
    code: str
    title: str
    tests: tuple[Test, ...]
    conclusions: tuple[str, ...]
    post: str  # The position code of the responsible doctor.
    device: str
    specimen: str | None = None
    study: str | None = None  # The code of a diagnostic study.


def flag(value: Decimal, low: Decimal, high: Decimal) -> str:
    """Return `low`, `high` or `none`, depending on how the value compares with the reference range."""
    return "low" if value < low else "high" if value > high else "none"


NORMAL = (
    "Показатели в пределах нормы.",
    "Без существенных отклонений.",
    "Рекомендован контроль через 6 месяцев.",
)

PANELS = (
    Panel(
        "laboratory",
        "B03.016.002",
        "Общий (клинический) анализ крови",
        (
            Test("1017128", "Гемоглобин", "г/л", "120", "160", 0),
            Test("1017375", "Эритроциты", "10^12/л", "3.8", "5.3", 2),
            Test("1017979", "Лейкоциты", "10^9/л", "4", "9", 1),
            Test("1017862", "Тромбоциты", "10^9/л", "150", "400", 0),
            Test("1017359", "Гематокрит", "%", "35", "47", 1),
            Test("1017847", "СОЭ", "мм/ч", "2", "20", 0),
        ),
        NORMAL,
        post="35",
        device="XN-1000",
        specimen="Кровь венозная",
    ),
    Panel(
        "laboratory",
        "B03.016.004",
        "Анализ крови биохимический общетерапевтический",
        (
            Test("1003870", "Глюкоза", "ммоль/л", "3.9", "6.1", 2),
            Test("1009463", "Холестерин общий", "ммоль/л", "3.2", "5.2", 2),
            Test("1006477", "Креатинин", "мкмоль/л", "53", "97", 1),
            Test("1007210", "Мочевина", "ммоль/л", "2.5", "8.3", 1),
            Test("1003599", "АЛТ", "Ед/л", "7", "41", 1),
            Test("1003623", "АСТ", "Ед/л", "8", "40", 1),
        ),
        NORMAL,
        post="35",
        device="AU-480",
        specimen="Кровь венозная",
    ),
    Panel(
        "laboratory",
        "B03.016.006",
        "Общий (клинический) анализ мочи",
        (
            Test("1021583", "Относительная плотность", "безразм. ед.", "1.01", "1.025", 3),
            Test("1019736", "Реакция (pH)", "pH", "5", "7.5", 1),
            Test("1003169", "Белок", "г/л", "0", "0.14", 2),
            Test("1020247", "Лейкоциты в поле зрения", "1/поле зр.", "0", "5", 0),
        ),
        NORMAL,
        post="35",
        device="UC-1000",
        specimen="Моча",
    ),
    Panel(
        "laboratory",
        "A09.05.065",
        "Исследование гормонов щитовидной железы",
        (
            Test("1013838", "Тиреотропный гормон", "мМЕ/л", "0.4", "4", 3),
            Test("1013705", "Тироксин свободный", "пмоль/л", "9", "19", 1),
            Test("1013804", "Трийодтиронин свободный", "пмоль/л", "2.6", "5.7", 2),
        ),
        ("Эутиреоз.", "Рекомендована консультация эндокринолога."),
        post="35",
        device="Access 2",
        specimen="Кровь венозная",
    ),
    Panel(
        "diagnostic",
        "A05.10.006",
        "Регистрация электрокардиограммы",
        (
            Test("2001001", "Частота сердечных сокращений", "1/мин", "60", "90", 0),
            Test("2001002", "Интервал PQ", "мс", "120", "200", 0),
            Test("2001003", "Комплекс QRS", "мс", "60", "100", 0),
            Test("2001004", "Интервал QT", "мс", "350", "450", 0),
        ),
        ("Синусовый ритм.", "Синусовый ритм, нормальное положение оси сердца.", "Синусовая тахикардия."),
        post="121",
        device="MAC-2000",
        study="7014145",
    ),
    Panel(
        "diagnostic",
        "A04.22.001",
        "Ультразвуковое исследование щитовидной железы",
        (
            Test("2002001", "Объём правой доли", "мл", "2.6", "9", 1),
            Test("2002002", "Объём левой доли", "мл", "2.4", "8.5", 1),
            Test("2002003", "Толщина перешейка", "мм", "2", "5", 1),
        ),
        ("Эхопризнаков очаговой патологии не выявлено.", "Единичный коллоидный узел, TI-RADS 2."),
        post="116",
        device="Vivid E95",
        study="7005416",
    ),
    Panel(
        "diagnostic",
        "A12.09.001",
        "Исследование функции внешнего дыхания",
        (
            Test("2003001", "ФЖЕЛ", "л", "2.8", "5.6", 2),
            Test("2003002", "ОФВ1", "л", "2.2", "4.6", 2),
        ),
        ("Нарушений вентиляционной функции лёгких не выявлено.",),
        post="121",
        device="Спиро-С-100",
        study="7013626",
    ),
)


def document(rng: Random) -> Record:
    """Generate the clinical content of a result: the service, device, observations and conclusion."""
    panel = rng.choice(PANELS)
    count = rng.randint(2, len(panel.tests))
    chosen = sorted(rng.sample(range(len(panel.tests)), count))
    conclusion = rng.choice(panel.conclusions) if rng.random() < 0.85 else None
    if panel.category == "diagnostic":  # A diagnostic study always has a conclusion.
        conclusion = conclusion or panel.conclusions[0]
    return {
        "category": panel.category,
        "title": panel.title,
        "code": panel.code,
        "conclusion": conclusion,
        "observations": [panel.tests[index].observe(rng) for index in chosen],
        "doctor_post": panel.post,
        "device": panel.device,
        "specimen": panel.specimen,
        "study_code": panel.study,
    }
