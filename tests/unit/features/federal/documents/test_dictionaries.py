"""Tests for parsing official dictionaries, reporting invalid files and storing versions."""

import json
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.errors import Fatal
from medmost.features.federal.documents.dictionaries import store as dictionaries
from medmost.features.federal.documents.dictionaries.loader import (
    DictionaryCache,
    import_dictionary,
)
from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.features.federal.documents.dictionaries.readers import read_dictionaries
from medmost.features.federal.documents.dictionaries.startup import import_from_config
from medmost_stand.official import sample_responses, write_dictionaries
from support.documents.samples import samples
from support.documents.schematron import official_dictionaries
from support.memory.app import memory_env

POSTS = "1.2.643.5.1.13.13.11.1002"
CONDITIONS = "1.2.643.5.1.13.13.99.2.322"
TABLE = "CODE,NAME\n1,Стационарно\n2,Амбулаторно\n"


def write_file(directory: Path, name: str, content: Any) -> Path:
    (directory / name).write_text(
        content if isinstance(content, str) else json.dumps(content), encoding="utf-8"
    )
    return directory / name


def names_by_code(path: Path) -> dict[str, str]:
    (dictionary,) = read_dictionaries([path])
    return {row[dictionary.code_index]: row[dictionary.name_index] for row in dictionary.rows}


def test_registry_export_is_read_from_one_file_two_files_or_pages(tmp_path: Path) -> None:
    export = sample_responses(POSTS)
    expected = read_dictionaries([write_file(tmp_path, "posts.json", export)])
    two_files = tmp_path / "two"
    pages = tmp_path / "pages"
    two_files.mkdir()
    pages.mkdir()
    write_file(two_files, "passport.json", export["passport"])
    write_file(two_files, "data.json", export["data"])
    write_file(pages, f"{POSTS}_passport.json", export["passport"])
    rows = export["data"]["list"]
    for number in range(len(rows)):
        write_file(pages, f"{POSTS}_{number}.json", export["data"] | {"list": rows[number : number + 1]})
    assert expected == read_dictionaries([two_files]) == read_dictionaries([pages])
    assert (expected[0].oid, expected[0].version, expected[0].sample, expected[0].coding("35").name) == (
        POSTS,
        "0.1",
        True,
        "Врач клинической лабораторной диагностики",
    )


@pytest.mark.parametrize(
    "content",
    [
        TABLE,
        TABLE.replace(",", ";"),
        "\ufeff" + TABLE.replace("\n", "\r\n"),
        "Условия оказания помощи\n\n" + TABLE,
        TABLE.replace("1,", "1.0,").replace("2,", "2.0,"),
        TABLE.replace("Стационарно", " Стационарно\u00a0"),
    ],
)
def test_table_is_read_in_common_spreadsheet_formats(tmp_path: Path, content: str) -> None:
    assert names_by_code(write_file(tmp_path, f"{CONDITIONS}_3.1.csv", content)) == {
        "1": "Стационарно",
        "2": "Амбулаторно",
    }


@pytest.mark.parametrize(
    ("name", "content", "cause"),
    [
        (f"{CONDITIONS}.csv", TABLE, "version is unknown"),
        ("conditions.csv", TABLE, "name the file after"),
        (f"{CONDITIONS}_3.1.csv", TABLE + "3,\n", "3.*has no name"),
        (f"{CONDITIONS}_3.1.csv", TABLE + "1,Ещё раз\n", "1 appears twice"),
        (f"{CONDITIONS}_3.1.csv", TABLE + ",Без кода\n", "has no code"),
        (f"{CONDITIONS}_3.1.csv", TABLE + "1.2E+15,Сокращён\n", "shortened"),
        (
            f"{CONDITIONS}_3.1.csv",
            TABLE + "3,Дома,и ещё\n",
            "line 4: the row has 3 cells, but the header has 2 columns",
        ),
        (f"{CONDITIONS}_3.1.csv", "A,B\n1,2\n", "the code column or the name column is missing"),
        ("one.json", {"result": "ERROR", "resultText": "Неверный ключ"}, "returned an error: Неверный ключ"),
        ("one.json", {"hello": 1}, "neither a registry response"),
        ("one.json", "{", "not valid JSON"),
        ("one.json", sample_responses(POSTS)["passport"], "data of .* is missing"),
        (f"{POSTS}.json", sample_responses(POSTS)["data"], "passport of .* is missing"),
        (
            "one.json",
            {
                "passport": sample_responses(POSTS)["passport"] | {"rowsCount": 553},
                "data": sample_responses(POSTS)["data"],
            },
            "6 of 553 rows",
        ),
    ],
)
def test_invalid_dictionary_is_rejected_with_the_cause(
    tmp_path: Path, name: str, content: Any, cause: str
) -> None:
    with pytest.raises(Fatal, match=cause) as raised:
        read_dictionaries([write_file(tmp_path, name, content)])
    assert raised.value.code == "MM-DICT-FILE"


