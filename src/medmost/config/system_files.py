"""Which files describe the two systems of a configuration, and which kinds belong to them."""

from __future__ import annotations

import os
import tomllib
from collections.abc import Iterator, Mapping
from functools import reduce
from pathlib import Path

from medmost.config.settings import Config
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.files.validation import together
from medmost.i18n.system_titles import call_systems
from medmost.mapping.compiler import KindMapping
from medmost.mapping.language import DataClass
from medmost.mapping.load import KindFolders
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.definition.load import SHIPPED, find_system, shipped
from medmost.systems.adapter.record import ADDED, own_places
from medmost.systems.adapter.templates import names_in
from medmost.systems.channels import ASKED, EXCHANGE, OURS
from medmost.systems.settings import Channel


def systems_of(config: Config) -> dict[Side, SystemFile]:
    """The file of the system at each side. Raises Fatal MM-SYSTEM-… for one with mistakes."""
    ends = {Side.GOSUSLUGI: config.systems.gosuslugi, Side.EMIAS: config.systems.emias}
    return {
        side: find_system(end.system or side.value, config.folder / "systems") for side, end in ends.items()
    }


def systems_in(folder: Path) -> dict[Side, SystemFile]:
    """The same for a folder whose settings may not be whole yet: mappings are checked without them."""
    try:
        tables = tomllib.loads((folder / "systems.toml").read_text(encoding="utf-8"))
    except (OSError, ValueError):
        tables = {}
    names = {}
    for side in Side:
        table = tables.get(side.value)
        name = os.environ.get(f"MEDMOST_SYSTEMS__{side.name}__SYSTEM") or (
            table.get("system") if isinstance(table, dict) else None
        )
        names[side] = name if isinstance(name, str) and name else side.value
    return {side: find_system(name, folder / "systems") for side, name in names.items()}


def use_titles(systems: Mapping[Side, SystemFile]) -> None:
    """Calls the systems as their files do, in all that this process says from now on."""
    call_systems({side: (system.title.ru, system.title.en) for side, system in systems.items()})


def use_own_titles(config: Config) -> None:
    """The same for a command that only speaks: no file is read where both systems are the shipped ones."""
    named = any(end.system for end in (config.systems.gosuslugi, config.systems.emias))
    use_titles(systems_of(config) if named or (config.folder / "systems").is_dir() else {})


def kind_folders(folder: Path, systems: Mapping[Side, SystemFile]) -> KindFolders:
    """Kinds of a system, from `systems/NAME/kinds`: the shipped ones, then the configuration's."""
    places = [
        root / system.system / "kinds"
        for system in systems.values()
        for root in (SHIPPED, folder / "systems")
    ]
    kept = [frozenset(system.collections) for system in systems.values() if system.collections is not None]
    own = folder / "kinds"
    return KindFolders(
        own=own if own.is_dir() else None,
        of_systems=tuple(place for place in places if place.is_dir()),
        kept=reduce(frozenset.__and__, kept) if kept else None,
        own_places={
            side: own_places(system.record)
            for side, system in systems.items()
            if system.record != shipped(side.value).record
        },
    )


def check_together(systems: Mapping[Side, SystemFile], mappings: Mapping[str, KindMapping]) -> None:
    """Raises Fatal MM-SYSTEM-RULE for an unknown kind, or one that cannot be found before a create."""
    errors = [
        _wrong(system, ru, en) for side, system in systems.items() for ru, en in _misplaced(side, system)
    ]
    for side, system in systems.items():
        others = [other.collections for other in systems.values() if other.collections is not None]
        for kind in system.collections or ():
            if kind not in mappings and all(kind in kept for kept in others):
                ru, en = (
                    f"collections: нет типа данных «{kind}»",
                    f'collections: there is no data type "{kind}"',
                )
                errors.append(_wrong(system, ru, en))
        key = system.find.key
        for kind, mapping in mappings.items():
            made_there = side in mapping.rule.creates and mapping.rule.source is not side
            if made_there and (key is None or not key.finds(kind)):
                ru = (
                    f"find.key: тип данных «{kind}» создаётся в этой системе, а найти его по ключу нельзя; "
                    f"если создавать его здесь не нужно, укажите в его файле creates: [{side.other}]"
                )
                en = (
                    f'find.key: medmost creates "{kind}" in this system and cannot find it by its key; '
                    f"where it need not, say creates: [{side.other}] in the data type's file"
                )
                errors.append(_wrong(system, ru, en))
        for mapping in mappings.values() if not system.python else ():
            errors += [_wrong(system, ru, en) for ru, en in _misread(side, system, mapping)]
    if errors:
        raise together(errors)


def _misread(side: Side, system: SystemFile, mapping: KindMapping) -> Iterator[tuple[str, str]]:
    """Tells of a personal value in an address, and of fields at places that medmost does not add."""
    key, kind = system.find.key, mapping.rule.kind
    searched = key.fields.get(kind, {}) if key is not None and key.method == "GET" else {}
    named = {place for text in searched.values() for place in names_in(text)}
    for field in mapping.rule.fields:
        place = field.place(side)
        if place is None:
            continue
        if field.data in (DataClass.IDENTITY, DataClass.CONTACT) and named & {place.at, *place.also}:
            yield (
                f"find.key.fields.{kind}: поле «{field.title.ru}» личное, оно не пишется в адрес",
                f"find.key.fields.{kind}: {field.title.en} is personal and does not stand in an address",
            )
        added, _, name = place.at.partition(".")
        names = (*system.ids, *system.times, *system.signs)
        if added == ADDED and name not in names:
            there = ", ".join(f"{ADDED}.{one}" for one in names) or "–"
            yield (
                f"{place.at}: его читает поле {field.name} типа данных «{kind}», а есть только {there}",
                f'{place.at}: the field {field.name} of "{kind}" reads it, but there are only {there}',
            )


def with_channels(
    mappings: Mapping[str, KindMapping], channels: Mapping[str, Channel]
) -> dict[str, KindMapping]:
    """Tells each kind what follows from its channel to Gosuslugi.

    Kinds that go by the exchange stay as they are.
    """
    g = Side.GOSUSLUGI
    changed = dict(mappings)
    for kind, channel in channels.items():
        if kind in mappings and channel != EXCHANGE:
            asks, ours = ((g,) if channel in some else () for some in (ASKED, OURS))
            changed[kind] = mappings[kind].with_kind(asks=asks, ours=ours, channel=channel)
    return changed


def _misplaced(side: Side, system: SystemFile) -> Iterator[tuple[str, str]]:
    """What a file says that does not work at the side where its system stands."""
    login = system.login.by
    if side is Side.EMIAS and login == "esia":
        yield (
            (
                "login: вход esia есть только у Госуслуг; допустимо: "
                "none, client credentials, basic, fixed token, session"
            ),
            (
                "login: only Gosuslugi has `esia`; allowed: "
                "none, client credentials, basic, fixed token, session"
            ),
        )
    if side is Side.GOSUSLUGI and login not in ("esia", "none"):
        yield (
            f"login: на стороне Госуслуг нет входа «{login}»; допустимо: esia, none",
            f"login: there is no `{login}` at the side of Gosuslugi; allowed: esia, none",
        )


def _wrong(system: SystemFile, ru: str, en: str) -> Fatal:
    file = f"systems/{system.system}.yaml"
    return Fatal("MM-SYSTEM-RULE", f"файл {file}: {ru}", f"file {file}: {en}")
