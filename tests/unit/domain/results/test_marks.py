"""The marks of a result, and the other rules that read a result's or a consent's wording."""

from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from medmost.domain.consents.consent_dates import without_dates
from medmost.domain.pair import Pair, Rejection
from medmost.domain.pairing import record_pending_write
from medmost.domain.preparations import is_passive_immunization
from medmost.domain.record import Side, SideState
from medmost.domain.results import corrections, marks
from medmost.domain.results.findings import (
    Statement,
    compare,
    compare_wordings,
    digest,
    line_digests,
    only_adds_details,
)
from medmost.domain.results.pair_part import Change, Correction, Findings, Shown
from medmost.domain.states import Presence
from support.memory.app import mappings
from support.pair_fields import pair_with

RESULT = mappings()["result"].kind
AT = datetime(2026, 12, 1, 9, tzinfo=UTC)
CORRECTED = "Результат исправлен 01.12.2026 12:00"
EXTENDED = "Результат дополнен 01.12.2026 12:00"
EARLIER = Correction("Результат исправлен 01.11.2026 08:00", 0, b"earlier")


def findings(rows="", lines=""):
    return Findings(tuple(sorted(map(digest, rows))), line_digests(lines))


def result(*rows, conclusion=None, status="final"):
    cells = [dict(zip(("name", "value", "unit"), row, strict=False)) for row in rows]
    return {"status": status, "conclusion": conclusion, "observations": cells}


def delivered(**flags):
    source = SideState(presence=Presence.HERE, current=result(), baseline=result())
    return pair_with(id=1, kind="result", emias=source, gosuslugi=SideState(presence=Presence.HERE), **flags)


@pytest.mark.parametrize(
    ("after", "change"),
    [
        (findings("ba", "xy"), None),
        (findings("ab", ["x ", "", " y"]), None),
        (findings("abb", "xy"), Change.EXTENDED),
        (findings("ab", "zxzy"), Change.EXTENDED),
        (findings("acd", "xy"), Change.CORRECTED),
        (findings("ab", "yx"), Change.CORRECTED),
        (findings("ab", "x"), Change.CORRECTED),
    ],
)
def test_findings_are_compared_without_the_order_of_rows(after, change):
    assert compare(findings("ab", "xy"), after) is change


@pytest.mark.parametrize(
    ("copy", "new", "change"),
    [
        (result(("Калий", "5")), result(("Кровь: Калий", "5.0", "ммоль/л")), None),
        (result(("Калий (Моча) (02.11.2026)", "5")), result(("Калий", "5")), None),
        (result(("Калий", "5"), ("Калий общий", "5")), result(("Калий общий", "5"), ("Калий", "5")), None),
        (result(("МПК", "8"), conclusion="МПК: устойчив"), result(("МПК — устойчив", "8")), None),
        (result(("Калий (Кровь)", "5")), result(("Калий", "5")) | {"title": "Анализ крови"}, None),
        (result(("Калий", "5"), conclusion="Калий (02.11.2026): 5"), result(("Калий", "5")), None),
        (
            result(("Калий", "5"), ("Калий общий", "5")),
            result(("Калий общий", "5"), ("Калий в сыворотке", "5")),
            None,
        ),
        (
            result(("Калий общий", "5"), ("Калий, ион", "5")),
            result(("Калий общий, ион", "5"), ("Калий общий", "5")),
            None,
        ),
        (result() | {"observations": [{"name": "Посев", "flag": "A"}]}, result(), Change.CORRECTED),
        (result(("Калий", "5")), result(("Калий", "5"), ("Натрий", "5")), Change.EXTENDED),
        (result(("Калий", "5")), result(("Калий", "6")), Change.CORRECTED),
        (result(("Калий", "5", "г")), result(("Калий", "5", "мг")), Change.CORRECTED),
        (result(("Candida: МПК", "8")), result(("МПК", "8"), ("Посев", "Candida")), Change.CORRECTED),
        (result(conclusion="слева"), result(conclusion="справа"), Change.CORRECTED),
    ],
)
def test_new_wording_only_adds_or_moves_context(copy, new, change):
    assert compare_wordings(copy, new, Statement(findings(), context=["Биоматериал: моча"])) is change


