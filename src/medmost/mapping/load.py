"""Loading of all mappings: the built-in files, overridden or extended by the deployment's files."""

import hashlib
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from medmost.domain.errors import Fatal
from medmost.domain.kinds import BUILTIN_KINDS
from medmost.domain.record import BOTH, Side
from medmost.files.yaml_source import YamlSource
from medmost.mapping import crosswalk
from medmost.mapping.checks.run import KindChecker, check_across_kinds
from medmost.mapping.compiler import KindMapping
from medmost.mapping.crosswalk import CrosswalkTable, load_crosswalks, with_codes
from medmost.mapping.formats import LENSES
from medmost.mapping.language import KindRule, RowField, load_rules
from medmost.mapping.later_fields import is_later_field
from medmost.mapping.restrictions import withholding_services
from medmost.mapping.time_zones import ZONED_KINDS
from medmost.mapping.value_errors import BadValue
from medmost.translation import gettext as _

BUILTIN_DIR = Path(__file__).parent / "kinds"


class KindFolders(msgspec.Struct, frozen=True, kw_only=True):
    """The directories that contain mapping files, in addition to the built-in directory."""

    own: Path | None = None  # the deployment's directory
    of_systems: tuple[Path, ...] = ()  # the systems' directories, which the deployment's overrides
    supported: frozenset[str] | None = None  # the kinds that both systems support, or None for all
    # The metadata paths of each system that replaces a built-in one.
    metadata_paths: dict[Side, frozenset[str]] = {}
    read_only: tuple[Side, ...] = ()  # the systems that accept no writes
    time_zone: str | None = None  # the clinic's, if its system file confirms it
    by_kind: dict[str, KindFolders] = {}  # the same, for kinds that have their own settings in a system


def load_mappings(overlay: Path | KindFolders | None = None) -> dict[str, KindMapping]:
    """Return all mappings by name, parents first, because a record waits for its parents to be delivered.

    A file ``<kind>.yaml`` in `overlay` is merged with the built-in file if it uses ``extends``, and replaces
    it otherwise. A file with a new name defines a custom kind. The first error is raised as Fatal
    ``MM-MAP-…`` with the file, line, field, reason and allowed values.
    """
    if overlay is None or overlay == KindFolders():
        return dict(_builtin_mappings())
    mappings, errors = try_mappings(overlay)
    if errors:
        raise errors[0]
    return mappings


@cache
def _builtin_mappings() -> dict[str, KindMapping]:
    """Return the built-in mappings. They are cached because their files do not change at run time."""
    mappings, errors = try_mappings()
    if errors:
        raise errors[0]
    return mappings


def try_mappings(overlay: Path | KindFolders | None = None) -> tuple[dict[str, KindMapping], list[Fatal]]:
    """Return the valid mappings and the errors of all invalid files."""
    folders = overlay if isinstance(overlay, KindFolders) else KindFolders(own=overlay)
    own = kind_files(folders.own)
    below: dict[str, tuple[Path, ...]] = {}
    for path in (path for folder in (BUILTIN_DIR, *folders.of_systems) for path in kind_files(folder)):
        below[path.stem] = (path, *below.get(path.stem, ()))
    files = {name: paths[0] for name, paths in below.items()} | {path.stem: path for path in own}
    if folders.supported is not None:
        files = {name: path for name, path in files.items() if name in folders.supported}
    # Custom kinds follow the built-in kinds, sorted by name. Parents are moved before their children later.
    names = sorted(
        files,
        key=lambda name: (BUILTIN_KINDS.index(name) if name in BUILTIN_KINDS else len(BUILTIN_KINDS), name),
    )
    loaded: dict[str, tuple[KindMapping, YamlSource]] = {}
    errors = [_duplicate_file_error(path) for path in own if files.get(path.stem, path) != path]
    try:
        tables = load_crosswalks(folders.own)
    except Fatal as error:
        return {}, [*errors, error]
    # A built-in file compiles to the same mapping unless the systems or the crosswalk tables differ.
    reusable = (
        folders.supported is None
        and not (folders.metadata_paths or folders.read_only or folders.time_zone or folders.by_kind)
        and all(table.file.parent == crosswalk.BUILTIN_DIR for table in tables.values())
    )
    for name in names:
        try:
            if reusable and files[name].parent == BUILTIN_DIR:
                loaded[name] = _load_builtin(files[name])
                continue
            others = tuple(path for path in below.get(name, ()) if path != files[name])
            loaded[name] = _load(files[name], names, tables, others, folders.by_kind.get(name, folders))
        except Fatal as error:
            errors.append(error)
    errors += check_across_kinds((mapping.rule, source) for mapping, source in loaded.values())
    return _parents_first({name: mapping for name, (mapping, __) in loaded.items()}), errors


@cache
def _load_builtin(path: Path) -> tuple[KindMapping, YamlSource]:
    return _load(path, list(BUILTIN_KINDS), _builtin_crosswalks(), ())


_builtin_crosswalks = cache(load_crosswalks)


