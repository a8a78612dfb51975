"""The registry's downloads load as they come, and documents carry the dictionaries' official names."""

import io
import json
import zipfile
from types import SimpleNamespace

import pytest
import xlsxwriter
from msgspec.structs import asdict, replace
from structlog.testing import capture_logs

from medmost.domain.errors import Fatal
from medmost.features.federal.documents.dictionaries import archives, store
from medmost.features.federal.documents.dictionaries.loader import needed
from medmost.features.federal.documents.dictionaries.names import name_of
from medmost.features.federal.documents.dictionaries.readers import read_dictionaries
from medmost.features.federal.documents.dictionaries.schemas import (
    DictionaryRows,
    ListDictionaries,
    LoadDictionaries,
)
from medmost.features.federal.documents.dictionaries.service import list_dictionaries, load_dictionaries
from medmost.features.federal.documents.dictionaries.startup import import_from_config
from medmost.features.federal.documents.drafts import DraftBuilder
from medmost.features.federal.documents.edition_choice import KINDS_OF_DOCUMENTS, SHOWN_ON_PORTAL
from support.documents.clinic import CHANNELS, DRAFTS, clinic, deliver, record, sign, signature, waiting
from support.documents.samples import EDITIONS, NSI
from support.fakes.remd import Register
from support.memory.app import memory_env

POSTS = NSI + "11.1002"
OTHER = NSI + "99.2.9999"
TABLE = [["ID", "NAME"], ["35", "Врач-лаборант"]]
ENDED = [["ID", "NAME", "END_DATE"], ["186", "Л", ""], ["174", "И", ""], ["170", "П", "01.07.2025"]]


def download(suffix, table=TABLE) -> bytes:
    if suffix == "json":
        return json.dumps({"records": [dict(zip(table[0], row, strict=True)) for row in table[1:]]}).encode()
    if suffix == "csv":
        return "".join(";".join(row) + "\n" for row in table).encode()
    content = io.BytesIO()
    with xlsxwriter.Workbook(content) as book:
        sheet = book.add_worksheet()
        for number, row in enumerate(table):
            sheet.write_row(number, 0, row)
    return content.getvalue()


def packed(members) -> bytes:
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, data in members.items():
            archive.writestr(name, data)
    return content.getvalue()


def write(folder, files):
    folder.mkdir(exist_ok=True)
    for name, data in files.items():
        (folder / name).write_bytes(data)
    return [folder / name for name in files]


@pytest.mark.parametrize("suffix", ["csv", "json", "xlsx"])
@pytest.mark.parametrize("member", [None, f"{POSTS}_9.6", f"../выгрузка\\{POSTS}_9.6", "data"])
def test_download_is_read_with_or_without_its_archive(tmp_path, suffix, member) -> None:
    files = {f"{POSTS}_9.6.{suffix}": download(suffix)}
    if member:
        members = {f"{member}.{suffix}": download(suffix), "__MACOSX/._a.csv": b"\0", "readme.txt": b"?"}
        files = {f"{POSTS}_9.6_{suffix}.zip": packed(members)}
    (posts,) = read_dictionaries(write(tmp_path, files))
    assert (posts.oid, posts.version, posts.name_of("35")) == (POSTS, "9.6", "Врач-лаборант")


@pytest.mark.parametrize(
    ("files", "cause"),
    [
        ({"a.zip": packed({f"{POSTS}_9.6.csv": download("csv")})[:-30]}, "a.zip: the archive is damaged"),
        ({"a.zip": packed({f"{POSTS}_9.6.xml": b"<a/>"})}, "a.zip: the archive contains no dictionaries"),
        ({"a.zip": packed({"b.zip": b""})}, "other archives"),
        ({"a.zip": packed({f"{POSTS}_9.6.csv": b"A;B\n1;2"})}, rf"a.zip/{POSTS}_9.6.csv: the code column"),
        ({"a.zip": packed({f"{POSTS}_9.6.csv": b" " * 2000})}, "unpacked archive exceeds"),
        ({f"{POSTS}_2.json": download("json")}, "version is unknown"),
        ({f"{POSTS}_9.{n}.json": download("json") for n in (6, 7)}, r"appears twice \(9.6 and 9.7"),
    ],
)
def test_unusable_download_is_rejected_with_the_cause(tmp_path, monkeypatch, files, cause) -> None:
    monkeypatch.setattr(archives, "MAX_TABLE_BYTES", 1000)
    with pytest.raises(Fatal, match=cause):
        read_dictionaries(write(tmp_path, files))


