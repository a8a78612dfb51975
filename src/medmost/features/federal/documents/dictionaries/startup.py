"""Import the dictionaries in the configuration's `dictionaries/` directory that are not stored yet."""

from collections.abc import Callable, Collection
from functools import partial
from pathlib import Path
from typing import Final

import structlog

from medmost.domain.errors import Fatal
from medmost.features.federal.documents.dictionaries import store as dictionaries
from medmost.features.federal.documents.dictionaries.loader import import_dictionary
from medmost.features.federal.documents.dictionaries.model import Dictionary, version_order
from medmost.features.federal.documents.dictionaries.readers import (
    is_dictionary_file,
    oid_in,
    read_dictionaries,
)
from medmost.store.database import Database
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

FOLDER: Final = "dictionaries"
log = structlog.get_logger()


async def import_from_config(
    database: Database, context: Context, folder: Path, check_editions: Callable[[Transaction], None]
) -> None:
    """Import the missing dictionaries.

    The directory has unrelated files, such as workbooks and archives, which must not prevent a start. Such
    a file is skipped with a warning if it is unusable, or if `check_editions` fails with it.

    Raises:
        Fatal MM-DICT-FILE: A JSON or CSV file is not a valid dictionary.
    """
    if not (directory := folder / FOLDER).is_dir():
        return
    files = sorted(file for file in directory.iterdir() if file.is_file() and is_dictionary_file(file))

    def import_required(tx: Transaction) -> tuple[list[Path], set[str]]:
        stored = dictionaries.loaded(tx)
        required = [file for file in files if _is_required(file, stored)]
        for dictionary in read_dictionaries(required):
            _import(tx, context, dictionary)
        return required, set(dictionaries.loaded(tx))

    def import_optional(tx: Transaction, dictionary: Dictionary) -> None:
        if dictionary.oid not in dictionaries.loaded(tx):
            _import(tx, context, dictionary)
            check_editions(tx)  # its error rolls the import back

    required, stored_oids = await database.write(import_required)
    optional = [
        (file, dictionary)
        for file in files
        if file not in required and oid_in(file) not in stored_oids
        for dictionary in _read_or_skip(file)
    ]
    for file, dictionary in sorted(optional, key=lambda item: version_order(item[1].version), reverse=True):
        try:
            await database.write(partial(import_optional, dictionary=dictionary))
        except Fatal as error:
            _warn_of_skipped(file, error)


def _is_required(file: Path, stored: Collection[str]) -> bool:
    return file.suffix in (".json", ".csv") and not any(oid in file.name for oid in stored)


def _read_or_skip(file: Path) -> list[Dictionary]:
    try:
        return read_dictionaries([file])
    except Exception as error:  # a damaged workbook can make its parser raise anything
        _warn_of_skipped(file, error)
        return []


def _warn_of_skipped(file: Path, error: Exception) -> None:
    why = error.en if isinstance(error, Fatal) else type(error).__name__
    log.warning("skipped a file in dictionaries/", file=file.name, why=why)


def _import(tx: Transaction, context: Context, dictionary: Dictionary) -> None:
    is_loaded = import_dictionary(tx, context, dictionary, "medmost") == "loaded"
    if is_loaded and dictionaries.loaded(tx)[dictionary.oid].name == dictionary.oid:
        log.warning("a dictionary has no name; set it in index.json", oid=dictionary.oid)
