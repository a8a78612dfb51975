"""The marks of a result, and the other rules that read a result's or a consent's wording."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from medmost.domain import marks
from medmost.domain.consent_papers import without_dates
from medmost.domain.preparations import is_passive_immunization
from medmost.domain.record import Pair, Rejection, Side, SideState, packed
from medmost.domain.states import Presence
from support.memory.app import mappings

RESULT, VISIT = (mappings()[name].kind for name in ("result", "visit"))
AT = datetime(2026, 12, 1, 9, tzinfo=UTC)
CORRECTED = "Результат исправлен 01.12.2026 12:00"
EXTENDED = "Результат дополнен 01.12.2026 12:00"


def result(*values, conclusion=None, status="final"):
    rows = [{"name": f"Тест {number}", "value": value} for number, value in enumerate(values)]
    return {"status": status, "conclusion": conclusion, "observations": rows}


def worded(findings):
    return {} if findings is None else {"medmost": {"findings": findings}}


def delivered(fields, findings=None, **flags):
    source = SideState(presence=Presence.HERE, current=fields, packed_doc=packed(worded(findings)))
    return Pair(id=1, kind="result", emias=source, gosuslugi=SideState(presence=Presence.HERE), **flags)


@pytest.mark.parametrize(
    ("old_findings", "new_findings", "new", "line"),
    [
        (None, None, result("2.1"), ""),
        (None, None, result("12.1"), CORRECTED),
        (None, None, result("2.1", "5"), EXTENDED),
        (None, None, result("12.1", status="cancelled"), ""),
        (None, "b", result("2.1", conclusion="другие слова"), ""),
        ("a", "a", result("2.1", conclusion="другие слова"), ""),
        ("a", "b", result("12.1"), CORRECTED),
        ("a", "b", result("2.1", "5"), EXTENDED),
    ],
)
def test_only_changed_findings_of_a_final_result_are_a_correction(old_findings, new_findings, new, line):
    pair = delivered(result("2.1"), old_findings)
    assert marks.correction_of(marks.with_marks(RESULT, pair, worded(new_findings), new, AT)) == line


@pytest.mark.parametrize("superseded", [False, True])
def test_first_copy_is_a_correction_only_if_an_outdated_one_was_withdrawn(superseded):
    pair = Pair(id=1, kind="result", superseded=superseded)
    assert bool(marks.correction_of(marks.with_marks(RESULT, pair, {}, result("1"), AT))) is superseded


def test_other_kinds_have_no_marks():
    fields = {"conclusion": CORRECTED}
    assert marks.with_marks(VISIT, delivered(result("1")), {}, fields, AT) is fields
    assert marks.without_marks(VISIT, fields) is fields


def test_removing_the_marks_restores_the_clinics_result():
    plain = result("7.0", conclusion="гемолиза нет")
    lines = [marks.headline("Тест 0", "7.0", "ммоль/л"), "гемолиза нет", marks.SPECIMEN + "моча"]
    marked = marks.with_lines(plain, lines)
    marked["observations"] = [{"name": marks.critical_name("Тест 0", "критически высокое"), "value": "7.0"}]
    assert marked["conclusion"].startswith("Внимание, критическое значение: Тест 0 7,0 ммоль/л")
    assert marks.without_marks(RESULT, marked) == plain
    assert marks.without_marks(RESULT, result(conclusion=CORRECTED)) == result()


def test_title_mentions_a_specimen_in_any_grammatical_case():
    assert marks.mentions("Общий анализ мочи", "моча")
    assert not marks.mentions("Мочевина", "моча")


@pytest.mark.parametrize(
    ("stored", "findings", "new", "expected"),
    [
        ("a", "a", result("1", conclusion="иначе"), True),
        (None, "a", result("1", conclusion="иначе"), True),
        ("a", "b", result("1"), False),
        ("a", None, result("1"), False),
        ("a", "a", result("1", status="cancelled"), False),
    ],
)
def test_rewording_leaves_the_findings_unchanged(stored, findings, new, expected):
    assert marks.is_reworded(delivered(result("1"), stored).emias, worded(findings), new) is expected
    assert marks.is_worded(worded(findings)) is (findings is not None)


def test_only_a_signed_document_keeps_its_wording():
    signed = replace(RESULT, sole_writer_sides=(Side.GOSUSLUGI,))
    assert marks.keeps_wording(signed, delivered(result("1")))
    assert not marks.keeps_wording(RESULT, delivered(result("1")))
    assert not marks.keeps_wording(signed, delivered(result("1"), rejection=Rejection("gosuslugi", "X")))


def test_immunoglobulin_is_not_a_vaccine():
    assert is_passive_immunization("Иммуноглобулин антирабический")
    assert not is_passive_immunization("КОКАВ")


def test_dates_are_removed_from_a_consent_text():
    assert without_dates("Согласие от 01.02.2026").split() == ["согласие", "от"]
