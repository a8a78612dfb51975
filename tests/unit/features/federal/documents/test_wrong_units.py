"""The upgrade from a release that matched units without regard to case and punctuation."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from medmost.features.federal.documents import wrong_units
from medmost.features.federal.documents.cli import show_missing_data
from medmost.features.federal.documents.dictionaries.loader import DictionaryCache
from medmost.features.federal.documents.dictionaries.own_codes import OwnCodes
from medmost.features.federal.documents.schemas import CheckDocuments
from medmost.features.federal.documents.service import check_documents
from medmost.files.spreadsheets import plain_name
from medmost.store.channels import documents
from support.console.server import app_of
from support.documents.clinic import DRAFTS, clinic, deliver, record, sign, sign_all, signature, waiting
from support.documents.samples import NSI, codes_in, example
from support.fakes.remd import Register
from support.memory.fhir_clinic import CLINIC

ROW = example("result")["observations"][0]


@contextmanager
def old_release(env) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("medmost.features.federal.documents.dictionaries.model.unit_key", plain_name)
        patch.setattr(DRAFTS[env.engine], "dictionary_cache", DictionaryCache())
        patch.setattr(DRAFTS[env.engine], "_settings_digest", b"another release")
        yield


def put(env, unit: str, name: str = "") -> str:
    doc = record("result", document_id=name or unit, observations=[ROW | {"unit": unit}])
    return env.emias.put("result", doc)


async def test_wrong_units_are_listed_until_a_correction_is_registered(
    tmp_path: Path, capsys, monkeypatch
) -> None:
    monkeypatch.setattr(wrong_units, "BATCH_SIZE", 2)
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        app = app_of(env, tmp_path)

        async def listed() -> set[tuple[str, str, bool]]:
            rows = (await check_documents(app, CheckDocuments())).wrong_units
            return {(row.unit, row.coded_as, bool(row.emdr_id)) for row in rows}

        async def register_all() -> None:
            await deliver(env)
            await sign_all(env, tmp_path)
            await register.work()
            await deliver(env)

        with old_release(env):
            refs = [put(env, unit) for unit in ("Г/л", "10*9/л", "ммоль/л", "Ммоль/л")]
            await register_all()
            put(env, "/мкл")
            await deliver(env)
            await sign_all(env, tmp_path)
        await deliver(env)
        assert (await waiting(env), await env.database.read(documents.count)) == (
            [],
            {"registered": 4, "sent": 1},
        )
        assert await listed() == {("Г/л", "г/л", True), ("Ммоль/л", "ммоль/л", True), ("/мкл", "мкл", False)}
        show_missing_data(await check_documents(app, CheckDocuments()))
        assert [CLINIC, "Г/л", "г/л"] in [line.split()[2:] for line in capsys.readouterr().out.splitlines()]

        monkeypatch.delattr(documents, "page")  # the files are searched only once
        app.drafts.own_codes = OwnCodes({CLINIC: {NSI + "11.1358": {"Ммоль/л": "195", "/мкл": "307"}}})
        env.emias.edit("result", refs[0], conclusion="Исправлено")
        await register_all()
        assert await listed() == {("/мкл", "мкл", True)}


async def test_only_an_unsent_file_with_a_wrong_unit_is_signed_again(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        with old_release(env):
            put(env, "/мкл")
            put(env, "г/л")
            await deliver(env)
            for document in await waiting(env):
                await sign(env, document, await signature(tmp_path, document.contents.file))
        await deliver(env)
        await register.work()
        (unsigned,) = await waiting(env)
        (registered,) = register.latest().values()
        assert (codes_in(unsigned.contents.file, "11.1358"), codes_in(registered, "11.1358")) == (
            set(),
            {"60"},
        )
