"""All mappings of an installation: ours, changed or joined by the operator's own files."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from functools import cache
from pathlib import Path

import msgspec

from medmost.domain.errors import Fatal
from medmost.domain.kinds import BUILTIN_KINDS
from medmost.domain.record import Side
from medmost.files.yaml_source import Located
from medmost.mapping.checks.run import KindChecker, family
from medmost.mapping.compiler import KindMapping
from medmost.mapping.crosswalk import Crosswalk, load_crosswalks, with_codes
from medmost.mapping.example_times import with_canonical_times
from medmost.mapping.language import KindRule, load_rules

OURS = Path(__file__).parent / "kinds"


class KindFolders(msgspec.Struct, frozen=True, kw_only=True):
    """Where the files of kinds are, besides ours."""

    own: Path | None = None  # the deployment's
    of_systems: tuple[Path, ...] = ()  # of the systems at both sides: between ours and the deployment's
    kept: frozenset[str] | None = None  # kinds that both systems keep; None: all
    # what a system itself writes, where another one stands at its side
    own_places: dict[Side, frozenset[str]] = {}


def load_mappings(overlay: Path | KindFolders | None = None) -> dict[str, KindMapping]:
    """Every kind by name, parents first: a record waits until those that it names have landed.

    A file ``<kind>.yaml`` in `overlay` is laid over ours where it says ``extends``, else stands in for it,
    whole; a file of another name is a kind of the deployment's own. Raises Fatal ``MM-MAP-…`` naming file,
    line, field, what is wrong and what is allowed: the first one found.
    """
    if overlay is None or overlay == KindFolders():
        return dict(_shipped())
    mappings, errors = try_mappings(overlay)
    if errors:
        raise errors[0]
    return mappings


@cache
def _shipped() -> dict[str, KindMapping]:
    """Ours as they are: no file of theirs changes while a process runs."""
    mappings, errors = try_mappings()
    if errors:
        raise errors[0]
    return mappings


def try_mappings(overlay: Path | KindFolders | None = None) -> tuple[dict[str, KindMapping], list[Fatal]]:
    """What loads, and what is wrong with the files that do not: all of them, not the first only."""
    folders = overlay if isinstance(overlay, KindFolders) else KindFolders(own=overlay)
    own = kind_files(folders.own)
    below: dict[str, tuple[Path, ...]] = {}
    for path in (path for folder in (OURS, *folders.of_systems) for path in kind_files(folder)):
        below[path.stem] = (path, *below.get(path.stem, ()))
    files = {name: paths[0] for name, paths in below.items()} | {path.stem: path for path in own}
    if folders.kept is not None:
        files = {name: path for name, path in files.items() if name in folders.kept}
    # Kinds of a deployment follow the shipped ones by name; parents come before their children in any case.
    names = sorted(
        files,
        key=lambda name: (BUILTIN_KINDS.index(name) if name in BUILTIN_KINDS else len(BUILTIN_KINDS), name),
    )
    loaded: dict[str, tuple[KindMapping, Located]] = {}
    errors = [_twice(path) for path in own if files.get(path.stem, path) != path]
    try:
        tables = load_crosswalks(folders.own)
    except Fatal as error:
        return {}, [*errors, error]
    for name in names:
        try:
            others = tuple(path for path in below.get(name, ()) if path != files[name])
            loaded[name] = _load(files[name], names, tables, others, folders)
        except Fatal as error:
            errors.append(error)
    errors += family((mapping.rule, located) for mapping, located in loaded.values())
    return _parents_first({name: mapping for name, (mapping, _) in loaded.items()}), errors


def _twice(path: Path) -> Fatal:
    return Fatal(
        "MM-MAP-RULE",
        f"{path}, строка 1: этот тип данных описан ещё одним файлом папки; оставьте один",
        f"{path}, line 1: another file of the folder describes this data type; keep one",
    )


def load_mapping(path: Path, kinds: list[str] | None = None) -> KindMapping:
    """One file, checked and compiled.

    `kinds`: what there is beside it; the shipped ones where nothing is said.
    """
    ours = OURS / f"{path.stem}.yaml"
    below = (ours,) if ours.is_file() and ours != path else ()
    return _load(
        path, kinds or [file.stem for file in kind_files(OURS)], load_crosswalks(path.parent), below
    )[0]


def _load(
    path: Path,
    kinds: list[str],
    tables: Mapping[str, Crosswalk],
    below: tuple[Path, ...],
    folders: KindFolders | None = None,
) -> tuple[KindMapping, Located]:
    rule, located = load_rules(path, *below)
    rule = with_canonical_times(rule)
    folders = folders or KindFolders()
    if (kept := folders.kept) is not None:  # nobody waits for a parent that is not kept
        parents = {field: parent for field, parent in rule.parents.items() if parent in kept}
        rule = msgspec.structs.replace(rule, parents=parents)
    return KindChecker(with_codes(rule, located, tables), located, kinds, folders.own_places).check(), located


def kind_files(folder: Path | None) -> list[Path]:
    """The mapping files of a folder, by name; none where there is no folder."""
    if folder is None or not folder.is_dir():
        return []
    return sorted(path for path in folder.iterdir() if path.suffix in {".yaml", ".yml"})


def mapping_hash(mappings: dict[str, KindMapping]) -> str:
    """Names what these mappings mean, whatever their files look like: kept with what was read by them."""
    rules = [_meaning(mapping.rule) for mapping in mappings.values()]
    return hashlib.sha256(msgspec.json.encode(rules, order="deterministic")).hexdigest()


def _meaning(rule: KindRule) -> KindRule:
    """The rule without what only shows it: a better sample changes no record."""
    return msgspec.structs.replace(
        rule, sample=None, fields=tuple(msgspec.structs.replace(field, examples=()) for field in rule.fields)
    )


def _parents_first(mappings: Mapping[str, KindMapping]) -> dict[str, KindMapping]:
    placed: dict[str, KindMapping] = {}

    def place(name: str, above: tuple[str, ...]) -> None:
        if name in placed or name not in mappings or name in above:
            return
        for parent in mappings[name].rule.parents.values():
            place(parent, (*above, name))
        placed[name] = mappings[name]

    for name in mappings:
        place(name, ())
    return placed
