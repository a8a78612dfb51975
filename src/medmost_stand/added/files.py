"""Loading of `--collections DIR`, which contains one YAML file per collection."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.error import MarkedYAMLError, YAMLError

from medmost_stand.added.columns import YamlReader, column_of, status_of
from medmost_stand.added.model import AddedCollection, Column, Seeding
from medmost_stand.data.schema import COLLECTIONS, Form, WireField
from medmost_stand.world.model import SYSTEMS, System

_NAME = re.compile(r"[a-z][a-z0-9]*(-[a-z0-9]+)*")
_TAKEN = frozenset({*COLLECTIONS, "subscriptions"})
_TOP = ("collection", "kind", "title", "key", "unique", "fields", "world")
_WORLD = ("per_person", "flow", "differ")
_FLOWS = ("emias", "gosuslugi", "both")


@dataclass(slots=True)
class CollectionErrors(Exception):
    """Raised for invalid collection files. Each error has the form `file:line: message`."""

    lines: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        return "\n".join(self.lines)


def load_collections(folder: Path) -> tuple[AddedCollection, ...]:
    """Load the collections in order of file name, or raise `CollectionErrors` with all errors."""
    if not folder.is_dir():
        raise CollectionErrors([f"{folder}: нужна папка с файлами *.yaml"])
    added: list[AddedCollection] = []
    errors: list[str] = []
    for path in sorted(folder.glob("*.y*ml")):
        known = {*COLLECTIONS, *(item.collection for item in added)}
        found, wrong = _load(path, known)
        errors += wrong
        if found is not None:
            added.append(found)
    if not errors and not added:
        errors = [f"{folder}: нет ни одного файла *.yaml"]
    if errors:
        raise CollectionErrors(errors)
    return tuple(added)


def _load(path: Path, known: set[str]) -> tuple[AddedCollection | None, list[str]]:
    try:
        document = YAML(typ="rt").load(path.read_text(encoding="utf-8-sig"))
    except MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark is not None else 1
        return None, [f"{path.name}:{line}: файл не разбирается как YAML: {error.problem}"]
    except (YAMLError, UnicodeDecodeError) as error:
        return None, [f"{path.name}:1: файл не разбирается как YAML: {str(error).splitlines()[0]}"]
    if not isinstance(document, Mapping):
        return None, [f"{path.name}:1: нужно отображение с полями {', '.join(_TOP)}"]
    reader = YamlReader(path.name)
    added = _added(reader, document, known)
    return (None if reader.errors else added), reader.errors


def _added(reader: YamlReader, document: Any, known: set[str]) -> AddedCollection | None:
    reader.check_keys(document, _TOP, "")
    name = reader.text(document, "collection", "", required=True)
    if name and (not _NAME.fullmatch(name) or name in _TAKEN | known):
        reader.error(
            document, "collection", f"«{name}»: нужно новое имя из строчных латинских букв, цифр и дефисов"
        )
    kind = reader.text(document, "kind", "")
    reader.text(document, "title", "")
    fields = reader.mapping(document, "fields", "", required=True)
    columns: list[Column] = []
    checks: list[tuple[Column, bool, str | None]] = []
    for field_name in fields:
        row = reader.mapping(fields, field_name, "fields", required=True)
        column = column_of(reader, field_name, row)
        if column is None:
            continue
        refers = reader.text(row, "refers", field_name)
        if refers and refers not in known:
            reader.error(
                row, "refers", f"поле «{field_name}»: коллекции «{refers}» нет; можно: {', '.join(known)}"
            )
        columns.append(column)
        checks.append((column, reader.flag(row, "required", field_name), refers))
    key = _key(reader, document, [column.name for column in columns])
    unique = reader.flag(document, "unique", "", default=True)
    personal = any(fields[column.name].get("make") == "patient" for column in columns)
    seeding = _seeding(reader, document, columns)
    if reader.errors or name is None:
        return None
    forms: dict[System, Form] = {}
    for system in SYSTEMS:
        spots = {column.name: column.at[system] for column in columns}
        result = tuple(
            WireField(spots[item.name], item.type.format[system], need, refers)
            for item, need, refers in checks
        )
        status = status_of(reader, fields, columns, system)
        forms[system] = Form(name, result, tuple(spots[part] for part in key), unique, status)
    return AddedCollection(name, kind, forms, tuple(columns), tuple(key), personal, seeding)


def _key(reader: YamlReader, document: Any, names: list[str]) -> list[str]:
    key = document.get("key")
    if not isinstance(key, list) or not key or not all(part in names for part in key):
        reader.error(document, "key", f"key: нужен непустой список полей; есть: {', '.join(names)}")
        return []
    return [str(part) for part in key]


def _seeding(reader: YamlReader, document: Any, columns: Iterable[Column]) -> Seeding | None:
    world = reader.mapping(document, "world", "")
    if not world:
        return None
    reader.check_keys(world, _WORLD, "world")
    part = world.get("per_person", 0.5)
    if isinstance(part, bool) or not isinstance(part, int | float) or not 0 < part <= 100:
        reader.error(world, "per_person", "per_person: нужно число больше 0 и не больше 100")
        part = 0.5
    flow = world.get("flow", "emias")
    if flow not in _FLOWS:
        reader.error(world, "flow", f"flow: «{flow}»; можно: {', '.join(_FLOWS)}")
    result = {column.name for column in columns if column.make is not None}
    differ = reader.mapping(world, "differ", "world")
    for name, ahead in differ.items():
        if name not in result:
            reader.error(
                differ, name, f"differ: у поля «{name}» нет make; есть у: {', '.join(sorted(result))}"
            )
        if ahead not in SYSTEMS:
            reader.error(differ, name, f"differ: «{ahead}» у поля «{name}»; можно: {', '.join(SYSTEMS)}")
    return Seeding(float(part), None if flow == "both" else flow, dict(differ))