@pytest.mark.parametrize(
    ("oid", "content", "name"),
    [
        ("11.1039", "ID,FULL_NAME,SHORT_NAME\n1,Средства ОМС,ОМС\n", "Средства ОМС"),
        ("99.2.1019", "ID,MATTER\n1,Моча\n", "Моча"),
        ("99.2.1019", "ID,NAME\n1,Моча\n", "Моча"),  # an operator has renamed it for an earlier release
    ],
)
def test_registry_column_names_are_accepted(tmp_path: Path, oid: str, content: str, name: str) -> None:
    assert names_by_code(write_file(tmp_path, f"1.2.643.5.1.13.13.{oid}_5.2.csv", content)) == {"1": name}


@pytest.mark.parametrize(
    ("oid", "expected"),
    [("11.1039", "code in CODE, ID, RECID and for the name in NAME, .*MATTER"), ("11.1358", "in SHORTNAME")],
)
def test_rejected_file_of_a_directory_is_named_with_the_expected_columns(
    tmp_path: Path, oid: str, expected: str
) -> None:
    write_file(tmp_path, f"{CONDITIONS}_3.1.csv", TABLE)
    write_file(tmp_path, f"1.2.643.5.1.13.13.{oid}_1.csv", "ID,LABEL\n1,Один\n")
    with pytest.raises(Fatal, match=f"{oid}_1.csv: .*{expected}; found: ID, LABEL"):
        read_dictionaries([tmp_path])


def test_missing_directory_is_reported(tmp_path: Path) -> None:
    with pytest.raises(Fatal, match=r"file .* does not exist"):
        read_dictionaries([tmp_path / "none"])


def test_index_file_provides_versions_and_row_counts(tmp_path: Path) -> None:
    write_file(tmp_path, f"{CONDITIONS}.csv", TABLE)
    write_file(
        tmp_path,
        "index.json",
        {CONDITIONS: {"version": "3.1", "name": "Условия", "columns": ["CODE", "NAME"]}},
    )
    (dictionary,) = read_dictionaries([tmp_path])
    assert (dictionary.version, dictionary.name) == ("3.1", "Условия")
    write_file(tmp_path, "index.json", {CONDITIONS: {"version": "3.1", "rows": 4}})
    with pytest.raises(Fatal, match="found 2 rows, but"):
        read_dictionaries([tmp_path])


@pytest.mark.slow
def test_all_official_dictionaries_are_read() -> None:
    by_oid = official_dictionaries()
    assert len(by_oid) == 39
    assert all(
        dictionary.coding(row[dictionary.code_index])
        for dictionary in by_oid.values()
        for row in dictionary.rows[:50]
    )
    services = by_oid["1.2.643.5.1.13.13.11.1070"]  # one code has two rows, one of them expired
    assert services.coding("A16.01.001").name == "Удаление поверхностно расположенного инородного тела"


def version(number: str, *, sample: bool = False) -> Dictionary:
    return Dictionary(CONDITIONS, number, "Условия", ["CODE", "NAME"], [["1", f"Версия {number}"]], sample)


async def test_only_a_newer_version_replaces_the_stored_one(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        dictionary_cache = DictionaryCache()

        async def load(dictionary: Dictionary, **options: bool) -> tuple[str, str]:
            outcome = await env.database.write(
                lambda tx: import_dictionary(tx, env.context, dictionary, "anna", **options)
            )
            stored = await env.database.read(lambda tx: dictionary_cache.get_many(tx, [CONDITIONS, POSTS]))
            assert list(stored) == [CONDITIONS]
            return outcome, stored[CONDITIONS].coding("1").name

        assert await load(version("0.1", sample=True)) == ("loaded", "Версия 0.1")
        assert await load(version("3.9")) == ("loaded", "Версия 3.9")
        assert await load(version("3.10")) == ("loaded", "Версия 3.10")
        assert await load(version("3.10")) == ("present", "Версия 3.10")
        assert await load(version("3.9")) == ("older", "Версия 3.10")
        assert await load(version("9.9", sample=True)) == ("older", "Версия 3.10")
        assert await load(version("3.9"), older=True) == ("loaded", "Версия 3.9")


async def test_configuration_files_provide_only_missing_dictionaries(tmp_path: Path) -> None:
    write_dictionaries(tmp_path / "dictionaries")
    async with memory_env(tmp_path) as env:
        official = version("3.1")
        await env.database.write(lambda tx: import_dictionary(tx, env.context, official, "anna"))
        for _ in range(2):
            await import_from_config(env.database, env.context, tmp_path, lambda _: None)
        stored = await env.database.read(dictionaries.loaded)
        assert set(stored) == set(samples())
        assert [oid for oid, dictionary in stored.items() if not dictionary.sample] == [CONDITIONS]


@pytest.mark.parametrize("code", ["1", "DOCTOR"])
def test_role_is_found_by_its_number_and_by_its_code(code: str) -> None:
    roles = samples()["1.2.643.5.1.13.13.99.2.368"]
    assert (roles.coding(code).code, roles.name_of(code), roles.coding("NURSE")) == (code, "Врач", None)
