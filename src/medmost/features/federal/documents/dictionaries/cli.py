"""The `medmost dictionaries` commands, for the official dictionaries that provide codes for documents."""

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from medmost.domain.errors import Fatal
from medmost.features.federal.documents.dictionaries.schemas import (
    DictionaryLine,
    DictionaryLoad,
    DictionaryRows,
    ListDictionaries,
    LoadDictionaries,
)
from medmost.terminal.execute import finish, perform, run_and_print
from medmost.terminal.formatting import table
from medmost.terminal.options import Config, Json
from medmost.terminal.output import err, lang, localized, out
from medmost.terminal.progress import show_progress
from medmost.terminal.responses import typed
from medmost.translation import Message
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.features.federal.documents.dictionaries.model import Dictionary

app = typer.Typer()
MAX_BATCH_CELLS = 400_000
"""The maximum number of cells per batch, which limits the size of a request to the running server."""


@app.command("load")
def load(
    paths: Annotated[list[Path], typer.Argument(metavar="PATH…", help="files or directories")],
    config: Config = None,
    older: Annotated[
        bool, typer.Option("--older", help="allow a version older than the current one")
    ] = False,
    json: Json = False,
) -> None:
    """Load dictionaries from files.

    The formats are the registry's JSON, CSV and XLSX, also in a ZIP archive. Exit with 1 if an older version
    is skipped.
    """
    from medmost.features.federal.documents.dictionaries.readers import read_dictionaries
    from medmost.features.federal.documents.edition_choice import KINDS_OF_DOCUMENTS

    skipped: list[Fatal] = []
    with show_progress("file"):
        dictionaries = read_dictionaries(paths, skipped.append)
    for error in skipped:
        err.print(_(t"Skipped {Message.of(error)}"), style="yellow")
    # It can end an edition in use, after which no further batch could be loaded.
    dictionaries.sort(key=lambda dictionary: dictionary.oid == KINDS_OF_DOCUMENTS)
    code = 0
    loaded: list[dict[str, Any]] = []
    for batch in _batches(dictionaries):
        exit_code, response = perform(config, LoadDictionaries(dictionaries=batch, older=older))
        code = max(code, exit_code)
        loaded = loaded + response
    finish((code, loaded), json, typed(list[DictionaryLoad], show_loaded))


@app.command("list")
def list_(config: Config = None, json: Json = False) -> None:
    """List the loaded dictionaries and their versions.

    Exit with 1 if an edition in use needs one that is missing.
    """
    run_and_print(config, ListDictionaries(), json, show)


def _batches(dictionaries: list[Dictionary]) -> Iterator[list[DictionaryRows]]:
    batch: list[DictionaryRows] = []
    cells = 0
    for dictionary in dictionaries:
        size = len(dictionary.rows) * len(dictionary.columns)
        if batch and cells + size > MAX_BATCH_CELLS:
            yield batch
            batch = []
            cells = 0
        cells += size
        batch.append(
            DictionaryRows(
                oid=dictionary.oid,
                version=dictionary.version,
                name=dictionary.name,
                columns=dictionary.columns,
                rows=dictionary.rows,
                sample=dictionary.sample,
            )
        )
    yield batch


def show_loaded(response: list[DictionaryLoad]) -> None:
    labels = {
        "loaded": _("loaded"),
        "present": _("already loaded"),
        "older": _("not loaded: older version"),
    }
    for item in response:
        previous = f" ({item.former})" if item.former else ""
        out.print(f"{item.oid}  {item.version}{previous}  {localized(labels[item.outcome])}  {item.name}")
    for warning in (warning for item in response for warning in item.warnings):
        out.print(warning[lang()], style="yellow")


def show(response: list[DictionaryLine]) -> None:
    headers = (
        "OID",
        localized(_("Name")),
        localized(_("Version")),
        localized(_("Rows")),
    )
    output = table(*headers, _("Documents"), _("Missing"))
    for line in response:
        version = line.version or "–"
        if line.sample:
            version += localized(_(" (sample)"))
        missing = ", ".join(line.lacks) if line.version else localized(_("not loaded"))
        used = " ".join([*line.used_by, *[localized(_("(optional)"))] * line.is_optional])
        output.add_row(line.oid, line.name, version, str(line.size), used, missing)
    out.print(output)