@pytest.mark.parametrize(
    ("copy", "new", "change"),
    [
        (result(("Калий (Моча) (02.11.2026)", "5")), result(("Калий", "5")), None),
        (result(("Калий", "5")), result(("Раздел: Калий (Моча)", "5")), None),
        (result(("МПК", "8"), conclusion="МПК: устойчив"), result(("МПК — устойчив", "8")), None),
        (result(("Моча: Калий", "5")), result(("Калий", "5")), None),
        (result(conclusion="Моча: Посев: рост"), result(conclusion="Рост (Посев мочи)"), None),
        (result(("Калий (02.11.2026) общий", "5")), result(("Калий общий", "5")), None),
        (result(("Калий", "5")), result(("Калий", "5", "ммоль/л")), Change.CORRECTED),
        (result(("Билирубин прямой", "5")), result(("Билирубин не прямой", "5")), Change.CORRECTED),
        (result(conclusion="Рост: есть"), result(conclusion="Рост: есть сомнения"), Change.CORRECTED),
    ],
)
def test_edit_that_only_adds_a_word_or_a_cell_is_a_correction(copy, new, change):
    statement = Statement(findings(), context=["Биоматериал: моча"])
    assert compare_wordings(copy, new, statement) is None
    assert compare_wordings(copy, new, statement, is_edit=True) is change


def test_sole_organism_is_context_unless_an_edit_may_have_exchanged_panels():
    copy = result(("Candida: МПК", "8"))
    statement = Statement(findings(), sole_organisms=[["МПК", "Candida"], ["МПК", "Proteus"]])
    assert compare_wordings(copy, result(("МПК", "8")), statement) is None
    assert compare_wordings(copy, result(("МПК", "8")), statement, is_edit=True) is Change.CORRECTED


@pytest.mark.parametrize(
    ("stored", "line"), [(None, None), ((b"x",), None), ((b"y",), CORRECTED), ((), EXTENDED)]
)
def test_facts_are_compared_only_if_both_versions_have_them(stored, line):
    statement = Statement(findings("a"), facts=(b"x",))
    pair = delivered(shown=Shown(findings("a"), facts=stored))
    correction = corrections.correction_for(pair, result(), statement, AT)
    assert (correction and correction.line) == line
    assert statement.agrees_with(statement._replace(facts=stored)) == (line is None)


def test_clinics_line_that_a_copy_lacks_is_not_wording():
    statement = Statement(findings(lines=["Биоматериал: мазок"]))
    assert compare_wordings(result(), result(conclusion="Биоматериал: мазок"), statement) is Change.EXTENDED


@pytest.mark.parametrize(
    ("shown", "rows", "status", "line"),
    [
        (None, "b", "final", None),
        (Shown(), "b", "final", None),
        (Shown(findings("a")), "a", "final", None),
        (Shown(findings("a"), EARLIER), "a", "final", EARLIER.line),
        (Shown(findings("a"), EARLIER), "b", "preliminary", EARLIER.line),
        (Shown(findings("a"), EARLIER), "b", "final", CORRECTED),
        (Shown(findings("a")), "ab", "final", EXTENDED),
        (Shown(findings("a"), difference=Change.EXTENDED), "a", "final", EXTENDED),
        (Shown(findings("a"), difference=Change.CORRECTED), "ab", "final", CORRECTED),
        (Shown(difference=Change.CORRECTED), "a", "final", CORRECTED),
    ],
)
def test_only_changed_findings_of_a_final_result_are_a_correction(shown, rows, status, line):
    pair = delivered(shown=shown, correction=shown and shown.correction)
    correction = corrections.correction_for(pair, result(status=status), Statement(findings(rows)), AT)
    assert (correction and correction.line) == line


