"""A note is shown only if it states a defect of the specimen and nothing else."""

import pytest

from medmost.domain.errors import Fatal
from medmost.domain.results.marks import NOTE_NOT_SHOWN, SPECIMEN_NOTE
from medmost.domain.results.specimen_defects import with_defects_only
from medmost.systems.specimen_defects import builtin_defects, load_defects

DEFECTS = """\
Гемолиз
ГЕМОЛИЗ ++
Гемолиз (2+)
Гемолиз сыворотки ++
2+ hemolysis
Гемолиз, слабый
Гемолиз: (++)
Гемолиз II степени
Гемолиз, нужно пересдать
Сыворотка: выраженный хилёз
Сыворотка гемолизирована. Результат может быть завышен.
Пробирка перепутана, результат недостоверен
Обнаружен сгусток в пробирке с антикоагулянтом
Кровь свернулась — требуется повторный забор крови
Недостаточно биоматериала для выполнения исследования
Недостаточное количество материала, просьба пересдать
Исследование не выполнено из-за гемолиза
Нарушены условия транспортировки и хранения
Нарушение температурного режима при доставке
Нарушено соотношение кровь/антикоагулянт
Проба не промаркирована
Брак: иктеричность сыворотки
Материал непригоден для исследования. Рекомендуется повторное взятие материала
Внимание! Липемия может повлиять на результаты
Кровь взята не в ту пробирку
Specimen grossly hemolyzed, please recollect.
Quantity not sufficient (QNS)
Slight hemolysis present; results may be affected
Test not performed. Specimen clotted.
Mislabeled specimen - redraw requested
Sample leaked in transit"""
OTHERS = """\
Доставлен курьером
Повторить анализ
Кровь
Гемолиз. ВИЧ
ГемолизВИЧ
Гемолиз, калий
Гемолиз, результат положительный
Гемолиз. Результат сомнительный, пересдать
Гемолиз. Результат +++
Гемолиз. Кровь: +
Результат +++ недостоверен, пересдать
Результат слабо+ из-за гемолиза
Test result 2+ in hemolyzed specimen
Гемолиз. Повторный анализ ++
Гемолиз. Кровь в моче
Гемолиз. Обнаружено
Гемолиз. Не обнаружено
Гемолиз, пересдать через 3 месяца
Гемолиз 50
Гемолиз 12+
Гемолиз, Иванова
Гемолиз \N{DROP OF BLOOD}
Гемолитическая анемия
Недостаточно сыворотки для иммуноблота
Недостаточно материала для подтверждения
Недостаточно материала для второго исследования
Сыворотка отправлена в референс-лабораторию
Hemolyzed. Reactive
Hemolyzed. Result: detected
QNS for confirmatory testing
Insufficient sample for viral load"""


def test_defects_are_recognized() -> None:
    assert [note for note in DEFECTS.splitlines() if not builtin_defects().states_defect(note)] == []


def test_anything_else_hides_a_note() -> None:
    assert [note for note in ["", *OTHERS.splitlines()] if builtin_defects().states_defect(note)] == []


def test_laboratory_adds_to_the_vocabulary(tmp_path) -> None:
    (tmp_path / "specimen-defects.yaml").write_text("defects: [вспенен*]", encoding="utf-8")
    note = "Проба вспенена, гемолиз"
    assert (load_defects(tmp_path).states_defect(note), builtin_defects().states_defect(note)) == (
        True,
        False,
    )


@pytest.mark.parametrize("text", ["defect: [foam]", "defects: foam", "defects: [1]", "defects: ["])
def test_invalid_vocabulary_is_rejected(tmp_path, text: str) -> None:
    (tmp_path / "specimen-defects.yaml").write_text(text)
    with pytest.raises(Fatal, match="specimen-defects"):
        load_defects(tmp_path)


@pytest.mark.parametrize(
    ("notes", "kept"),
    [
        ("ВИЧ", None),
        ("ВИЧ\nГемолиз,\nпересдать", "Гемолиз,\nпересдать"),
        ("Гемолиз\nИсполнитель: Иванова\nВИЧ", "Гемолиз"),
    ],
)
def test_stored_notes_are_reduced_to_their_defects(notes: str, kept: str | None) -> None:
    def conclusion(*texts: str | None) -> dict:
        blood = (f"{SPECIMEN_NOTE} (кровь): {text}" for text in texts if text)
        others = [f"{SPECIMEN_NOTE} (моча): Проба:\nпролита", "Исполнитель: КДЛ"]
        return {"conclusion": "\n".join(["Норма", *blood, *others])}

    assert with_defects_only(conclusion(notes), builtin_defects()) == conclusion(kept, NOTE_NOT_SHOWN)
