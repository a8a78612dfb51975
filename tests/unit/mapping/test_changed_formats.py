"""An overlay changes a format in one line, and its own examples and real records are still checked."""

from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.mapping.compiler import KindMapping
from medmost.mapping.load import KindFolders, load_mappings
from support.mapping_files import load_mapping

DOTTED = "name: birth_date, emias: {as: date DD.MM.YYYY}"


def load(folder: Path, field: str, rest: str = "", kind: str = "policy") -> KindMapping:
    path = folder / f"{kind}.yaml"
    path.write_text(f"extends: {kind}\nfields: [{{{field}}}]\n{rest}")
    return load_mapping(path)


@pytest.mark.parametrize(
    "rest", ["", "sample: {emias: {sex: M}}", "sample: {emias: {birthDate: 15.03.1985}}"]
)
def test_new_format_is_read_and_the_previous_one_is_invalid(tmp_path: Path, rest: str) -> None:
    mapping = load(tmp_path, DOTTED, rest)
    doc = mapping.rule.sample.emias
    assert mapping.read(Side.EMIAS, doc | {"birthDate": "01.02.1990"}).fields["birth_date"] == "1990-02-01"
    problems = mapping.read(Side.EMIAS, doc | {"birthDate": "1990-02-01"}).problems
    assert [problem.field for problem in problems] == ["birth_date"]


@pytest.mark.parametrize(
    ("kind", "field"),
    [
        ("policy", "name: birth_date, gosuslugi: {as: date ISO}"),
        ("policy", "name: birth_date, emias: {at: born, or: [birthDate], as: date YYYYMMDD}"),
        ("slot", "name: starts_at, emias: {as: time UTC}"),
        ("result", "name: taken_at, emias: {as: time or date DD.MM.YYYY}"),
    ],
)
def test_one_line_is_enough(tmp_path: Path, kind: str, field: str) -> None:
    assert load(tmp_path, field, kind=kind).rule.sample is not None


@pytest.mark.parametrize(
    ("field", "rest", "message"),
    [
        (DOTTED + ", examples: [{value: 2000-02-01, emias: 02.01.2000}]", "", "is read as"),
        (DOTTED, "sample: {emias: {birthDate: '1985-03-15'}}", "cannot read the sample"),
        (DOTTED, "sample: {emias: {sex: F}}", "sample.emias"),
        (DOTTED + ", example: '1985-03-16'", "", "sample.gosuslugi"),
        ("name: birth_date, emias: {at: BirthDate, as: date DD.MM.YYYY}", "", "has this value at"),
    ],
)
def test_everything_else_is_still_checked(tmp_path: Path, field: str, rest: str, message: str) -> None:
    with pytest.raises(Fatal) as caught:
        load(tmp_path, field, rest)
    assert message in caught.value.en


def test_another_overlay_can_extend_it(tmp_path: Path) -> None:
    (system := tmp_path / "system").mkdir()
    load(system, DOTTED)
    load(tmp_path, "name: phone, owner: emias")
    mapping = load_mappings(KindFolders(own=tmp_path, of_systems=(system,)))["policy"]
    assert mapping.write(Side.EMIAS, {"birth_date": "1990-02-01"}, None)["birthDate"] == "01.02.1990"
