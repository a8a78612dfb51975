"""Tests for `medmost mapping try`, which round-trips a record and reports all of its problems."""

from pathlib import Path

import orjson
import pytest
from typer.testing import CliRunner

from medmost.cli.main import app
from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.mapping.preview import try_record

MAPPINGS = load_mappings()
POLICY = {
    "id": "7",
    "редакция": 3,
    "Номер полиса": "7756 4108 3412 3459",
    "Вид полиса": "Полис ОМС единого образца",
    "Фамилия": "Воробьёва",
    "Имя": "Алёна",
    "Отчество": "нет",
    "Дата рождения": "15.03.1985",
    "Пол": "Женский",
    "Телефон": "8 910 220 64 15",
    "Статус": "Действует",
}
CONFIG = ["--config", "/nonexistent"]


@pytest.fixture(autouse=True)
def language(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "ru")  # `--lang` sets it for the process


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "policy.json"


def to_text(doc: object) -> str:
    return orjson.dumps(doc, option=orjson.OPT_INDENT_2).decode()


def write_record(file: Path, **changes: object) -> Path:
    file.write_bytes(orjson.dumps(POLICY | changes, option=orjson.OPT_INDENT_2))
    return file


@pytest.mark.parametrize("kind", MAPPINGS)
@pytest.mark.parametrize("side", Side)
def test_examples_round_trip(kind: str, side: Side) -> None:
    mapping = MAPPINGS[kind]
    fields = {
        rule.name: rule.example for rule in mapping.rule.fields if rule.example is not None and not rule.rows
    }
    doc = mapping.write(side, fields, None)
    trial = try_record(mapping, side, doc)
    missing = {problem.field for problem in trial.problems}
    assert not [step.field for step in trial.steps if step.field not in missing and not step.came_back]
    assert trial.other == mapping.write(side.other, trial.fields, None)


def test_record_is_shown_both_ways(file: Path) -> None:
    result = CliRunner().invoke(
        app, ["mapping", "try", "policy", str(write_record(file)), "--from", "gosuslugi", "--json", *CONFIG]
    )
    assert result.exit_code == 0, result.output
    report = orjson.loads(result.stdout)
    assert report["emias"]["policyNumber"] == "7756410834123459"
    assert report["emias"]["birthDate"] == "1985-03-15"
    assert report["fields"]["phone"] == "+79102206415"
    assert "secondName" not in report["emias"]
    assert report["carried_untouched"] == ["id", "редакция"]


@pytest.mark.parametrize("lang", ["ru", "en"])
def test_all_invalid_fields_are_reported_together(file: Path, lang: str) -> None:
    write_record(file, **{"Дата рождения": "31.02.1985", "Пол": "Ж", "Статус": None})
    command = ["--lang", lang, "mapping", "try", "policy", str(file), "--from", "gosuslugi", *CONFIG]
    result = CliRunner().invoke(app, command)
    assert result.exit_code == 1
    messages = [line for line in result.output.splitlines() if line.startswith("✗")]
    assert [line.split("(")[0].split()[-1] for line in messages] == ["birth_date", "sex", "status"]
    assert ("строка 9" if lang == "ru" else "line 9") in messages[0]
    assert "Мужской, Женский" in messages[1]
    assert ("допустимо: ДД.ММ.ГГГГ" if lang == "ru" else "allowed") in messages[0]


def test_long_value_is_truncated_in_table_but_complete_in_record(file: Path) -> None:
    write_record(file, Фамилия="Я" * 100_000)
    result = CliRunner().invoke(
        app, ["--lang", "en", "mapping", "try", "policy", str(file), "--from", "gosuslugi", *CONFIG]
    )
    table, record = result.stdout.split("EMIAS:\n")
    assert "100000 characters in total" in table
    assert len(table) < 50_000
    assert orjson.loads(record)["lastName"] == "Я" * 100_000


def test_alias_is_reported() -> None:
    trial = try_record(MAPPINGS["policy"], Side.EMIAS, {"unitedNumber": "7756410834123459"})
    step = trial.steps[0]
    assert (step.at, step.wire, step.other_wire) == ("unitedNumber", "7756410834123459", "7756410834123459")
    assert "unitedNumber" in step.note_en


@pytest.mark.parametrize("doc", [[], 7, "text", None])
def test_non_object_document_is_invalid(doc: object) -> None:
    trial = try_record(MAPPINGS["policy"], Side.EMIAS, doc)
    assert not trial.is_valid
    assert trial.steps[0].field == "*"


def test_malformed_file_is_reported_with_line_number(file: Path) -> None:
    file.write_text('{\n "Пол": "Женский",\n "Имя": }\n')
    result = CliRunner().invoke(
        app, ["--lang", "ru", "mapping", "try", "policy", str(file), "--from", "gosuslugi", *CONFIG]
    )
    assert result.exit_code == 2
    assert "строка 3" in result.stderr


def test_every_invalid_overlay_is_reported(tmp_path: Path) -> None:
    kinds = tmp_path / "kinds"
    kinds.mkdir()
    for kind in ("policy", "visit"):
        (kinds / f"{kind}.yaml").write_text(f"extends: {kind}\nowner: me\n")
    result = CliRunner().invoke(app, ["--lang", "ru", "mapping", "check", "--config", str(tmp_path)])
    assert result.exit_code == 2
    assert f"{kinds / 'policy.yaml'}, строка 2" in result.stderr
    assert f"{kinds / 'visit.yaml'}, строка 2" in result.stderr


def test_missing_value_is_located_at_its_parent() -> None:
    doc = {"code": 1, "insurer": {"name": 5}}
    steps = {step.field: step for step in try_record(MAPPINGS["policy"], Side.EMIAS, doc, to_text(doc)).steps}
    assert [steps[name].line for name in ("insurer_code", "insurer_name", "phone")] == [3, 4, None]