@pytest.mark.parametrize(("archived", "expected"), [("9.5", "9.6"), ("9.6", "9.6"), ("9.10", "9.10")])
def test_archives_do_not_break_a_directory_that_loaded_before(tmp_path, archived, expected) -> None:
    archive = packed({f"{POSTS}_{archived}.json": download("json")})
    write(tmp_path, {f"{POSTS}_9.6.csv": download("csv"), "posts.zip": archive, "old.zip": b"?"})
    skipped = []
    assert [posts.version for posts in read_dictionaries([tmp_path], skipped.append)] == [expected]
    assert ["old.zip" in error.en for error in skipped] == [True]


async def test_files_that_were_ignored_load_but_never_prevent_a_start(tmp_path) -> None:
    files = {
        f"{POSTS}_9.6.xlsx": download("xlsx"),
        f"{POSTS}_9.10.zip": packed({"data.csv": download("csv")}),
        f"{KINDS_OF_DOCUMENTS}_12.85.xlsx": download("xlsx", ENDED),
        f"{OTHER}_1.0.xlsx": b"PK\x03\x04",
        "notes.CSV": b"",
    }
    write(tmp_path / "dictionaries", files)
    async with memory_env(tmp_path, channels=CHANNELS) as env:
        drafts = DraftBuilder(env.context, EDITIONS)
        with capture_logs() as logs:
            await import_from_config(
                env.database, env.context, tmp_path, lambda tx: drafts.check_editions(tx, CHANNELS)
            )
        stored = await env.database.read(store.loaded)
        assert {oid: item.version for oid, item in stored.items()} == {POSTS: "9.10"}
        assert {entry["file"] for entry in logs} == set(list(files)[2:])
        await env.database.read(lambda tx: drafts.check_editions(tx, CHANNELS))


async def load(env, folder, name, table=TABLE):
    (dictionary,) = read_dictionaries(write(folder, {name: download("csv", table)}))
    app = SimpleNamespace(
        context=env.context,
        database=env.database,
        drafts=DRAFTS[env.engine],
    )
    request = LoadDictionaries(dictionaries=[DictionaryRows(**asdict(dictionary))])
    (result,) = await load_dictionaries(app, request, lambda *_: None)
    return result.name, [warning["en"] for warning in result.warnings]


def test_every_dictionary_of_the_built_in_templates_has_a_name() -> None:
    assert [oid for oid in needed(EDITIONS) if name_of(oid) == oid] == []


async def test_document_has_the_official_name_of_a_table(tmp_path) -> None:
    official = "Должности медицинских и фармацевтических работников"
    async with clinic(tmp_path) as env:
        assert await load(env, tmp_path, f"{POSTS}_9.6.csv") == (official, [])
        await env.database.write(  # as release 0.10.0 stored it
            lambda tx: store.save(tx, replace(store.loaded(tx)[POSTS], name=POSTS), store.rows_of(tx, POSTS))
        )
        env.emias.put("result", record("result"))
        await deliver(env)
        (document,) = await waiting(env)
        assert f'codeSystem="{POSTS}" codeSystemName="{official}"' in document.contents.file.decode()


async def test_unknown_name_is_reported_until_an_index_gives_it(tmp_path) -> None:
    async with clinic(tmp_path) as env:
        _, (warning,) = await load(env, tmp_path, f"{OTHER}_1.0.csv")
        assert "index.json" in warning
        (index,) = write(tmp_path, {"index.json": json.dumps({OTHER: {"name": "Иное"}}).encode()})
        assert await load(env, tmp_path, f"{OTHER}_1.0.csv") == ("Иное", [])
        index.unlink()
        assert await load(env, tmp_path, f"{OTHER}_1.1.csv") == ("Иное", [])


async def test_load_warns_that_it_ends_an_edition_in_use(tmp_path) -> None:
    async with clinic(tmp_path) as env:
        _, (warning,) = await load(env, tmp_path, f"{KINDS_OF_DOCUMENTS}_12.85.csv", ENDED)
        assert all(part in warning for part in ("will not start", "edition 170", 'vaccination = "none"'))