@pytest.mark.parametrize(("rows", "line"), [("b", EARLIER.line), ("c", CORRECTED), ("a", None)])
def test_undelivered_correction_keeps_its_date_until_the_findings_change_again(rows, line):
    pair = delivered(shown=Shown(findings("a")), correction=replace(EARLIER, findings=digest(findings("b"))))
    correction = corrections.correction_for(pair, result(), Statement(findings(rows)), AT)
    assert (correction and correction.line) == line


def test_new_mark_gets_another_date_if_the_findings_change_before_its_delivery():
    pair = delivered(shown=Shown(findings("a")))
    pair.result.correction = corrections.correction_for(
        pair, result(), Statement(findings("b")), AT.replace(day=2)
    )
    assert corrections.correction_for(pair, result(), Statement(findings("c")), AT).line == CORRECTED


def test_mark_of_an_earlier_release_stays_until_the_next_correction():
    written = Correction(EARLIER.line, 0)
    statement = Statement(findings("b"))
    assert corrections.correction_for(delivered(correction=written), result(), statement, AT) == written
    pair = delivered(shown=Shown(findings("a"), written), correction=written)
    assert corrections.correction_for(pair, result(), statement, AT).line == CORRECTED


def test_order_of_a_findings_members_is_not_a_change():
    assert digest({"value": 1, "unit": "г"}) == digest({"unit": "г", "value": 1})


def test_mark_follows_the_warnings_and_does_not_repeat_the_sources_own():
    pair = delivered(shown=Shown(findings("a")))
    fields = result(conclusion="Внимание\nТекст")
    correction = corrections.correction_for(pair, fields, Statement(findings("b"), headlines=1), AT)
    marked = marks.with_correction(fields, correction)
    assert marked["conclusion"] == f"Внимание\n{CORRECTED}\nТекст"
    assert marks.without_correction(marked, correction) == fields
    assert marks.without_correction(fields, correction) is marks.with_correction(fields, None) is fields
    assert (
        corrections.correction_for(pair, fields, Statement(findings("b"), correction="исправлен"), AT) is None
    )


def test_line_of_an_earlier_release_is_not_confused_with_the_clinics_own():
    copy = result(conclusion=f"Текст\n{EXTENDED}\n{CORRECTED}")
    assert marks.written_correction(copy, [EXTENDED]) == Correction(CORRECTED, 2)
    assert marks.written_correction(copy, [EXTENDED, CORRECTED]) is None


def test_unconfirmed_write_counts_as_delivered():
    pair = delivered()
    pair.emias.current = result(conclusion="новое")
    assert not corrections.has_same_content(corrections.delivered_fields(pair), pair.emias.current)
    fields = {"conclusion": "новое"}
    record_pending_write(pair, Side.GOSUSLUGI, op="put", fields=fields, doc={}, key="k", origin=None, until=1)
    assert corrections.has_same_content(corrections.delivered_fields(pair), pair.emias.current)
    assert corrections.delivered_fields(Pair(id=2, kind="result")) is None


def test_result_counts_as_delivered_only_with_a_copy_or_an_unconfirmed_create():
    pair = delivered()
    assert corrections.delivered_fields(pair) == result()
    pair.gosuslugi = SideState()
    assert corrections.delivered_fields(pair) is None
    record_pending_write(
        pair, Side.GOSUSLUGI, op="create", fields=result(), doc={}, key="k", origin="o", until=1
    )
    assert corrections.delivered_fields(pair) == result()


def test_critical_value_is_stated_with_a_decimal_comma():
    assert marks.headline("Калий", "7.0", "") == "Внимание, критическое значение: Калий 7,0"
    assert marks.marked_name("Калий", "критически высокое") == "Калий — критически высокое"


def test_title_mentions_a_specimen_in_any_grammatical_case():
    assert marks.mentions("Общий анализ мочи", "моча")
    assert not marks.mentions("Мочевина", "моча")


