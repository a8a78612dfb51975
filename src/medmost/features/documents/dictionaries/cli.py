"""`medmost dictionaries …`: the ministry's dictionaries, of which signed documents take their codes."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from medmost.features.documents.dictionaries.schemas import DictionaryRows, ListDictionaries, LoadDictionaries
from medmost.terminal.execute import ask, finish, perform
from medmost.terminal.formatting import table
from medmost.terminal.options import Config, Json
from medmost.terminal.output import out, say

if TYPE_CHECKING:
    from medmost.features.documents.dictionaries.model import Dictionary

app = typer.Typer()
PART_CELLS = 400_000
"""More at once would be too long for one command to the running process."""


@app.command("load")
def load(
    paths: Annotated[list[Path], typer.Argument(metavar="PATH…", help="файлы или папки")],
    config: Config = None,
    older: Annotated[bool, typer.Option("--older", help="вернуться и к более старой версии")] = False,
    json: Json = False,
) -> None:
    """Загрузить справочники: JSON справочной системы
    (passport и data) или CSV с index.json. 1 — версия старее.
    """
    from medmost.features.documents.dictionaries.readers import read_dictionaries

    found = read_dictionaries(paths)
    code = 0
    loaded: list[dict[str, Any]] = []
    for part in _parts(found):
        ended, answer = perform(config, LoadDictionaries(dictionaries=part, older=older))
        code, loaded = max(code, ended), loaded + answer
    finish((code, loaded), json, show_loaded)


@app.command("list")
def list_(config: Config = None, json: Json = False) -> None:
    """Загруженные справочники, их версии, и чего не хватает шаблонам документов. 1 — не хватает."""
    ask(config, ListDictionaries(), json, show)


def _parts(found: list[Dictionary]) -> Iterator[list[DictionaryRows]]:
    part: list[DictionaryRows] = []
    cells = 0
    for one in found:
        size = len(one.rows) * len(one.columns)
        if part and cells + size > PART_CELLS:
            yield part
            part, cells = [], 0
        cells += size
        part.append(
            DictionaryRows(
                oid=one.oid,
                version=one.version,
                name=one.name,
                columns=one.columns,
                rows=one.rows,
                sample=one.sample,
            )
        )
    yield part


def show_loaded(answer: list[dict[str, Any]]) -> None:
    words = {
        "loaded": ("загружен", "loaded"),
        "present": ("уже загружен", "is loaded already"),
        "older": ("не загружен: версия старее", "not loaded: an older version"),
    }
    for one in answer:
        former = f" ({one['former']})" if one["former"] else ""
        out.print(f"{one['oid']}  {one['version']}{former}  {say(*words[one['outcome']])}  {one['name']}")


def show(answer: list[dict[str, Any]]) -> None:
    heads = ("OID", say("Название", "Name"), say("Версия", "Version"), say("Строк", "Rows"))
    listed = table(*heads, say("Документы", "Documents"), say("Не хватает", "Lacks"))
    for line in answer:
        version = line["version"] or "–"
        if line["sample"]:
            version += say(" (образец)", " (sample)")
        lacks = ", ".join(line["lacks"]) if line["version"] else say("не загружен", "not loaded")
        used = " ".join(line["used_by"])
        listed.add_row(line["oid"], line["name"], version, str(line["size"]), used, lacks)
    out.print(listed)