@pytest.mark.parametrize(
    ("rejection", "signs_again"),
    [(None, False), ("Врач не найден", False), ("Неверный codeSystemName", True)],
)
async def test_official_name_costs_a_signature_only_if_remd_asks_for_it(
    tmp_path, rejection, signs_again
) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        with pytest.MonkeyPatch.context() as patch:  # as in release 0.10.0
            patch.setattr(store, "name_of", lambda oid, _: oid)
            env.emias.put("result", record("result"))
            await deliver(env)
            (document,) = await waiting(env)
            await sign(env, document, await signature(tmp_path, document.contents.file))
            if rejection:
                await deliver(env)
                await register.work("PERSON_NOT_FOUND", rejection)
                assert await env.states("result") == {"refused": 1}
        for _ in range(2):
            await deliver(env)
            await register.work()
        assert len(await waiting(env)) == signs_again
        assert list(register.registered.values()) == [document.contents.file] * (rejection is None)


TITLED_TESTS = [
    ["Уникальный идентификатор", "Код LOINC", "Полное наименование", "Английское наименование", "Код НМУ"],
    ["1999001", "", "Проба", "Test", "A09.05.777"],
]


@pytest.mark.parametrize("suffix", ["csv", "xlsx"])
@pytest.mark.parametrize("index", [{}, {"columns": ["ID", "FULLNAME", "NMU"]}])
def test_passports_titles_stand_for_the_column_names(tmp_path, suffix, index) -> None:
    (tmp_path / "index.json").write_text(json.dumps({NSI + "11.1080": index}))
    (tests,) = read_dictionaries(
        write(tmp_path, {f"{NSI}11.1080_9.2.{suffix}": download(suffix, TITLED_TESTS)})
    )
    assert (tests.name_of("1999001"), tests.codes_with("NMU", "A09.05.777")) == ("Проба", ["1999001"])


@pytest.mark.parametrize(
    ("oid", "header", "code"),
    [
        (NSI + "99.2.368", ["Уникальный идентификатор", "Код", "Наименование"], "1"),
        (NSI + "99.2.285", ["Уникальный идентификатор", "Код", "Название"], "N"),
        (OTHER, ["Уникальный идентификатор", "Код", "Наименование"], "N"),
        (OTHER, ["Код", "Синоним", "Полное название"], "1"),
    ],
)
def test_titles_are_the_dictionarys_own_or_else_the_usual_ones(tmp_path, oid, header, code) -> None:
    workbook = download("xlsx", [header, ["1", "N", "Обычный"]])
    (dictionary,) = read_dictionaries(write(tmp_path, {f"{oid}_1.1.xlsx": workbook}))
    assert (dictionary.codes, dictionary.name_of(code)) == ([code], "Обычный")


@pytest.mark.parametrize("header", [[*TITLED_TESTS[0][:4], "Услуга"], ["ID", "LOINC", "FULLNAME", "EN", "X"]])
def test_workbook_without_a_needed_column_is_rejected(tmp_path, header) -> None:
    files = write(tmp_path, {f"{NSI}11.1080_9.2.xlsx": download("xlsx", [header, TITLED_TESTS[1]])})
    with pytest.raises(Fatal) as raised:
        read_dictionaries(files)
    assert raised.value.en.endswith("missing: NMU («Код НМУ»)")


async def test_list_names_the_dictionaries_that_choose_the_edition(tmp_path) -> None:
    async with memory_env(tmp_path, channels=CHANNELS) as env:
        app = SimpleNamespace(
            context=env.context, database=env.database, drafts=DraftBuilder(env.context, EDITIONS)
        )
        request = ListDictionaries()
        missing = {line.oid: line for line in await list_dictionaries(app, request) if line.version is None}
    assert request.exit_code([missing[KINDS_OF_DOCUMENTS]]) == 1
    assert request.exit_code([missing[SHOWN_ON_PORTAL]]) == 0
    assert [oid for oid, line in missing.items() if line.name in ("", oid)] == []
    assert [missing[NSI + oid].is_optional for oid in ("11.1081", "99.2.1019")] == [True, False]