@pytest.mark.parametrize(
    ("text", "phrase"), [("IgM", "IgG"), ("АЛТ", "АЛП"), ("Мозг", "моча"), ("Кровать", "кровь")]
)
def test_word_with_another_stem_is_not_a_mention(text, phrase):
    assert not marks.mentions(text, phrase)


@pytest.mark.parametrize(
    ("before", "after", "line"),
    [((), (b"hem",), EXTENDED), ((b"hem",), (), CORRECTED), (None, (b"hem",), None)],
)
@pytest.mark.parametrize("detail", ["conditions", "notes"])
def test_detail_of_a_specimen_is_a_finding_if_both_versions_state_it(detail, before, after, line):
    pair = delivered(shown=Shown(findings("a"), **{detail: before}))
    statement = Statement(findings("a"), **{detail: after})
    correction = corrections.correction_for(pair, result(), statement, AT)
    assert (correction and correction.line) == line
    assert statement.agrees_with(Statement(findings("a"), **{detail: before})) is (line is None)


def test_only_a_signed_document_keeps_its_wording():
    signed = replace(RESULT, sole_writer_sides=(Side.GOSUSLUGI,))
    assert corrections.keeps_wording(signed, delivered())
    assert not corrections.keeps_wording(RESULT, delivered())
    assert not corrections.keeps_wording(signed, delivered(rejection=Rejection("gosuslugi", "X")))
    assert not corrections.keeps_wording(signed, Pair(id=2, kind="result"))


def test_immunoglobulin_is_not_a_vaccine():
    assert is_passive_immunization("Иммуноглобулин антирабический")
    assert not is_passive_immunization("КОКАВ")


def test_dates_are_removed_from_a_consent_text():
    assert without_dates("Согласие от 01.02.2026").split() == ["согласие", "от"]


def test_note_that_is_now_hidden_is_no_change_of_the_findings():
    shared, own = line_digests(["shared", "own"])
    released = Statement(findings("a"), notes=(shared, own))
    assert released.agrees_with(Statement(findings("a"), notes=(own,), hidden_notes=(shared,)))
    assert not released.agrees_with(Statement(findings("a"), notes=(), hidden_notes=(shared,)))


def test_only_a_specimens_note_with_a_text_is_found():
    shown = f"{marks.SPECIMEN_NOTE}: гемолиз"
    conclusion = f"Норма\n{shown}\n{marks.SPECIMEN_NOTE}: {marks.NOTE_NOT_SHOWN}"
    assert marks.specimen_notes_in(result(conclusion=conclusion)) == {shown}
    assert marks.specimen_notes_in(None) == set()


@pytest.mark.parametrize(
    "following",
    [f"{marks.REPORT_NOTE}: повторить", marks.INCOMPLETE, "Дата исследования: 2026", "Исполнитель: КДЛ"],
)
def test_specimens_note_has_all_lines_up_to_the_next_paragraph(following):
    blood = [f"{marks.SPECIMEN_NOTE} (кровь): гемолиз", "хилёз"]
    urine = [f"{marks.SPECIMEN_NOTE} (моча): мутная", "осадок"]  # the laboratory can write such a line too
    conclusion = "\n".join(["Норма", *blood, f"{marks.REPORT_NOTE}: да", "натощак", *urine, following])
    assert marks.specimen_notes_in(result(conclusion=conclusion)) == {*blood, *urine}


@pytest.mark.parametrize(
    ("reading", "only_adds"),
    [
        (
            result(("Калий (ИСЭ)", "5"), conclusion=f"Норма\nНатощак\nПримечание: {marks.NOTE_NOT_SHOWN}"),
            True,
        ),
        (result(("Натрий (ИСЭ)", "5"), conclusion="Норма"), False),
        (result(("Калий", "5"), conclusion="Норма\nПовторить"), False),
    ],
)
def test_reading_may_only_add_details_and_hide_notes(reading, only_adds):
    statement = Statement(findings(), details=(" (ИСЭ)", "Натощак"))
    assert only_adds_details(result(("Калий", "5"), conclusion="Норма"), reading, statement) is only_adds
