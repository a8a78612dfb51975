"""Official dictionaries: read as the register and people save them, kept by version,
told of where something lacks.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.errors import Fatal
from medmost.features.documents.dictionaries import store as dictionaries
from medmost.features.documents.dictionaries.loader import DictionaryShelf, take_in, take_in_own
from medmost.features.documents.dictionaries.model import Dictionary
from medmost.features.documents.dictionaries.readers import read_dictionaries
from medmost_stand.official import answers, write_dictionaries
from support.documents.samples import samples
from support.documents.schematron import DICTIONARIES
from support.memory.app import town

POSTS, CONDITIONS = "1.2.643.5.1.13.13.11.1002", "1.2.643.5.1.13.13.99.2.322"
TABLE = "CODE,NAME\n1,Стационарно\n2,Амбулаторно\n"


def put(folder: Path, name: str, content: Any) -> Path:
    (folder / name).write_text(content if isinstance(content, str) else json.dumps(content), encoding="utf-8")
    return folder / name


def names(path: Path) -> dict[str, str]:
    (one,) = read_dictionaries([path])
    return {row[one.code_place]: row[one.name_place] for row in one.rows}


def test_answers_of_the_register_are_read_in_one_file_in_two_and_in_pages(tmp_path: Path) -> None:
    known = answers(POSTS)
    whole = read_dictionaries([put(tmp_path, "posts.json", known)])
    two, pages = tmp_path / "two", tmp_path / "pages"
    two.mkdir()
    pages.mkdir()
    put(two, "passport.json", known["passport"])
    put(two, "data.json", known["data"])
    put(pages, f"{POSTS}_passport.json", known["passport"])
    rows = known["data"]["list"]
    for number in range(len(rows)):
        put(pages, f"{POSTS}_{number}.json", known["data"] | {"list": rows[number : number + 1]})
    assert whole == read_dictionaries([two]) == read_dictionaries([pages])
    assert (whole[0].oid, whole[0].version, whole[0].sample, whole[0].coding("35").name) == (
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
def test_table_is_read_as_spreadsheets_save_it(tmp_path: Path, content: str) -> None:
    assert names(put(tmp_path, f"{CONDITIONS}_3.1.csv", content)) == {"1": "Стационарно", "2": "Амбулаторно"}


@pytest.mark.parametrize(
    ("name", "content", "cause"),
    [
        (f"{CONDITIONS}.csv", TABLE, "version is unknown"),
        ("conditions.csv", TABLE, "name the file by"),
        (f"{CONDITIONS}_3.1.csv", TABLE + "3,\n", "3.*has no name"),
        (f"{CONDITIONS}_3.1.csv", TABLE + "1,Ещё раз\n", "1 is there twice"),
        (f"{CONDITIONS}_3.1.csv", TABLE + ",Без кода\n", "has no code"),
        (f"{CONDITIONS}_3.1.csv", TABLE + "1.2E+15,Сокращён\n", "shortened"),
        (f"{CONDITIONS}_3.1.csv", TABLE + "3,Дома,и ещё\n", "line 4: 3 cells for 2 columns"),
        (f"{CONDITIONS}_3.1.csv", "A,B\n1,2\n", "no column of codes"),
        ("one.json", {"result": "ERROR", "resultText": "Неверный ключ"}, "refused: Неверный ключ"),
        ("one.json", {"hello": 1}, "no answer of the register"),
        ("one.json", "{", "no JSON"),
        ("one.json", answers(POSTS)["passport"], "data of .* is missing"),
        (f"{POSTS}.json", answers(POSTS)["data"], "passport of .* is missing"),
        ("one.json", {"passport": answers(POSTS)["passport"] | {"rowsCount": 553},
        "data": answers(POSTS)["data"]},
         "5 rows of 553"),
    ],
)  # fmt: skip
def test_what_is_no_whole_dictionary_is_refused_with_the_cause(
    tmp_path: Path, name: str, content: Any, cause: str
) -> None:
    with pytest.raises(Fatal, match=cause) as refused:
        read_dictionaries([put(tmp_path, name, content)])
    assert refused.value.code == "MM-DICT-FILE"


def test_missing_folder_of_dictionaries_is_called_missing(tmp_path: Path) -> None:
    with pytest.raises(Fatal, match=r"file .* does not exist"):
        read_dictionaries([tmp_path / "none"])


def test_index_beside_tables_names_versions_and_numbers_of_rows(tmp_path: Path) -> None:
    put(tmp_path, f"{CONDITIONS}.csv", TABLE)
    put(
        tmp_path,
        "index.json",
        {CONDITIONS: {"version": "3.1", "name": "Условия", "columns": ["CODE", "NAME"]}},
    )
    (one,) = read_dictionaries([tmp_path])
    assert (one.version, one.name) == ("3.1", "Условия")
    put(tmp_path, "index.json", {CONDITIONS: {"version": "3.1", "rows": 4}})
    with pytest.raises(Fatal, match="2 rows where"):
        read_dictionaries([tmp_path])


def test_whole_register_is_read() -> None:
    if not DICTIONARIES.is_dir():
        pytest.skip(f"the official dictionaries are not here: {DICTIONARIES}")
    found = {one.oid: one for one in read_dictionaries([DICTIONARIES])}
    assert len(found) == 39
    assert all(one.coding(row[one.code_place]) for one in found.values() for row in one.rows[:50])
    services = found["1.2.643.5.1.13.13.11.1070"]  # one code of two rows, of which one is over
    assert services.coding("A16.01.001").name == "Удаление поверхностно расположенного инородного тела"


def version(number: str, *, sample: bool = False) -> Dictionary:
    return Dictionary(CONDITIONS, number, "Условия", ["CODE", "NAME"], [["1", f"Версия {number}"]], sample)


async def test_newer_version_takes_the_place_and_an_older_one_does_not(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        shelf = DictionaryShelf()

        async def load(one: Dictionary, **how: bool) -> tuple[str, str]:
            outcome = await here.database.write(lambda tx: take_in(tx, here.context, one, "anna", **how))
            held = await here.database.read(lambda tx: shelf.take(tx, [CONDITIONS, POSTS]))
            assert list(held) == [CONDITIONS]
            return outcome, held[CONDITIONS].coding("1").name

        assert await load(version("0.1", sample=True)) == ("loaded", "Версия 0.1")
        assert await load(version("3.9")) == ("loaded", "Версия 3.9")
        assert await load(version("3.10")) == ("loaded", "Версия 3.10")
        assert await load(version("3.10")) == ("present", "Версия 3.10")
        assert await load(version("3.9")) == ("older", "Версия 3.10")
        assert await load(version("9.9", sample=True)) == ("older", "Версия 3.10")
        assert await load(version("3.9"), older=True) == ("loaded", "Версия 3.9")


async def test_files_of_the_configuration_fill_what_the_state_lacks(tmp_path: Path) -> None:
    write_dictionaries(tmp_path / "dictionaries")
    async with town(tmp_path) as here:
        official = version("3.1")
        await here.database.write(lambda tx: take_in(tx, here.context, official, "anna"))
        for _ in range(2):
            await here.database.write(lambda tx: take_in_own(tx, here.context, tmp_path))
        known = await here.database.read(dictionaries.loaded)
        assert set(known) == set(samples())
        assert [oid for oid, one in known.items() if not one.sample] == [CONDITIONS]