def _duplicate_file_error(path: Path) -> Fatal:
    return Fatal(
        "MM-MAP-RULE",
        _(t"{path}, line 1: another file in the directory defines this data type; keep only one"),
    )


def _load(
    path: Path,
    kinds: list[str],
    tables: Mapping[str, CrosswalkTable],
    below: tuple[Path, ...],
    folders: KindFolders | None = None,
) -> tuple[KindMapping, YamlSource]:
    rule, source = load_rules(path, *below)
    rule = _with_adapted_extras(with_canonical_times(rule))
    folders = folders or KindFolders()
    if (supported := folders.supported) is not None:  # do not wait for a parent kind that is not synchronized
        parents = {field: parent for field, parent in rule.parents.items() if parent in supported}
        rule = msgspec.structs.replace(rule, parents=parents)
    if folders.time_zone and rule.kind in ZONED_KINDS:
        rule = msgspec.structs.replace(rule, time_zone=folders.time_zone)
    mapping = KindChecker(with_codes(rule, source, tables), source, kinds, folders.metadata_paths).check()
    for side in folders.read_only:
        if mapping.rule.source is None:
            mapping = KindMapping(_one_way(mapping.rule, side))
    return mapping, source


def _with_adapted_extras(rule: KindRule) -> KindRule:
    """Remove the `source` of a later field that is in only one system, or whose kind is one-way."""
    fields = list(rule.fields)
    for index, field in enumerate(fields):
        can_have_source = field.emias and field.gosuslugi and rule.source is None
        if is_later_field(rule.kind, field.name) and not can_have_source:
            fields[index] = msgspec.structs.replace(field, source=None)
    return msgspec.structs.replace(rule, fields=tuple(fields))


def _one_way(rule: KindRule, source: Side) -> KindRule:
    """Return a two-way rule as one that never writes to `source`."""
    return msgspec.structs.replace(
        rule,
        source=source,
        creates=tuple(side for side in rule.creates if side is not source),
        fields=tuple(msgspec.structs.replace(field, source=None) for field in rule.fields),
    )


def with_in_person_services(
    mappings: dict[str, KindMapping],
    services: Sequence[str],
    standard_sentences: Sequence[str] = (),
    listed: Sequence[str] = (),
) -> dict[str, KindMapping]:
    """Return the mappings with the results of these services withheld, and these sentences ignored.

    `listed` has those of the services that the clinic has listed itself, which count on any order.
    """
    if "result" not in mappings:
        return mappings
    result = mappings["result"]
    sentences = tuple(sorted({*result.rule.standard_sentences, *standard_sentences}))
    own = tuple(sorted({*result.rule.in_person_services, *listed}))
    rule = withholding_services(result.rule, [*services, *own])
    rule = msgspec.structs.replace(rule, standard_sentences=sentences, in_person_services=own)
    return mappings | {"result": result.with_rule(rule)}


def kind_files(folder: Path | None) -> list[Path]:
    """Return the sorted mapping files in a directory, or an empty list if it does not exist."""
    if folder is None or not folder.is_dir():
        return []
    return sorted(path for path in folder.iterdir() if path.suffix.lower() in {".yaml", ".yml"})


def mapping_hash(mappings: dict[str, KindMapping]) -> str:
    """Return a hash of the mappings that ignores file formatting. It is stored with the data they read."""
    rules = [_meaning(mapping.rule) for mapping in mappings.values()]
    return hashlib.sha256(msgspec.json.encode(rules, order="deterministic")).hexdigest()


def _meaning(rule: KindRule) -> KindRule:
    """Return the rule without its sample and example lists, which do not affect any record."""
    return msgspec.structs.replace(
        rule, sample=None, fields=tuple(msgspec.structs.replace(field, examples=()) for field in rule.fields)
    )


def _parents_first(mappings: Mapping[str, KindMapping]) -> dict[str, KindMapping]:
    placed: dict[str, KindMapping] = {}

    def visit(name: str, above: tuple[str, ...]) -> None:
        if name in placed or name not in mappings or name in above:
            return
        for parent in mappings[name].rule.parents.values():
            visit(parent, (*above, name))
        placed[name] = mappings[name]

    for name in mappings:
        visit(name, ())
    return placed


def with_canonical_times(rule: KindRule) -> KindRule:
    """Return the rule with canonical example times, so ``2026-11-23 07:00:00Z`` is a valid example."""
    fields = (replace(_canonical(field), rows=tuple(map(_canonical, field.rows))) for field in rule.fields)
    return replace(rule, fields=tuple(fields))


def _canonical[F: RowField](field: F) -> F:
    lenses = [LENSES.get(location.form or "") for side in BOTH if (location := field.location(side))]
    if not any(lens is not None and lens.canon in ("time", "moment") for lens in lenses):
        return field
    examples = tuple(replace(example, value=_time(example.value)) for example in field.examples)
    return replace(field, example=_time(field.example), examples=examples)


def _time(value: Any) -> Any:
    if isinstance(value, str):
        with suppress(BadValue):  # the example check reports an invalid time with its line
            return LENSES["time or date ISO"].read(value) or value
    return value
