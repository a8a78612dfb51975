"""Tests for crosswalks: editable code tables that a field uses instead of inline codes."""

from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.mapping.crosswalk import load_crosswalks, read_crosswalk
from medmost.mapping.version import kind_hash

CROSSWALK_OVERLAY = """\
extends: schedule
fields:
  - name: speciality_code
    crosswalk: speciality
    example: "602"
    gosuslugi: {as: null}
    emias: {as: null}
"""


@pytest.fixture
def overlay(tmp_path: Path) -> Path:
    (tmp_path / "kinds" / "crosswalks").mkdir(parents=True)
    return tmp_path / "kinds"


def table(overlay: Path, text: str, name: str = "speciality") -> Path:
    file = overlay / "crosswalks" / f"{name}.csv"
    file.write_text(text, encoding="utf-8")
    return file


def test_several_system_codes_map_to_one_value(overlay: Path) -> None:
    (overlay / "schedule.yaml").write_text(CROSSWALK_OVERLAY)
    mapping = load_mappings(overlay)["schedule"]
    read = [
        mapping.read(Side.EMIAS, {"arSpecialityId": wire_value}).fields["speciality_code"]
        for wire_value in (200, 602, "3")
    ]
    assert read == ["602", "602", "3"]
    assert mapping.write(Side.EMIAS, {"speciality_code": "602"}, None) == {"arSpecialityId": 602}
    assert mapping.write(Side.GOSUSLUGI, {"speciality_code": "602"}, None) == {"Код специальности": "602"}
    assert mapping.write(Side.EMIAS, {"speciality_code": "602"}, {"arSpecialityId": 200}) == {
        "arSpecialityId": 200
    }


def test_unknown_code_makes_its_field_invalid(overlay: Path) -> None:
    (overlay / "schedule.yaml").write_text(CROSSWALK_OVERLAY)
    problems = load_mappings(overlay)["schedule"].read(Side.EMIAS, {"arSpecialityId": 999}).problems
    assert ("speciality_code", "unknown_code") in [(problem.field, problem.reason) for problem in problems]


def test_custom_table_overrides_shipped_table(overlay: Path) -> None:
    (overlay / "schedule.yaml").write_text(CROSSWALK_OVERLAY)
    before = load_mappings(overlay)["schedule"]
    table(overlay, "code,gosuslugi,emias number\n602,602|ТЕР-1,602|200|999\n")
    after = load_mappings(overlay)["schedule"]
    assert after.read(Side.EMIAS, {"arSpecialityId": 999}).fields["speciality_code"] == "602"
    assert after.read(Side.GOSUSLUGI, {"Код специальности": "ТЕР-1"}).fields["speciality_code"] == "602"
    assert kind_hash(before.rule) != kind_hash(after.rule)  # editing a table changes the kind's version


@pytest.mark.parametrize(
    ("text", "line", "message"),
    [
        ("", 1, "нет строки заголовков"),
        ("code,gosuslugi\n1,2\n", 1, "emias"),
        ("code,gosuslugi,emais\n", 1, "emais"),
        ("# note\ncode,gosuslugi,emias\n1,2\n", 3, "столбцов: 2"),
        ("code,gosuslugi,emias\n1,2,3\n1,4,5\n", 3, "повторён"),
        ("code,gosuslugi,emias\n1,2,3\n2,4,5|3\n", 3, "уже сопоставлено"),
        ("code,gosuslugi,emias number\n1,2,три\n", 2, "пустой или недопустимый код"),
        ("code,gosuslugi,emias\n1,2,\n", 2, "пустой или недопустимый код"),
    ],
)
def test_error_in_table_is_reported_with_line_number(
    overlay: Path, text: str, line: int, message: str
) -> None:
    file = table(overlay, text)
    with pytest.raises(Fatal) as caught:
        load_mappings(overlay)
    assert caught.value.code == "MM-MAP-CROSSWALK"
    assert f"{file}, строка {line}:" in caught.value.ru
    assert message in caught.value.ru


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("crosswalk: speciality", "crosswalk: specialty", "speciality"),
        ("crosswalk: speciality", "crosswalk: lpu", "пуста"),
        ("crosswalk: speciality", "crosswalk: speciality\n    codes: {a: {gosuslugi: A, emias: A}}", "codes"),
    ],
)
def test_invalid_table_reference_is_reported(overlay: Path, old: str, new: str, message: str) -> None:
    (overlay / "schedule.yaml").write_text(CROSSWALK_OVERLAY.replace(old, new))
    with pytest.raises(Fatal) as caught:
        load_mappings(overlay)
    assert caught.value.code == "MM-MAP-CROSSWALK"
    assert f"{overlay / 'schedule.yaml'}, строка 4" in caught.value.ru
    assert message in caught.value.ru


def test_shipped_tables_are_valid() -> None:
    tables = load_crosswalks()
    assert set(tables) == {"lpu", "reception_type", "speciality"}
    assert read_crosswalk(tables["speciality"].file).titles["602"] == "Терапевт участковый"


def test_table_saved_by_spreadsheet_is_read(overlay: Path) -> None:
    """The file has semicolons, a BOM, a line break in a cell (Alt+Enter) and a trailing empty row."""
    rows = '602;602;602|200;"Терапевт\nучастковый"\r\n2;2;2;Уролог\r\n;;;'
    text = "\ufeffCode;Госуслуги;EMIAS_number;Title\r\n" + rows
    crosswalk = read_crosswalk(table(overlay, text))
    assert crosswalk.titles == {"602": "Терапевт участковый", "2": "Уролог"}
    assert crosswalk.codes["602"].wire(Side.EMIAS) == (602, 200)


def test_csv_takes_precedence_over_workbook(overlay: Path) -> None:
    file = table(overlay, "code,gosuslugi,emias\n1,1,1\n")
    file.with_suffix(".xlsx").touch()
    file.with_name("~$other.xlsx").touch()  # Excel's lock file
    tables = load_crosswalks(overlay)
    assert tables[file.stem].file == file
    assert "~$other" not in tables


@pytest.mark.parametrize(
    "codes", ["602.0,602.0,602.0|200.0", "6.02E+02,602,6.02E+02|200", "６０２,602,602|200"]
)
def test_spreadsheet_number_formats_are_normalized(overlay: Path, codes: str) -> None:
    table(overlay, f"code,gosuslugi,emias number\n{codes}\n5,5,5\n")
    rule = load_crosswalks(overlay)["speciality"].codes["602"]
    assert (rule.gosuslugi, rule.emias.writes, rule.emias.reads) == ("602", 602, (200,))


def test_dotted_codes_are_unchanged(overlay: Path) -> None:
    table(overlay, "code,gosuslugi,emias\n3.0,3.0,A\n3.1,3.1,B\n")
    assert set(load_crosswalks(overlay)["speciality"].codes) == {"3.0", "3.1"}
